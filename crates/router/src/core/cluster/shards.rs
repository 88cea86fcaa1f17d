//! Finds the shards that can't serve, or lack a replica.
//!
//! A planned move must raise no alarm, although it looks like a fault in two ways:
//!
//! * ZooKeeper learns of a group's new members a moment late, and a new one may lead by then. So the
//!   leader says who the members are.
//! * While a leader hands over, no replica leads, and the followers take their data for old. Both
//!   count only if they last. If a node of the shard is silent, a missing leader counts at once.
//!
//! Neither must a split. The children of a retired shard are judged in its place. A node that
//! has yet to build a child is behind, if that lasts. Unless it is at work, it also lacks the replica.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use api::Reason;
use api::internal::{ReplicaState, ReplicaStatus};
use model::{CollectTree as _, NodeId, Shard, ShardId, TableName, split};
use tokio::time::{Instant, sleep, timeout_at};

use crate::core::admin::Admin;
use crate::core::data_nodes::ask::{Purpose, Question};
use crate::core::placement::Cluster;
use crate::core::tables::progress::{builds_child, is_whole};

/// The pauses before the nodes are asked again, in milliseconds. Together they are shorter than an
/// election timeout.
const PAUSES: [u64; 3] = [50, 100, 300];

/// The shards of available tables that have a problem.
#[derive(Clone, Default)]
pub(crate) struct Shards {
    /// Shards that can't serve writes and consistent reads.
    pub(crate) problems: Vec<ShardProblem>,
    /// Shards that lack a replica.
    incomplete: BTreeSet<ShardId>,
    /// The replicas whose data is old, without those that are joining or have left.
    pub(crate) behind: BTreeSet<(ShardId, NodeId)>,
}

impl Shards {
    /// The number of shards that serve, but lack a replica.
    pub(crate) fn under_replicated(&self) -> u32 {
        let failing = self
            .problems
            .iter()
            .filter(|it| self.incomplete.contains(&it.id));
        self.incomplete.len().saturating_sub(failing.count()) as u32
    }
}

#[derive(Clone)]
pub(crate) struct ShardProblem {
    pub(crate) table: TableName,
    pub(crate) shard: u32,
    pub(crate) reason: Reason,
    pub(crate) detail: String,
    id: ShardId,
    /// All nodes of the shard answer.
    may_be_handover: bool,
}

/// Judges the shards by what the nodes have answered, and asks again where a leader may be handing
/// over.
pub(super) async fn examine(admin: &Admin, cluster: &Cluster<'_>, deadline: Instant) -> Shards {
    let mut shards = judge(cluster);
    let nodes = cluster.snapshot.members.keys().copied();
    let nodes: BTreeSet<_> = nodes
        .filter(|it| cluster.answer(*it).is_some())
        .collect_tree();
    let confirm = async {
        for pause in PAUSES {
            if shards.behind.is_empty() && !shards.problems.iter().any(|it| it.may_be_handover) {
                return;
            }
            sleep(Duration::from_millis(pause)).await;
            let answers = admin
                .data_nodes
                .ask(
                    Purpose::Report(cluster.snapshot),
                    &nodes,
                    Question::replicas(None),
                )
                .await;
            let snapshot = Arc::clone(&admin.directory.snapshot());
            let later = judge(&Cluster::new(&snapshot, &answers));
            let lasting: BTreeSet<_> = later.problems.iter().map(|it| it.id).collect_tree();
            shards
                .problems
                .retain(|it| !it.may_be_handover || lasting.contains(&it.id));
            // A replica that was missing may be behind by now.
            let lasts = |it: &(ShardId, NodeId)| {
                shards.behind.contains(it) || shards.incomplete.contains(&it.0)
            };
            shards.behind = later.behind.into_iter().filter(lasts).collect_tree();
            shards.incomplete = later.incomplete;
        }
    };
    let half = deadline.saturating_duration_since(Instant::now()) / 2;
    let _ = timeout_at(deadline - half, confirm).await;
    shards
}

