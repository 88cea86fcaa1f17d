//! A state store in memory that can simulate crashes.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::ops::Bound;
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::RwLock;

use super::{Batch, Scan, StateStore, StateView, StoreError, StoreStats};
use crate::keys::KeyRange;

/// The number of entries that a scan reads each time it holds the lock.
const SCAN_PAGE: usize = 64;

/// A [`StateStore`] in memory with the same contract as the one on disk, for tests, the
/// simulation and `local -inMemory`.
///
/// Clones share their content, like handles to one disk. [`MemoryStore::crash`] drops everything
/// that was not persisted.
///
/// ```
/// use storage::state::{Batch, MemoryStore, StateStore};
///
/// let store = MemoryStore::new();
/// for (key, persist) in [("a", true), ("b", false)] {
///     let mut batch = Batch::new();
///     batch.put(key, "value");
///     store.write(batch).unwrap();
///     if persist {
///         store.persist().unwrap();
///     }
/// }
/// store.crash();
/// assert!(store.get(b"a").unwrap().is_some());
/// assert!(store.get(b"b").unwrap().is_none());
/// ```
#[derive(Clone, Default)]
pub struct MemoryStore {
    inner: Arc<RwLock<Inner>>,
}

/// Each batch has a number, and each key has its values by batch number. A batch number identifies
/// a state: for each key, the newest value at or before that number.
#[derive(Default)]
struct Inner {
    entries: BTreeMap<Bytes, Vec<Version>>,
    /// The number of the last batch.
    written: u64,
    /// The number of the last persisted batch. `persisted ≤ written`.
    persisted: u64,
    /// The number of views of each state.
    views: BTreeMap<u64, usize>,
    /// Counts crashes, so that views from before a crash are ignored.
    crashes: u64,
    /// Keys that may have versions that are no longer visible.
    unpruned: BTreeSet<Bytes>,
    failed: Option<String>,
    fail_persist: Option<String>,
    fail_write: Option<String>,
    full: bool,
    /// See [`MemoryStore::discarding`].
    discards: bool,
}

struct Version {
    batch: u64,
    value: Option<Bytes>,
}

impl MemoryStore {
    /// An empty store.
    pub fn new() -> Self {
        Self::default()
    }

    /// An empty store that drops a discarded range at once, also for its views. Other ones keep the
    /// keys, which is the harder case for their callers.
    pub fn discarding() -> Self {
        let store = Self::new();
        store.inner.write().discards = true;
        store
    }

    /// Drops every batch that was not persisted, and clears an earlier failure, as if the store had
    /// been reopened after a crash. Views from before the crash must not be used any more.
    pub fn crash(&self) {
        self.crash_keeping(0);
    }

    /// Like [`MemoryStore::crash`], but the first `batches` unpersisted batches survive, as can
    /// happen on a disk.
    pub fn crash_keeping(&self, batches: u64) {
        let mut inner = self.inner.write();
        let last = inner.written.min(inner.persisted.saturating_add(batches));
        inner.views.clear();
        inner.crashes += 1;
        inner.entries.retain(|_, versions| {
            versions.retain(|version| version.batch <= last);
            !versions.is_empty()
        });
        inner.written = last;
        inner.persisted = last;
        inner.be_repaired();
    }

    /// Simulates a killed process on a running machine: every batch survives, but unpersisted ones
    /// may still be lost in a later crash of the machine. Otherwise like [`MemoryStore::crash`].
    pub fn killed(&self) {
        let mut inner = self.inner.write();
        inner.views.clear();
        inner.crashes += 1;
        inner.be_repaired();
    }

    /// Whether a fault has made the store fail since it was opened.
    pub fn has_failed(&self) -> bool {
        self.inner.read().failed.is_some()
    }

    /// The number of batches that a crash could drop now.
    pub fn unpersisted_batches(&self) -> u64 {
        let inner = self.inner.read();
        inner.written - inner.persisted
    }

    /// Makes the next [`StateStore::persist`] fail. The store then fails permanently, as with a
    /// failing disk.
    pub fn fail_next_persist(&self, why: &str) {
        self.inner.write().fail_persist = Some(why.to_owned());
    }

