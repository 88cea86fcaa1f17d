//! Requests to the reconciler, which creates and destroys the node's replicas.
//!
//! Without a session in the coordination store, the reconciler drops them, and the answer is no.

use std::collections::BTreeMap;
use std::sync::Arc;

use locks::Mutex;
use model::{ShardId, TableId};
use raft::{Index, ReplicaId, Term};
use tokio::sync::{mpsc, oneshot};

use crate::quarantine::Quarantine;
use crate::settings::Settings;

/// A request to the reconciler, with the channel for the answer.
pub(crate) enum Task {
    /// Destroy a table's replicas if its deletion was decided.
    Destroy(TableId, oneshot::Sender<bool>),
    /// Prepare for a new replica, which will be added to this version of its group's configuration.
    Expect(ShardId, u64, oneshot::Sender<Option<ReplicaId>>),
    /// Create an expected replica.
    Create(FirstSnapshot, oneshot::Sender<Option<Index>>),
}

/// The snapshot that creates a replica. It is durable in the store, in a generation of its own.
#[derive(Debug, Clone, Copy)]
pub(crate) struct FirstSnapshot {
    pub(crate) shard: ShardId,
    pub(crate) replica: ReplicaId,
    pub(crate) generation: u32,
    /// The leader's term.
    pub(crate) term: Term,
}

/// Sends requests to the reconciler.
#[derive(Clone)]
pub(crate) struct Tasks {
    pub(crate) requests: mpsc::Sender<Task>,
    pub(crate) quarantined: Arc<Quarantine>,
    pub(crate) expected: Arc<Expected>,
    pub(crate) settings: Arc<Settings>,
}

/// The replicas of this node that wait for their first snapshot.
#[derive(Default)]
pub(crate) struct Expected(Mutex<BTreeMap<ShardId, (ReplicaId, u64)>>);

impl Tasks {
    /// Also returns the queue for the reconciler.
    pub(crate) fn new() -> (Self, mpsc::Receiver<Task>) {
        let (requests, queue) = mpsc::channel(64);
        let tasks = Self {
            requests,
            quarantined: Arc::default(),
            expected: Arc::default(),
            settings: Arc::default(),
        };
        (tasks, queue)
    }

    /// Returns true if this node holds nothing more of the table. Returns false if it can't confirm
    /// that the deletion was decided.
    pub(crate) async fn destroy(&self, table: TableId) -> bool {
        let answer = self.ask(|answer| Task::Destroy(table, answer)).await;
        answer.unwrap_or(false)
    }

    /// Prepares for a new replica and returns its id. `None` if the coordination store does not want
    /// one here.
    pub(crate) async fn expect(&self, shard: ShardId, version: u64) -> Option<ReplicaId> {
        let answer = self.ask(|answer| Task::Expect(shard, version, answer));
        answer.await.flatten()
    }

    /// Creates an expected replica, and returns the index of its state. `None` if it is not expected
    /// any more.
    pub(crate) async fn create(&self, snapshot: FirstSnapshot) -> Option<Index> {
        let answer = self.ask(|answer| Task::Create(snapshot, answer));
        answer.await.flatten()
    }

    async fn ask<T>(&self, task: impl FnOnce(oneshot::Sender<T>) -> Task) -> Option<T> {
        let (answer, wait) = oneshot::channel();
        self.requests.send(task(answer)).await.ok()?;
        wait.await.ok()
    }

    pub(crate) fn quarantined(&self) -> &Arc<Quarantine> {
        &self.quarantined
    }

    /// If this replica waits for its first snapshot: the version of its group's configuration for
    /// which it got its id.
    pub(crate) fn expected(&self, shard: ShardId, replica: ReplicaId) -> Option<u64> {
        let expected = self.expected.0.lock();
        let (id, version) = expected.get(&shard)?;
        (*id == replica).then_some(*version)
    }
}

impl Expected {
    /// Replaces the list.
    pub(crate) fn set(&self, replicas: BTreeMap<ShardId, (ReplicaId, u64)>) {
        *self.0.lock() = replicas;
    }
}