fn judge(cluster: &Cluster<'_>) -> Shards {
    let mut shards = Shards::default();
    for table in cluster.tables() {
        for shard in table
            .shard_ids()
            .flat_map(|(id, row)| serving(cluster, id, row))
        {
            let (id, shard) = (ShardId::new(table.id.0, shard.number), &shard);
            let led = members_by_leader(cluster, id, shard);
            let nodes = led.as_ref().unwrap_or(&shard.nodes);
            let replicas: Vec<_> = nodes.iter().map(|it| cluster.replica(id, *it)).collect();
            let staying = nodes.iter().filter(|it| shard.nodes.contains(it));
            let behind = staying.filter(|it| cluster.replica(id, **it).is_some_and(|it| it.behind));
            shards.behind.extend(behind.map(|node| (id, *node)));
            let mut whole = replicas
                .iter()
                .flatten()
                .filter(|it| is_whole(it.state()))
                .count();
            for &node in nodes
                .iter()
                .filter(|it| cluster.replica(id, **it).is_none())
            {
                let ancestors = split::ancestors(id.number);
                let ancestors =
                    ancestors.filter_map(|number| cluster.replica(ShardId { number, ..id }, node));
                let Some(is_building) = builds_child(ancestors) else {
                    continue;
                };
                whole += usize::from(is_building || mutant!(StatusCountsUnbuiltChild));
                if !mutant!(StatusCountsUnbuiltChild) {
                    shards.behind.insert((id, node));
                }
            }
            if led.is_none()
                && let Some((reason, detail)) = problem(&replicas)
            {
                shards.problems.push(ShardProblem {
                    table: table.name.clone(),
                    shard: id.number,
                    reason,
                    detail,
                    id,
                    may_be_handover: nodes.iter().all(|it| cluster.answer(*it).is_some()),
                });
            }
            if whole < table.replicas as usize {
                shards.incomplete.insert(id);
            }
        }
    }
    shards.problems.sort_by(|a, b| a.table.cmp(&b.table));
    shards
}

/// The shards that serve a row's hashes: its children if it is retired, or else itself.
pub(super) fn serving(cluster: &Cluster<'_>, id: ShardId, row: &Shard) -> Vec<Shard> {
    let at = row
        .nodes
        .iter()
        .find_map(|node| cluster.replica(id, *node)?.retired_at);
    at.and_then(|at| row.children(at))
        .map_or_else(|| vec![row.clone()], Vec::from)
}

/// The nodes of a shard's voters, if it has a leader that serves and knows as much as ZooKeeper.
fn members_by_leader(cluster: &Cluster<'_>, id: ShardId, shard: &Shard) -> Option<Vec<NodeId>> {
    let (leader, group) = cluster.group(id)?;
    let counts = group.version >= shard.version && !cluster.replica(id, leader)?.no_quorum;
    counts.then(|| group.voters.iter().map(|it| NodeId(it.node)).collect())
}

