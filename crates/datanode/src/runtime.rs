//! Runs the stages of a data node. The stages contain the logic; this module gives each a queue and
//! a thread. In a simulation, one thread runs all stages. Workers and appliers also run on the
//! threads that submit work to them (`combining`).
//!
//! ```text
//!              ┌───────────────┐  log writes   ┌────────────┐
//!  inbox ─────▶│ shard worker  │──────────────▶│ log writer │──┐ durable
//!    ▲         │ (one or few)  │  apply jobs   ├────────────┤  │
//!    │         │               │──────────────▶│ applier    │──┤ applied
//!    │         └──────┬────────┘  reads, syncs ├────────────┤  │
//!    │                │ frames ──▶ peers       │ helpers    │──┤ fetched, store durable
//!    └────────────────┴────────────────────────┴────────────┴──┘
//! ```
//!
//! | file | content |
//! |---|---|
//! | `worker_stage` | a shard worker with its ticks; carries out the worker's outputs |
//! | `workers` | the inboxes of the workers and the queues of their appliers |
//! | `apply` | an applier |
//! | `log_write` | the log writer, shared by all workers |
//! | `log_read` | reads entries from the log that are no longer in memory |
//! | `store_sync` | makes the state store durable |
//! | `combining` | lets the submitting thread or a dedicated thread run workers and appliers |
//! | `pressure` | decides when it is better to gather work |
//! | `postponed` | lets followers apply their entries in batches |
//! | `alarm`, `queue` | helpers for all stages |
//!
//! The node fails if the log or the state store fails, a disk hangs, or a stage panics.
//! [`Parts::failed`] gets the reason.

mod alarm;
mod apply;
mod combining;
mod log_read;
mod log_write;
mod postponed;
mod pressure;
mod queue;
mod store_sync;
#[cfg(test)]
mod tests;
mod worker_stage;
mod workers;

use std::sync::Arc;
use std::sync::mpsc::{Sender, channel};

use environment::{Environment, Running, Stage};
use locks::Mutex;
use model::NodeId;
use storage::log::{Log, Reclaim, Record};
use storage::state::StateStore;

use self::alarm::Guarded;
use self::apply::Apply;
use self::log_read::LogRead;
pub use self::log_read::raft_entry;
use self::log_write::{LogWork, LogWrite};
use self::postponed::Postponed;
use self::pressure::Pressure;
use self::store_sync::StoreSync;
pub use self::worker_stage::Transport;
use self::worker_stage::WorkerStage;
pub use self::workers::Workers;
use crate::applier::Applier;
use crate::disk_use::LogActivity;
use crate::failure::Failed;
use crate::log_writer::{LogJob, LogStep, LogWriter};
use crate::options::Probe;
use crate::replica_readers::ReplicaReaders;
use crate::tuning::Tuning;
use crate::worker::Worker;

pub struct Runtime {
    workers: Workers,
    log: Sender<Option<LogWork>>,
    running: Mutex<Stages>,
    pub(crate) log_activity: Arc<Mutex<LogActivity>>,
}

/// In the order in which they are stopped.
#[derive(Default)]
struct Stages {
    workers: Vec<Box<dyn Running>>,
    others: Vec<Box<dyn Running>>,
}

/// Everything that the stages need.
pub struct Parts {
    pub node: NodeId,
    pub tuning: Tuning,
    pub environment: Environment,
    pub log: Log,
    pub store: Arc<dyn StateStore>,
    pub readers: ReplicaReaders,
    /// Notified when the node can't continue.
    pub failed: Failed,
    /// Observes every turn of the workers, if set.
    pub probe: Option<Arc<dyn Probe>>,
}

