//! The state store on disk, an LSM tree based on `fjall`.

mod brake;
mod compactor;
mod error;
mod journal;
mod maintenance;
mod new_tables;
mod recent;
mod release;
mod scan;
mod shortcuts;
mod strategy;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use bytes::Bytes;
use fjall::compaction::Leveled;
use fjall::config::{BlockSizePolicy, CompressionPolicy, PartitioningPolicy};
use fjall::{
    AbstractTree, CompressionType, Database, Keyspace, KeyspaceCreateOptions, PersistMode,
};
use parking_lot::{Mutex, RwLock, RwLockUpgradableReadGuard};

use self::brake::{Brake, Gauge};
use self::compactor::Compactor;
use self::error::Failure;
use self::maintenance::Maintenance;
use self::recent::Recent;
use self::scan::{LsmView, Shared};
use super::{Batch, StateStore, StateView, StoreError, StoreStats};
use crate::disk::{Disk as _, RealDisk};
use crate::keys::KeyRange;

const KEYSPACE: &str = "state";

/// The minimum that fjall accepts.
const MIN_JOURNAL_BYTES: u64 = 64 << 20;
const MIN_OPEN_FILES: usize = 10;
/// The disk must have room for at least this many tables.
const TABLES_ON_DISK: u64 = 512;
const MIN_TABLE_BYTES: u64 = 2 << 20;
/// Compaction leaves this fraction of the disk free, but at most `MOST_KEPT_FREE` bytes.
const KEPT_FREE_PART: u64 = 32;
const MOST_KEPT_FREE: u64 = 64 << 20;

/// The store is starved if this many tables wait for a compaction that does not fit on the disk.
const STARVED_TABLES: usize = 16;
/// Writes wait while this many tables and full memtables wait for their first compaction.
const MOST_WAITING_TABLES: usize = 28;
/// They also wait while this many full memtables wait to be written.
const MOST_WAITING_MEMTABLES: usize = 3;
const WRITE_POLL: Duration = Duration::from_millis(2);
/// A memtable ends after this many discarded ranges. Their keys and deletions are tiny, and take
/// several times as much memory as the memtable counts.
const DISCARDS_PER_MEMTABLE: u64 = 512;

/// Bulk writes slow down while this many tables wait for their first compaction. At 30, fjall
/// blocks all writers until the running compaction ends, which can take a minute.
const BULK_WAITING_TABLES: usize = 10;
/// The same for full memtables that wait to be written. fjall blocks all writers at 4.
const BULK_WAITING_MEMTABLES: usize = 2;
/// Bulk writes never get slower than this. So the sender of a snapshot sees that it makes progress.
const BULK_MIN_BYTES_PER_SECOND: f64 = 512.0 * 1024.0;
const BULK_POLL: Duration = Duration::from_millis(10);

/// Limits of a [`LsmStore`]. With the defaults it uses about 140 MiB of memory for a million
/// items of 256 bytes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LsmOptions {
    /// Memory for cached blocks, in bytes.
    pub cache_bytes: u64,
    /// Memory for the most recently used items, in bytes.
    pub recent_bytes: u64,
    /// Whether to cache all recent writes there, not only items. Tests use this, because their keys
    /// are not items.
    pub recent_everything: bool,
    /// Maximum size of a memtable in bytes. Each memtable gets a random size between half of this
    /// and all of it. If writes arrive while a table is being written, the store holds up to four
    /// times as much before it blocks writers. Fixed when the store is created.
    pub memtable_bytes: u64,
    /// Approximate size of a table in bytes. Compaction needs free space for a few tables, because
    /// it writes the new ones before it removes the old ones. Fixed when the store is created.
    pub table_bytes: u64,
    /// Total size of journals on disk at which the store writes a table to free space, in bytes. At
    /// least 64 MiB. Limits the time to open the store.
    pub journal_bytes: u64,
    /// Maximum number of open table files. At least 10.
    pub open_files: usize,
    /// Threads that write tables and compact. With three, one is always free to write tables. With
    /// two, the free one would repeatedly take and return compactions that it must not run while
    /// the other one compacts.
    pub workers: usize,
    /// Compaction stops when no more than this many bytes are free on the disk.
    pub keep_free_bytes: u64,
    /// If a step of a scan takes this long, the store looks for a shortcut over the deleted keys and
    /// old versions that it has passed. The default is the time for about 200 of them.
    pub slow_step: Duration,
}

