//! Replacing a member by another (§6; thesis, 4).
//!
//! ```text
//!           add_learner             it has caught up             committed, and the leader stays
//!  stable ──────────────▶ learner ──────────────────▶ joint ─────────────────────────────────▶ stable
//!     ▲                      │
//!     └── remove_learner ────┘
//! ```
//!
//! The caller names the new replica and the voter that it replaces. Everything after that follows
//! from the log, so each later leader continues by itself.
//!
//! | rule | reason |
//! |---|---|
//! | A configuration is in force as soon as it is in the log | Otherwise one term could have two leaders |
//! | A leader changes the members only once it has committed an entry of its own, and all earlier changes are applied | Two leaders could otherwise change the same configuration differently, without a common majority |
//! | A leader that is being replaced hands over leadership first | It would be gone before the others know |
//! | The replaced voter doesn't receive the last configuration | With that entry, its log would be longer than others', and it would refuse them its vote. They may still need it |
//! | It leaves only when a member tells it that its removal is committed | For the same reason |

use super::{Replica, State};
use crate::{Body, EntryKind, Index, Learner, Member, Membership, Refusal, ReplicaId};

/// A round of catching up (thesis, 4.2.1). It ends when the learner has applied everything that was
/// in the log at its beginning. If that takes at most an election timeout, the learner has caught
/// up.
#[derive(Debug)]
pub(super) struct CatchUp {
    /// The last entry when the round began.
    goal: Index,
    /// The tick at which the round began. For a leader that is being replaced, the one at which it
    /// last tried to hand over.
    since: u64,
}

impl CatchUp {
    pub(super) fn new(goal: Index, since: u64) -> Self {
        Self { goal, since }
    }
}

impl Replica {
    /// Adds a learner that will replace a voter, if the latest configuration has this version. The
    /// leader asks for a snapshot that creates the learner, see
    /// [`Effects::snapshots`](crate::Effects::snapshots).
    ///
    /// # Errors
    /// Nothing has changed. [`Refusal::NotLeader`], [`Refusal::Transferring`],
    /// [`Refusal::Changing`], also until an earlier replacement has ended; [`Refusal::Stale`] if
    /// the version is another one, the learner is a member already, or `replaces` is no voter.
    pub fn add_learner(&mut self, learner: Learner, version: u64) -> Result<(), Refusal> {
        let latest = self.changeable(version)?;
        if !latest.is_stable() {
            return Err(Refusal::Changing);
        }
        let has_place = learner.is_additional() || latest.is_voter(learner.replaces);
        if !has_place || latest.contains(learner.member.id) {
            return Err(Refusal::Stale);
        }
        let (last, now) = (self.log.last().index, self.time.now);
        if let State::Leader(leader) = &mut self.state {
            leader.catch_up = CatchUp::new(last, now);
        }
        self.change_members(&latest.with_learner(Some(learner)));
        Ok(())
    }

    /// Withdraws the learner, if the latest configuration has this version. Without a learner, only
    /// the version rises. So a late call of [`Replica::add_learner`] is refused in any case.
    ///
    /// # Errors
    /// Nothing has changed. The same as for [`Replica::add_learner`]; [`Refusal::Stale`] also if
    /// the learner has become a voter already.
    pub fn remove_learner(&mut self, version: u64) -> Result<(), Refusal> {
        let latest = self.changeable(version)?;
        if !latest.outgoing.is_empty() {
            return Err(Refusal::Stale);
        }
        self.change_members(&latest.with_learner(None));
        Ok(())
    }

    /// Makes a voter the first one, if the latest configuration has this version. The order means
    /// nothing to the core.
    ///
    /// # Errors
    /// Nothing has changed. The same as for [`Replica::add_learner`].
    pub fn put_first(&mut self, voter: ReplicaId, version: u64) -> Result<(), Refusal> {
        let mut next = self.changeable(version)?;
        if !next.is_stable() {
            return Err(Refusal::Changing);
        }
        let place = next.voters.iter().position(|member| member.id == voter);
        next.voters.swap(0, place.ok_or(Refusal::Stale)?);
        next.version += 1;
        self.change_members(&next);
        Ok(())
    }

    /// The latest configuration, if this leader may change it now.
    fn changeable(&mut self, version: u64) -> Result<Membership, Refusal> {
        let is_ready = self.may_change_members();
        if self.leader_state()?.transfer.is_some() {
            return Err(Refusal::Transferring);
        }
        let latest = self.configurations.latest();
        if latest.version != version {
            return Err(Refusal::Stale);
        }
        if !is_ready {
            return Err(Refusal::Changing);
        }
        Ok(latest.clone())
    }

