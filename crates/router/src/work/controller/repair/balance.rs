//! Spreads the replicas of a healthy cluster over its zones and disks.
//!
//! For a table, a node's *fullness* is the sum of two ratios: its load to the average load, and the
//! same for this table's replicas alone. So each table is spread, because requests often go to only
//! one. Replicas move from the fullest nodes to the emptiest. Neither a shard's last voter at its
//! [home](crate::core::placement::home) nor its preferred leader leaves that zone.
//!
//! # Why it ends
//!
//! A replica only moves to a node that is emptier than its own node would be without it. Think of
//! each pair of replicas on one node as a cost: the product of their weights, and more within a
//! table. Every such move lowers the sum of these costs, so no placement returns. Moves in progress
//! count as done. A move for zones may raise the sum, but no move spreads a shard over fewer zones.

use std::cmp::Reverse;

use model::{Shard, ShardId, Table};

use super::nodes::Nodes;
use super::step::Step;
use crate::core::placement::{Cluster, after_move};

/// The number of large replicas that a node gets at a time, and that it gives away.
const MOVES_AT_ONCE: usize = 1;
/// A smaller difference in fullness moves nothing. So sizes that waver don't move replicas back.
const TOLERANCE: f64 = 0.1;

/// The moves that can begin now.
pub(super) fn replicas(cluster: &mut Cluster<'_>, nodes: &mut Nodes) -> Vec<(ShardId, Step)> {
    let spread = |table| Spread::new(cluster, nodes, table);
    let mut tables: Vec<_> = cluster.tables().map(spread).collect();
    // Light tables come last, and even out what the heavy ones leave.
    tables.sort_by_key(|table| Reverse(table.weight as u64));
    let weight: f64 = tables.iter().map(|table| table.weight).sum();
    let mut balancer = Balancer {
        usual_load: weight / cluster.snapshot.live.len().max(1) as f64,
        order: (0..nodes.all.len()).map(|node| (0.0, node)).collect(),
        cluster,
        nodes,
        steps: Vec::new(),
    };
    for table in &mut tables {
        balancer.spread_over_zones(table);
    }
    // First the moves that spread a table, then those that at least don't gather it. Otherwise a
    // new node would fill up with the first tables, and have to give them back.
    for least_spread in [0.5, -0.5] {
        for table in &mut tables {
            balancer.even_out(table, least_spread);
        }
    }
    balancer.steps
}

/// A replica that may move. Nodes are named by their positions in [`Nodes`].
struct Replica<'a> {
    id: ShardId,
    shard: &'a Shard,
    node: usize,
    weight: f64,
    bytes: u64,
    /// The zones of the shard's other replicas.
    zones: Vec<usize>,
    /// This plan moves a replica of its shard.
    is_taken: bool,
}

/// Where a table's replicas are.
struct Spread<'a> {
    /// Ordered by node.
    replicas: Vec<Replica<'a>>,
    /// The table's part of each node's load.
    loads: Vec<f64>,
    /// Their average, among as many nodes as the table can use.
    usual_load: f64,
    weight: f64,
}

impl<'a> Spread<'a> {
    fn new(cluster: &Cluster<'_>, nodes: &Nodes, table: &'a Table) -> Self {
        let (mut replicas, mut loads, mut sum) = (Vec::new(), vec![0.0; nodes.all.len()], 0.0);
        for (id, shard) in table.shard_ids() {
            let (weight, bytes) = (cluster.weight(id), cluster.bytes(id));
            let may_move = shard.incoming.is_none() && may_change(cluster, id, shard);
            for node in after_move(shard).filter_map(|node| nodes.position(node)) {
                sum += weight;
                loads[node] += weight / nodes.all[node].capacity;
                replicas.extend(may_move.then(|| Replica {
                    id,
                    shard,
                    node,
                    weight,
                    bytes,
                    zones: nodes.zones(shard, Some(nodes.all[node].id)),
                    is_taken: false,
                }));
            }
        }
        replicas.sort_by_key(|replica| replica.node);
        let count = table.shards.len() * table.replicas as usize;
        Self {
            replicas,
            loads,
            usual_load: sum / count.min(cluster.snapshot.live.len()).max(1) as f64,
            weight: sum,
        }
    }

    /// The positions of a node's replicas.
    fn on(&self, node: usize) -> std::ops::Range<usize> {
        let first = |node| self.replicas.partition_point(|it| it.node < node);
        first(node)..first(node + 1)
    }
}

struct Balancer<'a, 'b> {
    cluster: &'a mut Cluster<'b>,
    nodes: &'a mut Nodes,
    usual_load: f64,
    /// The nodes with their fullness for one table, the fullest first.
    order: Vec<(f64, usize)>,
    steps: Vec<(ShardId, Step)>,
}

