//! A data node as a whole. It starts from its directory, follows the coordination store, restarts
//! after a storage failure, and stops.
//!
//! | part | does |
//! |---|---|
//! | `supervisor` | starts the node, and restarts it after a storage failure |
//! | `start_check` | asks the cluster before the directory changes |
//! | `data_dir`, `recovery` | open the directory, and read the replicas from it |
//! | `assembly`, `server` | connect and start the parts |
//! | `reconciler` | follows the coordination store |
//! | `claim`, `epoch`, `original` | register the node, and keep copies of its directory out |
//! | `plan`, `replicas` | decide which replicas to create, start and destroy, and do it |
//! | `splitter`, `parents` | create the children of a split, and destroy its parent |
//! | `leftovers` | removes keys that no replica uses |
//! | `catch_up` | finds out when the replicas have caught up after a start |
//! | `space` | watches the free disk space |
//! | `reclaimer` | lets the log free space without writes |
//! | `eraser` | removes deleted data from the files |
//! | `sampler` | measures how the node uses its disk |
//! | `clock_check` | compares the wall clock with those of other nodes |
//! | `sparing` | asks whether the node's shards keep a majority without it |
//! | `stepping_aside` | finds out whether a stuck node may leave the cluster |
//! | `departure` | delays a stop while shards need the node |

mod assembly;
mod catch_up;
mod claim;
mod clock_check;
mod data_dir;
mod departure;
mod distances;
mod epoch;
mod eraser;
mod holes;
mod leftovers;
mod original;
mod parents;
mod plan;
mod reclaimer;
mod reconciler;
mod recovery;
mod replicas;
mod sampler;
mod server;
mod space;
mod sparing;
mod splitter;
mod start_check;
mod stepping_aside;
mod supervisor;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use environment::{Offload, Panicked};
use locks::watch;
use model::{NodeId, ShardId};
use storage::Fault;
use storage::log::{Log, LogOptions};
use storage::state::{StateStore, StoreError};
use tokio::task::JoinHandle;
use tokio::time::Instant;

use self::data_dir::DataDir;
#[cfg(feature = "testing")]
pub use self::departure::reason_to_wait;
use self::leftovers::Leftovers;
use self::reconciler::LastKnown;
use self::recovery::Obstacle;
use self::space::Limits;
pub use self::supervisor::{DataNodeService, start};
use crate::admission::Admission;
use crate::device::{DataDirError, Lock};
use crate::erasure::Schedule;
use crate::failure::{Failed, Failure};
use crate::health::Health;
use crate::metrics::MetricsSource;
use crate::options::Options;
use crate::peers::Peers;
use crate::runtime::{Runtime, Workers};
use crate::worker::Input;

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
    /// The cluster or its store does not take this node.
    #[error("{0}")]
    Refused(String),
    /// The data on disk can't be used.
    #[error("the data in {dir} can't be used: {detail}")]
    Data {
        dir: String,
        detail: String,
        /// Determines how the node can recover.
        fault: Fault,
    },
    /// The start has failed with this error on a disk without free inodes.
    #[error("{0}; the disk has no free inodes: remove other programs' files")]
    NoInodes(Box<Self>),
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

    /// Names the inodes if the disk has none left. The system reports that as a lack of space.
    fn naming_inodes(self, options: &Options) -> Self {
        let lacks_inodes = || {
            let space = options.storage.space(&options.data_dir);
            space.is_ok_and(|it| it.inodes.is_some_and(|it| it.free == 0))
        };
        if !self.is_shortage() || !lacks_inodes() {
            return self;
        }
        Self::NoInodes(Box::new(self))
    }

    /// Determines how the node can recover.
    fn fault(&self) -> Fault {
        match self {
            Self::DataDir(error) => error.fault(),
            Self::Listen { source, .. } | Self::Threads(source) => Fault::of(source),
            Self::Advertise(_) | Self::Address(_) | Self::Refused(_) => Fault::Damage,
            Self::Data { fault, .. } => *fault,
            Self::NoInodes(error) => error.fault(),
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
        let mut data_dir = DataDir::open(
            &*options.storage,
            &options.data_dir,
            options.moved,
            new_id,
            options.level,
        )?;
        let (options, limits) = space::prepare(options).map_err(|source| StartError::Data {
            dir: data_dir.path().display().to_string(),
            detail: format!("can't read the free space of its disk: {source}"),
            fault: Fault::of(&source),
        })?;
        // Only now, because a full disk has no space for it until the reserve is deleted.
        data_dir.raise_format()?;
        let promised = take_over_promises(&mut data_dir, options.tuning.promise_millis()).await?;
        let address = options.listen;
        let (network, offload) = (
            options.environment.network.clone(),
            options.environment.offload,
        );
        let failed = Failed::new(patient);
        let dir = options.data_dir.display().to_string();
        let opening = move || open(options, limits, data_dir, promised, failed);
        let opened = offload.run(|| pulse::unwatched(opening));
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
    found: BTreeMap<ShardId, recovery::Found>,
    leftovers: Leftovers,
    erasure: Schedule,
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
    let leftovers = leftovers::find(&*store, &found).map_err(|error| unusable(error.into()))?;
    Ok(Opened {
        erasure: eraser::load(&data_dir, &options),
        options,
        data_dir,
        log,
        store,
        found,
        leftovers,
        failed,
        limits,
    })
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
            let _ = offload.run(|| pulse::unwatched(|| drop(store))).await;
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
