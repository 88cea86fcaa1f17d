//! A thread that merges tables in place of fjall, while a merge may not fit on the disk.
//!
//! When the [`Brake`] stops one of fjall's own merges, the store fails. After a restart fjall would
//! begin the same merge again. This thread chooses the same merges, but survives a stop: it deletes
//! the unfinished tables, and *postpones* the merge until the tables change or the free space
//! grows. It also deletes replaced tables at once.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::Duration;

use fjall::compaction::Leveled;
use fjall::{AbstractTree as _, Database, Keyspace, LsmError};

use super::brake::Brake;
use super::error::{self, Failure};
use super::{disk_use, release, strategy};
use crate::state::StoreError;

/// How often the thread looks for work.
const LOOK_EVERY: Duration = Duration::from_millis(100);
/// The merges that run at the same time write less than this many bytes.
const LARGEST_MERGES: u64 = 16 << 30;
/// A postponed merge is tried again if the room has grown by an eighth and this many bytes.
const MORE_ROOM: u64 = 1 << 20;

/// The thread. It stops when this is dropped.
pub(super) struct Compactor {
    brake: Brake,
    has_postponed: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
}

impl Compactor {
    /// Switches fjall's merges off if one might not fit. Call it before the store is opened.
    pub(super) fn prepare(dir: &Path, brake: &Brake) {
        // This includes the unfinished tables of a merge that was stopped.
        let (table_bytes, _) = disk_use(&dir.join("keyspaces"));
        if brake.room() >= table_bytes.min(LARGEST_MERGES) {
            return;
        }
        // A store on a completely full disk may still serve reads. Opening it reports damage.
        if let Ok(Err(error)) = std::panic::catch_unwind(|| strategy::switch_off(dir)) {
            tracing::warn!(%error, "can't adapt compaction to the disk's free space");
        }
    }

    /// Starts the thread, if fjall's merges are switched off.
    pub(super) fn start(
        dir: &Path,
        database: &Database,
        keyspace: &Keyspace,
        brake: Brake,
        failure: &Arc<Failure>,
    ) -> Result<Option<Self>, StoreError> {
        let Some(strategy) = strategy::switched_off(keyspace) else {
            return Ok(None);
        };
        if let Err(error) = strategy::restore(dir) {
            tracing::debug!(%error, "the next start restores the settings of compaction");
        }
        let has_postponed = Arc::<AtomicBool>::default();
        let work = Work {
            database: database.clone(),
            keyspace: keyspace.clone(),
            strategy: Arc::new(strategy),
            brake: brake.clone(),
            has_postponed: Arc::clone(&has_postponed),
        };
        let failure = Arc::clone(failure);
        let run = move || {
            let run = std::panic::AssertUnwindSafe(|| work.run());
            let ended = std::panic::catch_unwind(run).unwrap_or(Err(LsmError::Unrecoverable));
            if let Err(error) = ended {
                failure.note(error::map("compaction", fjall::Error::Storage(error)));
            }
        };
        let thread = std::thread::Builder::new()
            .name("state-compactor".into())
            .spawn(run)
            .map_err(|e| StoreError::io("starting a thread of the state store", e))?;
        Ok(Some(Self {
            brake,
            has_postponed,
            thread: Some(thread),
        }))
    }

    /// Whether the last merge did not fit.
    pub(super) fn has_postponed(&self) -> bool {
        self.has_postponed.load(Ordering::Relaxed)
    }
}

impl Drop for Compactor {
    fn drop(&mut self) {
        self.brake.close();
        if let Some(thread) = self.thread.take() {
            thread.thread().unpark();
            let _ = thread.join();
        }
    }
}

/// The circumstances of an attempt to merge.
#[derive(Clone, Copy)]
struct Attempt {
    /// The version of the tree. Every attempt that succeeds with some work changes it.
    version: u64,
    room: u64,
}

impl Attempt {
    /// Whether it may end differently than the last one.
    fn is_promising(self, last: Self, has_postponed: bool) -> bool {
        let enough = last.room.saturating_add(last.room / 8 + MORE_ROOM);
        self.version != last.version || has_postponed && self.room >= enough
    }
}

struct Work {
    database: Database,
    keyspace: Keyspace,
    strategy: Arc<Leveled>,
    brake: Brake,
    has_postponed: Arc<AtomicBool>,
}

impl Work {
    fn run(&self) -> lsm_tree::Result<()> {
        let mut last = None;
        while !self.brake.is_closing() {
            release::old_versions(&self.database, &self.keyspace)?;
            let attempt = Attempt {
                version: self.keyspace.tree.current_version().id(),
                room: self.brake.room(),
            };
            let had_postponed = self.has_postponed.load(Ordering::Relaxed);
            if last.is_some_and(|last| !attempt.is_promising(last, had_postponed)) {
                std::thread::park_timeout(LOOK_EVERY);
                continue;
            }
            last = Some(attempt);
            let postponed = !self.merge()?;
            self.has_postponed.store(postponed, Ordering::Relaxed);
            if postponed && !had_postponed && !self.brake.is_closing() {
                tracing::warn!("a compaction does not fit on the disk, and waits for free space");
            }
        }
        Ok(())
    }

    /// Does the next merge, if one is due. Returns false if it did not fit.
    fn merge(&self) -> lsm_tree::Result<bool> {
        let tree = &self.keyspace.tree;
        let first_new = tree.next_table_id();
        let views = &self.database.supervisor.snapshot_tracker;
        match tree.compact(self.strategy.clone(), views.get_seqno_safe_to_gc()) {
            Ok(()) => Ok(true),
            Err(LsmError::Io(error)) if is_from_brake(&error) => {
                self.delete_unfinished(first_new)?;
                Ok(false)
            }
            Err(error) => Err(error),
        }
    }

    /// Deletes the files of tables from this id on that are not part of the tree.
    fn delete_unfinished(&self, first: u64) -> io::Result<()> {
        let tree = &self.keyspace.tree;
        let mut files: Vec<(u64, PathBuf)> = Vec::new();
        for entry in std::fs::read_dir(self.keyspace.path().join("tables"))? {
            let entry = entry?;
            let id = entry.file_name().to_str().and_then(|id| id.parse().ok());
            files.extend(id.filter(|id| *id >= first).map(|id| (id, entry.path())));
        }
        // fjall may be writing some of them. They are part of the tree when it has finished.
        drop(tree.get_flush_lock());
        while self.database.active_compactions() > 0 {
            if self.brake.is_closing() {
                return Ok(());
            }
            std::thread::sleep(Duration::from_millis(1));
        }
        let version = tree.current_version();
        files.retain(|(id, _)| version.iter_tables().all(|table| table.id() != *id));
        for (_, path) in files {
            match std::fs::remove_file(path) {
                Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
                _ => {}
            }
        }
        Ok(())
    }
}

/// After an error of the disk itself, the tree's manifest may already name the new tables.
fn is_from_brake(error: &io::Error) -> bool {
    error.kind() == io::ErrorKind::StorageFull && error.raw_os_error().is_none()
}

#[cfg(test)]
mod tests;
