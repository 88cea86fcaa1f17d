//! A cache of the most recently used items, in front of the tree.
//!
//! Reading an item or applying a command starts with a search in the tree. It goes through the
//! levels of a B-tree, and each step loads other cache lines. This cache replaces the search
//! with one lookup, which makes reads faster. A Put gains nothing: storing its item here costs as
//! much as the faster lookup of the old item saves (decision 36). So writes add items only while the
//! cache is nearly empty, and the memory stays free until a client reads.
//!
//! The cache never returns a value that a completed write has replaced:
//!
//! | operation | effect |
//! |---|---|
//! | a write, before the tree gets it | marks its key's *stripe* with its number, and replaces or removes the cached value |
//! | a read that finds its key here | returns the cached value |
//! | a read that does not | reads the tree, and caches the value if its stripe's last write had finished before |
//!
//! Keys are spread over the stripes by their hashes. A stripe's lock covers its mark and the
//! change of the cache, and writes run one at a time. So an older value can't replace a newer one.
//! During a write, a read may return the old value, even after another read has returned the new
//! one. [`StateStore::get`] allows this.
//!
//! Only items are cached. The crate `shard` caches the other keys that it reads often, in `HotRecords`.
//!
//! [`StateStore::get`]: crate::state::StateStore::get

use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::{Acquire, Relaxed, Release};

use bytes::Bytes;
use locks::{Mutex, MutexGuard};
use quick_cache::Weighter;
use quick_cache::sync::Cache;
use xxhash_rust::xxh3::xxh3_64;

use super::drops::Drops;
use crate::keys;

/// Memory per entry besides key and value: two handles with their counters, and a slot in the
/// table.
const ENTRY_BYTES: usize = 192;
/// Only used for the initial size of the tables.
const TYPICAL_ENTRY_BYTES: u64 = 512;

/// Writes add items until they fill this fraction of the cache.
const WRITTEN_PART: u64 = 4;
/// A look at its size locks all its parts, so writes take one only after this many bytes.
const LOOK_BYTES: u64 = 1 << 20;

/// With fewer, writes of other keys would often keep a read from filling the cache.
const STRIPES: usize = 1024;

/// The cache. See the [module](self).
pub(super) struct Recent {
    kept: Cache<Bytes, Bytes, InBytes>,
    hits: AtomicU64,
    /// So many of the next hits have already counted as misses.
    hits_to_skip: AtomicU64,
    /// Held during a write.
    adding: Mutex<Adding>,
    /// How many writes have finished.
    finished: AtomicU64,
    /// Whether keys that are not items are cached too.
    everything: bool,
    /// For each stripe, the value that `finished` has after the last write to it.
    stripes: Vec<Mutex<u64>>,
}

#[derive(Default)]
struct Adding {
    /// Whether writes add the items that the cache lacks.
    is_on: bool,
    /// The bytes that writes bring until they look at the cache's size again.
    until_look: u64,
}

/// A write in progress. Drop it when gets find the write in the tree.
pub(super) struct Writing<'a> {
    recent: &'a Recent,
    adding: MutexGuard<'a, Adding>,
    number: u64,
}

#[derive(Clone)]
struct InBytes;

impl Weighter<Bytes, Bytes> for InBytes {
    fn weight(&self, key: &Bytes, value: &Bytes) -> u64 {
        (key.len() + value.len() + ENTRY_BYTES) as u64
    }
}

impl Recent {
    /// Creates a cache of at most this many bytes.
    pub(super) fn new(bytes: u64, everything: bool) -> Self {
        let entries = usize::try_from(bytes / TYPICAL_ENTRY_BYTES).unwrap_or(usize::MAX);
        Self {
            kept: Cache::with_weighter(entries, bytes, InBytes),
            hits: AtomicU64::default(),
            hits_to_skip: AtomicU64::default(),
            adding: Mutex::default(),
            finished: AtomicU64::default(),
            everything,
            stripes: (0..STRIPES).map(|_| Mutex::default()).collect(),
        }
    }

    pub(super) fn resize(&self, bytes: u64) {
        pulse::unwatched(|| self.kept.set_capacity(bytes));
    }

    pub(super) fn hits(&self) -> u64 {
        self.hits.load(Relaxed)
    }

    pub(super) fn has(&self, key: &[u8]) -> bool {
        self.kept.contains_key(key)
    }

    pub(super) fn get(&self, key: &[u8]) -> Option<Bytes> {
        let value = self.get_uncounted(key)?;
        let skipped = (self.hits_to_skip).try_update(Relaxed, Relaxed, |it| it.checked_sub(1));
        self.hits.fetch_add(u64::from(skipped.is_err()), Relaxed);
        Some(value)
    }

    pub(super) fn get_uncounted(&self, key: &[u8]) -> Option<Bytes> {
        self.wants(key).then(|| self.kept.get(key))?
    }

    /// A miss has filled the cache for a get that follows.
    pub(super) fn skip_a_hit(&self) {
        self.hits_to_skip.fetch_add(1, Relaxed);
    }

