//! All inputs of a shard worker.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use api::v1::Space;
use model::{Level, NodeId, ShardId, TableId};
use raft::{Body, Fetch, Fetched, Index, Learner, Membership, Replica, ReplicaId, Term};

use super::log_budget::{KeptFor, SnapshotSpace};
use super::log_size::LogSize;
use super::status::{ReplicaStatus, ReplicaSummary};
use crate::operation::Request;
use crate::wire::PeerMessage;

/// An event that the worker must handle.
pub enum Input {
    /// One tick of Raft's clock has passed.
    Tick,
    /// Operations arrived from routers, or forwarded by other nodes.
    Requests(Vec<Request>),
    /// A frame arrived from another node.
    Frame {
        from: NodeId,
        /// The messages for the groups of this worker.
        messages: Vec<(ShardId, PeerMessage)>,
    },
    /// An empty frame arrived. It shows that another node is alive.
    Heard {
        from: NodeId,
        /// The incarnation of its process.
        incarnation: u64,
    },
    /// The log has made everything durable up to and including this ticket.
    LogDurable {
        /// See [`super::LogWrite`].
        ticket: u64,
    },
    /// The applier has applied entries of these groups.
    Applied(Vec<Applied>),
    /// The applier can't continue with a group, because its state or an entry is invalid.
    ApplyFailed { shard: ShardId, detail: String },
    /// The same, because the store can't read the group's state.
    Unreadable { shard: ShardId, detail: String },
    /// Entries for a slow follower were read from the log.
    Fetched {
        shard: ShardId,
        fetch: Fetch,
        /// The entries, or an error if the log is damaged, which stops the group.
        result: Result<Fetched, String>,
    },
    /// The state store has made the groups' states durable, at least up to these applied indexes.
    StoreDurable { points: Vec<(ShardId, Index)> },
    /// The node has no space for these entries of a group.
    LogRefused { shard: ShardId, kept_for: KeptFor },
    /// Purges the logs up to these points, however little that frees. A group whose entries are not
    /// durable in the state store yet is left for a repetition.
    Purge {
        points: Arc<PurgePoints>,
        /// Gets the groups in which a member needs the entries.
        answer: Callback<Vec<ShardId>>,
    },
    /// The node has this space for the entries that follow snapshots.
    SnapshotSpace(SnapshotSpace),
    /// A snapshot for this follower is about to be read from the store.
    SnapshotBegun { shard: ShardId, to: ReplicaId },
    /// The transfer of a snapshot to a follower has ended.
    SnapshotSent {
        shard: ShardId,
        /// The follower.
        to: ReplicaId,
        /// The follower's applied index after the transfer; `None` if the transfer failed.
        installed: Option<Index>,
    },
    /// A leader offers a snapshot.
    SnapshotOffered {
        shard: ShardId,
        from: ReplicaId,
        /// The replica that needs it. An earlier one may have been on this node.
        to: ReplicaId,
        /// The leader's term.
        term: Term,
        /// The index of the state that the leader would send.
        index: Index,
        /// Whether the leader should send it.
        answer: Callback<bool>,
    },
    /// A snapshot was received completely. It is durable in the store as a separate generation that
    /// is not in use yet.
    SnapshotReceived {
        shard: ShardId,
        generation: u32,
        /// The snapshot's index, once it is installed and the old log is gone; `None` if it was no
        /// longer needed.
        answer: Callback<Option<Index>>,
    },
    /// The transfer of a snapshot that this replica had accepted was aborted.
    SnapshotAbandoned { shard: ShardId },
    /// The applier has durably replaced a group's state with a snapshot.
    SnapshotInstalled {
        shard: ShardId,
        /// The applied index after that.
        index: Index,
        /// The term of the entry at that index.
        term: Term,
        /// The members according to the snapshot.
        membership: Membership,
        /// The number of items in the new state.
        items: u64,
        /// Bytes of keys and values in the new state.
        bytes: u64,
        /// Whether the shard was split.
        is_retired: bool,
        /// Passed on from [`Input::SnapshotReceived`].
        answer: Callback<Option<Index>>,
    },
    /// A replica is added to this worker.
    Add {
        shard: ShardId,
        /// The Raft core, restored or new.
        replica: Box<Replica>,
        /// The node that should lead the group if it can; `None` if there is no preference. Later
        /// it is the first voter.
        preferred_leader: Option<NodeId>,
        /// The size of its state and log.
        held: Held,
    },
    /// A replica that can't run is added, to report its reason.
    AddStopped { shard: ShardId, detail: String },
    /// Changes a group's members, if its latest configuration has this version.
    ChangeMembers {
        shard: ShardId,
        change: MemberChange,
        version: u64,
        /// Gets the reason if nothing was changed.
        answer: Callback<Result<(), String>>,
    },
    /// The levels that the cluster's nodes have announced.
    Levels(BTreeMap<NodeId, Level>),
    /// The round trips to the distant nodes, in milliseconds.
    Distances(BTreeMap<NodeId, u64>),
    /// Starts or ends a replica's quarantine. A quarantined replica serves nothing and sends
    /// nothing, but keeps its data.
    Quarantine {
        shard: ShardId,
        /// True to start it, false to end it.
        quarantined: bool,
    },
    /// Removes a replica that is about to be destroyed.
    Remove {
        shard: ShardId,
        /// Called when the worker no longer uses the replica.
        answer: Callback<()>,
    },
    /// Requests the status of the replicas.
    Describe {
        /// If set, only the replicas of this table.
        table: Option<TableId>,
        /// Gets one status per replica.
        answer: Callback<Vec<ReplicaStatus>>,
    },
    /// The same for their summaries.
    Summarize {
        table: Option<TableId>,
        answer: Callback<Vec<ReplicaSummary>>,
    },
    /// The disk's free space has changed. Until the first such input, the worker assumes that there
    /// is enough.
    Room(Room),
    /// Whether other nodes contradict this node's wall clock. While they do, it avoids leading.
    WrongClock(bool),
    /// Whether a part of the process is stuck. The node then avoids leading.
    Stuck(bool),
    /// Whether another worker of the node waits in vain for the disks, which all of them share.
    OtherWorkerStalled(bool),
    /// The applier has run so many reads.
    ReadsDone(usize),
    /// All replicas of the node that may be unable to read a part of their state. They avoid leading.
    Unsound(BTreeSet<ShardId>),
    /// A check of its content has taken a replica out of service, or back into it.
    Withdrawn { shard: ShardId, is_withdrawn: bool },
    /// Stops a damaged replica for its replacement, if it follows a leader in this version of its
    /// group's configuration.
    StopDamaged {
        shard: ShardId,
        version: u64,
        detail: String,
    },
    /// Tries once to hand a leadership over, because another node can reach more followers.
    GiveWay(ShardId),
    /// The node is shutting down: hands over all leaderships, including those that it gets later.
    HandOver,
}

