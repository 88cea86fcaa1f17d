//! A data node as a whole. It starts from its directory, follows the coordination store, restarts
//! after a storage failure, and stops.
//!
//! | part | does |
//! |---|---|
//! | `supervisor` | starts the node, and restarts it after a storage failure |
//! | `data_dir`, `recovery` | open the directory, and read the replicas from it |
//! | `reconciler` | follows the coordination store |
//! | `claim`, `epoch`, `original` | register the node, and keep copies of its directory out |
//! | `plan`, `replicas` | decide which replicas to create, start and destroy, and do it |
//! | `space` | watches the free disk space |
//! | `clock_check` | compares the wall clock with those of other nodes |

mod claim;
mod clock_check;
mod data_dir;
mod epoch;
mod original;
mod plan;
mod reconciler;
mod recovery;
mod replicas;
mod space;
mod supervisor;

use std::convert::Infallible;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use api::internal::data_node_server::DataNodeServer;
use coordination::records::{LiveNodeRecord, MemberRecord};
use environment::{
    AnswerHttp1, Incoming, Memory, MessageLimits, Messages, Offload, Panicked, Refusal, Vital,
};
use model::{NodeId, ShardId, limits};
use storage::Fault;
use storage::log::{Log, LogOptions};
use storage::state::{StateStore, StoreError};
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::Instant;

use self::clock_check::ClockCheck;
use self::data_dir::DataDir;
use self::reconciler::{LastKnown, Reconciler};
use self::recovery::Obstacle;
use self::replicas::{Hands, Replicas};
use self::space::Limits;
pub use self::supervisor::{DataNodeService, start};
use crate::admission::Admission;
use crate::device::{DataDirError, Lock, Storage, mark};
use crate::failure::{Failed, Failure};
use crate::forward::Forwarder;
use crate::health::Health;
use crate::metrics::MetricsSource;
use crate::operation::Request;
use crate::options::Options;
use crate::peers::Peers;
use crate::replica_readers::ReplicaReaders;
use crate::runtime::{Parts, Runtime, Transport, Workers};
use crate::senders::Senders;
use crate::service::Service;
use crate::snapshot::{Receiver, Sender};
use crate::tasks::Tasks;
use crate::upkeep::{self, Links, Tables};
use crate::wire::PeerMessage;
use crate::worker::{Input, SendSnapshot};

/// On shutdown, the time limits for handing over leaderships, for operations in flight, and for the
/// node's tasks.
const FAREWELL: Duration = Duration::from_secs(2);
/// The time limit for its threads, each of which may wait for a disk.
const PATIENCE: Duration = Duration::from_secs(30);

/// Why a data node can't start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    #[error(transparent)]
    DataDir(#[from] DataDirError),
    #[error("can't listen on {address}: {source}; choose another --listen")]
    Listen {
        address: SocketAddr,
        source: std::io::Error,
    },
    /// Other nodes could not reach this address.
    #[error(
        "listening on all addresses ({0}) needs --advertise HOST:PORT, the address under which others reach this node"
    )]
    Advertise(SocketAddr),
    /// The address for other nodes is invalid.
    #[error(transparent)]
    Address(#[from] model::address::InvalidAddress),
    /// The data on disk can't be used.
    #[error("the data in {dir} can't be used: {detail}")]
    Data {
        dir: String,
        detail: String,
        /// Determines how the node can recover.
        fault: Fault,
    },
    /// The system can't start another thread.
    #[error("can't start a thread: {0}")]
    Threads(std::io::Error),
}

impl StartError {
    /// Whether disk space, memory or file descriptors were lacking, so that a later start may
    /// succeed.
    pub fn is_shortage(&self) -> bool {
        self.fault() == Fault::Shortage
    }

    /// Determines how the node can recover.
    fn fault(&self) -> Fault {
        match self {
            Self::DataDir(error) => error.fault(),
            Self::Listen { source, .. } | Self::Threads(source) => Fault::of(source),
            Self::Advertise(_) | Self::Address(_) => Fault::Damage,
            Self::Data { fault, .. } => *fault,
        }
    }
}

/// One run of a node, from opening its directory to closing it.
struct Instance {
    node: NodeId,
    address: SocketAddr,
    failed: Failed,
    /// The reason why one of the node's tasks has ended, if one has.
    broken: watch::Receiver<Option<String>>,
    stop: watch::Sender<bool>,
    runtime: Arc<Runtime>,
    workers: Workers,
    store: Arc<dyn StateStore>,
    peers: Arc<Peers>,
    admission: Admission,
    server: JoinHandle<()>,
    reconciler: JoinHandle<()>,
    offload: Offload,
    metrics: MetricsSource,
    /// Lets this process call the node directly, until the node closes its connections.
    offer: Option<rpc::local::Offer>,
    /// Held until the stages have ended. The reconciler, which also holds the lock, ends before
    /// them.
    _lock: Lock,
}

