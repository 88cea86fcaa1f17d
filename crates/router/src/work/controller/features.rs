//! Brings the indexes, streams and expiry of tables to their shards.
//!
//! For each table that is not [configured](Table::is_configured), the controller repeats these
//! steps and records each result in the table's record. So the next controller can continue
//! anywhere.
//!
//! 1. It sends the features to every shard that has an older version. If a shard has a newer one,
//!    ZooKeeper has lost it, and the record gets it back. Children inherit the features of their
//!    parent. A parent that has split does not answer, so this waits until they are listed.
//! 2. It reads the shards' progress, and [`advance`] decides which index tables serve.
//! 3. It creates an index table for each global index that needs one. Those of a new table are
//!    usually recorded with it.
//!
//! Data nodes report the configured tables that need these steps again, see [`collect_doubts`].
//!
//! It also deletes the index tables that no table names. That loses nothing: an index whose table
//! is missing is built again. [`super::index_marks`] configures the other index tables.
//!
//! ZooKeeper may have lost either record. So the controller asks the data nodes before it takes an
//! index table for an orphan, or for missing.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use api::Error;
use coordination::registry;
use coordination::tree::Node;
use futures::{StreamExt as _, stream};
use locks::Mutex;
use model::{
    CollectTree as _, Command, Consistency, Features, IndexFault, Progress, Schema, Table, TableId,
    TableState, Upkeep, limits,
};
use tokio::time::{Instant, sleep};
use tracing::{info, warn};

use super::pace::LookSchedule;
use crate::core::data_nodes::ask::{Purpose, Question};
use crate::core::data_nodes::describe::Answers;
use crate::core::database::Database;
use crate::core::database::call::Call;
use crate::core::directory::{Snapshot, TableEntry, read, unavailable};
use crate::core::placement::home;
use crate::core::session::Session;
use crate::core::tables::create::{self, NewTable};
use crate::core::tables::quarantined::is_held;
use crate::core::tables::{Wait, settings};
use crate::work::backups::BackupAdmin;
use crate::work::delete_table;

/// The first pause between two checks.
const FIRST_PAUSE: Duration = Duration::from_millis(2);
/// The longest pause between two checks.
const LONGEST_PAUSE: Duration = Duration::from_secs(1);
/// The pause before data nodes are asked again whether they have given up an index.
const DOUBTS_PAUSE: Duration = Duration::from_secs(1);
/// The time limit of one request.
const PATIENCE: Duration = Duration::from_secs(2);
/// How many tables, and how many shards of each, are asked at a time.
pub(super) const AT_ONCE: usize = 32;

/// Tables that seem to be configured, but whose shards say otherwise.
pub(super) type Doubted = Mutex<BTreeSet<TableId>>;

/// Runs until it is dropped.
pub(super) async fn run(
    database: &Database,
    admin: &BackupAdmin,
    session: &Session,
    doubted: &Doubted,
) {
    let mut schedule = LookSchedule::new(&database.directory, FIRST_PAUSE, LONGEST_PAUSE);
    let mut waits = admin.reports.waits();
    // The snapshot of the last check, if that found nothing to do.
    let mut settled: Option<Arc<Snapshot>> = None;
    loop {
        schedule.wait().await;
        let snapshot = Arc::clone(&database.directory.snapshot());
        let is_settled = settled
            .as_ref()
            .is_some_and(|it| Arc::ptr_eq(it, &snapshot));
        if !snapshot.complete || is_settled && doubted.lock().is_empty() {
            schedule.rest(false);
            continue;
        }
        let doubted = std::mem::take(&mut *doubted.lock());
        let is_there = |id| snapshot.by_id(id).is_some_and(|it| is_alive(&it.value));
        let tables = || snapshot.tables().filter(|table| is_alive(&table.value));
        let named = tables().flat_map(|table| table.value.features.index_tables());
        let named: BTreeSet<_> = named.map(|(id, _)| id).collect_tree();
        let is_unnamed = |table: &Table| !named.contains(&table.id) && table.is_index();
        let has_orphans = tables().any(|entry| is_unnamed(&entry.value));
        let deletes_orphans = has_orphans && has_all_tables(session, &snapshot).await;
        let answers = if deletes_orphans {
            database
                .data_nodes
                .ask(Purpose::Decision, &snapshot.live, Question::replicas(None))
                .await
        } else {
            Answers::new()
        };
        let (known, answers): (&Snapshot, &Answers) = (&snapshot, &answers);
        let mut work = Vec::new();
        for entry in tables() {
            let table = &entry.value;
            let is_whole = table.features.index_tables().all(|(id, _)| is_there(id));
            let is_orphan = deletes_orphans
                && is_unnamed(table)
                && (mutant!(OrphanDeletedUnasked) || !may_have_lost_owner(table, known, answers));
            let loading = table.features.backups.loading.as_ref();
            let has_failed = loading.is_some_and(|it| it.failure.is_some());
            let is_due =
                !is_whole || !(table.is_configured() || has_failed) || doubted.contains(&table.id);
            if is_orphan || (is_due && !table.is_index()) {
                work.push(async move {
                    let (work, done) = if is_orphan {
                        (
                            "The removal",
                            delete_orphan(database, admin, known, table).await,
                        )
                    } else {
                        (
                            "A change of the indexes, stream, expiry or backups",
                            configure(database, session, entry).await,
                        )
                    };
                    let reason = done.err()?.message;
                    Some((format!("{work} of table {}", table.name), reason))
                });
            }
        }
        settled = (work.is_empty() && !has_orphans).then(|| Arc::clone(&snapshot));
        let failed: Vec<_> = stream::iter(work).buffer_unordered(AT_ONCE).collect().await;
        waits.set(failed.into_iter().flatten());
        schedule.rest(false);
    }
}