impl Default for LsmOptions {
    fn default() -> Self {
        Self {
            cache_bytes: 8 << 20,
            recent_bytes: 32 << 20,
            recent_everything: false,
            memtable_bytes: 16 << 20,
            table_bytes: 64 << 20,
            journal_bytes: 128 << 20,
            open_files: 256,
            workers: 3,
            keep_free_bytes: 0,
            slow_step: Duration::from_micros(50),
        }
    }
}

impl LsmOptions {
    /// Small limits for tests: writes reach tables after a few hundred items.
    #[cfg(any(test, feature = "testing"))]
    pub fn small() -> Self {
        Self {
            cache_bytes: 1 << 20,
            recent_bytes: 32 << 10,
            recent_everything: true,
            memtable_bytes: 64 << 10,
            ..Self::default()
        }
    }

    /// Reduces the sizes of tables and memtables for small disks, where compaction would otherwise
    /// need too much space. Sets the space that compaction leaves free.
    pub fn fit(&mut self, disk_bytes: u64) {
        let most = (disk_bytes / TABLES_ON_DISK).max(MIN_TABLE_BYTES);
        self.table_bytes = self.table_bytes.min(most);
        self.memtable_bytes = self.memtable_bytes.min(2 * most);
        self.keep_free_bytes = (disk_bytes / KEPT_FREE_PART).min(MOST_KEPT_FREE);
    }

    fn keyspace(&self) -> KeyspaceCreateOptions {
        let compaction = Leveled::default().with_table_target_size(self.table_bytes);
        // A table's filter and index can each be larger than what the cache keeps. Unless they are
        // split into blocks, every get then reads them again. Those of the first level stay in
        // memory.
        let partitioned = || PartitioningPolicy::new([false, true]);
        KeyspaceCreateOptions::default()
            .filter_block_partitioning_policy(partitioned())
            .index_block_partitioning_policy(partitioned())
            .compaction_strategy(Arc::new(compaction))
            .manual_journal_persist(true)
            .max_memtable_size(self.memtable_bytes)
            .data_block_size_policy(BlockSizePolicy::all(4 << 10))
            .data_block_compression_policy(CompressionPolicy::disabled())
    }
}

/// A [`StateStore`] in a directory.
///
/// It uses one fjall keyspace, with values stored next to their keys. Every batch is written to the
/// journal, which `persist` syncs.
///
/// Dropping the store syncs the journal and waits for running compactions. A view or a scan that
/// outlives the store keeps the directory locked.
pub struct LsmStore {
    /// Dropped first, which stops it. If it ended a memtable after the database's threads have
    /// stopped, the directory would stay locked.
    maintenance: Maintenance,
    /// Only if the disk had little room when the store was opened.
    compactor: Option<Compactor>,
    database: Database,
    keyspace: Keyspace,
    recent: Recent,
    shared: Arc<Shared>,
    memtable_bytes: u64,
    discards: AtomicU64,
    dir: PathBuf,
    failure: Arc<Failure>,
}

impl LsmStore {
    /// Opens the store in a directory, which is created if necessary.
    ///
    /// After a crash it contains a prefix of all writes, including at least everything that was
    /// persisted (see [`crate::state`]). If the newest journal is damaged in the middle, it may
    /// contain less than that. So before purging a log, callers must compare the store's applied
    /// indexes with the start of the log.
    ///
    /// Fails with [`StoreError::Locked`] if the directory is already open. The time to open grows
    /// with the size of the journals, which `options` limits.
    pub fn open(dir: &Path, options: &LsmOptions) -> Result<Self, StoreError> {
        let (path, kept) = (dir.to_owned(), options.keep_free_bytes);
        // If the free space is unknown, assume that there is enough.
        let room = move || {
            let space = RealDisk.space(&path);
            space.map_or(u64::MAX, |space| space.free.saturating_sub(kept))
        };
        Self::open_with(dir, options, Arc::new(room))
    }

