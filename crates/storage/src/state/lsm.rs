//! The state store on disk: a log-structured merge tree from the crate `lsm-tree`.
//!
//! A batch goes to the journal and to the *memtable*, a sorted map in memory. A full memtable is
//! *flushed* to compressed *tables*, and *merges* bring those down through the tree's levels. The
//! crate has the tables and the memtables, but no journal and no threads. The store adds them:
//!
//! | thread | module | work |
//! |---|---|---|
//! | the caller's | `writer`, `pending`, `scan` | writes and reads |
//! | `state-flush` | `flush` | ends memtables, and writes them to tables |
//! | `state-merge` | `compactor`, `plan` | merges tables |
//! | `state-upkeep` | `upkeep` | syncs the journal, and frees old memtables and tables |
//! | `state-read` | `lookups` | reads ahead on a slow disk |
//!
//! Locks are taken in this order: `merging`, the tree's lock for flushes, `syncing`, `writer`,
//! `pending`, and then any other.

mod brake;
mod compactor;
mod error;
mod flush;
mod journal;
mod lookups;
mod new_tables;
mod options;
mod pending;
mod plan;
mod recent;
mod scan;
mod shortcuts;
mod tree;
mod upkeep;
mod views;
mod writer;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use bytes::Bytes;
use lsm_tree::{AbstractTree as _, AnyTree, SeqNo, SequenceNumberCounter};
use parking_lot::{Condvar, Mutex, RwLock};

use self::brake::Brakes;
use self::error::Failure;
use self::lookups::{Lookups, Readers};
use self::new_tables::NewTables;
pub use self::options::LsmOptions;
use self::pending::Pending;
use self::recent::Recent;
use self::scan::LsmView;
use self::shortcuts::Shortcuts;
use self::upkeep::Retired;
use self::views::Views;
use self::writer::{LEAST_RATE, Writer};
use super::{Activity, Batch, StateStore, StateView, StoreError, StoreStats};
use crate::disk::{DirectoryLock, Disk as _, RealDisk};
use crate::keys::KeyRange;

/// How often a thread that waits for space looks at it.
const LOOK_EVERY: Duration = Duration::from_millis(100);
/// A memtable ends after this many discarded ranges. Otherwise a node on which tests create and
/// delete tables would fill the largest memtable with their deletions.
const DISCARDS_PER_MEMTABLE: u64 = 512;

/// Measures the free bytes on the disk.
type Gauge = Box<dyn Fn() -> u64 + Send + Sync>;
/// The loop of a thread.
type Work = fn(&Arc<Shared>) -> Result<(), StoreError>;

/// A [`StateStore`] in a directory.
///
/// Dropping the store syncs the journal, and abandons a running flush or merge. A view or a scan
/// that outlives the store keeps the directory locked.
pub struct LsmStore {
    shared: Arc<Shared>,
    threads: Vec<JoinHandle<()>>,
    readers: Arc<Readers>,
    discards: AtomicU64,
}

/// What the store shares with its threads, views and scans.
struct Shared {
    options: LsmOptions,
    dir: PathBuf,
    tree_dir: PathBuf,
    tree: AnyTree,
    /// Numbers the batches, and the versions of the tree.
    seqno: SequenceNumberCounter,
    views: Views,
    writer: Mutex<Writer>,
    /// Wakes all who wait with `writer`.
    changed: Condvar,
    /// Held during a sync of the journal.
    syncing: Mutex<()>,
    /// Held during a merge, and while tables are removed.
    merging: Mutex<()>,
    /// The number of callers for whom the running merge must stop.
    interruptions: AtomicUsize,
    retired: Mutex<Retired>,
    new_tables: Mutex<NewTables>,
    pending: Pending,
    recent: Recent,
    shortcuts: RwLock<Shortcuts>,
    lookups: Lookups,
    /// The scans since the last merge began.
    scans: AtomicU64,
    /// The number of runs at which the first level is merged.
    due_runs: AtomicUsize,
    free: Gauge,
    /// The space that the running flush may need.
    flush_needs: AtomicU64,
    /// See [`StateStore::set_spare_space`] and [`StateStore::lend_cache`].
    spare_bytes: AtomicU64,
    lent: AtomicU64,
    failure: Failure,
    is_closing: AtomicBool,
    /// Dropped last, because dropping the tree removes files.
    _lock: DirectoryLock,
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
    /// with the size of the memtables.
    pub fn open(dir: &Path, options: &LsmOptions) -> Result<Self, StoreError> {
        let path = dir.to_owned();
        // If the free space is unknown, assume that there is enough.
        let free = move || RealDisk.space(&path).map_or(u64::MAX, |space| space.free);
        Self::open_with(dir, options, Box::new(free))
    }

