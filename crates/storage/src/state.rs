//! The state store: an ordered map from bytes to bytes on disk.
//!
//! It contains the result of applying the Raft log: the items of all shards of a node, with their
//! applied indexes, under the keys of [`crate::keys`]. It does **not** make writes durable. The log
//! does, which is synced before a write is confirmed. So the store need not sync each write, and it
//! may lose the last batches in a crash. But it never keeps part of a batch, or a later batch
//! without an earlier one:
//!
//! | written | persisted | after a crash the store contains one of |
//! |---|---|---|
//! | A, B, C | – | nothing; A; A B; A B C |
//! | A, B, C | after A | A; A B; A B C |
//! | A, B, C | after C | A B C |
//!
//! After a crash the node reads each shard's applied index and applies the log from there. The log
//! is purged only up to what [`StateStore::persist`] has made durable:
//!
//! ```text
//! purged ≤ persisted ≤ applied ≤ committed ≤ last
//! ```
//!
//! Two stores implement this contract. [`LsmStore`] stores data on disk. [`MemoryStore`] is its
//! model for the simulation, and can drop all unpersisted data. The same conformance suite
//! (`testing`, behind the cargo feature of that name) tests both.
//!
//! # Caveats
//!
//! * Two [`StateStore::get`] calls may see different states. To read two keys of one state, such as
//!   a shard's current generation and an item in it, take a [view](StateStore::view).
//! * While a view exists, the store keeps all memtables and files of its state, for all
//!   shards. So drop views at once. For a long read, keep only the [`Scan`].

mod activity;
mod error;
pub mod lsm;
mod memory;
mod overlay;
mod soundness;
mod sweep;

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

use bytes::Bytes;

pub use activity::{Activity, LOOKUP_BOUNDS_MICROS};
pub use error::StoreError;
pub use lsm::{LsmOptions, LsmStore};
#[cfg(any(test, feature = "testing"))]
pub use lsm::{forecast, trial};
pub use memory::MemoryStore;
pub use overlay::Overlay;
pub use soundness::{Finding, Soundness};
pub use sweep::{Sweep, SweepAnswer, SweepOutcome, SweepStep};

use crate::keys::KeyRange;

/// A scan of a [cached view](StateStore::cached_view) passes at most this many entries.
const MOST_CACHED_ENTRIES: u64 = 512;