    fn open_with(dir: &Path, options: &LsmOptions, room: Gauge) -> Result<Self, StoreError> {
        journal::check(dir)?;
        let brake = Brake::new(room);
        Compactor::prepare(dir, &brake);
        let (database, keyspace) =
            Self::open_database(dir, options, &brake).map_err(|e| error::opening(dir, e))?;
        let failure = Arc::new(Failure::default());
        Ok(Self {
            maintenance: Maintenance::start(
                dir,
                database.clone(),
                keyspace.clone(),
                options.memtable_bytes,
                Arc::clone(&failure),
            )?,
            compactor: Compactor::start(dir, &database, &keyspace, brake, &failure)?,
            shared: Arc::new(Shared {
                database: database.clone(),
                keyspace: keyspace.clone(),
                writing: Mutex::new(()),
                shortcuts: RwLock::default(),
                slow_step: options.slow_step,
            }),
            database,
            keyspace,
            recent: Recent::new(options.recent_bytes, options.recent_everything),
            memtable_bytes: options.memtable_bytes,
            discards: AtomicU64::new(0),
            dir: dir.to_owned(),
            failure,
        })
    }

    /// fjall checks some of the data that it reads with assertions, so a panic in it counts as an
    /// error.
    fn open_database(
        dir: &Path,
        options: &LsmOptions,
        brake: &Brake,
    ) -> Result<(Database, Keyspace), fjall::Error> {
        std::panic::catch_unwind(|| {
            let brake = brake.clone();
            let database = Database::builder(dir)
                .with_compaction_filter_factories(Arc::new(move |_| Some(Arc::new(brake.clone()))))
                .cache_size(options.cache_bytes)
                .max_journaling_size(options.journal_bytes.max(MIN_JOURNAL_BYTES))
                .max_cached_files(Some(options.open_files.max(MIN_OPEN_FILES)))
                .journal_compression(CompressionType::None)
                .manual_journal_persist(true)
                .worker_threads(options.workers.max(1))
                .open()?;
            let keyspace = database.keyspace(KEYSPACE, || options.keyspace())?;
            Ok((database, keyspace))
        })
        .unwrap_or(Err(fjall::Error::Unrecoverable))
    }

    /// Waits until a batch can't make fjall wait. fjall's own wait never ends if the thread that it
    /// waits for has failed.
    fn wait_for_background(&self, batch_bytes: usize) -> Result<(), StoreError> {
        let tree = &self.keyspace.tree;
        // The active memtable may end before the batch. A large batch may end the next one too.
        let is_large = batch_bytes as u64 >= self.memtable_bytes / 8;
        loop {
            let memtables = tree.sealed_memtable_count();
            if memtables + usize::from(is_large) < MOST_WAITING_MEMTABLES
                && memtables + tree.l0_run_count() < MOST_WAITING_TABLES
            {
                return Ok(());
            }
            self.failure.check()?;
            // This syncs nothing, and fails if one of fjall's threads has.
            self.database
                .persist(PersistMode::Buffer)
                .map_err(|e| self.failure.note(error::map("write", e)))?;
            std::thread::sleep(WRITE_POLL);
        }
    }

    fn is_behind(&self) -> bool {
        let tree = &self.keyspace.tree;
        tree.l0_run_count() >= BULK_WAITING_TABLES
            || tree.sealed_memtable_count() >= BULK_WAITING_MEMTABLES
    }
}

