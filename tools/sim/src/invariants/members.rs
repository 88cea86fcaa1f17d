//! The invariants of groups whose members change.

use std::collections::{BTreeMap, BTreeSet};

use datanode::worker::ApplyJob;
use model::split::{ancestors, is_within};
use model::{Fate, NodeId, ShardId, Table, TableId, TableState};
use raft::{Index, Member, Membership, ReplicaId};

use super::{Invariant, Turn};

/// The latest committed configuration of each group.
#[derive(Default)]
struct Committed(BTreeMap<ShardId, Membership>);

impl Committed {
    /// Returns the changes that a turn has committed: the configuration before, and after.
    fn update(&mut self, turn: &Turn<'_>) -> Vec<(ShardId, Membership, Membership)> {
        let mut changes = Vec::new();
        for (shard, replica) in turn.worker.replicas() {
            let now = replica.committed_membership();
            let known = self.0.entry(shard).or_insert_with(|| now.clone());
            if known.version <= now.version && known != now {
                changes.push((shard, std::mem::replace(known, now.clone()), now.clone()));
            }
        }
        changes
    }
}

/// A configuration has the next version, and needs a majority of a set of voters of which the one
/// before it needs a majority too (Raft §6).
#[derive(Default)]
pub(super) struct ConfigurationsMeet(Committed);

impl Invariant for ConfigurationsMeet {
    fn name(&self) -> &'static str {
        "configurations-meet"
    }

    fn turned(&mut self, turn: &Turn<'_>) -> Result<(), String> {
        let ids = |members: &[Member]| {
            members
                .iter()
                .map(|member| member.id)
                .collect::<BTreeSet<_>>()
        };
        for (shard, old, new) in self.0.update(turn) {
            let meet = [ids(&new.voters), ids(&new.outgoing)].contains(&ids(&old.voters));
            if new.version != old.version + 1 || !meet {
                return Err(format!("shard {shard} had {old:?}, and then {new:?}"));
            }
        }
        Ok(())
    }
}

/// A replica id enters a group through one entry only.
#[derive(Default)]
pub(super) struct IdsAreUsedOnce {
    committed: Committed,
    used: BTreeSet<(ShardId, ReplicaId)>,
}

impl Invariant for IdsAreUsedOnce {
    fn name(&self) -> &'static str {
        "ids-are-used-once"
    }

    fn turned(&mut self, turn: &Turn<'_>) -> Result<(), String> {
        for (shard, old, new) in self.committed.update(turn) {
            self.used
                .extend(old.members().map(|member| (shard, member.id)));
            if let Some(learner) = new
                .learner
                .filter(|learner| self.used.contains(&(shard, learner.member.id)))
            {
                return Err(format!("{learner:?} enters shard {shard} a second time"));
            }
        }
        Ok(())
    }
}

/// A replica that joins an existing group takes part only once a snapshot has created it.
pub(super) struct UncreatedAreSilent;

impl Invariant for UncreatedAreSilent {
    fn name(&self) -> &'static str {
        "uncreated-are-silent"
    }

    fn turned(&mut self, turn: &Turn<'_>) -> Result<(), String> {
        let mut joined = turn
            .worker
            .replicas()
            .filter(|(_, replica)| replica.id().0 != turn.node.0);
        match joined.find(|(_, replica)| replica.applied_index() == Index(0)) {
            Some((shard, _)) => Err(format!(
                "{} runs an empty replica of shard {shard}",
                turn.node
            )),
            None => Ok(()),
        }
    }
}

/// ZooKeeper names the node of every member, unless the table's record was restored from a backup.
#[derive(Default)]
pub(super) struct RowsCoverVoters {
    committed: Committed,
    restored: BTreeSet<TableId>,
}

