//! Moves the leadership of each group to its preferred leader.
//!
//! Any replica can win an election. So after a table was created, or after a node was away, one
//! node may lead most shards. Each group has a *preferred leader*: its first voter in the order of
//! the placement. Placement makes every node the preferred leader of equally many shards. Any other
//! leader transfers its leadership there:
//!
//! | the leader observes, tick by tick | result |
//! |---|---|
//! | for [`Tuning::preferred_leader_ticks`](crate::Tuning) in a row, the preferred leader has answered recently, has the entries that were committed one tick ago, and has applied those that were committed a few ticks ago | the transfer is due. One of the next ticks makes it; [`TRANSFERS_PER_TICK`] is the limit per tick |
//! | the preferred leader lags, is silent, is not fit to lead or gets a snapshot; or a transfer is in progress; or contents are distrusted | the count starts again |
//! | after a transfer, the preferred leader did not lead for as long as the wait before it | the next wait is twice as long, up to [`LONGEST_WAIT`] times the first one |
//! | the preferred leader was on [probation](super::probation) | the leader appends an empty entry in each of the last [`PROBE_TICKS`] of the wait, so that a slow disk lags also if nobody writes |
//!
//! A distant preferred leader may lag by its [allowance](Allowances) more, because nearer followers
//! commit without it. The transfer itself still waits for the whole log.
//!
//! During a transfer, writes are refused for a few round trips, or for an election timeout if the
//! preferred leader does not take over. Routers retry refused writes. So failed transfers must be
//! rare, which is the reason for the back-off and for the wait before the first transfer.
//!
//! This module reads no clock and uses no random numbers. The place of the leadership only affects
//! load, never correctness: any replica may lead at any time.

use std::collections::{BTreeMap, VecDeque};

use model::{CollectTree as _, NodeId};
use raft::{Fitness, FollowerProgress, FollowerState, Index, Member, Replica, ReplicaId, Role};

use crate::tuning::Tuning;

/// The number of transfers that a worker starts per tick. The limit keeps the number of groups that
/// pause at once small after a node has returned.
pub(super) const TRANSFERS_PER_TICK: u32 = 1;

/// The longest wait for a preferred leader that does not keep the leadership, as a multiple of the
/// shortest. With a shortest wait of five seconds, it is one minute.
const LONGEST_WAIT: u32 = 12;

/// Long enough for the news that the preferred leader has not applied the first of these entries.
const PROBE_TICKS: u32 = 3 * NEWS_TICKS;

/// For each distant node: two round trips in ticks. A transfer must end within an election timeout,
/// so half of that is the limit.
#[derive(Debug, Clone, Default)]
pub(super) struct Allowances(BTreeMap<NodeId, usize>);

impl Allowances {
    pub(super) fn new(round_trip_millis: &BTreeMap<NodeId, u64>, tuning: &Tuning) -> Self {
        let ticks = |(&node, millis): (_, &u64)| {
            let ticks = (2 * millis).div_ceil(tuning.tick_millis.max(1));
            (
                node,
                ticks.min(u64::from(tuning.election_ticks / 2)) as usize,
            )
        };
        Self(round_trip_millis.iter().map(ticks).collect_tree())
    }
}

/// A group's preferred leader, and what this replica has observed about it.
#[derive(Debug, Default)]
pub(super) struct PreferredLeader {
    /// `None` if the group has no preferred leader. The leadership then stays where it is.
    node: Option<NodeId>,
    /// The number of ticks for which this replica has led and the preferred leader was ready to
    /// take over.
    ready: u32,
    /// The number of ticks for which the preferred leader has led.
    led: u32,
    /// The number of transfers to it that did not last.
    failed: u32,
    /// It has reported a probation since it last led.
    has_stalled: bool,
    /// The commit indexes of the latest tick and of those within the allowance, newest first.
    allowed: VecDeque<Index>,
    /// The oldest of them. The preferred leader must have it.
    committed: Index,
    /// Two commit indexes from earlier ticks. The preferred leader must have applied the older one.
    applied: (Index, Index),
    ticks: u32,
}

/// Followers report their applied index with every heartbeat. So the known value can be this many
/// ticks old.
const NEWS_TICKS: u32 = 4;

/// The observation of one tick.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Sight {
    /// The preferred leader leads.
    Preferred,
    /// This replica leads, and the preferred leader could take over.
    Ready,
    /// Neither of them.
    Away,
}

impl PreferredLeader {
    pub(super) fn new(node: Option<NodeId>) -> Self {
        Self {
            node,
            ..Self::default()
        }
    }