impl StateStore for LsmStore {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        if let Some(value) = self.recent.get(key) {
            return Ok(Some(value));
        }
        let value = self.keyspace.get(key).map_err(|e| error::map("get", e))?;
        Ok(value.map(Bytes::from))
    }

    fn get_and_cache(&self, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        self.recent.get_or_fill(key, || self.get(key))
    }

    fn get_cached(&self, key: &[u8]) -> Option<Bytes> {
        self.recent.get(key)
    }

    fn write_all(&self, batches: Vec<Batch>) -> Result<(), StoreError> {
        self.failure.check()?;
        let bytes = batches.iter().map(Batch::bytes).sum();
        let count = batches.iter().map(Batch::len).sum();
        let mut operations = fjall::OwnedWriteBatch::with_capacity(self.database.clone(), count);
        let (mut recent, is_cold) = (Vec::new(), batches.iter().all(|it| it.is_cold));
        {
            let _one_by_one = self.shared.writing.lock();
            self.wait_for_background(bytes)?;
            let mut shortcuts = self.shared.shortcuts.upgradable_read();
            for (key, value) in batches.into_iter().flatten() {
                if self.recent.wants(&key) {
                    recent.push((key.clone(), value.clone().filter(|_| !is_cold)));
                }
                let Some(value) = value else {
                    operations.remove(&self.keyspace, key);
                    continue;
                };
                if shortcuts.has_gap_at(&key) && !mutant!(GapSurvivesPut) {
                    RwLockUpgradableReadGuard::with_upgraded(&mut shortcuts, |it| it.put(&key));
                }
                operations.insert(&self.keyspace, key, value);
            }
            drop(shortcuts);
            operations
                .commit()
                .map_err(|e| self.failure.note(error::map("write", e)))?;
            for (key, value) in recent {
                self.recent.wrote(key, value);
            }
        }
        self.maintenance.wrote(bytes);
        Ok(())
    }

    fn wait_before_bulk(&self, bytes: usize) {
        let longest = Duration::from_secs_f64(bytes as f64 / BULK_MIN_BYTES_PER_SECOND);
        let begun = Instant::now();
        while self.is_behind() && begun.elapsed() < longest {
            std::thread::sleep(BULK_POLL);
        }
    }

    fn persist(&self) -> Result<(), StoreError> {
        self.failure.check()?;
        // Sync most of the data without the lock, so that writes only wait for the small rest.
        self.maintenance.sync_now()?;
        self.database
            .persist(PersistMode::SyncData)
            .map_err(|e| self.failure.note(error::map("persist", e)))
    }

    fn view(&self) -> Arc<dyn StateView> {
        Arc::new(LsmView::of(&self.shared))
    }

    /// When a flush or a compaction ends, fjall makes everything visible that is in the memtable.
    /// That includes the first keys of a batch that is still being inserted.
    fn atomic_view(&self) -> Arc<dyn StateView> {
        let _between_batches = self.shared.writing.lock();
        self.view()
    }

    /// Removes the tables that contain only keys of this range. Older values may reappear, and
    /// after a crash also values from a journal.
    fn discard(&self, range: &KeyRange) -> Result<(), StoreError> {
        self.failure.check()?;
        let discards = self.discards.fetch_add(1, Ordering::Relaxed) + 1;
        if discards.is_multiple_of(DISCARDS_PER_MEMTABLE) {
            let ended = self.keyspace.rotate_memtable();
            ended.map_err(|e| self.failure.note(error::map("end a memtable", e)))?;
        }
        let tree = &self.keyspace.tree;
        // Removing tables writes and syncs the tree's manifest, even if there are none to remove.
        let is_inside = |key: &[u8]| range.start[..] <= *key && *key < range.end[..];
        let has_tables = tree.current_version().iter_tables().any(|table| {
            let keys = &table.metadata.key_range;
            is_inside(keys.min()) && is_inside(keys.max())
        });
        if !has_tables {
            return Ok(());
        }
        let bounds = range.start.as_slice()..range.end.as_slice();
        let failed = |e| {
            let error = error::map("remove tables", fjall::Error::Storage(e));
            self.failure.note(error)
        };
        tree.drop_range(bounds).map_err(failed)?;
        self.recent.forget(range);
        self.shared.shortcuts.write().forget(range);
        release::old_versions(&self.database, &self.keyspace).map_err(failed)
    }

    fn is_starved(&self) -> bool {
        let has_postponed = self
            .compactor
            .as_ref()
            .is_some_and(Compactor::has_postponed);
        has_postponed && self.keyspace.tree.l0_run_count() >= STARVED_TABLES
    }

    fn lend_cache(&self, bytes: u64) {
        self.recent.lend(bytes);
    }

    fn stats(&self) -> StoreStats {
        let (disk_bytes, journal_bytes) = disk_use(&self.dir);
        StoreStats {
            disk_bytes,
            journal_bytes,
            write_buffer_bytes: self.database.write_buffer_size(),
        }
    }
}

