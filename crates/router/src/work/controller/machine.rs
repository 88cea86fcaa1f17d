//! The controller's decisions, as a pure state machine: its inputs are [`Event`]s and the time, its
//! outputs are [`Effect`]s.
//!
//! Each table that is not `available` has its own *drive*:
//!
//! | state | the drive | result |
//! |---|---|---|
//! | `creating` | polls the table's nodes for the shards that they lead | once every shard has had a leader: set `available` |
//! | `deleting` | see [`deletion`](super::deletion): seals every shard, and has every live node destroy its replicas | removes the table's record, and leaves tombstones for nodes that have not confirmed |
//!
//! The next controller needs none of this state. It reads the table's state from the store and
//! starts the same drive again: every step is safe to repeat. Version checks make late writes of an
//! old controller harmless.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use model::{CollectTree as _, NodeId, ShardId, TableId, TableState};

use super::deletion::{Deletion, Room};
use crate::core::directory::{TableEntry, nodes_of};

/// Pause before a write to the store is retried.
const RETRY_AFTER: Duration = Duration::from_millis(200);

/// The controller's timeouts, see [`crate::Timing`].
#[derive(Debug, Clone)]
pub(crate) struct Patience {
    pub(crate) creating_poll: (Duration, Duration),
    pub(crate) destroy_timeout: Duration,
}

#[derive(Debug, Clone, Default)]
pub(crate) struct Known {
    /// Live nodes.
    pub(crate) live: BTreeSet<NodeId>,
    /// Nodes that have joined and were not forgotten.
    pub(crate) members: BTreeSet<NodeId>,
}

impl Known {
    /// Whether a node that once joined will never serve again.
    pub(super) fn is_forgotten(&self, node: NodeId) -> bool {
        !self.members.contains(&node) && !self.live.contains(&node)
    }
}

#[derive(Debug, Clone)]
pub(crate) enum Event {
    /// The tables that are not `available`, and the known nodes.
    Known {
        tables: Vec<Arc<TableEntry>>,
        nodes: Known,
    },
    /// A node has reported which shards of a table it leads.
    Polled {
        table: TableId,
        node: NodeId,
        leads: BTreeSet<u32>,
    },
    /// A node did not answer.
    PollFailed { table: TableId, node: NodeId },
    /// A seal attempt has ended. `sealed: false` means that the result is unknown.
    SealEnded { shard: ShardId, sealed: bool },
    /// A node holds nothing of a table any more.
    Destroyed { table: TableId, node: NodeId },
    /// A node did not answer, or has not destroyed all its replicas yet.
    DestroyFailed { table: TableId, node: NodeId },
    /// A write for a table has failed. If the table was changed by another router, an event with
    /// its new version follows.
    WriteFailed { table: TableId },
    /// The time of [`Controller::wake_at`] has come.
    Time,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Effect {
    /// Ask a node which shards of a table it leads.
    Poll { table: TableId, node: NodeId },
    /// Make a table available, if it still has this version.
    MakeAvailable { table: TableId, version: i32 },
    /// Commit a seal entry to a shard's Raft log.
    Seal { shard: ShardId },
    /// Have a node destroy its replicas of a table.
    Destroy { table: TableId, node: NodeId },
    /// Remove a table's record and leave tombstones, if the table still has this version and these
    /// nodes are still forgotten.
    Remove {
        table: TableId,
        version: i32,
        tombstones: BTreeSet<NodeId>,
        forgotten: BTreeSet<NodeId>,
    },
    /// Report that a deletion waits for this many shards, and for these nodes.
    Waits {
        table: TableId,
        shards: usize,
        nodes: BTreeSet<NodeId>,
    },
}

/// The drives of all tables that are not `available`.
#[derive(Debug)]
pub(crate) struct Controller {
    patience: Patience,
    drives: BTreeMap<TableId, Drive>,
    nodes: Known,
    /// Slots for more seals.
    room: Room,
}

#[derive(Debug)]
struct Drive {
    entry: Arc<TableEntry>,
    stage: Stage,
}

#[derive(Debug)]
enum Stage {
    Creating {
        /// Shards that have not had a leader yet.
        leaderless: BTreeSet<u32>,
        /// Nodes with a poll in progress.
        asked: BTreeSet<NodeId>,
        /// When the next round of polls starts.
        poll_at: Duration,
        interval: Duration,
    },
    Deleting(Box<Deletion>),
    /// A write is in progress, or has failed and is retried at `retry_at`.
    Writing {
        write: Effect,
        retry_at: Option<Duration>,
    },
}

impl Controller {
    pub(crate) fn new(patience: Patience) -> Self {
        Self {
            patience,
            drives: BTreeMap::new(),
            nodes: Known::default(),
            room: Room::default(),
        }
    }

    /// When [`Event::Time`] is due. `None`: only after another event.
    pub(crate) fn wake_at(&self) -> Option<Duration> {
        let drives = self.drives.values();
        drives
            .filter_map(|drive| drive.wake_at(&self.patience))
            .min()
    }

