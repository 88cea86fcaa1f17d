//! A hybrid logical clock (Kulkarni et al., OPODIS 2014). It follows the wall clock, but stays
//! above all timestamps that it has drawn or observed.
//!
//! | wall clock | last | drawn |
//! |---|---|---|
//! | 5 ms | – | 5.0 |
//! | 5 ms | 5.0 | 5.1 |
//! | 4 ms (it has jumped back) | 5.1 | 5.2 |
//! | 6 ms | 9.3, observed on an item | 9.4 |
//!
//! # Caveats
//!
//! The clock ignores an observed timestamp that is further ahead of the wall clock than shards
//! accept. Otherwise every later transaction of this router would fail, not only those on that
//! item. For the same reason the clock goes back if the wall clock was that far ahead and was
//! corrected. That is safe, because each shard enforces a minimum timestamp for each key.

use model::Timestamp;
use model::limits::MAX_CLOCK_AHEAD_MILLIS;

/// Milliseconds added to the clock for the first retry of a transaction whose timestamp was too
/// old. Each further retry adds four times as much, because clocks that are ahead keep writing the
/// item.
const FIRST_MARGIN_MILLIS: u64 = 2;
/// The maximum value added for a retry and for distance together, in milliseconds.
pub const MAX_MARGIN_MILLIS: u64 = 512;

/// Draws timestamps. The caller passes in the wall clock's time.
#[derive(Debug, Clone, Default)]
pub struct Clock {
    last: Timestamp,
}

impl Clock {
    /// A clock that has drawn and observed no timestamps.
    pub fn new() -> Self {
        Self::default()
    }

    /// Draws a timestamp above all drawn and observed ones, unless the wall clock has fallen far
    /// behind them. `retries` counts the earlier attempts at the same transaction that failed with
    /// too old a timestamp. Each retry gets a timestamp further ahead of the wall clock.
    pub fn draw(&mut self, wall_millis: u64, retries: u32) -> Timestamp {
        if self.last >= bound(wall_millis) {
            // The wall clock was far ahead and has been corrected. Shards would refuse timestamps
            // that continue from the old value.
            self.last = Timestamp::ZERO;
        }
        let ahead = wall_millis.saturating_add(margin(retries));
        self.last = Timestamp::from_millis(ahead).max(self.last.next());
        self.last
    }

    /// Like [`draw`](Self::draw), but ahead by the round trip to a distant shard. Otherwise the
    /// timestamp would arrive older than each delete that the shard has applied meanwhile.
    ///
    /// Also returns that lead in milliseconds. The caller must not commit before it has passed, and
    /// later transactions don't inherit it. Otherwise a restore could have a later write without
    /// the transaction, even with exact clocks.
    pub fn draw_ahead(
        &mut self,
        wall_millis: u64,
        retries: u32,
        round_trip_millis: u64,
    ) -> (Timestamp, u64) {
        let margin = margin(retries);
        let lead = round_trip_millis.min(MAX_MARGIN_MILLIS - margin);
        let ahead = Timestamp::from_millis(wall_millis.saturating_add(margin + lead));
        let timestamp = self.draw(wall_millis, retries).max(ahead);
        if mutant!(LeadStaysInClock) {
            self.last = timestamp;
        }
        (timestamp, lead)
    }

    /// Advances the clock past a timestamp that was seen on an item.
    pub fn observe(&mut self, wall_millis: u64, seen: Timestamp) {
        if seen < bound(wall_millis) {
            self.last = self.last.max(seen);
        }
    }
}

fn margin(retries: u32) -> u64 {
    let grown = |n| FIRST_MARGIN_MILLIS.saturating_mul(4u64.saturating_pow(n));
    retries
        .checked_sub(1)
        .map_or(0, grown)
        .min(MAX_MARGIN_MILLIS)
}

/// The timestamp from which on shards refuse timestamps as too far ahead.
fn bound(wall_millis: u64) -> Timestamp {
    Timestamp::from_millis(wall_millis.saturating_add(MAX_CLOCK_AHEAD_MILLIS))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn it_follows_the_wall_clock_and_never_goes_back_with_it() {
        let mut clock = Clock::new();
        let drawn = [5, 5, 4, 6].map(|wall| clock.draw(wall, 0).to_string());
        assert_eq!(drawn, ["5.0", "5.1", "5.2", "6.0"]);
    }

    #[test]
    fn what_was_observed_is_passed() {
        let mut clock = Clock::new();
        let seen = Timestamp(Timestamp::from_millis(9).0 + 3);
        clock.observe(6, seen);
        assert_eq!(clock.draw(6, 0).to_string(), "9.4");
    }

    #[test]
    fn the_margin_grows_with_the_retries_up_to_a_bound() {
        let drawn = [0, 1, 2, 3, 4, 5, 6, u32::MAX].map(|n| Clock::new().draw(1000, n).millis());
        assert_eq!(drawn, [1000, 1002, 1008, 1032, 1128, 1512, 1512, 1512]);
    }

    #[test]
    fn a_lead_is_limited_and_not_inherited() {
        let mut clock = Clock::new();
        let drawn = [(0, 60), (0, 0), (2, 60), (4, 900)].map(|(retries, round_trip)| {
            let (timestamp, lead) = clock.draw_ahead(1000, retries, round_trip);
            (timestamp.millis(), lead)
        });
        assert_eq!(drawn, [(1060, 60), (1000, 0), (1068, 60), (1512, 384)]);
    }

    #[cfg(feature = "mutants")]
    #[test]
    fn the_mutant_is_noticed() {
        let test = a_lead_is_limited_and_not_inherited;
        assert!(mutants::is_noticed(
            mutants::Mutant("LeadStaysInClock"),
            test
        ));
    }

    #[test]
    fn a_timestamp_from_the_far_future_does_not_carry_the_clock_away() {
        let mut clock = Clock::new();
        clock.observe(5, Timestamp::from_millis(5 + MAX_CLOCK_AHEAD_MILLIS));
        clock.observe(5, Timestamp(u64::MAX));
        assert_eq!(clock.draw(5, 0).millis(), 5);
    }

    #[test]
    fn a_wall_clock_that_was_far_ahead_is_forgotten() {
        let mut clock = Clock::new();
        clock.draw(5 + MAX_CLOCK_AHEAD_MILLIS, 0);
        assert_eq!(clock.draw(5, 0).millis(), 5);
    }

    proptest! {
        #[test]
        fn every_timestamp_is_above_all_before(
            steps in proptest::collection::vec((0u64..50, 0u64..50, 0u32..3), 1..50),
        ) {
            let mut clock = Clock::new();
            let mut highest = Timestamp::ZERO;
            for (wall, seen, retries) in steps {
                let seen = Timestamp::from_millis(seen);
                clock.observe(wall, seen);
                let drawn = clock.draw(wall, retries);
                prop_assert!(drawn > highest.max(seen));
                highest = drawn;
            }
        }
    }
}