    /// The members of the group have changed, and this node is preferred from now on. Has no effect
    /// if the group had no preferred leader.
    pub(super) fn is_now(&mut self, node: Option<NodeId>) {
        if self.node.is_some() && self.node != node {
            *self = Self::new(node);
        }
    }

    /// Resets the counts, because the replica does not take part for a while.
    pub(super) fn interrupt(&mut self) {
        (self.ready, self.led) = (0, 0);
    }

    fn note_committed(&mut self, latest: Index, allowance: usize) {
        self.allowed.truncate(allowance);
        self.allowed.push_front(latest);
        let oldest = self.allowed.back().copied().unwrap_or(latest);
        self.committed = if mutant!(NoAllowanceForMatched) {
            latest
        } else {
            oldest
        };
        let committed = if mutant!(NoAllowanceForApplied) {
            latest
        } else {
            oldest
        };
        self.ticks += 1;
        if self.ticks.is_multiple_of(NEWS_TICKS) {
            self.applied = (committed, self.applied.0);
        }
    }

    /// Records the observation of one tick.
    fn note(&mut self, sight: Sight, shortest: u32) {
        match sight {
            Sight::Preferred => {
                self.ready = 0;
                self.has_stalled = false;
                self.led = self.led.saturating_add(1);
                if self.led >= wait(shortest, self.failed.saturating_sub(1)) {
                    self.failed = 0;
                }
            }
            Sight::Ready => {
                self.led = 0;
                self.ready = self.ready.saturating_add(1);
            }
            Sight::Away => self.interrupt(),
        }
    }

    fn is_due(&self, shortest: u32) -> bool {
        self.ready >= wait(shortest, self.failed)
    }

    /// Records a transfer. It is not known yet whether it will last.
    fn transferred(&mut self) {
        self.ready = 0;
        self.failed = self.failed.saturating_add(1);
    }

    /// Called once per tick: transfers the leadership to the preferred leader if it is due and
    /// `transfers` is not zero. `may_lead` says whether the group has no objection to a node.
    pub(super) fn tick(
        &mut self,
        replica: &mut Replica,
        may_lead: impl Fn(Member) -> bool,
        shortest_wait: u32,
        allowances: &Allowances,
        transfers: &mut u32,
    ) {
        let mut voters = replica.membership().voters.iter();
        let preferred = voters.find(|voter| Some(NodeId(voter.node)) == self.node);
        let Some(&preferred_leader) = preferred else {
            return;
        };
        let sight = self.sight(replica, preferred_leader, may_lead);
        let allowance = allowances.0.get(&NodeId(preferred_leader.node));
        self.note_committed(replica.committed(), allowance.copied().unwrap_or(0));
        self.note(sight, shortest_wait);
        self.probe(replica, preferred_leader.id, shortest_wait);
        if *transfers == 0 || !self.is_due(shortest_wait) {
            return;
        }
        if replica.transfer_leadership(preferred_leader.id).is_ok() {
            *transfers -= 1;
        }
        // A refused transfer also counts, so that it is not tried again on every tick.
        self.transferred();
    }

    /// Gives work to a preferred leader that has stalled, shortly before the transfer is due.
    fn probe(&mut self, replica: &mut Replica, id: ReplicaId, shortest_wait: u32) {
        let is_unsteady = |it: &FollowerProgress| it.id == id && it.fitness == Fitness::Unsteady;
        self.has_stalled |= replica.progress().iter().any(is_unsteady);
        let ticks_left = wait(shortest_wait, self.failed).saturating_sub(self.ready);
        let is_near = self.ready > 0 && (1..=PROBE_TICKS).contains(&ticks_left);
        if self.has_stalled && is_near && !mutant!(StalledNodeUnprobed) {
            // Not refused, because the replica leads and no transfer is in progress.
            let _ = replica.propose_noop();
        }
    }

    pub(super) fn node(&self) -> Option<NodeId> {
        self.node
    }

    fn sight(
        &self,
        replica: &Replica,
        preferred_leader: Member,
        may_lead: impl Fn(Member) -> bool,
    ) -> Sight {
        let id = preferred_leader.id;
        if replica.leader() == Some(id) {
            return Sight::Preferred;
        }
        let could_leave = replica.role() == Role::Leader
            && replica.transferring().is_none()
            && may_lead(preferred_leader);
        if could_leave && self.is_level(replica, id) {
            Sight::Ready
        } else {
            Sight::Away
        }
    }

