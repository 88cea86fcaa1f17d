//! Lets threads show the watchdog that they make progress.
//!
//! Each thread has a *pulse*: the kind of work that it is busy with, and a count of its steps. If a
//! thread is busy and its count stands still for seconds, it is stuck.
//!
//! ```text
//! let _busy = pulse::busy(Work::Job);
//! for block in blocks {
//!     check(block);
//!     pulse::beat();                        // long work reports its steps
//! }
//! pulse::unwatched(|| wait_for_space());    // a wait on purpose is not busy
//! ```
//!
//! Only the thread itself writes its pulse, so a step costs one plain store.

use std::marker::PhantomData;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicU64, AtomicUsize};
use std::sync::{Arc, Weak};
use std::time::Duration;

use locks::Mutex;

/// A thread that stays busy while it waits for work must wake this often, and beat.
pub const IDLE_BEAT: Duration = Duration::from_millis(500);

/// What a thread is busy with.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Work {
    /// It runs a data node's Raft groups.
    Worker,
    /// It runs another stage of a data node, such as the log writer.
    Stage,
    /// It runs tokio's tasks.
    Runtime,
    /// It runs one piece of blocking work.
    Job,
    /// It reads a block of the state store from disk.
    Read,
    /// It writes, syncs, merges or checks files of the data directory.
    Files,
    /// The state store holds its write back, until merges catch up or there is space.
    HeldBack,
    /// A worker has long waited for its log or its applier, and accepts no entries.
    HungDisk,
    KeyFiles,
    AuditLog,
    NameLookUp,
}

impl Work {
    /// In the order of their numbers.
    const ALL: [Self; 11] = [
        Self::Worker,
        Self::Stage,
        Self::Runtime,
        Self::Job,
        Self::Read,
        Self::Files,
        Self::HeldBack,
        Self::HungDisk,
        Self::KeyFiles,
        Self::AuditLog,
        Self::NameLookUp,
    ];
}

/// The number of no [`Work`].
const IDLE: usize = usize::MAX;

static PULSES: Mutex<Vec<Weak<Pulse>>> = Mutex::new(Vec::new());

thread_local! {
    static OWN: Arc<Pulse> = Pulse::register(IDLE);
}

/// It has its own cache lines, so that threads don't slow each other.
#[derive(Debug)]
#[repr(align(128))]
pub struct Pulse {
    id: u64,
    thread: String,
    work: AtomicUsize,
    steps: AtomicU64,
}

impl Pulse {
    fn register(work: usize) -> Arc<Self> {
        static NEXT_ID: AtomicU64 = AtomicU64::new(0);
        let pulse = Arc::new(Self {
            id: NEXT_ID.fetch_add(1, Relaxed),
            thread: std::thread::current().name().unwrap_or_default().to_owned(),
            work: AtomicUsize::new(work),
            steps: AtomicU64::new(0),
        });
        let mut pulses = PULSES.lock();
        pulses.retain(|it| it.strong_count() > 0);
        pulses.push(Arc::downgrade(&pulse));
        pulse
    }

    /// A pulse that stands still until it is dropped, for a standstill that its owner has found.
    pub fn standing(work: Work) -> Arc<Self> {
        Self::register(work as usize)
    }

    #[inline]
    fn beat(&self) {
        self.steps.store(self.steps.load(Relaxed) + 1, Relaxed);
    }
}

/// Counts a step of this thread's work.
#[inline]
pub fn beat() {
    let _ = OWN.try_with(|it| it.beat());
}

/// Marks this thread as busy until the result is dropped. Both count as a step.
pub fn busy(work: Work) -> Scope {
    Scope::enter(work as usize)
}

/// Runs work that may take long without a step. [`busy`] still has its effect within it.
pub fn unwatched<T>(work: impl FnOnce() -> T) -> T {
    let _idle = Scope::enter(IDLE);
    work()
}

/// When this is dropped, the thread returns to its earlier work.
#[must_use = "the work ends at once"]
pub struct Scope {
    outer: usize,
    stays_on_thread: PhantomData<*const ()>,
}

impl Scope {
    fn enter(work: usize) -> Self {
        Self {
            outer: replace_work(work),
            stays_on_thread: PhantomData,
        }
    }
}

impl Drop for Scope {
    fn drop(&mut self) {
        replace_work(self.outer);
    }
}

fn replace_work(work: usize) -> usize {
    let replaced = OWN.try_with(|pulse| {
        let outer = pulse.work.load(Relaxed);
        pulse.beat();
        pulse.work.store(work, Relaxed);
        outer
    });
    replaced.unwrap_or(IDLE)
}

/// A busy pulse at one moment. If two readings are equal, it has made no progress between them.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Reading {
    pub work: Work,
    /// Tells the pulses with this work apart.
    pub id: u64,
    pub steps: u64,
    pub thread: String,
}

/// Reads the busy pulses of this process.
pub fn read_all() -> Vec<Reading> {
    let pulses = PULSES.lock().clone();
    let read = |pulse: Arc<Pulse>| {
        Some(Reading {
            work: *Work::ALL.get(pulse.work.load(Relaxed))?,
            id: pulse.id,
            steps: pulse.steps.load(Relaxed),
            thread: pulse.thread.clone(),
        })
    };
    let alive = pulses.iter().filter_map(Weak::upgrade);
    alive.filter_map(read).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(id: u64) -> Option<Reading> {
        read_all().into_iter().find(|it| it.id == id)
    }

    #[test]
    fn the_innermost_scope_counts_and_its_end_is_progress() {
        let own = OWN.with(|it| it.id);
        let job = busy(Work::Job);
        let first = read(own).unwrap();
        assert_eq!(read(own).unwrap(), first);
        unwatched(|| {
            assert_eq!(read(own), None);
            let _reading = busy(Work::Read);
            assert_eq!(read(own).unwrap().work, Work::Read);
        });
        let second = read(own).unwrap();
        assert_eq!(second.work, Work::Job);
        assert_ne!(second, first);
        beat();
        assert_ne!(read(own).unwrap(), second);
        drop(job);
        assert_eq!(read(own), None);
    }

    #[test]
    fn a_standing_pulse_shows_its_work_until_it_is_dropped() {
        for work in Work::ALL {
            let pulse = Pulse::standing(work);
            let id = pulse.id;
            assert_eq!(read(id).unwrap().work, work);
            drop(pulse);
            assert_eq!(read(id), None);
        }
    }
}
