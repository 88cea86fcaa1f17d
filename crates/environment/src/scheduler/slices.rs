//! Paces the steps of background work.
//!
//! Repairs, backups and similar jobs would take the cores that clients need. So they work in short
//! steps, and each step waits for a [`Slice`](super::Slice). This is *pacing*. Background work has
//! a *share*: the average number of its steps that run. Below one, a *rest* follows each step, so
//! the share is a duty cycle.
//!
//! For example, the share falls to an eighth on a full machine. A step of 10 ms is then followed by
//! a rest of 70 ms, so 12 or 13 steps run in a second. With a share of two, two steps run at once,
//! and none rests.
//!
//! Repair never rests, and goes before other work. The [policy](super::policy) sets the share.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use tokio::time::Instant;

use super::Waiter;

/// The share of one step that runs all the time.
pub(super) const WHOLE: u32 = 1000;
/// An older step waits for something, and no longer counts.
const LAPSE: Duration = Duration::from_millis(250);
/// A step that has waited for a disk or a network must not cause a long rest.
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
    /// All other background work.
    Normal,
}

/// A step that may begin.
pub(super) struct Step<W> {
    /// The task to wake.
    pub(super) waiter: W,
    /// Identifies the step in [`Slices::finish`].
    pub(super) number: u64,
}

/// A step that is next in its queue.
struct Next<W> {
    /// The queue that it comes from.
    priority: Priority,
    /// The task to wake.
    waiter: W,
}

/// A step that has begun.
struct Running {
    /// Decides whether a rest follows.
    priority: Priority,
    /// When it got its slice.
    begun: Instant,
}

/// See the [module](self).
pub(super) struct Slices<W> {
    /// The share, in units of which [`WHOLE`] make one step. `None` without clients.
    pub(super) share: Option<u32>,
    /// How many steps run without clients. The limit lets a client that arrives find short queues.
    most_steps: usize,
    /// The waiting steps of repair, in the order of arrival.
    repairs: VecDeque<W>,
    /// The other waiting steps, in the order of arrival.
    others: VecDeque<W>,
    /// The steps of repair since the last other step, up to [`REPAIRS_FIRST`].
    repairs_in_a_row: u32,
    /// The steps that count against the share, by their numbers.
    running: BTreeMap<u64, Running>,
    /// The number of the newest step.
    last_number: u64,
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
            last_number: 0,
            spent_until: None,
        }
    }

    pub(super) fn join(&mut self, priority: Priority, waiter: W) {
        match priority {
            Priority::Repair => self.repairs.push_back(waiter),
            Priority::Normal => self.others.push_back(waiter),
        }
    }

    /// Returns the steps that may run now.
    pub(super) fn release(&mut self, now: Instant) -> Vec<Step<W>> {
        self.running.retain(|_, step| now < step.begun + LAPSE);
        let most = match self.share {
            None => self.most_steps,
            Some(_) if mutant!(BackgroundStarves) => 0,
            Some(share) => share.div_ceil(WHOLE) as usize,
        };
        let is_credit_spent = self.spent_until.is_some_and(|end| end > now + CREDIT);
        let rests = self.share.is_some() && is_credit_spent;
        let mut released = Vec::new();
        while self.running.len() < most
            && let Some(Next { priority, waiter }) = self.next(rests)
        {
            if !waiter.has_left() {
                self.last_number += 1;
                let number = self.last_number;
                self.running.insert(
                    number,
                    Running {
                        priority,
                        begun: now,
                    },
                );
                released.push(Step { waiter, number });
            }
        }
        released
    }

    /// Takes the next waiting step. While other work `rests`, that can only be a repair.
    fn next(&mut self, rests: bool) -> Option<Next<W>> {
        let is_other_work_due = self.repairs.is_empty() || self.repairs_in_a_row >= REPAIRS_FIRST;
        if !rests
            && is_other_work_due
            && let Some(waiter) = self.others.pop_front()
        {
            self.repairs_in_a_row = 0;
            return Some(Next {
                priority: Priority::Normal,
                waiter,
            });
        }
        let waiter = self.repairs.pop_front()?;
        self.repairs_in_a_row = REPAIRS_FIRST.min(self.repairs_in_a_row + 1);
        Some(Next {
            priority: Priority::Repair,
            waiter,
        })
    }

    /// Ends a step, and adds the rest that it has caused.
    pub(super) fn finish(&mut self, number: u64, now: Instant) {
        if let Some(Running { priority, begun }) = self.running.remove(&number)
            && priority == Priority::Normal
            && let Some(share @ 1..WHOLE) = self.share
        {
            let took = now - begun;
            let rest = LONGEST_REST.min(took * (WHOLE - share) / share);
            let start = self.spent_until.map_or(begun, |end| end.max(begun));
            let end = start + took + rest;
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
