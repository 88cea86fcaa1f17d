//! Receives snapshots. The data goes to a new generation of keys that is not in use, and the
//! replica switches to it once it is complete and durable.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use api::internal::{SnapshotAnswer, SnapshotFrame, SnapshotStart, snapshot_frame::Kind};
use environment::{Environment, Offload, Scheduler};
use futures::{Stream, StreamExt};
use locks::Mutex;
use model::{NodeId, ShardId};
use raft::{Index, ReplicaId, Term};
use storage::snapshot::{
    SnapshotChunk, SnapshotError, SnapshotHeader, SnapshotSink, clean_generations,
};
use storage::state::StateStore;
use tokio::sync::oneshot;
use tonic::Status;

use super::pace::SnapshotPace;
use crate::erasure::Erasure;
use crate::failure::Failed;
use crate::runtime::Workers;
use crate::tasks::{FirstSnapshot, Tasks};
use crate::wire;
use crate::worker::{Callback, Input};

/// Receives snapshots for this node's replicas, at most one at a time per replica.
#[derive(Clone)]
pub struct Receiver {
    node: NodeId,
    store: Arc<dyn StateStore>,
    workers: Workers,
    tasks: Tasks,
    receiving: Arc<Mutex<BTreeSet<ShardId>>>,
    offload: Offload,
    scheduler: Scheduler,
    failed: Failed,
    /// Whether the disk has enough space.
    has_room: Arc<AtomicBool>,
    erasure: Arc<Erasure>,
}

/// The right to receive a snapshot for a shard.
pub(crate) struct Turn {
    shard: ShardId,
    receiving: Arc<Mutex<BTreeSet<ShardId>>>,
}

impl Drop for Turn {
    fn drop(&mut self) {
        self.receiving.lock().remove(&self.shard);
    }
}

impl Receiver {
    /// `failed` is notified if the store fails.
    pub(crate) fn new(
        node: NodeId,
        store: Arc<dyn StateStore>,
        workers: Workers,
        tasks: Tasks,
        environment: &Environment,
        failed: Failed,
        has_room: Arc<AtomicBool>,
    ) -> Self {
        Self {
            node,
            store,
            workers,
            tasks,
            offload: environment.offload,
            scheduler: environment.scheduler.clone(),
            failed,
            has_room,
            receiving: Arc::default(),
            erasure: Arc::default(),
        }
    }

    /// Tells the node how old the deleted data in each snapshot may be.
    pub(crate) fn telling(self, erasure: Arc<Erasure>) -> Self {
        Self { erasure, ..self }
    }

    /// Receives a whole snapshot. The answer contains the replica's index after that, or 0 if the
    /// snapshot was not needed. The data of an aborted or unneeded snapshot is removed.
    ///
    /// Don't drop this future while the node continues to run. Its pending writes could then
    /// collide with the next snapshot.
    pub async fn receive<S>(&self, mut frames: S) -> Result<SnapshotAnswer, Status>
    where
        S: Stream<Item = Result<SnapshotFrame, Status>> + Unpin,
    {
        let Some(Kind::Start(start)) = frames.next().await.transpose()?.and_then(|f| f.kind) else {
            return Err(Status::invalid_argument(
                "the first message of a snapshot must be its start",
            ));
        };
        let shard = ShardId::new(start.table, start.shard);
        let unwanted = SnapshotAnswer { index: 0 };
        if start.to != self.node.0 {
            return Ok(unwanted);
        }
        if !self.has_room.load(Ordering::Relaxed) {
            return Err(Status::resource_exhausted("the disk is nearly full"));
        }
        let Some(_turn) = self.turn(shard) else {
            return Err(Status::aborted(
                "another snapshot of the shard is being received",
            ));
        };
        let replica = wire::decode_id(start.to_replica, self.node);
        // Only a snapshot creates a replica, and only one that the coordination store has asked
        // for.
        let first = self.tasks.expected(shard, replica);
        if first.is_none() && !self.offer(shard, replica, &start).await {
            return Ok(unwanted);
        }
        let taken_in = async {
            let arriving = self.erasure.begin_arrival(start.erased_before_millis).await;
            let arriving = arriving.map_err(Status::unavailable)?;
            let generation = self.take_in(&start, first.map(first_generation), frames);
            Ok::<_, Status>((generation.await?, arriving))
        };
        let (generation, _arriving) = match taken_in.await {
            Ok(taken_in) => taken_in,
            Err(status) => {
                self.workers.send(shard, Input::SnapshotAbandoned { shard });
                self.clean(shard).await;
                return Err(status);
            }
        };
        let installed: Option<Index> = if first.is_some() {
            let snapshot = FirstSnapshot {
                shard,
                replica,
                generation,
                term: Term(start.term),
            };
            self.tasks.create(snapshot).await
        } else {
            let installed = self.ask(shard, |answer| Input::SnapshotReceived {
                shard,
                generation,
                answer,
            });
            installed.await.flatten()
        };
        self.clean(shard).await;
        tracing::info!(%shard, index = installed.map_or(0, |index| index.0), "a snapshot was received");
        Ok(SnapshotAnswer {
            index: installed.map_or(0, |index| index.0),
        })
    }