/// Asks the data nodes for doubted tables as long as there is a global index. An index that a shard
/// has given up answers with old entries until the controller knows. Runs until it is dropped.
pub(super) async fn collect_doubts(database: &Database, doubted: &Doubted) {
    loop {
        sleep(DOUBTS_PAUSE).await;
        let snapshot = Arc::clone(&database.directory.snapshot());
        let index = snapshot.tables().find(|it| it.value.is_index());
        let Some(table) = index.map(|it| it.value.id) else {
            continue;
        };
        // Every answer has all doubted tables. Naming a table saves the node some work.
        let purpose = Purpose::Report(&snapshot);
        let question = Question::totals(Some(table));
        let mut questions = Vec::new();
        for &node in &snapshot.live {
            questions.push(async move {
                let answer = database.data_nodes.ask_one(purpose, node, question);
                if let Ok(answer) = answer.await {
                    let tables = answer.doubted_tables.into_iter().map(TableId);
                    doubted.lock().extend(tables);
                }
            });
        }
        environment::join_all(questions).await;
    }
}

/// Whether the snapshot has every table in ZooKeeper. It lacks those whose records can't be read,
/// and such a record may name any index table.
async fn has_all_tables(session: &Session, snapshot: &Snapshot) -> bool {
    let parent = Node::Tables.path();
    let names = tokio::time::timeout(PATIENCE, session.store.children(&parent)).await;
    let Ok(Ok(Some(names))) = names else {
        return false;
    };
    names
        .iter()
        .all(|name| match Node::parse(&format!("{parent}/{name}")) {
            Ok(Node::Table(id)) => snapshot.by_id(id).is_some(),
            Ok(_) | Err(_) => true,
        })
}

/// Whether the index table's name was made from this name, see [`Table::index_table_name`].
fn is_named_after(index: &Table, owner: &str) -> bool {
    index.name.as_str().starts_with(&format!("{owner:.100}."))
}

/// Whether the nodes hold a table that is not listed, and that may name this index table.
fn may_have_lost_owner(index: &Table, snapshot: &Snapshot, answers: &Answers) -> bool {
    let mut candidates = BTreeSet::new();
    for answer in answers.values().flatten() {
        // A node reports a table's name only once it has quarantined the replica.
        candidates.extend(answer.replicas.iter().map(|it| TableId(it.table)));
        for replica in &answer.quarantined_replicas {
            if is_named_after(index, &replica.table_name) {
                candidates.insert(TableId(replica.table));
            }
        }
    }
    candidates
        .into_iter()
        .any(|id| snapshot.by_id(id).is_none() && is_held(answers, id))
}

/// Deletes an index table that no record names, unless its owner's shards have newer features than
/// the record. One shard is enough to ask, because all shards know an index table that is complete.
async fn delete_orphan(
    database: &Database,
    admin: &BackupAdmin,
    snapshot: &Snapshot,
    index: &Table,
) -> Result<(), Error> {
    let tables: Vec<&Table> = snapshot.tables().map(|entry| &entry.value).collect();
    for owner in tables {
        if is_alive(owner)
            && is_named_after(index, owner.name.as_str())
            && let Some(shard) = owner.shards.first()
        {
            let progress = database.progress(call(), owner, shard.number, Consistency::Strong);
            let (features, _) = progress.await?;
            if features.version > owner.features.version {
                return Ok(());
            }
        }
    }
    delete_table::delete(admin, &index.name, Wait::No, soon()).await
}

