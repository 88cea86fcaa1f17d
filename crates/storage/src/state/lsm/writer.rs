//! Writes batches to the journal and, by way of [`pending`](super::pending), to the memtable. Holds
//! writers back while the work in the background is behind.
//!
//! | runs in the first level | writes |
//! |---|---|
//! | from [`BULK_RUNS`] | bulk writes slow down |
//! | from [`SLOW_RUNS`] | all are limited to a rate, which halves with each further run |
//! | from [`MOST_RUNS`] | all wait |
//!
//! The first two numbers shrink with the spare space, because one merge must fit all runs.
//!
//! Writes also wait while one memtable is full and the other one is not flushed yet.

use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use parking_lot::{MutexGuard, RwLockUpgradableReadGuard};

use super::Shared;
use super::drops::Keys;
use super::flush::Sealed;
use super::format::Memtable;
use super::journal::Journal;
use super::plan::MOST_DUE_RUNS;
use crate::state::{Activity, Batch, StoreError};

pub(super) const BULK_RUNS: usize = MOST_DUE_RUNS + 4;
const SLOW_RUNS: usize = BULK_RUNS + 2;
const LEAST_SLOW_RUNS: usize = 8;
/// With this many runs and a merge that does not fit on the disk, the store is starved.
pub(super) const STARVED_RUNS: usize = 28;
const MOST_RUNS: usize = 40;
/// The rate at `SLOW_RUNS`, in bytes a second.
const FIRST_RATE: u32 = 64 << 20;
/// No writer gets slower than this, so that its progress shows.
pub(super) const LEAST_RATE: u32 = 512 << 10;
/// A writer may be this far ahead of its rate.
const BURST: Duration = Duration::from_millis(2);

/// One of so many deleted keys is a sample, and the writer keeps at most so many.
const SAMPLE_EVERY: u64 = 16;
const MOST_SAMPLES: usize = 1024;

/// What an operation takes in a memtable besides its key and value: a node of the skip list, and
/// the counters of its two buffers.
pub(super) const OPERATION_BYTES: u64 = 200;
/// The journal is synced in parts of this size, so that the log never waits for a long sync.
pub(super) const SYNC_BYTES: u64 = 1 << 20;

/// The state that writers and the background threads share. Its lock is held while a batch is
/// written.
pub(super) struct Writer {
    pub(super) journal: Journal,
    pub(super) unsynced_bytes: u64,
    /// The memory of the active memtable, as if it had all operations of its journal.
    pub(super) bytes: u64,
    /// At this size it is flushed. Writers wait at `limit`.
    pub(super) target: u64,
    pub(super) limit: u64,
    /// The part of its memory that it may fill.
    pub(super) percent: u64,
    /// The memory of the memtable that is being flushed.
    pub(super) sealed_bytes: u64,
    /// When the active memtable began, and how many items and ranges it removes.
    pub(super) begun: Instant,
    pub(super) removals: u64,
    /// Samples of removed keys, which lead the surveys to the garbage.
    pub(super) removed: Vec<Bytes>,
    /// Counts the changes of the list.
    pub(super) lists: u64,
    /// The runs in the first level.
    pub(super) runs: usize,
    slow_runs: usize,
    /// Whether a flush, or a merge, waits for free space.
    pub(super) flush_is_postponed: bool,
    pub(super) merge_is_postponed: bool,
    /// When the earlier batches have been paid for at the limited rate.
    paid_at: Instant,
    /// Where the next slice of pending operations begins.
    cursor: Bytes,
    pub(super) activity: Activity,
}

impl Writer {
    pub(super) fn new(journal: Journal, bytes: u64, removals: u64) -> Self {
        Self {
            journal,
            unsynced_bytes: 0,
            bytes,
            target: 0,
            limit: 0,
            percent: 0,
            sealed_bytes: 0,
            begun: Instant::now(),
            removals,
            removed: Vec::new(),
            lists: 0,
            runs: 0,
            slow_runs: SLOW_RUNS,
            flush_is_postponed: false,
            merge_is_postponed: false,
            paid_at: Instant::now(),
            cursor: Bytes::new(),
            activity: Activity::default(),
        }
    }

