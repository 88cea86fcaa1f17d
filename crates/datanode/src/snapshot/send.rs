//! Sends snapshots. It reads from a view of the store, so writes continue.

use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use api::internal::{SnapshotFrame, SnapshotStart, snapshot_frame::Kind};
use environment::{Environment, Offload, Scheduler};
use locks::watch;
use model::NodeId;
use raft::Index;
use storage::snapshot::{SnapshotError, SnapshotSource};
use storage::state::StateStore;
use tokio::sync::{Semaphore, mpsc};
use tokio::time::timeout;
use tokio_stream::wrappers::ReceiverStream;
use watchdog::tasks::surviving;

use super::pace::SnapshotPace;
use crate::erasure::Erasure;
use crate::metrics::SnapshotCounters;
use crate::peers::Peers;
use crate::runtime::Workers;
use crate::wire;
use crate::worker::{Input, SendSnapshot};

/// The maximum number of snapshots that a node sends at a time.
const CONCURRENT: usize = 2;
/// Time limit for a follower to accept a chunk.
const PATIENCE: Duration = Duration::from_secs(10);
/// Time limit for a follower to install the snapshot after the last chunk.
const INSTALL: Duration = Duration::from_secs(60);
/// While a snapshot is being sent, the store may grow to twice its size plus this many bytes.
const VIEW_BYTES: u64 = 1 << 30;
/// The store's size is checked each time this many bytes were sent.
const LOOK_BYTES: u64 = 64 << 20;

#[derive(Clone)]
pub struct Sender {
    pub node: NodeId,
    pub store: Arc<dyn StateStore>,
    pub peers: Arc<Peers>,
    /// The workers, which are told the result.
    pub workers: Workers,
    /// Size of a chunk in bytes, while no clients are active.
    pub chunk_bytes: usize,
    /// Runs the reads from the store.
    pub offload: Offload,
    scheduler: Scheduler,
    pub(crate) counters: Arc<SnapshotCounters>,
    erasure: Arc<Erasure>,
    turns: Arc<Semaphore>,
    /// True once the node shuts down.
    stop: watch::Receiver<bool>,
}

impl Sender {
    pub fn new(
        node: NodeId,
        store: Arc<dyn StateStore>,
        peers: Arc<Peers>,
        workers: Workers,
        tuning: &crate::tuning::Tuning,
        environment: &Environment,
        stop: watch::Receiver<bool>,
    ) -> Self {
        Self {
            node,
            store,
            peers,
            workers,
            chunk_bytes: tuning.snapshot_chunk_bytes,
            offload: environment.offload,
            scheduler: environment.scheduler.clone(),
            counters: Arc::default(),
            erasure: Arc::default(),
            turns: Arc::new(Semaphore::new(CONCURRENT)),
            stop,
        }
    }

    /// Tells followers the time before which this node has erased deleted data.
    pub(crate) fn telling(self, erasure: Arc<Erasure>) -> Self {
        Self { erasure, ..self }
    }

    /// Sends a snapshot and tells the worker the result. Aborts when the node shuts down, because
    /// the transfer keeps the store open.
    pub async fn send(self, snapshot: SendSnapshot) {
        let mut stop = self.stop.clone();
        tokio::select! {
            biased;
            _ = stop.wait_for(|stop| *stop) => {}
            () = self.send_whole(snapshot) => {}
        }
    }

    async fn send_whole(&self, snapshot: SendSnapshot) {
        let _turn = self.turns.acquire().await;
        let SendSnapshot {
            shard, to, node, ..
        } = snapshot;
        self.workers.send(shard, Input::SnapshotBegun { shard, to });
        let sent = surviving("sending a snapshot", self.transfer(&snapshot)).await;
        let installed = match sent.unwrap_or(Ok(None)) {
            Ok(installed) => installed,
            Err(error) => {
                self.counters.failed.fetch_add(1, Ordering::Relaxed);
                tracing::warn!(%shard, %node, error, "can't send a snapshot, retrying");
                None
            }
        };
        self.workers.send(
            shard,
            Input::SnapshotSent {
                shard,
                to,
                installed,
            },
        );
    }

