//! Numbers for monitoring: counts the requests of clients and measures their time.
//!
//! Counting a request takes three atomic additions, without locks or memory allocation.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use api::Reason;
use model::{Action, Scan};
use tokio::time::Instant;

/// The requests for one operation.
#[derive(Debug, Clone)]
pub struct RequestMetrics {
    /// The operation's name.
    pub operation: &'static str,
    /// The number of requests for each outcome: `ok`, `cancelled` or the name of a [`Reason`].
    pub outcomes: Vec<(&'static str, u64)>,
    /// The number of requests that took at most this time. The last limit is [`Duration::MAX`].
    pub durations: Vec<(Duration, u64)>,
    /// The time of all requests together.
    pub total: Duration,
}

/// What a request does.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Kind {
    Get,
    Put,
    Update,
    Delete,
    Query,
    Scan,
    Search,
    ReadStream,
    TransactGet,
    TransactWrite,
    /// It has failed outside an operation on items, for example for its signature or its JSON.
    Refused,
}

impl Kind {
    const NAMES: [&str; 11] = [
        "get",
        "put",
        "update",
        "delete",
        "query",
        "scan",
        "search",
        "read_stream",
        "transact_get",
        "transact_write",
        "refused",
    ];

    pub(crate) fn of_page(scan: &Scan) -> Self {
        match scan.partition {
            Some(_) => Self::Query,
            None => Self::Scan,
        }
    }

    pub(crate) fn of(action: &Action) -> Self {
        match action {
            Action::Put(_) => Self::Put,
            Action::Delete => Self::Delete,
            Action::Update(_) | Action::Keep => Self::Update,
        }
    }
}

/// The outcomes after those of [`Reason`].
const OK: usize = Reason::ALL.len();
const CANCELLED: usize = OK + 1;

/// The upper limits of the histogram in microseconds.
const LIMITS: [u64; 15] = [
    100, 250, 500, 1_000, 2_500, 5_000, 10_000, 25_000, 50_000, 100_000, 250_000, 500_000,
    1_000_000, 2_500_000, 5_000_000,
];

/// One for each limit, and one for slower requests.
pub(crate) const BUCKETS: usize = LIMITS.len() + 1;

pub(crate) fn bucket_of(micros: u64) -> usize {
    LIMITS.partition_point(|limit| *limit < micros)
}

/// The number of requests up to each limit.
pub(crate) fn cumulative(buckets: [u64; BUCKETS]) -> Vec<(Duration, u64)> {
    let limits = LIMITS.into_iter().map(Duration::from_micros);
    let sums = buckets.into_iter().scan(0, |sum, count| {
        *sum += count;
        Some(*sum)
    });
    limits.chain([Duration::MAX]).zip(sums).collect()
}

/// Counts the requests of clients. An attempt that the router itself repeats for a client of
/// DynamoDB's protocol counts as another request.
#[derive(Debug, Default)]
pub(crate) struct Requests([Counters; Kind::NAMES.len()]);

#[derive(Debug, Default)]
struct Counters {
    outcomes: [AtomicU64; CANCELLED + 1],
    durations: [AtomicU64; BUCKETS],
    total_micros: AtomicU64,
}

/// A request in progress. If it is dropped before [`end`](Self::end), its client no longer waits.
pub(crate) struct InProgress<'a> {
    counters: &'a Counters,
    begun: Instant,
    ended: Option<Instant>,
    outcome: usize,
}

impl Requests {
    pub(crate) fn begin(&self, kind: Kind) -> InProgress<'_> {
        self.begin_at(kind, Instant::now())
    }

    pub(crate) fn begin_at(&self, kind: Kind, begun: Instant) -> InProgress<'_> {
        InProgress {
            counters: &self.0[kind as usize],
            begun,
            ended: None,
            outcome: CANCELLED,
        }
    }

    pub(crate) fn show(&self) -> Vec<RequestMetrics> {
        let counters = Kind::NAMES.into_iter().zip(&self.0);
        let shown = counters.map(|(operation, counters)| counters.show(operation));
        shown.collect()
    }
}

impl Counters {
    fn count(&self, outcome: usize, micros: u64) {
        self.outcomes[outcome].fetch_add(1, Ordering::Relaxed);
        self.durations[bucket_of(micros)].fetch_add(1, Ordering::Relaxed);
        self.total_micros.fetch_add(micros, Ordering::Relaxed);
    }

    fn show(&self, operation: &'static str) -> RequestMetrics {
        let reasons = Reason::ALL.iter().map(|reason| reason.as_str());
        let outcomes = reasons.chain(["ok", "cancelled"]).zip(&self.outcomes);
        let buckets = self.durations.each_ref();
        RequestMetrics {
            operation,
            outcomes: outcomes
                .map(|(outcome, count)| (outcome, count.load(Ordering::Relaxed)))
                .collect(),
            durations: cumulative(buckets.map(|count| count.load(Ordering::Relaxed))),
            total: Duration::from_micros(self.total_micros.load(Ordering::Relaxed)),
        }
    }
}

impl InProgress<'_> {
    /// Counts the request. `failure` is `None` if it has succeeded.
    pub(crate) fn end(mut self, failure: Option<Reason>) {
        self.outcome = failure.map_or(OK, |reason| reason as usize);
    }

    pub(crate) fn end_at(mut self, failure: Option<Reason>, now: Instant) {
        self.ended = Some(now);
        self.end(failure);
    }
}

impl Drop for InProgress<'_> {
    fn drop(&mut self) {
        let micros = (self.ended.unwrap_or_else(Instant::now) - self.begun).as_micros() as u64;
        self.counters.count(self.outcome, micros);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The outcomes that occurred.
    fn outcomes(shown: &RequestMetrics) -> Vec<(&'static str, u64)> {
        let outcomes = shown.outcomes.iter().copied();
        outcomes.filter(|(_, count)| *count > 0).collect()
    }

    #[test]
    fn requests_are_counted_by_operation_and_outcome() {
        let requests = Requests::default();
        requests.begin(Kind::Get).end(None);
        requests.begin(Kind::Get).end(Some(Reason::NoQuorum));
        drop(requests.begin(Kind::Get));
        let shown = requests.show();
        assert_eq!(shown[0].operation, "get");
        let expected = [("NO_QUORUM", 1), ("ok", 1), ("cancelled", 1)];
        assert_eq!(outcomes(&shown[0]), expected);
        assert!(shown[1..].iter().all(|other| outcomes(other).is_empty()));
    }

    #[test]
    fn durations_are_counted_up_to_each_limit() {
        let counters = Counters::default();
        for micros in [100, 101, 1_000, 9_000_000] {
            counters.count(OK, micros);
        }
        let shown = counters.show("get");
        let counts: Vec<_> = shown.durations.iter().map(|(_, count)| *count).collect();
        assert_eq!(counts, [1, 2, 2, 3, 3, 3, 3, 3, 3, 3, 3, 3, 3, 3, 3, 4]);
        assert_eq!(shown.durations[3].0, Duration::from_millis(1));
        assert_eq!(shown.total, Duration::from_micros(9_001_201));
    }

    #[test]
    fn every_reason_has_its_place() {
        for (place, &reason) in Reason::ALL.iter().enumerate() {
            assert_eq!(reason as usize, place);
        }
    }
}
