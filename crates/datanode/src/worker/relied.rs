use std::collections::{BTreeMap, BTreeSet};

use model::{CollectTree as _, NodeId, ShardId};

use crate::tuning::Tuning;

/// The nodes that quiesced replicas rely on.
#[derive(Default)]
pub(super) struct Relied {
    ticks: u64,
    nodes: BTreeMap<NodeId, Neighbour>,
}

/// A node that replicas rely on.
struct Neighbour {
    /// The incarnation of its process; 0 until the first frame from it.
    incarnation: u64,
    heard_at: u64,
    /// The groups whose replicas rely on it.
    groups: BTreeSet<ShardId>,
}

impl Relied {
    /// The number of ticks since the start.
    pub(super) fn ticks(&self) -> u64 {
        self.ticks
    }

    /// Called once per tick: adds the nodes to `signs` that need a sign of life. Returns the groups
    /// that rely on a silent node.
    pub(super) fn tick(
        &mut self,
        tuning: &Tuning,
        signs: &mut BTreeSet<NodeId>,
    ) -> BTreeSet<ShardId> {
        self.ticks += 1;
        if self.ticks.is_multiple_of(u64::from(tuning.heartbeat_ticks)) {
            signs.extend(self.nodes.keys());
        }
        self.lost(u64::from(tuning.election_ticks))
    }

    /// Sets the nodes that a group relies on.
    pub(super) fn set(&mut self, shard: ShardId, nodes: &[NodeId]) {
        for neighbour in self.nodes.values_mut() {
            neighbour.groups.remove(&shard);
        }
        for &node in nodes {
            let heard_at = self.ticks;
            let neighbour = self.nodes.entry(node).or_insert_with(|| Neighbour {
                incarnation: 0,
                heard_at,
                groups: BTreeSet::new(),
            });
            neighbour.groups.insert(shard);
        }
        self.nodes
            .retain(|_, neighbour| !neighbour.groups.is_empty());
    }

    /// Removes the nodes that were silent for this many ticks, and returns the groups that relied
    /// on them.
    fn lost(&mut self, ticks: u64) -> BTreeSet<ShardId> {
        let now = self.ticks;
        let lost = self
            .nodes
            .extract_if(.., |_, neighbour| now - neighbour.heard_at >= ticks);
        lost.flat_map(|(_, neighbour)| neighbour.groups)
            .collect_tree()
    }

    /// The number of ticks since a node was last heard.
    pub(super) fn silence(&self, node: NodeId) -> u32 {
        let neighbour = self.nodes.get(&node);
        let ticks = neighbour.map_or(0, |neighbour| self.ticks - neighbour.heard_at);
        u32::try_from(ticks).unwrap_or(u32::MAX)
    }

    /// Records a sign of life from a node. Returns the groups that relied on an earlier process of
    /// it.
    pub(super) fn heard(&mut self, node: NodeId, incarnation: u64) -> BTreeSet<ShardId> {
        let Some(neighbour) = self.nodes.get_mut(&node) else {
            return BTreeSet::new();
        };
        neighbour.heard_at = self.ticks;
        let before = std::mem::replace(&mut neighbour.incarnation, incarnation);
        if before == 0 || before == incarnation {
            return BTreeSet::new();
        }
        std::mem::take(&mut neighbour.groups)
    }
}