impl Balancer<'_, '_> {
    /// Moves replicas to zones that their shards use less.
    fn spread_over_zones(&mut self, table: &mut Spread<'_>) {
        let shares_zone = |it: &Replica<'_>| self.nodes.all[it.node].neighbours(&it.zones) > 0;
        if !table.replicas.iter().any(shares_zone) {
            return;
        }
        self.move_all(table, |this, _, replica| {
            let neighbours = |node: usize| this.nodes.all[node].neighbours(&replica.zones);
            let most = neighbours(replica.node).checked_sub(1)?;
            let mut emptiest = this.order.iter().rev().map(|&(_, node)| node);
            emptiest.find(|&to| neighbours(to) <= most && this.can_take(to, replica))
        });
    }

    /// Moves replicas to emptier nodes. Such a node must have less of the table than the old one
    /// keeps, by `least_spread` times the replica.
    fn even_out(&mut self, table: &mut Spread<'_>, least_spread: f64) {
        self.move_all(table, |this, table, replica| {
            let from = &this.nodes.all[replica.node];
            let own = replica.weight / from.capacity;
            let kept = table.loads[replica.node] - own;
            let most_of_table = kept - least_spread * own;
            if most_of_table < 0.0 {
                return None;
            }
            // A heavy replica must gain more, so that light ones even out small differences.
            let gain = TOLERANCE.max(replica.weight / this.usual_load / 2.0);
            let limit = (from.load - own) / this.usual_load + kept / table.usual_load - gain;
            let neighbours = from.neighbours(&replica.zones);
            let emptiest = this.order.iter().rev().take_while(|it| it.0 < limit);
            emptiest.map(|&(_, node)| node).find(|&to| {
                table.loads[to] <= most_of_table
                    && this.nodes.all[to].neighbours(&replica.zones) <= neighbours
                    && this.can_take(to, replica)
            })
        });
    }

    /// Offers each replica once to `target`, always from the node that is fullest by then.
    fn move_all(
        &mut self,
        table: &mut Spread<'_>,
        target: impl Fn(&Self, &Spread<'_>, &Replica<'_>) -> Option<usize>,
    ) {
        let mut untried: Vec<_> = (0..self.order.len()).map(|node| table.on(node)).collect();
        loop {
            for (fullness, node) in &mut self.order {
                *fullness = self.nodes.all[*node].load / self.usual_load
                    + table.loads[*node] / table.usual_load;
            }
            self.order
                .sort_by(|a, b| b.0.total_cmp(&a.0).then(a.1.cmp(&b.1)));
            let found = self.order.iter().find_map(|&(_, from)| {
                let leaving = self.nodes.all[from].leaving;
                untried[from].find_map(|position| {
                    let replica = &table.replicas[position];
                    if replica.is_taken || !leaving.admit(replica.bytes, MOVES_AT_ONCE) {
                        return None;
                    }
                    Some((position, target(self, table, replica)?))
                })
            });
            let Some((position, to)) = found else { return };
            self.begin(table, position, to);
        }
    }

    fn can_take(&self, node: usize, replica: &Replica<'_>) -> bool {
        let (node, Replica { id, shard, .. }) = (&self.nodes.all[node], replica);
        let from = self.nodes.all[replica.node].id;
        node.is_open
            && !node.has_failed
            && node.arriving.admit(replica.bytes, MOVES_AT_ONCE)
            && self.cluster.obstacle(*id, shard, node.id).is_none()
            && (!self.cluster.is_home(*id, from)
                || self.cluster.is_home(*id, node.id)
                || self.cluster.has_home_voter(*id, shard, Some(from)))
            // A node refuses a child that it has yet to build from its parent.
            && self.cluster.ancestors(*id, node.id).next().is_none()
    }

    fn begin(&mut self, table: &mut Spread<'_>, position: usize, to: usize) {
        let (replica, nodes) = (&table.replicas[position], &mut self.nodes.all);
        let (id, shard, from) = (replica.id, replica.shard, replica.node);
        for (node, weight) in [(from, -replica.weight), (to, replica.weight)] {
            let load = weight / nodes[node].capacity;
            nodes[node].load += load;
            table.loads[node] += load;
        }
        nodes[from].leaving.add(replica.bytes);
        nodes[to].arriving.add(replica.bytes);
        self.cluster.reserve(id, nodes[to].id);
        let moving = Shard {
            incoming: Some(nodes[to].id),
            leaving: Some(nodes[from].id),
            ..shard.clone()
        };
        self.steps.push((id, Step::Place(moving)));
        for node in shard.nodes.iter().filter_map(|it| self.nodes.position(*it)) {
            let held = table.on(node);
            for replica in &mut table.replicas[held] {
                replica.is_taken |= replica.id == id;
            }
        }
    }
}

/// A damaged replica can't be copied, and may wait for an operator.
pub(super) fn may_change(cluster: &Cluster<'_>, id: ShardId, shard: &Shard) -> bool {
    !cluster.is_splitting(id) && !shard.nodes.iter().any(|&it| cluster.is_unsound(id, it))
}