    /// The shards whose turn is taken.
    pub(crate) fn receiving(&self) -> BTreeSet<ShardId> {
        self.receiving.lock().clone()
    }

    /// `None` while another one has the turn.
    pub(crate) fn turn(&self, shard: ShardId) -> Option<Turn> {
        let free = self.receiving.lock().insert(shard);
        free.then(|| Turn {
            shard,
            receiving: self.receiving.clone(),
        })
    }

    async fn offer(&self, shard: ShardId, to: ReplicaId, start: &SnapshotStart) -> bool {
        let from = wire::decode_id(start.from_replica, NodeId(start.from));
        let (term, index) = (Term(start.term), Index(start.index));
        let wanted = self.ask(shard, |answer| Input::SnapshotOffered {
            shard,
            from,
            to,
            term,
            index,
            answer,
        });
        wanted.await.unwrap_or(false)
    }

    /// Sends a request to the shard's worker. Returns `None` if the worker has ended.
    async fn ask<T: Send + 'static>(
        &self,
        shard: ShardId,
        question: impl FnOnce(Callback<T>) -> Input,
    ) -> Option<T> {
        let (answer, wait) = oneshot::channel();
        let answer = Box::new(move |value| drop(answer.send(value)));
        self.workers.send(shard, question(answer));
        wait.await.ok()
    }

    /// Writes the chunks to a new generation of keys.
    async fn take_in<S>(
        &self,
        start: &SnapshotStart,
        first_generation: Option<u32>,
        mut frames: S,
    ) -> Result<u32, Status>
    where
        S: Stream<Item = Result<SnapshotFrame, Status>> + Unpin,
    {
        let header = SnapshotHeader::decode(&start.header).map_err(refused)?;
        let offered = (start.table, start.shard, start.index);
        if (header.shard.table.0, header.shard.number, header.index()) != offered {
            return Err(Status::invalid_argument(
                "the snapshot differs from the announced one",
            ));
        }
        let store = self.store.clone();
        let mut sink = self
            .blocking(move || SnapshotSink::begin(store, header, first_generation))
            .await?
            .map_err(|error| self.refused(&error))?;
        let mut pace = SnapshotPace::new();
        while let Some(frame) = frames.next().await.transpose()? {
            let Some(Kind::Chunk(chunk)) = frame.kind else {
                return Err(Status::invalid_argument(
                    "only chunks may follow the start of a snapshot",
                ));
            };
            let _slice = pace.slice(&self.scheduler).await;
            let added = self.blocking(move || {
                let added = SnapshotChunk::decode(chunk).and_then(|chunk| sink.add(chunk));
                added.map(|()| sink)
            });
            sink = added.await?.map_err(|error| self.refused(&error))?;
        }
        let received = self
            .blocking(move || sink.finish())
            .await?
            .map_err(|error| self.refused(&error))?;
        Ok(received.generation)
    }

    async fn blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, Status> {
        let done = self.offload.run(work).await;
        done.map_err(|error| Status::aborted(error.to_string()))
    }

    /// Removes the generations that are no longer in use.
    async fn clean(&self, shard: ShardId) {
        let store = self.store.clone();
        let cleaned = self
            .blocking(move || clean_generations(&*store, shard))
            .await;
        if let Ok(Err(error)) = cleaned {
            self.failed.note(&error);
            tracing::warn!(%shard, %error, "can't remove old state; the next start tries again");
        }
    }

    fn refused(&self, error: &SnapshotError) -> Status {
        if let SnapshotError::Store(error) = error {
            self.failed.note(error);
        }
        refused(error)
    }
}

/// The first generation of a new replica. Readers of an earlier replica that was destroyed may
/// still look at its generations, so the new one must not use them.
fn first_generation(version: u64) -> u32 {
    const FOR_EACH: u32 = 1 << 12;
    (version as u32).wrapping_mul(FOR_EACH).max(1)
}

fn refused(error: impl std::fmt::Display) -> Status {
    Status::aborted(error.to_string())
}