impl Instance {
    /// Opens the directory, listens, and starts to connect to the coordination store. `patient`:
    /// see [`Failed::new`].
    async fn start(
        options: Options,
        health: watch::Sender<Health>,
        admission: Admission,
        last_known: LastKnown,
        patient: bool,
    ) -> Result<Self, StartError> {
        let new_id = NodeId(rand::random());
        let mut data_dir =
            DataDir::open(&*options.storage, &options.data_dir, options.moved, new_id)?;
        let (options, limits) = space::prepare(options).map_err(|source| StartError::Data {
            dir: data_dir.path().display().to_string(),
            detail: format!("can't read the free space of its disk: {source}"),
            fault: Fault::of(&source),
        })?;
        let promised = take_over_promises(&mut data_dir, options.tuning.promise_millis()).await?;
        let address = options.listen;
        let (network, offload) = (
            options.environment.network.clone(),
            options.environment.offload,
        );
        let failed = Failed::new(patient);
        let dir = options.data_dir.display().to_string();
        let opened = offload.run(move || open(options, limits, data_dir, promised, failed));
        let opened = opened.await.map_err(|error| StartError::Data {
            dir,
            detail: error.to_string(),
            fault: Fault::Damage,
        })??;
        // Listen only now. Until the node can be used, refusing connections is better than letting
        // clients wait.
        let listener = network.listen(address).await;
        let listener = listener.map_err(|source| StartError::Listen { address, source })?;
        let address = listener
            .local_addr()
            .map_err(|source| StartError::Listen { address, source })?;
        opened.start(listener, address, health, admission, last_known)
    }
}

/// Takes over the lease promises that an earlier process made to leaders, and records this
/// process's own for the next one. Returns the time in milliseconds for which the replicas must
/// still keep the earlier promises. If that is longer than this process's own promises, the
/// function waits until it has passed and returns 0.
async fn take_over_promises(data_dir: &mut DataDir, own_millis: u64) -> Result<u64, DataDirError> {
    let mut promised = data_dir.promised_millis();
    if promised > own_millis {
        tokio::time::sleep(Duration::from_millis(promised)).await;
        promised = 0;
    }
    data_dir.promise(own_millis)?;
    Ok(promised)
}

/// The content of the data directory.
struct Opened {
    options: Options,
    data_dir: DataDir,
    log: Log,
    store: Arc<dyn StateStore>,
    found: std::collections::BTreeMap<ShardId, recovery::Found>,
    failed: Failed,
    limits: Limits,
}

fn open(
    options: Options,
    limits: Limits,
    data_dir: DataDir,
    promised: u64,
    failed: Failed,
) -> Result<Opened, StartError> {
    let unusable = |obstacle: Obstacle| StartError::Data {
        dir: data_dir.path().display().to_string(),
        detail: obstacle.detail,
        fault: obstacle.fault,
    };
    let store = options
        .storage
        .open_store(&data_dir.store())
        .map_err(|error| unusable(error.into()))?;
    // Persist the store first, because what is read from it may only be in the page cache. If the
    // log turns out to be behind the store, the log restarts after the store's state.
    store.persist().map_err(|error| unusable(error.into()))?;
    let log = LogOptions {
        skip_unreadable: !failed.may_pass(Fault::Refused),
        ..options.log.clone()
    };
    let (log, groups) = Log::open(options.storage.disk(), &data_dir.log(), log)
        .map_err(|error| unusable(error.into()))?;
    for (shard, damage) in log.damaged() {
        tracing::error!(%shard, damage, "a replica has lost its log: the controller will replace it");
    }
    let found = recovery::recover(
        data_dir.node(),
        &options.tuning,
        promised,
        &store,
        groups,
        &log.reader(),
        &failed,
    )
    .map_err(unusable)?;
    Ok(Opened {
        options,
        data_dir,
        log,
        store,
        found,
        failed,
        limits,
    })
}