/// An ordered map from bytes to bytes. After a crash it contains a prefix of all writes.
///
/// Most methods may block on the disk, so don't call them on a thread that must not wait. All of
/// them may be called from several threads at once.
pub trait StateStore: Send + Sync + 'static {
    /// The value of a key.
    ///
    /// Sees every batch whose [`write`](StateStore::write) has returned. While a batch is being
    /// written, it returns either the old or the new value. May read from disk.
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StoreError>;

    /// Like [`get`](StateStore::get), for a key that may soon be read again.
    fn get_and_cache(&self, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        self.get(key)
    }

    /// The value of a key if it is a recent item. Never waits. After `None`, only
    /// [`get`](StateStore::get) can tell whether the key exists. It does not count as a read.
    fn get_cached(&self, _key: &[u8]) -> Option<Bytes> {
        None
    }

    /// Like [`get_and_cache`](StateStore::get_and_cache), but fails instead of waiting for the disk.
    fn get_at_once(&self, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        self.get_cached(key).map(Some).ok_or(StoreError::WouldWait)
    }

    /// Makes a key a [recent item](StateStore::get_cached) for a get that follows, unless that needs the
    /// disk. The two count as one read.
    fn warm(&self, _key: &[u8]) {}

    /// Whether look-ups wait for the disk so often that [`read_ahead`](StateStore::read_ahead) pays.
    /// Cheap, and never waits.
    fn has_slow_reads(&self) -> bool {
        false
    }

    /// Looks many keys up at once, so that gets soon afterwards find them in the caches. Returns
    /// when that is done, or the caches are full. Errors are left to those gets.
    fn read_ahead(&self, _keys: Vec<Bytes>) {}

    /// Applies a batch atomically: after an error or a crash, either all of it is applied or none.
    ///
    /// When this returns, the batch is visible to `get` and to every new view, but it is **not**
    /// durable. The call may wait for the disk if writes arrive faster than the disk accepts them.
    /// An empty batch does nothing.
    ///
    /// After an error the store accepts no further writes ([`StoreError::Failed`]). Memory and disk
    /// may differ, and only reopening the store shows what it contains.
    fn write(&self, batch: Batch) -> Result<(), StoreError> {
        self.write_all(vec![batch])
    }

    /// Applies several batches in this order as if they were one. All guarantees of
    /// [`StateStore::write`] apply to them together. Cheaper for many small batches.
    fn write_all(&self, batches: Vec<Batch>) -> Result<(), StoreError>;

    /// Like [`StateStore::write`], for large amounts of data that can wait, such as snapshots.
    fn write_bulk(&self, batch: Batch) -> Result<(), StoreError> {
        self.wait_before_bulk(batch.bytes());
        self.write(batch)
    }

    /// Slows a writer of this many bytes down while the store is behind with its compaction.
    /// Otherwise the store would have to block all writers until it has caught up.
    fn wait_before_bulk(&self, _bytes: usize) {}

    /// Makes every batch durable whose `write` returned before this call.
    ///
    /// Waits for a sync of the disk. Writes and reads continue meanwhile, except for a short
    /// moment. The first failure is final: afterwards every `persist` and `write` fails. After a
    /// failed sync the content of the disk is uncertain, even if another sync succeeds.
    fn persist(&self) -> Result<(), StoreError>;

    /// The current state of the whole store. Later writes don't change the view, and the view
    /// doesn't block them.
    ///
    /// Cheap, and never waits. It contains each batch completely or not at all.
    fn view(&self) -> Arc<dyn StateView>;

    /// A view for a thread that must not wait. A read fails if it needs the disk, or passes many
    /// deleted keys or old values. The caller then repeats it with a plain [view](StateStore::view).
    fn cached_view(&self) -> Option<Arc<dyn StateView>> {
        None
    }

    /// Removes all keys of these ranges, also unreadable ones, and then applies a batch. Together
    /// they are one [write](StateStore::write). Other callers must not write to the ranges meanwhile.
    ///
    /// It needs little time and space however large the ranges are, and never waits for compaction.
    /// Their space comes back in the background. If there is nothing to do, it writes nothing.
    fn write_over(&self, ranges: &[KeyRange], batch: Batch) -> Result<(), StoreError>;

    /// [`write_over`](StateStore::write_over) without a batch.
    fn drop_ranges(&self, ranges: &[KeyRange]) -> Result<(), StoreError> {
        self.write_over(ranges, Batch::new())
    }

    /// The damage that checks have confirmed. A failed read starts a check of its file. Cheap, and
    /// never waits for the disk.
    fn soundness(&self) -> Soundness;

    /// Reads the files that this range needs from the disk, past all caches. Returns the damaged
    /// ones, which [`soundness`](StateStore::soundness) then has too.
    fn check_files(&self, range: &KeyRange) -> Result<Vec<Finding>, StoreError>;

    /// The ranges for which the store keeps a damaged file, also one that is right again.
    fn holes(&self) -> Vec<KeyRange> {
        let findings = self.soundness().findings.into_iter();
        findings.flat_map(|it| it.holes).collect()
    }

    /// Orders the next step of a *sweep*, and returns without waiting for it. A sweep removes the
    /// users' keys and values from all files that were replaced, deleted or dropped before its first
    /// step. Order only one step at a time. If the store fails or closes, there is no answer.
    fn sweep(&self, sweep: Sweep, answer: SweepAnswer) {
        answer(SweepStep {
            sweep,
            outcome: SweepOutcome::Ended,
            bytes: 0,
            share: 1.0,
        });
    }

    /// Whether the store has lacked the space to compact for so long that it will soon block all
    /// writes. Callers should then write only what frees space.
    fn is_starved(&self) -> bool {
        false
    }

    /// Says how many bytes the disk has left before the node must refuse work. The store needs fewer
    /// writes to disk if it may use more space.
    fn set_spare_space(&self, _bytes: u64) {}

    /// Says whether the log waits for slow syncs. A merge then takes only one thread.
    fn set_slow_syncs(&self, _are_slow: bool) {}

    /// Shrinks the cache of items, because other caches have this many bytes of its memory. A later
    /// call replaces the number.
    fn lend_cache(&self, _bytes: u64) {}

    /// The space that the store uses.
    fn stats(&self) -> StoreStats;

    /// What the store has done since it was opened. Cheap, but it may wait for a write.
    fn activity(&self) -> Activity {
        Activity::default()
    }
}

/// An immutable state of a store, see [`StateStore::view`].
pub trait StateView: Send + Sync {
    /// The value of a key in this state. May read from disk.
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StoreError>;

    /// The keys of a range with their values, in order. Each step may read from disk. An error ends
    /// the iteration.
    ///
    /// A range that ends before it starts is empty.
    fn scan(&self, range: &KeyRange) -> Scan;

    /// The same in the opposite order.
    fn scan_back(&self, range: &KeyRange) -> Scan;

