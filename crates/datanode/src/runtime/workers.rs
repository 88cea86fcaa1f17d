use std::hash::{Hash, Hasher};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use locks::Mutex;
use model::{ShardId, TableId};
use shard::{Broken, StateMachine};
use tokio::sync::oneshot;

use super::combining::Combining;
use crate::tuning::Tuning;
use crate::worker::{
    ApplyJob, Callback, Input, LogBudget, PurgePoints, ReplicaStatus, ReplicaSummary,
};

/// The inboxes of the workers and the queues of their appliers.
#[derive(Clone)]
pub struct Workers {
    pub(super) slots: Arc<[WorkerSlot]>,
    pub(crate) log_budget: Arc<Mutex<LogBudget>>,
}

#[derive(Default)]
pub(super) struct WorkerSlot {
    pub(super) worker: Arc<Combining<Input>>,
    pub(super) applier: Arc<Combining<Vec<ApplyJob>>>,
    /// Whether the worker waits in vain for the disks.
    is_stalled: AtomicBool,
}

impl Workers {
    /// Creates the queues. Inputs that arrive before the stages start wait in them.
    pub fn new(tuning: &Tuning) -> Self {
        let slots = (0..tuning.workers.max(1)).map(|_| WorkerSlot::default());
        Self {
            slots: slots.collect(),
            log_budget: Arc::new(Mutex::new(LogBudget::new(tuning))),
        }
    }

    /// Sends an input to the worker of a shard. A worker that has ended ignores it.
    pub fn send(&self, shard: ShardId, input: Input) {
        self.slots[self.slot_of(shard)].worker.bring(input);
    }

    /// Sends an input to every worker.
    pub fn send_all(&self, mut input: impl FnMut() -> Input) {
        for slot in self.slots.iter() {
            slot.worker.bring(input());
        }
    }

    /// The number of workers.
    pub fn count(&self) -> usize {
        self.slots.len()
    }

    /// The number of the worker that a shard belongs to. A table's shards take the workers in turn.
    pub fn slot_of(&self, shard: ShardId) -> usize {
        if self.slots.len() == 1 {
            return 0;
        }
        let mut hasher = std::hash::DefaultHasher::new();
        shard.table.hash(&mut hasher);
        ((hasher.finish() / 2 + u64::from(shard.number)) % self.slots.len() as u64) as usize
    }

    pub(super) fn set_stalled(&self, slot: usize, is_stalled: bool) {
        self.slots[slot]
            .is_stalled
            .store(is_stalled, Ordering::Relaxed);
    }

    /// Whether any worker but this one is stalled.
    pub(super) fn is_other_stalled(&self, own: usize) -> bool {
        let mut slots = self.slots.iter().enumerate();
        slots.any(|(number, slot)| number != own && slot.is_stalled.load(Ordering::Relaxed))
    }

    /// Sends an input to a worker by its number.
    pub fn send_to(&self, slot: usize, input: Input) {
        if let Some(slot) = self.slots.get(slot) {
            slot.worker.bring(input);
        }
    }

    /// The status of the replicas, of one table or of all. A worker that has ended has none.
    pub async fn describe(&self, table: Option<TableId>) -> Vec<ReplicaStatus> {
        self.ask_all(|answer| Input::Describe { table, answer })
            .await
    }

    /// The same for their summaries.
    pub async fn summarize(&self, table: Option<TableId>) -> Vec<ReplicaSummary> {
        self.ask_all(|answer| Input::Summarize { table, answer })
            .await
    }

    /// See [`Input::Purge`].
    pub(crate) async fn purge(&self, points: &Arc<PurgePoints>) -> Vec<ShardId> {
        let purge = |answer| Input::Purge {
            points: Arc::clone(points),
            answer,
        };
        self.ask_all(purge).await
    }

    async fn ask_all<T: Send + 'static>(&self, ask: impl Fn(Callback<Vec<T>>) -> Input) -> Vec<T> {
        let mut all = Vec::new();
        for slot in 0..self.count() {
            let (answer, wait) = oneshot::channel();
            self.send_to(slot, ask(Box::new(move |some| drop(answer.send(some)))));
            all.extend(wait.await.unwrap_or_default());
        }
        all
    }

    /// Like [`Self::with_machine`], for a function that can't fail.
    pub(crate) async fn call<T: Send + 'static>(
        &self,
        shard: ShardId,
        call: impl FnOnce(&mut StateMachine) -> T + Send + 'static,
    ) -> Option<T> {
        self.with_machine(shard, |it| Ok(call(it))).await
    }

    /// Has a shard's applier call a function. `None` if the replica does not run, or has stopped
    /// because of the function's error.
    pub(crate) async fn with_machine<T: Send + 'static>(
        &self,
        shard: ShardId,
        call: impl FnOnce(&mut StateMachine) -> Result<T, Broken> + Send + 'static,
    ) -> Option<T> {
        let (answer, wait) = oneshot::channel();
        let call =
            Box::new(|machine: &mut StateMachine| call(machine).map(|it| drop(answer.send(it))));
        self.apply(shard, ApplyJob::Call { shard, call });
        wait.await.ok()
    }

    /// Sends a job to a shard's applier, ahead of all jobs that its worker sends later.
    pub fn apply(&self, shard: ShardId, job: ApplyJob) {
        self.slots[self.slot_of(shard)].applier.bring(vec![job]);
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn the_shards_of_a_table_use_all_workers_and_so_do_many_small_tables() {
        let workers = Workers::new(&Tuning {
            workers: 8,
            ..Tuning::default()
        });
        let slot = |table, number| workers.slot_of(ShardId::new(table, number));
        assert_eq!(
            (0..8).map(|it| slot(7, it)).collect::<BTreeSet<_>>().len(),
            8
        );
        assert_eq!(
            (0..99)
                .map(|it| slot(8 * it, 0))
                .collect::<BTreeSet<_>>()
                .len(),
            8
        );
    }
}