    /// Whether a follower can take over almost at once. It must have answered recently, have the
    /// entries that were committed one tick ago, and have applied those that were committed a few
    /// ticks ago.
    fn is_level(&self, replica: &Replica, follower: ReplicaId) -> bool {
        let (committed, applied) = (self.committed, self.applied.1);
        let level = |seen: &FollowerProgress| {
            let keeps_up = seen.fitness == Fitness::Leading && seen.applied >= applied;
            seen.active
                && seen.state == FollowerState::Replicate
                && seen.matched >= committed
                && (keeps_up || mutant!(HomeBeforeApplied))
        };
        let followers = replica.progress();
        followers
            .iter()
            .any(|seen| seen.id == follower && level(seen))
    }
}

/// The number of ticks for which the preferred leader must be ready after this many failed
/// transfers. After a transfer, it must lead for as long to be trusted again.
fn wait(shortest: u32, failed: u32) -> u32 {
    let times = 2u32.saturating_pow(failed).min(LONGEST_WAIT);
    shortest.max(1).saturating_mul(times)
}

#[cfg(test)]
mod tests {
    use super::*;

    const SHORTEST: u32 = 10;

    /// The number of ready ticks until the transfer is due.
    fn ticks_until_due(preferred_leader: &mut PreferredLeader) -> u32 {
        let due = (1..1000).find(|_| {
            preferred_leader.note(Sight::Ready, SHORTEST);
            preferred_leader.is_due(SHORTEST)
        });
        due.unwrap()
    }

    fn noted(preferred_leader: &mut PreferredLeader, sight: Sight, ticks: u32) {
        (0..ticks).for_each(|_| preferred_leader.note(sight, SHORTEST));
    }

    #[test]
    fn it_is_due_after_the_wait_and_an_interruption_begins_it_anew() {
        let mut preferred_leader = PreferredLeader::new(Some(NodeId(1)));
        assert_eq!(ticks_until_due(&mut preferred_leader), SHORTEST);
        noted(&mut preferred_leader, Sight::Away, 1);
        assert!(!preferred_leader.is_due(SHORTEST));
        noted(&mut preferred_leader, Sight::Ready, SHORTEST - 1);
        noted(&mut preferred_leader, Sight::Away, 1);
        assert_eq!(ticks_until_due(&mut preferred_leader), SHORTEST);
    }

    #[test]
    fn what_does_not_last_is_waited_for_longer_up_to_a_bound() {
        let mut preferred_leader = PreferredLeader::new(Some(NodeId(1)));
        for times in [1, 2, 4, 8, 12, 12, 12] {
            assert_eq!(ticks_until_due(&mut preferred_leader), times * SHORTEST);
            preferred_leader.transferred();
            // It leads for a short time and fails.
            noted(&mut preferred_leader, Sight::Preferred, SHORTEST - 1);
            noted(&mut preferred_leader, Sight::Away, 3);
        }
    }

    #[test]
    fn a_preferred_leader_that_keeps_the_leadership_is_trusted_again() {
        let mut preferred_leader = PreferredLeader::new(Some(NodeId(1)));
        for _ in 0..3 {
            preferred_leader.transferred();
        }
        // The last wait was four times as long.
        noted(&mut preferred_leader, Sight::Preferred, 4 * SHORTEST - 1);
        noted(&mut preferred_leader, Sight::Away, 1);
        noted(&mut preferred_leader, Sight::Preferred, 4 * SHORTEST - 1);
        assert_eq!(preferred_leader.failed, 3);
        noted(&mut preferred_leader, Sight::Preferred, 1);
        assert_eq!(preferred_leader.failed, 0);
        assert_eq!(ticks_until_due(&mut preferred_leader), SHORTEST);
    }

    #[test]
    fn a_distant_node_may_lag_by_two_round_trips_up_to_half_an_election_timeout() {
        for (millis, ticks) in [(0, 0), (5, 1), (90, 4), (1000, 5)] {
            let allowances = Allowances::new(&[(NodeId(1), millis)].into(), &Tuning::default());
            let mut preferred = PreferredLeader::default();
            for tick in 1..=100 {
                preferred.note_committed(Index(tick), allowances.0[&NodeId(1)]);
            }
            assert_eq!(
                (preferred.committed.0, preferred.applied.1.0),
                (100 - ticks, 96 - ticks)
            );
        }
    }

    #[cfg(feature = "mutants")]
    #[test]
    fn the_mutant_is_noticed() {
        let test = a_distant_node_may_lag_by_two_round_trips_up_to_half_an_election_timeout;
        assert!(mutants::is_noticed(
            mutants::Mutant("NoAllowanceForApplied"),
            test
        ));
    }

    #[test]
    fn the_wait_does_not_overflow() {
        assert_eq!(wait(u32::MAX, u32::MAX), u32::MAX);
        assert_eq!(
            wait(0, 0),
            1,
            "nothing is due at once, whatever is configured"
        );
    }
}
