//! The order of a queue whose clients are leaving.
//!
//! A queue can grow until its wait is as long as the clients' timeout. In the order of arrival,
//! each request then begins just before its client gives up, and no answer is of use. So such a
//! queue serves the newest request first, whose client still has time. This is *adaptive LIFO*. A
//! *departure*, a client that gives up, switches it on.
//!
//! For example, a client gives up after 10 periods, which is a second. The next 16 requests then
//! come from the newest end of the queue, and each further departure adds 16. The queue returns to
//! the order of arrival when those are used up, or a second after the last departure.
//!
//! Two kinds of requests go before the newest:
//!
//! * A request that has waited clearly longer than the clients that left. Its client has a longer
//!   timeout. In the example, that takes more than 13 periods.
//! * A request that has begun, such as a batch. It needs its other turns too.
//!
//! All times are numbers of [periods](super::queues::PERIOD).

use std::collections::VecDeque;

use super::{Cost, Waiter};

/// A departure counts for this long.
const KEPT_PERIODS: u64 = 10;
/// Each departure lets so many requests overtake. So a few departures hardly delay the others.
const OVERTAKERS: u64 = 16;
/// So many of the newest requests are searched for one that has begun.
const SEARCHED: usize = 256;

/// A request in a queue.
pub(super) struct Queued<W> {
    /// What it will occupy in the window.
    pub(super) cost: Cost,
    /// When it has joined the queue.
    pub(super) joined: u64,
    /// The task to wake.
    pub(super) waiter: W,
}

/// The clients that have recently left a queue.
#[derive(Default)]
pub(super) struct Departures {
    /// When a client has last left.
    last: Option<u64>,
    /// When a client has last left for certain. A client that is gone at the end of its request
    /// may only have half-closed.
    last_certain: Option<u64>,
    /// How many more requests may overtake.
    overtakers: u64,
    /// The longest time that one of these clients has waited. It estimates their timeout.
    longest_wait: u64,
    /// When the client with that wait has left.
    longest_at: u64,
}

impl Departures {
    /// Notes that a client has given up a request that was queued at `joined`.
    pub(super) fn add(&mut self, joined: u64, now: u64, is_certain: bool) {
        if !self.are_recent(now) {
            self.overtakers = 0;
        }
        self.overtakers += OVERTAKERS;
        self.last = Some(now);
        if is_certain {
            self.last_certain = Some(now);
        }
        let waited = now - joined;
        if waited >= self.longest_wait || now - self.longest_at > KEPT_PERIODS {
            self.longest_wait = waited;
            self.longest_at = now;
        }
    }

    /// Whether the queue serves the newest request first.
    pub(super) fn are_recent(&self, now: u64) -> bool {
        self.overtakers > 0 && self.last.is_some_and(|it| now - it <= KEPT_PERIODS)
    }

    /// Whether, in addition, one of the recent departures was certain.
    pub(super) fn are_certain(&self, now: u64) -> bool {
        self.are_recent(now) && self.last_certain.is_some_and(|it| now - it <= KEPT_PERIODS)
    }

    /// Takes the next of these requests, which are in the order of arrival. It may have left.
    pub(super) fn take_next<W: Waiter>(
        &mut self,
        requests: &mut VecDeque<Queued<W>>,
        now: u64,
    ) -> Option<Queued<W>> {
        let oldest = requests.front()?;
        // Timeouts vary, and times are rounded to periods.
        let margin = self.longest_wait / 4 + 1;
        let is_patient = now - oldest.joined > self.longest_wait + margin;
        if !self.are_recent(now) || is_patient || oldest.waiter.has_left() {
            return requests.pop_front();
        }
        let first_searched = requests.len().saturating_sub(SEARCHED);
        let mut newest = requests.iter().enumerate().skip(first_searched);
        if let Some((position, _)) = newest.find(|(_, it)| it.waiter.has_begun()) {
            return requests.remove(position);
        }
        self.overtakers -= 1;
        requests.pop_back()
    }
}
