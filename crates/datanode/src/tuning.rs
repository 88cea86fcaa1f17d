use std::sync::Arc;

use model::{ShardId, limits};
use raft::{Config, Membership, Promises, ReplicaId};
use rpc::hooks::TestHooks;

/// Times and sizes. They affect a node's timing and resource use, not its results.
#[derive(Debug, Clone)]
pub struct Tuning {
    /// One tick of Raft's clock, in milliseconds.
    pub tick_millis: u64,
    /// Ticks between a leader's heartbeats.
    pub heartbeat_ticks: u32,
    /// A follower starts an election after this many to twice as many ticks without a leader.
    pub election_ticks: u32,
    /// A group quiesces after this many ticks without requests: it then sends no heartbeats.
    pub quiesce_ticks: u64,
    /// If the leader is not the shard's preferred leader, it transfers the leadership there. It
    /// does so once the preferred leader has been up to date for this many ticks without a gap.
    /// After each transfer that does not last, the time doubles, up to 12 times its initial length.
    /// The default is long enough for a restarted node to warm up, and avoids transfers to a node
    /// that keeps failing.
    pub preferred_leader_ticks: u32,
    /// The number of shard workers. Each has a thread of its own, and another one for its applier.
    pub workers: usize,
    /// How often replicas compare their contents if anything has changed, in milliseconds.
    pub checkpoint_interval_millis: u64,
    /// How often the state store is made durable if anything has changed, in milliseconds.
    pub store_persist_interval_millis: u64,
    /// How this node confirms consistent reads as a leader, and whether it makes lease promises as
    /// a follower.
    pub read_mode: ReadMode,
    /// The groups of the node share this many bytes of log in equal parts. Beyond its part, a group
    /// keeps only what a member lacks.
    pub log_budget_bytes: u64,
    /// Limit for such a part, in bytes.
    pub group_log_bytes: u64,
    /// Disk space for the log that members lack, in bytes. Beyond it, they need snapshots.
    /// `u64::MAX` stands for a part of the disk.
    pub catch_up_bytes: u64,
    /// The node accepts no entries while more bytes than this wait to be applied or to become
    /// durable in the log.
    pub max_backlog_bytes: usize,
    /// A replica that has not heard from a leader for this many milliseconds refuses eventual
    /// reads, as long as another replica can answer them.
    pub behind_after_silence_millis: u64,
    /// The same for a replica that takes more than this many milliseconds to apply committed
    /// entries.
    pub behind_after_lag_millis: u64,
    /// Size of a snapshot's chunks, in bytes.
    pub snapshot_chunk_bytes: usize,
    /// Limit on operations in flight.
    pub max_operations: usize,
    /// Limit on the bytes of keys and values in flight.
    pub max_bytes: usize,
    /// Limit for the change logs of all replicas together, in bytes. The largest are cut first.
    /// `u64::MAX` stands for a quarter of the disk.
    pub change_log_bytes: u64,
    /// Limit for the codes of all vector indexes, in bytes. The cache of items lends this memory.
    pub vector_code_bytes: u64,
    /// How long a stream keeps a change, in milliseconds.
    pub stream_millis: u64,
    /// If a global index is further behind than this and can't keep up, writes are throttled. In
    /// milliseconds.
    pub index_lag_millis: u64,
    /// How often a global index is compared with its table, in milliseconds.
    pub index_comparison_millis: u64,
    /// The maximum number of items in one step of a backfill.
    pub backfill_items: u32,
    /// An item is deleted this long after its expiry at the earliest, in milliseconds. It covers
    /// the differences between clocks.
    pub expiry_delay_millis: u64,
    /// The shortest pause between two searches of a shard for expired items, in milliseconds.
    pub expiry_pause_millis: u64,
    /// How much repeated searches read on average while few items expire, for all shards of the node
    /// together.
    pub expiry_bytes_per_second: u32,
    /// One step of the copy for a split writes at most this many bytes.
    pub split_step_bytes: usize,
    /// Such a copy ends if no router has asked for it this long, in milliseconds.
    pub split_idle_millis: u64,
    /// Deleted data leaves the node's files within this many milliseconds.
    pub erase_within_millis: u64,
    /// Whether the node fails when its disk hangs. Otherwise the process's watchdog decides.
    pub fails_when_hung: bool,
    /// Lets tests delay indexes and expiry. The coordination store must be the embedded one.
    pub hooks: Option<Arc<dyn TestHooks>>,
}

