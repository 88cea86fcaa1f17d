//! Spreads the replicas of a healthy cluster over its zones and disks, and then its leaders.

use std::collections::BTreeMap;

use model::{Level, NodeId, Shard, ShardId, Table};

use super::step::Step;
use crate::data_nodes::replicas::Change;
use crate::placement::Cluster;

/// The number of shards that get another preferred leader at a time.
const LEADERS_AT_ONCE: usize = 16;

/// The move of one replica that improves the balance most. `may_take` can exclude nodes.
pub(super) fn replica(
    cluster: &Cluster<'_>,
    may_take: impl Fn(NodeId) -> bool,
) -> Option<(ShardId, Step)> {
    let mut best = None;
    for table in cluster.tables() {
        let held = count(table.shards.iter().flat_map(|shard| &shard.nodes));
        for (id, shard) in table.shard_ids() {
            for to in cluster.takers(id, shard).filter(|node| may_take(*node)) {
                for &from in &shard.nodes {
                    let [before, after] =
                        [from, to].map(|node| cluster.neighbours(shard, Some(from), node));
                    if after > before || after == before && !evens_out(cluster, id, from, to) {
                        continue;
                    }
                    let gap = cluster.load(from).saturating_sub(cluster.load(to));
                    // The last criterion spreads each table, because requests often go to only one.
                    let rank = (before - after, gap, surplus(&held, from, to));
                    if best.is_none_or(|(known, _)| rank > known) {
                        best = Some((rank, (id, shard, from, to)));
                    }
                }
            }
        }
    }
    let (_, (id, shard, from, to)) = best?;
    let moving = Shard {
        incoming: Some(to),
        leaving: Some(from),
        ..shard.clone()
    };
    Some((id, Step::Place(moving)))
}

/// Whether the loads of two nodes differ by more than a tenth, and a move would not reverse that.
fn evens_out(cluster: &Cluster<'_>, id: ShardId, from: NodeId, to: NodeId) -> bool {
    let gap = cluster.load(from).saturating_sub(cluster.load(to));
    10 * gap > cluster.load(from) && gap >= cluster.weight(id, from) + cluster.weight(id, to)
}

/// Other preferred leaders, so that each node leads its share of each table, and of all tables.
pub(super) fn leaders(cluster: &Cluster<'_>) -> Vec<(ShardId, Step)> {
    fn preferred(table: &Table) -> impl Iterator<Item = &NodeId> {
        table.shards.iter().filter_map(|shard| shard.nodes.first())
    }
    let mut overall = count(cluster.tables().flat_map(preferred));
    let mut steps = Vec::new();
    for table in cluster.tables() {
        let mut led = count(preferred(table));
        for (id, shard) in table.shard_ids() {
            let Some((&from, (leader, group))) = shard.nodes.first().zip(cluster.group(id)) else {
                continue;
            };
            let gain = |to| {
                (
                    surplus(&led, from, NodeId(to)),
                    surplus(&overall, from, NodeId(to)),
                )
            };
            let best = group.voters.iter().max_by_key(|voter| gain(voter.node));
            if let Some(&voter) = best.filter(|voter| gain(voter.node) >= (1, 2))
                && cluster.level(leader) >= Some(Level::GROWING_GROUPS)
                && steps.len() < LEADERS_AT_ONCE
            {
                for counts in [&mut led, &mut overall] {
                    *counts.entry(from).or_default() -= 1;
                    *counts.entry(NodeId(voter.node)).or_default() += 1;
                }
                steps.push((id, Step::Change(Change::Prefer(voter))));
            }
        }
    }
    steps
}

fn count<'a>(nodes: impl Iterator<Item = &'a NodeId>) -> BTreeMap<NodeId, i64> {
    let mut counts = BTreeMap::new();
    for &node in nodes {
        *counts.entry(node).or_default() += 1;
    }
    counts
}

/// How many more `from` has than `to`.
fn surplus(counts: &BTreeMap<NodeId, i64>, from: NodeId, to: NodeId) -> i64 {
    counts.get(&from).unwrap_or(&0) - counts.get(&to).unwrap_or(&0)
}
