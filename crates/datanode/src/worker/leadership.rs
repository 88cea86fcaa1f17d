//! Hands leaderships over to other nodes: to [preferred leaders](super::preferred_leader), if this
//! node's disks can't keep up, its clock is wrong or its process is stuck, and when it shuts down.
//!
//! Every write passes through its shard's leader, so a slow leader delays all writes of the shard.
//! Raft's *leadership transfer* moves that work to a follower, without waiting for the followers to
//! time out. The leader stops proposing, completes the follower's log, and tells it to start an
//! election. Meanwhile the leader refuses writes with `NO_LEADER`, and the router retries them.
//!
//! For example, a leader shuts down. Its two reachable followers are equally fit, and have applied
//! the entries up to 990 and 1,000. The leader chooses the second one. It gives the attempt up after
//! one election timeout, which is 500 ms by default.

use api::{Error, Reason};
use model::NodeId;
use raft::{Fitness, FollowerProgress, Member};

use super::group::{Running, no_leader};
use super::preferred_leader::Allowances;
use super::state::{Turn, Worker};

impl Worker {
    /// Called once per tick: checks the progress of the disks, and hands over leaderships if they
    /// can't keep up. `applies`: entries were sent to the applier and are not applied yet.
    pub(super) fn look_at_disks(&mut self, applies: bool, turn: &mut Turn) {
        self.disks
            .tick(!self.unsynced.is_empty(), applies, self.persisting);
        if self.disks.fitness(&self.tuning) != Fitness::Leading && !mutant!(UnfitLeaderStays) {
            let stalled = self.disks.is_stalled(&self.tuning);
            // A quiesced leader learns little about its followers, so it rarely looks again.
            let shards: Vec<_> = if self.unfit_ticks.is_multiple_of(self.tuning.quiesce_ticks) {
                self.led().collect()
            } else {
                self.awake.iter().copied().collect()
            };
            for shard in shards {
                self.with_running(shard, turn, |group| group.give_way(stalled));
            }
            self.unfit_ticks += 1;
        } else {
            self.unfit_ticks = 0;
        }
        self.disks.report(&self.tuning, &mut turn.outputs);
    }

    /// Whether the log or the applier hangs, so that the node accepts no entries.
    pub(crate) fn has_hung_writes(&self) -> bool {
        self.disks.has_hung_writes(&self.tuning)
    }

    pub(super) fn hand_over(&mut self, turn: &mut Turn) {
        self.leaving = true;
        let led: Vec<_> = self.led().collect();
        for shard in led {
            self.with_running(shard, turn, |group| group.hand_over_to(|_| true));
        }
    }
}

impl Running {
    /// Hands leadership to a follower that is fit to lead, if there is one. If this node has
    /// stalled, the follower must be further ahead, and may be damaged.
    fn give_way(&mut self, stalled: bool) {
        let applied = self.replica.applied_index();
        let persisted = self.replica.persisted_index();
        self.hand_over_to(|follower| {
            let further = follower.applied > applied || follower.matched > persisted;
            if stalled {
                further && follower.fitness >= Fitness::Damaged
            } else {
                follower.fitness == Fitness::Leading
            }
        });
    }

    /// Hands leadership to a [successor](Self::successor).
    pub(super) fn hand_over_to(&mut self, fits: impl Fn(&FollowerProgress) -> bool) {
        if self.is_leader()
            && let Some(best) = self.successor(fits)
        {
            // Refused only if a transfer is already in progress.
            let _ = self.replica.transfer_leadership(best.id);
        }
    }

    /// The most advanced follower among those that are reachable and match `fits`.
    fn successor(&self, fits: impl Fn(&FollowerProgress) -> bool) -> Option<FollowerProgress> {
        let followers = self.replica.progress().into_iter();
        let there = followers.filter(|follower| {
            let differs = self.content.differs(self.node_of(follower.id));
            follower.active && !differs && fits(follower)
        });
        there.max_by_key(|follower| (follower.fitness, follower.applied, follower.matched))
    }

    /// Whether a reachable follower is fit to lead.
    pub(super) fn has_fit_successor(&self) -> bool {
        let can_lead = |follower: &FollowerProgress| follower.fitness == Fitness::Leading;
        self.successor(can_lead).is_some()
    }

    /// The error for a write that adds data while the disk has no space for it. Another node takes
    /// over the leadership if one can.
    pub(super) fn no_room(&self) -> Error {
        if self.has_fit_successor() {
            return no_leader();
        }
        Error::new(
            Reason::StorageFull,
            "the leader's disk is nearly full: delete items, or add disk space",
        )
    }

    /// Called once per tick: transfers the leadership to the preferred leader if it is due and
    /// `transfers` is not zero.
    pub(super) fn return_leadership(
        &mut self,
        shortest_wait: u32,
        allowances: &Allowances,
        transfers: &mut u32,
    ) {
        let may_lead = |member: Member| {
            self.distrust.is_none()
                && !self.content.differs(NodeId(member.node))
                && self.transfers.sent_at(member.id).is_none()
        };
        self.preferred_leader.tick(
            &mut self.replica,
            may_lead,
            shortest_wait,
            allowances,
            transfers,
        );
    }
}
