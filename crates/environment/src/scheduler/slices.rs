//! Paces the steps of background work.
//!
//! Background work has a *share*: the average number of its steps that run. Below one, a rest follows
//! each step.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use tokio::time::Instant;

use super::Waiter;

/// The share of one step that runs all the time.
pub(super) const WHOLE: u32 = 1000;
/// An older step waits for something, and no longer counts.
const LAPSE: Duration = Duration::from_millis(250);
const LONGEST_REST: Duration = Duration::from_millis(100);
/// After a break, work needs no rest for this long. So small jobs end at once.
const CREDIT: Duration = Duration::from_millis(500);
/// If both wait, repair does this many steps for each one of other work.
const REPAIRS_FIRST: u32 = 7;

/// How urgent background work is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Priority {
    /// It brings back a replica. It goes first, and never rests.
    Repair,
    Normal,
}

/// See the [module](self).
pub(super) struct Slices<W> {
    /// `None` without clients. Then `most_steps` run, so that a client that arrives finds short queues.
    pub(super) share: Option<u32>,
    most_steps: usize,
    repairs: VecDeque<W>,
    others: VecDeque<W>,
    repairs_in_a_row: u32,
    running: BTreeMap<u64, (Priority, Instant)>,
    next_number: u64,
    /// The end of all steps and rests so far. It may be [`CREDIT`] ahead.
    spent_until: Option<Instant>,
}

impl<W: Waiter> Slices<W> {
    pub(super) fn new(most_steps: usize) -> Self {
        Self {
            share: None,
            most_steps,
            repairs: VecDeque::new(),
            others: VecDeque::new(),
            repairs_in_a_row: 0,
            running: BTreeMap::new(),
            next_number: 0,
            spent_until: None,
        }
    }

    pub(super) fn join(&mut self, priority: Priority, waiter: W) {
        match priority {
            Priority::Repair => self.repairs.push_back(waiter),
            Priority::Normal => self.others.push_back(waiter),
        }
    }

    /// Returns the steps that may run now, each with its number.
    pub(super) fn release(&mut self, now: Instant) -> Vec<(W, u64)> {
        self.running.retain(|_, (_, begun)| now < *begun + LAPSE);
        let (most, rests) = match self.share {
            None => (self.most_steps, false),
            Some(_) if mutant!(BackgroundStarves) => (0, true),
            Some(share) => (
                share.div_ceil(WHOLE) as usize,
                self.spent_until.is_some_and(|end| end > now + CREDIT),
            ),
        };
        let mut released = Vec::new();
        while self.running.len() < most
            && let Some((priority, waiter)) = self.next(rests)
        {
            if !waiter.has_left() {
                self.next_number += 1;
                self.running.insert(self.next_number, (priority, now));
                released.push((waiter, self.next_number));
            }
        }
        released
    }

    fn next(&mut self, rests: bool) -> Option<(Priority, W)> {
        if !rests
            && (self.repairs.is_empty() || self.repairs_in_a_row >= REPAIRS_FIRST)
            && let Some(waiter) = self.others.pop_front()
        {
            self.repairs_in_a_row = 0;
            return Some((Priority::Normal, waiter));
        }
        let waiter = self.repairs.pop_front()?;
        self.repairs_in_a_row = REPAIRS_FIRST.min(self.repairs_in_a_row + 1);
        Some((Priority::Repair, waiter))
    }

    pub(super) fn finish(&mut self, number: u64, now: Instant) {
        if let Some((Priority::Normal, begun)) = self.running.remove(&number)
            && let Some(share @ 1..WHOLE) = self.share
        {
            let took = now - begun;
            let rest = LONGEST_REST.min(took * (WHOLE - share) / share);
            let end = self.spent_until.map_or(begun, |end| end.max(begun)) + took + rest;
            self.spent_until = Some(end.min(now + CREDIT + LONGEST_REST));
        }
    }

    pub(super) fn is_active(&self) -> bool {
        !self.running.is_empty() || self.has_waiters()
    }

    pub(super) fn has_waiters(&self) -> bool {
        !(self.repairs.is_empty() && self.others.is_empty())
    }
}
