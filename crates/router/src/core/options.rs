use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use ::dynamodb::access::AccessKeys;
use environment::Environment;

use crate::core::access::Access;
use crate::core::access::sources::Sources;
use crate::core::activity::slow::SlowLog;
use crate::core::background::encryption::BackupKeyring;
use crate::core::background::protection::BackupPolicy;
use crate::core::functions::Functions;
use crate::core::own_writes;

/// Keeps requests below 512 MiB: a request that is being forwarded is in memory twice for a moment.
pub const DEFAULT_REQUEST_MEMORY: usize = 256 * 1024 * 1024;

/// With less memory, one connection's share would be smaller than the largest message.
pub const LEAST_REQUEST_MEMORY: usize = 64 * 1024 * 1024;

/// A replica of this size moves to another node within minutes.
pub const DEFAULT_SPLIT_BYTES: u64 = 2 << 30;

/// How a router speaks DynamoDB's protocol.
#[derive(Debug, Clone)]
#[allow(clippy::struct_excessive_bools)] // They are independent settings.
pub struct DynamoDb {
    /// The address to listen on for HTTP. Port 0 selects any free port.
    pub listen: SocketAddr,
    /// If the address is in use, the router continues without this protocol.
    pub optional: bool,
    /// Keys that never change. If neither they nor [`Access::keyring`] are set, every access key is
    /// accepted.
    pub access_keys: Option<Arc<AccessKeys>>,
    /// The shards of a new table that has no tag for them. `None`: by the size of the cluster.
    pub default_shards: Option<u32>,
    /// The replicas of each of its shards. `None`: by the size of the cluster.
    pub default_replicas: Option<u32>,
    /// A request for a replica with eventual consistency is accepted, and gets a strong one.
    pub eventual_as_strong: bool,
    /// The operator declares that all disks are encrypted, so tables may be described as encrypted.
    pub encrypted_disks: bool,
    /// The requests that are served without access keys.
    pub sources: Sources,
    /// Behaves like DynamoDB Local where that differs from DynamoDB: `GET /` gets status 400, and
    /// `CreateTable` answers `ACTIVE`.
    pub is_local: bool,
    /// If it listens on `127.0.0.1`, it also does on `[::1]`, which `localhost` may stand for.
    pub serves_localhost: bool,
    /// Connections wait until [`open_dynamodb`](crate::RouterService::open_dynamodb) is called.
    pub opens_later: bool,
}

impl DynamoDb {
    /// Options with this address and defaults for the rest.
    pub fn new(listen: SocketAddr) -> Self {
        Self {
            listen,
            optional: false,
            access_keys: None,
            default_shards: None,
            default_replicas: None,
            eventual_as_strong: false,
            encrypted_disks: false,
            sources: Sources::default(),
            is_local: false,
            serves_localhost: false,
            opens_later: false,
        }
    }
}