    fn open_with(dir: &Path, options: &LsmOptions, free: Gauge) -> Result<Self, StoreError> {
        let failed = |e| StoreError::io(format!("opening {}", dir.display()), e);
        let lock = tree::lock(dir)?;
        let tree_dir = tree::directory(dir).map_err(failed)?;
        let (seqno, brakes) = (SequenceNumberCounter::default(), Arc::<Brakes>::default());
        let tree = tree::open(&tree_dir, options, seqno.clone(), Arc::clone(&brakes))?;
        let (flushed, mut bytes) = (tree.get_highest_persisted_seqno(), 0);
        let apply = |seqno, key: Bytes, value: Option<Bytes>| {
            let size = key.len() + value.as_ref().map_or(0, Bytes::len);
            bytes += size as u64 + writer::OPERATION_BYTES;
            writer::insert(&tree, seqno, key, value);
        };
        let (journal, last) = journal::replay(dir, flushed, apply).map_err(failed)?;
        seqno.set(last.max(flushed).map_or(1, |it| it + 1));
        let shared = Arc::new(Shared {
            options: options.clone(),
            dir: dir.to_owned(),
            seqno,
            views: Views::default(),
            writer: Mutex::new(Writer::new(journal, bytes, tree.l0_run_count())),
            changed: Condvar::new(),
            syncing: Mutex::default(),
            merging: Mutex::default(),
            interruptions: AtomicUsize::default(),
            retired: Mutex::default(),
            new_tables: Mutex::new(NewTables::new(
                tree_dir.join("tables"),
                tree.next_table_id(),
            )),
            pending: Pending::default(),
            recent: Recent::new(options.shares(0).items, options.recent_everything),
            shortcuts: RwLock::default(),
            lookups: Lookups::default(),
            scans: AtomicU64::default(),
            due_runs: AtomicUsize::new(usize::MAX),
            spare_bytes: AtomicU64::new(free()),
            free,
            flush_needs: AtomicU64::default(),
            lent: AtomicU64::default(),
            failure: Failure::default(),
            is_closing: AtomicBool::default(),
            tree,
            tree_dir,
            _lock: lock,
        });
        let _ = brakes.0.set(Arc::downgrade(&shared));
        shared.views.publish(shared.seqno.get());
        shared.size_next_memtable(&mut shared.writer.lock());
        let mut store = Self {
            shared,
            threads: Vec::new(),
            readers: Arc::default(),
            discards: AtomicU64::default(),
        };
        store.start("state-flush", Shared::run_flushes)?;
        store.start("state-merge", Shared::run_merges)?;
        store.start("state-upkeep", Shared::run_upkeep)?;
        Ok(store)
    }

    fn start(&mut self, name: &'static str, work: Work) -> Result<(), StoreError> {
        let shared = Arc::clone(&self.shared);
        #[cfg(feature = "mutants")]
        let mutant = mutants::active().map(mutants::Mutant::name);
        let run = move || {
            // A mutant is active only on one thread, unless it is passed on.
            #[cfg(feature = "mutants")]
            let _ = mutants::activate(mutant);
            if let Err(error) = error::guard(name, || Ok(work(&shared))).flatten() {
                shared.fail(error);
            }
        };
        let thread = std::thread::Builder::new().name(name.into()).spawn(run);
        let thread = thread.map_err(|e| StoreError::io("starting a thread of the state store", e));
        self.threads.push(thread?);
        Ok(())
    }
}

impl Drop for LsmStore {
    fn drop(&mut self) {
        self.shared.is_closing.store(true, Relaxed);
        // A thread that has not seen the flag is waiting by now.
        drop(self.shared.writer.lock());
        self.shared.changed.notify_all();
        for thread in self.threads.drain(..) {
            let _ = thread.join();
        }
        // Callers that need to know have persisted the store.
        let _ = self.shared.sync();
    }
}

impl Shared {
    fn fail(&self, error: StoreError) -> StoreError {
        let error = self.failure.note(error);
        self.changed.notify_all();
        error
    }

    /// Whether the store closes or has failed.
    fn is_over(&self) -> bool {
        self.is_closing.load(Relaxed) || self.failure.check().is_err()
    }

    /// Waits for a condition. Returns false if the store is over.
    fn wait_until(&self, holds: impl Fn(&Writer) -> bool) -> bool {
        let mut writer = self.writer.lock();
        self.changed
            .wait_while(&mut writer, |it| !self.is_over() && !holds(it));
        !self.is_over()
    }

    /// The bytes that merges may still take.
    fn room(&self) -> u64 {
        let kept = self.options.keep_free_bytes + self.flush_needs.load(Relaxed);
        (self.free)().saturating_sub(kept)
    }

