//! Decides which replicas to replace, as a pure state machine. It only remembers since when things
//! are as they are.
//!
//! A node is *lost* once it was away for [`Timing::replace_after`], a new node has its address, or
//! it is forgotten. Nodes that an operator drains are treated in the same way. If many nodes are
//! away at the same time, a network or a power supply has probably failed. Then they don't count as
//! lost. Neither does a node that an operator holds for maintenance, and nothing is balanced meanwhile.
//!
//! | the group | ZooKeeper's record of the shard | next step |
//! |---|---|---|
//! | is not changing | has other nodes, or an older version | record the present members |
//! | is not changing | is the same, and a node is lost or lacking | record which node gets a new replica |
//! | is not changing | is the same, and a replica is stopped or missing | add a new replica on the same node, or elsewhere if it lacks room |
//! | is not changing | is the same, and a running replica has a hole | the same, once it [may stop](super::holes) |
//! | is not changing | is the same, and the preferred leader is away from its home | prefer a voter at home |
//! | is not changing | names a new node | add a replica there. Withdraw it if the node fails, or if it is no longer needed |
//! | is getting a new replica | | wait. Withdraw it if its node fails |
//! | is exchanging a voter | | wait: this can't be withdrawn |
//! | is retired by a split | | wait until the children are listed |
//!
//! The record names the new node before the group does. So it always names every node that may
//! vote, and a deletion reaches them all. A withdrawal raises the version of the group's
//! configuration. So a late request that adds the replica after all is refused.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use api::internal::Configuration;
use model::split::{self, Fate};
use model::{NodeId, Shard, ShardId, Table, TableId};

use super::nodes::Nodes;
use super::step::Step;
use super::{balance, holes, leaders};
use crate::core::data_nodes::describe::placed;
use crate::core::data_nodes::replicas::{Change, PlannedChange};
use crate::core::directory::{Snapshot, nodes_of};
use crate::core::placement::{Cluster, too_many_away};
use crate::core::timing::Timing;

/// The number of large replicas that a node gets at a time for repairs.
const ARRIVING: usize = 2;
/// How long a node may take to accept a new replica.
const ACCEPTANCE: Duration = Duration::from_mins(1);
/// How long it may take to receive the data: this long, plus the time at the slowest rate.
const TRANSFER: Duration = Duration::from_mins(30);
const SLOWEST_BYTES_PER_SECOND: u64 = 4 << 20;
/// On a slower link no transfer would ever end. So after one has run out of time, its node's next
/// ones get twice as much, up to this factor.
const MOST_TRANSFER_FACTOR: u32 = 64;
/// How long other nodes are preferred after a node has failed to get a replica.
const FORGIVEN: Duration = Duration::from_mins(10);
/// After this time, a node that has returned reports all its replicas.
const SETTLED: Duration = Duration::from_secs(10);

/// What to do now.
#[derive(Debug, Default)]
pub(super) struct Plan {
    /// The tables whose records change.
    pub(super) tables: Vec<Table>,
    pub(super) changes: Vec<PlannedChange>,
    /// Something is in progress, so the next plan is due soon.
    pub(super) is_busy: bool,
}

/// Since when each of some things has been in its present state.
type Since<T> = BTreeMap<T, Duration>;

#[derive(Default)]
pub(super) struct Planner {
    timing: Timing,
    now: Duration,
    /// Members that have replicas and are not alive.
    away: Since<NodeId>,
    alive: Since<NodeId>,
    lost: BTreeSet<NodeId>,
    /// Replicas that are stopped or missing.
    damaged: Since<(ShardId, NodeId)>,
    /// Replicas with a hole. A withdrawn one no longer reports it once it has stopped, so it stays
    /// here until its successor begins.
    holes: BTreeSet<(ShardId, NodeId)>,
    /// New replicas of shards that have a leader.
    arriving: Since<(ShardId, NodeId)>,
    /// The factor for the time of each of these transfers, which is fixed at its start.
    factors: BTreeMap<(ShardId, NodeId), u32>,
    /// The factor for the next transfers to a live node, unless it is 1.
    slow: BTreeMap<NodeId, u32>,
    /// Live nodes that did not manage to get a replica.
    failed: Since<NodeId>,
    /// When balancing is due.
    balance_at: Duration,
    /// The homes at the last plan.
    homes: Vec<(TableId, String)>,
    /// Made anew for each plan.
    nodes: Nodes,
}