impl Default for Tuning {
    fn default() -> Self {
        Self {
            tick_millis: 50,
            heartbeat_ticks: 2,
            election_ticks: 10,
            quiesce_ticks: 100,
            preferred_leader_ticks: 100,
            workers: 1,
            checkpoint_interval_millis: 10_000,
            store_persist_interval_millis: 2_000,
            read_mode: ReadMode::Quorum,
            log_budget_bytes: 512 * MIB,
            group_log_bytes: 64 * MIB,
            catch_up_bytes: u64::MAX,
            max_backlog_bytes: 128 * MIB as usize,
            behind_after_silence_millis: 3_000,
            behind_after_lag_millis: 1_000,
            snapshot_chunk_bytes: MIB as usize,
            max_operations: limits::MAX_NODE_OPERATIONS,
            max_bytes: limits::MAX_NODE_BYTES,
            change_log_bytes: u64::MAX,
            vector_code_bytes: 24 << 20,
            stream_millis: limits::STREAM_MILLIS,
            index_lag_millis: 30_000,
            index_comparison_millis: 24 * 3600 * 1000,
            backfill_items: 2000,
            expiry_delay_millis: 5 * 60_000,
            expiry_pause_millis: 5_000,
            expiry_bytes_per_second: 4 << 20,
            split_step_bytes: 256 << 10,
            split_idle_millis: 10 * 60_000,
            erase_within_millis: 30 * 24 * 3600 * 1000,
            fails_when_hung: true,
            hooks: None,
        }
    }
}

impl Tuning {
    /// Each worker gets an equal share of the node's limits.
    pub(crate) fn of_one_worker(&self) -> Self {
        let workers = self.workers.max(1);
        Self {
            log_budget_bytes: self.log_budget_bytes / workers as u64,
            max_backlog_bytes: self.max_backlog_bytes / workers,
            ..self.clone()
        }
    }

    /// The Raft configuration for a new replica. A restored one may also have to keep earlier lease
    /// promises.
    pub(crate) fn raft(&self, id: ReplicaId, membership: Membership, shard: ShardId) -> Config {
        Config {
            id,
            membership,
            election_ticks: self.election_ticks,
            heartbeat_ticks: self.heartbeat_ticks,
            max_append_bytes: limits::MAX_ENTRY_BYTES,
            max_inflight_appends: 64,
            max_uncommitted_bytes: limits::MAX_NODE_BYTES / 2,
            promises: Promises {
                promise_millis: self.promise_millis(),
                earlier_millis: 0,
            },
            // A different seed on each replica, so that they don't start elections at the same
            // time.
            seed: id.0 ^ shard.table.0.rotate_left(17) ^ u64::from(shard.number).rotate_left(43),
        }
    }

    /// The length of a follower's lease promise: for this time after hearing from a leader it votes
    /// for no other node. It equals the minimum election timeout, which is one tick less than
    /// `election_ticks`, because the first tick may come early.
    pub(crate) fn promise_millis(&self) -> u64 {
        match self.read_mode {
            ReadMode::Quorum => 0,
            ReadMode::Lease => self.tick_millis * u64::from(self.election_ticks.saturating_sub(1)),
        }
    }
}

/// How a leader confirms that it still leads before it answers a consistent read.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum ReadMode {
    /// It asks a majority, once for all waiting reads. Depends on no clock.
    #[default]
    Quorum,
    /// It relies on the promise of a majority not to elect another leader for a while. This is safe
    /// as long as the speeds of the nodes' clocks differ by less than a tenth. Followers in
    /// `Quorum` mode make no such promise.
    Lease,
}

const MIB: u64 = 1024 * 1024;

/// The Raft configuration for a replica that was created with its table on these nodes.
#[cfg(test)]
pub(crate) fn raft_config(
    node: model::NodeId,
    shard: ShardId,
    voters: &[model::NodeId],
    tuning: &Tuning,
) -> Config {
    let voters = voters.iter().map(|voter| ReplicaId(voter.0));
    tuning.raft(ReplicaId(node.0), Membership::new(voters), shard)
}
