//! Removes an unused table, and waits for the controller to remove any other.
//!
//! A table that is still being created has served no client. It needs no seals, and is removed at once.

use std::collections::BTreeSet;
use std::time::Duration;

use api::{Error, Reason};
use coordination::registry::{self, Error as RegistryError};
use environment::join_all;
use model::{NodeId, TableId, TableName, TableState};
use tokio::time::{Instant, timeout_at};

use super::{describe, progress};
use crate::core::admin::Admin;
use crate::core::data_nodes::ask::{Purpose, Question};
use crate::core::directory::{TableEntry, nodes_of, read};
use crate::core::session::Session;

/// Time reserved at the end of the deadline, to find out what the deletion waits for.
const LOOK_FOR: Duration = Duration::from_secs(1);
/// Interval between checks of a table that is missing in the directory, but not in the store.
const LOOK_AGAIN: Duration = Duration::from_millis(200);

/// Whether a table is being created and has no items. With items it is in use, and ZooKeeper was
/// restored from an old backup.
pub(crate) async fn is_unused(admin: &Admin, table: &TableEntry) -> bool {
    if table.value.state != TableState::Creating {
        return false;
    }
    let live = admin.directory.snapshot().live.clone();
    let answers = admin
        .data_nodes
        .ask(
            Purpose::Decision,
            &live,
            Question::replicas(Some(table.value.id)),
        )
        .await;
    answers.values().flatten().all(|answer| answer.items == 0)
}

/// Replaces a table's record by tombstones, and waits for the live nodes to destroy their replicas.
pub(crate) async fn remove(
    admin: &Admin,
    session: &Session,
    table: &TableEntry,
) -> Result<(), RegistryError> {
    let live = admin.directory.snapshot().live.clone();
    let nodes = &nodes_of(&table.value) | &live;
    registry::remove_table(&*session.store, table, &nodes, &BTreeSet::new()).await?;
    let destroy = |node| admin.data_nodes.destroy(node, table.value.id);
    join_all(live.into_iter().map(destroy)).await;
    Ok(())
}

/// Waits until the table is removed.
pub(crate) async fn gone(
    admin: &Admin,
    name: &TableName,
    id: TableId,
    deadline: Instant,
) -> Result<(), Error> {
    let mut changes = admin.directory.changes();
    // The directory may not know a new table yet. After the look-up, a missing table is removed or
    // unreadable.
    let found = admin.directory.read_listed(name.clone(), deadline).await;
    let mut known = found
        .err()
        .is_none_or(|error| error.reason == Reason::Corruption);
    // Reserve time to find out what the deletion waits for.
    let left = deadline.saturating_duration_since(Instant::now());
    let look_at = deadline - LOOK_FOR.min(left / 2);
    let mut waits_for = String::new();
    loop {
        changes.borrow_and_update();
        let absent = admin.directory.snapshot().by_id(id).is_none();
        known |= !absent;
        // The directory omits unreadable records, so the store decides.
        let gone = absent && known;
        if gone && is_removed(admin, name, id, deadline).await? {
            return Ok(());
        }
        let looked = Instant::now() >= look_at;
        let until = if looked { deadline } else { look_at };
        // The directory no longer has the table: check the store again soon.
        let again = if gone {
            Instant::now() + LOOK_AGAIN
        } else {
            until
        };
        if timeout_at(until.min(again), changes.changed())
            .await
            .is_ok()
        {
            continue;
        }
        if Instant::now() < until {
            continue;
        }
        if looked {
            return Err(takes_long(name, &waits_for));
        }
        // Stop early enough for the caller to receive the answer before its deadline.
        let end = deadline - (deadline - look_at) / 4;
        if let Ok(found) = timeout_at(end, obstacle(admin, id, end)).await {
            waits_for = found;
        }
    }
}

/// Describes what a deletion waits for, as the end of an error message. Empty if unknown.
async fn obstacle(admin: &Admin, id: TableId, end: Instant) -> String {
    let Some(entry) = admin.directory.snapshot().by_id(id).cloned() else {
        return String::new();
    };
    let table = &entry.value;
    if table.stores_last_writes() {
        return ": it waits until the backup store has its last writes, see status".to_owned();
    }
    let nodes = nodes_of(table);
    let lost = describe::lost(admin, nodes.clone()).await;
    let patience = end.saturating_duration_since(Instant::now()) * 3 / 4;
    let question = Question::replicas(Some(id)).within(patience);
    let answers = admin
        .data_nodes
        .ask(Purpose::Decision, &nodes, question)
        .await;
    let statuses = describe::by_replica(&answers, id);
    let live = admin.directory.snapshot().live.clone();
    let Some(progress) = progress::progress(table, &answers, &statuses, &live, &lost) else {
        return String::new();
    };
    let shards = table.shards.len() as u32;
    match (&*progress.waits_for, &*progress.unconfirmed) {
        ([], []) => String::new(),
        ([], nodes) => format!(
            ": data node {} has still to destroy its replicas",
            listed(nodes)
        ),
        (nodes, _) => format!(
            ": {} of its {shards} shards could still be served by data node {}, which does not answer or can't be reached. Start \
             it, and the deletion ends by itself; if it will never return, forget it with forget-node",
            shards - progress.sealed_shards,
            listed(nodes)
        ),
    }
}

fn listed(nodes: &[NodeId]) -> String {
    let nodes: Vec<_> = nodes.iter().map(ToString::to_string).collect();
    nodes.join(", ")
}

fn takes_long(name: &TableName, waits_for: &str) -> Error {
    let message =
        format!("table {name} is being deleted, which takes longer than your deadline{waits_for}");
    Error::new(Reason::TableNotReady, message).with("table", name)
}

/// Whether the table's record is removed. Returns false if the store can't tell. An unreadable
/// record is an error: the deletion can't continue until the record is repaired.
async fn is_removed(
    admin: &Admin,
    name: &TableName,
    id: TableId,
    deadline: Instant,
) -> Result<bool, Error> {
    let Ok(session) = admin.sessions.connected() else {
        return Ok(false);
    };
    let store = &*session.store;
    let look = async {
        read::sync(store).await?;
        registry::read_table(store, id).await
    };
    match timeout_at(deadline, look).await {
        Ok(Ok(found)) => Ok(found.is_none()),
        Ok(Err(RegistryError::Record(error))) => Err(Error::new(
            Reason::Corruption,
            format!(
                "table {name} is being deleted, which can't go on, because {error}: restore it from a backup, and delete the table \
                 again"
            ),
        )
        .with("table", name)),
        Ok(Err(_)) | Err(_) => Ok(false),
    }
}
