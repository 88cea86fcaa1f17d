//! Slows down the writers of a shard whose log grows faster than a new replica can catch up.
//!
//! A new replica (a *learner*) gets a snapshot, and then the log that was written meanwhile. The
//! leader keeps a limited amount of that log. If clients write more, they have *outrun* the
//! snapshot, and the learner needs another one. A busy shard would never be repaired.
//!
//! So from the third snapshot on, the leader applies *backpressure*. It grants the writers an
//! *allowance* of log, which grows with time, and refuses writes beyond it with `OVERLOADED`. The
//! allowance approaches a limit and never reaches it. So writes get slower, but never stop:
//!
//! ```text
//! allowance = room × ticks / (ticks + 600)
//! ```
//!
//! For example, take a space of 256 MiB, of which nothing is used. The room is three quarters of it,
//! 192 MiB. With ticks of 50 ms, clients may write 96 MiB in the first 30 s. They may write 48 MiB
//! more in the next 60 s, and 24 MiB more in the 120 s after that.
//!
//! # Two spaces
//!
//! A write passes if the allowance in either of two spaces permits it:
//!
//! * The group's *own* space, which is 256 MiB by default.
//! * Its *share* of the node's [budget](super::log_budget), which is usually larger.
//!
//! The budget can shrink during a snapshot, so the writers can outrun the third snapshot too. From
//! the fourth on, only the own space counts.

/// The number of snapshots that the writers may outrun before the leader slows them down.
const FREE_SNAPSHOTS: u32 = 2;
/// After this many ticks, the allowance is half of the room in the log.
const HALF_TICKS: u64 = 600;

/// How much of a space the log after a snapshot takes.
#[derive(Debug, Clone, Copy)]
pub(super) struct Usage {
    /// The bytes that this log takes.
    pub(super) used: u64,
    /// The size of the space, in bytes.
    pub(super) space: u64,
}

impl Usage {
    /// The most that the log may take during the snapshot. The last quarter of the space is for the
    /// writes that arrive while the learner catches up with the log.
    fn limit(self) -> u64 {
        self.space / 4 * 3
    }

    /// Whether more than a quarter of the limit is left.
    fn has_room(self) -> bool {
        self.used < self.limit() / 4 * 3
    }
}

/// An allowance that grows towards a limit, and never reaches it.
#[derive(Debug)]
struct Allowance {
    /// The tick at which it began to grow.
    since_ticks: u64,
    /// The usage at that tick. A lower one replaces it if the log shrinks.
    first: Usage,
}

impl Allowance {
    fn new(since_ticks: u64, first: Usage) -> Self {
        Self { since_ticks, first }
    }

    /// Whether the log, which takes `used` bytes, has grown by more than the allowance.
    fn is_exceeded(&mut self, ticks: u64, used: u64) -> bool {
        self.first.used = self.first.used.min(used);
        let room = self.first.limit().saturating_sub(self.first.used);
        let elapsed = ticks - self.since_ticks;
        let granted = u128::from(room) * u128::from(elapsed) / u128::from(elapsed + HALF_TICKS);
        let written = used - self.first.used;
        u128::from(written) > granted
    }
}

/// The throttle of one group. See the [module](self).
#[derive(Debug, Default)]
pub(super) struct Throttle {
    /// The number of snapshots that the present learner has installed.
    installed: u32,
    /// The allowance in the group's own space. It exists only during a throttled snapshot.
    own: Option<Allowance>,
    /// The allowance in the group's share of the budget. It exists only during the first throttled
    /// snapshot.
    shared: Option<Allowance>,
}

impl Throttle {
    /// Called when the learner has installed a snapshot.
    pub(super) fn snapshot_installed(&mut self) {
        self.installed += 1;
        self.release();
    }

    /// Ends the allowances. Call it while the learner is getting no snapshot.
    pub(super) fn release(&mut self) {
        self.own = None;
        self.shared = None;
    }

