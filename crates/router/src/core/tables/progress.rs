//! The progress of a table's creation or deletion. It is derived from the data nodes' answers, so
//! any router can report it, not only the controller.

use std::collections::{BTreeSet, HashMap};

use api::internal::{ReplicaState, ReplicaStatus};
use model::{CollectTree as _, NodeId, Table, TableState};

use crate::core::data_nodes::describe::Answers;

/// The status of each replica.
pub(crate) type Statuses<'a> = HashMap<(NodeId, u32), &'a ReplicaStatus>;

#[derive(Debug, Default, PartialEq)]
pub(crate) struct TableProgress {
    pub(crate) led_shards: u32,
    /// Number of shards that can no longer serve requests.
    pub(crate) sealed_shards: u32,
    /// Live nodes that have still to destroy their replicas.
    pub(crate) unconfirmed: Vec<NodeId>,
    /// Silent nodes that could still serve a shard.
    pub(crate) waits_for: Vec<NodeId>,
}

/// `None` for an available table. `live` are the nodes that are alive, `lost` those that were
/// forgotten.
pub(crate) fn progress(
    table: &Table,
    answers: &Answers,
    statuses: &Statuses<'_>,
    live: &BTreeSet<NodeId>,
    lost: &BTreeSet<NodeId>,
) -> Option<TableProgress> {
    match table.state {
        TableState::Available => None,
        TableState::Creating => Some(TableProgress {
            led_shards: led(table, statuses),
            ..TableProgress::default()
        }),
        TableState::Deleting => {
            let unfinished = unfinished(table, answers, statuses, lost);
            Some(TableProgress {
                led_shards: led(table, statuses),
                sealed_shards: table.shards.len() as u32 - unfinished.shards,
                unconfirmed: unconfirmed(table, answers, live),
                waits_for: unfinished.nodes.into_iter().collect(),
            })
        }
    }
}

fn led(table: &Table, statuses: &Statuses<'_>) -> u32 {
    let shards = table.shard_ids().filter(|(id, shard)| {
        let said = shard
            .nodes
            .iter()
            .filter_map(|&node| statuses.get(&(node, id.number)));
        said.into_iter()
            .any(|status| status.state() == ReplicaState::Leader)
    });
    shards.count() as u32
}

/// What a deletion still waits for.
#[derive(Default)]
struct Unfinished {
    /// Number of shards that could still serve requests.
    shards: u32,
    /// Silent nodes that could still serve these shards. The nodes that answer will destroy their
    /// replicas.
    nodes: BTreeSet<NodeId>,
}

/// Applies the same rule as the controller. One sealed replica proves that the shard is sealed,
/// because replicas apply only committed entries.
fn unfinished(
    table: &Table,
    answers: &Answers,
    statuses: &Statuses<'_>,
    lost: &BTreeSet<NodeId>,
) -> Unfinished {
    let mut unfinished = Unfinished::default();
    for (id, shard) in table.shard_ids() {
        let status = |node: &NodeId| statuses.get(&(*node, id.number));
        let sealed = |node: &NodeId| status(node).is_some_and(|status| status.sealed);
        let answers = |node: &NodeId| answers.get(node).is_some_and(Result::is_ok);
        let gone =
            |node: &&NodeId| lost.contains(*node) || (answers(node) && status(node).is_none());
        let holders = shard.holders();
        let gone: BTreeSet<NodeId> = holders.iter().filter(gone).copied().collect_tree();
        let left = holders.iter().filter(|node| !gone.contains(node));
        if left.clone().count() > shard.nodes.len() / 2 && !holders.iter().any(sealed) {
            unfinished.shards += 1;
            unfinished.nodes.extend(left.filter(|node| !answers(node)));
        }
    }
    unfinished
}

fn unconfirmed(table: &Table, answers: &Answers, live: &BTreeSet<NodeId>) -> Vec<NodeId> {
    let has = |node: &NodeId| match answers.get(node) {
        Some(Ok(answer)) => answer.replicas.iter().any(|r| r.table == table.id.0),
        Some(Err(_)) | None => true,
    };
    let nodes = crate::core::directory::nodes_of(table);
    let waited_for = nodes.iter().filter(|node| live.contains(node) && has(node));
    waited_for.copied().collect()
}

