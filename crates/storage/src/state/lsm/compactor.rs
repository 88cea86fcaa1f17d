//! The thread that merges tables, by the [plan](super::plan).
//!
//! If the [brake](super::brake) stops a merge, the thread deletes the unfinished tables. A merge
//! that did not fit is *postponed* until the tables change or the free space grows.

use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use lsm_tree::{AbstractTree as _, CompressionType, SeqNo, Table};

use super::brake::Stop;
use super::plan::{LARGE_TABLE_BYTES, LEAST_DUE_RUNS, Plan, Shape};
use super::writer::Writer;
use super::{LOOK_EVERY, Shared, error};
use crate::keys::KeyRange;
use crate::state::StoreError;

/// How often an idle thread looks at the scans and the space.
const IDLE_LOOK: Duration = Duration::from_secs(1);
/// After an interruption, further shards of the same table are likely to be removed.
const INTERRUPTED_PAUSE: Duration = Duration::from_millis(250);
/// A postponed merge is tried again if the room has grown by an eighth and this many bytes.
const MORE_ROOM: u64 = 1 << 20;
/// A seek in a run takes as long as merging this many bytes of the first level into the next.
const SEEK_BYTES: u64 = 2 << 10;
/// All tables are merged once deleted ranges amount to this fraction of them, and to these bytes.
const REMOVED_PART: u64 = 3;
const LEAST_REMOVED: u64 = 1 << 20;
/// That merge is put off if the flush before it takes longer.
const LONGEST_FLUSH: Duration = Duration::from_secs(5);
/// Enough to widen the smallest plan beyond any level.
const MOST_WIDENINGS: usize = 24;

/// The circumstances of an attempt to merge.
#[derive(Clone, Copy)]
struct Attempt {
    version: u64,
    room: u64,
}

impl Attempt {
    /// Whether it may end differently than one that did not fit.
    fn is_promising(self, last: Self) -> bool {
        let enough = last.room.saturating_add(last.room / 8 + MORE_ROOM);
        self.version != last.version || self.room >= enough
    }
}

impl Shared {
    pub(super) fn run_merges(self: &Arc<Self>) -> Result<(), StoreError> {
        let (mut postponed, mut seeks) = (None, 0);
        while self.wait_until(|_| true) {
            let version = || self.tree.current_version().id();
            let attempt = Attempt {
                version: version(),
                room: self.room(),
            };
            let (mut stop, mut pause) = (None, LOOK_EVERY);
            if postponed.is_none_or(|last| attempt.is_promising(last)) {
                (stop, pause) = (self.merge(&mut seeks)?, IDLE_LOOK);
                if stop == Some(Stop::NoRoom) && postponed.is_none() {
                    tracing::warn!(
                        "a compaction does not fit on the disk, and waits for free space"
                    );
                }
                postponed = (stop == Some(Stop::NoRoom)).then_some(attempt);
                self.writer.lock().merge_is_postponed = postponed.is_some();
            }
            let mut writer = self.writer.lock();
            let is_open = || !self.is_closing.load(Relaxed);
            if stop.is_some() {
                self.changed
                    .wait_while_for(&mut writer, |_| is_open(), INTERRUPTED_PAUSE);
            } else if version() == attempt.version && is_open() {
                self.changed.wait_for(&mut writer, pause);
            }
        }
        Ok(())
    }

    /// Does the next merge, if one is due. `seeks` counts those that an early merge would have saved.
    #[allow(clippy::redundant_closure_for_method_calls)] // The type of levels is private.
    fn merge(&self, seeks: &mut u64) -> Result<Option<Stop>, StoreError> {
        let _no_discards = self.merging.lock();
        let (tree, before) = (&self.tree, self.tree.current_version());
        let (runs, sizes) = (
            before.l0().run_count(),
            before.iter_levels().map(|it| it.size()),
        );
        let sizes: Vec<u64> = sizes.collect();
        let needless = runs.saturating_sub(LEAST_DUE_RUNS - 1) as u64;
        let scans = self.scans.swap(0, Relaxed);
        *seeks = if needless == 0 {
            0
        } else {
            *seeks + scans * needless
        };
        let lower = || sizes.iter().skip(1).copied().filter(|it| *it > 0);
        let shape = Shape {
            memtable_bytes: self.memtable_bytes(),
            spare_bytes: self.spare_bytes.load(Relaxed).min(self.room()),
            scans_suffer: *seeks * SEEK_BYTES > before.l0().size(),
            runs,
            first_tables: before.l0().table_count(),
            middle_levels: lower().count().saturating_sub(1),
            last_bytes: lower().max().unwrap_or(0),
        };
        let plan = shape.plan();
        self.due_runs.store(plan.due_runs, Relaxed);
        let bytes: u64 = sizes.iter().sum();
        // Format 2 has no compression. A large store gets it as merges reach its tables.
        let is_plain = |it: &Table| it.metadata.data_block_compression == CompressionType::None;
        let merges_all = bytes < shape.most_rewritten_bytes()
            && (before.iter_tables().any(is_plain) || self.flush_removals(bytes));
        if merges_all {
            tracing::info!(bytes, "the state store rewrites its files to free space");
        }
        let (first_new, oldest_view) = (tree.next_table_id(), self.views.oldest());
        let stop = error::guard("compaction", || {
            let merged = if merges_all {
                tree.major_compact(LARGE_TABLE_BYTES, oldest_view)
            } else {
                self.compact(plan, runs >= plan.due_runs, oldest_view)
            };
            match merged {
                Err(lsm_tree::Error::Io(error)) if Stop::of(&error).is_some() => {
                    self.delete_unfinished(first_new)?;
                    Ok(Stop::of(&error))
                }
                // After an error of the disk itself, the manifest may already name the new tables.
                other => other.map(|()| None),
            }
        })?;
        if merges_all && stop.is_none() {
            self.writer.lock().removed_bytes = 0;
        }
        let after = tree.current_version();
        if after.id() != before.id() {
            let merged = after.iter_levels().skip(1).flat_map(|level| level.iter());
            let new = merged
                .flat_map(|run| run.iter())
                .filter(|it| it.id() >= first_new);
            let bytes: u64 = new.map(|it| it.metadata.file_size).sum();
            self.writer.lock().activity.compacted_bytes += bytes;
            self.publish(before);
        }
        Ok(stop)
    }

