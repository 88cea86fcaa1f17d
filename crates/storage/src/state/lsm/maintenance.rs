//! A background thread that does work in advance which fjall would otherwise do while writes and
//! reads wait.
//!
//! In three places fjall does slow work while it holds a lock that other threads need. This thread
//! does most of that work in advance, without the lock:
//!
//! | fjall, holding a lock | blocks | this thread instead |
//! |---|---|---|
//! | syncs the journal before it writes a memtable to a table: a whole memtable at once | writes | syncs the same file through another descriptor, after every [`SYNC_EVERY`] bytes |
//! | frees a memtable after it was written to a table: a hundred thousand small allocations, 50 ms or more | writes and reads | holds a second reference to each memtable, so that this thread releases it last, without a lock |
//! | removes journals and replaced tables of 64 MiB: the file system frees the blocks, and may inform the disk | writes and reads | holds an open descriptor for each file, so that its blocks are freed when this thread closes it |
//!
//! The thread also ends memtables, each at a random size between half of fjall's limit and the full
//! limit. The replicas of a shard receive the same writes. With memtables of equal size, all nodes
//! would write their tables at the same time, and no majority would have idle disks (decision 37).
//!
//! It also drops old versions of the tree at once. fjall would keep a memtable that it has written,
//! and replaced tables, until the next memtable ends. And it syncs [new tables](super::new_tables).
//!
//! `examples/store_speed.rs` measures the pauses that remain.
//!
//! # Caveats
//!
//! * fjall still syncs a few small files under that lock, once per table that it writes. This takes
//!   long if other processes keep the disk busy.
//! * Background work still needs CPU time. On a fully loaded machine it delays writes.
//! * The thread accesses the memtables through public but undocumented parts of fjall. If a release
//!   changes them, this code no longer compiles.
//! * fjall keeps the memtable limit with which a store was created. If that is smaller than the
//!   thread's, the thread learns it from the first memtable that fjall ends.

use std::collections::BTreeMap;
use std::fs::File;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use fjall::{AbstractTree, Database, Keyspace};
use parking_lot::{Condvar, Mutex};

use super::error::{self, Failure};
use super::journal::journals;
use super::new_tables::NewTables;
use super::release;
use crate::state::StoreError;

/// The maximum number of journal bytes left to fjall's own sync, plus what is written during one
/// sync. Also the interval at which the thread checks the active memtable, which is many times as
/// large.
const SYNC_EVERY: u64 = 1 << 20;

/// How often the thread checks whether fjall has released memtables and files.
const LOOK_EVERY: Duration = Duration::from_millis(50);

/// How often it checks the tables that fjall is writing.
const FOLLOW_EVERY: Duration = Duration::from_millis(2);

/// The maximum number of files held open. Removing a file beyond this number causes a pause.
const MAX_HELD_FILES: usize = 256;

/// The number of checks after the last sync before the thread waits for the next one. Compaction
/// continues for a while after the last write.
const QUIET_LOOKS: u32 = 200;

/// A smaller memtable that ends early says nothing about fjall's limit, because discarded ranges end
/// memtables too. This is the limit of stores that were created with the defaults.
const LEAST_LEARNED_LIMIT: u64 = 16 << 20;

/// The background thread. It stops when this is dropped.
pub(super) struct Maintenance {
    shared: Arc<Shared>,
    thread: Option<JoinHandle<()>>,
}

struct Shared {
    dir: PathBuf,
    /// The size at which fjall itself ends a memtable.
    memtable_bytes: u64,
    failure: Arc<Failure>,
    /// The number of bytes written since the thread last started a sync.
    unsynced: AtomicU64,
    wanted: Mutex<Wanted>,
    changed: Condvar,
}

#[derive(Default)]
struct Wanted {
    sync: bool,
    stop: bool,
}

impl Maintenance {
    /// Starts the thread for the store in a directory.
    pub(super) fn start(
        dir: &Path,
        database: Database,
        keyspace: Keyspace,
        memtable_bytes: u64,
        failure: Arc<Failure>,
    ) -> Result<Self, StoreError> {
        let shared = Arc::new(Shared {
            dir: dir.to_owned(),
            memtable_bytes,
            failure,
            unsynced: AtomicU64::new(0),
            wanted: Mutex::default(),
            changed: Condvar::new(),
        });
        let thread = std::thread::Builder::new()
            .name("state-maintenance".into())
            .spawn({
                let shared = Arc::clone(&shared);
                move || shared.run(&database, &keyspace)
            })
            .map_err(|e| StoreError::io("starting a thread of the state store", e))?;
        Ok(Self {
            shared,
            thread: Some(thread),
        })
    }