impl Opened {
    fn start(
        self,
        listener: Incoming,
        address: SocketAddr,
        health: watch::Sender<Health>,
        admission: Admission,
        last_known: LastKnown,
    ) -> Result<Instance, StartError> {
        let Self {
            options,
            data_dir,
            log,
            store,
            found,
            failed,
            limits,
        } = self;
        let node = data_dir.node();
        let advertised = options
            .advertise
            .clone()
            .unwrap_or_else(|| address.to_string());
        let readers = ReplicaReaders::of_workers(options.tuning.workers);
        let environment = options.environment;
        let (clock, network) = (environment.clock.clone(), environment.network.clone());
        let offload = environment.offload;
        let incarnation = rand::random();
        let runtime = tokio::runtime::Handle::current();
        let peers = Peers::new(node, incarnation, runtime, network.clone());
        let peers = Arc::new(peers.with_local(options.local_nodes.clone()));
        let workers = Workers::new(&options.tuning);
        let (stop, stopping) = watch::channel(false);
        let snapshots = Sender::new(
            node,
            store.clone(),
            peers.clone(),
            workers.clone(),
            &options.tuning,
            offload,
            stopping.clone(),
        );
        let forwarder =
            Forwarder::with_local(clock.clone(), network.clone(), options.local_nodes.clone());
        let snapshot_counters = snapshots.counters.clone();
        let transport: Arc<dyn Transport> = Arc::new(Network {
            peers: peers.clone(),
            snapshots,
            forwarder: forwarder.clone(),
            runtime: tokio::runtime::Handle::current(),
        });
        let log_reader = log.reader();
        let parts = Parts {
            node,
            tuning: options.tuning.clone(),
            environment,
            log,
            store: store.clone(),
            readers: readers.clone(),
            failed: failed.clone(),
            probe: options.probe,
        };
        let runtime =
            Runtime::start(parts, workers.clone(), &transport).map_err(StartError::Threads)?;
        let runtime = Arc::new(runtime);
        let (tasks, requests) = Tasks::new();
        let (quarantined, expected) = (tasks.quarantined.clone(), tasks.expected.clone());
        let settings = tasks.settings.clone();
        let metrics = MetricsSource {
            workers: workers.clone(),
            quarantined: quarantined.clone(),
            snapshots: snapshot_counters,
            unknown_messages: Arc::default(),
            board: readers.board().clone(),
            clock: clock.clone(),
            storage: options.storage.clone(),
            dir: data_dir.path().to_owned(),
            offload,
        };
        let place = options.storage.place(data_dir.path());
        let takes_snapshots = Arc::new(AtomicBool::new(true));
        let watcher = space::Watcher {
            storage: options.storage.clone(),
            store: store.clone(),
            dir: data_dir.path().to_owned(),
            limits,
            offload,
            workers: workers.clone(),
            readers: readers.clone(),
            quarantined: quarantined.clone(),
            health: health.clone(),
            takes_snapshots: takes_snapshots.clone(),
            disk: watch::Sender::new(None),
        };
        let (tables, listed) = watch::channel(Tables::default());
        let clock_check = ClockCheck {
            node,
            clock: clock.clone(),
            tables: listed.clone(),
            pool: forwarder.pool(),
            workers: workers.clone(),
            readers: readers.clone(),
        };
        let upkeep = upkeep::run(Links {
            node,
            tuning: options.tuning.clone(),
            readers: readers.clone(),
            tables: listed,
            pool: forwarder.pool(),
            clock: clock.clone(),
            offload,
            clocks: parking_lot::Mutex::default(),
            comparing: tokio::sync::Mutex::default(),
            backfilling: tokio::sync::Mutex::default(),
        });
        let service = Service {
            node,
            incarnation,
            place: place.clone(),
            senders: Senders::default(),
            disk: watcher.disk.subscribe(),
            unknown_messages: metrics.unknown_messages.clone(),
            clock: clock.clone(),
            network: network.clone(),
            offload,
            admission: admission.clone(),
            readers,
            workers: workers.clone(),
            store: store.clone(),
            receiver: Receiver::new(
                node,
                store.clone(),
                workers.clone(),
                tasks.clone(),
                offload,
                failed.clone(),
                takes_snapshots.clone(),
            ),
            tasks,
            stop: stopping.clone(),
        };
        let service = Arc::new(service);
        let offer = options
            .local_nodes
            .offer(node, advertised.clone(), service.clone());
        let now = clock.now().wall_millis;
        let reconciler = Reconciler {
            coordination: options.coordination.clone(),
            member: MemberRecord {
                id: node,
                address: advertised.clone(),
                zone: options.zone.clone(),
                epoch: None,
                void_to: None,
                draining: false,
                level: model::Level::CURRENT,
            },
            known: last_known.take_for(&data_dir),
            last_known,
            live: LiveNodeRecord {
                id: node,
                address: advertised,
                incarnation,
                started_millis: now,
                host: place.host,
                data_dir: place.dir,
            },
            data_dir,
            replicas: Replicas::new(
                Hands {
                    node,
                    tuning: options.tuning,
                    store: store.clone(),
                    runtime: runtime.clone(),
                    log: log_reader,
                    workers: workers.clone(),
                    clock,
                    offload,
                    quarantined,
                    expected,
                    settings,
                    failed: failed.clone(),
                },
                found,
            ),
            network,
            peers: peers.clone(),
            forwarder,
            workers: workers.clone(),
            health,
            tasks: requests,
            stop: stopping.clone(),
            tables,
            epoch_begun: None,
        };
        let (fail, broken) = watch::channel(None);
        let lock = reconciler.data_dir.lock();
        let serving = serve(service, listener, stopping.clone());
        let mut until = stopping.clone();
        tokio::spawn(async move {
            tokio::select! {
                biased;
                _ = until.wait_for(|stop| *stop) => {}
                never = watcher.run() => match never {},
                never = upkeep => match never {},
                never = clock_check.run() => match never {},
            }
        });
        let marking = keep_marked(
            options.storage,
            reconciler.data_dir.path().to_owned(),
            offload,
        );
        let keeping = async {
            tokio::select! {
                kept = reconciler.run() => kept,
                never = marking => match never {},
            }
        };
        let server = tokio::spawn(Vital::new(SERVER, &stopping, &fail).watch(serving));
        let reconciler = tokio::spawn(Vital::new(RECONCILER, &stopping, &fail).watch(keeping));
        Ok(Instance {
            node,
            address,
            failed,
            broken,
            stop,
            runtime,
            workers,
            store,
            peers,
            admission,
            server,
            reconciler,
            offload,
            metrics,
            offer: Some(offer),
            _lock: lock,
        })
    }
}

