//! The thread that writes full memtables to tables, and the sizes of memtables.
//!
//! Large memtables make compaction cheap, because each merge then brings much new data. They shrink
//! while memory is lent, while long scans keep old ones alive, and while disk space is short.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use super::error::Stop;
use super::format::{Memtable, SeqNo, Style, Table};
use super::output::{Output, Settings};
use super::writer::Writer;
use super::{LOOK_EVERY, Shared, journal};
use crate::state::StoreError;

/// A memtable takes at most this fraction of the spare space. Two journals and a flush must fit.
const SPARE_PART: u64 = 8;
/// On average, a memtable fills this part of its memory.
pub(super) const MEAN_PERCENT: u64 = 85;
/// Upper bounds of what a table needs besides its keys and values: for each of them, and in all.
const TABLE_BYTES_PER_KEY: u64 = 24;
const TABLE_BYTES: u64 = 64 << 10;

/// A memtable that takes no more writes.
pub(super) struct Sealed {
    pub(super) memtable: Arc<Memtable>,
    pub(super) last_batch: SeqNo,
    pub(super) next_journal: u64,
}

impl Shared {
    /// The size of a memtable, given the memory and the disk space.
    pub(super) fn memtable_bytes(&self) -> u64 {
        let share = self.shares().memtable;
        let most = share.min(self.spare_bytes.load(Relaxed) / SPARE_PART);
        most.max(self.options.least_memtable_bytes)
    }

    /// Replicas get the same writes. With equal sizes, they would all flush at once (decision 37).
    pub(super) fn size_next_memtable(&self, writer: &mut Writer) {
        (writer.limit, writer.percent) =
            (0, rand::random_range(MEAN_PERCENT - 10..=MEAN_PERCENT + 10));
        self.fit_memtable(writer);
    }

    /// Adapts the active memtable to the present memory and space. Its limit does not shrink,
    /// because writers would then wait for the flush that makes room.
    pub(super) fn fit_memtable(&self, writer: &mut Writer) {
        let (bytes, sealed) = (self.memtable_bytes(), self.retired.lock().memtable_bytes());

        let left = bytes.min((2 * bytes).saturating_sub(sealed));
        let left = left.max(self.options.least_memtable_bytes);
        writer.debt.fit(
            self.spare_bytes.load(Relaxed) / bytes.max(1),
            bytes / 100 * MEAN_PERCENT,
        );
        let sizes = (writer.limit.max(left), left / 100 * writer.percent);
        if sizes != (writer.limit, writer.target) {
            (writer.limit, writer.target) = sizes;
            self.changed.notify_all();
        }
    }

    pub(super) fn run_flushes(self: &Arc<Self>) -> Result<(), StoreError> {
        while self.wait_until(Writer::is_due) {
            let sealed = self.seal()?;
            if mutant!(JournalRemovedBeforeFlush) {
                self.remove_journals(&sealed)?;
            }
            while self.wait_for_space(&sealed.memtable) {
                let tables = self.write_flush(&sealed);
                self.flush_needs.store(0, Relaxed);
                match tables.and_then(|it| self.install_flush(&sealed, &it)) {
                    Ok(()) => break,
                    Err(Stop::Failed(error)) => return Err(error),
                    Err(Stop::Interrupted) => {}
                    Err(Stop::NoRoom) => self.postpone_flush(),
                }
            }
        }
        Ok(())
    }

    /// A flush must not take the space that the journal needs. Returns false if the store is over.
    fn wait_for_space(&self, memtable: &Memtable) -> bool {
        // The memtable counts more for each key, and also counts replaced and dropped values.
        let (mut needed, mut counted_drops) = (memtable.bytes() + TABLE_BYTES, None);
        while (self.free)() < needed && !self.is_over() {
            let drops = Arc::clone(&self.views.version().drops);
            if counted_drops.replace(drops.last) == Some(drops.last) {
                self.postpone_flush();
            } else {
                let live = memtable
                    .newest()
                    .filter(|it| !drops.hides(&it.key, it.seqno));
                needed = live.map(|it| it.bytes() + TABLE_BYTES_PER_KEY).sum::<u64>() + TABLE_BYTES;
            }
        }
        // Not earlier, because a merge may free the space.
        self.flush_needs.store(needed, Relaxed);
        !self.is_over()
    }

    fn postpone_flush(&self) {
        pulse::beat();
        if !std::mem::replace(&mut self.writer.lock().flush_is_postponed, true) {
            tracing::warn!("a flush does not fit on the disk, and waits for free space");
        }
        self.changed
            .wait_while_for(&mut self.writer.lock(), |_| !self.is_over(), LOOK_EVERY);
    }

    /// Writes the newest entry of each key. Views that need an older one read the memtable itself.
    pub(super) fn write_flush(&self, sealed: &Sealed) -> Result<Vec<Arc<Table>>, Stop> {
        let drops = Arc::clone(&self.views.version().drops);
        let settings = Settings {
            style: Style {
                is_first: true,
                is_marked: true,
                key_bytes: sealed.memtable.mean_key_bytes(),
            },
            applied: drops.last,
            table_bytes: self.options.most_table_bytes,
            keep_free_bytes: None,
        };
        let (mut output, mut plain_bytes) = (Output::new(self, settings), 0);
        for entry in sealed.memtable.newest() {
            output.pace()?;
            if !drops.hides(&entry.key, entry.seqno) {
                plain_bytes += entry.bytes();
                output.add(entry)?;
            }
        }
        let tables = output.finish()?;
        let activity = &mut self.writer.lock().activity;
        activity.flushed_bytes += tables.iter().map(|it| it.bytes).sum::<u64>();
        activity.flushed_plain_bytes += plain_bytes;
        Ok(tables)
    }

    pub(super) fn install_flush(&self, sealed: &Sealed, tables: &[Arc<Table>]) -> Result<(), Stop> {
        if mutant!(JournalRemovedWithoutList) {
            self.remove_journals(sealed).map_err(Stop::Failed)?;
        }
        self.commit(&[], tables, |tree| {
            tree.runs.push(tables.to_vec());
            (tree.flushed, tree.journal) = (Some(sealed.last_batch), sealed.next_journal);
        })?;
        self.remove_journals(sealed).map_err(Stop::Failed)?;
        let mut writer = self.writer.lock();
        (writer.sealed_bytes, writer.flush_is_postponed) = (0, false);
        self.changed.notify_all();
        Ok(())
    }

    fn remove_journals(&self, sealed: &Sealed) -> Result<(), StoreError> {
        let removed = journal::remove_before(&self.dir, sealed.next_journal);
        let removed = removed.map_err(|e| StoreError::io("removing a journal", e))?;
        self.retired.lock().files.extend(removed);
        Ok(())
    }
}
