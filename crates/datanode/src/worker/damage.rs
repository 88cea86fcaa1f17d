//! Replicas that can't read a part of their state. They vote and follow as before.
//!
//! Such a leader hands over to a sound follower. Such a follower reports [`Fitness::Damaged`], so it
//! is not handed the leadership. Without a sound follower, the leader stays.

use std::collections::BTreeSet;

use model::ShardId;
use raft::{Fitness, FollowerState};

use super::group::Group;
use super::state::{Turn, Worker};

impl Worker {
    pub(super) fn set_unsound(&mut self, shards: BTreeSet<ShardId>, turn: &mut Turn) {
        let new = &shards - &self.unsound;
        self.unsound = shards;
        for shard in new {
            self.with_running(shard, turn, |group| {
                if group.is_leader() {
                    group.replica.wake();
                }
            });
            self.hand_over_to_sound(shard, turn);
        }
    }

    /// Called once per tick. A quiesced leader learns nothing new about its followers.
    pub(super) fn hand_over_unsound(&mut self, turn: &mut Turn) {
        for shard in &self.unsound & &self.awake {
            self.hand_over_to_sound(shard, turn);
        }
    }

    fn hand_over_to_sound(&mut self, shard: ShardId, turn: &mut Turn) {
        self.with_running(shard, turn, |group| {
            if group.quarantined || mutant!(DamagedLeaderStays) {
                return;
            }
            // Writes pause during a transfer, and this leader has no snapshot for one that lags.
            let learner = group.learner();
            group.hand_over_to(|it| {
                let is_ready = it.state == FollowerState::Replicate && Some(it.id) != learner;
                is_ready && it.fitness == Fitness::Leading
            });
        });
    }

    /// In a later version, the controller may count on this replica while it stops another one.
    pub(super) fn stop_damaged(
        &mut self,
        shard: ShardId,
        version: u64,
        detail: String,
        turn: &mut Turn,
    ) {
        let Some(Group::Running(group)) = self.groups.get(&shard) else {
            return;
        };
        let is_current = group.replica.membership().version == version || mutant!(LateStopObeyed);
        let follows = group.leader().is_some() && !group.is_leader();
        if is_current && follows && !group.is_retired && !group.quarantined {
            self.stop(shard, detail, turn);
        }
    }
}