/// The disk space of all files below a directory, and that of the journals among them, in bytes.
fn disk_use(dir: &Path) -> (u64, u64) {
    use std::os::unix::fs::MetadataExt;
    let mut total = (0, 0);
    // A file may disappear after it was listed.
    for entry in std::fs::read_dir(dir).into_iter().flatten().flatten() {
        let Ok(metadata) = entry.metadata() else {
            continue;
        };
        let path = entry.path();
        if metadata.is_dir() {
            let below = disk_use(&path);
            total = (total.0 + below.0, total.1 + below.1);
        } else {
            // Not the length, because journals are created at full length and filled later.
            let bytes = metadata.blocks() * 512;
            total.0 += bytes;
            if path.extension().is_some_and(|e| e == "jnl") {
                total.1 += bytes;
            }
        }
    }
    total
}

#[cfg(test)]
mod tests {
    use model::{ShardId, TableId};

    use super::*;
    use crate::keys;
    use crate::snapshot::destroy_shard;

    /// A snapshot is read for minutes, while the node writes gigabytes.
    #[test]
    fn a_scan_does_not_keep_what_is_written_after_its_view() {
        let dir = tempfile::tempdir().unwrap();
        let store = LsmStore::open(dir.path(), &LsmOptions::small()).unwrap();
        let write = |value: u8| {
            let mut batch = Batch::new();
            batch.put("key", vec![value]);
            store.write(batch).unwrap();
            let memtable = Arc::downgrade(&store.keyspace.tree.active_memtable());
            store.keyspace.rotate_memtable_and_wait().unwrap();
            memtable
        };
        write(1);
        let scan = store.view().scan(&(vec![0]..vec![255]));
        write(2);
        let later = write(3);
        let deadline = Instant::now() + Duration::from_secs(20);
        while later.strong_count() > 0 {
            assert!(Instant::now() < deadline, "the memtable is still in memory");
            write(4);
        }
        store.keyspace.major_compact().unwrap();
        let found: Vec<_> = scan.map(Result::unwrap).collect();
        assert_eq!(found, [("key".into(), vec![1].into())]);
    }

    #[test]
    fn a_get_reads_little_although_the_filter_of_its_table_is_larger_than_the_cache() {
        let dir = tempfile::tempdir().unwrap();
        let options = LsmOptions {
            cache_bytes: 64 << 10,
            recent_bytes: 0,
            ..LsmOptions::default()
        };
        let store = LsmStore::open(dir.path(), &options).unwrap();
        let key = |number: u32| number.reverse_bits().to_be_bytes().to_vec();
        for table in 0..24 {
            let mut batch = Batch::new();
            for number in 0..5000 {
                batch.put(key(table * 5000 + number), "value");
            }
            store.write(batch).unwrap();
            store.keyspace.rotate_memtable_and_wait().unwrap();
        }
        let deadline = Instant::now() + Duration::from_secs(60);
        while store.keyspace.tree.l0_run_count() >= 4 {
            assert!(Instant::now() < deadline, "no compaction");
            // fjall begins merges only after a flush, and those of the last one may not suffice.
            if store.database.active_compactions() == 0 {
                let mut batch = Batch::new();
                batch.put(key(0), "value");
                store.write(batch).unwrap();
                store.keyspace.rotate_memtable_and_wait().unwrap();
            }
            std::thread::sleep(BULK_POLL);
        }
        let bytes_read = || -> u64 {
            let io = std::fs::read_to_string("/proc/thread-self/io").unwrap();
            io.split_whitespace().nth(1).unwrap().parse().unwrap()
        };
        let before = bytes_read();
        for number in 0..100 {
            assert!(store.get(&key(number)).unwrap().is_some());
        }
        let each = (bytes_read() - before) / 100;
        assert!(each < 32 << 10, "{each} bytes for each get");
    }