impl Planner {
    pub(super) fn new(timing: Timing) -> Self {
        Self {
            balance_at: timing.balance_every,
            timing,
            ..Self::default()
        }
    }

    pub(super) fn plan(&mut self, now: Duration, cluster: &mut Cluster<'_>) -> Plan {
        self.now = now;
        self.observe_nodes(cluster.snapshot);
        self.observe_replicas(cluster);
        self.observe_homes(cluster);
        let mut shards: Vec<_> = changeable(cluster)
            .map(|(table, id, shard)| (cluster.working(id, shard), id, shard, table.replicas))
            .collect();
        // Small shards take seconds, and must not wait hours for large ones.
        shards.sort_by_cached_key(|&(working, id, ..)| (working, cluster.bytes(id)));
        let (mut steps, mut is_healthy, mut is_moving) = (Vec::new(), true, false);
        let mut homeward = leaders::leaders_at_once(cluster);
        for (working, id, shard, replicas) in shards {
            let (group, replicas) = (cluster.group(id).map(|it| it.1), replicas as usize);
            let mut step = group.and_then(|group| self.next(cluster, id, shard, replicas, group));
            let is_settled = group.is_some_and(|group| {
                group.version == shard.version && new_node(shard, group).is_none()
            });
            if step.is_none() && is_settled && homeward > 0 {
                step = leaders::homeward(cluster, id, shard);
                homeward -= usize::from(step.is_some());
            }
            is_healthy &= if let Some(leaving) = shard.leaving {
                is_moving = true;
                // At the end of a move, the old replica goes before the record shows it.
                let is_fine = |&node: &NodeId| node == leaving || cluster.works(id, node);
                shard.nodes.iter().all(is_fine) && cluster.answer(leaving).is_some()
            } else {
                is_settled && working == replicas && step.is_none()
            };
            steps.extend(step.map(|step| (id, step)));
        }
        let is_held = !cluster.snapshot.maintenance.addresses.is_empty();
        if is_healthy && !is_held && now >= self.balance_at {
            steps.extend(balance::replicas(cluster, &mut self.nodes));
            if steps.is_empty() && !is_moving {
                steps = leaders::balance(cluster);
                if steps.is_empty() {
                    self.balance_at = now + self.timing.balance_every;
                }
            }
        }
        self.gather(cluster, steps)
    }

    /// A change of a home makes balancing due.
    fn observe_homes(&mut self, cluster: &Cluster<'_>) {
        let homes = cluster.homes.iter();
        let homes = homes.map(|(&id, &zone)| (id, zone.to_owned())).collect();
        if std::mem::replace(&mut self.homes, homes) != self.homes {
            self.balance_at = self.now;
        }
    }

    fn observe_nodes(&mut self, snapshot: &Snapshot) {
        let (members, live) = (&snapshot.members, &snapshot.live);
        let placed = snapshot.tables().flat_map(|entry| nodes_of(&entry.value));
        let absent = placed.filter(|node| !live.contains(node));
        let (away, forgotten) = absent.partition(|node| members.contains_key(node));
        note(&mut self.away, &away, self.now);
        note(&mut self.alive, live, self.now);
        self.failed.retain(|_, since| self.now < *since + FORGIVEN);
        self.slow.retain(|node, _| live.contains(node));
        self.lost = forgotten;
        let draining = members.values().filter(|member| member.draining);
        self.lost.extend(draining.map(|member| member.id));
        if too_many_away(away.len(), members.len()).is_some() {
            return;
        }
        let address = |node: &NodeId| members.get(node).map(|member| &member.address);
        for (node, since) in &self.away {
            // The process at this address has an empty directory, so it is a new node.
            let has_new_disk = live.iter().any(|other| address(other) == address(node));
            let is_held = snapshot.maintenance.nodes.contains_key(node);
            if has_new_disk || !is_held && self.now >= *since + self.timing.replace_after {
                self.lost.insert(*node);
            }
        }
    }

