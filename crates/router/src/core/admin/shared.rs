//! What all background work in one router shares.

use std::collections::BTreeMap;
use std::sync::Arc;

use backup::catalogue::Catalogue;
use backup::{KeyFile, Keyed};
use bytes::Bytes;
use locks::Mutex;
use model::{ClusterId, RoundId, TableId, TableName};
use tokio::sync::{Notify, Semaphore};

use crate::core::background::encryption::KnownKey;
use crate::core::background::share::Share;

/// The permits bound the memory: each one stands for a few files.
pub(crate) struct Shared {
    pub(crate) rounds: Semaphore,
    pub(crate) copies: Arc<Semaphore>,
    pub(crate) loads: Semaphore,
    /// For `changes`, which must not wait behind exports and imports.
    pub(crate) leased_jobs: Semaphore,
    /// For the lists of an archive's files that its archiver reads.
    pub(crate) archive_lists: Listings,
    /// The same for clients' calls, which must not wait behind the archivers.
    pub(crate) call_lists: Listings,
    /// For the files of imports that have no turn yet.
    pub(crate) import_lists: Listings,
    /// The names of the tables in the backup store that this cluster does not have.
    pub(crate) stored_names: Mutex<BTreeMap<TableId, TableName>>,
    /// The catalogues that were read last.
    pub(crate) catalogues: Mutex<BTreeMap<ClusterId, CachedCatalogue>>,
    pub(crate) round_ids: RoundIds,
    pub(crate) mark: KnownMark,
    pub(crate) key: KnownKey,
    pub(crate) retention_clock: backup::ClockMemory,
    /// Notified when an operator has advanced that clock through this router.
    pub(crate) retention_advanced: Notify,
    /// Notified when the removal of old files should not wait for its interval.
    pub(crate) clean_up_due: Notify,
    pub(crate) share: Share,
    /// Why this router can't use the backup store.
    pub(crate) store_trouble: Mutex<Option<String>>,
}

impl Default for Shared {
    fn default() -> Self {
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
            round_ids: RoundIds::new(),
            mark: KnownMark::default(),
            key: KnownKey::default(),
            retention_clock: backup::ClockMemory::default(),
            retention_advanced: Notify::new(),
            clean_up_due: Notify::new(),
            share: Share::default(),
            store_trouble: Mutex::default(),
        }
    }
}

#[derive(Clone)]
pub(crate) struct CachedCatalogue {
    /// The tag of its file.
    pub(crate) tag: Bytes,
    /// The keys with which it was read.
    pub(crate) keys: KeyFile,
    pub(crate) found: Keyed<Arc<Catalogue>>,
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

/// The mark of the backup store, as this router knows it. It outlives sessions.
#[derive(Default)]
pub(crate) struct KnownMark {
    pub(crate) path: Mutex<Option<String>>,
    /// Held while the record is read or written, so that an old answer never replaces a newer one.
    pub(crate) updating: tokio::sync::Mutex<()>,
}

/// Names the rounds of this process.
pub(crate) struct RoundIds(Mutex<RoundId>);

impl RoundIds {
    fn new() -> Self {
        Self(Mutex::new(RoundId {
            number: 0,
            writer: rand::random(),
        }))
    }

    pub(crate) fn is_own(&self, round: RoundId) -> bool {
        self.0.lock().writer == round.writer
    }

    pub(crate) fn next(&self, now_millis: u64) -> RoundId {
        let mut last = self.0.lock();
        last.number = now_millis.max(last.number + 1);
        *last
    }
}