    fn note_removal(&mut self, key: &Bytes, sample_every: u64) {
        self.removals += 1;
        if self.removals.is_multiple_of(sample_every) && self.removed.len() < MOST_SAMPLES {
            self.removed.push(key.clone());
        }
    }

    /// Whether the active memtable is due for its flush.
    pub(super) fn is_due(&self) -> bool {
        self.bytes > 0 && self.bytes >= self.target
    }

    /// Has the active memtable flushed as soon as it has a batch.
    pub(super) fn end_memtable(&mut self) {
        (self.target, self.percent) = (0, 0);
    }

    /// Slows writers down before the runs take more than a quarter of this many memtables.
    pub(super) fn fit_runs(&mut self, spare_memtables: u64) {
        let runs = usize::try_from(spare_memtables / 4).unwrap_or(usize::MAX);
        self.slow_runs = runs.clamp(LEAST_SLOW_RUNS, SLOW_RUNS);
    }

    /// Whether all writers will soon slow down.
    pub(super) fn has_many_runs(&self) -> bool {
        self.runs + (SLOW_RUNS - BULK_RUNS) >= self.slow_runs
    }

    /// Whether writers that can wait should.
    pub(super) fn is_behind(&self) -> bool {
        self.has_many_runs() || self.sealed_bytes > 0 && self.bytes > self.limit / 2
    }

    pub(super) fn is_starved(&self) -> bool {
        self.merge_is_postponed && self.runs >= STARVED_RUNS
            || self.flush_is_postponed && self.bytes > self.limit / 2
    }

    /// The limit in bytes a second. It can't help a merge that waits for space, but deletions can.
    fn rate(&self) -> Option<u32> {
        let beyond = self.runs.checked_sub(self.slow_runs)?;
        (!self.merge_is_postponed).then_some((FIRST_RATE >> beyond.min(31)).max(LEAST_RATE))
    }
}

impl Shared {
    pub(super) fn write(&self, batches: Vec<Batch>) -> Result<(), StoreError> {
        if batches.iter().all(Batch::is_empty) {
            return self.failure.check();
        }
        let bytes: u64 = batches.iter().map(|it| it.bytes() as u64).sum();
        self.append(&mut *self.admit(bytes)?, &[], batches)
    }

    /// Writes drops, and batches that they don't hide, under one sequence number.
    pub(super) fn append(
        &self,
        writer: &mut Writer,
        drops: &[Keys],
        batches: Vec<Batch>,
    ) -> Result<(), StoreError> {
        self.failure.check()?;
        let bytes: u64 = batches.iter().map(|it| it.bytes() as u64).sum();
        let (mut cached, is_cold) = (Vec::new(), batches.iter().all(|it| it.is_cold));
        let was_calling = (writer.is_due(), writer.unsynced_bytes >= SYNC_BYTES);
        let seqno = self.views.next();
        let journaled = writer.journal.append(seqno, drops, &batches);
        let journaled = journaled.map_err(|e| self.fail(StoreError::io("write", e)))?;
        let mut shortcuts = self.shortcuts.upgradable_read();
        for (key, value) in batches.iter().flat_map(Batch::iter) {
            if self.recent.wants(key) {
                if value.is_none() {
                    writer.note_removal(key, SAMPLE_EVERY);
                }
                cached.push((key.clone(), value.filter(|_| !is_cold).cloned()));
            }
            if value.is_some() && shortcuts.has_gap_at(key) && !mutant!(GapSurvivesPut) {
                RwLockUpgradableReadGuard::with_upgraded(&mut shortcuts, |it| it.put(key));
            }
            writer.bytes += OPERATION_BYTES;
        }
        drop(shortcuts);
        if drops.is_empty() {
            self.add_pending(seqno, batches);
        } else {
            // Gets don't compare pending operations with drops.
            self.add_to_memtable(seqno, batches);
            self.views.change(Some(seqno + 1), |version| {
                for keys in drops {
                    Arc::make_mut(&mut version.drops).add(keys.clone(), seqno);
                }
            });
            writer.bytes += drops.len() as u64 * OPERATION_BYTES;
            for key in drops.iter().flat_map(|it| [&it.start, &it.end]) {
                writer.note_removal(key, 1);
            }
        }
        self.recent.wrote(cached);
        self.trim_pending(&mut writer.cursor);
        writer.bytes += bytes;
        writer.unsynced_bytes += journaled;
        writer.activity.received_bytes += bytes;
        writer.activity.journaled_bytes += journaled;
        if was_calling != (writer.is_due(), writer.unsynced_bytes >= SYNC_BYTES) {
            self.changed.notify_all();
        }
        Ok(())
    }

