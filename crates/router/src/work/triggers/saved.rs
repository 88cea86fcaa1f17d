//! A copy of all triggers, which the controls for tests can bring back.

use coordination::records::encode_body;
use coordination::tree::Node;
use coordination::{ANY_VERSION, CreateMode, MultiOp};
use model::{CollectTree as _, Table, TableId};

use super::Triggers;
use super::positions::Positions;
use super::record::{State, Trigger};
use super::records::Records;
use crate::core::admin::Admin;

/// Each trigger, and whether its table exists. A later table with the same name does not count.
pub(crate) struct SavedTriggers(Vec<(Trigger, bool)>);

impl SavedTriggers {
    pub(crate) async fn read(
        admin: &Admin,
        shared: &Triggers,
        tables: &[Table],
    ) -> Result<Self, String> {
        let all = Records { admin, shared }.triggers().await;
        let all = all.map_err(|error| error.to_string())?.into_iter();
        let all = all.map(|trigger| {
            let has_table = tables.iter().any(|it| it.id == trigger.table_id);
            (trigger, has_table)
        });
        Ok(Self(all.collect()))
    }

    /// The id, the table and the stream of each trigger that makes calls.
    pub(crate) fn enabled(&self) -> impl Iterator<Item = (&str, TableId, u64)> {
        let all = self.0.iter();
        all.filter(|(it, has_table)| *has_table && it.settings.enabled)
            .map(|(it, _)| (it.uuid.as_str(), it.table_id, it.stream))
    }

    /// Replaces all triggers by these, each at the beginning of its stream in `tables`. Returns when
    /// all routers know that. Their triggers must have stopped.
    pub(crate) async fn restore(
        &self,
        admin: &Admin,
        routers: &[&Triggers],
        tables: &[Table],
    ) -> Result<(), String> {
        let with_table = |(trigger, has_table): &(Trigger, bool)| {
            let (mut trigger, mut positions) = (trigger.clone(), Positions::default());
            let table = tables.iter().find(|it| it.name == trigger.table);
            if let Some(table) = table.filter(|_| *has_table) {
                trigger.table_id = table.id;
                positions.after = table.shards.iter().map(|it| (it.number, 0)).collect_tree();
            }
            (trigger, positions)
        };
        let wanted: Vec<_> = self.0.iter().map(with_table).collect();
        if let Some(&shared) = routers.first() {
            let records = Records { admin, shared };
            let changed = records.change_triggers(|all| Ok(((), replacement(all, &wanted))));
            changed.await.map_err(|error| error.to_string())?;
        }
        for router in routers {
            let mut known = router.known.subscribe();
            let is_known = known.wait_for(|all| {
                let has = |(trigger, _): &(Trigger, _)| {
                    let found = all.get(&trigger.uuid);
                    found.is_some_and(|it| it.trigger == *trigger && it.state == State::default())
                };
                all.len() == wanted.len() && wanted.iter().all(has)
            });
            // Can't fail: the router has the sender.
            drop(is_known.await);
        }
        Ok(())
    }
}

fn replacement(old: &[Trigger], new: &[(Trigger, Positions)]) -> Vec<MultiOp> {
    let paths = |uuid: &String| {
        [Node::Trigger, Node::TriggerState, Node::TriggerPositions]
            .map(|node| node(uuid.clone()).path())
    };
    let mut writes = Vec::new();
    for Trigger { uuid, .. } in old {
        if new.iter().all(|(it, _)| it.uuid != *uuid) {
            let paths = paths(uuid).into_iter().rev();
            writes.extend(paths.map(|path| MultiOp::delete(path, ANY_VERSION)));
        }
    }
    for (trigger, positions) in new {
        let exists = old.iter().any(|it| it.uuid == trigger.uuid);
        let state = encode_body(&State::default());
        let records = [encode_body(trigger), state, encode_body(positions)];
        for (path, data) in paths(&trigger.uuid).into_iter().zip(records) {
            writes.push(if exists {
                MultiOp::set(path, data, ANY_VERSION)
            } else {
                MultiOp::create(path, data, CreateMode::Persistent)
            });
        }
    }
    writes
}