    fn observe_replicas(&mut self, cluster: &Cluster<'_>) {
        let (mut damaged, mut arriving) = (BTreeSet::new(), BTreeSet::new());
        let had_holes = std::mem::take(&mut self.holes);
        self.nodes = Nodes::new(cluster);
        for node in &mut self.nodes.all {
            node.has_failed = self.failed.contains_key(&node.id);
        }
        for (_, id, shard) in changeable(cluster) {
            let nodes = shard.nodes.iter().copied();
            let nodes =
                nodes.filter(|&node| cluster.is_damaged(id, node) && !cluster.builds(id, node));
            damaged.extend(nodes.map(|node| (id, node)));
            let new = cluster.group(id).and_then(|it| new_node(shard, it.1));
            let replicas = shard.nodes.iter().map(|&node| (id, node));
            self.holes.extend(replicas.filter(|&(id, node)| {
                cluster.has_hole(id, node)
                    || had_holes.contains(&(id, node)) && new.is_none() && !cluster.works(id, node)
            }));
            let Some(new) = new else {
                continue;
            };
            arriving.insert((id, new));
            if let Some(node) = self.nodes.get_mut(new) {
                node.arriving.add(cluster.bytes(id));
            }
            if let Some(node) = shard.leaving.and_then(|node| self.nodes.get_mut(node)) {
                node.leaving.add(cluster.bytes(id));
            }
        }
        note(&mut self.damaged, &damaged, self.now);
        note(&mut self.arriving, &arriving, self.now);
        self.factors.retain(|key, _| arriving.contains(key));
    }

    /// The next step for a shard that should have this many replicas.
    fn next(
        &mut self,
        cluster: &mut Cluster<'_>,
        id: ShardId,
        shard: &Shard,
        replicas: usize,
        group: &Configuration,
    ) -> Option<Step> {
        if group.version < shard.version {
            // The leader has yet to learn what is committed.
            return None;
        }
        let present = placed(shard, group);
        let is_changing = group.learner.is_some() || !group.outgoing.is_empty();
        let is_outdated = if is_changing {
            present.incoming != shard.incoming
        } else {
            group.version > shard.version
        };
        if is_outdated || present.nodes != shard.nodes {
            return Some(Step::Place(present));
        }
        let new = new_node(shard, group).filter(|_| group.outgoing.is_empty());
        if new.is_some_and(|node| self.has_failed(cluster, id, shard, group, node)) {
            return Some(Step::Change(Change::Withdraw));
        }
        if is_changing {
            return None;
        }
        let voter = |node: NodeId| {
            group
                .voters
                .iter()
                .copied()
                .find(|voter| voter.node == node.0)
        };
        let add = |node, replaces: Option<NodeId>| {
            Some(Step::Change(Change::Add(node, replaces.and_then(voter))))
        };
        let is_due = |node: &NodeId| {
            let since = self.damaged.get(&(id, *node));
            // No restart mends a hole.
            since.is_some() && self.holes.contains(&(id, *node))
                || self.has_lasted(since, self.timing.replace_stopped_after)
        };
        let damaged = shard.nodes.iter().copied().find(is_due);
        let mut nodes = shard.nodes.iter().copied();
        let with_hole =
            nodes.find(|&node| cluster.has_hole(id, node) && holes::has_sound_leader(cluster, id));
        // A damaged replica stays until the new one is there, so its node needs room for both.
        let unfit = damaged.or(with_hole).filter(|&node| {
            self.failed.contains_key(&node)
                || damaged.is_none() && holes::lacks_sound_majority(cluster, id, &shard.nodes)
                || !cluster.has_room(id, node)
                || cluster.ancestors(id, node).next().is_some()
        });
        let lost = shard
            .nodes
            .iter()
            .copied()
            .filter(|node| self.lost.contains(node));
        let leaving = lost
            .min_by_key(|node| cluster.works(id, *node))
            .or(shard.leaving)
            .or(unfit);
        let is_needed = leaving.is_some() || shard.nodes.len() < replicas;
        match shard.incoming {
            Some(node) if is_needed => return add(node, leaving),
            Some(_) => return Some(Step::Change(Change::Withdraw)),
            None => {}
        }
        if is_needed && let Some(node) = self.choose(cluster, id, shard, leaving) {
            cluster.reserve(id, node);
            let chosen = self.nodes.get_mut(node)?;
            chosen.load += cluster.weight(id) / chosen.capacity;
            chosen.arriving.add(cluster.bytes(id));
            self.arriving.insert((id, node), self.now);
            if mutant!(TargetAfterChange) {
                return add(node, leaving);
            }
            return Some(Step::Place(Shard {
                incoming: Some(node),
                ..present
            }));
        }
        match damaged {
            Some(node) => self.admit(cluster, id, node, Change::Add(node, voter(node))),
            None => match holes::next(cluster, id, group)? {
                change @ Change::Renew(voter) => {
                    self.admit(cluster, id, NodeId(voter.node), change)
                }
                change => Some(Step::Change(change)),
            },
        }
    }

