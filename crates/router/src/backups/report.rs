//! Tells operators how far the archives reach, and what delays them.
//!
//! Only the controller knows that. It publishes a record in ZooKeeper, which every router reads for
//! `status` and its metrics. A cluster without archives has no such traffic.

use std::collections::BTreeMap;
use std::time::Duration;

use coordination::records::{BackupsRecord, Record as _, decode_at};
use coordination::tree::Node;
use coordination::{ANY_VERSION, Coordination, CreateMode};
use model::{Table, TableId, TableName};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};
use tracing::debug;

use crate::admin::Admin;

/// The record names this many troubles, of at most this many characters. So it fits into a znode.
const MAX_TROUBLES: (usize, usize) = (100, 600);
/// It has the times of this many tables, the newest first. The others count as late.
const MAX_TABLES: usize = 20_000;
/// A shorter trouble is not published. Elections and new archives cause such ones.
const GRACE: Duration = Duration::from_secs(2);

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

/// The kinds of work for a table. Each has at most one trouble.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Topic {
    LastWrites,
    Rounds(u64),
    Copy(u64),
    Load,
    Collection,
    Gap,
}

#[derive(Default)]
pub(crate) struct Reports {
    /// What this router knows as the controller.
    restorable: Mutex<BTreeMap<TableId, u64>>,
    troubles: Mutex<BTreeMap<(TableId, Topic), (Instant, String)>>,
    /// The record as it was last read.
    published: Mutex<BackupsRecord>,
}

/// Reports on one piece of work. Its trouble ends when it is dropped.
pub(crate) struct Reporter<'a> {
    reports: &'a Reports,
    key: (TableId, Topic),
}

impl<'a> Reporter<'a> {
    pub(crate) fn new(admin: &'a Admin, table: TableId, topic: Topic) -> Self {
        Self {
            reports: &admin.backups.reports,
            key: (table, topic),
        }
    }

    pub(crate) fn trouble(&self, trouble: Option<String>) {
        let mut troubles = self.reports.troubles.lock();
        let since = troubles
            .remove(&self.key)
            .map_or_else(Instant::now, |(since, _)| since);
        troubles.extend(trouble.map(|text| (self.key, (since, text))));
    }

    pub(super) fn restorable(&self, millis: u64) {
        self.reports.restorable.lock().insert(self.key.0, millis);
    }
}

impl Drop for Reporter<'_> {
    fn drop(&mut self) {
        self.trouble(None);
    }
}

/// The tables that have an archive or are loading, by name.
pub(crate) fn tables(admin: &Admin) -> Vec<TableBackups> {
    let (snapshot, now_millis) = (admin.directory.snapshot(), admin.now_millis());
    let record = admin.backups.reports.published.lock();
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
    super::record::has_shards(table) && !table.features.backups.is_empty()
}

fn is_needed(admin: &Admin) -> bool {
    admin
        .directory
        .snapshot()
        .tables()
        .any(|it| has_work(&it.value))
}

/// Reads the record, if any table needs it. Returns false if that has failed.
pub(crate) async fn refresh(admin: &Admin, store: &dyn Coordination) -> bool {
    if !is_needed(admin) {
        return true;
    }
    let Ok(znode) = store.get(&Node::Backups.path()).await else {
        return false;
    };
    let record = znode.and_then(|it| decode_at(&Node::Backups, &it.data).ok());
    *admin.backups.reports.published.lock() = record.unwrap_or_default();
    true
}

/// Keeps this router's copy of the record up to date. Runs until it is dropped.
pub(crate) async fn follow(admin: &Admin, store: &dyn Coordination) {
    loop {
        sleep(admin.options.timing.backups.check_every).await;
        refresh(admin, store).await;
    }
}

/// Publishes what the controller knows. Runs until it is dropped.
pub(crate) async fn publish(admin: &Admin, store: &dyn Coordination) {
    let reports = &admin.backups.reports;
    reports.restorable.lock().clear();
    loop {
        sleep(admin.options.timing.backups.check_every).await;
        let was_needed = *reports.published.lock() != BackupsRecord::default();
        if !(was_needed || is_needed(admin)) || !refresh(admin, store).await {
            continue;
        }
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
        match written {
            Ok(()) => *reports.published.lock() = record,
            Err(error) => debug!(%error, "can't publish the state of the archives now"),
        }
    }
}

/// The times of an earlier controller stay until this one has run a round.
fn next_record(admin: &Admin) -> BackupsRecord {
    let (reports, snapshot) = (&admin.backups.reports, admin.directory.snapshot());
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
    let mut troubles = BTreeMap::new();
    for ((table, _), (since, text)) in &*reports.troubles.lock() {
        if since.elapsed() >= GRACE && troubles.len() < MAX_TROUBLES.0 {
            // Other routers show the text.
            let text = text.replace("this router", "the controller");
            troubles
                .entry(*table)
                .or_insert_with(|| text.chars().take(MAX_TROUBLES.1).collect());
        }
    }
    BackupsRecord {
        restorable: times.into_iter().take(MAX_TABLES).collect(),
        troubles,
    }
}