    /// Waits until a batch of this size may be written.
    fn admit(&self, bytes: u64) -> Result<MutexGuard<'_, Writer>, StoreError> {
        let mut writer = self.writer.lock();
        loop {
            self.failure.check()?;
            // Sealing the memtable takes two syncs, for which writers need not wait.
            let grace = if writer.sealed_bytes == 0 {
                writer.limit / 2
            } else {
                0
            };
            let is_full = writer.bytes >= writer.limit + grace || writer.runs >= MOST_RUNS;
            if !is_full && writer.rate().is_none() {
                return Ok(writer);
            }
            let now = Instant::now();
            if let Some(rate) = writer
                .rate()
                .filter(|_| !is_full && writer.paid_at <= now + BURST)
            {
                let cost = Duration::from_secs_f64(bytes as f64 / f64::from(rate));
                writer.paid_at = writer.paid_at.max(now) + cost;
                return Ok(writer);
            }
            // The time limit covers a failure that is noted without the lock.
            let until = if is_full {
                now + super::LOOK_EVERY
            } else {
                writer.paid_at
            };
            self.changed.wait_until(&mut writer, until);
            writer.activity.stalled += now.elapsed();
        }
    }

    /// Syncs everything that was written so far. Writers continue meanwhile.
    pub(super) fn sync(&self) -> Result<(), StoreError> {
        // The system reports a failed sync only once, so two must not overlap.
        let _one_by_one = self.syncing.lock();
        let file = self.write_out(&mut self.writer.lock())?;
        self.sync_file(&file)
    }

    /// Ends the active memtable and its journal. Writers wait for no sync.
    pub(super) fn seal(&self) -> Result<Sealed, StoreError> {
        let next_journal = self.writer.lock().journal.number + 1;
        let next = Journal::create(&self.dir, next_journal);
        let mut next = next.map_err(|e| StoreError::io("creating a journal", e))?;
        let empty = Arc::new(Memtable::new(self.shares().memtable));
        let _one_by_one = self.syncing.lock();
        let mut writer = self.writer.lock();
        let file = self.write_out(&mut writer)?;
        (next.is_held, next.last_batch) = (true, writer.journal.last_batch);
        writer.journal = next;
        writer.sealed_bytes = std::mem::take(&mut writer.bytes);
        (writer.begun, writer.removals) = (Instant::now(), 0);
        if !mutant!(FlushMissesPending) {
            self.move_all_pending();
        }
        let (memtable, last_batch) = (
            Arc::clone(&self.views.version().active),
            self.views.next() - 1,
        );
        self.views.change(None, |it| {
            it.sealed = Some(std::mem::replace(&mut it.active, empty));
        });
        self.retired
            .lock()
            .memtables
            .push((Arc::clone(&memtable), writer.sealed_bytes));
        self.size_next_memtable(&mut writer);
        drop(writer);
        if !mutant!(JournalEndsUnsynced) {
            self.sync_file(&file)?;
        }
        self.writer.lock().journal.is_held = false;
        Ok(Sealed {
            memtable,
            last_batch,
            next_journal,
        })
    }

    fn write_out(&self, writer: &mut Writer) -> Result<Arc<std::fs::File>, StoreError> {
        self.failure.check()?;
        writer.unsynced_bytes = 0;
        let written = writer.journal.write_out();
        written.map_err(|e| self.fail(StoreError::io("write", e)))?;
        Ok(Arc::clone(&writer.journal.file))
    }

    fn sync_file(&self, file: &std::fs::File) -> Result<(), StoreError> {
        file.sync_data().map_err(|error| {
            let doing = format!("syncing the journal in {}", self.dir.display());
            self.fail(StoreError::io(doing, error))
        })
    }
}
