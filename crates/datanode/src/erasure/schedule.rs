//! Decides when a round of erasure begins, and how fast it goes. It reads no clock.
//!
//! All times follow from the [`Limit`], in *days* of one thirtieth of it. A deletion just after the
//! start of a round stays until the next round has ended:
//!
//! | days | for |
//! |---|---|
//! | 1 | a stream's record of the deletion, or any other hold |
//! | 14 | the time to the next round |
//! | 1 | that round's wait for its holds |
//! | 7 | its work, which it spreads |
//! | 7 | a reserve |
//!
//! A round that a hold has kept from its goal is followed by another one, as soon as the hold ends.

use std::time::Duration;

use model::limits::MAX_CLOCK_AHEAD_MILLIS;
use serde::{Deserialize, Serialize};
use storage::state::Sweep;

const LIMIT_DAYS: u64 = 30;
const PERIOD_DAYS: u64 = 14;
/// Rounds begin up to so much earlier, so that those of different nodes drift apart.
const JITTER_DAYS: u64 = 2;
const WORK_DAYS: u64 = 7;
/// A scheduled round should reach a time that is at most so old.
const REACH_DAYS: u64 = 2;
/// With an older time, the node catches up. It then needs to reach one of half that age.
const BEHIND_DAYS: u64 = PERIOD_DAYS + REACH_DAYS;
/// A round does at least so much work in a second, in bytes.
const LEAST_RATE: f64 = 4e6;

/// The time within which deleted data must be gone, in milliseconds.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Limit(pub(crate) u64);

impl Limit {
    pub(crate) fn days(self, days: u64) -> u64 {
        self.0 / LIMIT_DAYS * days
    }

    /// A part of so many days. `random` is from 0 to 1.
    fn up_to(self, days: u64, random: f64) -> u64 {
        (self.days(days) as f64 * random) as u64
    }
}

/// What a node keeps across restarts. Times are in milliseconds since the Unix epoch.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Schedule {
    /// The limit counts from this time.
    since: u64,
    /// Whether all that was deleted before `since` is erased.
    is_known: bool,
    due_at: u64,
    /// A node that was stopped when its round became due begins at this time.
    postponed_until: Option<u64>,
    /// An operator waits for this time.
    pub(crate) wanted: Option<u64>,
    /// No round has ended since that request. The next one begins even if it can't reach the time.
    pub(crate) is_asked: bool,
    pub(crate) round: Option<Round>,
    /// The start of the store's next sweep.
    pub(crate) next_sweep: Sweep,
}

/// A round that is running.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Round {
    /// When its preparation began.
    pub(crate) begun: u64,
    /// The time that it will publish. `None`: it only erases what it can.
    pub(crate) reach: Option<u64>,
    /// Whether an operator waits for it.
    pub(crate) is_hurried: bool,
    /// `None` while it works on the log.
    pub(crate) sweep: Option<Sweep>,
}

/// The time that the next round should reach.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Goal {
    pub(crate) time: u64,
    pub(crate) occasion: Occasion,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Occasion {
    /// An operator has asked. The round waits only for passing holds.
    Request,
    /// The round waits for holds for a day.
    Period,
    /// An earlier round has fallen short. This one begins only if it can reach the goal.
    CatchUp,
}

impl Schedule {
    /// For a node without a stored schedule. Only an empty directory is known to have no old data.
    pub(crate) fn new(now: u64, is_empty: bool, limit: Limit, random: f64) -> Self {
        Self {
            since: now,
            is_known: is_empty,
            due_at: now + limit.up_to(PERIOD_DAYS, random),
            ..Self::default()
        }
    }

    /// What may be stored.
    pub(crate) fn for_file(&self) -> Self {
        let mut stored = self.clone();
        stored.round = stored.round.and_then(|round| {
            // The log does not remember its part, so such a round begins again.
            let sweep = Some(round.sweep?.without_user_data());
            Some(Round { sweep, ..round })
        });
        stored
    }

    /// Call it at a start. Nodes that return together must not begin together. A node that often
    /// restarts must begin at last, so it waits only once.
    pub(crate) fn resume(&mut self, limit: Limit, now: u64, random: f64) {
        if self.round.is_none() && self.own_goal(limit, now).is_some() {
            self.postponed_until
                .get_or_insert(now + limit.up_to(1, random));
        }
    }

    /// Removes the times that a clock which was ahead has left, or a longer limit. Returns whether
    /// there were any.
    pub(crate) fn correct(&mut self, limit: Limit, now: u64, random: f64) -> bool {
        let latest = now + MAX_CLOCK_AHEAD_MILLIS;
        let mut corrected = self.clone();
        if self.since > latest && !mutant!(FutureErasureBelieved) {
            corrected.since = now;
            corrected.is_known = false;
            corrected.due_at = now;
        }
        if corrected.due_at > latest + limit.days(PERIOD_DAYS) {
            corrected.due_at = now + limit.up_to(PERIOD_DAYS, random);
        }
        corrected.round.take_if(|it| it.begun > latest);
        corrected
            .postponed_until
            .take_if(|it| *it > latest + limit.days(1));
        if self.wanted > Some(latest) {
            corrected.wanted = Some(now);
        }
        std::mem::replace(self, corrected) != *self
    }

