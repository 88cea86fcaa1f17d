//! Lets the ranges of a merge rest while they are ahead of the writers, and tells the
//! [debt](super::debt) their speed.

use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use locks::Mutex;

use super::Shared;
use super::division::Range;

/// A step has this much [work](super::newest::Newest::work), which takes about two milliseconds.
const STEP_WORK: u64 = 384;
/// A rest lasts so many times its step, which bounds the time of a merge.
const REST_PER_STEP: u32 = 7;
const LONGEST_REST: Duration = Duration::from_millis(50);
/// A longer step says nothing about the speed, because the disk or the process has hung.
const LONGEST_STEP: Duration = Duration::from_secs(1);
/// A range reports after this much work. It rests only after its first report, so small merges don't.
const REPORT_EVERY: Duration = Duration::from_millis(50);
/// A merge does not rest if nothing was written for this long.
const IDLE: Duration = Duration::from_millis(250);
/// How often a paced merge looks for other work.
const LOOK_EVERY: Duration = Duration::from_secs(1);

/// Says whether other work waits for the merge.
type Look<'a> = Box<dyn FnMut() -> bool + Send + 'a>;

/// What the ranges of a merge share. By default they never rest.
#[derive(Default)]
pub(super) struct Pace<'a> {
    /// [`Shared::added_bytes`] at the start, and how many more may come until the end.
    start: u64,
    allowance: AtomicU64,
    look: Mutex<Option<(Instant, Look<'a>)>>,
    /// How long a range has rested, on average.
    rests: Mutex<Duration>,
}

impl<'a> Pace<'a> {
    pub(super) fn new(shared: &Shared, allowance: u64, is_awaited: Look<'a>) -> Self {
        Self {
            start: shared.added_bytes.load(Relaxed),
            allowance: allowance.into(),
            look: Mutex::new(Some((Instant::now(), is_awaited))),
            rests: Mutex::default(),
        }
    }

    pub(super) fn into_rests(self) -> Duration {
        self.rests.into_inner()
    }

    /// Whether a range that has done this share of its work may rest.
    pub(super) fn may_rest(&self, shared: &Shared, done: f64) -> bool {
        let added = shared.added_bytes.load(Relaxed) - self.start;
        let is_awaited =
            shared.has_waiting_work.load(Relaxed) || shared.has_bulk_writer.load(Relaxed);
        if is_awaited || added as f64 >= done * self.allowance.load(Relaxed) as f64 {
            return false;
        }
        if let Some(Some((due, is_awaited))) = self.look.try_lock().as_deref_mut()
            && *due <= Instant::now()
        {
            if is_awaited() {
                self.allowance.store(0, Relaxed);
                return false;
            }
            *due = Instant::now() + LOOK_EVERY;
        }
        true
    }
}

/// Paces one range.
pub(super) struct Pacer<'a, 'b> {
    shared: &'a Shared,
    pace: &'a Pace<'b>,
    range: &'a Range,
    /// So many ranges run at once.
    ranges: u32,
    /// When the step began, and its work so far.
    begun: Instant,
    work: u64,
    /// The bytes at the last report, and the time of the steps since.
    reported: u64,
    worked: Duration,
    /// The latest [`Shared::added_bytes`], and when they were first seen.
    added: (u64, Instant),
}

impl<'a, 'b> Pacer<'a, 'b> {
    pub(super) fn new(
        shared: &'a Shared,
        pace: &'a Pace<'b>,
        range: &'a Range,
        ranges: usize,
    ) -> Self {
        let begun = Instant::now();
        Self {
            shared,
            pace,
            range,
            ranges: ranges as u32,
            begun,
            work: 0,
            reported: 0,
            worked: Duration::ZERO,
            added: (pace.start, begun),
        }
    }

    /// Call it for each key.
    pub(super) fn pass(&mut self, key: &[u8], work: u64) {
        self.work += work;
        if self.work < STEP_WORK {
            return;
        }
        let (shared, done) = (self.shared, self.range.bytes_before(key));
        let step = self.begun.elapsed().min(LONGEST_STEP);
        self.worked += step;
        if self.worked >= REPORT_EVERY && done > self.reported {
            let bytes = done - std::mem::replace(&mut self.reported, done);
            let time = std::mem::take(&mut self.worked) / self.ranges;
            shared.writer.lock().debt.note_work(bytes, time);
        }
        let added = shared.added_bytes.load(Relaxed);
        if added != self.added.0 {
            self.added = (added, Instant::now());
        }
        if self.reported > 0
            && self.added.1.elapsed() < IDLE
            && self
                .pace
                .may_rest(shared, done as f64 / self.range.bytes() as f64)
        {
            let rest = (step * REST_PER_STEP).min(LONGEST_REST);
            std::thread::sleep(rest);
            *self.pace.rests.lock() += rest / self.ranges;
        }
        (self.begun, self.work) = (Instant::now(), 0);
    }
}