    /// A scan in either direction that keeps its view. In return, it can jump over any number of
    /// ranges with deleted keys. Use it for short reads that are repeated.
    fn page(&self, range: &KeyRange, is_backward: bool) -> PageScan<'_> {
        if is_backward {
            self.scan_back(range)
        } else {
            self.scan(range)
        }
    }

    /// Says that no plain view will repeat the scans of this [cached one](StateStore::cached_view).
    /// Only then do they count as a reason to merge early.
    fn was_enough(&self) {}

    /// The first key of a range, as far as damage lets it be read. If a deletion is unreadable, this
    /// may be the deleted key.
    fn first_readable_key(&self, range: &KeyRange) -> Result<Option<Bytes>, StoreError> {
        Ok(self.scan(range).next().transpose()?.map(|(key, _)| key))
    }
}

/// Keys and values, in the order of their keys or in the opposite order.
///
/// It shows the state of its view, also after the view is dropped. It keeps only the data of that
/// state alive, so its cost does not grow with later writes.
pub type Scan = PageScan<'static>;

/// A [`Scan`] that may borrow its view.
pub type PageScan<'a> = Box<dyn Iterator<Item = Result<(Bytes, Bytes), StoreError>> + Send + 'a>;

/// The space that a store uses. The figures are approximate. They are for monitoring and
/// back-pressure.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct StoreStats {
    /// Bytes on disk, including journals and data that compaction has not removed yet.
    pub disk_bytes: u64,
    /// Bytes on disk that belong to journals.
    pub journal_bytes: u64,
    /// Bytes of writes that are in memory until they are written to tables.
    pub write_buffer_bytes: u64,
}

/// Puts and deletes that take effect together.
///
/// For each key the last operation counts. [`Batch::get`] returns what the batch contains so far,
/// so that each command of a Raft entry sees the effects of the earlier ones.
///
/// Keys and values are not copied. The store keeps them until it has written them to a table. A
/// small slice would keep its whole buffer in memory for that long, so copy it instead.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Batch {
    // Sorted, because stores write sorted keys fastest, and so that the order is deterministic.
    operations: BTreeMap<Bytes, Option<Bytes>>,
    bytes: usize,
    is_cold: bool,
}

impl Batch {
    /// An empty batch.
    pub fn new() -> Self {
        Self::default()
    }

    /// An empty batch for values that nobody is about to read. They take no space in caches.
    pub fn cold() -> Self {
        Self {
            is_cold: true,
            ..Self::default()
        }
    }

    /// Makes the batch [cold](Self::cold).
    pub fn set_cold(&mut self) {
        self.is_cold = true;
    }

    /// Sets a key.
    pub fn put(&mut self, key: impl Into<Bytes>, value: impl Into<Bytes>) {
        self.insert(key.into(), Some(value.into()));
    }

    /// Removes a key. It need not exist.
    pub fn delete(&mut self, key: impl Into<Bytes>) {
        self.insert(key.into(), None);
    }

    /// The batch's operation on a key: `None` if there is none, `Some(None)` if it removes the key.
    pub fn get(&self, key: &[u8]) -> Option<Option<&Bytes>> {
        self.operations.get(key).map(Option::as_ref)
    }

    /// The number of keys that it changes.
    pub fn len(&self) -> usize {
        self.operations.len()
    }

    /// Whether it has no operations.
    pub fn is_empty(&self) -> bool {
        self.operations.is_empty()
    }

    /// Total size of its keys and values.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// The keys in a range that the batch sets, in order. A range that ends before it starts is
    /// empty.
    pub fn keys(&self, range: &KeyRange) -> impl Iterator<Item = &Bytes> {
        let end = range.end.as_slice().max(&range.start);
        let bounds = (
            Bound::Included(range.start.as_slice()),
            Bound::Excluded(end),
        );
        let set = self.operations.range::<[u8], _>(bounds);
        set.filter_map(|(key, value)| value.is_some().then_some(key))
    }

    /// The operations, ordered by key. `None` removes the key.
    pub fn iter(&self) -> impl Iterator<Item = (&Bytes, Option<&Bytes>)> {
        self.operations
            .iter()
            .map(|(key, value)| (key, value.as_ref()))
    }

    fn insert(&mut self, key: Bytes, value: Option<Bytes>) {
        let value_len = value.as_ref().map_or(0, Bytes::len);
        let key_len = key.len();
        match self.operations.insert(key, value) {
            Some(old) => self.bytes -= old.map_or(0, |old| old.len()),
            None => self.bytes += key_len,
        }
        self.bytes += value_len;
    }
}

impl IntoIterator for Batch {
    type Item = (Bytes, Option<Bytes>);
    type IntoIter = std::collections::btree_map::IntoIter<Bytes, Option<Bytes>>;

    fn into_iter(self) -> Self::IntoIter {
        self.operations.into_iter()
    }
}

#[cfg(test)]
mod tests;
