//! Decides how many requests may be in flight, and when the next one leaves.
//!
//! One is best for a near store, because smaller requests add overhead: with 64 concurrent
//! transactions, eight cost 1.2 times the CPU time. But a write to a distant store would then wait
//! for the round trips of another request before its own. So the limit follows the time of the
//! fastest recent request. The average would not do, because it also grows with overload.

use std::time::Duration;

use tokio::time::Instant;

/// One request may be in flight for each such part of the fastest one's time.
const TIME_PER_REQUEST: Duration = Duration::from_millis(5);
const MAX_IN_FLIGHT: u32 = 32;
/// A request counts as recent in its own period and in the next one.
const PERIOD: Duration = Duration::from_secs(60);

#[derive(Default)]
pub(super) struct Pace {
    /// The least time of a request in this period, and in the last one.
    fastest: [Option<Duration>; 2],
    period_began: Option<Instant>,
    latest: Duration,
}

impl Pace {
    /// Notes the time of a request that the store has applied.
    pub(super) fn note(&mut self, sent: Instant, now: Instant) {
        if self.period_began.is_none_or(|at| now >= at + PERIOD) {
            self.period_began = Some(now);
            self.fastest = [None, self.fastest[0]];
        }
        self.latest = now - sent;
        self.fastest[0] = Some(self.fastest[0].map_or(self.latest, |it| it.min(self.latest)));
    }

    /// The time from the last request to the next. `None`: one must end first.
    ///
    /// Requests that left together would also end together, and all writes between would wait.
    pub(super) fn gap(&self, in_flight: usize) -> Option<Duration> {
        if in_flight == 0 {
            return Some(Duration::ZERO);
        }
        let fastest = self.fastest.iter().flatten().min()?;
        let limit = (fastest.div_duration_f64(TIME_PER_REQUEST) as u32).min(MAX_IN_FLIGHT);
        (in_flight < limit as usize && !mutant!(OneMultiInFlight)).then(|| self.latest / limit)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_fastest_recent_request_sets_the_limit() {
        let (mut pace, begun) = (Pace::default(), Instant::now());
        assert_eq!(pace.gap(1), None);
        for (second, millis, limit) in [
            (0, 1000, 32),
            (2, 60, 12),
            (3, 9, 1),
            (4, 500, 1),
            (70, 120, 1),
            (140, 500, 24),
        ] {
            let sent = begun + Duration::from_secs(second);
            pace.note(sent, sent + Duration::from_millis(millis));
            assert_eq!((0..99).find(|it| pace.gap(*it).is_none()), Some(limit));
        }
    }
}
