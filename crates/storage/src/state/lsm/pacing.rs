//! Spreads a merge over time, so that clients pay for it evenly.
//!
//! A merge at full speed takes the disk and the processor from clients. Replicas get the same
//! writes and merge at about the same time, so a majority would be slow at once. But a merge only
//! has to end before the next one is due. So it rests while it is ahead of the writers. The usual
//! name is *compaction pacing*, or compaction throttling. It delays merges, and never a write.
//!
//! For example, the [debt](super::debt) gives a merge an *allowance* of 2,000 MB: the merge should
//! end before writers have added that much to memtables. With a quarter of its work done, the merge
//! is ahead if writers have added less than 500 MB. It then rests for 14 ms after each step of 2 ms.
//! Once they have added 500 MB, it works without rests until it is ahead again.
//!
//! A merge is [divided](super::division) into ranges of keys, each with a thread. All ranges share
//! one [`MergePace`], which says whether a range may rest. Each range has a [`RangePacer`], which
//! times its steps, sleeps, and reports the speed to the debt.
//!
//! A merge does not rest while writers are idle, while other work waits for it, or after a bulk
//! writer has come. A [sweep](super::sweep) rests by the same rules.

use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use locks::Mutex;

use super::Shared;
use super::division::Range;

/// A step has this much [work](super::newest::Newest::work), which takes about two milliseconds.
const STEP_WORK: u64 = 384;
/// A rest lasts this many times as long as its step. So a merge takes at most eight times as long
/// as it would without rests.
const REST_PER_STEP: u32 = 7;
/// No rest is longer, even after a slow step.
const LONGEST_REST: Duration = Duration::from_millis(50);
/// A longer step says nothing about the speed, because the disk or the process has hung.
const LONGEST_STEP: Duration = Duration::from_secs(1);
/// A range reports its speed whenever it has worked this long. It rests only after its first
/// report, so small merges never rest.
const REPORT_EVERY: Duration = Duration::from_millis(50);
/// Writers count as idle if they have added nothing for this long.
const IDLE: Duration = Duration::from_millis(250);
/// How often a paced merge asks whether other work waits for it.
const LOOK_EVERY: Duration = Duration::from_secs(1);

/// Says whether other work waits for the merge.
type IsAwaited<'a> = Box<dyn FnMut() -> bool + Send + 'a>;

/// The regular search for other work that waits for the merge. It is too slow for each step.
struct Look<'a> {
    /// When the next search is due.
    due: Instant,
    /// Does the search.
    is_awaited: IsAwaited<'a>,
}

/// Decides whether the ranges of one merge may rest. With the default, they never rest.
#[derive(Default)]
pub(super) struct MergePace<'a> {
    /// [`Shared::added_bytes`] at the start of the merge.
    added_at_start: u64,
    /// How many bytes writers may add until the merge ends. With 0, the merge is never ahead.
    allowance: AtomicU64,
    /// `None` for a merge that is not paced.
    look: Mutex<Option<Look<'a>>>,
    /// How long a range has rested, on average.
    rests: Mutex<Duration>,
    /// A sweep may consist of many small rewrites, so each rests from its beginning.
    is_sweep: bool,
}

impl<'a> MergePace<'a> {
    pub(super) fn new(shared: &Shared, allowance: u64, is_awaited: IsAwaited<'a>) -> Self {
        Self {
            added_at_start: shared.added_bytes.load(Relaxed),
            allowance: allowance.into(),
            look: Mutex::new(Some(Look {
                due: Instant::now(),
                is_awaited,
            })),
            rests: Mutex::default(),
            is_sweep: false,
        }
    }

    pub(super) fn of_sweep(shared: &'a Shared, is_late: bool) -> Self {
        let allowance = if is_late { 0 } else { u64::MAX };
        Self {
            is_sweep: true,
            ..Self::new(shared, allowance, Box::new(|| shared.is_pressed()))
        }
    }

    /// How long a range has rested, on average.
    pub(super) fn into_rests(self) -> Duration {
        self.rests.into_inner()
    }

    /// Whether a range may rest that has done this share of its work, from 0 to 1.
    pub(super) fn may_rest(&self, shared: &Shared, done_share: f64) -> bool {
        let added_bytes = shared.added_bytes.load(Relaxed) - self.added_at_start;
        if shared.has_waiting_work.load(Relaxed) || shared.has_bulk_writer.load(Relaxed) {
            return false;
        }
        let allowed_bytes = done_share * self.allowance.load(Relaxed) as f64;
        if added_bytes as f64 >= allowed_bytes {
            return false;
        }
        // If the lock is taken, another range is searching, and this one need not wait for it.
        if let Some(Some(look)) = self.look.try_lock().as_deref_mut()
            && look.due <= Instant::now()
        {
            if (look.is_awaited)() {
                // This ends the rests of all ranges for the remainder of the merge.
                self.allowance.store(0, Relaxed);
                return false;
            }
            look.due = Instant::now() + LOOK_EVERY;
        }
        true
    }
}