impl Invariant for RowsCoverVoters {
    fn name(&self) -> &'static str {
        "rows-cover-voters"
    }

    fn turned(&mut self, turn: &Turn<'_>) -> Result<(), String> {
        self.committed.update(turn);
        Ok(())
    }

    fn table_restored(&mut self, table: TableId) {
        self.restored.insert(table);
    }

    fn tables(&mut self, tables: &[Table]) -> Result<(), String> {
        if self.committed.0.values().all(|group| group.version == 0) {
            return Ok(());
        }
        let intact = tables.iter().filter(|it| !self.restored.contains(&it.id));
        for (id, shard) in intact.flat_map(Table::shard_ids) {
            let mut members = self
                .committed
                .0
                .get(&id)
                .into_iter()
                .flat_map(Membership::members);
            if let Some(member) =
                members.find(|member| !shard.holders().contains(&NodeId(member.node)))
            {
                return Err(format!(
                    "shard {id} has {member:?}, and ZooKeeper has {shard:?}"
                ));
            }
        }
        Ok(())
    }
}

/// No member of a group is destroyed, unless it has stopped, its table is deleted or its shard was
/// given up. A parent stays until no node needs it to build its children.
#[derive(Default)]
pub(super) struct MembersStay {
    committed: Committed,
    /// The replicas that run in each process.
    running: BTreeMap<(u64, ShardId), ReplicaId>,
    /// The members that were destroyed since the last check of the tables.
    destroyed: Vec<(NodeId, ShardId)>,
    /// All replicas that have ever run.
    started: BTreeSet<(NodeId, ShardId)>,
    /// All records that each table has had, if they differ in their rows.
    records: BTreeMap<TableId, Vec<Table>>,
    restored: BTreeSet<TableId>,
}

impl MembersStay {
    /// Whether a node may have followed a record that a restore has replaced since.
    fn was_released(&self, shard: ShardId) -> bool {
        let mut records = self.records.get(&shard.table).into_iter().flatten();
        self.restored.contains(&shard.table)
            && shard
                .children()
                .any(|it| self.committed.0.contains_key(&it))
            && records
                .any(|it| it.fate(shard.number) != Fate::Unknown && !self.is_needed(it, shard))
    }

    fn is_needed(&self, table: &Table, shard: ShardId) -> bool {
        match table.fate(shard.number) {
            Fate::Listed | Fate::Unlisted => true,
            Fate::GivenUp | Fate::Unknown => false,
            Fate::Split => table.shards.iter().any(|row| {
                let is_beyond = |&node: &NodeId| {
                    let between = ancestors(row.number).take_while(|it| *it != shard.number);
                    let mut numbers = between.chain([row.number]);
                    numbers
                        .any(|number| self.started.contains(&(node, ShardId { number, ..shard })))
                };
                is_within(row.number, shard.number) && !row.nodes.iter().all(is_beyond)
            }),
        }
    }
}

impl Invariant for MembersStay {
    fn name(&self) -> &'static str {
        "members-stay"
    }

    fn turned(&mut self, turn: &Turn<'_>) -> Result<(), String> {
        self.committed.update(turn);
        for (shard, _) in &turn.outputs.stopped {
            self.running.remove(&(turn.process, *shard));
        }
        for job in &turn.outputs.apply {
            if let ApplyJob::Close { shard, .. } = job
                && let Some(id) = self.running.remove(&(turn.process, *shard))
                && self
                    .committed
                    .0
                    .get(shard)
                    .is_some_and(|group| group.contains(id))
            {
                self.destroyed.push((turn.node, *shard));
            }
        }
        for (shard, replica) in turn.worker.replicas() {
            if self
                .running
                .insert((turn.process, shard), replica.id())
                .is_none()
            {
                self.started.insert((turn.node, shard));
            }
        }
        Ok(())
    }

    fn table_restored(&mut self, table: TableId) {
        self.restored.insert(table);
    }

    fn tables(&mut self, tables: &[Table]) -> Result<(), String> {
        for table in tables {
            let records = self.records.entry(table.id).or_default();
            if records.last().is_none_or(|it| it.shards != table.shards) {
                records.push(table.clone());
            }
        }
        for (node, shard) in std::mem::take(&mut self.destroyed) {
            let is_in_use = |table: &Table| {
                table.id == shard.table
                    && table.state == TableState::Available
                    && self.is_needed(table, shard)
            };
            if tables.iter().any(is_in_use) && !self.was_released(shard) {
                return Err(format!("{node} destroys a member of shard {shard}"));
            }
        }
        Ok(())
    }
}
