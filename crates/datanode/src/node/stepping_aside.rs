//! The node's part in the exit of a stuck process. It tells the [`watchdog`] whether its shards keep
//! a majority without it, and leaves the cluster when the exit begins.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use api::internal::{DescribeRequest, DescribeResponse, ReplicaState, ReplicaStatus};
use api::symptoms;
use environment::join_all;
use model::{CollectTree as _, NodeId, ShardId};
use raft::{Member, Membership};
use rpc::ConnectionPool;
use watchdog::Peers;

use crate::failure::{Failed, Failure};
use crate::runtime::Workers;

const ASK_TIMEOUT: Duration = Duration::from_secs(4);

/// See the [module](self).
#[derive(Clone)]
pub(super) struct SteppingAside {
    pub(super) node: NodeId,
    pub(super) pool: Arc<ConnectionPool>,
    pub(super) workers: Workers,
    pub(super) failed: Failed,
}

impl SteppingAside {
    /// Runs until the exit begins.
    pub(super) async fn run(self) {
        tokio::select! {
            biased;
            reason = watchdog::exit_begun() => self.failed.tell(Failure::hung(reason)),
            never = self.answer_watchdog() => match never {},
        }
    }

    async fn answer_watchdog(&self) -> Infallible {
        loop {
            watchdog::peers_wanted().await;
            watchdog::tell_peers(self.examine_peers().await);
            tokio::time::sleep(watchdog::ANSWER_EVERY).await;
        }
    }

    async fn examine_peers(&self) -> Peers {
        let mut groups = Vec::new();
        for replica in self.workers.describe(None).await {
            if replica.role.is_some() && !replica.removed && !replica.is_retired {
                let known = [replica.membership, replica.committed]
                    .into_iter()
                    .flatten();
                groups.extend(known.map(|group| (replica.shard, group)));
            }
        }
        let voters = groups
            .iter()
            .flat_map(|(_, it)| it.voters.iter().chain(&it.outgoing));
        let mut others: BTreeSet<_> = voters.map(|it| NodeId(it.node)).collect_tree();
        others.remove(&self.node);
        let answers = join_all(others.into_iter().map(|it| self.ask(it))).await;
        let peers = answers.into_iter().flatten().collect_tree();
        let verdicts = groups
            .iter()
            .map(|(shard, group)| judge(self.node, *shard, group, &peers));
        verdicts.max().unwrap_or(Peers::Sound)
    }

    async fn ask(&self, node: NodeId) -> Option<(NodeId, Peer)> {
        let describe =
            async |mut client: rpc::Client| client.describe(DescribeRequest::default()).await;
        let answer = self.pool.call(node, ASK_TIMEOUT, describe).await.ok()?;
        (answer.node == node.0).then(|| (node, Peer::of(answer)))
    }
}

/// What another node has answered.
struct Peer {
    is_stuck: bool,
    /// Its shards, apart from those in quarantine.
    hosted: BTreeSet<ShardId>,
    /// The shards that can count on it.
    sound: BTreeSet<ShardId>,
    unreachable: Vec<u64>,
}

impl Peer {
    fn of(answer: DescribeResponse) -> Self {
        let is_stuck = !answer.stuck.is_empty() && !mutant!(ExitCountsStuckPeer);
        let works = !is_stuck && !symptoms::lacks_room(&answer.trouble);
        let sound = answer.replicas.iter().filter(|it| {
            let has_role = matches!(it.state(), ReplicaState::Leader | ReplicaState::Follower);
            works && has_role && !it.behind && !it.no_quorum && it.detail.is_empty()
        });
        let shard = |it: &ReplicaStatus| ShardId::new(it.table, it.shard);
        Self {
            is_stuck,
            hosted: answer.replicas.iter().map(shard).collect_tree(),
            sound: sound.map(shard).collect_tree(),
            unreachable: answer.unreachable,
        }
    }
}

