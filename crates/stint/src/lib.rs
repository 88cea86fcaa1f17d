//! Lets long work give its core to waiting threads.
//!
//! A small request passes several threads. If all cores are busy, it waits for the end of a time
//! slice at each of them, which takes milliseconds. So long work runs in short *stints*, and yields
//! between them. Unlike a thread of the lowest priority, it can't starve behind other programs.

use std::cell::Cell;
use std::time::{Duration, Instant};

const SHORTEST: Duration = Duration::from_micros(150);
/// A stint lasts at least this fraction of the wait before it.
const WAIT_PER_WORK: u32 = 4;

thread_local! {
    static CURRENT: Cell<Option<Stint>> = const { Cell::new(None) };
}

/// The time that a thread may run without yielding.
#[derive(Debug, Clone, Copy)]
pub struct Stint {
    end: Instant,
    /// The sum of the waits before all stints so far.
    waited: Duration,
}

impl Stint {
    pub fn begin() -> Self {
        Self::after(Duration::ZERO, Instant::now())
    }

    fn after(waited: Duration, now: Instant) -> Self {
        let end = now + SHORTEST.max(waited / WAIT_PER_WORK);
        Self { end, waited }
    }

    /// If the stint is over, yields and begins the next one.
    pub fn give_way(&mut self) {
        let paused = Instant::now();
        if paused >= self.end {
            std::thread::yield_now();
            let now = Instant::now();
            let earlier = self.waited;
            *self = Self::after(now - paused, now);
            self.waited += earlier;
        }
    }
}

/// Runs work in which [`give_way`] has an effect. No other work may be waiting for this thread.
pub fn long_work<T>(work: impl FnOnce() -> T) -> T {
    struct Restore(Option<Stint>);
    impl Drop for Restore {
        fn drop(&mut self) {
            CURRENT.set(self.0);
        }
    }
    let _restore = Restore(CURRENT.replace(Some(Stint::begin())));
    work()
}

/// To be called for each item of a loop that may be long. It counts as a step for the watchdog,
/// and yields only within [`long_work`].
#[inline]
pub fn give_way() {
    pulse::beat();
    if let Some(mut stint) = CURRENT.get() {
        stint.give_way();
        CURRENT.set(Some(stint));
    }
}

/// How long the current [`long_work`] has waited for other threads.
pub fn waited() -> Duration {
    CURRENT.get().map_or(Duration::ZERO, |stint| stint.waited)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn work_that_has_waited_long_runs_longer() {
        let now = Instant::now();
        let length = |millis| Stint::after(Duration::from_millis(millis), now).end - now;
        assert_eq!(length(0), SHORTEST);
        assert_eq!(length(40), Duration::from_millis(10));
    }

    #[test]
    fn a_thread_yields_only_within_long_work_even_after_a_panic() {
        assert!(long_work(|| CURRENT.get()).is_some());
        let failing = || long_work(|| std::panic::resume_unwind(Box::new(())));
        assert!(std::panic::catch_unwind::<_, ()>(failing).is_err());
        assert!(CURRENT.get().is_none());
    }
}