    /// Whether the leader must refuse a write. Call it while the learner is getting a snapshot.
    pub(super) fn refuses(&mut self, ticks: u64, own: Usage, shared: Usage) -> bool {
        if self.installed < FREE_SNAPSHOTS || mutant!(LearnerOutrun) {
            return false;
        }
        let exceeds = |allowance: &mut Option<Allowance>, usage: Usage| {
            let allowance = allowance.get_or_insert(Allowance::new(ticks, usage));
            allowance.is_exceeded(ticks, usage.used)
        };
        if self.installed > FREE_SNAPSHOTS && !mutant!(ShareOutrunsLearner) {
            return exceeds(&mut self.own, own);
        }
        // If the share has changed, the allowances begin again at the log's present size. With both
        // spaces nearly used up, that would stop all writes. Then the old allowances stay.
        let has_other_share = |it: &Allowance| it.first.space != shared.space;
        let share_has_changed = self.shared.as_ref().is_some_and(has_other_share);
        if share_has_changed && (own.has_room() || shared.has_room()) {
            self.shared = None;
            // An own allowance that is not used up stays, so that the writers don't lose the rest.
            self.own.take_if(|it| it.is_exceeded(ticks, own.used));
        }
        // Both calls must run, because the first call for a space starts its allowance.
        let exceeds_own = exceeds(&mut self.own, own);
        let exceeds_shared = exceeds(&mut self.shared, shared);
        exceeds_own && exceeds_shared
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn after(installed: u32) -> Throttle {
        Throttle {
            installed,
            ..Throttle::default()
        }
    }

    /// The tick at which eager writers add each byte during a long snapshot. The group's own space is
    /// 400. Its share changes once it has written `change_at` bytes, and each costs `weight` there.
    fn writes(shares: [u64; 2], change_at: usize, weight: u64) -> Vec<u64> {
        writes_under(after(FREE_SNAPSHOTS), shares, change_at, weight)
    }

    fn writes_under(
        mut throttle: Throttle,
        shares: [u64; 2],
        change_at: usize,
        weight: u64,
    ) -> Vec<u64> {
        let mut writes = Vec::new();
        let mut ticks = 0;
        while ticks < 1_000_000 {
            let used = writes.len() as u64;
            let own = Usage { used, space: 400 };
            let budget = Usage {
                used: used * weight,
                space: shares[usize::from(writes.len() >= change_at)],
            };
            if throttle.refuses(ticks, own, budget) {
                ticks += 10;
            } else {
                writes.push(ticks);
            }
        }
        writes
    }

    #[test]
    fn the_log_approaches_three_quarters_of_the_larger_space() {
        for (share, weight, expected) in [
            (2000, 1, 1500),
            (0, 1, 300),
            (2000, 2, 750),
            (2000, 10, 300),
        ] {
            assert_eq!(writes([share; 2], 0, weight).len(), expected, "{share}");
        }
    }

    #[test]
    fn a_new_share_counts_unless_it_is_nearly_used_up_and_never_stops_the_writers() {
        for (shares, change_at, expected) in [
            ([2000, 1000], 500, 750),
            ([1000, 2000], 500, 1500),
            ([2000, 0], 200, 300),
            ([2000, 0], 290, 1500),
            ([2000, 1000], 740, 1500),
            ([2000, 1000], 900, 1500),
        ] {
            let writes = writes(shares, change_at, 1);
            assert_eq!(writes.len(), expected, "{shares:?} {change_at}");
            assert!(writes[change_at + 5] - writes[change_at - 1] <= 50);
        }
    }

    #[test]
    fn a_new_share_takes_no_credit_from_the_own_space() {
        let mut throttle = after(FREE_SNAPSHOTS);
        let mut refuses = |ticks, used, space| {
            throttle.refuses(ticks, Usage { used, space: 400 }, Usage { used, space })
        };
        assert!(!refuses(0, 0, 2000));
        assert!(!refuses(HALF_TICKS, 10, 1000));
        assert!(!refuses(HALF_TICKS, 150, 1000));
        assert!(refuses(HALF_TICKS, 151, 1000));
    }

    /// A log that fills its share may itself make space short. The budget then purges it.
    #[test]
    fn after_a_snapshot_that_outran_its_share_only_the_own_space_counts() {
        let writes = writes_under(after(FREE_SNAPSHOTS + 1), [2000, 0], 500, 1);
        assert_eq!(writes.len(), 300);
    }

    #[cfg(feature = "mutants")]
    #[test]
    fn endless_snapshots_are_noticed() {
        assert!(mutants::is_noticed(
            mutants::Mutant("ShareOutrunsLearner"),
            after_a_snapshot_that_outran_its_share_only_the_own_space_counts
        ));
    }
}