/// For a node that lacks a child of a split: whether it is building that from one of its `ancestors`.
/// `None` if none of them works.
pub(crate) fn builds_child<'a>(ancestors: impl Iterator<Item = &'a ReplicaStatus>) -> Option<bool> {
    let working = ancestors.filter(|it| is_whole(it.state()));
    working.map(|it| it.copy.is_some()).max()
}

/// Whether the replica works.
pub(crate) fn is_whole(state: ReplicaState) -> bool {
    match state {
        ReplicaState::Follower
        | ReplicaState::Leader
        | ReplicaState::Candidate
        | ReplicaState::Behind => true,
        ReplicaState::Unspecified
        | ReplicaState::Unreachable
        | ReplicaState::Absent
        | ReplicaState::Stopped => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use api::internal::DescribeResponse;
    use model::TableId;

    fn table(state: TableState) -> Table {
        let nodes = vec![NodeId(1), NodeId(2), NodeId(3)];
        Table {
            state,
            ..Table::new(TableId(7), "people".parse().unwrap(), vec![nodes; 2])
        }
    }

    fn replica(shard: u32, leads: bool, sealed: bool) -> ReplicaStatus {
        let state = if leads {
            ReplicaState::Leader
        } else {
            ReplicaState::Follower
        };
        ReplicaStatus {
            table: 7,
            shard,
            state: state.into(),
            sealed,
            ..ReplicaStatus::default()
        }
    }

    fn holds(
        node: u64,
        replicas: Vec<ReplicaStatus>,
    ) -> (NodeId, Result<DescribeResponse, String>) {
        let answer = DescribeResponse {
            node,
            replicas,
            ..DescribeResponse::default()
        };
        (NodeId(node), Ok(answer))
    }

    fn told(state: TableState, answers: &Answers) -> Option<TableProgress> {
        let live = (1..=3).map(NodeId).collect();
        let statuses = super::super::describe::by_replica(answers, TableId(7));
        progress(&table(state), answers, &statuses, &live, &BTreeSet::new())
    }

    #[test]
    fn a_creation_counts_the_shards_that_are_led() {
        let answers: Answers = [
            holds(1, vec![replica(0, true, false)]),
            holds(2, vec![replica(0, false, false), replica(1, false, false)]),
            (NodeId(3), Err("down".to_owned())),
        ]
        .into();
        assert_eq!(told(TableState::Available, &answers), None);
        let progress = told(TableState::Creating, &answers).unwrap();
        assert_eq!(progress.led_shards, 1);
        assert_eq!(progress.unconfirmed, []);
    }

    #[test]
    fn a_deletion_counts_what_is_sealed_and_names_who_holds_something() {
        let answers: Answers = [
            holds(1, vec![replica(0, true, true), replica(1, false, false)]),
            holds(2, vec![replica(0, false, true), replica(1, false, false)]),
            holds(3, vec![replica(0, false, false), replica(1, true, false)]),
        ]
        .into();
        let progress = told(TableState::Deleting, &answers).unwrap();
        assert_eq!((progress.sealed_shards, progress.unconfirmed.len()), (1, 3));
        assert_eq!(progress.waits_for, [], "all of them answer");
        let answers: Answers = [
            holds(1, vec![]),
            holds(2, vec![]),
            (NodeId(3), Err("slow".to_owned())),
        ]
        .into();
        let progress = told(TableState::Deleting, &answers).unwrap();
        assert_eq!(progress.sealed_shards, 2);
        assert_eq!(progress.unconfirmed, [NodeId(3)]);
        assert_eq!(progress.waits_for, []);
    }

    #[test]
    fn a_deletion_names_the_nodes_that_could_still_serve() {
        let down = |node| (NodeId(node), Err("down".to_owned()));
        let answers: Answers = [holds(1, vec![]), down(2), down(3)].into();
        let progress = told(TableState::Deleting, &answers).unwrap();
        assert_eq!(progress.sealed_shards, 0);
        let both = [2, 3].map(NodeId);
        assert_eq!(progress.waits_for, both);
        let statuses = HashMap::new();
        let judge = |table: &Table, lost| {
            super::progress(table, &answers, &statuses, &BTreeSet::new(), &lost).unwrap()
        };
        let table = table(TableState::Deleting);
        assert_eq!(judge(&table, [NodeId(3)].into()).sealed_shards, 2);
    }
}
