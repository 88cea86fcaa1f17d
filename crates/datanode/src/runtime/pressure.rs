//! Detects when entries arrive so fast that it is better to gather them.
//!
//! Under a light load, a worker handles each entry at once, which gives the lowest latency. Under a
//! heavy load, that would cost a sync, frames and a write to the store for each entry. Entries that
//! arrive while the log syncs can share all of these. So under *pressure*, a worker leaves its work
//! to its dedicated thread, which gathers entries. The usual name is *adaptive batching*. It is not
//! backpressure: it refuses nothing, and slows no sender.
//!
//! A level decides between the two ways, and there is pressure while it is above 0. For example,
//! entries arrive while the worker waits for the log, so the level rises from 0 to 16. Each arrival
//! that finds the log idle lowers it by 1, and each tick halves it. So the pressure ends after 16
//! such arrivals, or after five ticks without entries.

/// The level rises by this much when entries find the log busy. It falls much more slowly, so that
/// a few idle moments under a heavy load don't end the pressure.
const RISE: u8 = 16;
/// The highest level. From there, seven ticks without entries end the pressure.
const MOST: u8 = 64;

/// See the [module](self).
#[derive(Debug, Default)]
pub(super) struct Pressure {
    /// How many arrivals of entries must find the log idle before the pressure ends.
    level: u8,
}

impl Pressure {
    /// Called when entries arrive. `log_is_busy`: the worker is waiting for the log.
    pub(super) fn entries_came(&mut self, log_is_busy: bool) {
        self.level = if log_is_busy {
            (self.level + RISE).min(MOST)
        } else {
            self.level.saturating_sub(1)
        };
    }

    /// Called on every tick.
    pub(super) fn ticked(&mut self) {
        self.level /= 2;
    }

    /// Whether the worker should gather entries.
    pub(super) fn is_on(&self) -> bool {
        self.level > 0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_begins_with_entries_that_meet_a_busy_log_and_ends_a_while_after_the_last() {
        let mut pressure = Pressure::default();
        pressure.entries_came(false);
        assert!(!pressure.is_on());
        for _ in 0..100 {
            pressure.entries_came(true);
        }
        for _ in 1..MOST {
            pressure.entries_came(false);
            assert!(pressure.is_on());
        }
        pressure.entries_came(false);
        assert!(!pressure.is_on());
        pressure.entries_came(true);
        assert!(pressure.is_on());
    }

    #[test]
    fn it_ends_within_a_few_ticks_without_entries() {
        let mut pressure = Pressure::default();
        for _ in 0..100 {
            pressure.entries_came(true);
        }
        let mut ticks = 0;
        while pressure.is_on() {
            pressure.ticked();
            ticks += 1;
        }
        assert_eq!(ticks, 7);
    }
}
