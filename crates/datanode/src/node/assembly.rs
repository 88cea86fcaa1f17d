//! Creates the parts of a node whose directory is open, connects them, and starts their tasks.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use coordination::records::{LiveNodeRecord, MemberRecord};
use environment::{Incoming, Offload, Vital};
use locks::watch;
use model::{NodeId, ShardId};
use storage::log::{Log, LogReader};
use storage::state::StateStore;
use tokio::runtime::Handle;
use tokio::sync::mpsc;
use watchdog::tasks::{restarting, spawn_owned, spawn_owned_on};

use super::clock_check::ClockCheck;
use super::data_dir::DataDir;
use super::eraser::{Eraser, ScheduleFile};
use super::holes::HoleWatcher;
use super::reclaimer::Reclaimer;
use super::reconciler::{LastKnown, Reconciler};
use super::replicas::{Hands, Replicas, SharedReplicas};
use super::sampler::Sampler;
use super::server::serve;
use super::space::{Limits, Watcher};
use super::splitter::Splitter;
use super::stepping_aside::SteppingAside;
use super::{Instance, Opened, StartError, distances, parents};
use crate::admission::Admission;
use crate::device::{Storage, mark};
use crate::disk_use::DiskUse;
use crate::erasure::Limit;
use crate::failure::Failed;
use crate::forward::Forwarder;
use crate::health::Health;
use crate::metrics::MetricsSource;
use crate::operation::Request;
use crate::options::Options;
use crate::peers::Peers;
use crate::replica_readers::ReplicaReaders;
use crate::runtime::{Parts, Runtime, Transport, Workers};
use crate::searches::Searches;
use crate::senders::Senders;
use crate::service::Service;
use crate::snapshot::{Receiver, Sender};
use crate::tasks::{Task, Tasks};
use crate::upkeep::{self, Links};
use crate::wire::PeerMessage;
use crate::worker::SendSnapshot;

/// What several parts need.
struct Common {
    node: NodeId,
    incarnation: u64,
    advertised: String,
    dir: PathBuf,
    options: Options,
    store: Arc<dyn StateStore>,
    failed: Failed,
    readers: ReplicaReaders,
    searches: Arc<Searches>,
    workers: Workers,
    peers: Arc<Peers>,
    forwarder: Forwarder,
    tasks: Tasks,
    health: watch::Sender<Health>,
    disk_use: watch::Sender<Option<DiskUse>>,
    stopping: watch::Receiver<bool>,
}

impl Opened {
    pub(super) fn start(
        self,
        listener: Incoming,
        address: SocketAddr,
        health: watch::Sender<Health>,
        admission: Admission,
        last_known: LastKnown,
    ) -> Result<Instance, StartError> {
        let (options, node, incarnation) = (self.options, self.data_dir.node(), rand::random());
        let (environment, local) = (options.environment.clone(), options.local_nodes.clone());
        let peers = Peers::new(
            node,
            incarnation,
            Handle::current(),
            environment.network.clone(),
        )
        .telling(environment.scheduler.clone());
        let ((stop, stopping), (tasks, requests)) = (watch::channel(false), Tasks::new());
        let searches = Searches::new(environment.offload, options.tuning.vector_code_bytes);
        let common = Common {
            node,
            incarnation,
            advertised: (options.advertise.clone()).unwrap_or_else(|| address.to_string()),
            dir: self.data_dir.path().to_owned(),
            store: self.store,
            failed: self.failed,
            readers: ReplicaReaders::of_workers(options.tuning.workers, searches.clone()),
            searches,
            workers: Workers::new(&options.tuning),
            peers: Arc::new(peers.with_local(local.clone())),
            forwarder: Forwarder::new(
                (node, incarnation),
                environment.clock,
                environment.network,
                local.clone(),
            ),
            options,
            tasks,
            health,
            disk_use: watch::Sender::new(None),
            stopping: stopping.clone(),
        };
        let erasure = &common.readers.board().erasure;
        erasure.state.send_modify(|it| it.schedule = self.erasure);
        let (log_reader, lock) = (self.log.reader(), self.data_dir.lock());
        let (runtime, metrics) = common.start_stages(self.log)?;
        let replicas = Replicas::new(
            common.hands(runtime.clone(), log_reader.clone()),
            self.found,
        );
        let replicas = SharedReplicas::new(replicas.into());
        let watcher = common.watcher(self.limits, log_reader);
        let service = Arc::new(common.service(admission.clone(), &watcher, &metrics));
        *metrics.board.lost_copies.lock() = self.leftovers.lost_copies;
        let offer = local.offer(node, common.advertised.clone(), service.clone());
        common.start_erasure(&service, &runtime, &watcher, &self.data_dir);
        common.start_background(
            watcher,
            &runtime,
            &service,
            replicas.clone(),
            self.leftovers.shards,
        );

        let reconciler = common.reconciler(self.data_dir, replicas, last_known, requests);
        let marking = keep_marked(common.options.storage, common.dir, environment.offload);
        let keeping = async {
            tokio::select! {
                kept = reconciler.run() => kept,
                never = marking => match never {},
            }
        };
        let (fail, broken) = watch::channel(None);
        let serving = serve(service, listener, stopping.clone());
        Ok(Instance {
            node,
            address,
            failed: common.failed,
            broken,
            stop,
            runtime,
            workers: common.workers,
            store: common.store,
            peers: common.peers,
            admission,
            server: Vital::new(SERVER, &stopping, &fail).spawn(serving),
            reconciler: Vital::new(RECONCILER, &stopping, &fail).spawn(keeping),
            offload: environment.offload,
            metrics,
            offer: Some(offer),
            _lock: lock,
        })
    }
}

