//! The router's timeouts and intervals.

use std::time::Duration;

/// Timeouts and intervals. The defaults fit the data nodes' default election timeout (500 to 1000
/// ms).
#[derive(Debug, Clone)]
pub struct Timing {
    /// For connections to data nodes.
    pub connections: rpc::Timing,
    /// How long to wait for a replica's answer before the router also asks another one. Doubles
    /// with each round over all replicas.
    pub attempt_timeout: Duration,
    /// The same for an eventual read, which every replica can answer at once.
    pub eventual_attempt_timeout: Duration,
    /// How long to retry when no replica can be reached.
    pub unreachable_patience: Duration,
    /// How long a page of a scan goes on from shard to shard.
    pub page_time: Duration,
    /// Interval between checks of a table that is being created: initial and maximum.
    pub creating_poll: (Duration, Duration),
    /// How long an attempt to seal a shard of a deleted table may take.
    pub seal_timeout: Duration,
    /// How long to wait for live data nodes to destroy their replicas of a deleted table. After
    /// that they get tombstones.
    pub destroy_timeout: Duration,
    /// How long to wait for a data node's description of its replicas.
    pub describe_timeout: Duration,
    /// How soon after a change the controller looks for tables that the coordination store has
    /// lost.
    pub relist_after: Duration,
    /// How long unknown names may wait for the data nodes to report their tables, in a new session.
    pub census_timeout: Duration,
    /// The controller replaces the replicas of a data node that was away for this long.
    pub replace_after: Duration,
    /// The controller replaces a replica that has been stopped for this long, on the same node.
    pub replace_stopped_after: Duration,
    /// How often the controller checks whether replicas and leaders are spread evenly.
    pub balance_every: Duration,
    /// How long a shard that splits may hold up new transactions: at first, and at most. A slow
    /// participant keeps a transaction prepared for 4 s.
    pub split_wait: (Duration, Duration),
    /// Pause between attempts to connect to the coordination store: initial and maximum.
    pub coordination_backoff: (Duration, Duration),
    /// How often the router tells the others what has changed in its record, for `status`.
    pub announce_every: Duration,
    pub transactions: TransactionTiming,
    pub backups: BackupTiming,
    /// How long requests in flight may take at shutdown.
    pub shutdown_grace: Duration,
}

/// Timeouts and intervals for transactions. With the defaults and a ZooKeeper session timeout of 6
/// s, no transaction is in doubt for more than 15 s after its coordinator's death.
#[derive(Debug, Clone)]
pub struct TransactionTiming {
    /// The least remaining time with which a transaction over several shards is started.
    pub least: Duration,
    /// How long a shard may take to apply a decision or to report a transaction's status.
    pub decide_timeout: Duration,
    /// Pause between attempts to reach a shard or the ledger after the decision: initial and
    /// maximum.
    pub backoff: (Duration, Duration),
    /// Maximum random delay between another router's death and the recovery of its transactions.
    pub takeover_jitter: Duration,
    /// Interval between the controller's checks of the ledger and of the undecided transactions on
    /// shards.
    pub sweep_interval: Duration,
    /// The controller finishes transactions that a shard has held undecided for this long.
    pub undecided_after: Duration,
    /// The controller checks the coordinator of ledger entries that are older than this.
    pub entry_after: Duration,
    /// The controller cancels transactions of live routers that have been pending for this long.
    pub pending_after: Duration,
    /// The controller finishes transactions that were decided this long ago.
    pub decided_after: Duration,
}

impl Default for TransactionTiming {
    fn default() -> Self {
        let millis = Duration::from_millis;
        Self {
            least: millis(100),
            decide_timeout: millis(2000),
            backoff: (millis(20), millis(1000)),
            takeover_jitter: millis(1000),
            sweep_interval: millis(2000),
            undecided_after: millis(5000),
            entry_after: millis(5000),
            pending_after: millis(10_000),
            decided_after: millis(30_000),
        }
    }
}

/// Intervals and sizes for backups. With the defaults, the newest moment that can be restored is
/// about a minute old at most.
#[derive(Debug, Clone)]
pub struct BackupTiming {
    /// The pause between two rounds of an archive.
    pub round_every: Duration,
    /// The same after a round that had many changes, or has failed.
    pub busy_round_every: Duration,
    /// Interval between checks for many changes, and between reports to other routers.
    pub check_every: Duration,
    /// The shortest and the longest time between two copies of a continuous archive.
    pub copy_every: (Duration, Duration),
    /// Interval between garbage collections.
    pub collect_every: Duration,
    /// A backup is removed if the router that began it has not fixed its time for this long.
    pub abandon_after: Duration,
    /// How long a request to the backup store may take.
    pub store_timeout: Duration,
    /// An export or an import fails if its bucket has failed for this long.
    pub job_patience: Duration,
    /// The unit of recovery periods. Tests shorten it.
    pub day: Duration,
    /// A file is full when its items have this many bytes.
    pub file_bytes: usize,
    /// How many files a round or a copy encodes at a time.
    pub files_at_once: usize,
    /// How many names are listed at a time. A history in a directory gets subfolders beyond them.
    pub page_names: usize,
}

impl Default for BackupTiming {
    fn default() -> Self {
        Self {
            round_every: Duration::from_mins(1),
            busy_round_every: Duration::from_secs(1),
            check_every: Duration::from_secs(3),
            copy_every: (Duration::from_hours(1), Duration::from_hours(7 * 24)),
            collect_every: Duration::from_hours(1),
            abandon_after: Duration::from_mins(10),
            store_timeout: Duration::from_mins(1),
            job_patience: Duration::from_mins(5),
            day: Duration::from_hours(24),
            file_bytes: 4 << 20,
            files_at_once: 2,
            page_names: backup::LISTED_AT_ONCE,
        }
    }
}

impl Default for Timing {
    fn default() -> Self {
        let millis = Duration::from_millis;
        Self {
            connections: rpc::Timing::default(),
            attempt_timeout: millis(500),
            eventual_attempt_timeout: millis(100),
            unreachable_patience: millis(1000),
            page_time: millis(4000),
            creating_poll: (millis(2), millis(500)),
            seal_timeout: millis(3000),
            destroy_timeout: millis(5000),
            describe_timeout: millis(2000),
            relist_after: millis(1000),
            census_timeout: millis(30_000),
            replace_after: Duration::from_mins(10),
            replace_stopped_after: Duration::from_mins(1),
            balance_every: Duration::from_mins(1),
            split_wait: (millis(500), millis(5000)),
            coordination_backoff: (millis(100), millis(2000)),
            announce_every: millis(2000),
            transactions: TransactionTiming::default(),
            backups: BackupTiming::default(),
            shutdown_grace: millis(10_000),
        }
    }
}
