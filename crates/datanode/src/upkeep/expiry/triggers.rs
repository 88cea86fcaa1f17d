//! Reads from ZooKeeper how far triggers have come.
//!
//! Reads of the stream can't tell that: a trigger reads nothing while it is idle, disabled or in a
//! long call. Routers write these records, and this file knows only the fields that it needs.

use std::collections::BTreeMap;
use std::sync::Weak;
use std::time::Duration;

use coordination::Coordination;
use coordination::records::decode_body;
use coordination::tree::Node;
use environment::join_all;
use model::{Progress, ShardId, TableId, split};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use tokio::time::{Instant, timeout};

use super::wave::{Cursor, Reader};
use crate::board::Board;

/// The shards of a node share the list for this long. A new trigger shows as a consumer meanwhile.
const LIST_KNOWN: Duration = Duration::from_secs(5);
/// The same for a trigger's positions.
const POSITIONS_KNOWN: Duration = Duration::from_millis(100);
const TIMEOUT: Duration = Duration::from_secs(2);
const RETRY_AFTER: Duration = Duration::from_secs(5);

#[derive(Deserialize)]
struct Trigger {
    uuid: String,
    table_id: TableId,
    stream: u64,
}

#[derive(Default, Deserialize)]
struct Positions {
    /// By the number of each unfinished shard.
    after: BTreeMap<u32, u64>,
}

impl Positions {
    /// A child continues the positions of its parent, which the trigger finishes first.
    fn of(&self, shard: u32) -> Option<u64> {
        let line = std::iter::once(shard).chain(split::ancestors(shard));
        line.filter_map(|it| self.after.get(&it)).last().copied()
    }
}

struct Known<T> {
    value: T,
    at: Instant,
}

/// What a node has last read. Triggers pause without ZooKeeper, so that holds during an outage.
#[derive(Default)]
pub(super) struct Triggers {
    list: Option<Known<Vec<Trigger>>>,
    positions: BTreeMap<String, Known<Positions>>,
    failed_at: Option<Instant>,
}

impl Triggers {
    pub(super) async fn cursors(
        &mut self,
        board: &Board,
        shard: ShardId,
        progress: &Progress,
    ) -> Vec<Cursor> {
        let session = board.session.lock().as_ref().and_then(Weak::upgrade);
        if let Some(session) = session
            && self.failed_at.is_none_or(|it| it.elapsed() >= RETRY_AFTER)
        {
            let refreshed = timeout(TIMEOUT, self.refresh(&*session, shard.table)).await;
            self.failed_at = (!matches!(refreshed, Ok(Ok(())))).then(Instant::now);
        }
        self.known_cursors(shard, progress)
    }

    fn known_cursors(&self, shard: ShardId, progress: &Progress) -> Vec<Cursor> {
        let Some(list) = &self.list else {
            return vec![Cursor {
                position: 0,
                reader: Reader::UnknownTriggers,
            }];
        };
        let of_table = list.value.iter().filter(|it| it.table_id == shard.table);
        let cursors = of_table.filter_map(|trigger| {
            let range = progress.stream(trigger.stream)?;
            let known = self.positions.get(&trigger.uuid);
            let saved = known.and_then(|it| it.value.of(shard.number));
            // Without a position, it has finished a disabled stream, or has all of this shard ahead.
            let position = saved.or(range.last).unwrap_or(range.after);
            let uuid = trigger.uuid.clone();
            let reader = Reader::Trigger { uuid };
            let has_ended = range
                .last
                .is_some_and(|it| it <= position.max(progress.trimmed));
            (!has_ended).then_some(Cursor { position, reader })
        });
        cursors.collect()
    }

    async fn refresh(
        &mut self,
        store: &dyn Coordination,
        table: TableId,
    ) -> Result<(), coordination::registry::Error> {
        if self
            .list
            .as_ref()
            .is_none_or(|it| it.at.elapsed() >= LIST_KNOWN)
        {
            let uuids = store
                .children(&Node::Triggers.path())
                .await?
                .unwrap_or_default();
            self.positions.retain(|uuid, _| uuids.contains(uuid));
            let reads = uuids
                .into_iter()
                .map(|it| read::<Trigger>(store, Node::Trigger(it)));
            let mut value = Vec::new();
            for trigger in join_all(reads).await {
                value.extend(trigger?);
            }
            let at = Instant::now();
            self.list = Some(Known { value, at });
        }
        let all = self.list.as_ref().map_or(&[][..], |it| &it.value);
        for Trigger { uuid, table_id, .. } in all {
            let known = self.positions.get(uuid);
            if *table_id == table && known.is_none_or(|it| it.at.elapsed() >= POSITIONS_KNOWN) {
                let found = read(store, Node::TriggerPositions(uuid.clone())).await?;
                let known = Known {
                    value: found.unwrap_or_default(),
                    at: Instant::now(),
                };
                self.positions.insert(uuid.clone(), known);
            }
        }
        Ok(())
    }
}

/// Also `None` for a damaged record. Routers report that, and don't run its trigger.
async fn read<T: DeserializeOwned>(
    store: &dyn Coordination,
    node: Node,
) -> Result<Option<T>, coordination::registry::Error> {
    let znode = store.get(&node.path()).await?;
    Ok(znode.and_then(|it| decode_body(&node, &it.data).ok()))
}

#[cfg(test)]
mod tests {
    use model::StreamRange;

    use super::*;

    #[test]
    fn a_trigger_counts_from_its_oldest_unfinished_shard_until_its_stream_ends() {
        let child = split::children(0).unwrap()[1];
        for (what, table, saved, last, expected) in [
            ("its shard", 1, vec![(child, 20), (1, 3)], None, Some(20)),
            ("the parent", 1, vec![(0, 5), (child, 0)], None, Some(5)),
            ("before a recovery", 1, vec![(1, 30)], None, Some(10)),
            (
                "a disabled stream",
                1,
                vec![(child, 20)],
                Some(21),
                Some(20),
            ),
            ("its end", 1, vec![], Some(21), None),
            ("another table", 2, vec![(child, 20)], None, None),
        ] {
            let at = Instant::now();
            let mut triggers = Triggers::default();
            let value = Positions {
                after: saved.into_iter().collect(),
            };
            triggers.positions.insert("a".into(), Known { value, at });
            let value = vec![Trigger {
                uuid: "a".into(),
                table_id: TableId(table),
                stream: 7,
            }];
            triggers.list = Some(Known { value, at });
            let progress = Progress {
                streams: vec![StreamRange {
                    id: 7,
                    after: 10,
                    last,
                }],
                ..Progress::default()
            };
            let cursors = triggers.known_cursors(ShardId::new(1, child), &progress);
            assert_eq!(cursors.first().map(|it| it.position), expected, "{what}");
        }
    }

    #[test]
    fn unknown_triggers_are_not_absent() {
        let cursors = Triggers::default().known_cursors(ShardId::new(1, 0), &Progress::default());
        assert_eq!(cursors[0].reader, Reader::UnknownTriggers);
    }
}
