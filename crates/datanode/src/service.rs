//! The gRPC service of a data node. One file per call.

mod cancelled;
mod changes;
mod describe;
mod lanes;
mod members;
mod operate;
mod split;
mod unsound;
mod verify;

use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use api::internal::data_node_server::DataNode;
use api::internal::{
    ChangeHints, ChangeMembersRequest, ChangeMembersResponse, DescribeRequest, DescribeResponse,
    DestroyRequest, DestroyResponse, Disk, EraseRequest, EraseResponse, ExpectRequest,
    ExpectResponse, OperationBatch, PeerEnd, PeerFrame, ResultBatch, SnapshotAnswer, SnapshotFrame,
    SplitRequest, SplitResponse, StoredRequest, StoredResponse, VerifyRequest, VerifyResponse,
    WatchChangesRequest,
};
use environment::{Arrived, Clock, Demand, Network, Offload, Scheduler};
use futures::{Stream, StreamExt};
use locks::watch;
use model::{CollectTree as _, NodeId, TableId};
use rpc::local::{Answers, LocalNode, LocalStream};
use storage::log::LogReader;
use storage::state::StateStore;
use tonic::{Request, Response, Status, Streaming};
use watchdog::tasks::spawn_owned;

use crate::admission::Admission;
use crate::device::Place;
use crate::disk_use::DiskUse;
use crate::peers::Peers;
use crate::replica_readers::ReplicaReaders;
use crate::runtime::Workers;
use crate::senders::{Senders, Sending};
use crate::snapshot::Receiver;
use crate::tasks::Tasks;
use crate::upkeep::Links;
use crate::wire;
use crate::worker::Input;

pub struct Service {
    pub(crate) node: NodeId,
    pub(crate) incarnation: u64,
    /// Where this process keeps its data.
    pub(crate) place: Place,
    pub(crate) senders: Senders,
    pub(crate) peers: Arc<Peers>,
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) network: Arc<dyn Network>,
    pub(crate) offload: Offload,
    pub(crate) scheduler: Scheduler,
    pub(crate) admission: Admission,
    pub(crate) readers: ReplicaReaders,
    pub(crate) workers: Workers,
    pub(crate) store: Arc<dyn StateStore>,
    pub(crate) log: LogReader,
    pub(crate) receiver: Receiver,
    pub(crate) tasks: Tasks,
    pub(crate) links: Arc<Links>,
    pub(crate) disk: watch::Receiver<Option<Disk>>,
    pub(crate) disk_use: watch::Receiver<Option<DiskUse>>,
    /// Counts the messages that this version can't read.
    pub(crate) unknown_messages: Arc<AtomicU64>,
    /// True once the node shuts down. Streams must then end, because they would never end by
    /// themselves.
    pub(crate) stop: watch::Receiver<bool>,
}

#[tonic::async_trait]
impl DataNode for Service {
    type OperateStream = Pin<Box<dyn Stream<Item = Result<ResultBatch, Status>> + Send>>;
    type WatchChangesStream = Pin<Box<dyn Stream<Item = Result<ChangeHints, Status>> + Send>>;

    async fn operate(
        &self,
        request: Request<Streaming<OperationBatch>>,
    ) -> Result<Response<Self::OperateStream>, Status> {
        Ok(Response::new(self.start_operating(request.into_inner())))
    }

    async fn raft(
        &self,
        request: Request<Streaming<PeerFrame>>,
    ) -> Result<Response<PeerEnd>, Status> {
        let arrived: Arrived = request.extensions().get().cloned().unwrap_or_default();
        let mut frames = pin!(request.into_inner().take_until(self.stopped()));
        let mut sending = None;
        while let Some(frame) = frames.next().await.transpose()? {
            let (from, incarnation) = (NodeId(frame.from), frame.incarnation);
            if !sending
                .as_ref()
                .is_some_and(|sending: &Sending| sending.is(from, incarnation))
            {
                sending = self.senders.begin(from, incarnation);
                if sending.is_none() {
                    return Err(Status::already_exists(
                        "another process is running as this node: one of them uses a copy of the \
                         other's data directory",
                    ));
                }
            }
            self.peers.received(&frame, &arrived);
            self.take_frame(frame)?;
        }
        Ok(Response::new(PeerEnd {}))
    }

    async fn snapshot(
        &self,
        request: Request<Streaming<SnapshotFrame>>,
    ) -> Result<Response<SnapshotAnswer>, Status> {
        let (receiver, stopped) = (self.receiver.clone(), self.stopped());
        // Use a separate task, because this call is dropped as soon as the sender disconnects. The
        // received data must be cleaned up before the shard may receive another snapshot.
        let task = spawn_owned(async move {
            tokio::select! {
                biased;
                () = stopped => Err(Status::unavailable("the node is shutting down")),
                answer = receiver.receive(request.into_inner()) => answer,
            }
        });
        match task.await {
            Ok(answer) => answer.map(Response::new),
            Err(error) => Err(Status::aborted(error.to_string())),
        }
    }

