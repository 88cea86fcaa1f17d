//! One Bloom filter in memory for all runs of the first level.
//!
//! Each table has a filter of its own, and a get of a new key would ask one in each run. This filter
//! answers for all of them. It only gains keys, also those of deletions, and knows the tables whose
//! keys it has. A [`Tree`] gets it only if those include its whole first level. So it stays right
//! for every view of that tree, whatever happens later.
//!
//! A Bloom filter can't forget the runs that a merge takes down. So the *next* filter begins with
//! that merge, flushes add their keys to both, and the next one takes over when the merge ends.
//!
//! The thread `state-filter` reads the tables that a filter lacks, as after a start. Until it is
//! done, and while the keys don't fit into the budget, a get asks every run. A few runs are not worth
//! that reading, so their filter begins with the next merge.

use std::collections::HashSet;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use locks::Mutex;

use super::Shared;
use super::format::{Probe, Table};
use super::plan::LEAST_DUE_RUNS;
use super::version::{Run, Tree};
use crate::state::StoreError;

/// In a full filter, about one absent key of 200 passes.
const KEYS_PER_WORD: u64 = 4;
/// Each of the two filters takes at most this fraction of the memory for memtables and recent items.
const BUDGET_PART: u64 = 32;
/// A filter has room for so many runs like the largest. Writers are slowed down before that.
const RUNS_OF_ROOM: u64 = 32;
/// A read that has failed for a passing reason is repeated after this time.
const RETRY: Duration = Duration::from_secs(30);

/// All four bits of a key are in one word, so a probe misses the processor's cache at most once.
pub(super) struct KeyBits(Box<[AtomicU64]>);

impl KeyBits {
    fn place(&self, hash: u64) -> (&AtomicU64, u64) {
        let word = (u128::from(hash) * self.0.len() as u128) >> 64;
        let bits = (0..4).fold(0, |bits, it| bits | 1 << ((hash >> (6 * it)) % 64));
        (&self.0[word as usize], bits)
    }

    pub(super) fn may_have(&self, probe: Probe<'_>) -> bool {
        let (word, bits) = self.place(probe.hash);
        word.load(Relaxed) & bits == bits
    }
}

struct Filter {
    bits: Arc<KeyBits>,
    /// How many more keys fit.
    room: u64,
    /// The ids of the tables whose keys it has.
    complete: HashSet<u64>,
    /// The ids of the tables that it need not have, because a merge takes them down.
    leaving: HashSet<u64>,
}

fn ids<'a>(tables: impl IntoIterator<Item = &'a Arc<Table>>) -> impl Iterator<Item = u64> {
    tables.into_iter().map(|it| it.listed.id)
}

fn keys_of(run: &Run) -> u64 {
    run.iter().map(|it| it.entry_count()).sum()
}

impl Filter {
    fn new(tree: &Tree, most_keys: u64, leaving: &[Arc<Table>]) -> Self {
        let runs = tree.first_level();
        let largest = runs.iter().map(keys_of).max().unwrap_or(0);
        let room = (largest * RUNS_OF_ROOM.max(2 * runs.len() as u64)).min(most_keys);
        let count = room.div_ceil(KEYS_PER_WORD).max(1) as usize;
        let mut words = Vec::with_capacity(count);
        while words.len() < count {
            stint::give_way();
            words.resize_with(count.min(words.len() + 4096), AtomicU64::default);
        }
        Self {
            bits: Arc::new(KeyBits(words.into())),
            room,
            complete: HashSet::new(),
            leaving: ids(leaving).collect(),
        }
    }

    fn has_all<'a>(&self, tables: impl IntoIterator<Item = &'a Arc<Table>>) -> bool {
        ids(tables).all(|id| self.complete.contains(&id))
    }

    fn lacks(&self, table: &Table) -> bool {
        !self.complete.contains(&table.listed.id) && !self.leaving.contains(&table.listed.id)
    }

    /// Returns false if the keys don't fit.
    fn add(&mut self, tables: &[Arc<Table>], hashes: &[u64]) -> bool {
        let Some(room) = self.room.checked_sub(hashes.len() as u64) else {
            return false;
        };
        for part in hashes.chunks(256) {
            stint::give_way();
            for hash in part {
                // Only the holder of the lock writes. Readers get the bits with a later tree.
                let (word, bits) = self.bits.place(*hash);
                word.store(word.load(Relaxed) | bits, Relaxed);
            }
        }
        self.room = room;
        self.complete.extend(ids(tables));
        true
    }
}

#[derive(Default)]
struct Both {
    present: Option<Filter>,
    next: Option<Filter>,
}

impl Both {
    fn iter(&mut self) -> impl Iterator<Item = &mut Filter> {
        self.present.iter_mut().chain(&mut self.next)
    }
}

#[derive(Default)]
pub(super) struct FirstFilters {
    both: Mutex<Both>,
    bytes: AtomicU64,
}

impl FirstFilters {
    /// Their memory.
    pub(super) fn bytes(&self) -> u64 {
        self.bytes.load(Relaxed)
    }

