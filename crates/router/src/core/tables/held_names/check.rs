//! Finds out whether suspects were deleted, and records the others in ZooKeeper. Routers that start
//! later then hold these names too, even if the tables' nodes are down.
//!
//! A deletion leaves a tombstone until the last replica is destroyed. So the check reads ZooKeeper
//! first, and asks the nodes afterwards. A replica that they still have then is of a lost table.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use coordination::Coordination;
use coordination::records::HeldRecord;
use coordination::registry::{self, Error, Versioned};
use coordination::tree::Node;
use model::{Backoff, NodeId, TableId};
use tokio::time::sleep;
use tracing::debug;

use crate::core::admin::Admin;
use crate::core::data_nodes::ask::{Purpose, Question};
use crate::core::data_nodes::describe::Answers;
use crate::core::directory::census::are_enough;
use crate::core::directory::read;

/// The first and the longest pause between two checks, while a name is held.
const PAUSES: Backoff = Backoff::new(Duration::from_millis(100), Duration::from_secs(10));

type Records = BTreeMap<TableId, Versioned<HeldRecord>>;

pub(super) async fn run(admin: &Admin, store: &dyn Coordination) -> Infallible {
    loop {
        let Err(error) = follow(admin, store).await;
        debug!(%error, "can't check the held names now");
        sleep(2 * PAUSES.first()).await;
    }
}

async fn follow(admin: &Admin, store: &dyn Coordination) -> Result<Infallible, Error> {
    let mut records = store.watch(&Node::HeldNames.path()).await?;
    let mut backoff = PAUSES;
    loop {
        check(admin, store).await?;
        let holds_names = !suspects(admin).is_empty();
        tokio::select! {
            biased;
            () = admin.directory.suspects_changed.notified() => backoff.reset(),
            change = records.changed() => {
                change?;
                // Routers that reach different nodes may disagree, and undo each other's writes.
                sleep(PAUSES.first()).await;
            }
            // The block takes a pause only if this arm is polled.
            () = async { sleep(backoff.take()).await }, if holds_names => {}
        }
    }
}

/// Adds the recorded tables to the suspects.
pub(super) async fn read_records(
    admin: &Admin,
    store: &dyn Coordination,
) -> Result<Records, Error> {
    let records = registry::read_held(store).await?;
    admin.directory.change_lost(|lost, known| {
        for (&id, record) in &records {
            if known.by_id(id).is_none() {
                lost.suspect(id, record.value.clone());
            }
        }
        lost.has_read_records = true;
    });
    Ok(records)
}

/// The tables whose names are not freed, with their nodes.
fn suspects(admin: &Admin) -> BTreeMap<TableId, BTreeSet<NodeId>> {
    let lost = admin.directory.lost.borrow();
    let held = lost.tables.iter().filter(|(_, it)| !it.record.freed);
    held.map(|(&id, it)| (id, it.record.nodes.clone()))
        .collect()
}

async fn check(admin: &Admin, store: &dyn Coordination) -> Result<(), Error> {
    let records = read_records(admin, store).await?;
    let mut suspects = suspects(admin);
    if !suspects.is_empty() {
        ask_zookeeper(admin, store, &mut suspects).await?;
    }
    if !suspects.is_empty() {
        ask_nodes(admin, &suspects).await;
    }
    let lost = admin.directory.lost.borrow().tables.clone();
    for (&id, table) in &lost {
        let is_due = match records.get(&id) {
            Some(recorded) => table.record.freed && !recorded.value.freed,
            None => table.record.freed || suspects.contains_key(&id),
        };
        // Most tables are listed again before their turn.
        if is_due && admin.directory.snapshot().by_id(id).is_none() {
            registry::write_held(store, id, &table.record).await?;
        }
    }
    for (id, record) in records {
        if !lost.contains_key(&id) {
            registry::remove_held(store, id, record.version).await?;
        }
    }
    Ok(())
}