/// An entry that a replica has applied.
#[derive(Debug, Clone, Copy)]
pub struct PurgePoint {
    pub index: Index,
    pub term: Term,
}

/// See [`Input::Purge`].
pub type PurgePoints = BTreeMap<ShardId, PurgePoint>;

/// What the node's disk has space for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Room {
    /// Data may grow: a leader accepts puts.
    pub growth: bool,
    /// A follower accepts entries.
    pub entries: bool,
}

impl Room {
    /// As the node reports it.
    pub(crate) fn space(self) -> Space {
        match self {
            Self { entries: false, .. } => Space::Full,
            Self { growth: false, .. } => Space::NearlyFull,
            _ => Space::Enough,
        }
    }
}

impl Default for Room {
    fn default() -> Self {
        let (growth, entries) = (true, true);
        Self { growth, entries }
    }
}

/// The size of a replica's data when it is added.
#[derive(Debug, Default)]
pub struct Held {
    pub items: u64,
    /// Bytes of keys and values in its state.
    pub bytes: u64,
    /// Whether the shard was split.
    pub is_retired: bool,
    /// Whether a check of its content has taken it out of service.
    pub is_withdrawn: bool,
    /// The approximate size of its log. It includes applied entries, because the entries
    /// of earlier processes are compacted like all others.
    pub log_size: LogSize,
}

/// Receives the answer to a request.
pub type Callback<T> = Box<dyn FnOnce(T) + Send>;

/// The applier's report on one group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Applied {
    pub shard: ShardId,
    /// The last applied index.
    pub index: Index,
    /// The number of items in the state.
    pub items: u64,
    /// Bytes of keys and values in the state.
    pub bytes: u64,
    /// Whether the shard was split.
    pub is_retired: bool,
    /// The checkpoints among the applied entries, with index and content hash.
    pub checkpoints: Vec<(u64, u128)>,
    /// Whether anything other than a checkpoint was applied.
    pub changed: bool,
    pub clock_millis: u64,
}

impl Input {
    /// Whether this input causes no output, and only matters to later inputs. It then needs no turn
    /// of its own, and can wait for the next input or tick.
    pub(crate) fn can_wait(&self) -> bool {
        match self {
            Self::Applied(all) => {
                all.iter().all(|it| it.checkpoints.is_empty()) && !mutant!(CompactionBeyondDurable)
            }
            Self::ReadsDone(_) => true,
            _ => false,
        }
    }

    /// Whether this input usually leads to log entries.
    pub fn brings_entries(&self) -> bool {
        match self {
            Self::Requests(requests) => requests.iter().any(|one| one.operation.is_write()),
            Self::Frame { messages, .. } => messages.iter().any(|(_, message)| {
                let PeerMessage::Raft(message) = message else {
                    return false;
                };
                matches!(&message.body, Body::Append { entries, .. } if !entries.is_empty())
            }),
            _ => false,
        }
    }
}

#[derive(Debug, Clone, Copy)]
pub enum MemberChange {
    Add(Learner),
    /// Withdraws the learner, if there is one.
    Withdraw,
    /// Makes this voter the preferred leader.
    Prefer(ReplicaId),
}
