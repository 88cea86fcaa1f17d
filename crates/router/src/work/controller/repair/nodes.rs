//! The data nodes while a plan is made: their loads, and the replicas that come and go.
//!
//! A plan may compare every shard with every node. So all that a comparison needs is in one list,
//! and zones are numbers.

use std::collections::BTreeMap;

use model::{NodeId, Shard};

use crate::core::placement::Cluster;

/// Small replicas move together up to this size. Their moves take looks of the controller, and
/// hardly any work.
const SMALL_BYTES: u64 = 64 << 20;
/// They are at most one in so many of a usual node's replicas, because a move can pause a shard. A
/// fuller node gives that part of its own away, or it would take long to relieve in a large cluster.
const SMALL_ONE_IN: usize = 12;
/// Each costs its node a read of the table's record.
const MOST_SMALL: usize = 32;

/// The replicas that move to a node, or away from it.
#[derive(Clone, Copy, Default)]
pub(super) struct Moves {
    count: usize,
    bytes: u64,
    /// The limit for small ones.
    small: usize,
}

impl Moves {
    /// No moves yet, for a node with so many replicas.
    fn none(replicas: usize) -> Self {
        Self {
            small: (replicas / SMALL_ONE_IN).min(MOST_SMALL),
            ..Self::default()
        }
    }

    /// Whether a replica of this size may move too, if the limit for large ones is `limit`.
    pub(super) fn admit(self, bytes: u64, limit: usize) -> bool {
        self.count < limit || self.count < self.small && self.bytes + bytes <= SMALL_BYTES
    }

    pub(super) fn add(&mut self, bytes: u64) {
        self.count += 1;
        self.bytes += bytes;
    }
}

pub(super) struct Node {
    pub(super) id: NodeId,
    /// A node without a label has a zone of its own.
    pub(super) zone: usize,
    /// See [`Cluster::capacity`].
    pub(super) capacity: f64,
    /// See [`Cluster::load`].
    pub(super) load: f64,
    /// It answers, has room and is not being drained. [`Cluster::obstacle`] has the last word.
    pub(super) is_open: bool,
    /// It has failed to get a replica lately.
    pub(super) has_failed: bool,
    pub(super) arriving: Moves,
    pub(super) leaving: Moves,
}

#[derive(Default)]
pub(super) struct Nodes {
    /// The cluster's members, ordered by id.
    pub(super) all: Vec<Node>,
}

impl Nodes {
    /// Counts no moves yet.
    pub(super) fn new(cluster: &Cluster<'_>) -> Self {
        let members = &cluster.snapshot.members;
        let mut held = BTreeMap::<NodeId, usize>::new();
        let mut replicas = 0;
        for table in cluster.tables() {
            replicas += table.shards.len() * table.replicas as usize;
            for node in table.shards.iter().flat_map(|it| &it.nodes) {
                *held.entry(*node).or_default() += 1;
            }
        }
        let usual = replicas / members.len().max(1);
        let all = members.iter().enumerate().map(|(position, (&id, member))| {
            let mut zones = members.values().map(|other| &other.zone);
            let first = zones.position(|zone| zone.is_some() && *zone == member.zone);
            Node {
                id,
                zone: first.unwrap_or(position),
                capacity: cluster.capacity(id),
                load: cluster.load(id) as f64,
                is_open: cluster.answer(id).is_some() && !member.draining && !cluster.is_full(id),
                has_failed: false,
                arriving: Moves::none(usual),
                leaving: Moves::none(held.get(&id).map_or(usual, |own| usual.max(*own))),
            }
        });
        Self { all: all.collect() }
    }

    pub(super) fn position(&self, id: NodeId) -> Option<usize> {
        self.all.binary_search_by_key(&id, |node| node.id).ok()
    }

    pub(super) fn get_mut(&mut self, id: NodeId) -> Option<&mut Node> {
        self.position(id).map(|position| &mut self.all[position])
    }

    /// The zones of a shard's nodes, apart from the one that is `leaving`.
    pub(super) fn zones(&self, shard: &Shard, leaving: Option<NodeId>) -> Vec<usize> {
        let staying = shard.nodes.iter().filter(|node| Some(**node) != leaving);
        let positions = staying.filter_map(|node| self.position(*node));
        positions.map(|position| self.all[position].zone).collect()
    }
}

impl Node {
    /// How many of these zones are its own.
    pub(super) fn neighbours(&self, zones: &[usize]) -> usize {
        zones.iter().filter(|zone| **zone == self.zone).count()
    }
}
