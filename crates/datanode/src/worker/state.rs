//! The state of a worker and of one of its turns, with what all steps of a turn share.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use model::{NodeId, ShardId, TableId};
use raft::{Index, PersistToken, Replica};
use storage::log::Record;

use super::clock::WallClock;
use super::disks::Disks;
use super::group::{Group, Running};
use super::input::Callback;
use super::levels::Levels;
use super::output::Outputs;
use super::relied::Relied;
use super::status::ReplicaStatus;
use crate::tuning::Tuning;
use environment::Now;

/// See the [module](super).
pub struct Worker {
    pub(super) node: NodeId,
    pub(super) tuning: Tuning,
    pub(super) groups: BTreeMap<ShardId, Group>,
    pub(super) last_ticket: u64,
    pub(super) unsynced: VecDeque<Unsynced>,
    pub(super) last_read: u64,
    pub(super) next_persist_millis: u64,
    /// The state store was asked to become durable and has not confirmed it yet.
    pub(super) persisting: bool,
    pub(super) disks: Disks,
    pub(super) relied: Relied,
    pub(super) levels: Levels,
    /// The node is shutting down, so it hands over every leadership that it gets.
    pub(super) leaving: bool,
    pub(super) wall_clock: WallClock,
    /// See [`Outputs`]; 0 before the first tick.
    pub(super) ages_hold_until: u64,
}

/// Effects that wait until a batch of the log is durable.
#[derive(Default)]
pub(super) struct Unsynced {
    pub(super) ticket: u64,
    pub(super) tokens: Vec<(ShardId, PersistToken)>,
    pub(super) installed: Vec<(Index, Callback<Option<Index>>)>,
}

/// Collects the results of a turn.
#[derive(Default)]
pub(super) struct Turn {
    pub(super) now: Now,
    pub(super) touched: BTreeSet<ShardId>,
    pub(super) records: Vec<Record>,
    pub(super) unsynced: Unsynced,
    pub(super) outputs: Outputs,
}

impl Worker {
    /// Creates a worker without groups.
    pub fn new(node: NodeId, tuning: Tuning) -> Self {
        Self {
            node,
            tuning,
            groups: BTreeMap::new(),
            last_ticket: 0,
            unsynced: VecDeque::new(),
            last_read: 0,
            next_persist_millis: 0,
            persisting: false,
            disks: Disks::default(),
            relied: Relied::default(),
            levels: Levels::default(),
            leaving: false,
            wall_clock: WallClock::default(),
            ages_hold_until: 0,
        }
    }

    /// The node that this worker belongs to.
    pub fn node(&self) -> NodeId {
        self.node
    }

    /// Whether a batch that was sent to the log is not yet known to be durable.
    pub fn waits_for_log(&self) -> bool {
        !self.unsynced.is_empty()
    }

    /// The replicas that have not stopped, including quarantined ones.
    pub fn replicas(&self) -> impl Iterator<Item = (ShardId, &Replica)> {
        self.groups
            .iter()
            .filter_map(|(&shard, group)| match group {
                Group::Running(group) => Some((shard, &group.replica)),
                Group::Stopped(_) => None,
            })
    }

    pub(super) fn describe(&self, table: Option<TableId>) -> Vec<ReplicaStatus> {
        let groups = self.groups.iter();
        let wanted = groups.filter(|(shard, _)| table.is_none_or(|table| shard.table == table));
        wanted.map(|(&shard, group)| group.status(shard)).collect()
    }

    /// Calls `act` for a running group, and marks the group to be visited.
    pub(super) fn with_running(
        &mut self,
        shard: ShardId,
        turn: &mut Turn,
        act: impl FnOnce(&mut Running),
    ) -> bool {
        let now = self.lease_clock(turn);
        let fitness = self.disks.fitness(&self.tuning);
        let Some(Group::Running(group)) = self.groups.get_mut(&shard) else {
            return false;
        };
        turn.touched.insert(shard);
        group.replica.set_time(now);
        group.replica.set_fitness(fitness);
        act(group);
        true
    }

    /// The clock reading for leases. It is later than all inputs of this turn. A pause between the
    /// reading and the reads does no harm: a read that had arrived before counts as executed at the
    /// time of the reading.
    pub(super) fn lease_clock(&self, turn: &Turn) -> u64 {
        if mutant!(LeaseCountedInTicks) {
            return self.relied.ticks() * self.tuning.tick_millis;
        }
        turn.now.monotonic_millis
    }

    /// Removes a group that leaves or stops from the disk backlog.
    pub(super) fn forget_backlog(&mut self, shard: ShardId) {
        if let Some(Group::Running(group)) = self.groups.get_mut(&shard) {
            let before = std::mem::take(&mut group.backlog);
            self.disks.count(before, 0, &self.tuning);
        }
    }

    /// The groups that this node leads.
    pub(super) fn led(&self) -> impl Iterator<Item = ShardId> {
        let leads = |group: &Group| matches!(group, Group::Running(group) if group.is_leader());
        let led = self.groups.iter().filter(move |(_, group)| leads(group));
        led.map(|(&shard, _)| shard)
    }

    /// Stops a group permanently, because an invariant is violated.
    pub(super) fn stop(&mut self, shard: ShardId, detail: String, turn: &mut Turn) {
        self.forget_backlog(shard);
        if let Some(group @ Group::Running(_)) = self.groups.get_mut(&shard) {
            *group = Group::Stopped(detail.clone());
            self.relied.set(shard, &[]);
            turn.outputs.stopped.push((shard, detail));
        }
    }
}

/// The other members of a group.
pub(super) fn peers(group: &Running, own: NodeId) -> Vec<NodeId> {
    let members = group.replica.membership().members();
    let nodes = members.map(|member| NodeId(member.node));
    nodes.filter(|&node| node != own).collect()
}