/// The problem of a shard, derived from the status of its replicas. `None` in `replicas` stands for
/// a replica that does not answer.
fn problem(replicas: &[Option<&ReplicaStatus>]) -> Option<(Reason, String)> {
    let answering: Vec<&ReplicaStatus> = replicas.iter().copied().flatten().collect();
    let serves =
        |replica: &&&ReplicaStatus| replica.state() == ReplicaState::Leader && !replica.no_quorum;
    if answering.iter().any(|replica| serves(&replica)) {
        return None;
    }
    let stopped = answering
        .iter()
        .filter(|replica| replica.state() == ReplicaState::Stopped);
    let stopped: Vec<&str> = stopped.map(|replica| replica.detail.as_str()).collect();
    let working = answering.len() - stopped.len();
    let majority = replicas.len() / 2 + 1;
    let counted = format!("{working} of {} replicas work and answer", replicas.len());
    if let Some(detail) = stopped.first()
        && working < majority
    {
        return Some((Reason::Corruption, format!("{counted}: {detail}")));
    }
    if working < majority {
        return Some((Reason::NoQuorum, counted));
    }
    if answering.iter().any(|replica| replica.no_quorum) {
        let detail = format!("{counted}, but one of them reaches no majority");
        return Some((Reason::NoQuorum, detail));
    }
    let detail = format!("{counted}, but have not elected a leader yet");
    Some((Reason::NoLeader, detail))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::core::data_nodes::testing::World;

    #[test]
    fn an_unbuilt_child_is_behind_and_also_missing_unless_its_node_builds_it() {
        let alarms = |world: &mut World| {
            let found = judge(&world.cluster());
            (
                found.problems.len(),
                found.under_replicated(),
                found.behind.len(),
            )
        };
        let world = &mut World::new(&[[1, 2, 3]]);
        world.replica(0, 3).retired_at = Some(100);
        world.replica(0, 3).behind = true;
        world.replica(0, 3).copy = Some(api::internal::Cut { at: 100, from: 0 });
        assert_eq!(alarms(world), (2, 0, 6));
        for child in world.table.shards[0].children(100).unwrap() {
            world.host(&child, &[1, 2]);
        }
        assert_eq!(alarms(world), (0, 0, 2));
        world.table.split(0, 100);
        assert_eq!(alarms(world), (0, 0, 2));
        world.replica(0, 3).copy = None;
        assert_eq!(alarms(world), (0, 2, 2));
        world.replica(0, 3).set_state(ReplicaState::Stopped);
        assert_eq!(alarms(world), (0, 2, 0));
        for child in world.table.shards.clone() {
            world.host(&child, &[3]);
        }
        assert_eq!(alarms(world), (0, 0, 0));
    }

    fn replica(state: ReplicaState, no_quorum: bool) -> ReplicaStatus {
        ReplicaStatus {
            state: state.into(),
            no_quorum,
            detail: if state == ReplicaState::Stopped {
                "hash differs".to_owned()
            } else {
                String::new()
            },
            ..ReplicaStatus::default()
        }
    }

    #[test]
    fn the_detail_says_why_enough_replicas_do_not_serve() {
        let follower = replica(ReplicaState::Follower, false);
        let lonely = replica(ReplicaState::Leader, true);
        let detail = |first| problem(&[Some(first), Some(&follower), None]).unwrap().1;
        assert_eq!(
            detail(&follower),
            "2 of 3 replicas work and answer, but have not elected a leader yet"
        );
        assert_eq!(
            detail(&lonely),
            "2 of 3 replicas work and answer, but one of them reaches no majority"
        );
    }

    #[test]
    fn a_shard_is_judged_by_what_its_replicas_say() {
        use ReplicaState::{Candidate, Follower, Leader, Stopped};
        let leader = replica(Leader, false);
        let lonely = replica(Leader, true);
        let follower = replica(Follower, false);
        let candidate = replica(Candidate, false);
        let stopped = replica(Stopped, false);
        let cases = [
            ([Some(&leader), Some(&follower), Some(&follower)], None),
            ([Some(&leader), Some(&follower), None], None),
            (
                [Some(&lonely), Some(&follower), Some(&follower)],
                Some(Reason::NoQuorum),
            ),
            (
                [Some(&follower), Some(&candidate), Some(&follower)],
                Some(Reason::NoLeader),
            ),
            ([Some(&follower), None, None], Some(Reason::NoQuorum)),
            ([None, None, None], Some(Reason::NoQuorum)),
            (
                [Some(&stopped), Some(&stopped), Some(&follower)],
                Some(Reason::Corruption),
            ),
            ([Some(&stopped), Some(&leader), Some(&follower)], None),
        ];
        for (replicas, expected) in cases {
            let found = problem(&replicas).map(|(reason, _)| reason);
            assert_eq!(found, expected, "{replicas:?}");
        }
    }
}
