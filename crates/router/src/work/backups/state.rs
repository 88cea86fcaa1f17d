//! What the backups and jobs of one router share, and the handle through which they reach it.

use std::collections::BTreeMap;
use std::ops::Deref;
use std::sync::Arc;

use backup::catalogue::Catalogue;
use backup::{KeyFile, Keyed};
use bytes::Bytes;
use locks::Mutex;
use model::{ClusterId, RoundId, TableId, TableName};
use tokio::sync::{Notify, Semaphore};

use super::absent::Seen;
use super::look::LastLook;
use super::mark::KnownMark;
use super::overdue::Remembered;
use crate::core::admin::Admin;

/// What all backups and jobs in one router share. It outlives sessions.
///
/// The permits bound the memory: each one stands for a few files.
pub(crate) struct Backups {
    pub(super) rounds: Semaphore,
    pub(super) copies: Arc<Semaphore>,
    pub(super) loads: Semaphore,
    /// For `changes`, which must not wait behind exports and imports.
    pub(in crate::work) leased_jobs: Semaphore,
    /// For the lists of an archive's files that its archiver reads.
    pub(super) archive_lists: Listings,
    /// The same for clients' calls, which must not wait behind the archivers.
    pub(super) call_lists: Listings,
    /// For the files of imports that have no turn yet.
    pub(in crate::work) import_lists: Listings,
    /// The names of the tables in the backup store that this cluster does not have.
    pub(super) stored_names: Mutex<BTreeMap<TableId, TableName>>,
    /// The catalogues that were read last.
    pub(super) catalogues: Mutex<BTreeMap<ClusterId, CachedCatalogue>>,
    /// The last search for tables that only the store has.
    pub(super) absent_look: LastLook<Arc<Seen>>,
    /// The last search for expired backups of deleted tables, with its notices.
    pub(super) overdue_look: LastLook<Vec<String>>,
    /// What such searches have read.
    pub(super) deleted_tables: Mutex<BTreeMap<(ClusterId, TableId), Remembered>>,
    pub(super) round_ids: RoundIds,
    pub(super) mark: KnownMark,
    pub(super) retention_clock: backup::ClockMemory,
    /// Notified when an operator has advanced that clock through this router.
    pub(super) retention_advanced: Notify,
    /// Notified when the removal of old files should not wait for its interval.
    pub(super) clean_up_due: Notify,
}

impl Backups {
    pub(crate) fn new() -> Self {
        Self {
            rounds: Semaphore::new(3),
            copies: Arc::new(Semaphore::new(3)),
            loads: Semaphore::new(2),
            leased_jobs: Semaphore::new(2),
            archive_lists: Listings(Semaphore::new(8)),
            call_lists: Listings(Semaphore::new(8)),
            import_lists: Listings(Semaphore::new(2)),
            stored_names: Mutex::default(),
            catalogues: Mutex::default(),
            absent_look: LastLook::new(),
            overdue_look: LastLook::new(),
            deleted_tables: Mutex::default(),
            round_ids: RoundIds::new(),
            mark: KnownMark::default(),
            retention_clock: backup::ClockMemory::default(),
            retention_advanced: Notify::new(),
            clean_up_due: Notify::new(),
        }
    }
}

/// An [`Admin`] together with the router's [`Backups`]. All work on the backup store needs one, so
/// its caller must have got an `Admin` from the [gate](crate::core::database::gate).
#[derive(Clone)]
pub(crate) struct BackupAdmin {
    admin: Arc<Admin>,
    pub(in crate::work) backups: Arc<Backups>,
}

impl BackupAdmin {
    pub(crate) fn new(admin: &Admin, backups: &Arc<Backups>) -> Self {
        Self {
            admin: Arc::new(admin.clone()),
            backups: Arc::clone(backups),
        }
    }
}

impl Deref for BackupAdmin {
    type Target = Admin;

    fn deref(&self) -> &Admin {
        &self.admin
    }
}

#[derive(Clone)]
pub(super) struct CachedCatalogue {
    /// The tag of its file.
    pub(super) tag: Bytes,
    /// The keys with which it was read.
    pub(super) keys: KeyFile,
    pub(super) found: Keyed<Arc<Catalogue>>,
}

/// Bounds how many lists of files are in memory at a time.
pub(crate) struct Listings(Semaphore);

impl Listings {
    /// `read` must not wait for another turn, and should not return the list.
    pub(crate) async fn in_turn<T>(&self, read: impl Future<Output = T>) -> T {
        let _permit = self.0.acquire().await;
        read.await
    }
}

/// Names the rounds of this process.
pub(super) struct RoundIds(Mutex<RoundId>);

impl RoundIds {
    fn new() -> Self {
        Self(Mutex::new(RoundId {
            number: 0,
            writer: rand::random(),
        }))
    }

    pub(super) fn is_own(&self, round: RoundId) -> bool {
        self.0.lock().writer == round.writer
    }

    pub(super) fn next(&self, now_millis: u64) -> RoundId {
        let mut last = self.0.lock();
        last.number = now_millis.max(last.number + 1);
        *last
    }
}