/// The configuration of a router. It does not change while the router runs.
#[derive(Clone)]
pub struct Options {
    /// Connects to the coordination store. The router calls it again whenever a session has
    /// expired.
    pub coordination: Arc<dyn coordination::Connect>,
    /// The address to listen on for gRPC. Port 0 selects any free port.
    pub listen: SocketAddr,
    /// `host:port` under which clients and other processes reach this router. Default: the address
    /// that it listens on.
    pub advertise: Option<String>,
    /// Another address for gRPC, if it is free.
    pub also_listen: Option<SocketAddr>,
    /// DynamoDB's protocol. `None`: the router does not speak it.
    pub dynamodb: Option<DynamoDb>,
    /// Access keys and the audit log. TLS is a part of the [network](Self::environment).
    pub access: Access,
    /// `None`: slow requests are not logged.
    pub slow_log: Option<Arc<SlowLog>>,
    /// The level that the router announces. It writes nothing that a release of this level can't
    /// read.
    pub level: model::Level,
    /// Allow tables with one replica. Only for `dev --nodes 1`.
    pub allow_single_replica: bool,
    /// A read of a global index waits, up to a second, for the writes that this router has
    /// confirmed.
    pub fresh_index_reads: bool,
    /// The shards of a stream that this router enables close at this age. Zero: never.
    pub stream_shard_age: Duration,
    /// How many of its recent writes the router can tell apart, at 32 bytes each. With fewer, more
    /// eventual reads become consistent ones.
    pub recent_writes: usize,
    /// Limit in bytes for all requests and responses together. Requests beyond it get `OVERLOADED`.
    pub request_memory: usize,
    /// The controller splits a shard when its items have more bytes. 0: never.
    pub split_bytes: u64,
    /// Holds the backups. All routers of a cluster need the same. `None`: there are no backups.
    pub backup_store: Option<Arc<dyn backup::Store>>,
    /// The URL of that store. Until the first backup, routers compare their stores by it.
    pub backup_store_url: Option<String>,
    /// The backups that every table gets.
    pub backup_policy: BackupPolicy,
    /// The keys for backups.
    pub backup_keys: Arc<BackupKeyring>,
    /// With such keys, only restores to an earlier time may use plain files. In milliseconds since
    /// the Unix epoch.
    pub accept_plain_until: Option<u64>,
    /// The buckets that exports may write and imports may read, by the names that clients use. All
    /// routers of a cluster need the same.
    pub export_buckets: BTreeMap<String, Arc<dyn backup::Store>>,
    /// Their URLs. A router gets no jobs for a bucket if most routers have another URL for it.
    pub export_bucket_urls: BTreeMap<String, String>,
    /// The functions that triggers may call. `None`: this router has none.
    pub functions: Option<Arc<dyn Functions>>,
    /// The values of the flags that all routers should share. `status` names those that differ.
    pub common_settings: BTreeMap<String, String>,
    /// The data nodes of this process. The router calls them directly, and prefers them for eventual
    /// reads.
    pub local_nodes: rpc::local::LocalNodes,
    pub timing: Timing,
    /// Clock and network. The router reads wall-clock time only for values that other processes
    /// see: when a write was issued and when a table was created.
    pub environment: Environment,
}

impl Options {
    /// Options with this address and defaults for the rest.
    pub fn new(coordination: Arc<dyn coordination::Connect>, listen: SocketAddr) -> Self {
        Self {
            coordination,
            listen,
            advertise: None,
            also_listen: None,
            dynamodb: None,
            access: Access::default(),
            slow_log: None,
            level: model::Level::CURRENT,
            allow_single_replica: false,
            fresh_index_reads: false,
            stream_shard_age: Duration::ZERO,
            recent_writes: own_writes::PLACES,
            request_memory: DEFAULT_REQUEST_MEMORY,
            split_bytes: DEFAULT_SPLIT_BYTES,
            backup_store: None,
            backup_store_url: None,
            backup_policy: BackupPolicy::default(),
            backup_keys: Arc::default(),
            accept_plain_until: None,
            export_buckets: BTreeMap::new(),
            export_bucket_urls: BTreeMap::new(),
            functions: None,
            common_settings: BTreeMap::new(),
            local_nodes: rpc::local::LocalNodes::default(),
            timing: Timing::default(),
            environment: Environment::default(),
        }
    }
}

impl std::fmt::Debug for Options {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Options")
            .field("listen", &self.listen)
            .field("advertise", &self.advertise)
            .field("allow_single_replica", &self.allow_single_replica)
            .field("timing", &self.timing)
            .finish_non_exhaustive()
    }
}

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

#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The router can't listen on the address: it is in use, not an address of this machine, or not
    /// permitted.
    #[error("can't listen on {address}: {source}")]
    Listen {
        address: SocketAddr,
        source: std::io::Error,
    },
    /// The router listens on all addresses, and `advertise` is not set. Other processes would not
    /// know where to find it.
    #[error("listening on all addresses ({address}) needs an address to advertise (host:port)")]
    NoAdvertisedAddress { address: SocketAddr },
    #[error(transparent)]
    InvalidAdvertisedAddress(#[from] model::address::InvalidAddress),
    /// The descriptors for gRPC server reflection are invalid.
    #[error("server reflection can't be set up: {0}")]
    Reflection(String),
}