impl Common {
    fn start_stages(&self, log: Log) -> Result<(Arc<Runtime>, MetricsSource), StartError> {
        let Options {
            tuning,
            environment,
            storage,
            ..
        } = &self.options;
        let snapshots = Sender::new(
            self.node,
            self.store.clone(),
            self.peers.clone(),
            self.workers.clone(),
            tuning,
            environment,
            self.stopping.clone(),
        )
        .telling(self.readers.board().erasure.clone());
        let metrics = MetricsSource {
            node: self.node,
            tables: self.readers.splits().tables.subscribe(),
            workers: self.workers.clone(),
            pool: self.forwarder.pool(),
            quarantined: self.tasks.quarantined.clone(),
            snapshots: snapshots.counters.clone(),
            unknown_messages: Arc::default(),
            codes: self.searches.memory.clone(),
            erase_within: Limit(tuning.erase_within_millis),
            board: self.readers.board().clone(),
            disk_use: self.disk_use.subscribe(),
            clock: environment.clock.clone(),
            storage: storage.clone(),
            dir: self.dir.clone(),
            offload: environment.offload,
        };
        let transport: Arc<dyn Transport> = Arc::new(Network {
            peers: self.peers.clone(),
            snapshots,
            forwarder: self.forwarder.clone(),
            runtime: Handle::current(),
        });
        let parts = Parts {
            node: self.node,
            tuning: tuning.clone(),
            environment: environment.clone(),
            log,
            store: self.store.clone(),
            readers: self.readers.clone(),
            failed: self.failed.clone(),
            probe: self.options.probe.clone(),
        };
        let runtime = Runtime::start(parts, self.workers.clone(), &transport);
        Ok((Arc::new(runtime.map_err(StartError::Threads)?), metrics))
    }

    fn hands(&self, runtime: Arc<Runtime>, log: LogReader) -> Hands {
        Hands {
            node: self.node,
            tuning: self.options.tuning.clone(),
            store: self.store.clone(),
            runtime,
            log,
            workers: self.workers.clone(),
            readers: self.readers.clone(),
            clock: self.options.environment.clock.clone(),
            offload: self.options.environment.offload,
            quarantined: self.tasks.quarantined.clone(),
            expected: self.tasks.expected.clone(),
            settings: self.tasks.settings.clone(),
            failed: self.failed.clone(),
        }
    }

    fn watcher(&self, limits: Limits, log: LogReader) -> Watcher {
        Watcher {
            log,
            storage: self.options.storage.clone(),
            store: self.store.clone(),
            dir: self.dir.clone(),
            limits,
            offload: self.options.environment.offload,
            workers: self.workers.clone(),
            readers: self.readers.clone(),
            quarantined: self.tasks.quarantined.clone(),
            health: self.health.clone(),
            room: Arc::default(),
            has_reserve: Arc::default(),
            takes_snapshots: Arc::new(AtomicBool::new(true)),
            disk: watch::Sender::new(None),
        }
    }

