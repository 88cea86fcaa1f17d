//! Remembers a node's stalls, so that it gets no leaderships between two of them.
//!
//! After a stall the node is on *probation*: it reports [`Fitness::Unsteady`](raft::Fitness), and
//! is the last choice as a leader. This is *flap damping*, with an exponential backoff.
//!
//! Times are multiples of a *period*, which is [`Tuning::preferred_leader_ticks`], or 5 s by default.
//! The node gets a *strike* for each period in which it stalls. The first strike means a probation of
//! one period after the stall. Each further one doubles that, up to 5 minutes. Each minute without a
//! stall removes a strike.
//!
//! For example, a disk hangs for 12 s. That gives three strikes, and a probation of 20 s. If the disk
//! hangs again 8 s later, the node leads nothing, and no client notices.

use crate::tuning::Tuning;

/// The longest probation, in periods.
const LONGEST_PERIODS: u32 = 60;
/// So many strikes give the longest probation. More would only delay the node's return.
const MOST_STRIKES: u32 = 7;
/// So many periods without a stall remove a strike.
const PERIODS_TO_FORGIVE: u32 = 12;
/// The longest [wait](Probation::wait_ticks), in periods.
pub(super) const LONGEST_WAIT_PERIODS: u32 = 12;

/// See the [module](self).
#[derive(Debug)]
pub(super) struct Probation {
    period_ticks: u32,
    strikes: u32,
    ticks_since_strike: u32,
    ticks_since_stall: u32,
    /// The length of the probation that follows the latest stall.
    length_ticks: u32,
    /// For how long the probation has been on without a gap.
    age_ticks: u64,
}

impl Probation {
    pub(super) fn new(tuning: &Tuning) -> Self {
        Self {
            period_ticks: tuning.preferred_leader_ticks.max(1),
            strikes: 0,
            ticks_since_strike: u32::MAX,
            ticks_since_stall: u32::MAX,
            length_ticks: 0,
            age_ticks: 0,
        }
    }

    /// Called once per tick.
    pub(super) fn tick(&mut self, is_stalled: bool) {
        self.ticks_since_strike = self.ticks_since_strike.saturating_add(1);
        self.ticks_since_stall = self.ticks_since_stall.saturating_add(1);
        if is_stalled {
            self.note_stall();
        } else if (self.ticks_since_stall).is_multiple_of(self.ticks(PERIODS_TO_FORGIVE)) {
            self.strikes = self.strikes.saturating_sub(1);
        }
        self.age_ticks = if self.is_on() { self.age_ticks + 1 } else { 0 };
    }

    fn note_stall(&mut self) {
        if self.ticks_since_strike >= self.period_ticks {
            self.ticks_since_strike = 0;
            self.strikes = (self.strikes + 1).min(MOST_STRIKES);
        }
        self.ticks_since_stall = 0;
        let periods = 2u32.pow(self.strikes.saturating_sub(1));
        self.length_ticks = self.ticks(periods.min(LONGEST_PERIODS));
    }

    fn ticks(&self, periods: u32) -> u32 {
        self.period_ticks.saturating_mul(periods)
    }

    /// Whether the node is stalled, or on probation after that.
    pub(super) fn is_on(&self) -> bool {
        self.ticks_since_stall < self.length_ticks
    }

    /// Whether the probation is for more than one short stall.
    pub(super) fn is_for_repeats(&self) -> bool {
        self.is_on() && self.length_ticks > self.period_ticks
    }

    /// Whether the node has stalled within the last period. A slow disk stalls with short gaps.
    pub(super) fn has_just_stalled(&self) -> bool {
        self.ticks_since_stall < self.period_ticks
    }

    pub(super) fn age_ticks(&self) -> u64 {
        self.age_ticks
    }

    /// The time between two tries to hand a shard to other sick nodes. It grows with the probation.
    pub(super) fn wait_ticks(&self) -> u64 {
        let longest = self.ticks(LONGEST_WAIT_PERIODS);
        self.length_ticks.min(longest).into()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TICKS_PER_SECOND: u32 = 20;

    fn pass(probation: &mut Probation, seconds: u32, is_stalled: bool) {
        for _ in 0..seconds * TICKS_PER_SECOND {
            probation.tick(is_stalled);
        }
    }

    /// Stalls for so long, and returns the seconds until the probation has ended.
    fn seconds_after_stall(probation: &mut Probation, stall_seconds: u32) -> u32 {
        pass(probation, stall_seconds, true);
        let mut seconds = 0;
        while probation.is_on() {
            pass(probation, 1, false);
            seconds += 1;
        }
        seconds
    }

    #[test]
    fn longer_stalls_double_the_probation_up_to_five_minutes() {
        for (stall_seconds, expected) in [(0, 0), (1, 5), (6, 10), (11, 20), (31, 300), (999, 300)]
        {
            let mut probation = Probation::new(&Tuning::default());
            assert_eq!(seconds_after_stall(&mut probation, stall_seconds), expected);
        }
    }

    #[test]
    fn repeated_stalls_double_it_too_and_calm_minutes_halve_it() {
        let mut probation = Probation::new(&Tuning::default());
        for expected in [5, 10, 20, 40] {
            assert_eq!(seconds_after_stall(&mut probation, 1), expected);
        }
        pass(&mut probation, 3 * 60, false);
        assert_eq!(seconds_after_stall(&mut probation, 1), 10);

        pass(&mut probation, 3600, true);
        pass(&mut probation, 7 * 60, false);
        assert_eq!(seconds_after_stall(&mut probation, 1), 5);
    }
}
