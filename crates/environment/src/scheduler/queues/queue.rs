//! The queue of one flow, and how it forms a wave.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use super::Cost;
use crate::scheduler::Waiter;
use crate::scheduler::departures::{Departures, Queued};

/// A flood still counts for this many periods after its end.
pub(super) const FLOOD_PERIODS: u64 = 3;

/// A request in a wave.
pub(super) struct Member<W> {
    /// Its estimated cost.
    pub(super) cost: u64,
    /// The task to wake.
    pub(super) waiter: W,
}

/// What each flood may have spent.
#[derive(Default, Clone, Copy)]
pub(super) struct Allowance {
    /// The sum for all ticks so far.
    pub(super) total: u64,
    /// The part of the last tick. `None`: no limit.
    pub(super) last: Option<u64>,
}

/// The waiting requests of one flow, and what the flow has used.
pub(super) struct Queue<W> {
    /// The requests for each place, in the order of arrival. The places take turns.
    waiting: BTreeMap<u64, VecDeque<Queued<W>>>,
    /// While clients are leaving, the other parts of the batches in the last waves. They go first.
    begun: VecDeque<Queued<W>>,
    /// The clients that have recently given up.
    pub(super) departures: Departures,
    /// The next wave begins at the first place from this one on.
    next_place: u64,
    /// The number of requests in `waiting` and `begun`.
    pub(super) length: usize,
    /// The estimated cost of its running requests, however old they are.
    pub(super) under_way: u64,
    /// The moving average of the real cost of a request. `None` until one has ended.
    pub(super) usual: Option<u64>,
    /// The virtual time at which its last wave ends.
    pub(super) served_until: u64,
    /// What its waves have cost beyond the estimate. The next wave adds it to the virtual time.
    pub(super) debt: u64,
    /// How much of [`Allowance::total`] it has used or let expire.
    spent: u64,
    /// The cost of this period's requests.
    pub(super) asked: u64,
    /// The period of its last request.
    pub(super) used: u64,
    /// The last period in which it asked for as much as a flood.
    pub(super) flooded: Option<u64>,
    /// It is no light client up to this period.
    pub(super) suspect_until: u64,
    /// Until this period, its old requests are known to succeed in the end.
    pub(super) slow_until: Option<u64>,
}

impl<W: Waiter> Queue<W> {
    pub(super) fn new(period: u64) -> Self {
        Self {
            waiting: BTreeMap::new(),
            begun: VecDeque::new(),
            departures: Departures::default(),
            next_place: 0,
            length: 0,
            under_way: 0,
            usual: None,
            served_until: 0,
            debt: 0,
            spent: 0,
            asked: 0,
            used: period,
            flooded: None,
            suspect_until: period,
            slow_until: None,
        }
    }

    pub(super) fn estimate(&self, cost: Cost) -> u64 {
        match cost {
            Cost::Known(cost) => cost,
            Cost::Usual(first) => self.usual.unwrap_or(first),
        }
    }

    pub(super) fn is_flood(&self, period: u64) -> bool {
        self.flooded.is_some_and(|at| period - at <= FLOOD_PERIODS)
    }

    pub(super) fn is_light(&self, period: u64) -> bool {
        period > self.suspect_until
    }

    /// Whether it has spent its allowance, and must wait for a later tick.
    pub(super) fn rests(&self, allowance: Allowance) -> bool {
        allowance.last.is_some() && self.spent >= allowance.total
    }

    /// Whether more requests would only wait in data nodes until their clients leave. Old requests
    /// are not counted in the window, so it does not prevent that.
    pub(super) fn is_backed_up(&self, room: u64, period: u64) -> bool {
        let is_slow = self.slow_until.is_some_and(|until| period < until);
        is_slow && self.under_way >= room && self.departures.are_recent(period)
    }

    /// Whether no waiting request costs more than this.
    pub(super) fn all_cost_at_most(&self, most: u64) -> bool {
        let mut requests = self.waiting.values().flatten().chain(&self.begun);
        requests.all(|it| self.estimate(it.cost) <= most)
    }

    /// Adds a request behind the others of its place.
    pub(super) fn push(&mut self, place: u64, request: Queued<W>) {
        self.length += 1;
        self.waiting.entry(place).or_default().push_back(request);
    }

    /// Counts requests that begin.
    pub(super) fn begin(&mut self, cost: u64, allowance: Allowance, period: u64) {
        self.under_way += cost;
        if let Some(last) = allowance.last
            && self.is_flood(period)
        {
            // It can save up for two ticks.
            let expired = allowance.total.saturating_sub(2 * last);
            self.spent = self.spent.max(expired) + cost;
        }
    }

    /// Takes the requests of the next place, and of further ones while the wave is small.
    pub(super) fn take_wave(&mut self, size: u64, period: u64) -> Vec<Member<W>> {
        let mut wave = Vec::new();
        let mut total = 0;
        while total < size
            && let Some(part) = self.begun.pop_front()
        {
            total += self.add_to(&mut wave, part);
        }
        let first_new = wave.len();
        while total <= size / 2 {
            // After the highest place, the lowest one is next.
            let places = self.waiting.range(self.next_place..).chain(&self.waiting);
            let Some(place) = places.map(|(place, _)| *place).next() else {
                break;
            };
            self.next_place = place.wrapping_add(1);
            let mut requests = self.waiting.remove(&place).unwrap_or_default();
            while total < size
                && let Some(request) = self.departures.take_next(&mut requests, period)
            {
                total += self.add_to(&mut wave, request);
            }
            if !requests.is_empty() {
                self.waiting.insert(place, requests);
            }
        }
        if self.departures.are_recent(period) {
            let new_members = wave[first_new..].iter();
            let batches: BTreeSet<_> = new_members.filter_map(|it| it.waiter.batch()).collect();
            self.gather(&batches);
        }
        wave
    }

    /// Adds a request to the wave, unless it has left. Returns the cost that it adds.
    fn add_to(&mut self, wave: &mut Vec<Member<W>>, request: Queued<W>) -> u64 {
        self.length -= 1;
        if request.waiter.has_left() {
            return 0;
        }
        let cost = self.estimate(request.cost);
        request.waiter.begin();
        wave.push(Member {
            cost,
            waiter: request.waiter,
        });
        cost
    }

    /// Lets these batches end before further ones begin. Otherwise their parts would pile up at the
    /// busiest place. Also forgets requests that have left, which keeps the next search short.
    fn gather(&mut self, batches: &BTreeSet<usize>) {
        if batches.is_empty() {
            return;
        }
        self.waiting.retain(|_, requests| {
            for request in std::mem::take(requests) {
                if request.waiter.has_left() {
                    self.length -= 1;
                } else if request
                    .waiter
                    .batch()
                    .is_some_and(|it| batches.contains(&it))
                {
                    self.begun.push_back(request);
                } else {
                    requests.push_back(request);
                }
            }
            !requests.is_empty()
        });
    }
}