    fn service(&self, admission: Admission, watcher: &Watcher, metrics: &MetricsSource) -> Service {
        let environment = &self.options.environment;
        let links = Links {
            node: self.node,
            tuning: self.options.tuning.clone(),
            readers: self.readers.clone(),
            tables: self.readers.splits().tables.subscribe(),
            pool: self.forwarder.pool(),
            clock: environment.clock.clone(),
            offload: environment.offload,
            scheduler: environment.scheduler.clone(),
            told: locks::Mutex::default(),
            comparing: tokio::sync::Mutex::default(),
            backfilling: tokio::sync::Semaphore::new(Links::BACKFILL_STEPS),
            limits: crate::upkeep::FeedLimits::default(),
        };
        Service {
            node: self.node,
            incarnation: self.incarnation,
            place: self.options.storage.place(&self.dir),
            senders: Senders::default(),
            peers: self.peers.clone(),
            disk: watcher.disk.subscribe(),
            disk_use: self.disk_use.subscribe(),
            unknown_messages: metrics.unknown_messages.clone(),
            clock: environment.clock.clone(),
            network: environment.network.clone(),
            offload: environment.offload,
            scheduler: environment.scheduler.clone(),
            admission,
            readers: self.readers.clone(),
            workers: self.workers.clone(),
            store: self.store.clone(),
            log: watcher.log.clone(),
            links: Arc::new(links),
            receiver: Receiver::new(
                self.node,
                self.store.clone(),
                self.workers.clone(),
                self.tasks.clone(),
                environment,
                self.failed.clone(),
                watcher.takes_snapshots.clone(),
            )
            .telling(self.readers.board().erasure.clone()),
            tasks: self.tasks.clone(),
            stop: self.stopping.clone(),
        }
    }

    /// Starts the work that just ends when the node stops.
    fn start_background(
        &self,
        watcher: Watcher,
        runtime: &Arc<Runtime>,
        service: &Service,
        replicas: SharedReplicas,
        leftovers: BTreeSet<ShardId>,
    ) {
        let links = service.links.clone();
        let clock_check = ClockCheck {
            node: self.node,
            clock: links.clock.clone(),
            tables: links.tables.clone(),
            pool: self.forwarder.pool(),
            workers: self.workers.clone(),
            readers: self.readers.clone(),
        };
        let (found, unneeded) = watch::channel(BTreeSet::new());
        let splitter = Splitter {
            links: links.clone(),
            replicas: replicas.clone(),
            workers: self.workers.clone(),
            store: self.store.clone(),
            disk: watcher.disk.subscribe(),
            failed: self.failed.clone(),
            unneeded,
            leftovers,
            snapshots: service.receiver.clone(),
            resting: BTreeMap::new(),
        };
        let holes = HoleWatcher {
            store: self.store.clone(),
            replicas: replicas.clone(),
            readers: self.readers.clone(),
            workers: self.workers.clone(),
            snapshots: service.receiver.clone(),
        };
        let content = service.content_checks();
        let sampler = Sampler {
            store: self.store.clone(),
            log: runtime.log_activity.clone(),
            clock: links.clock.clone(),
            offload: links.offload,
            disk_use: self.disk_use.clone(),
        };
        let stepping_aside = SteppingAside {
            node: self.node,
            pool: self.forwarder.pool(),
            workers: self.workers.clone(),
            board: self.readers.board().clone(),
            failed: self.failed.clone(),
        };
        let reclaimer = Reclaimer {
            runtime: runtime.clone(),
            space: watcher.clone(),
        };
        self.start_loop("the check of free space", watcher, Watcher::run);
        self.start_loop("shrinking the log", reclaimer, Reclaimer::run);
        self.start_loop(upkeep::TASK, links.clone(), upkeep::run);
        self.start_loop("the check of the clock", clock_check, ClockCheck::run);
        self.start_loop(
            "removing split shards",
            (links.clone(), replicas.clone(), found),
            |(links, replicas, found)| parents::run(links, replicas, found),
        );
        self.start_loop("splits", splitter, Splitter::run);
        self.start_loop(
            "measuring round trips",
            (self.forwarder.pool(), self.workers.clone()),
            |(pool, workers)| distances::run(pool, workers),
        );
        self.start_loop(
            "freeing the memory of searches",
            (self.searches.clone(), self.store.clone(), links),
            |(searches, store, links)| keep_swept(searches, store, links),
        );
        self.start_loop("measuring the disk", sampler, Sampler::run);
        self.start_loop("damaged files", holes, HoleWatcher::run);
        self.start_loop(
            "the check of items",
            (content, replicas),
            |(content, replicas)| async move {
                let hosted = || async { replicas.lock().await.creation_times() };
                Box::pin(content.run(hosted)).await
            },
        );
        self.start_loop(
            "the check before an exit",
            stepping_aside,
            SteppingAside::run,
        );
    }