    /// Records that this many bytes were written.
    pub(super) fn wrote(&self, bytes: usize) {
        let bytes = bytes as u64;
        let before = self.shared.unsynced.fetch_add(bytes, Ordering::Relaxed);
        if before < SYNC_EVERY && before + bytes >= SYNC_EVERY {
            self.shared.wanted.lock().sync = true;
            self.shared.changed.notify_one();
        }
    }

    /// Syncs everything written so far, except the few KiB that fjall still has in a buffer.
    pub(super) fn sync_now(&self) -> Result<(), StoreError> {
        self.shared.sync()
    }
}

/// The size of the next memtable in bytes, accurate to [`SYNC_EVERY`].
fn draw(limit: u64) -> u64 {
    rand::random_range(limit / 2..=limit)
}

impl Shared {
    fn run(&self, database: &Database, keyspace: &Keyspace) {
        let tables = keyspace.path().join("tables");
        let mut files = HeldFiles::default();
        // Memtables that are also owned by fjall. The newest one is in use.
        let mut memtables = vec![keyspace.tree.active_memtable()];
        let mut limit = self.memtable_bytes;
        let mut enough = draw(limit);
        let mut quiet = 0;
        let mut new_tables = NewTables::new(tables.clone(), keyspace.tree.next_table_id());
        let mut looked = Instant::now();
        loop {
            let writes_tables = self.failure.check().is_ok()
                && (keyspace.tree.sealed_memtable_count() > 0 || database.active_compactions() > 0);
            let pause = writes_tables.then_some(FOLLOW_EVERY);
            let Some(sync) = self.wait(pause.or((quiet < QUIET_LOOKS).then_some(LOOK_EVERY)))
            else {
                return;
            };
            if writes_tables {
                if let Err(error) = new_tables.sync(keyspace.tree.next_table_id()) {
                    self.failure
                        .note(StoreError::io("syncing a new table", error));
                }
                if !sync && looked.elapsed() < LOOK_EVERY {
                    continue;
                }
                quiet = 0;
            }
            looked = Instant::now();
            quiet += 1;
            if sync {
                quiet = 0;
                // The error is recorded, and the thread continues to release memtables.
                let _ = self.sync();
                let mut active = keyspace.tree.active_memtable();
                if active.size() >= enough {
                    self.rotate(keyspace);
                    active = keyspace.tree.active_memtable();
                }
                if memtables
                    .last()
                    .is_none_or(|last| !Arc::ptr_eq(last, &active))
                {
                    let ended = memtables.last().map_or(0, |last| last.size());
                    if (LEAST_LEARNED_LIMIT..enough).contains(&ended) {
                        limit = ended;
                    }
                    memtables.push(active);
                    enough = draw(limit);
                }
            }
            if !sync && let Err(error) = release::old_versions(database, keyspace) {
                let error = error::map("remove tables", fjall::Error::Storage(error));
                self.failure.note(error);
            }
            // Frees the memtables that only this thread still references.
            memtables.retain(|memtable| Arc::strong_count(memtable) > 1);
            if quiet < QUIET_LOOKS {
                files.look(&[&self.dir, &tables]);
            } else {
                // There will be no checks for a while. Close the files, so that files removed in
                // the meantime free their space.
                files = HeldFiles::default();
            }
        }
    }

    fn rotate(&self, keyspace: &Keyspace) {
        if let Err(error) = keyspace.rotate_memtable() {
            self.failure.note(error::map("end a memtable", error));
        }
    }

    /// Waits for work: `Some(true)` for a sync, `Some(false)` for a check of the memtables, `None`
    /// to stop.
    fn wait(&self, pause: Option<Duration>) -> Option<bool> {
        let mut wanted = self.wanted.lock();
        while !wanted.sync && !wanted.stop {
            match pause {
                None => self.changed.wait(&mut wanted),
                Some(pause) if self.changed.wait_for(&mut wanted, pause).timed_out() => break,
                Some(_) => {}
            }
        }
        if wanted.stop {
            return None;
        }
        Some(std::mem::take(&mut wanted.sync))
    }

