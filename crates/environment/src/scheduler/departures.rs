//! The order of a queue whose clients are leaving.
//!
//! In the order of arrival, each request would begin just before its client gives up, and no answer
//! would be of use. So such a queue serves the newest first, with two exceptions:
//!
//! * A request that has waited clearly longer than those who left has a patient client.
//! * A request that has begun, such as a batch, needs its other turns too.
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
    pub(super) cost: Cost,
    pub(super) joined: u64,
    pub(super) waiter: W,
}

/// The clients that have recently left a queue.
#[derive(Default)]
pub(super) struct Departures {
    last: u64,
    /// When a client has last left for certain. One that is gone at the end of its request may
    /// only have half-closed.
    last_certain: Option<u64>,
    /// How many more requests may overtake.
    overtakers: u64,
    longest_wait: u64,
    /// When the client with that wait has left.
    longest_at: u64,
}

impl Departures {
    pub(super) fn add(&mut self, joined: u64, now: u64, is_certain: bool) {
        if !self.are_recent(now) {
            self.overtakers = 0;
        }
        self.overtakers += OVERTAKERS;
        self.last = now;
        self.last_certain = is_certain.then_some(now).or(self.last_certain);
        if now - joined >= self.longest_wait || now - self.longest_at > KEPT_PERIODS {
            (self.longest_wait, self.longest_at) = (now - joined, now);
        }
    }

    pub(super) fn are_recent(&self, now: u64) -> bool {
        self.overtakers > 0 && now - self.last <= KEPT_PERIODS
    }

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
        let is_patient = now - oldest.joined > self.longest_wait + self.longest_wait / 4 + 1;
        if !self.are_recent(now) || is_patient || oldest.waiter.has_left() {
            return requests.pop_front();
        }
        let mut newest = requests
            .iter()
            .enumerate()
            .skip(requests.len().saturating_sub(SEARCHED));
        if let Some((position, _)) = newest.find(|(_, it)| it.waiter.has_begun()) {
            return requests.remove(position);
        }
        self.overtakers -= 1;
        requests.pop_back()
    }
}
