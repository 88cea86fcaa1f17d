//! Lists tables again that ZooKeeper has lost.
//!
//! ZooKeeper may come back empty or from an old backup. Data nodes then hold replicas of tables
//! that are not listed, and keep them in quarantine. Only an explicit delete removes a table, so
//! the controller lists such a table again if
//!
//! * there is no record of its deletion, and
//! * a majority of the replicas of each of its shards exists, works, and is not sealed.
//!
//! If a new table has the same name, the old one gets another name. A table that can't be listed
//! yet stays in quarantine until more of its nodes are back.
//!
//! An index table is listed after the table that names it. Otherwise it would be deleted as an
//! orphan. If no table names it for ten minutes, it is listed for that purpose. A table waits a
//! moment for the nodes of its index tables, because a missing index table is built again.
//!
//! A backup may also be from before a shard was recovered or split: see [`cover`].
//! Or it is from before a table's features changed: see [`super::features`]. The same
//! goes for its settings: see [`lost_settings`].
//!
//! The controller checks soon after each change of the directory, and then with growing pauses.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use coordination::registry::{self, Restoration};
use model::{CollectTree as _, Table, TableId, TableName, limits};
use tokio::time::Instant;
use tracing::{debug, warn};

use super::features::Doubted;
use super::index_marks::MARKED;
use super::pace::LookSchedule;
use crate::core::data_nodes::ask::{Purpose, Question};
use crate::core::database::Database;
use crate::core::directory::read;
use crate::core::session::Session;
use crate::core::tables::quarantined::{by_table, is_held, table_of};
use crate::core::tables::{cover, lost_settings};

/// Maximum pause between two checks.
const LAST_LOOK: Duration = Duration::from_mins(1);
/// How long a lost index table waits for a table that names it.
const UNNAMED_FOR: Duration = Duration::from_mins(10);
/// How long a lost table waits for a node that holds its index table. Nodes register one by one.
const INDEX_AWAITED_FOR: Duration = Duration::from_secs(10);

/// Runs until it is dropped.
pub(super) async fn run(database: &Database, session: &Session, doubted: &Doubted) {
    let first_pause = database.options.timing.relist_after;
    let mut schedule = LookSchedule::new(&database.directory, first_pause, LAST_LOOK);
    let mut waiting = BTreeMap::new();
    loop {
        schedule.wait().await;
        if let Err(error) = look(database, session, doubted, &mut waiting).await {
            debug!(%error, "can't list lost tables again now");
        }
        schedule.looked_at(&database.directory.snapshot());
        schedule.rest(false);
    }
}

/// `waiting` has the lost tables that wait for their owner or their index tables, and since when.
async fn look(
    database: &Database,
    session: &Session,
    doubted: &Doubted,
    waiting: &mut BTreeMap<TableId, Instant>,
) -> Result<(), registry::Error> {
    let known = std::sync::Arc::clone(&database.directory.snapshot());
    let live = known.live.clone();
    let totals = database.data_nodes.totals(&known).await;
    let tables = totals.iter().flat_map(|total| &total.doubted_tables);
    doubted.lock().extend(tables.map(|&id| TableId(id)));
    let store = &*session.store;
    let outdated = totals.iter().flat_map(|total| &total.settings);
    let outdated: BTreeSet<_> = outdated.map(|kept| TableId(kept.table)).collect_tree();
    for id in outdated {
        let listed = database.directory.snapshot().by_id(id).cloned();
        if let Some(listed) = listed {
            lost_settings::restore(store, &listed, &totals).await?;
        }
    }
    if !totals.iter().any(|total| total.quarantined > 0) {
        return Ok(());
    }
    read::sync(store).await?;
    // Read the version before the nodes are asked. If a table is removed after that, their answers
    // are no longer valid, and the write fails.
    let Some(cluster) = registry::read_cluster(store).await? else {
        return Ok(());
    };
    let answers = database
        .data_nodes
        .ask(Purpose::Decision, &live, Question::replicas(None))
        .await;
    let mut lost = Vec::new();
    for (id, replicas) in by_table(&answers) {
        let listed = database.directory.snapshot().by_id(id).cloned();
        if let Some(listed) = listed {
            if let Some(next) = cover::updated(&listed.value, &answers) {
                registry::set_table_placement(store, &listed, next).await?;
                warn!(table = %listed.value.name, "ZooKeeper lacked shards that the data nodes have: listed them");
            }
            continue;
        }
        // `status` tells operators why a table can't be listed.
        if let Ok(table) = table_of(id, &replicas, &live) {
            lost.push(table);
        }
    }
    waiting.retain(|id, _| lost.iter().any(|table| table.id == *id));
    lost.sort_by_key(Table::is_index);
    let mut named = BTreeSet::new();
    let snapshot = Arc::clone(&database.directory.snapshot());
    for entry in snapshot.tables() {
        named.extend(entry.value.features.index_tables().map(|(id, _)| id));
    }
    let marked: BTreeSet<TableId> = snapshot
        .tables()
        .map(|entry| &entry.value)
        .chain(&lost)
        .filter(|table| table.is_index() && table.features.version >= MARKED)
        .map(|table| table.id)
        .collect_tree();
    for mut table in lost {
        let id = table.id;
        let mut has_waited =
            |time| waiting.entry(id).or_insert_with(Instant::now).elapsed() >= time;
        if table.is_index() && !named.contains(&id) && !has_waited(UNNAMED_FOR) {
            continue;
        }
        let is_found = |(id, _)| snapshot.by_id(id).is_some() || is_held(&answers, id);
        if !table.features.index_tables().all(is_found) && !has_waited(INDEX_AWAITED_FOR) {
            continue;
        }
        // Shards are not told when an index begins to serve, but its index table has the mark.
        for index in &mut table.features.global {
            if index.serving.is_none() {
                index.serving = index.building.take_if(|id| marked.contains(&*id));
            }
        }
        let mut restored = registry::restore_table(store, &table, cluster.version).await;
        if let Ok(Restoration::NameTaken(_)) = restored
            && let Some(other) = other_name(&table.name, id)
        {
            table.name = other;
            restored = registry::restore_table(store, &table, cluster.version).await;
        }
        if restored == Ok(Restoration::Restored) {
            named.extend(table.features.index_tables().map(|(id, _)| id));
            warn!(table = %table.name, %id, "ZooKeeper had lost this table: listed it again");
        } else {
            debug!(table = %table.name, %id, ?restored, "a lost table was not listed again");
        }
    }
    Ok(())
}

/// Another name for a table whose name is taken.
fn other_name(name: &TableName, id: TableId) -> Option<TableName> {
    let suffix = format!("-{id}");
    let room = limits::MAX_TABLE_NAME_BYTES - suffix.len();
    let kept: String = name.as_str().chars().take(room).collect();
    (kept + &suffix).parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_other_name_tells_which_table_it_is_and_fits() {
        let id = TableId(0xab);
        let other = |name: &str| other_name(&name.parse().unwrap(), id).unwrap().to_string();
        assert_eq!(other("people"), "people-00000000000000ab");
        let longest = "x".repeat(limits::MAX_TABLE_NAME_BYTES);
        assert_eq!(other(&longest).len(), limits::MAX_TABLE_NAME_BYTES);
    }
}