    async fn transfer(&self, snapshot: &SendSnapshot) -> Result<Option<Index>, String> {
        let SendSnapshot { shard, node, .. } = *snapshot;
        let mut client = self
            .peers
            .client(node)
            .ok_or("the follower's address is unknown")?;
        let (frames, stream) = mpsc::channel(2);
        let mut answer = pin!(client.snapshot(ReceiverStream::new(stream)));
        // Either side can end the transfer: this one if the follower accepts no chunks, the
        // follower if it doesn't need the snapshot.
        let (answer, bytes) = tokio::select! {
            biased;
            sent = self.produce(snapshot, frames) => {
                let answer = timeout(INSTALL, answer).await;
                let bytes = sent?;
                (answer.map_err(|_| "the follower did not install it in time")?, bytes)
            }
            answer = &mut answer => (answer, 0),
        };
        let answer = answer.map_err(|status| status.message().to_owned())?;
        let index = answer.into_inner().index;
        if index > 0 {
            self.counters.sent.fetch_add(1, Ordering::Relaxed);
            tracing::info!(%shard, %node, index, bytes, "a follower has installed a snapshot");
        }
        Ok((index > 0).then_some(Index(index)))
    }

    /// Reads and sends chunks. Ends early without an error if the follower has ended the transfer.
    ///
    /// The view of the store prevents overwritten data from being removed. So the transfer fails if
    /// the follower accepts no chunks for a while, or if the store has grown too much.
    async fn produce(
        &self,
        snapshot: &SendSnapshot,
        frames: mpsc::Sender<SnapshotFrame>,
    ) -> Result<u64, String> {
        let SendSnapshot {
            shard,
            from,
            to,
            node,
            term,
        } = *snapshot;
        // Before the view, because a later time need not hold for it.
        let erased_before_millis = self.erasure.erased_before();
        let store = self.store.clone();
        let opened = self.read(move || {
            let most_disk_bytes = 2 * store.stats().disk_bytes + VIEW_BYTES;
            SnapshotSource::new(store.view(), shard).map(|source| (source, most_disk_bytes))
        });
        let (mut source, most_disk_bytes) = opened.await?;
        let header = source.header();
        let start = SnapshotStart {
            from: self.node.0,
            to: node.0,
            from_replica: wire::encode_id(from, self.node),
            to_replica: wire::encode_id(to, node),
            table: shard.table.0,
            shard: shard.number,
            term: term.0,
            index: header.index(),
            index_term: header.term(),
            header: header.encode(),
            erased_before_millis,
        };
        let mut pace = SnapshotPace::new();
        let (mut sent, mut looked, mut kind) = (0, 0, Kind::Start(start));
        loop {
            let patience = if mutant!(SnapshotWaitsForEver) {
                Duration::MAX
            } else {
                PATIENCE
            };
            match timeout(patience, frames.send(SnapshotFrame { kind: Some(kind) })).await {
                Ok(Ok(())) => {}
                Ok(Err(_)) => return Ok(sent),
                Err(_) => return Err("the follower does not accept data".to_owned()),
            }
            let _slice = pace.slice(&self.scheduler).await;
            let chunk_bytes = pace.chunk_bytes(&self.scheduler, sent, self.chunk_bytes);
            let look = (sent >= looked + LOOK_BYTES).then(|| self.store.clone());
            looked = if look.is_some() { sent } else { looked };
            let read = self.read(move || {
                let chunk = source.next_chunk(chunk_bytes)?;
                let too_much = look.is_some_and(|s| s.stats().disk_bytes > most_disk_bytes);
                Ok((source, chunk.map(|chunk| chunk.encode()), too_much))
            });
            let (rest, chunk, too_much) = read.await?;
            if too_much {
                return Err(
                    "the transfer is so slow that the state store grows too much".to_owned(),
                );
            }
            let Some(chunk) = chunk else {
                return Ok(sent);
            };
            sent += chunk.len() as u64;
            (source, kind) = (rest, Kind::Chunk(chunk));
        }
    }

    async fn read<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> Result<T, SnapshotError> + Send + 'static,
    ) -> Result<T, String> {
        let read = self.offload.run(work).await;
        let read = read.map_err(|error| error.to_string())?;
        read.map_err(|error| error.to_string())
    }
}

#[cfg(test)]
mod tests;
