//! Writes batches, and makes writers wait while flushes or merges are behind.
//!
//! A batch goes to the journal and to the memtable. That is much quicker than the flushes and merges
//! that follow. Without a bound, memtables would fill the memory and runs would fill the disk. So
//! [`Shared::admit`] delays a batch in three cases, which are called *write stalls*. It never refuses
//! a batch for these reasons.
//!
//! | case | the batch waits until |
//! |---|---|
//! | The active memtable is full, and the one before it is not flushed yet. | that flush ends |
//! | The [debt](super::debt) limits the rate of writes. | the earlier batches are paid for |
//! | The first level has [`MOST_RUNS`] runs. | a merge has removed some |
//!
//! The limit on the rate works like a *token bucket*, but keeps a time instead of tokens. For
//! example, the limit is 40 MB a second. A batch of 4 MB passes at once, and costs 100 ms: it is
//! *paid for* 100 ms from now. Writers may be 50 ms ahead ([`BURST`]), so the next batch waits for
//! 50 ms.
//!
//! The time of these waits adds up in [`Activity::stalled`]. A waiting applier is *backpressure*:
//! the log entries behind it pile up, until the data node refuses new writes.
//!
//! A *bulk writer*, such as a snapshot or the copy for a split, can wait longer than a client. It
//! calls [`Shared::wait_before_bulk`] first, which slows it earlier than the other writers.
//!
//! [`removal`](super::removal) calls [`Shared::append`] directly, so removing a range never stalls.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use bytes::Bytes;
use locks::MutexGuard;

use super::Shared;
use super::debt::{Debt, LEAST_RATE, MOST_RUNS};
use super::drops::{Keys, owned};
use super::error::Stop;
use super::flush::Sealed;
use super::format::{Memtable, SeqNo};
use super::journal::Journal;
use super::shortcuts::Change;
use super::sweep::Order;
use crate::disk::{Disk as _, RealDisk};
use crate::state::{Activity, Batch, StoreError};

/// With this many runs and a merge that does not fit on the disk, the store is starved.
pub(super) const STARVED_RUNS: usize = 28;
/// Writers may be this far ahead of their rate, so that a small batch does not wait for a large one.
const BURST: Duration = Duration::from_millis(50);
/// A writer that is further ahead waits at least this long.
const SHORTEST_WAIT: Duration = Duration::from_millis(2);

/// One of this many deleted keys becomes a sample.
const SAMPLE_EVERY: u64 = 16;
/// The writer keeps at most this many samples.
const MOST_SAMPLES: usize = 1024;

/// What an operation takes in a memtable besides its key and value: its share of a node, and the
/// counters of its two buffers. Ascending keys leave a node with 6 of its 11 entries.
pub(super) const OPERATION_BYTES: u64 = 256;
/// The journal is synced in parts of this size, so that the log never waits for a long sync.
pub(super) const SYNC_BYTES: u64 = 1 << 20;

/// The state that writers and the background threads share. Its lock is held while a batch is
/// written.
pub(super) struct Writer {
    /// The journal of the active memtable.
    pub(super) journal: Journal,
    /// What the journal has got since its last sync began.
    pub(super) unsynced_bytes: u64,
    /// The memory of the active memtable, as if it had all operations of its journal.
    pub(super) bytes: u64,
    /// At this size, the active memtable is due for its flush.
    pub(super) target: u64,
    /// At this size, the active memtable is full. See [`Self::must_stop`].
    pub(super) limit: u64,
    /// The percentage of its memory that the active memtable may fill. `target` follows from it.
    pub(super) percent: u64,
    /// The memory of the memtable that is being flushed. 0 if there is none.
    pub(super) sealed_bytes: u64,
    /// When the active memtable began.
    pub(super) begun: Instant,
    /// How many items and ranges the active memtable removes.
    pub(super) removals: u64,
    /// Samples of removed keys, which lead the surveys to the garbage.
    pub(super) removed: Vec<Bytes>,
    /// Counts the changes of the list.
    pub(super) lists: u64,
    /// How far merges are behind.
    pub(super) debt: Debt,
    /// Whether a flush waits for free space.
    pub(super) flush_is_postponed: bool,
    /// The step of a sweep that waits for the thread that merges.
    pub(super) sweep: Option<Order>,
    /// When all earlier batches will be paid for at the limited rate.
    paid_at: Instant,
    /// When the earlier batches of bulk writers will be paid for at their own, lower rate.
    bulk_paid_at: Instant,
    /// The counts for metrics.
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
            debt: Debt::default(),
            flush_is_postponed: false,
            sweep: None,
            paid_at: Instant::now(),
            bulk_paid_at: Instant::now(),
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
        self.target = 0;
        self.percent = 0;
    }

    /// Whether the journal is due for a sync in the background.
    fn needs_sync(&self) -> bool {
        self.unsynced_bytes >= SYNC_BYTES
    }

    /// Whether all writers must wait until a flush or a merge has ended.
    fn must_stop(&self) -> bool {
        // If no flush runs, the memtable is about to be sealed. That takes two syncs, for which
        // writers need not wait.
        let grace = if self.sealed_bytes == 0 {
            self.limit / 2
        } else {
            0
        };
        let is_memtable_full = self.bytes >= self.limit + grace;
        is_memtable_full || self.debt.runs >= MOST_RUNS
    }

    /// Whether flushes or merges are so far behind that bulk writers should wait.
    pub(super) fn is_behind(&self) -> bool {
        let is_flush_behind = self.sealed_bytes > 0 && self.is_half_full();
        self.debt.is_high() || is_flush_behind
    }

    /// Whether writers will soon have to stop, because a merge or a flush does not fit on the disk.
    /// The data node then acts as on a full disk.
    pub(super) fn is_starved(&self) -> bool {
        let is_merge_starved = self.debt.is_postponed && self.debt.runs >= STARVED_RUNS;
        let is_flush_starved = self.flush_is_postponed && self.is_half_full();
        is_merge_starved || is_flush_starved
    }

    /// Whether the active memtable has more than half of its limit.
    fn is_half_full(&self) -> bool {
        self.bytes > self.limit / 2
    }
}

