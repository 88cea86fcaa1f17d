//! A table, and what six data nodes report about it.

use api::internal::{
    Configuration, DescribeResponse, Extent, Member, ReplicaState, ReplicaStatus, ShardWork, Work,
};
use coordination::records::MemberRecord;
use model::{Level, NodeId, Shard, Table, TableId, TableState};

use crate::core::data_nodes::describe::Answers;
use crate::core::directory::Snapshot;

pub(crate) struct World {
    pub(crate) table: Table,
    pub(crate) snapshot: Snapshot,
    pub(crate) answers: Answers,
}

impl World {
    /// The table has a healthy shard on each of these sets of nodes.
    pub(crate) fn new(shards: &[[u64; 3]]) -> Self {
        let nodes = shards.iter().map(|it| it.map(NodeId).to_vec()).collect();
        let mut world = Self {
            table: Table::new(TableId(7), "people".parse().unwrap(), nodes),
            snapshot: Snapshot::default(),
            answers: Answers::new(),
        };
        world.table.state = TableState::Available;
        for id in (1..=6).map(NodeId) {
            let record = MemberRecord {
                id,
                address: format!("host:{}", id.0),
                zone: None,
                epoch: None,
                void_to: None,
                draining: false,
                level: Level::CURRENT,
            };
            world.snapshot.members.insert(id, record);
            world.snapshot.live.insert(id);
            world.answers.insert(id, Ok(DescribeResponse::default()));
        }
        for (shard, nodes) in world.table.shards.clone().iter().zip(shards) {
            world.host(shard, nodes);
        }
        world
    }

    /// These nodes report a replica. The shard's first node leads.
    pub(crate) fn host(&mut self, shard: &Shard, nodes: &[u64]) {
        let voters: Vec<_> = shard.nodes.iter().map(|it| it.0).collect();
        for &node in nodes {
            let mut replica = ReplicaStatus {
                table: self.table.id.0,
                shard: shard.number,
                state: ReplicaState::Follower.into(),
                extent: Some(Extent {
                    first_hash: shard.range.first,
                    last_hash: shard.range.last,
                    version: shard.version,
                    nodes: voters.clone(),
                    changing: None,
                }),
                ..ReplicaStatus::default()
            };
            if node == voters[0] {
                replica.set_state(ReplicaState::Leader);
                replica.configuration = Some(Configuration {
                    version: shard.version,
                    voters: voters
                        .iter()
                        .map(|&node| Member {
                            replica: node,
                            node,
                        })
                        .collect(),
                    ..Configuration::default()
                });
            }
            self.node(node).replicas.push(replica);
        }
    }

    /// A node reports only this keyed work, in units a second.
    pub(crate) fn set_work(&mut self, shard: u32, node: u64, all: u64, of_hottest_key: u64) {
        let work = ShardWork {
            table: self.table.id.0,
            shard,
            keyed_work: 10 * all,
            hottest_key_work: 10 * of_hottest_key,
            ..ShardWork::default()
        };
        self.node(node).work = Some(Work {
            seconds: 10.0,
            shards: vec![work],
            index_keys: Vec::new(),
        });
    }

    pub(crate) fn remove(&mut self, shard: u32, nodes: &[u64]) {
        for &node in nodes {
            self.node(node).replicas.retain(|it| it.shard != shard);
        }
    }

    pub(crate) fn node(&mut self, node: u64) -> &mut DescribeResponse {
        self.answers
            .get_mut(&NodeId(node))
            .unwrap()
            .as_mut()
            .unwrap()
    }

    pub(crate) fn replica(&mut self, shard: u32, node: u64) -> &mut ReplicaStatus {
        let mut replicas = self.node(node).replicas.iter_mut();
        replicas.find(|it| it.shard == shard).unwrap()
    }
}
