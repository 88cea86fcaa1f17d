//! An adaptive concurrency limit with pacing: decides how many requests to the store may be in
//! flight, and when the next one leaves.
//!
//! Writes accumulate while they wait, and then share one request. For a near store, one request in
//! flight is best, because smaller requests add overhead. With 64 concurrent transactions, eight
//! requests in flight cost 1.2 times the CPU time. But for a distant store, a write would wait for
//! the round trips of another request before its own. So the limit grows with the store's distance.
//!
//! For example, if all requests take the same time:
//!
//! | a request takes | requests in flight, at most | least time between two of them |
//! |---|---|---|
//! | 2 ms | 1 | the next one leaves when the last one has ended |
//! | 60 ms | 60 ms / 5 ms = 12 | 60 ms / 12 = 5 ms |
//! | 320 ms | 32, the maximum | 320 ms / 32 = 10 ms |
//!
//! The limit follows the time of the fastest recent request. The average would not do, because it
//! also grows with overload. The time between requests follows the latest one, so a store that
//! slows down gets fewer requests a second.

use std::time::Duration;

use tokio::time::Instant;

/// One request may be in flight for each such part of the fastest one's time.
const TIME_PER_REQUEST: Duration = Duration::from_millis(5);
/// The limit for the most distant stores.
const MAX_IN_FLIGHT: u32 = 32;
/// A request counts as recent in its own period and in the next one.
const PERIOD: Duration = Duration::from_secs(60);

/// See the [module](self). All fields are `None` until the store has applied a request.
#[derive(Default)]
pub(super) struct InFlightLimit {
    /// The least time of a request in this period.
    fastest_in_period: Option<Duration>,
    /// The same for the previous period, so that one slow request can't raise the limit.
    fastest_in_previous_period: Option<Duration>,
    /// When the first request of this period ended.
    period_began: Option<Instant>,
    /// The time of the request that ended last.
    latest: Option<Duration>,
}

impl InFlightLimit {
    /// Notes the time of a request that the store has applied.
    pub(super) fn note(&mut self, sent: Instant, now: Instant) {
        if self.period_began.is_none_or(|at| now >= at + PERIOD) {
            self.period_began = Some(now);
            self.fastest_in_previous_period = self.fastest_in_period.take();
        }
        let took = now - sent;
        self.latest = Some(took);
        if self.fastest_in_period.is_none_or(|fastest| took < fastest) {
            self.fastest_in_period = Some(took);
        }
    }

    /// The time from the last request to the next. `None`: one must end first.
    pub(super) fn gap(&self, in_flight: usize) -> Option<Duration> {
        if in_flight == 0 {
            return Some(Duration::ZERO);
        }
        let fastest = self.fastest_recent()?;
        let latest = self.latest?;
        let parts = fastest.div_duration_f64(TIME_PER_REQUEST) as u32;
        let limit = parts.min(MAX_IN_FLIGHT);
        let has_room = in_flight < limit as usize && !mutant!(OneMultiInFlight);
        // Requests that left together would also end together, and all writes between would wait.
        // So they leave evenly over the time of one request.
        has_room.then(|| latest / limit)
    }

    /// The least time of a request in this period and the previous one.
    fn fastest_recent(&self) -> Option<Duration> {
        let periods = [self.fastest_in_period, self.fastest_in_previous_period];
        periods.into_iter().flatten().min()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_fastest_recent_request_sets_the_limit() {
        let mut requests = InFlightLimit::default();
        let begun = Instant::now();
        assert_eq!(requests.gap(1), None);
        for (second, millis, limit) in [
            (0, 1000, 32),
            (2, 60, 12),
            (3, 9, 1),
            (4, 500, 1),
            (70, 120, 1),
            (140, 500, 24),
        ] {
            let sent = begun + Duration::from_secs(second);
            requests.note(sent, sent + Duration::from_millis(millis));
            assert_eq!((0..99).find(|it| requests.gap(*it).is_none()), Some(limit));
        }
    }
}
