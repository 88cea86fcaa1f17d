//! Quiesced groups, and the nodes that they rely on.
//!
//! A group with nothing to do sends no heartbeats ([`raft::Replica::quiesce`]). Instead, the nodes
//! send each other one empty frame for all groups, as often as a heartbeat. A quiesced follower
//! relies on its leader's node, and a quiesced leader on its followers' nodes. If such a node is
//! silent for an election timeout, or returns as another process, all replicas that rely on it wake
//! up at once. Each then has its own election timer.

use std::collections::BTreeSet;

use model::{NodeId, ShardId};

use super::group::{Group, Running};
use super::state::{Turn, Worker, peers};

impl Worker {
    /// The tick for quiesced groups: sends signs of life to the other nodes, and wakes the groups
    /// that rely on a silent node.
    pub(super) fn tick_for_quiesced(&mut self, turn: &mut Turn) {
        let lost = self.relied.tick(&self.tuning, &mut turn.outputs.signs);
        self.wake_all(lost, turn);
    }

    pub(super) fn heard(&mut self, node: NodeId, incarnation: u64, turn: &mut Turn) {
        let other_process = self.relied.heard(node, incarnation);
        self.wake_all(other_process, turn);
    }

    fn wake_all(&mut self, shards: BTreeSet<ShardId>, turn: &mut Turn) {
        let election_ticks = self.tuning.election_ticks;
        for shard in shards {
            self.with_running(shard, turn, |group| {
                group.replica.leader_unheard(election_ticks);
                group.replica.wake();
            });
        }
    }

    /// Called before an input that may wake a group. A woken group must know how long its leader's
    /// node has been silent.
    pub(super) fn before_it_wakes(&mut self, shard: ShardId) {
        if let Some(Group::Running(group)) = self.groups.get_mut(&shard)
            && group.is_quiesced
            && let Some(leader) = group.leader()
        {
            let silence = self.relied.silence(leader);
            group.replica.leader_unheard(silence);
        }
    }

    /// Records whether a group is quiesced, after it was visited.
    pub(super) fn note_quiesced(&mut self, shard: ShardId) {
        let relies = match self.groups.get_mut(&shard) {
            Some(Group::Running(group)) => {
                let is_quiesced = group.replica.is_quiesced();
                if is_quiesced == group.is_quiesced {
                    return;
                }
                group.is_quiesced = is_quiesced;
                match group.leader() {
                    _ if !is_quiesced => Vec::new(),
                    Some(leader) if leader != self.node => vec![leader],
                    _ => peers(group, self.node),
                }
            }
            _ => Vec::new(),
        };
        self.relied.set(shard, &relies);
    }
}

impl Running {
    /// Quiesces the group if it had no requests for `after_ticks` and nothing is left to do.
    pub(super) fn quiesce_if_idle(&mut self, after_ticks: u64) {
        let idle = self
            .replica
            .idle_ticks()
            .is_some_and(|ticks| ticks >= after_ticks);
        let done = !self.changed && self.distrust.is_none() && self.sending.is_empty();
        if idle && done && self.preferred_leader.leads(self.leader()) {
            self.replica.quiesce();
        }
    }
}
