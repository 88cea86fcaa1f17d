//! Measures how long look-ups in the tree take, and does many at once if the disk is slow.

use std::collections::VecDeque;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize};
use std::sync::{Arc, mpsc};
use std::time::Duration;

use bytes::Bytes;
use locks::{Condvar, Mutex};

use crate::state::{Activity, LOOKUP_BOUNDS_MICROS};

/// The mean follows about this many look-ups.
const MEAN_OF: u64 = 256;
/// A longer look-up counts as this long in the mean, because its thread may just have lost the core.
const LONGEST_MICROS: u64 = 500;
/// The disk is slow from the first mean on, until the mean is below the second.
const SLOW_MICROS: u64 = 80;
const QUICK_MICROS: u64 = 50;

/// At most this many threads read ahead. Each ends after `IDLE_TIMEOUT` without work.
const MOST_THREADS: usize = 64;
const IDLE_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Default)]
pub(super) struct Lookups {
    counts: [AtomicU64; LOOKUP_BOUNDS_MICROS.len() + 1],
    nanos: AtomicU64,
    /// The moving mean in microseconds, times `MEAN_OF`. An update that gets lost does no harm.
    recent: AtomicU64,
    are_slow: AtomicBool,
}

impl Lookups {
    pub(super) fn add(&self, took: Duration) {
        let nanos = u64::try_from(took.as_nanos()).unwrap_or(u64::MAX);
        let micros = nanos / 1000;
        self.counts[LOOKUP_BOUNDS_MICROS.partition_point(|it| *it < micros)].fetch_add(1, Relaxed);
        self.nanos.fetch_add(nanos, Relaxed);
        let recent = self.recent.load(Relaxed);
        let recent = recent - recent / MEAN_OF + micros.min(LONGEST_MICROS);
        self.recent.store(recent, Relaxed);
        let limit = if self.are_slow() {
            QUICK_MICROS
        } else {
            SLOW_MICROS
        };
        self.are_slow.store(recent / MEAN_OF >= limit, Relaxed);
    }

    pub(super) fn are_slow(&self) -> bool {
        self.are_slow.load(Relaxed)
    }

    pub(super) fn report(&self, activity: &mut Activity) {
        activity.lookups = self.counts.each_ref().map(|it| it.load(Relaxed));
        activity.lookup_time = Duration::from_nanos(self.nanos.load(Relaxed));
    }
}

/// The threads that read ahead.
#[derive(Default)]
pub(super) struct Readers {
    state: Mutex<State>,
    has_work: Condvar,
}

#[derive(Default)]
struct State {
    /// Each asks one thread to help with a round, and to drop the sender afterwards.
    calls: VecDeque<(Arc<Round>, mpsc::Sender<()>)>,
    threads: usize,
    idle: usize,
}

/// Looks a key up, and returns the memory that this has filled.
type Read = Box<dyn Fn(&[u8]) -> u64 + Send + Sync>;

struct Round {
    keys: Vec<Bytes>,
    next: AtomicUsize,
    /// The memory that the round may still fill.
    bytes_left: AtomicU64,
    read: Read,
}

impl Round {
    fn run(&self) {
        while self.bytes_left.load(Relaxed) > 0
            && let Some(key) = self.keys.get(self.next.fetch_add(1, Relaxed))
        {
            let bytes = (self.read)(key);
            let less = |left: u64| Some(left.saturating_sub(bytes));
            let _ = self.bytes_left.try_update(Relaxed, Relaxed, less);
        }
    }
}

impl Readers {
    /// Calls `read` for the keys, until the sizes that it returns add up to `most_bytes`.
    pub(super) fn read(
        self: &Arc<Self>,
        keys: Vec<Bytes>,
        most_bytes: u64,
        read: impl Fn(&[u8]) -> u64 + Send + Sync + 'static,
    ) {
        let helpers = keys.len().saturating_sub(1).min(MOST_THREADS);
        let round = Arc::new(Round {
            keys,
            next: AtomicUsize::new(0),
            bytes_left: AtomicU64::new(most_bytes),
            read: Box::new(read),
        });
        let (helping, all_done) = mpsc::channel();
        let mut state = self.state.lock();
        state
            .calls
            .extend(std::iter::repeat_n((Arc::clone(&round), helping), helpers));
        let lacking = state.calls.len().saturating_sub(state.idle);
        for _ in 0..lacking.min(MOST_THREADS - state.threads) {
            let (readers, name) = (Arc::clone(self), "state-read".to_owned());
            // Without the thread, the others read more.
            let started = std::thread::Builder::new()
                .name(name)
                .spawn(move || readers.help());
            state.threads += usize::from(started.is_ok());
        }
        drop(state);
        for _ in 0..helpers {
            self.has_work.notify_one();
        }
        round.run();
        self.state
            .lock()
            .calls
            .retain(|it| !Arc::ptr_eq(&it.0, &round));
        let _ = pulse::unwatched(|| all_done.recv());
    }

    fn help(&self) {
        let mut state = self.state.lock();
        loop {
            if let Some((round, helping)) = state.calls.pop_front() {
                drop(state);
                // The get that follows meets the same fault, and reports it.
                let run = std::panic::AssertUnwindSafe(move || round.run());
                let _ = std::panic::catch_unwind(run);
                drop(helping);
                state = self.state.lock();
                continue;
            }
            state.idle += 1;
            let waited = self.has_work.wait_for(&mut state, IDLE_TIMEOUT);
            state.idle -= 1;
            if waited.timed_out() && state.calls.is_empty() {
                state.threads -= 1;
                return;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Barrier;

    use super::*;

    #[test]
    fn a_disk_is_slow_if_many_look_ups_wait_but_not_after_a_few_long_ones() {
        let lookups = Lookups::default();
        for (every, slow_micros, expected) in [
            (50, 20_000, false),
            (4, 1000, true),
            (1, 60, true),
            (1, 10, false),
            (1, 120, true),
        ] {
            for number in 0..2000 {
                let micros = if number % every == 0 { slow_micros } else { 10 };
                lookups.add(Duration::from_micros(micros));
            }
            assert_eq!(lookups.are_slow(), expected, "{every} {slow_micros}");
        }
    }

    #[test]
    fn keys_are_read_at_the_same_time_until_the_memory_is_used() {
        let (readers, count) = (Arc::<Readers>::default(), Arc::<AtomicUsize>::default());
        let all_at_once = Barrier::new(20);
        readers.read(vec![Bytes::new(); 20], u64::MAX, move |_| {
            all_at_once.wait();
            1
        });
        let counted = Arc::clone(&count);
        readers.read(vec![Bytes::new(); 10_000], 1000, move |_| {
            counted.fetch_add(1, Relaxed);
            10
        });
        assert!((100..=100 + MOST_THREADS).contains(&count.load(Relaxed)));
        assert_eq!(Arc::strong_count(&count), 1);
    }
}