    /// Makes the next non-empty [`StateStore::write`] fail without effect. The store then fails
    /// permanently.
    pub fn fail_next_write(&self, why: &str) {
        self.inner.write().fail_write = Some(why.to_owned());
    }

    /// Sets whether the disk is full. If so, a non-empty write fails without effect, and the store
    /// then fails permanently.
    pub fn set_full(&self, full: bool) {
        self.inner.write().full = full;
    }
}

impl Inner {
    /// Removes all faults.
    fn be_repaired(&mut self) {
        self.failed = None;
        self.fail_persist = None;
        self.fail_write = None;
        self.full = false;
    }

    fn get(&self, key: &[u8], state: u64) -> Option<Bytes> {
        newest(self.entries.get(key)?, state)
    }

    /// The oldest state that a view, a crash or a new view can still show. Versions hidden from all
    /// later states can be removed.
    fn oldest_wanted(&self) -> u64 {
        let view = self.views.keys().next().copied().unwrap_or(u64::MAX);
        self.persisted.min(view)
    }

    /// Does nothing while there are views. In that case a later persist without views does it.
    fn prune_all(&mut self) {
        if !self.views.is_empty() {
            return;
        }
        for key in std::mem::take(&mut self.unpruned) {
            if let Some(versions) = self.entries.get_mut(&key) {
                prune(versions, self.persisted);
                if matches!(&versions[..], [only] if only.value.is_none()) {
                    self.entries.remove(&key);
                }
            }
        }
    }

    fn check(&self) -> Result<(), StoreError> {
        match &self.failed {
            Some(why) => Err(StoreError::Failed(why.clone())),
            None => Ok(()),
        }
    }

    fn write_fault(&mut self) -> Option<io::Error> {
        if let Some(why) = self.fail_write.take() {
            return Some(io::Error::other(why));
        }
        self.full
            .then(|| io::Error::from(io::ErrorKind::StorageFull))
    }

    /// The first entries of a range, or the last ones if `back`, and whether these were all.
    fn page(
        &self,
        range: (Bound<&[u8]>, Bound<&[u8]>),
        back: bool,
        state: u64,
    ) -> (Vec<(Bytes, Bytes)>, bool) {
        let mut range = self.entries.range::<[u8], _>(range);
        let entries = std::iter::from_fn(|| {
            if back {
                range.next_back()
            } else {
                range.next()
            }
        });
        let shown = entries.filter_map(|(key, versions)| {
            newest(versions, state).map(|value| (key.clone(), value))
        });
        let page: Vec<_> = shown.take(SCAN_PAGE).collect();
        let complete = page.len() < SCAN_PAGE;
        (page, complete)
    }
}

fn newest(versions: &[Version], state: u64) -> Option<Bytes> {
    let version = versions.iter().rev().find(|v| v.batch <= state)?;
    version.value.clone()
}

/// Removes the versions that are hidden in every state from `wanted` on.
fn prune(versions: &mut Vec<Version>, wanted: u64) {
    let shown = versions.iter().rposition(|v| v.batch <= wanted);
    if let Some(shown) = shown {
        versions.drain(..shown);
    }
}

