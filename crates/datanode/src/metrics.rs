//! Numbers for monitoring.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use api::v1::{Erasure, FileChecks};
use environment::{Clock, Offload};
use locks::watch;
use model::NodeId;
use raft::Role;
use rpc::ConnectionPool;
use storage::disk::Space;
use tokio::time::timeout;

use crate::board::Board;
use crate::device::Storage;
use crate::disk_use::DiskUse;
use crate::erasure::Limit;
use crate::quarantine::Quarantine;
use crate::runtime::Workers;
use crate::tables::Tables;
use crate::worker::ReplicaStatus;

/// How long to wait for the workers and for the disk. A node that hangs must still report the rest.
const PATIENCE: Duration = Duration::from_secs(1);

/// What a data node reports for monitoring.
#[derive(Debug, Clone, Default)]
pub struct Metrics {
    /// `None` if the node's workers don't answer.
    pub replicas: Option<ReplicaMetrics>,
    /// The number of quarantined replicas.
    pub quarantined: u32,
    /// Snapshots that other nodes have installed, since the node's start.
    pub snapshots_sent: u64,
    /// Snapshots that could not be sent, since the node's start.
    pub snapshots_failed: u64,
    /// Messages of other nodes that this version can't read and has skipped, since the node's
    /// start.
    pub unknown_messages: u64,
    /// The space of the disk with the data directory. `None` if the disk doesn't answer.
    pub disk: Option<Space>,
    /// How the node uses that disk. `None` for a moment after its start.
    pub disk_use: Option<DiskUse>,
    /// The age of the oldest change that a leader on this node has still to send to an index.
    pub index_lag: Duration,
    /// The expired items that this node's leaders have deleted, since the node's start.
    pub expired_items: u64,
    /// For how long one of them has had too many expired items, or its search has stalled.
    pub expiry_overdue: Duration,
    /// The work of its replicas in the units of `top`, since the node's start.
    pub work: u64,
    /// The consistent reads that its leaders have served by a voucher, since the node's start.
    pub vouched_reads: u64,
    /// The size of the change logs, in bytes.
    pub change_log_bytes: u64,
    /// The memory of the codes of vector indexes, in bytes.
    pub vector_code_bytes: u64,
    /// Whether other nodes contradict this node's wall clock.
    pub wrong_clock: bool,
    /// The damage in the state store.
    pub file_checks: FileChecks,
    /// How far deleted data is erased.
    pub erasure: Erasure,
}

/// All replicas of a node together. Quarantined replicas don't count.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ReplicaMetrics {
    /// The number of replicas in each state.
    pub states: [(&'static str, u64); 6],
    /// The sum of their Raft terms. Each election increases it.
    pub terms: u64,
    /// Items in their states.
    pub items: u64,
    /// Bytes of keys and values in their states.
    pub bytes: u64,
    /// Bytes of log entries that wait until they are durable and applied.
    pub backlog_bytes: u64,
    /// How many log entries the slowest follower of any of the node's leaders lacks.
    pub follower_lag: u64,
}

/// Counts the snapshots that a node sends.
#[derive(Debug, Default)]
pub(crate) struct SnapshotCounters {
    pub(crate) sent: AtomicU64,
    pub(crate) failed: AtomicU64,
}

/// Reads the metrics of a node until its next restart.
///
/// It must not hold the state store: it is still there when the restart opens the store again.
#[derive(Clone)]
pub(crate) struct MetricsSource {
    pub(crate) node: NodeId,
    pub(crate) tables: watch::Receiver<Tables>,
    pub(crate) workers: Workers,
    pub(crate) pool: Arc<ConnectionPool>,
    pub(crate) quarantined: Arc<Quarantine>,
    pub(crate) snapshots: Arc<SnapshotCounters>,
    pub(crate) unknown_messages: Arc<AtomicU64>,
    pub(crate) codes: Arc<shard::CodeMemory>,
    pub(crate) erase_within: Limit,
    pub(crate) board: Arc<Board>,
    pub(crate) disk_use: watch::Receiver<Option<DiskUse>>,
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) storage: Arc<dyn Storage>,
    pub(crate) dir: PathBuf,
    pub(crate) offload: Offload,
}

impl MetricsSource {
    /// The status of all replicas that are neither retired nor in quarantine.
    pub(crate) async fn replicas(&self) -> Vec<ReplicaStatus> {
        let mut replicas = self.workers.describe(None).await;
        let quarantined = self.quarantined.of(None);
        replicas.retain(|replica| !replica.is_retired && !quarantined.contains_key(&replica.shard));
        replicas
    }

    pub(crate) async fn read(self) -> Metrics {
        let (storage, dir) = (Arc::clone(&self.storage), self.dir.clone());
        let space = self.offload.run(move || storage.space(&dir));
        let (replicas, disk) =
            tokio::join!(timeout(PATIENCE, self.replicas()), timeout(PATIENCE, space));
        let disk = disk.ok().and_then(Result::ok).and_then(Result::ok);
        let inodes = *self.board.inodes.lock();
        let now = self.clock.now();
        let lags = self.board.stalls.lags(now);
        let file_checks = self.board.damage.report.lock().clone();
        let disk_use = self.disk_use.borrow().clone();
        Metrics {
            index_lag: lags.index,
            expired_items: self.board.expired_items.load(Ordering::Relaxed),
            expiry_overdue: lags.expiry,
            work: self.board.work.total_work(),
            vouched_reads: self.board.vouchers.reads(),
            change_log_bytes: self.board.change_log_bytes.load(Ordering::Relaxed),
            vector_code_bytes: self.codes.used(),
            wrong_clock: self.board.wrong_clock.load(Ordering::Relaxed),
            file_checks,
            erasure: self
                .board
                .erasure
                .report(self.erase_within, now.wall_millis),
            replicas: replicas.ok().map(|replicas| ReplicaMetrics::of(&replicas)),
            quarantined: self.quarantined.count(),
            snapshots_sent: self.snapshots.sent.load(Ordering::Relaxed),
            snapshots_failed: self.snapshots.failed.load(Ordering::Relaxed),
            unknown_messages: self.unknown_messages.load(Ordering::Relaxed),
            disk: disk.map(|space| Space { inodes, ..space }),
            disk_use,
        }
    }
}

impl ReplicaMetrics {
    fn of(replicas: &[ReplicaStatus]) -> Self {
        let states = [
            "leader",
            "follower",
            "behind",
            "candidate",
            "no_quorum",
            "stopped",
        ];
        let count = |state| {
            let replicas = replicas.iter();
            replicas.filter(|one| state_of(one) == state).count() as u64
        };
        let sum = |value: fn(&ReplicaStatus) -> u64| replicas.iter().map(value).sum();
        let lags = replicas.iter().map(|replica| replica.follower_lag);
        Self {
            states: states.map(|state| (state, count(state))),
            terms: sum(|replica| replica.term),
            items: sum(|replica| replica.items),
            bytes: sum(|replica| replica.bytes),
            backlog_bytes: sum(|replica| replica.backlog_bytes),
            follower_lag: lags.max().unwrap_or_default(),
        }
    }
}

fn state_of(replica: &ReplicaStatus) -> &'static str {
    match replica.role {
        None => "stopped",
        Some(_) if replica.no_quorum => "no_quorum",
        Some(Role::Leader) => "leader",
        Some(Role::Follower) if replica.behind => "behind",
        Some(Role::Follower) => "follower",
        Some(Role::PreCandidate | Role::Candidate) => "candidate",
    }
}