    pub(crate) fn erased_before(&self) -> Option<u64> {
        self.is_known.then_some(self.since)
    }

    /// The latest time that the node has published, or that its round may publish.
    pub(crate) fn latest_time(&self) -> u64 {
        let begun = self.round.as_ref().map_or(0, |it| it.begun);
        begun.max(self.since)
    }

    /// For how long the limit has been exceeded.
    pub(crate) fn overdue(&self, limit: Limit, now: u64) -> u64 {
        now.saturating_sub(self.since + limit.0)
    }

    /// The files have got data that may have been deleted at this time. `None`: at any time.
    pub(crate) fn lower(&mut self, time: Option<u64>) {
        match time {
            Some(time) => self.since = self.since.min(time),
            None => self.is_known = false,
        }
        if let Some(round) = self
            .round
            .as_mut()
            .filter(|_| !mutant!(RoundIgnoresArrival))
        {
            round.reach = round.reach.min(time);
        }
    }

    /// Takes an operator's request. Returns the time that the node will reach for it, which is
    /// earlier if its clock is far behind.
    pub(crate) fn ask(&mut self, time: u64, now: u64) -> u64 {
        let time = time.min(now + MAX_CLOCK_AHEAD_MILLIS);
        if self.erased_before() >= Some(time) {
            return time;
        }
        self.wanted = self.wanted.max(Some(time));
        self.is_asked = true;
        // A hurried round runs to its end, or repeated requests would let none end.
        self.round.take_if(|it| it.begun < time && !it.is_hurried);
        if let Some(round) = &mut self.round {
            round.is_hurried = true;
        }
        time
    }

    /// What the node should prepare for, unless a round is running.
    pub(crate) fn goal(&self, limit: Limit, now: u64) -> Option<Goal> {
        let of_operator = self.wanted.map(|time| Goal {
            time,
            occasion: if self.is_asked {
                Occasion::Request
            } else {
                Occasion::CatchUp
            },
        });
        let is_postponed = self.postponed_until > Some(now);
        let own = self.own_goal(limit, now).filter(|_| !is_postponed);
        match own {
            Some(goal) if goal.occasion == Occasion::Period && !self.is_asked => Some(goal),
            _ => of_operator.or(own),
        }
    }

    fn own_goal(&self, limit: Limit, now: u64) -> Option<Goal> {
        let ago = |days| now.saturating_sub(limit.days(days));
        if now >= self.due_at {
            return Some(Goal {
                time: ago(REACH_DAYS),
                occasion: Occasion::Period,
            });
        }
        (self.since < ago(BEHIND_DAYS)).then(|| Goal {
            time: ago(BEHIND_DAYS / 2),
            occasion: Occasion::CatchUp,
        })
    }

    pub(crate) fn begin(&mut self, begun: u64, reach: Option<u64>) {
        let serves_operator = self.wanted.is_some() && reach >= self.wanted;
        self.round = Some(Round {
            begun,
            reach,
            is_hurried: self.is_asked || serves_operator,
            sweep: None,
        });
    }

    /// Ends the running round, and publishes what it has reached.
    pub(crate) fn finish(&mut self, limit: Limit, random: f64) {
        let Some(round) = self.round.take() else {
            return;
        };
        if let Some(reach) = round.reach
            && round.reach > self.erased_before()
        {
            self.since = reach;
            self.is_known = true;
        }
        self.is_asked &= self.wanted > Some(round.begun);
        if self.wanted <= self.erased_before() {
            self.wanted = None;
            self.is_asked = false;
        }
        self.due_at = round.begun + limit.days(PERIOD_DAYS) - limit.up_to(JITTER_DAYS, random);
        self.postponed_until = None;
    }

    /// Until the running round should end. With zero, it is late.
    pub(crate) fn time_left(&self, limit: Limit, now: u64) -> Duration {
        let planned_end =
            self.round.as_ref().map_or(now, |it| it.begun) + limit.days(1 + WORK_DAYS);
        let latest_end = self.since + limit.days(LIMIT_DAYS - WORK_DAYS);
        Duration::from_millis(planned_end.min(latest_end).saturating_sub(now))
    }

    /// The pause after a step that has done so many bytes of work. It has taken the round from the
    /// share `before` to the share `after`, each from 0 to 1.
    pub(crate) fn rest(&self, limit: Limit, now: u64, bytes: u64, shares: [f64; 2]) -> Duration {
        let [before, after] = shares;
        if self.round.as_ref().is_none_or(|it| it.is_hurried) {
            return Duration::ZERO;
        }
        let left = self.time_left(limit, now);
        let part = (after - before) / (1.0 - before).max(f64::EPSILON);
        let spread = left.mul_f64(part.clamp(0.0, 1.0));
        spread.min(Duration::from_secs_f64(bytes as f64 / LEAST_RATE))
    }
}

#[cfg(test)]
mod tests;
