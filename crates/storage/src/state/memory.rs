//! A state store in memory that can simulate crashes and bad blocks.

mod holes;

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::ops::Bound;
use std::sync::Arc;

use bytes::Bytes;
use locks::RwLock;

use self::holes::Holes;
use super::{Batch, Finding, Scan, Soundness, StateStore, StateView, StoreError, StoreStats};
use crate::keys::{KeyRange, contains, overlap};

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
    ignores_holes: bool,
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
    /// The dropped ranges whose versions are still in `entries`, with the numbers of their batches.
    drops: Vec<(u64, KeyRange)>,
    holes: Holes,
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

    /// Makes a range unreadable, as a bad block does. Scans fail there, and so do gets of the keys
    /// that it has now. The store knows of it only after such a read, or after a check.
    pub fn damage(&self, hole: KeyRange) {
        let inner = &mut *self.inner.write();
        inner.holes.add(hole, inner.written, false);
    }

    /// Simulates a repair that has gone wrong: a scan of exactly this range ends with a foreign
    /// entry. Other reads stay right, so a test can still check all answers to clients.
    pub fn falsify(&self, range: KeyRange) {
        let inner = &mut *self.inner.write();
        inner.holes.add(range, inner.written, true);
    }

    /// Makes a range readable again, with its keys.
    pub fn mend(&self, range: &KeyRange) {
        self.inner.write().holes.cut(range, 0);
    }

    /// Whether a range has a hole, found or not, or is falsified.
    pub fn has_hole_in(&self, range: &KeyRange) -> bool {
        let inner = self.inner.read();
        inner.holes.within(range, inner.written).next().is_some()
            || inner
                .holes
                .wrong(inner.written)
                .any(|it| overlap(&it, range))
    }

    /// A handle whose reads neither fail in holes nor find them. Tests look at the content with it.
    #[must_use]
    pub fn ignoring_holes(&self) -> Self {
        Self {
            inner: Arc::clone(&self.inner),
            ignores_holes: true,
        }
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
        inner.drops.retain(|(batch, _)| *batch <= last);
        inner.holes.crash(last);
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

    fn view_within(&self, budget: u64) -> Arc<dyn StateView> {
        let mut inner = self.inner.write();
        let state = inner.written;
        *inner.views.entry(state).or_default() += 1;
        Arc::new(MemoryView {
            inner: Arc::clone(&self.inner),
            state,
            budget,
            crashes: inner.crashes,
            ignores_holes: self.ignores_holes,
        })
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

    fn get(
        &self,
        key: &[u8],
        state: u64,
        ignores_holes: bool,
    ) -> Result<Option<Bytes>, StoreError> {
        let versions = self.entries.get(key);
        let Some(version) = versions.and_then(|it| self.shown(key, it, state)) else {
            return Ok(None);
        };
        if !ignores_holes {
            self.holes.read(key, version.batch, state)?;
        }
        Ok(version.value.clone())
    }

    /// The version of a key that a state shows.
    fn shown<'a>(&self, key: &[u8], versions: &'a [Version], state: u64) -> Option<&'a Version> {
        let newest = versions.iter().rev().find(|it| it.batch <= state)?;
        let hides = |(batch, range): &(u64, KeyRange)| {
            newest.batch < *batch && *batch <= state && contains(range, key)
        };
        (!self.drops.iter().any(hides)).then_some(newest)
    }

    /// Whether a drop of this range would change anything.
    fn has_any_in(&self, range: &KeyRange) -> bool {
        let bounds = (
            Bound::Included(&range.start[..]),
            Bound::Excluded(&range.end[..]),
        );
        self.holes.within(range, self.written).next().is_some()
            || !range.is_empty()
                && !self
                    .page(bounds, false, self.written, &mut { u64::MAX })
                    .0
                    .is_empty()
    }

    /// Takes out the dropped versions that no view and no crash can show any more.
    fn take_dropped(&mut self) -> Vec<(Bytes, Vec<Version>)> {
        let (wanted, mut taken) = (self.oldest_wanted(), Vec::new());
        for (batch, range) in self.drops.extract_if(.., |(batch, _)| *batch <= wanted) {
            let range = Bytes::from(range.start)..Bytes::from(range.end);
            taken.extend(self.entries.extract_if(range, |_, versions| {
                let is_gone = versions.iter().all(|it| it.batch < batch);
                if !is_gone {
                    versions.retain(|it| it.batch >= batch);
                }
                is_gone
            }));
        }
        taken
    }

    fn write(&mut self, ranges: &[KeyRange], batches: Vec<Batch>) -> Result<(), StoreError> {
        self.check()?;
        let ranges = ranges.iter().filter(|it| self.has_any_in(it));
        let ranges: Vec<_> = ranges.cloned().collect();
        if ranges.is_empty() && batches.iter().all(Batch::is_empty) {
            return Ok(());
        }
        if let Some(error) = self.write_fault() {
            self.failed = Some(error.to_string());
            return Err(StoreError::io("write", error));
        }
        self.written += 1;
        let (number, wanted) = (self.written, self.oldest_wanted());
        for range in ranges {
            self.holes.cut(&range, number);
            self.drops.push((number, range));
        }
        for (key, value) in batches.into_iter().flatten() {
            let entry = self.entries.entry(key);
            // The first value of a key hides nothing.
            if value.is_none() || matches!(entry, Entry::Occupied(_)) {
                self.unpruned.insert(entry.key().clone());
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

    /// The first entries of a range, or the last ones if `back`, and whether these were all
    /// that the budget has allowed it to pass.
    fn page(
        &self,
        range: (Bound<&[u8]>, Bound<&[u8]>),
        back: bool,
        state: u64,
        budget: &mut u64,
    ) -> (Vec<(Bytes, Bytes)>, bool) {
        let mut range = self.entries.range::<[u8], _>(range);
        let entries = std::iter::from_fn(|| {
            *budget = budget.checked_sub(1)?;
            if back {
                range.next_back()
            } else {
                range.next()
            }
        });
        let shown = entries.filter_map(|(key, versions)| {
            let value = self.shown(key, versions, state)?.value.clone()?;
            Some((key.clone(), value))
        });
        let page: Vec<_> = shown.take(SCAN_PAGE).collect();
        let complete = page.len() < SCAN_PAGE;
        (page, complete)
    }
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
        inner.get(key, inner.written, self.ignores_holes)
    }

    fn get_cached(&self, key: &[u8]) -> Option<Bytes> {
        self.get(key).ok()?
    }

    fn get_at_once(&self, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        self.get(key)
    }

    fn write_all(&self, batches: Vec<Batch>) -> Result<(), StoreError> {
        self.inner.write().write(&[], batches)
    }

    fn write_over(&self, ranges: &[KeyRange], batch: Batch) -> Result<(), StoreError> {
        self.inner.write().write(ranges, vec![batch])
    }

    fn persist(&self) -> Result<(), StoreError> {
        let mut inner = self.inner.write();
        inner.check()?;
        if let Some(why) = inner.fail_persist.take() {
            inner.failed = Some(why.clone());
            return Err(StoreError::io("persist", io::Error::other(why)));
        }
        inner.persisted = inner.written;
        let dropped = inner.take_dropped();
        inner.prune_all();
        // Freeing them takes longer, and needs no lock.
        drop(inner);
        drop(dropped);
        Ok(())
    }

    fn view(&self) -> Arc<dyn StateView> {
        self.view_within(u64::MAX)
    }

    fn cached_view(&self) -> Option<Arc<dyn StateView>> {
        Some(self.view_within(super::MOST_CACHED_ENTRIES))
    }

    fn soundness(&self) -> Soundness {
        let inner = self.inner.read();
        inner.holes.soundness(inner.written)
    }

    fn check_files(&self, range: &KeyRange) -> Result<Vec<Finding>, StoreError> {
        let inner = self.inner.read();
        Ok(inner.holes.check(range, inner.written))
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
    /// A scan fails after passing this many entries.
    budget: u64,
    crashes: u64,
    ignores_holes: bool,
}

impl StateView for MemoryView {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        self.inner.read().get(key, self.state, self.ignores_holes)
    }

    fn scan(&self, range: &KeyRange) -> Scan {
        self.until_hole(range, false)
    }

    fn scan_back(&self, range: &KeyRange) -> Scan {
        self.until_hole(range, true)
    }

    fn first_readable_key(&self, range: &KeyRange) -> Result<Option<Bytes>, StoreError> {
        let mut keys = self.pages(range, false).flatten().map(|(key, _)| key);
        Ok(keys.find(|key| self.get(key).is_ok()))
    }
}

impl MemoryView {
    /// A scan that ends with an error at its first hole.
    fn until_hole(&self, range: &KeyRange, back: bool) -> Scan {
        let hole = self.inner.read().holes.first(range, back, self.state);
        match hole.filter(|_| !self.ignores_holes) {
            None if !self.ignores_holes
                && self
                    .inner
                    .read()
                    .holes
                    .wrong(self.state)
                    .any(|it| it == *range) =>
            {
                let foreign = (range.start.clone().into(), Bytes::new());
                Box::new(self.pages(range, back).chain([Ok(foreign)]))
            }
            None => self.pages(range, back),
            Some((readable, file)) => {
                let error = std::iter::once_with(move || Err(file.fail()));
                Box::new(self.pages(&readable, back).chain(error))
            }
        }
    }

    /// Reads one page at a time, so that the lock is never held while the caller's code runs.
    fn pages(&self, range: &KeyRange, back: bool) -> Scan {
        let mut start = Bound::Included(range.start.clone());
        let mut end = Bound::Excluded(range.end.clone());
        let mut complete = range.start >= range.end;
        let (view, mut budget) = (self.clone(), self.budget);
        let pages = std::iter::from_fn(move || {
            if complete {
                return None;
            }
            let rest = (
                start.as_ref().map(|key| &key[..]),
                end.as_ref().map(|key| &key[..]),
            );
            let (page, last) = view.inner.read().page(rest, back, view.state, &mut budget);
            complete = last;
            if let Some((key, _)) = page.last() {
                let next = if back { &mut end } else { &mut start };
                *next = Bound::Excluded(key.to_vec());
            }
            let error = (last && budget == 0).then_some(Err(StoreError::WouldWait));
            Some(page.into_iter().map(Ok).chain(error))
        });
        Box::new(pages.flatten())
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
mod tests;