impl Shared {
    /// Writes the batches as one, after waiting for any write stall.
    pub(super) fn write(&self, batches: Vec<Batch>) -> Result<(), StoreError> {
        if batches.iter().all(Batch::is_empty) {
            return self.failure.check();
        }
        let memory = |it: &Batch| it.bytes() as u64 + it.len() as u64 * OPERATION_BYTES;
        let bytes = batches.iter().map(memory).sum();
        let mut writer = self.admit(bytes)?;
        self.added_bytes.fetch_add(bytes, Relaxed);
        self.append(&mut writer, &[], batches)
    }

    /// Delays a bulk writer before it writes this many bytes. The delay is at most the time that
    /// they take at [`LEAST_RATE`], so the writer always makes progress.
    pub(super) fn wait_before_bulk(&self, bytes: usize) {
        self.has_bulk_writer.store(true, Relaxed);
        let time_at = |rate: f64| Duration::from_secs_f64(bytes as f64 / rate);
        let mut writer = self.writer.lock();
        let now = Instant::now();
        let deadline = now + time_at(LEAST_RATE.into());
        if let Some(rate) = writer.debt.bulk_rate() {
            // Bulk writers share one rate. This one reserves its time before it sleeps, so that
            // the next one starts after it.
            let start = writer.bulk_paid_at.clamp(now, deadline);
            writer.bulk_paid_at = writer.bulk_paid_at.max(start + time_at(rate));
            MutexGuard::unlocked(&mut writer, || std::thread::sleep(start - now));
        }
        self.changed
            .wait_while_until(&mut writer, |it| it.is_behind(), deadline);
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
        let is_cold = batches.iter().all(|it| it.is_cold);
        let was_due = writer.is_due();
        let needed_sync = writer.needs_sync();
        let seqno = self.views.next();
        let journaled = writer.journal.append(seqno, drops, &batches);
        let journaled = journaled.map_err(|e| self.fail(StoreError::io("write", e)))?;
        self.note_in_gaps(seqno, drops, &batches);
        let mut caching = self.recent.begin_write();
        for (key, value) in batches.iter().flat_map(Batch::iter) {
            if self.recent.wants(key) {
                if value.is_none() {
                    writer.note_removal(key, SAMPLE_EVERY);
                }
                caching.replace(key, value.filter(|_| !is_cold));
            }
            writer.bytes += OPERATION_BYTES;
        }
        let memtable = Arc::clone(&self.views.version().active);
        memtable.add(seqno, batches.into_iter().flatten());
        memtable.finish(|| self.views.publish(seqno, drops));
        drop(caching);
        pulse::beat();
        for key in drops.iter().flat_map(|it| [&it.start, &it.end]) {
            writer.note_removal(key, 1);
        }
        writer.bytes += drops.len() as u64 * OPERATION_BYTES;
        writer.bytes += bytes;
        writer.unsynced_bytes += journaled;
        writer.activity.received_bytes += bytes;
        writer.activity.journaled_bytes += journaled;
        // Only a change wakes the threads that flush and sync, so most batches wake no thread.
        if writer.is_due() != was_due || writer.needs_sync() != needed_sync {
            self.changed.notify_all();
        }
        Ok(())
    }

