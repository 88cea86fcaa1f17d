//! Runs a worker with its ticks, and carries out its outputs.

use std::sync::Arc;
use std::sync::mpsc::Sender;
use std::time::Duration;

use environment::Clock;
use model::{NodeId, ShardId};
use pulse::Pulse;
use raft::{Fetch, Index};

use super::combining::{Turned, Work};
use super::log_write::LogWork;
use super::postponed::Postponed;
use super::pressure::Pressure;
use super::workers::Workers;
use crate::failure::{Failed, Failure};
use crate::log_writer::LogJob;
use crate::operation::Request;
use crate::options::Probe;
use crate::replica_readers::ReplicaReaders;
use crate::wire::PeerMessage;
use crate::worker::{Input, LogWrite, Outputs, SendSnapshot, Worker};

/// Carries out a worker's outputs that need the network. No method may block.
pub trait Transport: Send + Sync + 'static {
    /// Sends a frame, even an empty one. It may be lost.
    fn send(&self, to: NodeId, messages: Vec<(ShardId, PeerMessage)>);
    fn forward(&self, to: NodeId, request: Request);
    fn send_snapshot(&self, snapshot: SendSnapshot);
}

/// See the [module](self).
pub(super) struct WorkerStage {
    pub(super) number: usize,
    pub(super) worker: Worker,
    pub(super) pressure: Pressure,
    pub(super) postponed: Postponed,
    pub(super) clock: Arc<dyn Clock>,
    pub(super) tick_millis: u64,
    pub(super) next_tick_millis: u64,
    pub(super) probe: Option<Arc<dyn Probe>>,
    pub(super) readers: ReplicaReaders,
    pub(super) workers: Workers,
    pub(super) log: Sender<Option<LogWork>>,
    pub(super) fetches: Sender<(ShardId, Fetch)>,
    pub(super) syncs: Sender<Vec<(ShardId, Index)>>,
    pub(super) transport: Arc<dyn Transport>,
    pub(super) failed: Failed,
    /// See [`Tuning::fails_when_hung`](crate::Tuning::fails_when_hung).
    pub(super) fails_when_hung: bool,
    /// Shows the watchdog that the disk hangs.
    pub(super) hung_disk: Option<Arc<Pulse>>,
    /// What the worker was last told by [`Input::Stuck`].
    pub(super) is_stuck: bool,
    /// The same for [`Input::OtherWorkerStalled`].
    pub(super) other_worker_is_stalled: bool,
}

impl Work<Input> for WorkerStage {
    fn most_items(&self) -> usize {
        4096
    }

    fn kind(&self) -> pulse::Work {
        pulse::Work::Worker
    }

    fn turn(&mut self, mut inputs: Vec<Input>) -> Turned {
        let now = self.clock.now();
        if now.monotonic_millis >= self.next_tick_millis {
            self.follow_watchdog(&mut inputs);
            self.share_stall(&mut inputs);
            inputs.push(Input::Tick);
            self.pressure.ticked();
            // Ticks that were missed, for example because the process was paused, are not made up
            // for.
            self.next_tick_millis = now.monotonic_millis + self.tick_millis;
        }
        let is_due = self
            .postponed
            .due_millis()
            .is_some_and(|due| due <= now.monotonic_millis);
        if inputs.is_empty() && !is_due {
            return Turned::Idle;
        }
        if let Some(probe) = &self.probe {
            probe.receives(&mut inputs);
        }
        let mut outputs = self.worker.turn(inputs, now);
        if let Some(probe) = &self.probe {
            probe.turned(&self.worker, &mut outputs);
        }
        outputs.apply =
            self.postponed
                .pass(outputs.apply, self.worker.node(), now.monotonic_millis);
        self.carry_out(outputs)
    }

    fn due_in(&self) -> Option<Duration> {
        let now = self.clock.now().monotonic_millis;
        let due = self.postponed.due_millis().unwrap_or(u64::MAX);
        let left = self.next_tick_millis.min(due).saturating_sub(now);
        Some(Duration::from_millis(left))
    }

    fn is_for_thread(&mut self, inputs: &[Input]) -> bool {
        if inputs.iter().any(Input::brings_entries) {
            self.pressure.entries_came(self.worker.waits_for_log());
        }
        self.pressure.is_on()
    }
}