    fn look_up(&self, key: &[u8], view: SeqNo) -> Result<Option<Bytes>, StoreError> {
        let begun = Instant::now();
        let in_tree = || self.tree.get(key, view).map(|it| it.map(Bytes::from));
        let value = self.pending.get(key, view).map_or_else(in_tree, Ok);
        let value = value.map_err(|e| error::map("get", e))?;
        self.lookups.add(begun.elapsed());
        Ok(value)
    }

    fn get_and_cache(&self, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        self.recent
            .get_or_fill(key, || self.look_up(key, SeqNo::MAX))
    }
}

impl StateStore for LsmStore {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        match self.shared.recent.get(key) {
            Some(value) => Ok(Some(value)),
            None => self.shared.look_up(key, SeqNo::MAX),
        }
    }

    fn get_and_cache(&self, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        self.shared.get_and_cache(key)
    }

    fn get_cached(&self, key: &[u8]) -> Option<Bytes> {
        self.shared.recent.get(key)
    }

    fn has_slow_reads(&self) -> bool {
        self.shared.lookups.are_slow()
    }

    fn read_ahead(&self, mut keys: Vec<Bytes>) {
        let shared = Arc::clone(&self.shared);
        keys.retain(|key| !shared.recent.has(key));
        self.readers
            .read(keys, shared.options.cache_bytes / 2, move |key| {
                let value = shared.get_and_cache(key).ok().flatten();
                // Absent keys share the blocks of filters.
                value.map_or(0, |it| it.len() as u64) + u64::from(tree::BLOCK_BYTES / 4)
            });
    }

    fn write_all(&self, batches: Vec<Batch>) -> Result<(), StoreError> {
        self.shared.write(batches)
    }

    fn wait_before_bulk(&self, bytes: usize) {
        let longest = Duration::from_secs_f64(bytes as f64 / f64::from(LEAST_RATE));
        let mut writer = self.shared.writer.lock();
        self.shared
            .changed
            .wait_while_for(&mut writer, |it| it.is_behind(), longest);
    }

    fn persist(&self) -> Result<(), StoreError> {
        self.shared.sync()
    }

    fn view(&self) -> Arc<dyn StateView> {
        Arc::new(LsmView::of(&self.shared))
    }

    /// Removes the tables that contain only keys of this range. Older values may reappear, and
    /// after a crash also values from a journal.
    fn discard(&self, range: &KeyRange) -> Result<(), StoreError> {
        let shared = &self.shared;
        shared.failure.check()?;
        if (self.discards.fetch_add(1, Relaxed) + 1).is_multiple_of(DISCARDS_PER_MEMTABLE) {
            shared.writer.lock().end_memtable();
            shared.changed.notify_all();
        }
        if shared.remove_tables(range)? {
            shared.recent.forget(range);
            shared.shortcuts.write().forget(range);
            shared.release().map_err(|error| shared.fail(error))?;
        }
        Ok(())
    }

    fn is_starved(&self) -> bool {
        // The caller must also go on while the disk hangs.
        let writer = self.shared.writer.try_lock_for(LOOK_EVERY);
        writer.is_some_and(|it| it.is_starved())
    }

    fn set_spare_space(&self, bytes: u64) {
        self.shared.spare_bytes.store(bytes, Relaxed);
        if let Some(mut writer) = self.shared.writer.try_lock_for(LOOK_EVERY) {
            self.shared.fit_memtable(&mut writer);
        }
    }

    fn lend_cache(&self, bytes: u64) {
        self.shared.lent.store(bytes, Relaxed);
        self.shared
            .recent
            .resize(self.shared.options.shares(bytes).items);
    }

    fn stats(&self) -> StoreStats {
        let (disk_bytes, journal_bytes) = disk_use(&self.shared.dir);
        let writer = self.shared.writer.lock();
        StoreStats {
            disk_bytes,
            journal_bytes,
            write_buffer_bytes: writer.bytes + writer.sealed_bytes,
        }
    }

    fn activity(&self) -> Activity {
        let Shared { tree, .. } = &*self.shared;
        let (version, writer) = (tree.current_version(), self.shared.writer.lock());
        let is_due = writer.runs >= self.shared.due_runs.load(Relaxed);
        let mut activity = Activity {
            table_bytes: version.iter_tables().map(|it| it.metadata.file_size).sum(),
            memtable_bytes: writer.bytes + self.shared.retired.lock().memtable_bytes(),
            backlog_bytes: if is_due { version.l0().size() } else { 0 },
            item_hits: self.shared.recent.hits(),
            block_hits: tree.metrics().block_load_cached_count() as u64,
            block_misses: tree.metrics().block_load_io_count() as u64,
            ..writer.activity
        };
        self.shared.lookups.report(&mut activity);
        activity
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
pub(super) mod tests;