/// Whether a group keeps a majority without `own`: sound voters that one of them reaches.
fn judge(own: NodeId, shard: ShardId, group: &Membership, peers: &BTreeMap<NodeId, Peer>) -> Peers {
    let voters = || group.voters.iter().chain(&group.outgoing);
    let peer = |voter: &Member| peers.get(&NodeId(voter.node));
    let sound = |voter: &Member| peer(voter).filter(|it| it.sound.contains(&shard));
    let could_lead = |leader: &Member| {
        let follows = |voter: &&Member| {
            sound(voter)
                .is_some_and(|it| *voter == leader || !it.unreachable.contains(&leader.node))
        };
        let has_majority = |half: &[Member]| {
            half.is_empty() || half.iter().filter(follows).count() > half.len() / 2
        };
        sound(leader).is_some() && has_majority(&group.voters) && has_majority(&group.outgoing)
    };
    let others = || voters().filter(|it| it.node != own.0);
    let lacks_shard = |voter| peer(voter).is_some_and(|it| !it.hosted.contains(&shard));
    // Its table was deleted or is in quarantine, so the shard serves nothing with this node either.
    let is_obsolete = others().count() > 0 && others().all(lacks_shard);
    if is_obsolete || voters().all(|it| it.node != own.0) || voters().any(could_lead) {
        Peers::Sound
    } else if voters().filter_map(peer).any(|it| it.is_stuck) {
        Peers::Stuck
    } else {
        Peers::Missing
    }
}

#[cfg(test)]
mod tests {
    use raft::ReplicaId;

    use super::*;

    type Fault = fn(&mut DescribeResponse);

    /// The verdict of node 1. Nodes 2 to 4 answer, and `fault` may change their answers.
    fn verdict(voters: &[u64], outgoing: &[u64], fault: Fault) -> Peers {
        let member = |&node| Member {
            id: ReplicaId(node),
            node,
        };
        let group = Membership {
            version: 1,
            voters: voters.iter().map(member).collect(),
            outgoing: outgoing.iter().map(member).collect(),
            learner: None,
        };
        let peer = |node| {
            let replica = ReplicaStatus {
                table: 7,
                state: ReplicaState::Follower.into(),
                ..ReplicaStatus::default()
            };
            let mut answer = DescribeResponse {
                node,
                replicas: vec![replica],
                ..DescribeResponse::default()
            };
            fault(&mut answer);
            (NodeId(node), Peer::of(answer))
        };
        judge(
            NodeId(1),
            ShardId::new(7, 0),
            &group,
            &[2, 3, 4].map(peer).into(),
        )
    }

    #[test]
    fn only_sound_peers_that_reach_each_other_count() {
        let cases: [(Fault, Peers); 8] = [
            (|_| {}, Peers::Sound),
            (|it| it.stuck.push("a read".into()), Peers::Stuck),
            (|it| it.replicas.clear(), Peers::Sound),
            (
                |it| it.replicas.truncate(usize::from(it.node == 2)),
                Peers::Missing,
            ),
            (|it| it.replicas[0].behind = true, Peers::Missing),
            (
                |it| it.replicas[0].detail = "damaged".into(),
                Peers::Missing,
            ),
            (|it| it.trouble = symptoms::DISK_FULL.into(), Peers::Missing),
            (|it| it.unreachable = vec![2, 3], Peers::Missing),
        ];
        for (number, (fault, expected)) in cases.into_iter().enumerate() {
            assert_eq!(verdict(&[1, 2, 3], &[], fault), expected, "case {number}");
        }
    }

    #[test]
    fn each_half_of_a_group_needs_a_majority_that_answers() {
        assert_eq!(verdict(&[1], &[], |_| {}), Peers::Missing);
        assert_eq!(verdict(&[1, 2, 9], &[], |_| {}), Peers::Missing);
        assert_eq!(verdict(&[1, 2, 3, 4, 9], &[], |_| {}), Peers::Sound);
        assert_eq!(verdict(&[1, 2, 3], &[1, 2, 9], |_| {}), Peers::Missing);
        assert_eq!(
            verdict(&[2, 8, 9], &[], |_| {}),
            Peers::Sound,
            "it has no vote"
        );
    }

    #[cfg(feature = "mutants")]
    #[test]
    fn the_mutant_is_noticed() {
        let mutant = mutants::Mutant("ExitCountsStuckPeer");
        assert!(mutants::is_noticed(
            mutant,
            only_sound_peers_that_reach_each_other_count
        ));
    }
}