    /// Tells the gaps of a write that no view sees yet. The caller holds the writer's lock, so no gap
    /// begins meanwhile.
    fn note_in_gaps(&self, seqno: SeqNo, drops: &[Keys], batches: &[Batch]) {
        for keys in drops {
            // No deletion would ever take the dropped keys out of their sets.
            self.shortcuts.write().forget(&owned(keys));
        }
        let operations = batches.iter().flat_map(Batch::iter);
        let shortcuts = self.shortcuts.read();
        let in_gaps: Vec<_> = operations
            .filter(|(key, _)| shortcuts.has_gap_at(key))
            .collect();
        drop(shortcuts);
        if in_gaps.is_empty() {
            return;
        }
        let oldest_view = self.views.oldest();
        for (key, value) in in_gaps {
            let change = value.map_or(Change::Deleted(seqno), |_| Change::Put);
            self.shortcuts.write().note(key, change, oldest_view);
        }
    }

    /// Waits until batches that take this much of the memtable may be written. See the
    /// [module](self).
    fn admit(&self, bytes: u64) -> Result<MutexGuard<'_, Writer>, StoreError> {
        let mut writer = self.writer.lock();
        // Tells the watchdog that this thread waits on purpose, from the first wait until the end.
        let mut held_back = None;
        loop {
            self.failure.check()?;
            let must_stop = writer.must_stop();
            let rate = writer.debt.rate();
            if !must_stop && rate.is_none() {
                return Ok(writer);
            }
            let now = Instant::now();
            // By how much the writers are further ahead of their rate than `BURST` allows.
            let ahead = writer.paid_at.saturating_duration_since(now + BURST);
            let may_pass = !must_stop && ahead.is_zero();
            if may_pass && let Some(rate) = rate {
                // This batch passes whatever its size. The next one waits for its cost.
                let cost = Duration::from_secs_f64(bytes as f64 / rate);
                writer.paid_at = writer.paid_at.max(now) + cost;
                return Ok(writer);
            }
            let longest_wait = if must_stop {
                // A flush or a merge wakes this thread when it ends. The time limit covers a
                // failure that is noted without the lock.
                super::LOOK_EVERY
            } else {
                // The upper bound lets the watchdog see regular progress.
                ahead.clamp(SHORTEST_WAIT, pulse::IDLE_BEAT)
            };
            held_back.get_or_insert_with(|| pulse::busy(pulse::Work::HeldBack));
            pulse::beat();
            self.changed.wait_until(&mut writer, now + longest_wait);
            writer.activity.stalled += now.elapsed();
        }
    }

    /// Syncs everything that was written so far. Writers continue meanwhile.
    pub(super) fn sync(&self) -> Result<(), StoreError> {
        // The system reports a failed sync only once, so two must not overlap.
        let _one_by_one = pulse::unwatched(|| self.syncing.lock());
        let _busy = pulse::busy(pulse::Work::Files);
        let file = self.write_out(&mut self.writer.lock())?;
        self.sync_file(&file)
    }

    /// Ends the active memtable and its journal. Writers wait for no sync. If the disk has no room
    /// for another file, nothing changes.
    pub(super) fn seal(&self) -> Result<Sealed, Stop> {
        let failed = |error| StoreError::io("creating a journal", error);
        let number = self.writer.lock().journal.number + 1;
        let next = Journal::create_unsynced(&self.dir, number);
        let next = next.map_err(|error| Stop::of_write(failed(error)))?;
        // A failed sync is final, whatever its cause.
        let synced = RealDisk.sync_dir(&self.dir).map_err(failed);
        synced
            .and_then(|()| self.switch_to(next))
            .map_err(Stop::Failed)
    }

    /// Seals the active memtable. The next one gets this journal.
    fn switch_to(&self, mut next: Journal) -> Result<Sealed, StoreError> {
        let next_journal = next.number;
        let empty = Arc::new(Memtable::new(self.shares().memtable));
        let _one_by_one = self.syncing.lock();
        let mut writer = self.writer.lock();
        let file = self.write_out(&mut writer)?;
        next.is_held = true;
        next.last_batch = writer.journal.last_batch;
        writer.journal = next;
        writer.sealed_bytes = std::mem::take(&mut writer.bytes);
        writer.begun = Instant::now();
        writer.removals = 0;
        let memtable = Arc::clone(&self.views.version().active);
        let last_batch = self.views.next() - 1;
        self.views.change(|it| {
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
        pulse::beat();
        file.sync_data().map_err(|error| {
            let doing = format!("syncing the journal in {}", self.dir.display());
            self.fail(StoreError::io(doing, error))
        })
    }
}