impl WorkerStage {
    /// Tells the worker whether the process is stuck, and the watchdog whether the disk hangs.
    fn follow_watchdog(&mut self, inputs: &mut Vec<Input>) {
        if watchdog::is_stuck() != self.is_stuck {
            self.is_stuck = !self.is_stuck;
            inputs.push(Input::Stuck(self.is_stuck));
        }
        if !self.worker.has_hung_writes() {
            self.hung_disk = None;
        } else if self.hung_disk.is_none() {
            self.hung_disk = Some(Pulse::standing(pulse::Work::HungDisk));
        }
    }

    /// A worker with idle shards does not notice a sick disk, so it relies on the others.
    fn share_stall(&mut self, inputs: &mut Vec<Input>) {
        self.workers
            .set_stalled(self.number, self.worker.waits_in_vain());
        let is_stalled = self.workers.is_other_stalled(self.number);
        if is_stalled != self.other_worker_is_stalled {
            self.other_worker_is_stalled = is_stalled;
            inputs.push(Input::OtherWorkerStalled(is_stalled));
        }
    }

    fn carry_out(&self, outputs: Outputs) -> Turned {
        // Before the log gets a vote.
        let vouchers = &self.readers.board().vouchers;
        vouchers.publish(outputs.vouchers);
        vouchers.count_reads(outputs.vouched_reads);
        if let Some(reason) = outputs.hung {
            if self.fails_when_hung {
                self.failed.tell(Failure::hung(reason));
            } else {
                tracing::error!("{reason}");
            }
        }
        if let Some(write) = outputs.log {
            self.write(write);
        }
        for (to, messages) in outputs.send {
            self.transport.send(to, messages);
        }
        for to in outputs.signs {
            self.transport.send(to, Vec::new());
        }
        let to_apply = !outputs.apply.is_empty();
        if to_apply {
            self.workers.slots[self.number].applier.leave(outputs.apply);
        }
        for fetch in outputs.fetch {
            let _ = self.fetches.send(fetch);
        }
        for (to, request) in outputs.forward {
            self.transport.forward(to, request);
        }
        for snapshot in outputs.snapshots {
            self.transport.send_snapshot(snapshot);
        }
        if let Some(points) = outputs.persist_store {
            let _ = self.syncs.send(points);
        }
        if let Some(claims) = outputs.log_claims {
            let refused = self.workers.log_budget.lock().refuse(self.number, claims);
            for (shard, kept_for) in refused {
                self.workers
                    .send(shard, Input::LogRefused { shard, kept_for });
            }
            let space = self.workers.log_budget.lock().snapshot_space();
            self.workers
                .send_to(self.number, Input::SnapshotSpace(space));
        }
        for (shard, age) in outputs.ages {
            self.readers.set_age(shard, age);
        }
        if let Some(until) = outputs.ages_hold_until {
            self.readers.ages_of_worker_hold_until(self.number, until);
        }
        if let Some(symptoms) = outputs.symptoms {
            let of_workers = &self.readers.board().symptoms_of_workers;
            of_workers.lock().insert(self.number, symptoms);
        }
        if let Some(trouble) = outputs.trouble {
            self.readers
                .set_trouble_of_worker("disks", self.number, trouble);
        }
        if let Some(trouble) = outputs.outrun {
            self.readers
                .set_trouble_of_worker("snapshots", self.number, trouble);
        }
        for (shard, reason) in outputs.witnesses {
            tracing::error!(%shard, reason, "a replica only votes until it is replaced");
        }
        for (shard, detail) in outputs.stopped {
            crate::applier::show_stopped(&self.readers, shard, &detail);
        }
        if !to_apply {
            return Turned::Worked;
        }
        if self.pressure.is_on() {
            self.workers.slots[self.number].applier.hand_over();
            return Turned::Worked;
        }
        let (workers, number) = (self.workers.clone(), self.number);
        Turned::Then(Box::new(move || workers.slots[number].applier.attend()))
    }

    fn write(&self, write: LogWrite) {
        let job = LogJob::Worker {
            worker: self.number,
            write,
        };
        let _ = self.log.send(Some(LogWork::Write { job, done: None }));
    }
}