    /// Processes an event and returns the resulting effects.
    pub(crate) fn step(&mut self, now: Duration, event: Event) -> Vec<Effect> {
        match event {
            Event::Known { tables, nodes } => {
                self.nodes = nodes;
                self.know(now, tables);
            }
            Event::Polled { table, node, leads } => self.polled(now, table, node, &leads),
            Event::PollFailed { table, node } => self.polled(now, table, node, &BTreeSet::new()),
            Event::SealEnded { shard, sealed } => {
                if let Some(Stage::Deleting(deletion)) = stage_of(&mut self.drives, shard.table) {
                    deletion.seal_ended(shard.number, sealed, &mut self.room);
                }
            }
            Event::Destroyed { table, node } => {
                if let Some(Stage::Deleting(deletion)) = stage_of(&mut self.drives, table) {
                    deletion.destroyed(node);
                }
            }
            Event::DestroyFailed { table, node } => {
                if let Some(Stage::Deleting(deletion)) = stage_of(&mut self.drives, table) {
                    deletion.destroy_failed(now, node);
                }
            }
            Event::WriteFailed { table } => self.write_failed(now, table),
            Event::Time => {}
        }
        self.advance(now)
    }

    /// Starts, restarts and ends drives, depending on the tables' states and versions.
    fn know(&mut self, now: Duration, tables: Vec<Arc<TableEntry>>) {
        let mut known = BTreeSet::new();
        let on_their_way = |entry: &Arc<TableEntry>| entry.value.state != TableState::Available;
        for entry in tables.into_iter().filter(on_their_way) {
            let id = entry.value.id;
            known.insert(id);
            let unchanged = self.drives.get(&id).is_some_and(|drive| {
                drive.entry.version == entry.version && drive.entry.value.state == entry.value.state
            });
            if !unchanged {
                self.end(id);
                let stage = self.first_stage(now, &entry);
                self.drives.insert(id, Drive { entry, stage });
            }
        }
        let gone: Vec<TableId> = self
            .drives
            .keys()
            .filter(|id| !known.contains(id))
            .copied()
            .collect();
        for id in gone {
            self.end(id);
        }
    }

    fn first_stage(&self, now: Duration, entry: &TableEntry) -> Stage {
        match entry.value.state {
            TableState::Creating | TableState::Available => Stage::Creating {
                leaderless: entry
                    .value
                    .shards
                    .iter()
                    .map(|shard| shard.number)
                    .collect_tree(),
                asked: BTreeSet::new(),
                poll_at: now,
                interval: self.patience.creating_poll.0,
            },
            TableState::Deleting => {
                Stage::Deleting(Box::new(Deletion::new(now, entry, &self.nodes)))
            }
        }
    }

    fn end(&mut self, id: TableId) {
        if let Some(Drive {
            stage: Stage::Deleting(deletion),
            ..
        }) = self.drives.remove(&id)
        {
            deletion.end(&mut self.room);
        }
    }

    fn polled(&mut self, now: Duration, table: TableId, node: NodeId, leads: &BTreeSet<u32>) {
        let most = self.patience.creating_poll.1;
        let Some(Stage::Creating {
            leaderless,
            asked,
            poll_at,
            interval,
        }) = stage_of(&mut self.drives, table)
        else {
            return;
        };
        leaderless.retain(|shard| !leads.contains(shard));
        if asked.remove(&node) && asked.is_empty() {
            *poll_at = now + *interval;
            *interval = (*interval * 3 / 2).min(most);
        }
    }

    fn write_failed(&mut self, now: Duration, table: TableId) {
        match stage_of(&mut self.drives, table) {
            Some(Stage::Writing { retry_at, .. }) => *retry_at = Some(now + RETRY_AFTER),
            Some(Stage::Deleting(deletion)) => deletion.write_failed(now),
            Some(Stage::Creating { .. }) | None => {}
        }
    }

    /// Advances every drive as far as possible now.
    fn advance(&mut self, now: Duration) -> Vec<Effect> {
        let mut effects = Vec::new();
        for drive in self.drives.values_mut() {
            drive.advance(
                now,
                &self.patience,
                &self.nodes,
                &mut self.room,
                &mut effects,
            );
        }
        effects
    }
}

impl Drive {
    fn wake_at(&self, patience: &Patience) -> Option<Duration> {
        match &self.stage {
            Stage::Creating { asked, poll_at, .. } => asked.is_empty().then_some(*poll_at),
            Stage::Deleting(deletion) => deletion.wake_at(patience),
            Stage::Writing { retry_at, .. } => *retry_at,
        }
    }

    /// Advances this drive as far as possible now.
    fn advance(
        &mut self,
        now: Duration,
        patience: &Patience,
        nodes: &Known,
        room: &mut Room,
        effects: &mut Vec<Effect>,
    ) {
        let table = self.entry.value.id;
        match &mut self.stage {
            Stage::Creating {
                leaderless,
                asked,
                poll_at,
                ..
            } => {
                if !leaderless.is_empty() && !mutant!(AvailableWithoutLeaders) {
                    if asked.is_empty() && now >= *poll_at {
                        // If the record is from an old backup, the replicas may have moved since.
                        *asked = &nodes_of(&self.entry.value) | &nodes.live;
                        effects.extend(asked.iter().map(|&node| Effect::Poll { table, node }));
                    }
                    return;
                }
                let version = self.entry.version;
                let write = Effect::MakeAvailable { table, version };
                effects.push(write.clone());
                self.stage = Stage::Writing {
                    write,
                    retry_at: None,
                };
            }
            Stage::Deleting(deletion) => deletion.advance(now, patience, nodes, room, effects),
            Stage::Writing { write, retry_at } => {
                if retry_at.is_some_and(|at| now >= at) {
                    *retry_at = None;
                    effects.push(write.clone());
                }
            }
        }
    }
}

fn stage_of(drives: &mut BTreeMap<TableId, Drive>, table: TableId) -> Option<&mut Stage> {
    drives.get_mut(&table).map(|drive| &mut drive.stage)
}

#[cfg(test)]
#[path = "machine_tests.rs"]
mod tests;