    fn sync(&self) -> Result<(), StoreError> {
        self.unsynced.store(0, Ordering::Relaxed);
        newest_journal(&self.dir)
            .and_then(|file| file.map_or(Ok(()), |file| file.sync_data()))
            .map_err(|e| {
                let doing = format!("syncing the journal in {}", self.dir.display());
                self.failure.note(StoreError::io(doing, e))
            })
    }
}

impl Drop for Maintenance {
    fn drop(&mut self) {
        self.shared.wanted.lock().stop = true;
        self.shared.changed.notify_one();
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

/// Open descriptors of the store's files.
#[derive(Default)]
struct HeldFiles {
    held: BTreeMap<PathBuf, File>,
}

impl HeldFiles {
    /// Opens new files in these directories and closes removed ones.
    fn look(&mut self, dirs: &[&Path]) {
        // Closing removed files frees their blocks here.
        self.held
            .retain(|_, file| file.metadata().is_ok_and(|metadata| metadata.nlink() > 0));
        for dir in dirs {
            // Files that can't be examined or opened are skipped.
            for entry in std::fs::read_dir(dir).into_iter().flatten().flatten() {
                let path = entry.path();
                if self.held.len() < MAX_HELD_FILES
                    && entry.file_type().is_ok_and(|kind| kind.is_file())
                    && !self.held.contains_key(&path)
                    && let Ok(file) = File::open(&path)
                {
                    self.held.insert(path, file);
                }
            }
        }
    }
}

/// The current journal, which has the highest number. Earlier ones were synced when they ended.
fn newest_journal(dir: &Path) -> std::io::Result<Option<File>> {
    let newest = journals(dir)?.pop();
    newest.map(|(_, path)| File::open(path)).transpose()
}

#[cfg(test)]
mod tests {
    use std::path::Path;
    use std::sync::Arc;
    use std::time::{Duration, Instant};

    use fjall::AbstractTree as _;

    use crate::state::{Batch, LsmOptions, LsmStore, StateStore};

    fn open(dir: &Path, memtable_bytes: u64) -> LsmStore {
        let options = LsmOptions {
            memtable_bytes,
            ..LsmOptions::default()
        };
        LsmStore::open(dir, &options).unwrap()
    }

    #[test]
    fn memtables_end_at_different_sizes() {
        let dir = tempfile::tempdir().unwrap();
        // The store keeps the smaller limit, with which it was created.
        drop(open(dir.path(), 16 << 20));
        let store = open(dir.path(), 64 << 20);
        let active = || store.keyspace.tree.active_memtable();
        let mut current = active();
        let mut sizes = Vec::new();
        for number in 0u32..6_000 {
            let mut batch = Batch::new();
            batch.put(number.to_be_bytes().to_vec(), vec![7; 32 << 10]);
            store.write(batch).unwrap();
            if active().id() != current.id() {
                sizes.push(current.size() >> 20);
                current = active();
            }
        }
        let (smallest, largest) = (sizes.iter().min(), sizes.iter().max());
        // fjall itself would end each memtable at 16 MiB.
        assert!(smallest < Some(&16) && smallest < largest, "MiB: {sizes:?}");
    }

    #[test]
    fn a_written_memtable_is_freed_without_further_writes() {
        let dir = tempfile::tempdir().unwrap();
        let store = open(dir.path(), 1 << 20);
        for round in 0..3 {
            let memtable = Arc::downgrade(&store.keyspace.tree.active_memtable());
            let mut batch = Batch::new();
            batch.put("key", vec![7; 2 << 20]);
            store.write(batch).unwrap();
            let deadline = Instant::now() + Duration::from_secs(20);
            while memtable.strong_count() > 0 {
                assert!(Instant::now() < deadline, "memtable {round} stays");
                std::thread::sleep(Duration::from_millis(5));
            }
        }
    }

    /// Whatever the thread is doing, it must not keep the directory locked after the store is
    /// dropped.
    #[test]
    fn a_store_that_is_dropped_while_a_memtable_ends_can_be_opened_again() {
        let dir = tempfile::tempdir().unwrap();
        for round in 0u32..40 {
            let store = open(dir.path(), 1 << 20);
            let mut batch = Batch::new();
            batch.put(round.to_be_bytes().to_vec(), vec![7; 1 << 20]);
            store.write(batch).unwrap();
        }
    }
}