    async fn describe(
        &self,
        request: Request<DescribeRequest>,
    ) -> Result<Response<DescribeResponse>, Status> {
        let request = request.into_inner();
        Ok(Response::new(match request.relay_to {
            0 => match request.stream_reads_of {
                Some(shard) => self.describe_stream_reads(request.table, shard),
                None => self.describe_replicas(request).await,
            },
            _ => self.relay_describe(request).await?,
        }))
    }

    async fn verify(
        &self,
        request: Request<VerifyRequest>,
    ) -> Result<Response<VerifyResponse>, Status> {
        self.verify_replica(request.into_inner())
            .await
            .map(Response::new)
    }

    async fn destroy(
        &self,
        request: Request<DestroyRequest>,
    ) -> Result<Response<DestroyResponse>, Status> {
        let table = TableId(request.into_inner().table);
        let destroyed = self.tasks.destroy(table).await;
        Ok(Response::new(DestroyResponse { destroyed }))
    }

    async fn expect(
        &self,
        request: Request<ExpectRequest>,
    ) -> Result<Response<ExpectResponse>, Status> {
        let response = self.expect_replica(request.into_inner()).await;
        Ok(Response::new(response))
    }

    async fn change_members(
        &self,
        request: Request<ChangeMembersRequest>,
    ) -> Result<Response<ChangeMembersResponse>, Status> {
        let response = self.change_group(request.into_inner()).await?;
        Ok(Response::new(response))
    }

    async fn split(
        &self,
        request: Request<SplitRequest>,
    ) -> Result<Response<SplitResponse>, Status> {
        Ok(Response::new(self.split_step(request.into_inner()).await))
    }

    async fn stored(
        &self,
        request: Request<StoredRequest>,
    ) -> Result<Response<StoredResponse>, Status> {
        let described = self.describe_stored(request.into_inner()).await;
        described.map(Response::new)
    }

    async fn erase(
        &self,
        request: Request<EraseRequest>,
    ) -> Result<Response<EraseResponse>, Status> {
        let request = request.into_inner();
        self.check_receiver(request.node)?;
        let (erasure, now) = (&self.readers.board().erasure, self.clock.now());
        let wanted_millis = erasure.ask(request.before_millis, request.is_present, now.wall_millis);
        Ok(Response::new(EraseResponse { wanted_millis }))
    }

    async fn watch_changes(
        &self,
        request: Request<WatchChangesRequest>,
    ) -> Result<Response<Self::WatchChangesStream>, Status> {
        let WatchChangesRequest { node, tables } = request.into_inner();
        self.check_receiver(node)?;
        let tables = tables.into_iter().map(TableId).collect_tree();
        let hints = changes::hints(self.readers.clone(), tables).take_until(self.stopped());
        Ok(Response::new(hints.map(Ok).boxed()))
    }
}

impl LocalNode for Service {
    fn operate(&self, answers: Answers) -> Box<dyn LocalStream> {
        self.operate_directly(answers)
    }

    fn raft(&self, frame: PeerFrame) {
        self.senders
            .hear_directly(NodeId(frame.from), frame.incarnation);
        // The sender has found this node by its id, so the frame is for it.
        let _ = self.take_frame(frame);
    }
}

impl Service {
    /// Completes when the node shuts down.
    fn stopped(&self) -> impl Future<Output = ()> + Send + 'static {
        let mut stop = self.stop.clone();
        async move {
            // A dropped sender also means shutdown.
            let _ = stop.wait_for(|stop| *stop).await;
        }
    }

    fn check_receiver(&self, node: u64) -> Result<(), Status> {
        if node != self.node.0 {
            return Err(Status::failed_precondition(
                "this address now belongs to another node",
            ));
        }
        Ok(())
    }

    /// Sends a frame's messages to the workers of their groups.
    fn take_frame(&self, frame: PeerFrame) -> Result<(), Status> {
        self.check_receiver(frame.to)?;
        let from = NodeId(frame.from);
        if frame.messages.is_empty() {
            let incarnation = frame.incarnation;
            self.workers.send_all(|| Input::Heard { from, incarnation });
            return Ok(());
        }
        self.scheduler.hear_node(Demand(frame.demand));
        let mut slots: Vec<Vec<_>> = (0..self.workers.count()).map(|_| Vec::new()).collect();
        for message in frame.messages {
            // A newer version may have sent it. The other groups on this stream must not suffer.
            let Ok((shard, message)) = wire::decode(from, self.node, message) else {
                self.unknown_messages.fetch_add(1, Ordering::Relaxed);
                continue;
            };
            if let Some(slot) = slots.get_mut(self.workers.slot_of(shard)) {
                slot.push((shard, message));
            }
        }
        for (slot, messages) in slots.into_iter().enumerate().filter(|(_, m)| !m.is_empty()) {
            self.workers.send_to(slot, Input::Frame { from, messages });
        }
        Ok(())
    }
}