impl StateStore for MemoryStore {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        let inner = self.inner.read();
        Ok(inner.get(key, inner.written))
    }

    fn get_cached(&self, key: &[u8]) -> Option<Bytes> {
        self.get(key).ok()?
    }

    fn write_all(&self, batches: Vec<Batch>) -> Result<(), StoreError> {
        let inner = &mut *self.inner.write();
        inner.check()?;
        if batches.iter().all(Batch::is_empty) {
            return Ok(());
        }
        if let Some(error) = inner.write_fault() {
            inner.failed = Some(error.to_string());
            return Err(StoreError::io("write", error));
        }
        inner.written += 1;
        let (number, wanted) = (inner.written, inner.oldest_wanted());
        for (key, value) in batches.into_iter().flatten() {
            let entry = inner.entries.entry(key);
            // The first value of a key hides nothing.
            if value.is_none() || matches!(entry, Entry::Occupied(_)) {
                inner.unpruned.insert(entry.key().clone());
            }
            let versions = entry.or_insert_with(|| Vec::with_capacity(1));
            versions.push(Version {
                batch: number,
                value,
            });
            prune(versions, wanted);
        }
        Ok(())
    }

    fn persist(&self) -> Result<(), StoreError> {
        let mut inner = self.inner.write();
        inner.check()?;
        if let Some(why) = inner.fail_persist.take() {
            inner.failed = Some(why.clone());
            return Err(StoreError::io("persist", io::Error::other(why)));
        }
        inner.persisted = inner.written;
        inner.prune_all();
        Ok(())
    }

    fn view(&self) -> Arc<dyn StateView> {
        let mut inner = self.inner.write();
        let state = inner.written;
        *inner.views.entry(state).or_default() += 1;
        Arc::new(MemoryView {
            inner: Arc::clone(&self.inner),
            state,
            crashes: inner.crashes,
        })
    }

    fn discard(&self, range: &KeyRange) -> Result<(), StoreError> {
        let mut inner = self.inner.write();
        if inner.discards && range.start < range.end {
            let [start, end] = [&range.start, &range.end].map(|it| Bytes::copy_from_slice(it));
            let dropped: Vec<_> = inner.entries.extract_if(start..end, |_, _| true).collect();
            // Freeing them takes longer, and needs no lock.
            drop(inner);
            drop(dropped);
        }
        Ok(())
    }

    fn stats(&self) -> StoreStats {
        let inner = self.inner.read();
        let bytes = inner.entries.iter().map(|(key, versions)| {
            let values = versions.iter().filter_map(|v| v.value.as_ref());
            key.len() + values.map(Bytes::len).sum::<usize>()
        });
        StoreStats {
            disk_bytes: bytes.sum::<usize>() as u64,
            ..StoreStats::default()
        }
    }
}

struct MemoryView {
    inner: Arc<RwLock<Inner>>,
    state: u64,
    crashes: u64,
}

impl StateView for MemoryView {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        Ok(self.inner.read().get(key, self.state))
    }

    fn scan(&self, range: &KeyRange) -> Scan {
        self.pages(range, false)
    }

    fn scan_back(&self, range: &KeyRange) -> Scan {
        self.pages(range, true)
    }
}

impl MemoryView {
    /// Reads one page at a time, so that the lock is never held while the caller's code runs.
    fn pages(&self, range: &KeyRange, back: bool) -> Scan {
        let mut start = Bound::Included(range.start.clone());
        let mut end = Bound::Excluded(range.end.clone());
        let mut complete = range.start >= range.end;
        let view = self.clone();
        let pages = std::iter::from_fn(move || {
            if complete {
                return None;
            }
            let rest = (
                start.as_ref().map(|key| &key[..]),
                end.as_ref().map(|key| &key[..]),
            );
            let (page, last) = view.inner.read().page(rest, back, view.state);
            complete = last;
            if let Some((key, _)) = page.last() {
                let next = if back { &mut end } else { &mut start };
                *next = Bound::Excluded(key.to_vec());
            }
            Some(page)
        });
        Box::new(pages.flatten().map(Ok))
    }
}

impl Clone for MemoryView {
    fn clone(&self) -> Self {
        let mut inner = self.inner.write();
        if inner.crashes == self.crashes {
            *inner.views.entry(self.state).or_default() += 1;
        }
        Self {
            inner: Arc::clone(&self.inner),
            ..*self
        }
    }
}

impl Drop for MemoryView {
    fn drop(&mut self) {
        let mut inner = self.inner.write();
        if inner.crashes != self.crashes {
            return;
        }
        if let Some(count) = inner.views.get_mut(&self.state) {
            *count -= 1;
            if *count == 0 {
                inner.views.remove(&self.state);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_discarding_store_drops_exactly_the_range() {
        let store = MemoryStore::discarding();
        let mut batch = Batch::new();
        for key in ["a", "b", "bb", "c"] {
            batch.put(key, "value");
        }
        store.write(batch).unwrap();
        let (start, end) = (b"b".to_vec(), b"c".to_vec());
        store.discard(&KeyRange { start, end }).unwrap();
        let has = |key: &str| store.get(key.as_bytes()).unwrap().is_some();
        assert_eq!(["a", "b", "bb", "c"].map(has), [true, false, false, true]);
    }
}
