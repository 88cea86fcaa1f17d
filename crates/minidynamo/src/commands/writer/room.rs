//! How many lines may be on their way, and when the next one may start.

use std::time::Duration;

use dynamodb::replace::batch::MAX_ENTRIES;
use tokio::time::{Instant, sleep_until};

use super::Direction;
use super::call::Call;
use super::progress::{Caution, Course};
use super::reread::BATCH_LINES;

/// While the routers take batches. So each shard gets several items at once.
const MAX_CALLS_IN_BATCHES: usize = 16 * MAX_ENTRIES;
const MAX_SINGLE_CALLS: usize = 128;
/// The writes whose outcome no later look at their items can tell: inserts, and those of a statement
/// that reads what it sets. A kill can leave this many lines uncertain.
const MAX_UNCERTAIN: usize = 128;
/// The finished lines whose items are being read. The items may have grown to any size.
const MAX_READS: usize = 2 * BATCH_LINES;
/// No call starts while the running ones have this much JSON.
const MAX_BYTES: usize = 4 << 20;
/// `--rate` catches up with a delay up to this one, because timers are coarse.
const MAX_BACKLOG: Duration = Duration::from_millis(20);

/// See the [module](self).
pub(super) struct Room {
    direction: Direction,
    caution: Caution,
    /// The routers are known to take batches.
    pub(super) has_batches: bool,
    calls: usize,
    /// Those of the calls that create an item.
    inserts: usize,
    /// The calls that only read. `--rate` does not count them.
    reads: usize,
    bytes: usize,
    /// The time between two calls.
    gap: Duration,
    next_start: Instant,
}

impl Room {
    pub(super) fn new(direction: Direction, caution: Caution, rate: Option<u32>) -> Self {
        Self {
            direction,
            caution,
            has_batches: false,
            calls: 0,
            inserts: 0,
            reads: 0,
            bytes: 0,
            gap: rate.map_or(Duration::ZERO, |rate| Duration::from_secs(1) / rate),
            next_start: Instant::now(),
        }
    }

    fn is_full(&self) -> bool {
        let max_calls = match self.caution {
            Caution::AtMostOnce => MAX_UNCERTAIN,
            _ if self.has_batches => MAX_CALLS_IN_BATCHES,
            _ => MAX_SINGLE_CALLS,
        };
        self.calls >= max_calls
            || self.inserts >= MAX_UNCERTAIN
            || self.reads >= MAX_READS
            || self.bytes >= MAX_BYTES
    }

    pub(super) fn is_free(&self) -> bool {
        !self.is_full() && self.next_start <= Instant::now()
    }

    /// Never ends if a call must end first.
    pub(super) async fn until_free(&self) {
        if self.is_full() {
            std::future::pending::<()>().await;
        }
        if !self.is_free() {
            sleep_until(self.next_start).await;
        }
    }

    pub(super) fn take(&mut self, call: &Call) {
        self.bytes += call.text.len();
        if call.course == Course::Reread {
            self.reads += 1;
            return;
        }
        let lost = self.next_start.elapsed().saturating_sub(MAX_BACKLOG);
        self.next_start += lost + self.gap;
        self.calls += 1;
        self.inserts += usize::from(call.change.inserts(self.direction));
    }

    pub(super) fn release(&mut self, call: &Call) {
        self.bytes -= call.text.len();
        if call.course == Course::Reread {
            self.reads -= 1;
            return;
        }
        self.calls -= 1;
        self.inserts -= usize::from(call.change.inserts(self.direction));
    }
}
