//! A made-up cluster of 100 nodes in five zones, to measure how long a plan takes.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use api::internal::{Configuration, DescribeResponse, Member, ReplicaState, ReplicaStatus};
use coordination::records::MemberRecord;
use model::{CollectTree as _, Level, NodeId, Table, TableId, TableState};
use tokio::time::Instant;

use super::planner::Planner;
use crate::core::data_nodes::describe::Answers;
use crate::core::directory::{Snapshot, TableEntry};
use crate::core::placement::Cluster;
use crate::core::timing::Timing;

const NODES: u64 = 100;
const ZONES: u64 = 5;

/// Plans for tables with shards of 1 GiB. Returns each situation, the median time of its plan, and
/// the number of moves that the plan begins.
pub fn time_plans(tables: u64, shards: u64) -> [(&'static str, Duration, usize); 3] {
    let balanced = records(tables, shards);
    let (mut shrunk, mut grown) = (balanced.clone(), balanced.clone());
    shrunk.live.retain(|node| node.0 % ZONES != 0);
    shrunk.members.retain(|node, _| node.0 % ZONES != 0);
    join(&mut grown, NODES + 10);
    let situations = [
        ("balanced", balanced),
        ("a zone is lost", shrunk),
        ("ten new nodes", grown),
    ];
    situations.map(|(situation, snapshot)| {
        let answers = answers(&snapshot);
        let mut runs = [(); 5].map(|()| {
            let (begun, timing) = (Instant::now(), Timing::default());
            let now = timing.balance_every;
            let plan = Planner::new(timing).plan(now, &mut Cluster::new(&snapshot, &answers));
            let shards = plan.tables.iter().flat_map(|table| &table.shards);
            (begun.elapsed(), shards.filter_map(|it| it.incoming).count())
        });
        runs.sort_unstable();
        let (time, moves) = runs[runs.len() / 2];
        (situation, time, moves)
    })
}

/// So many tables with so many shards each, which are spread evenly.
pub(crate) fn records(tables: u64, shards: u64) -> Snapshot {
    let mut snapshot = Snapshot::default();
    join(&mut snapshot, NODES);
    let nodes = |shard| [0, 33, 66].map(|step| NodeId((shard + step) % NODES + 1));
    let names = (0..).filter_map(|number| format!("table-{number}").parse().ok());
    for (number, name) in (0..tables).zip(names) {
        let placed = (0..shards).map(|shard| nodes(number * shards + shard).to_vec());
        let mut value = Table::new(TableId(number + 1), name, placed.collect());
        value.state = TableState::Available;
        snapshot.set_table(value.id, Some(Arc::new(TableEntry { value, version: 0 })));
    }
    snapshot
}

/// Adds nodes until there are so many.
fn join(snapshot: &mut Snapshot, nodes: u64) {
    for id in (1..=nodes).map(NodeId) {
        let record = MemberRecord {
            id,
            address: format!("host-{}:7500", id.0),
            zone: Some(format!("zone-{}", id.0 % ZONES)),
            epoch: None,
            void_to: None,
            draining: false,
            level: Level::CURRENT,
        };
        snapshot.members.insert(id, record);
        snapshot.live.insert(id);
    }
}

/// What the live nodes report. The first one of each shard leads it.
fn answers(snapshot: &Snapshot) -> Answers {
    let mut answers = BTreeMap::<NodeId, DescribeResponse>::new();
    for (id, shard) in snapshot.tables().flat_map(|it| it.value.shard_ids()) {
        let voter = |&NodeId(node): &NodeId| Member {
            replica: node,
            node,
        };
        let mut state = ReplicaState::Leader;
        for &node in shard.nodes.iter().filter(|it| snapshot.live.contains(it)) {
            let replica = ReplicaStatus {
                table: id.table.0,
                shard: id.number,
                state: std::mem::replace(&mut state, ReplicaState::Follower).into(),
                bytes: 1 << 30,
                configuration: Some(Configuration {
                    voters: shard.nodes.iter().map(voter).collect(),
                    ..Configuration::default()
                }),
                ..ReplicaStatus::default()
            };
            answers.entry(node).or_default().replicas.push(replica);
        }
    }
    let answer = |node: &NodeId| (*node, Ok(answers.remove(node).unwrap_or_default()));
    snapshot.live.iter().map(answer).collect_tree()
}
