//! Logs slow requests for items: how much they read, and where their time went. It never sees an
//! item or its key.

use std::sync::Arc;
use std::time::Duration;

use locks::Mutex;
use model::{IndexSource, TableId};
use tokio::time::Instant;
use tracing::warn;

use super::ItemCounts;
use crate::core::access::tenants::Tenant;
use crate::core::directory::TableEntry;

const LINES_PER_SECOND: u32 = 5;

/// The text of the header `x-amzn-requestid`.
pub(crate) type HttpRequestId = [u8; 52];

/// Decides which requests a router logs as slow.
#[derive(Debug)]
pub struct SlowLog {
    threshold: Duration,
    rate: Mutex<Rate>,
}

#[derive(Debug, Default)]
struct Rate {
    second_ends: Option<Instant>,
    lines: u32,
    skipped: u64,
}

impl SlowLog {
    /// Logs requests that take at least this long.
    pub fn new(threshold: Duration) -> Arc<Self> {
        let rate = Mutex::default();
        Arc::new(Self { threshold, rate })
    }

    /// If a request gets a line: how many slow ones got none since the last line.
    fn admit(&self, took: Duration, now: Instant) -> Option<u64> {
        if took < self.threshold {
            return None;
        }
        let mut rate = self.rate.lock();
        if rate.second_ends.is_none_or(|end| now >= end) {
            (rate.second_ends, rate.lines) = (Some(now + Duration::from_secs(1)), 0);
        }
        if rate.lines == LINES_PER_SECOND {
            rate.skipped += 1;
            return None;
        }
        rate.lines += 1;
        Some(std::mem::take(&mut rate.skipped))
    }
}

/// An index that a request reads. It keeps its table's record, so only a slow request looks for
/// the name.
#[derive(Clone)]
pub(crate) struct IndexRef {
    pub(crate) owner: Arc<TableEntry>,
    /// The table that has the entries.
    pub(crate) entries: TableId,
    /// Where in that table they are.
    pub(crate) source: IndexSource,
}

impl IndexRef {
    fn name(&self) -> Option<&str> {
        let features = &self.owner.value.features;
        Some(features.index_at(self.entries, self.source)?.name.as_str())
    }
}

/// An operation on the database that has ended.
#[derive(Clone, Copy)]
pub(crate) struct Step<'a> {
    pub(crate) begun: Instant,
    pub(crate) ended: Instant,
    pub(crate) is_ok: bool,
    pub(crate) index: Option<&'a IndexRef>,
    /// Only for a get, a page or a search that the shards have answered.
    pub(crate) items: Option<ItemCounts>,
}

/// The times of one request. Its *steps* are its operations on the database, which may overlap.
pub(crate) struct Trace {
    log: Arc<SlowLog>,
    arrived: Instant,
    /// Only DynamoDB's protocol has one.
    pub(crate) request_id: Option<HttpRequestId>,
    steps: Mutex<Steps>,
}

#[derive(Default)]
struct Steps {
    count: u32,
    failed: u32,
    /// From the start of the first one to the end of the last one.
    span: Option<(Instant, Instant)>,
    sum: Duration,
    /// The part of the sum that they waited for their turn.
    queued: Duration,
    longest: Duration,
    /// Of the longest one. `None` if there is no such table.
    table: Option<Arc<str>>,
    /// Of the longest one too.
    index: Option<IndexRef>,
    /// The sum of those that have counts.
    items: Option<ItemCounts>,
}

impl Trace {
    pub(crate) fn new(log: &Arc<SlowLog>, arrived: Instant) -> Self {
        Self {
            log: Arc::clone(log),
            arrived,
            request_id: None,
            steps: Mutex::default(),
        }
    }

    pub(crate) fn queued(&self, wait: Duration) {
        self.steps.lock().queued += wait;
    }

    pub(crate) fn step(&self, table: impl FnOnce() -> Option<Arc<str>>, step: Step<'_>) {
        let Step { begun, ended, .. } = step;
        let mut steps = self.steps.lock();
        let (first, last) = steps.span.unwrap_or((begun, ended));
        let took = ended - begun;
        steps.span = Some((first.min(begun), last.max(ended)));
        steps.count += 1;
        steps.failed += u32::from(!step.is_ok);
        steps.sum += took;
        if let Some(items) = step.items {
            *steps.items.get_or_insert_default() += items;
        }
        if took >= steps.longest {
            steps.longest = took;
            steps.table = table();
            steps.index = step.index.cloned();
        }
    }

    /// Logs the request if it was slow.
    pub(crate) fn end(&self, operation: &str, access_key: Option<&str>, tenant: Option<&Tenant>) {
        let (steps, now) = (self.steps.lock(), Instant::now());
        let Some((first, last)) = steps.span else {
            return;
        };
        let Some(skipped) = self.log.admit(now - self.arrived, now) else {
            return;
        };
        let (queue, shards) = steps.divide(last - first);
        let millis = |time: Duration| time.as_micros() as f64 / 1000.0;
        let request_id = self.request_id.as_ref();
        warn!(
            operation,
            table = steps.table.as_deref(),
            index = steps.index.as_ref().and_then(IndexRef::name),
            access_key,
            tenant = tenant.map(Tenant::value),
            total_ms = millis(now - self.arrived),
            request_ms = millis(first - self.arrived),
            queue_ms = millis(queue),
            shards_ms = millis(shards),
            response_ms = millis(now - last),
            steps = steps.count,
            failed = steps.failed,
            scanned_items = steps.items.map(|it| it.scanned),
            returned_items = steps.items.map(|it| it.returned),
            skipped,
            request_id = request_id.and_then(|id| str::from_utf8(id).ok()),
            "slow request"
        );
    }
}

impl Steps {
    /// Divides their span between the queue and the shards, as their sum is divided.
    fn divide(&self, span: Duration) -> (Duration, Duration) {
        let queue = span.as_nanos() * self.queued.as_nanos() / self.sum.as_nanos().max(1);
        let queue = Duration::from_nanos(queue as u64).min(span);
        (queue, span.saturating_sub(queue))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    #[test]
    fn few_slow_requests_get_a_line_and_the_next_line_counts_the_rest() {
        let (log, now) = (SlowLog::new(SECOND), Instant::now());
        assert_eq!(log.admit(SECOND / 2, now), None);
        let lines = (0..100).filter_map(|_| log.admit(SECOND, now));
        assert_eq!(lines.collect::<Vec<_>>(), [0; 5]);
        assert_eq!(log.admit(SECOND, now + SECOND), Some(95));
        assert_eq!(log.admit(SECOND, now + SECOND), Some(0));
    }

    #[test]
    fn steps_that_overlap_share_their_time_and_add_up_their_items() {
        let begun = Instant::now();
        let trace = Trace::new(&SlowLog::new(SECOND), begun);
        for (table, seconds) in [("quick", 4), ("slow", 8)] {
            trace.queued(SECOND * seconds / 4);
            let step = Step {
                begun,
                ended: begun + SECOND * seconds,
                is_ok: true,
                index: None,
                items: Some(ItemCounts {
                    scanned: seconds.into(),
                    returned: 1,
                }),
            };
            trace.step(|| Some(table.into()), step);
        }
        let steps = trace.steps.lock();
        let (first, last) = steps.span.unwrap();
        assert_eq!(steps.divide(last - first), (SECOND * 2, SECOND * 6));
        assert_eq!(steps.table.as_deref(), Some("slow"));
        let items = steps.items.unwrap();
        assert_eq!((items.scanned, items.returned), (12, 2));
    }
}