    fn change<T>(&self, change: impl FnOnce(&mut Both) -> T) -> T {
        let mut both = self.both.lock();
        let result = change(&mut both);
        let bytes = both.iter().map(|it| size_of_val(&*it.bits.0) as u64).sum();
        self.bytes.store(bytes, Relaxed);
        result
    }

    /// Takes the hashes of all keys in these tables. A filter without room for them ends.
    pub(super) fn add(&self, tables: &[Arc<Table>], hashes: &[u64]) {
        self.change(|Both { present, next }| {
            for filter in [present, next] {
                filter.take_if(|it| {
                    tables.iter().any(|table| it.lacks(table)) && !it.add(tables, hashes)
                });
            }
        });
    }

    /// A merge writes only keys that it has read.
    pub(super) fn note_merge(&self, inputs: &[Arc<Table>], outputs: &[Arc<Table>]) {
        for filter in self.both.lock().iter() {
            if filter.has_all(inputs) || mutant!(FilterTrustsAnyMerge) {
                filter.complete.extend(ids(outputs));
            }
        }
    }

    /// The bits that have all keys in the first level of this tree, which must be the newest.
    pub(super) fn for_tree(&self, tree: &Tree) -> Option<Arc<KeyBits>> {
        let is_whole = |filter: &Filter| filter.has_all(tree.first_level().iter().flatten());
        self.change(|both| {
            if let Some(mut next) = both.next.take_if(|it| is_whole(it)) {
                // The merge may still fail to write its list.
                next.leaving.clear();
                both.present = Some(next);
            }
            let present = both.present.as_ref();
            let present = present.filter(|it| is_whole(it) || mutant!(IncompleteFilterUsed));
            present.map(|it| Arc::clone(&it.bits))
        })
    }
}

impl Shared {
    fn most_filtered_keys(&self) -> u64 {
        self.options.recent_bytes / BUDGET_PART / size_of::<u64>() as u64 * KEYS_PER_WORD
    }

    /// Call it when a merge begins that takes so many runs out of the first level.
    pub(super) fn begin_next_filter(&self, tree: &Tree, runs: usize, leaving: &[Arc<Table>]) {
        // The others would have to be read. The present filter can go on with some needless keys.
        if 2 * runs < tree.first_level().len() {
            return;
        }
        let next = Filter::new(tree, self.most_filtered_keys(), leaving);
        self.first_filters.change(|both| both.next = Some(next));
        self.recent.resize(self.shares().items);
    }

    #[expect(clippy::unnecessary_wraps, reason = "as all threads of the store")]
    pub(super) fn run_filter(self: &Arc<Self>) -> Result<(), StoreError> {
        let mut seen_lists = None;
        let mut looked_at = Instant::now();
        while self.wait_until(|it| Some(it.lists) != seen_lists || looked_at.elapsed() > RETRY) {
            seen_lists = Some(self.writer.lock().lists);
            looked_at = Instant::now();
            while self.fill_filter() {}
        }
        Ok(())
    }

    /// Reads one table that a filter lacks. Returns whether it has.
    pub(super) fn fill_filter(&self) -> bool {
        let Some(table) = self.unfiltered_table() else {
            return false;
        };
        let mut hashes = Vec::new();
        for entry in table.scan(&table.keys) {
            stint::give_way();
            match entry {
                Ok(entry) if !self.is_closing.load(Relaxed) => {
                    hashes.push(Probe::new(&entry.key).hash);
                }
                Err(_) if mutant!(FilterSkipsError) => {}
                // After an error, the table is a suspect.
                _ => return false,
            }
        }
        self.first_filters.add(&[table], &hashes);
        let _no_other_change = pulse::unwatched(|| self.listing.lock());
        let filter = self.first_filters.for_tree(&self.views.version().tree);
        self.views.change(|latest| {
            Arc::make_mut(&mut latest.tree).first_filter = filter;
        });
        self.recent.resize(self.shares().items);
        true
    }

    /// Begins a filter if there is none, and if one is worth reading all tables.
    fn unfiltered_table(&self) -> Option<Arc<Table>> {
        let tree = Arc::clone(&self.views.version().tree);
        let runs = tree.first_level();
        let most_keys = self.most_filtered_keys();
        // A filter that begins almost full would end with the next flush.
        let is_worth = runs.len() > LEAST_DUE_RUNS
            && runs.iter().map(keys_of).sum::<u64>() < most_keys / 4 * 3;
        // A flush must not wait for the allocation.
        let is_needed = is_worth && self.first_filters.both.lock().present.is_none();
        let new = is_needed.then(|| Filter::new(&tree, most_keys, &[]));
        self.first_filters.change(|both| {
            both.present = both.present.take().or(new);
            let mut sound = runs.iter().flatten().filter(|it| it.is_sound());
            sound
                .find(|table| both.iter().any(|it| it.lacks(table)))
                .cloned()
        })
    }
}

#[cfg(test)]
mod tests;
