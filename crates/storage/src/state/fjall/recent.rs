//! A cache of the most recently written items, in front of the tree.
//!
//! Reading an item or applying a command starts with a search in the tree. It goes through the
//! levels of a skip list, and each step loads another cache line. This cache replaces the search
//! with one lookup, which makes reads faster. A Put gains nothing: storing its item here costs as
//! much as the faster lookup of the old item saves (decision 36).
//!
//! The cache never returns data that the tree doesn't have, because only writes fill it:
//!
//! | operation | effect |
//! |---|---|
//! | a write, after the tree has it and before it returns | replaces or removes the cached values of its keys |
//! | a read that finds its key here | returns the cached value |
//! | a read that does not | reads the tree and doesn't change the cache |
//!
//! Writes run one at a time (the store holds a lock over both steps), and reads never add anything.
//! So an older value can't replace a newer one. During a write, a read may return the old value,
//! even after another read has returned the new one. [`StateStore::get`] allows this.
//!
//! Only items are cached, because a shard in operation doesn't read other kinds of keys.
//!
//! [`StateStore::get`]: crate::state::StateStore::get

use bytes::Bytes;
use quick_cache::Weighter;
use quick_cache::sync::Cache;

use crate::keys::{self, KeyRange};

/// Memory per entry besides key and value: two handles with their counters, and a slot in the
/// table.
const ENTRY_BYTES: usize = 192;
/// Only used for the initial size of the tables.
const TYPICAL_ENTRY_BYTES: u64 = 512;

/// The cache. See the [module](self).
pub(super) struct Recent {
    kept: Cache<Bytes, Bytes, InBytes>,
    /// Whether keys that are not items are cached too.
    everything: bool,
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
            everything,
        }
    }

    pub(super) fn get(&self, key: &[u8]) -> Option<Bytes> {
        self.kept.get(key)
    }

    /// Whether values of this key are cached.
    pub(super) fn wants(&self, key: &[u8]) -> bool {
        self.everything || keys::is_item(key)
    }

    /// Drops the cached values of a range, because the tree may have lost them.
    pub(super) fn forget(&self, range: &KeyRange) {
        let inside = |key: &Bytes| key[..] >= range.start[..] && key[..] < range.end[..];
        self.kept.retain(|key, _| !inside(key));
    }

    /// Updates the cache after a write to the tree.
    pub(super) fn wrote(&self, key: Bytes, value: Option<Bytes>) {
        match value {
            Some(value) => self.kept.insert(key, value),
            None => drop(self.kept.remove(&key)),
        }
    }
}
