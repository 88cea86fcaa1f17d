//! Deletes a table: sets it to `deleting`, which can't be undone. Then waits until the controller
//! has removed it.
//!
//! A table that is still being created has served no client. It needs no seals, and is removed at once.

use std::collections::BTreeSet;
use std::time::Duration;

use api::{Error, Reason};
use coordination::registry::{self, Error as RegistryError};
use futures::future::join_all;
use model::{NodeId, Table, TableId, TableName, TableState};
use tokio::time::{Instant, timeout, timeout_at};

use super::{A_MOMENT, Wait, describe, lost_settings, progress};
use crate::admin::Admin;
use crate::backups::deletion;
use crate::directory::{TableEntry, nodes_of, not_found, read, unavailable};
use crate::session::Session;

/// Time reserved at the end of the deadline, to find out what the deletion waits for.
const LOOK_FOR: Duration = Duration::from_secs(1);
/// Interval between checks of a table that is missing in the directory, but not in the store.
const LOOK_AGAIN: Duration = Duration::from_millis(200);

/// Deletes a table. If the table is already being deleted, waits for that deletion.
pub(crate) async fn delete(
    admin: &Admin,
    name: &TableName,
    wait: Wait,
    deadline: Instant,
) -> Result<(), Error> {
    let id = begin(admin, name, deadline).await?;
    match wait {
        Wait::No => {}
        // `gone` asks all data nodes for the reason shortly before its own deadline. That is not
        // needed here.
        Wait::AMoment => drop(timeout(A_MOMENT, gone(admin, name, id, deadline)).await),
        Wait::UntilDone => {
            if !mutant!(DeleteAnsweredEarly) {
                gone(admin, name, id, deadline).await?;
            }
        }
    }
    Ok(())
}

/// Returns once the deletion is certain. The controller then removes the table.
async fn begin(admin: &Admin, name: &TableName, deadline: Instant) -> Result<TableId, Error> {
    let session = admin.sessions.connected()?;
    let condemned = timeout_at(deadline, condemn(admin, &session, name, deadline)).await;
    let table = condemned.unwrap_or_else(|_| {
        Err(Error::outcome_unknown(format_args!(
            "ZooKeeper did not confirm the deletion of table {name} in time"
        )))
    })?;
    deletion::conclude(admin, &table).await;
    Ok(table.id)
}

async fn condemn(
    admin: &Admin,
    session: &Session,
    name: &TableName,
    deadline: Instant,
) -> Result<Table, Error> {
    let store = &*session.store;
    read::sync(store).await.map_err(unavailable)?;
    loop {
        let table = registry::find_table(store, name).await;
        let Some(table) = table.map_err(unavailable)? else {
            return Err(not_found(name));
        };
        if table.value.state == TableState::Deleting {
            return Ok(table.value);
        }
        let was_outdated = lost_settings::check(admin, store, &table).await;
        if was_outdated.map_err(unavailable)? {
            continue;
        }
        if table.value.settings.protected {
            let message = format!(
                "table {name} is protected against deletion: switch that off with UpdateTable of \
                 DynamoDB's protocol"
            );
            return Err(Error::invalid("name", message).with("table", name));
        }
        Box::pin(deletion::prepare(admin, &table.value, deadline)).await?;
        let begun = if is_unused(admin, &table).await {
            remove(admin, session, &table).await
        } else {
            registry::set_table_state(store, &table, TableState::Deleting)
                .await
                .map(drop)
        };
        match begun {
            Ok(()) => return Ok(table.value),
            // The controller has made the table available, or another caller has started the
            // deletion. Try again.
            Err(RegistryError::Changed { .. }) => {}
            Err(error) if error.outcome_unknown() => return Err(Error::outcome_unknown(error)),
            Err(error) => return Err(unavailable(error)),
        }
    }
}

/// Whether a table is being created and has no items. With items it is in use, and ZooKeeper was
/// restored from an old backup.
async fn is_unused(admin: &Admin, table: &TableEntry) -> bool {
    if table.value.state != TableState::Creating {
        return false;
    }
    let live = admin.directory.snapshot().live.clone();
    let answers = admin
        .data_nodes
        .describe_all(live, Some(table.value.id))
        .await;
    answers.values().flatten().all(|answer| answer.items == 0)
}

/// Replaces a table's record by tombstones, and waits for the live nodes to destroy their replicas.
async fn remove(admin: &Admin, session: &Session, table: &TableEntry) -> Result<(), RegistryError> {
    let live = admin.directory.snapshot().live.clone();
    let nodes = &nodes_of(&table.value) | &live;
    registry::remove_table(&*session.store, table, &nodes, &BTreeSet::new()).await?;
    let destroy = |node| admin.data_nodes.destroy(node, table.value.id);
    join_all(live.into_iter().map(destroy)).await;
    Ok(())
}

/// Waits until the table is removed.
async fn gone(
    admin: &Admin,
    name: &TableName,
    id: TableId,
    deadline: Instant,
) -> Result<(), Error> {
    let mut changes = admin.directory.changes();
    // The directory may not know a new table yet. After the look-up, a missing table is removed or
    // unreadable.
    let found = admin.directory.look_up(name.clone(), deadline).await;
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
    let answers = admin
        .data_nodes
        .describe_all_within(nodes, Some(id), patience)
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