/// Leaves the suspects of which ZooKeeper knows nothing.
async fn ask_zookeeper(
    admin: &Admin,
    store: &dyn Coordination,
    suspects: &mut BTreeMap<TableId, BTreeSet<NodeId>>,
) -> Result<(), Error> {
    read::sync(store).await?;
    let ids: Vec<TableId> = suspects.keys().copied().collect();
    let listed = registry::read_each_table(store, ids.clone()).await?;
    let tombstones = registry::read_tombstones(store).await?;
    for (id, listed) in ids.into_iter().zip(listed) {
        match listed {
            Ok(None) if !tombstones.contains_key(&id) => continue,
            // It stays a suspect until the directory has it.
            Ok(Some(_)) => {}
            // A damaged record has its own error.
            Ok(None) | Err(_) => admin.directory.change_lost(|lost, _| {
                lost.tables.remove(&id);
            }),
        }
        suspects.remove(&id);
    }
    Ok(())
}

async fn ask_nodes(admin: &Admin, suspects: &BTreeMap<TableId, BTreeSet<NodeId>>) {
    let known = Arc::clone(&admin.directory.snapshot());
    let only = suspects.keys().next().filter(|_| suspects.len() == 1);
    let question = Question::replicas(only.copied());
    let answers = admin
        .data_nodes
        .ask(Purpose::Report(&known), &known.live, question)
        .await;
    let deleted = deleted(suspects, &answers);
    admin.directory.change_lost(|lost, _| {
        lost.tables.retain(|id, _| !deleted.contains(id));
        for (id, table) in &mut lost.tables {
            table.is_confirmed |= suspects.contains_key(id);
        }
    });
}

/// The suspects that have a sealed replica, or of which their nodes have nothing left.
fn deleted(suspects: &BTreeMap<TableId, BTreeSet<NodeId>>, answers: &Answers) -> BTreeSet<TableId> {
    let mut has_seal = BTreeMap::<u64, bool>::new();
    for answer in answers.values().flatten() {
        let running = answer.replicas.iter().map(|it| (it.table, it.sealed));
        let quarantined = answer.quarantined_replicas.iter();
        for (table, sealed) in running.chain(quarantined.map(|it| (it.table, it.sealed))) {
            *has_seal.entry(table).or_default() |= sealed;
        }
    }
    let has_answered =
        |node: &&NodeId| matches!(answers.get(node), Some(Ok(it)) if !it.is_starting);
    let mut deleted = BTreeSet::new();
    for (&id, nodes) in suspects {
        let answered = nodes.iter().filter(has_answered).count();
        let is_deleted = match has_seal.get(&id.0) {
            Some(&is_sealed) => is_sealed,
            None => are_enough(answered, nodes.len() - answered),
        };
        if is_deleted {
            deleted.insert(id);
        }
    }
    deleted
}

#[cfg(test)]
mod tests {
    use api::internal::{DescribeResponse, QuarantinedReplica};

    use super::*;

    #[test]
    fn only_a_seal_or_empty_nodes_prove_a_deletion() {
        let cases = [
            (["empty", "empty", "empty"], true),
            (["empty", "empty", "silent"], true),
            (["sealed", "holds", "silent"], true),
            (["empty", "empty", "holds"], false),
            (["empty", "silent", "silent"], false),
            (["empty", "starting", "starting"], false),
        ];
        for (states, is_deleted) in cases {
            let mut answers = Answers::new();
            for (node, state) in (1..).map(NodeId).zip(states) {
                let mut answer = DescribeResponse {
                    is_starting: state == "starting",
                    ..DescribeResponse::default()
                };
                if matches!(state, "sealed" | "holds") {
                    answer.quarantined_replicas.push(QuarantinedReplica {
                        table: 7,
                        sealed: state == "sealed",
                        ..QuarantinedReplica::default()
                    });
                }
                answers.insert(
                    node,
                    (state != "silent")
                        .then_some(answer)
                        .ok_or_else(String::new),
                );
            }
            let suspects = [(TableId(7), answers.keys().copied().collect())].into();
            assert_eq!(
                !deleted(&suspects, &answers).is_empty(),
                is_deleted,
                "{states:?}"
            );
        }
    }
}