    /// Replaces a replica on its own node, unless that node gets too many already.
    fn admit(
        &mut self,
        cluster: &Cluster<'_>,
        id: ShardId,
        node: NodeId,
        change: Change,
    ) -> Option<Step> {
        let bytes = cluster.bytes(id);
        let arriving = &mut self.nodes.get_mut(node)?.arriving;
        if !arriving.admit(bytes, ARRIVING) {
            return None;
        }
        arriving.add(bytes);
        self.arriving.insert((id, node), self.now);
        Some(Step::Change(change))
    }

    fn has_lasted(&self, since: Option<&Duration>, time: Duration) -> bool {
        since.is_some_and(|since| self.now >= *since + time)
    }

    /// Whether a transfer has run out of time. If so, the node's next ones get more.
    fn is_overdue(&mut self, id: ShardId, node: NodeId, bytes: u64) -> bool {
        let next = self.slow.get(&node).copied().unwrap_or(1);
        let factor = *self.factors.entry((id, node)).or_insert(next);
        let usual = TRANSFER + Duration::from_secs(bytes / SLOWEST_BYTES_PER_SECOND);
        let is_overdue = self.has_lasted(self.arriving.get(&(id, node)), usual * factor);
        if is_overdue {
            self.slow
                .insert(node, next.max(2 * factor).min(MOST_TRANSFER_FACTOR));
        }
        is_overdue
    }

    /// Whether a node can't get its new replica after all.
    fn has_failed(
        &mut self,
        cluster: &Cluster<'_>,
        id: ShardId,
        shard: &Shard,
        group: &Configuration,
        node: NodeId,
    ) -> bool {
        let is_slow = match group.learner {
            Some(_) => self.is_overdue(id, node, cluster.bytes(id)),
            None => self.has_lasted(self.arriving.get(&(id, node)), ACCEPTANCE),
        };
        let moves = shard.incoming.is_some();
        let has_stopped = group.learner.is_some()
            && cluster.replica(id, node).is_some()
            && !cluster.works(id, node);
        if is_slow || has_stopped || moves && cluster.is_full(node) {
            self.failed.insert(node, self.now);
            if let Some(node) = self.nodes.get_mut(node) {
                node.has_failed = true;
            }
            return true;
        }
        moves && self.lost.contains(&node) || !self.alive.contains_key(&node)
    }