    fn start_erasure(
        &self,
        service: &Service,
        runtime: &Arc<Runtime>,
        space: &Watcher,
        data_dir: &DataDir,
    ) {
        let eraser = Eraser {
            links: service.links.clone(),
            store: self.store.clone(),
            runtime: runtime.clone(),
            workers: self.workers.clone(),
            space: space.clone(),
        };
        let file = ScheduleFile {
            erasure: self.readers.board().erasure.clone(),
            disk: self.options.storage.disk(),
            dir: self.dir.clone(),
            stamp: data_dir.stamp(),
            lock: data_dir.lock(),
            offload: self.options.environment.offload,
        };
        self.start_loop("erasing deleted data", eraser.clone(), Eraser::run);
        self.start_loop("noticing exports", eraser, Eraser::follow_exports);
        self.start_loop("saving the state of erasure", file, ScheduleFile::run);
    }

    /// Runs a loop until the node stops. After a panic it starts again, with a new clone of `parts`.
    fn start_loop<P, F>(&self, name: &'static str, parts: P, run: fn(P) -> F)
    where
        P: Clone + Send + 'static,
        F: Future<Output: Send> + Send + 'static,
    {
        let mut stopping = self.stopping.clone();
        spawn_owned(async move {
            tokio::select! {
                biased;
                _ = stopping.wait_for(|stop| *stop) => {}
                _ = restarting(name, move || run(parts.clone())) => {}
            }
        });
    }

    fn reconciler(
        &self,
        data_dir: DataDir,
        replicas: SharedReplicas,
        last_known: LastKnown,
        tasks: mpsc::Receiver<Task>,
    ) -> Reconciler {
        let (options, place) = (&self.options, self.options.storage.place(&self.dir));
        Reconciler {
            new_chroot: options.new_chroot,
            coordination: options.coordination.clone(),
            member: MemberRecord {
                id: self.node,
                address: self.advertised.clone(),
                zone: options.zone.clone(),
                epoch: None,
                void_to: None,
                draining: false,
                level: options.level,
            },
            known: last_known.take_for(&data_dir),
            last_known,
            live: LiveNodeRecord {
                id: self.node,
                address: self.advertised.clone(),
                incarnation: self.incarnation,
                started_millis: options.environment.clock.now().wall_millis,
                host: place.host,
                data_dir: place.dir,
            },
            data_dir,
            replicas,
            network: options.environment.network.clone(),
            peers: self.peers.clone(),
            forwarder: self.forwarder.clone(),
            workers: self.workers.clone(),
            health: self.health.clone(),
            tasks,
            stop: self.stopping.clone(),
            tables: self.readers.splits().tables.clone(),
            readers: self.readers.clone(),
            epoch_begun: None,
        }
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

/// Frees unneeded codes regularly, and fits the cache of items to the others.
async fn keep_swept(
    searches: Arc<Searches>,
    store: Arc<dyn StateStore>,
    links: Arc<Links>,
) -> Infallible {
    let mut lent = None;
    loop {
        tokio::time::sleep(Searches::SWEEP_INTERVAL).await;
        let (searches, store) = (searches.clone(), store.clone());
        let now = links.clock.now().monotonic_millis;
        let swept = links.offload.run(move || {
            let trouble = pulse::unwatched(|| searches.sweep(now));
            // In whole MiB, because each change locks all of the cache.
            let used = searches.memory.used() >> 20 << 20;
            if Some(used) != lent {
                store.lend_cache(used);
            }
            (trouble, used)
        });
        if let Ok((trouble, used)) = swept.await {
            links.readers.set_trouble("vectors", trouble);
            lent = Some(used);
        }
    }
}

/// The workers' access to the network.
struct Network {
    peers: Arc<Peers>,
    snapshots: Sender,
    forwarder: Forwarder,
    runtime: Handle,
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
        spawn_owned_on(&self.runtime, self.snapshots.clone().send(snapshot));
    }
}
