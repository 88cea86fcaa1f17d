//! The state of a worker and of one of its turns, with what all steps of a turn share.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use model::{NodeId, ShardId, TableId};
use raft::{Fitness, Index, PersistToken, Replica};
use storage::log::Record;

use super::absences::Absences;
use super::clock::WallClock;
use super::disks::Disks;
use super::group::{EarlyRead, Group, Running};
use super::input::Callback;
use super::levels::Levels;
use super::log_budget::SnapshotSpace;
use super::output::Outputs;
use super::preferred_leader::Allowances;
use super::relied::Relied;
use crate::tuning::Tuning;
use environment::Now;

/// See the [module](super).
pub struct Worker {
    pub(super) node: NodeId,
    pub(super) tuning: Tuning,
    pub(super) groups: BTreeMap<ShardId, Group>,
    /// The running groups that are not quiesced. A tick looks at no others.
    pub(super) awake: BTreeSet<ShardId>,
    /// Further groups that may have applied more than the state store has made durable.
    pub(super) unpersisted: BTreeSet<ShardId>,
    /// The groups that keep more than their part of the log, quiesced or not.
    pub(super) long_logs: BTreeSet<ShardId>,
    /// Each group's part of the log when the logs were last reviewed, in bytes.
    pub(super) reviewed_log_bound: Option<u64>,
    /// What the node's budget has answered to the last claims.
    pub(super) snapshot_space: SnapshotSpace,
    /// Whether operators were last told that writes outrun a snapshot.
    pub(super) has_outrun: bool,
    /// For how many ticks the node has been unfit to lead, or since its latest stall began.
    pub(super) unfit_ticks: u64,
    pub(super) last_ticket: u64,
    pub(super) unsynced: VecDeque<Unsynced>,
    pub(super) last_read: u64,
    pub(super) early_reads: BTreeMap<ShardId, Vec<EarlyRead>>,
    pub(super) next_persist_millis: u64,
    /// The state store was asked to become durable and has not confirmed it yet.
    pub(super) persisting: bool,
    pub(super) disks: Disks,
    /// The node's replicas that are damaged or suspect.
    pub(super) unsound: BTreeSet<ShardId>,
    pub(super) relied: Relied,
    pub(super) absences: Absences,
    pub(super) levels: Levels,
    pub(super) allowances: Allowances,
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

impl Turn {
    /// For a group that leaves or stops.
    pub(super) fn withdraw_voucher(&mut self, shard: ShardId) {
        if !mutant!(AbsentReplicaVouches) {
            self.outputs.vouchers.push((shard, None));
        }
    }
}

impl Worker {
    /// Creates a worker without groups.
    pub fn new(node: NodeId, tuning: Tuning) -> Self {
        Self {
            node,
            absences: Absences::new(&tuning),
            disks: Disks::new(&tuning),
            tuning,
            groups: BTreeMap::new(),
            awake: BTreeSet::new(),
            unpersisted: BTreeSet::new(),
            long_logs: BTreeSet::new(),
            reviewed_log_bound: None,
            snapshot_space: SnapshotSpace::default(),
            has_outrun: false,
            unfit_ticks: 0,
            last_ticket: 0,
            unsynced: VecDeque::new(),
            last_read: 0,
            early_reads: BTreeMap::new(),
            next_persist_millis: 0,
            persisting: false,
            unsound: BTreeSet::new(),
            relied: Relied::default(),
            levels: Levels::default(),
            allowances: Allowances::default(),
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

    /// Describes the groups of one table, or all.
    pub(super) fn describe<T>(
        &self,
        table: Option<TableId>,
        describe: impl Fn(&Group, ShardId) -> T,
    ) -> Vec<T> {
        let (first, last) = table.map_or((0, u64::MAX), |table| (table.0, table.0));
        let wanted = self
            .groups
            .range(ShardId::new(first, 0)..=ShardId::new(last, u32::MAX));
        wanted
            .map(|(&shard, group)| describe(group, shard))
            .collect()
    }

    /// Adds a group, which is awake.
    pub(super) fn add(&mut self, shard: ShardId, group: Running, turn: &mut Turn) {
        self.groups.insert(shard, Group::Running(Box::new(group)));
        self.awake.insert(shard);
        turn.touched.insert(shard);
    }

    /// A group that leaves or stops needs no ticks, and depends on no node.
    pub(super) fn forget_ticks(&mut self, shard: ShardId) {
        self.awake.remove(&shard);
        self.relied.set(shard, &[]);
        self.absences.set(shard, &[]);
    }

    /// Calls `act` for a running group, and marks the group to be visited.
    pub(super) fn with_running(
        &mut self,
        shard: ShardId,
        turn: &mut Turn,
        act: impl FnOnce(&mut Running),
    ) -> bool {
        let now = self.lease_clock(turn);
        let mut fitness = self.disks.fitness();
        if self.unsound.contains(&shard) {
            fitness = fitness.min(Fitness::Damaged);
        }
        let Some(Group::Running(group)) = self.groups.get_mut(&shard) else {
            return false;
        };
        if group.is_withdrawn {
            fitness = fitness.min(Fitness::Damaged);
        }
        if group.witness.is_some() {
            fitness = fitness.min(Fitness::Following);
        }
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
            self.disks.count(before, 0);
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
            self.forget_ticks(shard);
            turn.withdraw_voucher(shard);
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