    /// Chooses the node for a new replica: in a zone that the shard uses least, at its home if it
    /// lacks a voter there, and with little load. If these nodes are busy, the shard waits for them.
    fn choose(
        &self,
        cluster: &Cluster<'_>,
        id: ShardId,
        shard: &Shard,
        leaving: Option<NodeId>,
    ) -> Option<NodeId> {
        let (zones, bytes) = (self.nodes.zones(shard, leaving), cluster.bytes(id));
        let has_home_voter = cluster.has_home_voter(id, shard, leaving);
        let mut best = None;
        for node in self.nodes.all.iter().filter(|node| node.is_open) {
            let is_busy = !node.arriving.admit(bytes, ARRIVING);
            // Busy nodes rank the same, so that few of them get the costly check.
            let load = if is_busy { f64::MAX } else { node.load };
            let misses_home = !has_home_voter && !cluster.is_home(id, node.id);
            let rank = (node.has_failed, node.neighbours(&zones), misses_home, load);
            if best.is_none_or(|(known, _)| rank < known)
                && cluster.obstacle(id, shard, node.id).is_none()
            {
                best = Some((rank, (!is_busy).then_some(node.id)));
            }
        }
        best?.1
    }

    /// Turns steps into requests to leaders, and at most one write for each table.
    fn gather(&self, cluster: &Cluster<'_>, steps: Vec<(ShardId, Step)>) -> Plan {
        let mut plan = Plan {
            is_busy: !steps.is_empty() || !self.arriving.is_empty(),
            ..Plan::default()
        };
        let mut places: BTreeMap<_, Vec<Shard>> = BTreeMap::new();
        for (shard, step) in steps {
            match (step, cluster.group(shard)) {
                (Step::Place(record), _) => places.entry(shard.table).or_default().push(record),
                (Step::Change(change), Some((leader, group))) => {
                    plan.changes.push(PlannedChange {
                        shard,
                        leader,
                        version: group.version,
                        change,
                    });
                }
                (Step::Change(_), None) => {}
            }
        }
        for table in cluster.tables() {
            let mut former = table.former.clone();
            former.retain(|&node| {
                !self.has_lasted(self.alive.get(&node), SETTLED)
                    || may_have_replaced(cluster, table, node)
            });
            let places = places.remove(&table.id).unwrap_or_default();
            if !places.is_empty() || former != table.former {
                let mut next = Table {
                    former,
                    ..table.clone()
                };
                for shard in places {
                    next.place(shard);
                }
                plan.tables.push(next);
            }
        }
        plan
    }
}

/// The listed shards whose members can change.
fn changeable<'a>(cluster: &Cluster<'a>) -> impl Iterator<Item = (&'a Table, ShardId, &'a Shard)> {
    let shards = |table: &'a Table| table.shard_ids().map(move |(id, it)| (table, id, it));
    let all = cluster.tables().flat_map(shards);
    all.filter(|(_, id, _)| !cluster.is_retired(*id))
}

/// The node that is getting a new replica of a shard.
fn new_node(shard: &Shard, group: &Configuration) -> Option<NodeId> {
    let promoted = group
        .voters
        .iter()
        .find(|voter| !group.outgoing.is_empty() && !group.outgoing.contains(voter));
    let member = group.learner.as_ref().or(promoted);
    let planned = shard.incoming.filter(|_| group.version <= shard.version);
    member.map(|member| NodeId(member.node)).or(planned)
}

/// Whether a node may still have a replica of the table that was replaced.
fn may_have_replaced(cluster: &Cluster<'_>, table: &Table, node: NodeId) -> bool {
    let Some(answer) = cluster.answer(node) else {
        return true;
    };
    let is_left = |number: u32| {
        // Until children are listed, their parent's row names their nodes.
        let mut line = std::iter::once(number).chain(split::ancestors(number));
        match line.find_map(|number| table.shard(number)) {
            Some(shard) => !shard.nodes.contains(&node) && shard.incoming != Some(node),
            None => table.fate(number) == Fate::Split,
        }
    };
    let mut quarantined = answer.quarantined_replicas.iter();
    let mut running = answer.replicas.iter();
    quarantined.any(|replica| replica.table == table.id.0)
        || running.any(|replica| replica.table == table.id.0 && is_left(replica.shard))
}

/// Notes the time for those of `present` that are new, and forgets all others.
fn note<T: Ord + Copy>(since: &mut Since<T>, present: &BTreeSet<T>, now: Duration) {
    since.retain(|key, _| present.contains(key));
    for &key in present {
        since.entry(key).or_insert(now);
    }
}
