//! The limits of a store, and how it divides its memory.

use std::time::Duration;

use rustix::process::{Resource, getrlimit};

/// A memtable takes at most this fraction of the disk, or `SMALL_DISK_MEMTABLE_BYTES`.
const MEMTABLE_PART: u64 = 256;
const SMALL_DISK_MEMTABLE_BYTES: u64 = 4 << 20;
/// Compaction leaves this fraction of the disk free, but at most `MOST_KEPT_FREE` bytes.
const KEPT_FREE_PART: u64 = 32;
const MOST_KEPT_FREE: u64 = 64 << 20;

/// A table takes at most this fraction of the disk, so that its rewrite fits when the disk is full.
const TABLE_PART: u64 = 64;
/// Tables take this fraction of the process's descriptors, within these bounds.
const DESCRIPTORS_PART: u64 = 8;
const DESCRIPTORS: (u64, u64) = (256, 32 << 10);

/// A merge takes this fraction of the cores.
const MERGE_CORES_PART: usize = 4;

/// Limits of an [`LsmStore`](super::LsmStore). All may change whenever a store is opened.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LsmOptions {
    /// Memory for cached blocks, in bytes.
    pub cache_bytes: u64,
    /// Memory for the most recently used items, in bytes. If it is large, memtables take a part.
    pub recent_bytes: u64,
    /// Whether to cache all keys there, not only items. Tests use this, because their keys are not
    /// items.
    pub recent_everything: bool,
    /// The memory of a memtable while memory or disk space is short, in bytes. The store has two:
    /// one takes writes while the other is flushed.
    pub least_memtable_bytes: u64,
    /// The memory of a memtable at most. It limits the time to open the store.
    pub most_memtable_bytes: u64,
    /// Maximum number of open table files.
    pub open_files: usize,
    /// So many threads of the process that must not wait may read from the operating system's cache at
    /// once.
    pub page_cache_readers: usize,
    /// Compaction stops when no more than this many bytes are free on the disk.
    pub keep_free_bytes: u64,
    /// When scans take shortcuts over deleted keys and old versions.
    pub gaps: GapLimits,
    /// How often all files are checked for damage. Zero means never.
    pub check_every: Duration,
    /// A table counts as damaged once the system has refused to read it for this long.
    pub unreadable_timeout: Duration,
    /// A table ends at this size, in bytes.
    pub most_table_bytes: u64,
    /// A merge is divided among at most so many threads, each with at least so many bytes.
    pub merge_threads: usize,
    pub least_range_bytes: u64,
    /// The keys of ranges with fewer bytes are deleted one by one.
    pub least_drop_bytes: u64,
    /// Fewer dead bytes start no flush and no rewrite.
    pub least_garbage_bytes: u64,
    /// The least time between two surveys of a table, and between two flushes for garbage.
    pub garbage_delay: Duration,
}

impl Default for LsmOptions {
    fn default() -> Self {
        let descriptors =
            getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX) / DESCRIPTORS_PART;
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        Self {
            cache_bytes: 8 << 20,
            recent_bytes: 32 << 20,
            recent_everything: false,
            least_memtable_bytes: 16 << 20,
            most_memtable_bytes: 320 << 20,
            open_files: descriptors.clamp(DESCRIPTORS.0, DESCRIPTORS.1) as usize,
            page_cache_readers: 0,
            keep_free_bytes: 0,
            gaps: GapLimits::default(),
            check_every: Duration::from_hours(7 * 24),
            unreadable_timeout: Duration::from_secs(30),
            most_table_bytes: 64 << 20,
            merge_threads: (cores / MERGE_CORES_PART).clamp(1, Self::MOST_MERGE_THREADS),
            least_range_bytes: 8 << 20,
            least_drop_bytes: 128 << 10,
            least_garbage_bytes: 1 << 20,
            garbage_delay: Duration::from_secs(10),
        }
    }
}

/// Limits of *gaps*: ranges of which the store remembers the few live keys.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct GapLimits {
    /// A range becomes a gap if a scan passes this many dead entries in it, and at most `live_keys`.
    pub dead_entries: u64,
    pub live_keys: usize,
    /// A scan plans about so many gets and ranges at a time. At least 1.
    pub pieces: usize,
    /// The memory of all gaps, in bytes.
    pub bytes: usize,
}

impl Default for GapLimits {
    fn default() -> Self {
        Self {
            dead_entries: 200,
            live_keys: 32,
            pieces: 24,
            bytes: 16 << 20,
        }
    }
}

/// How [`LsmOptions::recent_bytes`] is divided.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Shares {
    /// For the cache of items.
    pub(super) items: u64,
    /// For each of the two memtables.
    pub(super) memtable: u64,
}

impl LsmOptions {
    /// More would only wait for the writers, which share one lock.
    pub const MOST_MERGE_THREADS: usize = 8;

    /// Small limits for tests: writes reach tables after a few hundred items.
    #[cfg(any(test, feature = "testing"))]
    pub fn small() -> Self {
        Self {
            cache_bytes: 1 << 20,
            recent_bytes: 32 << 10,
            recent_everything: true,
            least_memtable_bytes: 64 << 10,
            merge_threads: 3,
            least_range_bytes: 1,
            least_drop_bytes: 256,
            ..Self::default()
        }
    }

    /// Reduces the size of memtables and tables for a small disk. Sets the space that compaction leaves free.
    pub fn fit(&mut self, disk_bytes: u64) {
        let most = (disk_bytes / MEMTABLE_PART).max(SMALL_DISK_MEMTABLE_BYTES);
        self.least_memtable_bytes = self.least_memtable_bytes.min(most);
        self.most_memtable_bytes = self.most_memtable_bytes.min(most);
        self.most_table_bytes = self
            .most_table_bytes
            .min((disk_bytes / TABLE_PART).max(1 << 20));
        self.keep_free_bytes = (disk_bytes / KEPT_FREE_PART).min(MOST_KEPT_FREE);
    }

    /// Divides the memory that is not lent. At most three quarters can be lent.
    pub(super) fn shares(&self, lent: u64) -> Shares {
        let own = self.recent_bytes.saturating_sub(lent);
        let own = own.max(self.recent_bytes / 4);
        let least = self.least_memtable_bytes;
        let memtable = (own / 8 * 3).min(self.most_memtable_bytes).max(least);
        Shares {
            items: own - 2 * (memtable - least),
            memtable,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn memtables_grow_at_the_cost_of_items_and_never_of_lent_memory() {
        for (recent, lent, items, memtable) in [
            (32, 0, 32, 16),
            (256, 0, 96, 96),
            (256, 128, 64, 48),
            (256, 999, 48, 24),
            (4096, 0, 3488, 320),
        ] {
            let options = LsmOptions {
                recent_bytes: recent << 20,
                ..LsmOptions::default()
            };
            let shares = options.shares(lent << 20);
            assert_eq!(
                (shares.items, shares.memtable),
                (items << 20, memtable << 20)
            );
        }
    }
}
