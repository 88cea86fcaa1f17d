//! The thread that writes full memtables to tables, and the sizes of memtables.
//!
//! The store has two memtables, so that writers can fill one while this thread flushes the other
//! (*double buffering*). If writers fill theirs first, they must wait for the flush. That is a
//! *write stall*: this module sets the sizes, and [`writer`](super::writer) does the waiting.
//!
//! For example, a memtable may have 100 MB. Its flush is then due at a random size from 75 to 95 MB.
//! This thread *seals* it, and writers go on with an empty one. They stop if that reaches 100 MB
//! before the flush has ended. A flush that does not fit on the disk waits for free space, or
//! for free inodes.
//!
//! Large memtables make compaction cheap, because each merge then brings much new data. They shrink
//! while memory is lent, while long scans keep old ones alive, and while disk space is short.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use super::error::Stop;
use super::format::{Memtable, Probe, SeqNo, Style, Table};
use super::output::{Output, Settings};
use super::writer::Writer;
use super::{LOOK_EVERY, Shared, journal};
use crate::state::StoreError;

/// A memtable takes at most this fraction of the spare space. Two journals and a flush must fit.
const SPARE_PART: u64 = 8;
/// On average, a memtable fills this part of its memory.
pub(super) const MEAN_PERCENT: u64 = 85;
/// For each key, a table needs at most this much besides the key and its value.
const TABLE_BYTES_PER_KEY: u64 = 24;
/// A table needs at most this much more as a whole.
const TABLE_BYTES: u64 = 64 << 10;

/// A memtable that takes no more writes.
pub(super) struct Sealed {
    /// Its entries.
    pub(super) memtable: Arc<Memtable>,
    /// The sequence number of its last batch.
    pub(super) last_batch: SeqNo,
    /// The number of the journal that follows it. The flush makes all earlier journals needless.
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
        writer.limit = 0;
        writer.percent = rand::random_range(MEAN_PERCENT - 10..=MEAN_PERCENT + 10);
        self.fit_memtable(writer);
    }

    /// Adapts the active memtable to the present memory and space. Its limit does not shrink,
    /// because writers would then wait for the flush that makes room.
    pub(super) fn fit_memtable(&self, writer: &mut Writer) {
        let usual_bytes = self.memtable_bytes();
        // Sealed memtables keep their memory while scans read them. All memtables together should
        // stay within the memory of two.
        let sealed_bytes = self.retired.lock().memtable_bytes();
        let unused_bytes = (2 * usual_bytes).saturating_sub(sealed_bytes);
        let bytes = usual_bytes
            .min(unused_bytes)
            .max(self.options.least_memtable_bytes);

        let spare_memtables = self.spare_bytes.load(Relaxed) / usual_bytes.max(1);
        let run_memory = usual_bytes / 100 * MEAN_PERCENT;
        writer.debt.fit(spare_memtables, run_memory);

        let limit = writer.limit.max(bytes);
        let target = bytes / 100 * writer.percent;
        if limit != writer.limit || target != writer.target {
            writer.limit = limit;
            writer.target = target;
            self.changed.notify_all();
        }
    }

    pub(super) fn run_flushes(self: &Arc<Self>) -> Result<(), StoreError> {
        while self.wait_until(Writer::is_due) {
            let sealed = match self.seal() {
                Ok(sealed) => sealed,
                Err(Stop::Failed(error)) => return Err(error),
                Err(Stop::NoRoom | Stop::Interrupted) => {
                    self.postpone_flush();
                    continue;
                }
            };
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
    fn wait_for_space(&self, memtable: &Arc<Memtable>) -> bool {
        // The memtable counts more for each key, and also counts dropped values.
        let mut needed = memtable.bytes() + TABLE_BYTES;
        // The newest drop at the last exact count. Only a newer drop can lower that count.
        let mut counted_drops = None;
        while (self.free)() < needed && !self.is_over() {
            let drops = Arc::clone(&self.views.version().drops);
            if counted_drops == Some(drops.last) {
                self.postpone_flush();
            } else {
                counted_drops = Some(drops.last);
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
        let was_postponed = std::mem::replace(&mut self.writer.lock().flush_is_postponed, true);
        if !was_postponed {
            tracing::warn!("a flush does not fit on the disk, and waits for free space or inodes");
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
        let mut output = Output::new(self, settings);
        let mut plain_bytes = 0;
        let mut hashes = Vec::new();
        for entry in sealed.memtable.newest() {
            output.pace()?;
            if !drops.hides(&entry.key, entry.seqno) {
                plain_bytes += entry.bytes();
                if entry.value.is_some() || !mutant!(FilterLacksDeletions) {
                    hashes.push(Probe::new(&entry.key).hash);
                }
                output.add(entry)?;
            }
        }
        let tables = output.finish()?;
        self.first_filters.add(&tables, &hashes);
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
            tree.flushed = Some(sealed.last_batch);
            tree.journal = sealed.next_journal;
        })?;
        self.remove_journals(sealed).map_err(Stop::Failed)?;
        let mut writer = self.writer.lock();
        writer.sealed_bytes = 0;
        writer.flush_is_postponed = false;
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