fn call() -> Call<'static> {
    Call::trusted(soon())
}

fn is_alive(table: &Table) -> bool {
    table.state != TableState::Deleting
}

pub(super) fn soon() -> Instant {
    Instant::now() + PATIENCE
}

/// Takes the next step for a table. Records what has succeeded, even if it returns an error.
pub(super) async fn configure(
    database: &Database,
    session: &Session,
    entry: &TableEntry,
) -> Result<(), Error> {
    let table = &entry.value;
    let mut next = table.clone();
    let numbers: Vec<_> = table.shards.iter().map(|shard| shard.number).collect();
    let shards = stream::iter(numbers).map(|number| configure_shard(database, table, number));
    let shards: Vec<_> = shards.buffer_unordered(AT_ONCE).collect().await;
    let mut failure = shards.iter().find_map(|it| it.as_ref().err().cloned());
    let shards: Vec<_> = shards.into_iter().flatten().collect();
    let snapshot = Arc::clone(&database.directory.snapshot());
    let is_available = |id| {
        snapshot
            .by_id(id)
            .is_some_and(|it| it.value.state == TableState::Available)
    };
    // No new version is made before a shard has answered, because it would replace a lost one.
    let newest = shards.iter().map(|(it, _)| it).max_by_key(|it| it.version);
    match newest {
        None => {}
        Some(newest) if newest.version > table.features.version => {
            warn!(table = %table.name, "ZooKeeper had lost the table's indexes, stream or expiry");
            next.features.clone_from(newest);
            if shards.len() == table.shards.len() {
                let versions = shards.iter().map(|(it, _)| it.version);
                next.configured = versions.min().unwrap_or_default();
            }
        }
        Some(_) => {
            if shards.len() == table.shards.len() {
                next.configured = table.features.version;
            }
            advance(&mut next, &shards, is_available);
            // The global indexes of a restore are built from its complete items.
            if next.features.backups.loading.is_none() {
                failure = failure.or(provide_index_tables(database, session, &mut next).await?);
            }
            if !(next.features.index_tables()).eq(table.features.index_tables()) {
                next.features.version = table.features.next_version(database.now_millis());
            }
        }
    }
    if next != *table {
        settings::change(database.own_admin(), entry, next, soon()).await?;
        // The next check must know this, or it would take new index tables for orphans.
        database
            .directory
            .look_up(table.name.clone(), soon())
            .await?;
    }
    failure.map_or(Ok(()), Err)
}

/// Forgets the index tables that no longer exist, and creates one for each index that has none.
/// Returns why an index still has none.
async fn provide_index_tables(
    database: &Database,
    session: &Session,
    table: &mut Table,
) -> Result<Option<Error>, Error> {
    let (mut global, mut failure) = (table.features.global.clone(), None);
    for index in &mut global {
        for slot in [&mut index.serving, &mut index.building] {
            if let Some(id) = *slot
                && !exists(database, session, id).await?
            {
                warn!(table = %table.name, index = index.index.name, "an index has lost its table");
                *slot = None;
            }
        }
        if index.building.is_none() && (index.serving.is_none() || index.is_damaged) {
            // There may be too few nodes for a long time. The table's other changes must not wait.
            match create_index_table(database, table, &index.index).await {
                Ok(id) => index.building = Some(id),
                Err(error) => failure = Some(error),
            }
        }
    }
    table.features.global = global;
    Ok(failure)
}

/// The directory may be behind, so ZooKeeper decides that a table is missing. A table that the
/// nodes may still hold counts as existing, because it will be listed again.
async fn exists(database: &Database, session: &Session, id: TableId) -> Result<bool, Error> {
    if let Some(known) = database.directory.snapshot().by_id(id) {
        return Ok(is_alive(&known.value));
    }
    read::sync(&*session.store).await.map_err(unavailable)?;
    let found = registry::read_table(&*session.store, id).await;
    if let Some(found) = found.map_err(unavailable)? {
        return Ok(is_alive(&found.value));
    }
    let live = database.directory.snapshot().live.clone();
    let answers = database
        .data_nodes
        .ask(Purpose::Decision, &live, Question::replicas(Some(id)))
        .await;
    Ok(is_held(&answers, id) || answers.values().any(Result::is_err))
}