/// Cuts work into steps, and rests after a step while writers are active.
pub(super) struct Steps<'a> {
    shared: &'a Shared,
    /// When the present step began.
    begun: Instant,
    /// The work of the present step so far.
    work: u64,
    /// [`Shared::added_bytes`] after the last step.
    seen_added_bytes: u64,
    /// When that value was last seen to change. If that was long ago, writers are idle.
    seen_added_at: Option<Instant>,
}

impl<'a> Steps<'a> {
    pub(super) fn new(shared: &'a Shared) -> Self {
        Self {
            shared,
            begun: Instant::now(),
            work: 0,
            seen_added_bytes: shared.added_bytes.load(Relaxed),
            seen_added_at: None,
        }
    }

    /// Returns the time of the step if this work completes it. Then call [`Self::end`].
    pub(super) fn add(&mut self, work: u64) -> Option<Duration> {
        self.work += work;
        (self.work >= STEP_WORK).then(|| self.begun.elapsed().min(LONGEST_STEP))
    }

    /// Ends a step that took so long. Returns how long it has rested.
    pub(super) fn end(&mut self, step_time: Duration, may_rest: impl FnOnce() -> bool) -> Duration {
        let added_bytes = self.shared.added_bytes.load(Relaxed);
        if added_bytes != self.seen_added_bytes {
            self.seen_added_bytes = added_bytes;
            self.seen_added_at = Some(Instant::now());
        }
        let mut rest = Duration::ZERO;
        if self.seen_added_at.is_some_and(|it| it.elapsed() < IDLE) && may_rest() {
            rest = (step_time * REST_PER_STEP).min(LONGEST_REST);
            std::thread::sleep(rest);
        }
        self.begun = Instant::now();
        self.work = 0;
        rest
    }
}

/// Paces the work on one range of a merge. After each step, it may report and rest.
pub(super) struct RangePacer<'a, 'b> {
    /// The store.
    shared: &'a Shared,
    /// What this range shares with the other ranges of its merge.
    pace: &'a MergePace<'b>,
    /// The range, which knows how many of its bytes lie before a key.
    range: &'a Range,
    /// The number of ranges that run at once.
    ranges: u32,
    steps: Steps<'a>,
    /// How many of the range's bytes were done at the last report.
    reported_bytes: u64,
    /// The time of all steps since the last report.
    unreported_time: Duration,
}

impl<'a, 'b> RangePacer<'a, 'b> {
    pub(super) fn new(
        shared: &'a Shared,
        pace: &'a MergePace<'b>,
        range: &'a Range,
        ranges: usize,
    ) -> Self {
        Self {
            shared,
            pace,
            range,
            ranges: ranges as u32,
            steps: Steps {
                // Writers have caused most other merges.
                seen_added_at: (!pace.is_sweep).then(Instant::now),
                ..Steps::new(shared)
            },
            reported_bytes: 0,
            unreported_time: Duration::ZERO,
        }
    }

    /// Counts the work for one key. Call it for each key. It may sleep at the end of a step.
    pub(super) fn pass(&mut self, key: &[u8], work: u64) {
        let Some(step_time) = self.steps.add(work) else {
            return;
        };
        let done_bytes = self.range.bytes_before(key);
        self.unreported_time += step_time;
        if self.unreported_time >= REPORT_EVERY && done_bytes > self.reported_bytes {
            self.report_speed(done_bytes);
        }
        let is_long = self.reported_bytes > 0 || self.pace.is_sweep;
        let done_share = done_bytes as f64 / self.range.bytes() as f64;
        let may_rest = || is_long && self.pace.may_rest(self.shared, done_share);
        let rest = self.steps.end(step_time, may_rest);
        *self.pace.rests.lock() += rest / self.ranges;
    }

    /// Tells the debt what the range has read since its last report, and how long that took.
    fn report_speed(&mut self, done_bytes: u64) {
        let bytes = done_bytes - self.reported_bytes;
        // The ranges work at the same time. Each reports only its part of that time, so that the
        // debt gets the speed of the whole merge.
        let time = self.unreported_time / self.ranges;
        self.reported_bytes = done_bytes;
        self.unreported_time = Duration::ZERO;
        self.shared.writer.lock().debt.note_work(bytes, time);
    }
}