impl Runtime {
    /// Starts the stages.
    pub fn start(
        parts: Parts,
        workers: Workers,
        transport: &Arc<dyn Transport>,
    ) -> std::io::Result<Self> {
        let (log, log_queue) = channel();
        let (fetches, fetch_queue) = channel();
        let (syncs, sync_queue) = channel();
        let failed = parts.failed;
        let starter = Starter {
            environment: parts.environment.clone(),
            failed: failed.clone(),
        };
        let mut running = Stages::default();
        running.others.push(starter.start(LogRead {
            reader: parts.log.reader(),
            queue: fetch_queue,
            workers: workers.clone(),
            failed: failed.clone(),
        })?);
        let log_activity = Arc::<Mutex<LogActivity>>::default();
        running.others.push(starter.start(LogWrite {
            writer: LogWriter::new(parts.log),
            queue: log_queue,
            clock: parts.environment.clock.clone(),
            activity: log_activity.clone(),
            workers: workers.clone(),
            scheduler: parts.environment.scheduler.clone(),
            failed: failed.clone(),
        })?);
        running.others.push(starter.start(StoreSync {
            store: parts.store.clone(),
            queue: sync_queue,
            workers: workers.clone(),
            failed: failed.clone(),
        })?);
        let at_once = parts.environment.threads.are_real();
        for (number, slot) in workers.slots.iter().enumerate() {
            let apply = Apply {
                environment: parts.environment.clone(),
                number,
                applier: Applier::new(
                    parts.store.clone(),
                    parts.readers.clone(),
                    parts.environment.clock.clone(),
                    failed.clone(),
                ),
                workers: workers.clone(),
            };
            let name = format!("apply-{number}");
            let apply = slot.applier.start(name, apply, at_once, failed.clone());
            running.others.push(starter.start(apply)?);
            let worker_stage = WorkerStage {
                number,
                pressure: Pressure::default(),
                postponed: Postponed::default(),
                worker: Worker::new(parts.node, parts.tuning.of_one_worker()),
                clock: parts.environment.clock.clone(),
                tick_millis: parts.tuning.tick_millis,
                next_tick_millis: parts.environment.clock.now().monotonic_millis
                    + parts.tuning.tick_millis,
                probe: parts
                    .probe
                    .as_ref()
                    .map(|it| it.for_one_worker().unwrap_or_else(|| it.clone())),
                readers: parts.readers.clone(),
                workers: workers.clone(),
                log: log.clone(),
                fetches: fetches.clone(),
                syncs: syncs.clone(),
                transport: transport.clone(),
                fails_when_hung: parts.tuning.fails_when_hung,
                hung_disk: None,
                is_stuck: false,
                other_worker_is_stalled: false,
                failed: failed.clone(),
            };
            let name = format!("shards-{number}");
            let worker_stage = slot
                .worker
                .start(name, worker_stage, at_once, failed.clone());
            running.workers.push(starter.start(worker_stage)?);
        }
        Ok(Self {
            workers,
            log,
            running: Mutex::new(running),
            log_activity,
        })
    }

    /// Makes records durable that belong to no worker: those about created and destroyed replicas.
    pub async fn write_log(&self, records: Vec<Record>) -> Result<(), String> {
        let (done, wait) = tokio::sync::oneshot::channel();
        let _ = self.log.send(Some(LogWork::Write {
            job: LogJob::Own(records),
            done: Some(done),
        }));
        wait.await.map_err(|_| "the log has failed".to_owned())
    }

    /// Has the log take a step. Returns `None` if it has failed or stopped.
    pub(crate) async fn step_log(&self, step: LogStep) -> Option<Reclaim> {
        let (done, wait) = tokio::sync::oneshot::channel();
        let _ = self.log.send(Some(LogWork::Step { step, done }));
        wait.await.ok()
    }

    /// Stops the stages and waits for them. They first finish the work that was already queued.
    pub fn stop(&self) {
        let running = std::mem::take(&mut *self.running.lock());
        for slot in self.workers.slots.iter() {
            slot.worker.end();
        }
        join(running.workers);
        for slot in self.workers.slots.iter() {
            slot.applier.end();
        }
        let _ = self.log.send(None);
        // The queues of the log reader and the store's sync ended with the workers.
        join(running.others);
    }
}

impl Drop for Runtime {
    /// Ends the stages that the node has not stopped, without waiting. Otherwise a node whose tasks
    /// were dropped would go on ticking for as long as the process lives.
    fn drop(&mut self) {
        for slot in self.workers.slots.iter() {
            slot.worker.end();
            slot.applier.end();
        }
        let _ = self.log.send(None);
    }
}

fn join(stages: Vec<Box<dyn Running>>) {
    for stage in stages {
        pulse::unwatched(|| stage.join());
    }
}

/// Starts stages so that a panic in one is reported.
struct Starter {
    environment: Environment,
    failed: Failed,
}

impl Starter {
    fn start(&self, stage: impl Stage) -> std::io::Result<Box<dyn Running>> {
        let guarded = Guarded::new(stage, self.failed.clone());
        self.environment.threads.start(Box::new(guarded))
    }
}
