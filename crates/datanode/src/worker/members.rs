//! The members of a group: changing them, and on which nodes they are.

use model::{Command, NodeId, ShardId, Upkeep};
use raft::{Refusal, ReplicaId};

use super::group::{Group, Running};
use super::input::{Callback, MemberChange};
use super::state::{Turn, Worker};
use super::status::has_to_apply;
use super::throttle::Throttle;
use shard::ContentComparison;

/// The number of replicas outside of the group that a replica remembers, to answer them.
const STRANGERS: usize = 16;

impl Worker {
    pub(super) fn change_members(
        &mut self,
        shard: ShardId,
        change: MemberChange,
        version: u64,
        answer: Callback<Result<(), String>>,
        turn: &mut Turn,
    ) {
        if let (MemberChange::Add(learner), Some(Group::Running(group))) =
            (change, self.groups.get(&shard))
            && let Err(reason) = self.levels.admit(learner, group.replica.membership())
        {
            return answer(Err(reason));
        }
        // The children get the members that the parent has when they are built.
        let is_split = |command: &Command| matches!(command, Command::Upkeep(it) if matches!(**it, Upkeep::Split { .. }));
        if let Some(Group::Running(group)) = self.groups.get(&shard)
            && (group.is_retired
                || group.proposals.iter().any(|it| is_split(&it.command))
                || has_to_apply(&group.replica, is_split))
            && !mutant!(MembersChangeAfterSplit)
        {
            return answer(Err("the shard is being split".to_owned()));
        }
        let mut changed = Err(Refusal::NotLeader { leader: None });
        self.with_running(shard, turn, |group| {
            let version = if mutant!(VersionRefreshed) {
                group.replica.membership().version
            } else {
                version
            };
            changed = match change {
                MemberChange::Add(learner) => group.replica.add_learner(learner, version),
                MemberChange::Withdraw => group.replica.remove_learner(version),
                MemberChange::Prefer(voter) => group.replica.put_first(voter, version),
            };
        });
        answer(changed.map_err(|refusal| refusal.to_string()));
    }
}

impl Running {
    /// The node of a replica.
    pub(super) fn node_of(&self, id: ReplicaId) -> NodeId {
        let member = self.replica.membership().node_of(id).map(NodeId);
        let stranger = || self.strangers.get(&id).copied();
        // The replicas that are created with their table have the ids of their nodes.
        member.or_else(stranger).unwrap_or(NodeId(id.0))
    }

    /// Remembers the node of a replica that sends a message. The replica may not be a member, or
    /// not be known to be one.
    pub(super) fn note_sender(&mut self, id: ReplicaId, node: NodeId) {
        if id.0 == node.0 || self.replica.membership().contains(id) {
            return;
        }
        if self.strangers.len() >= STRANGERS {
            self.strangers.clear();
        }
        self.strangers.insert(id, node);
    }

    /// Compares contents with the present voters, and prefers the first of them as leader.
    pub(super) fn follow_membership(&mut self, own: NodeId) {
        let latest = self.replica.membership();
        if latest.version == self.configuration {
            return;
        }
        self.configuration = latest.version;
        self.throttle = Throttle::default();
        let voters: Vec<_> = latest.voters.iter().map(|one| NodeId(one.node)).collect();
        self.preferred_leader.is_now(voters.first().copied());
        self.content = ContentComparison::new(voters, own);
    }
}
