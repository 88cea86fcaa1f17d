//! All outputs of a shard worker.

use std::collections::{BTreeMap, BTreeSet};

use model::{NodeId, Read, ShardId};
use raft::{Entry, Fetch, Index, ReplicaId, Term, Voucher};
use storage::log::Record;
use storage::meta::{CheckRecord, Mismatch};

use super::input::Callback;
use super::log_budget::Claim;
use crate::operation::{Reply, Request};
use crate::wire::PeerMessage;
use shard::{Broken, StateMachine};

/// The results of one turn. The vouchers come first. Other fields may be carried out in any order
/// and concurrently. Within a field, the order matters.
#[derive(Default)]
pub struct Outputs {
    /// For routers: the replicas whose terms have changed. `None` if one no longer vouches.
    pub vouchers: Vec<(ShardId, Option<Voucher>)>,
    /// How many consistent reads have needed no round, because they came with a voucher.
    pub vouched_reads: u64,
    /// Records to write to the log in one batch and sync.
    pub log: Option<LogWrite>,
    /// Messages to send, in one frame per node. They may be lost.
    pub send: BTreeMap<NodeId, Vec<(ShardId, PeerMessage)>>,
    /// Nodes to which an empty frame must be sent, to show that this node is alive. That holds even
    /// if other frames are sent to them. It may be lost.
    pub signs: BTreeSet<NodeId>,
    /// Jobs for the applier, in this order.
    pub apply: Vec<ApplyJob>,
    /// Entries to read from the log.
    pub fetch: Vec<(ShardId, Fetch)>,
    /// Operations to forward to the node that leads the shard.
    pub forward: Vec<(NodeId, Request)>,
    /// Snapshots to send to followers.
    pub snapshots: Vec<SendSnapshot>,
    /// If set, the state store must be made durable. These indexes are then durable.
    pub persist_store: Option<Vec<(ShardId, Index)>>,
    /// All that the groups keep for other members. [`super::Input::LogRefused`] ends such claims.
    pub log_claims: Option<Vec<Claim>>,
    /// Groups that have stopped, with the reason for the operator.
    pub stopped: Vec<(ShardId, String)>,
    /// Replicas that only vote from now on, with the reason.
    pub witnesses: Vec<(ShardId, String)>,
    /// For readers: replicas whose data has become old or current.
    pub ages: Vec<(ShardId, DataAge)>,
    /// Until this time, the ages that readers know are valid, in milliseconds on the monotonic
    /// clock. There is a limit because a paused process does not learn of changes.
    pub ages_hold_until: Option<u64>,
    /// A change in how far the disks are behind, for operators. Empty if they keep up again.
    pub trouble: Option<String>,
    /// The stalls that the worker has noticed, if they have changed.
    pub symptoms: Option<api::v1::Symptoms>,
    /// The same for members whose snapshots are outrun by writes.
    pub outrun: Option<String>,
    /// A disk makes no progress, so the node can't continue. Reported once.
    pub hung: Option<String>,
}

/// The age of a replica's data.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DataAge {
    /// Recent enough for eventual reads.
    Current,
    /// The replica knows that its data is old.
    Behind { applied: Index },
}

/// One batch for the log.
#[derive(Debug)]
pub struct LogWrite {
    /// An increasing number, which [`super::Input::LogDurable`] refers to.
    pub ticket: u64,
    /// In the order in which they take effect.
    pub records: Vec<Record>,
}

/// A function that must not wait for long. An error stops the state machine.
pub(crate) type MachineCall = Box<dyn FnOnce(&mut StateMachine) -> Result<(), Broken> + Send>;

/// A job for the applier.
pub enum ApplyJob {
    /// Starts to manage a group's state. The node sends it directly, before the worker knows the
    /// group.
    Open {
        /// The state as loaded from the store.
        machine: Box<StateMachine>,
    },
    /// Applies entries and answers the callers that wait for them.
    Entries {
        shard: ShardId,
        /// Contiguous, in order.
        entries: Vec<Entry>,
        /// For each index, the replies to the callers of the entry's commands, in the commands'
        /// order. `None` if there is no caller or its deadline has passed.
        replies: Vec<(Index, Vec<Option<Reply>>)>,
        /// The leader, to be included in the answers.
        leader: Option<NodeId>,
    },
    /// Executes confirmed reads. When this job's turn comes, the state contains all entries that
    /// they must see.
    Reads {
        shard: ShardId,
        reads: Vec<(Read, Reply)>,
        /// The leader, to be included in the answers.
        leader: Option<NodeId>,
    },
    /// Replaces the state with a received snapshot.
    Install {
        shard: ShardId,
        /// The generation of keys that contains the snapshot.
        generation: u32,
        /// Passed on from [`super::Input::SnapshotReceived`].
        answer: Callback<Option<Index>>,
    },
    /// Makes the group's state readable for eventual reads, or stops that.
    Serve { shard: ShardId, serving: bool },
    /// Calls a function between two entries. The node sends it directly.
    Call { shard: ShardId, call: MachineCall },
    /// Records a check of the group's content, unless its result is outdated.
    Checked {
        shard: ShardId,
        result: Box<CheckResult>,
        answer: Callback<()>,
    },
    /// Drops the group's state machine, and records that its content is wrong.
    Condemn { shard: ShardId, detail: String },
    /// Drops the group's state machine.
    Close {
        shard: ShardId,
        /// Called when it is done.
        answer: Callback<()>,
    },
}

/// The result of a check of a replica's content.
pub struct CheckResult {
    /// The generation that was read.
    pub generation: u32,
    /// What was known when the check began.
    pub before: Option<Mismatch>,
    pub record: CheckRecord,
}

impl ApplyJob {
    /// The group of the job.
    pub fn shard(&self) -> ShardId {
        match self {
            Self::Open { machine } => machine.shard(),
            Self::Entries { shard, .. }
            | Self::Reads { shard, .. }
            | Self::Install { shard, .. }
            | Self::Call { shard, .. }
            | Self::Serve { shard, .. }
            | Self::Checked { shard, .. }
            | Self::Condemn { shard, .. }
            | Self::Close { shard, .. } => *shard,
        }
    }
}

/// A snapshot that a follower needs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SendSnapshot {
    pub shard: ShardId,
    /// The leader.
    pub from: ReplicaId,
    /// The follower.
    pub to: ReplicaId,
    /// The follower's node.
    pub node: NodeId,
    /// The leader's term.
    pub term: Term,
}
