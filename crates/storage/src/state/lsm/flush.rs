//! The thread that writes full memtables to tables, and the sizes of memtables.
//!
//! Large memtables make compaction cheap, because each merge then brings much new data. They shrink
//! while memory is lent, while long scans keep old ones alive, and while disk space is short.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use lsm_tree::{AbstractTree as _, InternalValue, Memtable};

use super::brake::Brake;
use super::writer::Writer;
use super::{LOOK_EVERY, Shared, error, journal};
use crate::state::StoreError;

/// A memtable takes at most this fraction of the spare space. Two journals and a flush must fit.
const SPARE_PART: u64 = 8;
/// Upper bounds of what a table needs besides its keys and values: for each of them, and in all.
const TABLE_BYTES_PER_KEY: u64 = 24;
const TABLE_BYTES: u64 = 64 << 10;

impl Shared {
    /// The size of a memtable, given the memory and the disk space.
    pub(super) fn memtable_bytes(&self) -> u64 {
        let share = self.options.shares(self.lent.load(Relaxed)).memtable;
        let most = share.min(self.spare_bytes.load(Relaxed) / SPARE_PART);
        most.max(self.options.least_memtable_bytes)
    }

    /// Replicas get the same writes. With equal sizes, they would all flush at once (decision 37).
    pub(super) fn size_next_memtable(&self, writer: &mut Writer) {
        (writer.limit, writer.percent) = (0, rand::random_range(75..=95));
        self.fit_memtable(writer);
    }

    /// Adapts the active memtable to the present memory and space. Its limit does not shrink,
    /// because writers would then wait for the flush that makes room.
    pub(super) fn fit_memtable(&self, writer: &mut Writer) {
        let (bytes, sealed) = (self.memtable_bytes(), self.retired.lock().memtable_bytes());
        writer.fit_runs(self.spare_bytes.load(Relaxed) / bytes.max(1));
        let left = bytes.min((2 * bytes).saturating_sub(sealed));
        let left = left.max(self.options.least_memtable_bytes);
        let sizes = (writer.limit.max(left), left / 100 * writer.percent);
        if sizes != (writer.limit, writer.target) {
            (writer.limit, writer.target) = sizes;
            self.changed.notify_all();
        }
    }

    pub(super) fn run_flushes(self: &Arc<Self>) -> Result<(), StoreError> {
        while self.wait_until(Writer::is_due) {
            let (sealed, next_journal) = self.seal()?;
            let remove = || {
                let removed = journal::remove_before(&self.dir, next_journal);
                removed.map_err(|e| StoreError::io("removing a journal", e))
            };
            if mutant!(JournalRemovedBeforeFlush) {
                remove()?;
            }
            if let Some(memtable) = sealed {
                let flushed = self.wait_for_space(&memtable) && self.flush(&memtable)?;
                if !flushed {
                    break;
                }
            }
            remove()?;
            self.writer.lock().sealed_bytes = 0;
            self.publish(());
        }
        Ok(())
    }

    /// A flush that fails would fail again after each start. Returns false if the store is over.
    fn wait_for_space(&self, memtable: &Memtable) -> bool {
        let size = |it: InternalValue| (it.key.user_key.len() + it.value.len()) as u64;
        // The memtable counts more than that for each key, and also counts replaced values.
        let mut needed = memtable.size() + TABLE_BYTES;
        if (self.free)() < needed {
            let sizes = newest(memtable).map(|it| size(it) + TABLE_BYTES_PER_KEY);
            needed = sizes.sum::<u64>() + TABLE_BYTES;
        }
        while (self.free)() < needed && !self.is_over() {
            if !std::mem::replace(&mut self.writer.lock().flush_is_postponed, true) {
                tracing::warn!("a flush does not fit on the disk, and waits for free space");
            }
            self.changed.wait_for(&mut self.writer.lock(), LOOK_EVERY);
        }
        // Not earlier, because a merge may free the space.
        self.flush_needs.store(needed, Relaxed);
        self.writer.lock().flush_is_postponed = false;
        !self.is_over()
    }

    /// Returns false if the store is over.
    fn flush(self: &Arc<Self>, memtable: &Memtable) -> Result<bool, StoreError> {
        let (mut brake, mut plain_bytes) = (Brake::of_flush(self), 0);
        let entries = newest(memtable).map(|it| {
            let bytes = it.key.user_key.len() + it.value.len();
            plain_bytes += bytes as u64;
            brake.pass(bytes)?;
            Ok(it)
        });
        let _no_files_are_removed = self.tree.get_flush_lock();
        let tables = error::guard("flush", || {
            let (tables, _) = self.tree.flush_to_tables(entries)?.unwrap_or_default();
            Brake::of_flush(self).check()?;
            // With 0, the tree drops nothing while it holds its lock.
            self.tree
                .register_tables(&tables, None, None, &[memtable.id()], 0)?;
            Ok(tables)
        });
        self.flush_needs.store(0, Relaxed);
        if tables.is_err() && self.is_over() {
            return Ok(false);
        }
        // While the lock is held, so that no merge takes these tables for unfinished ones.
        let tables = tables.map_err(|error| self.fail(error))?;
        let flushed_bytes: u64 = tables.iter().map(|it| it.metadata.file_size).sum();
        let activity = &mut self.writer.lock().activity;
        activity.flushed_bytes += flushed_bytes;
        activity.flushed_plain_bytes += plain_bytes;
        Ok(true)
    }
}

/// The newest operation on each key. Views that need an older one read the memtable itself.
fn newest(memtable: &Memtable) -> impl Iterator<Item = InternalValue> {
    let mut last = None;
    memtable.iter().filter(move |it| {
        let key = &it.key.user_key;
        last.replace(key.clone()).is_none_or(|last| last != *key)
    })
}