async fn create_index_table(
    database: &Database,
    table: &Table,
    index: &model::Index,
) -> Result<TableId, Error> {
    let id = TableId(rand::random());
    let name = table.index_table_name(&index.name, id);
    let new = NewTable {
        id: Some(id),
        name: name.map_err(|error| Error::invalid("index", error))?,
        shards: Some(index.initial_shards(table.shards.len() as u32)),
        replicas: Some(table.replicas),
        settings: home::for_index(table),
        features: Features::default(),
    };
    create::create(database.own_admin(), &new, Wait::No, soon()).await?;
    Ok(id)
}

/// Brings the features to a shard. Returns those that it has then, and its progress.
async fn configure_shard(
    database: &Database,
    table: &Table,
    number: u32,
) -> Result<(Features, Progress), Error> {
    let progress = || database.progress(call(), table, number, Consistency::Strong);
    let found = progress().await?;
    if found.0.version >= table.features.version {
        return Ok(found);
    }
    let configure = Command::from(Upkeep::configure(Schema {
        keys: table.settings.schema.clone(),
        features: table.features.clone(),
        max_collection_bytes: limits::MAX_COLLECTION_BYTES,
    }));
    database
        .ask_shard(call(), table, number, configure.into())
        .await?;
    progress().await
}

/// Updates a table's global indexes from what its shards have reported. One shard's fault is enough
/// to give an index table up, but only all shards together show that it is complete.
fn advance(
    table: &mut Table,
    shards: &[(Features, Progress)],
    is_available: impl Fn(TableId) -> bool,
) {
    let has_all = shards.len() == table.shards.len();
    let (name, features) = (&table.name, &mut table.features);
    let feeds = |id| shards.iter().map(move |(_, progress)| progress.feed(id));
    let has_fault = |id, fault| feeds(id).flatten().any(|feed| feed.fault == Some(fault));
    for global in &mut features.global {
        let index = &global.index.name;
        let is_lost = |id: &mut TableId| has_fault(*id, IndexFault::Abandoned);
        let differs = |id: &mut TableId| has_fault(*id, IndexFault::Differs);
        if global.serving.take_if(is_lost).is_some() {
            warn!(table = %name, index, "an index was too far behind, and is built again");
        }
        global.building.take_if(|id| is_lost(id) || differs(id));
        let is_filled = |id: &mut TableId| {
            has_all
                && is_available(*id)
                && feeds(*id).all(|feed| feed.is_some_and(model::Feed::is_filled))
        };
        if let Some(id) = global.building.take_if(is_filled) {
            info!(table = %name, index, "the index is complete");
            global.serving = Some(id);
        }
        let stays_damaged = global.is_damaged && !has_all;
        let serving = global.serving.as_mut();
        global.is_damaged = serving.is_some_and(|id| stays_damaged || differs(id));
    }
}

#[cfg(test)]
mod tests {
    use model::{Backfill, Feed, GlobalIndex, Index, NodeId, Projected};

    use super::*;

    #[test]
    fn one_shard_gives_an_index_up_but_only_all_complete_it() {
        let id = TableId(2);
        let state = |serving: bool, building: bool, is_damaged: bool| GlobalIndex {
            index: Index {
                name: "index".to_owned(),
                partition: Vec::new(),
                sort: Vec::new(),
                projected: Projected::All,
                vector: None,
            },
            serving: serving.then_some(id),
            building: building.then_some(id),
            is_damaged,
        };
        let (serving, damaged) = (state(true, false, false), state(true, false, true));
        let (building, lost) = (state(false, true, false), state(false, false, false));
        for (before, answers, fault, after) in [
            (&serving, 1, Some(IndexFault::Abandoned), &lost),
            (&serving, 1, Some(IndexFault::Differs), &damaged),
            (&damaged, 1, None, &damaged),
            (&building, 1, None, &building),
            (&building, 2, None, &serving),
        ] {
            let nodes = vec![vec![NodeId(1)]; 2];
            let mut table = Table::new(TableId(1), "table".parse().unwrap(), nodes);
            table.features.global.push(before.clone());
            let progress = Progress {
                feeds: vec![Feed {
                    table: id,
                    settled: 0,
                    backfill: Backfill::Logged(0),
                    compared_millis: 0,
                    fault,
                }],
                ..Progress::default()
            };
            let shards = vec![(Features::default(), progress); answers];
            advance(&mut table, &shards, |_| true);
            assert_eq!(&table.features.global[0], after, "{answers}, {fault:?}");
        }
    }
}