    fn may_change_members(&self) -> bool {
        let State::Leader(leader) = &self.state else {
            return false;
        };
        let waits = self.configurations.are_pending() && !mutant!(JointLeftUncommitted);
        // A new entry would make the log longer than that of a transfer's target.
        leader.transfer.is_none() && self.log.committed() >= leader.first && !waits
    }

    fn change_members(&mut self, membership: &Membership) {
        self.rouse();
        let point = self.add_entry(EntryKind::Configuration, membership.encode());
        self.configurations.add(point.index, membership.clone());
        self.members_changed();
        // The remaining voters may have answered already.
        self.confirm_reads();
    }

    /// Takes the next step of a replacement, if it is due. Called with each tick.
    pub(super) fn continue_replacement(&mut self) {
        let latest = self.configurations.latest();
        if latest.is_stable() || !self.may_change_members() {
            return;
        }
        if latest.learner.is_some() {
            if self.check_learner()
                && let Some(joint) = self.configurations.latest().joint()
                && self.can_serve(&joint)
            {
                self.change_members(&joint);
            }
        } else if latest.is_current_voter(self.id) {
            let stable = latest.without_outgoing();
            self.change_members(&stable);
        } else {
            self.hand_over_to_new_voters();
        }
    }

    /// Returns whether the learner has just caught up. If it is silent, it may not exist yet. Then
    /// this asks for a snapshot that creates it.
    fn check_learner(&mut self) -> bool {
        let (last, now) = (self.log.last().index, self.time.now);
        let timeout = u64::from(self.limits.election_ticks);
        let (State::Leader(leader), Some(learner)) =
            (&mut self.state, self.configurations.latest().learner)
        else {
            return false;
        };
        let id = learner.member.id;
        let Some(follower) = leader.followers.get_mut(&id) else {
            return false;
        };
        let waited = now - leader.catch_up.since;
        let answers = follower.is_active(now, self.limits.election_ticks);
        if follower.is_in_snapshot() {
            leader.catch_up = CatchUp::new(last, now);
        } else if follower.matched.min(follower.applied) >= leader.catch_up.goal {
            leader.catch_up = CatchUp::new(last, now);
            return answers && waited <= timeout;
        } else if waited >= timeout && !answers && follower.matched == Index(0) {
            follower.wait_for_snapshot();
            self.outbox.snapshots.push(id);
        }
        false
    }

    /// Whether these voters can serve: a quorum has answered recently, and no fewer of the new ones
    /// than of the previous ones.
    fn can_serve(&self, joint: &Membership) -> bool {
        let State::Leader(leader) = &self.state else {
            return false;
        };
        let answers = |id: ReplicaId| {
            let follower = leader.followers.get(&id);
            follower.is_none_or(|f| f.is_active(self.time.now, self.limits.election_ticks))
        };
        let count = |of: &[Member]| of.iter().filter(|member| answers(member.id)).count();
        joint.is_quorum(answers) && count(&joint.voters) >= count(&joint.outgoing)
    }

    /// This leader is being replaced, so another voter must lead. Writes go on for an election
    /// timeout between two attempts.
    fn hand_over_to_new_voters(&mut self) {
        let (last, now) = (self.log.last().index, self.time.now);
        let timeout = self.limits.election_ticks;
        let State::Leader(leader) = &mut self.state else {
            return;
        };
        if now - leader.catch_up.since < u64::from(timeout) {
            return;
        }
        leader.catch_up = CatchUp::new(last, now);
        let voters = self.configurations.latest().voters.iter();
        let voters = voters.filter_map(|voter| {
            let follower = leader.followers.get(&voter.id)?;
            let answers = follower.is_active(now, timeout);
            Some((answers, follower.fitness, follower.matched, voter.id))
        });
        if let Some((.., to)) = voters.max() {
            // Refused only if this replica no longer leads.
            _ = self.transfer_leadership(to);
        }
    }

    /// Whether the sender asks for a vote although the group has removed it.
    pub(super) fn is_removed(&self, from: ReplicaId, body: &Body) -> bool {
        let (Body::RequestPreVote { configuration, .. } | Body::RequestVote { configuration, .. }) =
            body
        else {
            return false;
        };
        let own = self.committed_configuration();
        own.version >= *configuration && !own.contains(from)
    }

    /// The latest configuration that this replica knows to be committed.
    pub(super) fn committed_configuration(&self) -> &Membership {
        if mutant!(RemovedByUncommitted) {
            return self.configurations.latest();
        }
        self.configurations.committed(self.log.committed())
    }

    pub(super) fn answer_removed(&mut self, to: ReplicaId) {
        let members = self.committed_configuration().members().collect();
        self.send(to, Body::Removed { members });
    }
}