    #[test]
    fn bulk_writes_slow_down_while_the_store_is_behind() {
        let dir = tempfile::tempdir().unwrap();
        let store = LsmStore::open(dir.path(), &LsmOptions::default()).unwrap();
        let batch = |bytes| {
            let mut batch = Batch::new();
            batch.put("key", vec![0; bytes]);
            batch
        };
        // The tree ends these memtables without telling fjall's workers, so they stay.
        for _ in 0..BULK_WAITING_MEMTABLES {
            assert!(!store.is_behind());
            store.write_bulk(batch(1)).unwrap();
            store.keyspace.tree.rotate_memtable().unwrap();
        }
        let begun = Instant::now();
        store
            .write_bulk(batch(BULK_MIN_BYTES_PER_SECOND as usize / 4))
            .unwrap();
        assert!(begun.elapsed() >= Duration::from_millis(250));
    }

    #[test]
    fn many_destroyed_shards_end_the_memtable() {
        let dir = tempfile::tempdir().unwrap();
        let store = LsmStore::open(dir.path(), &LsmOptions::default()).unwrap();
        let mut batch = Batch::new();
        batch.put("key", "value");
        store.write(batch).unwrap();
        for _ in 0..DISCARDS_PER_MEMTABLE {
            assert!(!store.keyspace.tree.active_memtable().is_empty());
            store.discard(&(vec![0]..vec![1])).unwrap();
        }
        assert!(store.keyspace.tree.active_memtable().is_empty());
    }

    #[test]
    fn a_write_that_waits_for_a_failed_thread_fails() {
        let dir = tempfile::tempdir().unwrap();
        let store = LsmStore::open(dir.path(), &LsmOptions::default()).unwrap();
        let batch = || {
            let mut batch = Batch::new();
            batch.put("key", "value");
            batch
        };
        let tree = &store.keyspace.tree;
        for _ in 1..MOST_WAITING_MEMTABLES {
            store.write(batch()).unwrap();
            tree.rotate_memtable().unwrap();
        }
        store.write(batch()).unwrap();
        // The thread that writes the memtables can't create its table, once it gets the lock.
        std::fs::remove_dir(store.keyspace.path().join("tables")).unwrap();
        let flushing = tree.get_flush_lock();
        store.keyspace.rotate_memtable().unwrap();
        std::thread::scope(|scope| {
            let writer = scope.spawn(|| store.write(batch()));
            while !store.shared.writing.is_locked() && !writer.is_finished() {
                std::thread::yield_now();
            }
            drop(flushing);
            assert!(matches!(writer.join().unwrap(), Err(StoreError::Failed(_))));
        });
    }

    #[test]
    fn a_destroyed_shard_gives_its_space_back_without_further_writes() {
        let dir = tempfile::tempdir().unwrap();
        let options = LsmOptions {
            table_bytes: 256 << 10,
            ..LsmOptions::small()
        };
        let store = LsmStore::open(dir.path(), &options).unwrap();
        let key = |number, item: u32| {
            let table = TableId(1);
            let mut key = keys::shard(ShardId { table, number }).start;
            key.extend(item.to_be_bytes());
            key
        };
        for (index, len) in [(1, 10_000), (2, 10)] {
            for number in 0..1000 {
                let mut batch = Batch::new();
                batch.put(key(index, number), vec![8; len]);
                store.write(batch).unwrap();
            }
        }
        store.keyspace.rotate_memtable_and_wait().unwrap();
        let tables = || {
            let stats = store.stats();
            stats.disk_bytes - stats.journal_bytes
        };
        let before = tables();
        assert!(before > 9_000_000, "{before}");
        let shard = ShardId {
            table: TableId(1),
            number: 1,
        };
        destroy_shard(&store, shard).unwrap();
        let deadline = Instant::now() + Duration::from_secs(20);
        while tables() > before / 2 {
            assert!(Instant::now() < deadline, "{before} {}", tables());
            std::thread::sleep(Duration::from_millis(10));
        }
        assert_eq!(store.get(&key(1, 500)).unwrap(), None);
        assert_eq!(store.get(&key(2, 500)).unwrap().unwrap()[..], [8; 10]);
        let left = store.view().scan(&keys::shard(shard)).count();
        assert_eq!(left, 0);
    }
}
