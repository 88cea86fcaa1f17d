//! The last hour of the charts.
//!
//! A task reads the routers' counters at a fixed interval, and keeps what happened in between. So
//! the page can show an outage from a time when it was closed. The history has a fixed number of
//! points, and ends with the process.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Weak};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use api::Reason;
use locks::Mutex;
use router::RequestMetrics;
use serde::Serialize;
use tokio::time::{Instant, sleep};
use watchdog::tasks::spawn_loop;

const INTERVAL: Duration = Duration::from_secs(2);
const MOST_POINTS: usize = 3600 / INTERVAL.as_secs() as usize;

const WRITES: [&str; 4] = ["put", "update", "delete", "transact_write"];

/// Whether a client has caused the outcome.
fn is_refusal(outcome: &str) -> bool {
    outcome == "cancelled" || Reason::from_name(outcome).is_some_and(Reason::is_refusal)
}

/// What happened in one interval. Rates are a second, and percentiles in milliseconds.
#[derive(Debug, Clone, Copy, PartialEq, Serialize)]
pub(super) struct Point {
    /// The interval's end, in milliseconds since the Unix epoch.
    time: u64,
    reads: f64,
    writes: f64,
    failed: f64,
    refused: f64,
    p50: Option<f64>,
    p99: Option<f64>,
}

/// The counters at one moment.
#[derive(Default)]
struct Reading {
    /// Since the Unix epoch.
    time: Duration,
    reads: u64,
    writes: u64,
    failed: u64,
    refused: u64,
    /// The number of requests that took at most this time.
    durations: BTreeMap<Duration, u64>,
}

impl Reading {
    fn new(time: Duration, requests: &[RequestMetrics]) -> Self {
        let mut sum = Self {
            time,
            ..Self::default()
        };
        for request in requests {
            for &(outcome, count) in &request.outcomes {
                if WRITES.contains(&request.operation) {
                    sum.writes += count;
                } else if request.operation != "refused" {
                    sum.reads += count;
                }
                if is_refusal(outcome) {
                    sum.refused += count;
                } else if outcome != "ok" {
                    sum.failed += count;
                }
            }
            for &(limit, count) in &request.durations {
                *sum.durations.entry(limit).or_default() += count;
            }
        }
        sum
    }

    fn since(&self, earlier: &Self) -> Point {
        let seconds = self.time.saturating_sub(earlier.time).as_secs_f64();
        let rate = |now: u64, before: u64| now.saturating_sub(before) as f64 / seconds;
        let added = |(&limit, &count): (&Duration, &u64)| {
            let before = earlier.durations.get(&limit).copied().unwrap_or_default();
            (limit, count.saturating_sub(before) as f64)
        };
        let buckets: Vec<_> = self.durations.iter().map(added).collect();
        Point {
            time: u64::try_from(self.time.as_millis()).unwrap_or(u64::MAX),
            reads: rate(self.reads, earlier.reads),
            writes: rate(self.writes, earlier.writes),
            failed: rate(self.failed, earlier.failed),
            refused: rate(self.refused, earlier.refused),
            p50: percentile(&buckets, 0.5),
            p99: percentile(&buckets, 0.99),
        }
    }
}

/// Interpolates within a bucket, as Prometheus does. `buckets` has rising limits, each with the
/// number of requests up to it.
fn percentile(buckets: &[(Duration, f64)], share: f64) -> Option<f64> {
    let rank = share * buckets.last().filter(|(_, all)| *all > 0.0)?.1;
    let (mut low, mut below) = (0.0, 0.0);
    for &(limit, up_to) in buckets.iter().filter(|(limit, _)| *limit != Duration::MAX) {
        let high = limit.as_secs_f64() * 1000.0;
        if up_to >= rank {
            return Some(low + (high - low) * (rank - below) / (up_to - below));
        }
        (low, below) = (high, up_to);
    }
    Some(low)
}

/// See the [module](self).
#[derive(Default)]
pub(super) struct History(Mutex<VecDeque<Point>>);

impl History {
    /// Records until the history is dropped.
    pub(super) fn start(
        read: impl Fn() -> Vec<RequestMetrics> + Clone + Send + 'static,
    ) -> Arc<Self> {
        let history = Arc::new(Self::default());
        let weak = Arc::downgrade(&history);
        spawn_loop("the console's charts", move || {
            Self::record(weak.clone(), read.clone())
        });
        history
    }

    async fn record(history: Weak<Self>, read: impl Fn() -> Vec<RequestMetrics>) {
        // The system's clock is read only once, because it can run backwards.
        let epoch = SystemTime::now().duration_since(UNIX_EPOCH);
        let (epoch, begun) = (epoch.unwrap_or_default(), Instant::now());
        let mut previous = Reading::new(epoch, &read());
        loop {
            sleep(INTERVAL).await;
            let Some(history) = history.upgrade() else {
                return;
            };
            let reading = Reading::new(epoch + begun.elapsed(), &read());
            history.add(reading.since(&previous));
            previous = reading;
        }
    }

    fn add(&self, point: Point) {
        let mut points = self.0.lock();
        if points.len() == MOST_POINTS {
            points.pop_front();
        }
        points.push_back(point);
    }

    /// The points after `time`. If that is later than the newest point, the page has it from an
    /// earlier process with another clock, and gets all points.
    pub(super) fn after(&self, time: u64) -> Vec<Point> {
        let points = self.0.lock();
        let is_foreign = points.back().is_some_and(|newest| newest.time < time);
        let wanted = points.iter().filter(|it| is_foreign || it.time > time);
        wanted.copied().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn requests(
        operation: &'static str,
        outcome: &'static str,
        counts: [u64; 3],
    ) -> RequestMetrics {
        let [fast, slow] = [500, 2000].map(Duration::from_millis);
        let limits = [fast, slow, Duration::MAX];
        RequestMetrics {
            operation,
            outcomes: vec![(outcome, counts[2])],
            durations: limits.into_iter().zip(counts).collect(),
            total: Duration::ZERO,
        }
    }

    #[test]
    fn a_point_has_the_rates_and_percentiles_of_its_interval() {
        let first = Reading::new(Duration::ZERO, &[requests("get", "ok", [10, 10, 10])]);
        let later = [
            requests("get", "ok", [30, 100, 100]),
            requests("put", "NO_QUORUM", [0, 0, 4]),
            requests("refused", "UNAUTHENTICATED", [0, 6, 6]),
        ];
        let second = Reading::new(Duration::from_secs(2), &later);
        let expected = Point {
            time: 2000,
            reads: 45.0,
            writes: 2.0,
            failed: 2.0,
            refused: 3.0,
            p50: Some(500.0 + 1500.0 * 30.0 / 76.0),
            // It is beyond the last limit.
            p99: Some(2000.0),
        };
        assert_eq!(second.since(&first), expected);
        let idle = Reading::new(Duration::from_secs(4), &later).since(&second);
        assert_eq!((idle.reads, idle.p50, idle.p99), (0.0, None, None));
    }

    #[tokio::test(start_paused = true)]
    async fn it_keeps_the_last_hour_and_gives_a_page_what_it_lacks() {
        let history = History::start(Vec::new);
        sleep(Duration::from_secs(4001)).await;
        let all = history.after(0);
        assert_eq!(all.len(), 1800);
        assert_eq!(all[1799].time - all[0].time, 3_598_000);
        assert_eq!(history.after(all[1797].time), all[1798..]);
        assert!(history.after(all[1799].time).is_empty());
        assert_eq!(history.after(u64::MAX), all);
    }
}
