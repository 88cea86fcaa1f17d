//! A *witness* is a voter that can't apply an entry, because it can't read its state.
//!
//! It serves nothing, but goes on voting and logging. So its group keeps the majority that it needs
//! to replace it, or another damaged replica first. To Raft it is a replica whose applier is slow,
//! and to the controller a running one with a hole.
//!
//! Its entries stay in memory. So it stops if it has too many, or if no repair begins.
//!
//! # Flow control
//!
//! If the majority needs the witness, clients could stop the shard by filling the witness's memory.
//! So while a new replica (a *learner*) catches up, the leader applies *backpressure*. Once the
//! witness has used half of its room, the leader refuses writes that add data with `OVERLOADED`.
//!
//! For example, one of three voters is down, and another is a witness. By default, the witnesses of
//! a worker share a room of 256 MiB. So the leader refuses writes once this witness has over 128 MiB
//! of entries that it has not applied. If the third voter returns, the leader accepts writes again.

use api::Error;
use model::ShardId;
use raft::{Fitness, FollowerState};

use super::group::{Group, Running, Witness, no_leader};
use super::log_budget::PIN_FACTOR;
use super::requests::stopped;
use super::state::{Turn, Worker};
use crate::tuning::Tuning;

/// How long a witness waits while the members of its group are not changing.
pub(super) const PATIENCE_MILLIS: u64 = 5 * 60_000;
/// The same without a hole, for which the controller could replace it. Confirming one takes less.
pub(super) const PATIENCE_WITHOUT_HOLE_MILLIS: u64 = 40_000;

impl Worker {
    /// Stops the replica instead if the others can't be a majority, or no repair needs its vote.
    pub(super) fn become_witness(&mut self, shard: ShardId, detail: String, turn: &mut Turn) {
        let is_of_use = matches!(self.groups.get(&shard), Some(Group::Running(group))
            if group.replica.membership().voters.len() > 2
                && !group.is_retired
                && group.learner() != Some(group.replica.id()));
        if !is_of_use || mutant!(UnreadableReplicaStops) {
            return self.stop(shard, detail, turn);
        }
        turn.outputs.witnesses.push((shard, detail.clone()));
        self.with_running(shard, turn, |group| {
            group.witness = Some(Witness {
                detail,
                waited_millis: 0,
            });
            group.replica.wake();
        });
    }

    /// Called once per tick, with all witnesses.
    pub(super) fn tick_witnesses(&mut self, shards: Vec<ShardId>, turn: &mut Turn) {
        let mut room = PIN_FACTOR * self.tuning.group_log_bytes;
        for shard in shards {
            let Some(Group::Running(group)) = self.groups.get_mut(&shard) else {
                continue;
            };
            let follows = group.leader().is_some() && !group.is_leader();
            let Some(witness) = &mut group.witness else {
                continue;
            };
            witness.waited_millis += self.tuning.tick_millis;
            if follows && !group.replica.membership().is_stable() || group.is_withdrawn {
                witness.waited_millis = 0;
            }
            let patience = if self.unsound.contains(&shard) {
                PATIENCE_MILLIS
            } else {
                PATIENCE_WITHOUT_HOLE_MILLIS
            };
            // It can't install a snapshot, so it would never catch up.
            let may_wait = witness.waited_millis < patience && group.installing.is_none();
            match room.checked_sub(group.replica.backlog_bytes() as u64) {
                Some(rest) if may_wait => {
                    room = rest;
                    group.hand_over_as_witness();
                }
                _ => {
                    let detail = witness.detail.clone();
                    self.stop(shard, detail, turn);
                }
            }
        }
    }
}

impl Running {
    /// A witness stands for election, because it may have the only complete log.
    fn hand_over_as_witness(&mut self) {
        let learner = self.learner();
        let applied = self.replica.applied_index();
        self.hand_over_to(|it| {
            let is_ready = it.state == FollowerState::Replicate && Some(it.id) != learner;
            is_ready && (it.fitness >= Fitness::Damaged || it.applied > applied)
        });
    }

    /// Whether this leader needs the vote of a witness that has used half of its room. Writers must
    /// then wait for the learner. A witness looks like a follower that lacks space and lags.
    pub(super) fn spares_witness(&self, tuning: &Tuning) -> bool {
        let Some(learner) = self.learner().filter(|_| !mutant!(WitnessOverrun)) else {
            return false;
        };
        let followers = self.replica.progress().into_iter();
        let voters = followers.filter(|it| it.active && it.id != learner);
        let half_of_room = PIN_FACTOR / 2 * tuning.group_log_bytes;
        let (burdened, others): (Vec<_>, Vec<_>) = voters.partition(|it| {
            it.fitness == Fitness::Following && self.log_size.bytes_after(it.applied) > half_of_room
        });
        // The leader's own vote counts too.
        let other_votes = others.len() + 1;
        let others_are_majority = 2 * other_votes > self.replica.membership().voters.len();
        !burdened.is_empty() && !others_are_majority
    }

    /// The answer of a witness to any request.
    pub(super) fn refusal_of_witness(&self) -> Error {
        match &self.witness {
            Some(witness) if !self.is_leader() => stopped(&witness.detail),
            _ => no_leader(),
        }
    }
}
