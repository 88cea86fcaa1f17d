//! Tells operators how far the archives reach, and why work waits.
//!
//! Only the controller knows that. It publishes a record in ZooKeeper, which every router reads for
//! `status` and its metrics. Without archives or work that waits, only `status` causes traffic.

use coordination::records::{BackupsRecord, Record as _, decode_at};
use coordination::tree::Node;
use coordination::{ANY_VERSION, Coordination, CreateMode};
use model::{Table, TableId, TableName};
use tokio::time::sleep;
use tracing::debug;

use super::shards::has_shards;
use crate::admin::Admin;

/// The record has the times of this many tables, the newest first. The others count as late.
const MAX_TABLES: usize = 20_000;

/// The state of a table's backups.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TableBackups {
    /// The table.
    pub table: TableName,
    /// The recovery period of point-in-time restore. `None` if that is off.
    pub recovery_days: Option<u32>,
    /// The newest moment that can be restored, in milliseconds since the Unix epoch. `None` until
    /// the first copy is complete.
    pub restorable_millis: Option<u64>,
    /// The age of that moment, or else of the archive. `None` without point-in-time restore.
    pub lag_millis: Option<u64>,
    /// The number of backups on demand that are running.
    pub running: usize,
    /// The table is being restored or imported.
    pub is_loading: bool,
    /// What an operator should know. Empty if all is well.
    pub trouble: String,
}

/// Says why work other than backups waits.
pub(crate) fn notices(admin: &Admin) -> Vec<String> {
    let record = admin.reports.published.lock();
    let notice = |(work, reason)| format!("{work} waits: {reason}.");
    record.waits.iter().map(notice).collect()
}

/// The tables that have an archive or are loading, by name.
pub(crate) fn tables(admin: &Admin) -> Vec<TableBackups> {
    let (snapshot, now_millis) = (admin.directory.snapshot(), admin.now_millis());
    let record = admin.reports.published.lock();
    let describe = |table: &Table| {
        let backups = &table.features.backups;
        let archive = backups.continuous();
        let restorable_millis = archive.and(record.restorable.get(&table.id).copied());
        let failure = backups.loading.as_ref().and_then(|it| it.failure.as_ref());
        let failure =
            failure.map(|failure| format!("it will never serve, so delete it: {failure}"));
        TableBackups {
            table: table.name.clone(),
            recovery_days: archive.and_then(|it| it.recovery_days),
            restorable_millis,
            lag_millis: archive
                .map(|it| now_millis.saturating_sub(restorable_millis.unwrap_or(it.id))),
            running: backups.on_demand().count(),
            is_loading: backups.loading.is_some(),
            trouble: failure
                .or_else(|| record.troubles.get(&table.id).cloned())
                .unwrap_or_default(),
        }
    };
    let mut tables: Vec<_> = snapshot
        .tables()
        .map(|it| &it.value)
        .filter(|it| has_work(it))
        .map(describe)
        .collect();
    tables.sort_unstable_by(|a, b| a.table.cmp(&b.table));
    tables
}

fn has_work(table: &Table) -> bool {
    has_shards(table) && !table.features.backups.is_empty()
}

fn is_needed(admin: &Admin) -> bool {
    admin
        .directory
        .snapshot()
        .tables()
        .any(|it| has_work(&it.value))
}

/// Reads the record. Returns false if that has failed.
pub(crate) async fn refresh(admin: &Admin, store: &dyn Coordination) -> bool {
    let Ok(znode) = store.get(&Node::Backups.path()).await else {
        return false;
    };
    let record = znode.and_then(|it| decode_at(&Node::Backups, &it.data).ok());
    *admin.reports.published.lock() = record.unwrap_or_default();
    true
}

/// Keeps this router's copy of the record up to date. Runs until it is dropped.
pub(crate) async fn follow(admin: &Admin, store: &dyn Coordination) {
    loop {
        sleep(admin.options.timing.backups.check_every).await;
        if is_needed(admin) {
            refresh(admin, store).await;
        }
    }
}

/// Publishes what the controller knows. Runs until it is dropped.
pub(crate) async fn publish(admin: &Admin, store: &dyn Coordination) {
    let reports = &admin.reports;
    reports.restorable.lock().clear();
    // An earlier controller may have left troubles in the record.
    let mut is_known = refresh(admin, store).await;
    loop {
        sleep(admin.options.timing.backups.check_every).await;
        let empty = BackupsRecord::default();
        let is_idle = is_known && reports.lasting() == empty && *reports.published.lock() == empty;
        if (is_idle && !is_needed(admin)) || !refresh(admin, store).await {
            continue;
        }
        is_known = true;
        let record = next_record(admin);
        if record == *reports.published.lock() {
            continue;
        }
        let (path, data) = (Node::Backups.path(), record.encode());
        let written = match store.set(&path, data.clone(), ANY_VERSION).await {
            Err(coordination::Error::NoNode { .. }) => store
                .create(&path, data, CreateMode::Persistent)
                .await
                .map(drop),
            set => set.map(drop),
        };
        is_known = written.is_ok();
        match written {
            Ok(()) => *reports.published.lock() = record,
            Err(error) => debug!(%error, "can't publish the controller's report now"),
        }
    }
}

/// The times of an earlier controller stay until this one has run a round.
fn next_record(admin: &Admin) -> BackupsRecord {
    let (reports, snapshot) = (&admin.reports, admin.directory.snapshot());
    let is_on = |id: &TableId| {
        snapshot
            .by_id(*id)
            .is_some_and(|it| it.value.features.backups.continuous().is_some())
    };
    let mut times = reports.published.lock().restorable.clone();
    let mut own = reports.restorable.lock();
    own.retain(|id, _| is_on(id));
    times.extend(&*own);
    let mut times: Vec<_> = times.into_iter().filter(|(id, _)| is_on(id)).collect();
    times.sort_unstable_by_key(|(_, millis)| std::cmp::Reverse(*millis));
    BackupsRecord {
        restorable: times.into_iter().take(MAX_TABLES).collect(),
        ..reports.lasting()
    }
}