/// The task that serves other nodes and routers.
const SERVER: &str = "the gRPC server of the node";
/// The task that follows the coordination store.
const RECONCILER: &str = "the node's reconciler";

/// Renews the data directory's mark regularly; see [`mark`].
async fn keep_marked(storage: Arc<dyn Storage>, dir: PathBuf, offload: Offload) -> Infallible {
    loop {
        tokio::time::sleep(mark::RENEWAL).await;
        let (storage, dir) = (Arc::clone(&storage), dir.clone());
        // If the disk is full, the old mark stays.
        let _ = offload.run(move || storage.renew_mark(&dir)).await;
    }
}

/// Limit in bytes for incomplete requests and unsent answers. Complete requests are counted by
/// admission control.
const MESSAGE_MEMORY: usize = 256 * 1024 * 1024;
const MESSAGES: MessageLimits = MessageLimits {
    longest: limits::MAX_MESSAGE_BYTES,
    streams: &[
        "/minidynamo.internal.v1.DataNode/Operate",
        "/minidynamo.internal.v1.DataNode/Raft",
        "/minidynamo.internal.v1.DataNode/Snapshot",
    ],
    refuse: |refusal| {
        let why = match refusal {
            Refusal::NoRoom => "the node has no free memory for this message",
            Refusal::TooSlow => {
                "the message was dropped because it arrived at less than 64 KiB per second"
            }
        };
        api::Error::new(api::Reason::Overloaded, why).into()
    },
};

/// The answer to clients that don't speak gRPC.
const NOT_GRPC: &str = "\
This is a data node of Mini-DynamoDB. Only routers and other data nodes talk to it, by gRPC.

Programs and the command line use a router (port 7400).
Health checks: /health/live and /health/ready on the port of --admin-listen (7580)
";

/// Serves until the node stops.
async fn serve(
    service: Arc<Service>,
    listener: Incoming,
    mut stop: watch::Receiver<bool>,
) -> Result<(), String> {
    let service = DataNodeServer::from_arc(service)
        .max_decoding_message_size(limits::MAX_MESSAGE_BYTES)
        .max_encoding_message_size(limits::MAX_MESSAGE_BYTES);
    let server = tonic::transport::Server::builder()
        .http2_keepalive_interval(Some(Duration::from_secs(2)))
        .http2_keepalive_timeout(Some(Duration::from_secs(2)))
        // After a pause, many calls have timed out. By default, 20 of them close the connection.
        .http2_max_pending_accept_reset_streams(Some(4096))
        .initial_stream_window_size(4 * 1024 * 1024)
        .initial_connection_window_size(16 * 1024 * 1024)
        .accept_http1(true)
        .layer(AnswerHttp1(NOT_GRPC))
        .layer(Messages {
            memory: Memory::new(MESSAGE_MEMORY),
            limits: MESSAGES,
        })
        .add_service(service);
    let stopped = async move {
        let _ = stop.wait_for(|stop| *stop).await;
    };
    let incoming = listener.until(stopped, ());
    // Given a signal, even one that never comes, the server lets requests in flight finish. The end
    // of `incoming` starts the shutdown.
    let end = server
        .serve_with_incoming_shutdown(incoming, std::future::pending())
        .await;
    end.map_err(|error| format!("the node's gRPC server failed: {error}"))
}