    /// Tables that several shards share keep the items of a destroyed one until a merge, which may
    /// never come. Returns whether these are a large part, and their deletions are in tables.
    fn flush_removals(&self, table_bytes: u64) -> bool {
        let mut writer = self.writer.lock();
        let removed = writer.removed_bytes;
        if removed < (table_bytes / REMOVED_PART).max(LEAST_REMOVED) || writer.has_many_runs() {
            return false;
        }
        let is_quiet = |it: &mut Writer| {
            it.removed_bytes == removed && self.interruptions.load(Relaxed) == 0 && !self.is_over()
        };
        self.changed
            .wait_while_for(&mut writer, is_quiet, IDLE_LOOK);
        if !is_quiet(&mut writer) {
            return false;
        }
        let journal = writer.journal.number + u64::from(writer.bytes > 0);
        if writer.bytes > 0 {
            writer.end_memtable();
            self.changed.notify_all();
        }
        let is_due = |it: &mut Writer| {
            (it.journal.number < journal || it.sealed_bytes > 0) && !self.is_over()
        };
        !self
            .changed
            .wait_while_for(&mut writer, is_due, LONGEST_FLUSH)
            .timed_out()
    }

    /// The tree's strategy does nothing if the fullest level has no table that it can merge with at
    /// most 50 tables of the planned size. A due first level must not wait behind that.
    fn compact(&self, mut plan: Plan, is_due: bool, oldest_view: SeqNo) -> lsm_tree::Result<()> {
        let version = self.tree.current_version().id();
        for _ in 0..MOST_WIDENINGS {
            self.tree.compact(Arc::new(plan.strategy()), oldest_view)?;
            if !is_due || self.tree.current_version().id() != version {
                break;
            }
            plan = plan.widened();
        }
        Ok(())
    }

    /// Deletes the files of tables from this id on that are not part of the tree.
    fn delete_unfinished(&self, first: u64) -> io::Result<()> {
        let _no_flush = self.tree.get_flush_lock();
        // The manifest on disk may name the tables of a flush that has failed.
        if self.failure.check().is_err() {
            return Ok(());
        }
        let version = self.tree.current_version();
        for id in first..self.tree.next_table_id() {
            if version.iter_tables().all(|table| table.id() != id) {
                match std::fs::remove_file(self.tree_dir.join(format!("tables/{id}"))) {
                    Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
                    _ => {}
                }
            }
        }
        Ok(())
    }

    /// Removes the tables that contain only keys of this range. Returns whether there were any.
    pub(super) fn remove_tables(&self, range: &KeyRange) -> Result<bool, StoreError> {
        // Removing tables writes and syncs the tree's manifest, even if there are none to remove.
        let is_inside = |key: &[u8]| range.start[..] <= *key && *key < range.end[..];
        let has_tables = self.tree.current_version().iter_tables().any(|table| {
            let keys = &table.metadata.key_range;
            is_inside(keys.min()) && is_inside(keys.max())
        });
        if !has_tables {
            return Ok(false);
        }
        // A merge may take minutes. It gives way, unless writers would soon have to wait for it.
        let interrupts = usize::from(!self.writer.lock().has_many_runs());
        self.interruptions.fetch_add(interrupts, Relaxed);
        self.changed.notify_all();
        let _no_merge = self.merging.lock();
        self.interruptions.fetch_sub(interrupts, Relaxed);
        self.failure.check()?;
        let before = self.tree.current_version();
        let bounds = range.start.as_slice()..range.end.as_slice();
        let removed = error::guard("removing tables", || self.tree.drop_range(bounds));
        removed.map_err(|error| self.fail(error))?;
        self.publish(before);
        Ok(true)
    }
}

#[cfg(test)]
mod tests;