    /// The cached value, or else the one that `read` finds in the tree.
    pub(super) fn get_or_fill<E>(
        &self,
        key: &[u8],
        read: impl FnOnce() -> Result<Option<Bytes>, E>,
    ) -> Result<Option<Bytes>, E> {
        if let Some(value) = self.get(key) {
            return Ok(Some(value));
        }
        let finished = self.finished.load(Acquire);
        let found = read()?;
        // The value may be a slice of a whole block.
        let found = found.map(|value| Bytes::copy_from_slice(&value));
        if let Some(value) = found.as_ref().filter(|_| self.wants(key)) {
            let key = Bytes::copy_from_slice(key);
            let last_write = self.stripe(&key).lock();
            if *last_write <= finished || mutant!(StaleReadFillsCache) {
                self.kept.insert(key, value.clone());
            }
        }
        Ok(found)
    }

    fn stripe(&self, key: &[u8]) -> &Mutex<u64> {
        &self.stripes[xxh3_64(key) as usize % STRIPES]
    }

    /// Whether values of this key are cached.
    pub(super) fn wants(&self, key: &[u8]) -> bool {
        self.everything || keys::is_item(key)
    }

    /// Removes the cached values in the ranges of these drops.
    pub(super) fn forget(&self, drops: &Drops) {
        let writing = self.begin_write();
        for stripe in &self.stripes {
            *stripe.lock() = writing.number;
        }
        drop(writing);
        self.kept.retain(|key, _| {
            pulse::beat();
            !drops.hides(key, 0)
        });
    }

    /// Call it before the tree gets a write.
    pub(super) fn begin_write(&self) -> Writing<'_> {
        let mut adding = self.adding.lock();
        if adding.until_look == 0 {
            let most = self.kept.capacity() / WRITTEN_PART;
            adding.is_on = self.kept.weight() < most;
            adding.until_look = LOOK_BYTES.min(most / 4);
        }
        Writing {
            recent: self,
            adding,
            number: self.finished.load(Relaxed) + 1,
        }
    }
}

impl Writing<'_> {
    /// Replaces the cached value of a key. `None` removes it.
    pub(super) fn replace(&mut self, key: &Bytes, value: Option<&Bytes>) {
        let recent = self.recent;
        let weight = value.map_or(0, |it| InBytes.weight(key, it));
        self.adding.until_look = self.adding.until_look.saturating_sub(weight);
        let mut last_write = recent.stripe(key).lock();
        *last_write = self.number;
        match value {
            Some(value) if self.adding.is_on || recent.has(key) => {
                recent.kept.insert(key.clone(), value.clone());
            }
            Some(_) => {}
            None => drop(recent.kept.remove(key)),
        }
    }
}

impl Drop for Writing<'_> {
    fn drop(&mut self) {
        self.recent.finished.store(self.number, Release);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_read_fills_the_cache_unless_a_write_has_overtaken_it() {
        let recent = Recent::new(1 << 20, true);
        let old = || Ok::<_, ()>(Some(Bytes::from("old")));
        recent.get_or_fill(b"calm", old).unwrap();
        assert_eq!(recent.get(b"calm").unwrap(), "old");
        for (key, written) in [("put", Some(Bytes::from("new"))), ("deleted", None)] {
            let overtaken = || {
                recent.begin_write().replace(&key.into(), written.as_ref());
                old()
            };
            recent.get_or_fill(key.as_bytes(), overtaken).unwrap();
            assert_eq!(recent.get(key.as_bytes()), written);
        }

        let mut writing = recent.begin_write();
        writing.replace(&"unfinished".into(), None);
        recent.get_or_fill(b"unfinished", old).unwrap();
        drop(writing);
        assert_eq!(recent.get(b"unfinished"), None);
        recent.get_or_fill(b"unfinished", old).unwrap();
        assert!(recent.has(b"unfinished"), "the write has finished");
    }

    #[test]
    fn writes_fill_only_a_part_and_reads_all_that_is_left_after_a_resize() {
        let recent = Recent::new(1 << 20, true);
        let (value, key) = (Bytes::from(vec![0; 100]), |it: u32| {
            Bytes::from(it.to_string())
        });
        for number in 0..5000 {
            recent.begin_write().replace(&key(number), Some(&value));
        }
        assert!((1 << 18..1 << 19).contains(&recent.kept.weight()));
        recent.begin_write().replace(&key(0), Some(&"new".into()));
        assert_eq!(recent.get(&key(0)).unwrap(), "new");
        for bytes in [1 << 20, 1 << 18, 1 << 19] {
            recent.resize(bytes);
            for number in 0..5000 {
                recent
                    .get_or_fill(&key(number), || Ok::<_, ()>(Some(value.clone())))
                    .unwrap();
            }
            assert!((bytes / 2 + 1..=bytes).contains(&recent.kept.weight()));
        }
    }

    #[cfg(feature = "mutants")]
    #[test]
    fn the_mutant_is_noticed() {
        assert!(mutants::is_noticed(
            mutants::Mutant("StaleReadFillsCache"),
            a_read_fills_the_cache_unless_a_write_has_overtaken_it
        ));
    }
}