impl Instance {
    /// Waits until the node can't continue.
    async fn failure(&mut self) -> Failure {
        tokio::select! {
            biased;
            failure = self.failed.wait() => failure,
            Ok(reason) = self.broken.wait_for(Option::is_some) => {
                Failure::broken(reason.as_deref().unwrap_or_default())
            }
        }
    }

    /// Stops the node cleanly: hands over leaderships, finishes operations in flight, makes
    /// everything durable and ends the session.
    async fn shut_down(self) {
        self.hand_over(FAREWELL).await;
        let deadline = Instant::now() + FAREWELL;
        while self.admission.in_flight() > 0 && Instant::now() < deadline {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        if let Err(failure) = self.end().await {
            tracing::warn!(%failure, "the node did not shut down in time");
        }
    }

    /// Stops all parts of the node, so that the directory can be opened again. Fails if a thread
    /// does not end.
    async fn end(mut self) -> Result<(), Failure> {
        self.close().await;
        let (runtime, store) = (self.runtime, self.store);
        let ended = self.offload.run(move || {
            runtime.stop();
            store.persist()
        });
        match tokio::time::timeout(PATIENCE, ended).await {
            // An earlier failure of the store was already reported.
            Ok(Ok(Ok(()) | Err(StoreError::Failed(_))) | Err(Panicked)) => Ok(()),
            Ok(Ok(Err(error))) => {
                tracing::warn!(
                    %error,
                    "can't sync the state store; the next start restores the missing data from \
                     the log"
                );
                Ok(())
            }
            Err(_) => Err(Failure::hung(format!(
                "the disk has not answered for {} s",
                PATIENCE.as_secs()
            ))),
        }
    }

    /// The same, and closes the store, so that this process can open it again. Connections whose
    /// peer is silent hold it for some seconds more.
    async fn end_and_close_store(self) -> Result<(), Failure> {
        let (store, offload) = (Arc::clone(&self.store), self.offload);
        self.end().await?;
        let closed = async move {
            while Arc::strong_count(&store) > 1 {
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
            let _ = offload.run(move || drop(store)).await;
        };
        // If it stays open, the restart says so.
        let _ = tokio::time::timeout(PATIENCE, closed).await;
        Ok(())
    }

    /// Leaves the cluster and closes all connections. Does not wait for threads that wait for a
    /// disk.
    async fn close(&mut self) {
        let _ = self.stop.send(true);
        self.offer = None;
        end_task(&mut self.reconciler).await;
        self.peers.stop();
        end_task(&mut self.server).await;
    }

    /// Hands over all leaderships and waits until other nodes have them, but at most for
    /// `patience`.
    async fn hand_over(&self, patience: Duration) {
        let handed_over = async {
            loop {
                self.workers.send_all(|| Input::HandOver);
                if self.leads().await == 0 {
                    return;
                }
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
        };
        let _ = tokio::time::timeout(patience, handed_over).await;
    }

    /// The number of groups that this node leads and that another node could lead.
    async fn leads(&self) -> usize {
        let statuses = self.workers.describe(None).await;
        let led = statuses.iter().filter(|status| status.can_hand_over());
        led.count()
    }
}

/// Waits briefly for a task to end, then aborts it.
async fn end_task(task: &mut JoinHandle<()>) {
    if tokio::time::timeout(FAREWELL, &mut *task).await.is_err() {
        task.abort();
    }
}

/// The workers' access to the network.
struct Network {
    peers: Arc<Peers>,
    snapshots: Sender,
    forwarder: Forwarder,
    runtime: tokio::runtime::Handle,
}

impl Transport for Network {
    fn send(&self, to: NodeId, messages: Vec<(ShardId, PeerMessage)>) {
        self.peers.send(to, messages);
    }

    fn forward(&self, to: NodeId, request: Request) {
        // This runs on a worker's thread, which needs the runtime's context. Deadlines use the
        // runtime's time, which can differ from the machine's.
        let _runtime = self.runtime.enter();
        self.forwarder.forward(&self.runtime, to, request);
    }

    fn send_snapshot(&self, snapshot: SendSnapshot) {
        self.runtime.spawn(self.snapshots.clone().send(snapshot));
    }
}
