//! Networks with failures that tests control.

use std::fmt;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use api::internal::data_node_server::{DataNode, DataNodeServer};
use api::internal::{self, OperationBatch, ResultBatch};
use environment::{Incoming, Network, Socket, Tcp};
use futures::future::BoxFuture;
use futures::stream;
use locks::{Mutex, watch};
use model::{Command, NodeId, Operation, ShardId, TableId};
use tokio::io::{copy_bidirectional, duplex};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status, Streaming};

use super::flaky::Flaky;

/// The network between data nodes. Tests can cut it. Clones share its state.
#[derive(Debug, Clone, Default)]
pub struct Peers(Arc<watch::Sender<bool>>);

impl Peers {
    /// Ends all connections and refuses new ones, or allows them again.
    pub fn cut(&self, cut: bool) {
        self.0.send_replace(cut);
    }
}

impl Network for Peers {
    fn connect(&self, address: &str) -> BoxFuture<'static, io::Result<Socket>> {
        let mut cut = self.0.subscribe();
        let connecting = Tcp.connect(address);
        Box::pin(async move {
            if *cut.borrow() {
                return Err(io::ErrorKind::ConnectionRefused.into());
            }
            let mut peer = connecting.await?;
            let (near, mut far) = duplex(1 << 16);
            tokio::spawn(async move {
                tokio::select! {
                    _ = cut.wait_for(|cut| *cut) => {}
                    _ = copy_bidirectional(&mut far, &mut peer) => {}
                }
            });
            Ok(Socket::new(near))
        })
    }

    fn listen(&self, address: SocketAddr) -> BoxFuture<'static, io::Result<Incoming>> {
        Tcp.listen(address)
    }
}

/// What happens to an operation between a router and a data node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fate {
    Pass,
    /// It waits until a new rule lets it pass.
    Hold,
    /// The node executes it, but the connection breaks before the answer.
    LoseAnswer,
    /// It arrives without its content, so the node refuses it at once.
    Spoil,
}

pub type Sent = Arc<Mutex<Vec<(ShardId, Command)>>>;

type Rule = Arc<dyn Fn(ShardId, &Operation) -> Fate + Send + Sync>;

/// The network between routers and data nodes. A rule decides what happens to each operation.
/// Clones share its state.
#[derive(Clone)]
pub struct Relay(Arc<Shared>);

struct Shared {
    rule: watch::Sender<Rule>,
    operations: AtomicU64,
    cancelled: AtomicU64,
    /// The address of the node that got the last operation.
    last_asked: watch::Sender<String>,
    /// The address of a node whose operations are held, whatever the rule says.
    silent: watch::Sender<Option<String>>,
    /// The address of a node to which routers can't connect.
    unreachable: Mutex<String>,
    /// The address of a node that answers no router's request for a description.
    undescribed: Mutex<String>,
    /// The id of a node that answers no relayed one.
    unrelayed: AtomicU64,
    ignores_relay_to: AtomicBool,
    describes_late: AtomicBool,
    hides_splits: AtomicBool,
    /// The connection to ZooKeeper that the next step of a split cuts.
    cut_by_split: Mutex<Option<Flaky>>,
    refuses_destroy: AtomicBool,
    seems_distant: AtomicBool,
}

impl Default for Relay {
    fn default() -> Self {
        let pass: Rule = Arc::new(|_, _| Fate::Pass);
        Self(Arc::new(Shared {
            rule: watch::Sender::new(pass),
            operations: AtomicU64::new(0),
            cancelled: AtomicU64::new(0),
            last_asked: watch::Sender::default(),
            silent: watch::Sender::default(),
            unreachable: Mutex::default(),
            undescribed: Mutex::default(),
            unrelayed: AtomicU64::new(0),
            ignores_relay_to: AtomicBool::new(false),
            describes_late: AtomicBool::new(false),
            hides_splits: AtomicBool::new(false),
            cut_by_split: Mutex::default(),
            refuses_destroy: AtomicBool::new(false),
            seems_distant: AtomicBool::new(false),
        }))
    }
}

impl Relay {
    /// Sets the rule. It also applies to operations that wait.
    pub fn rule(&self, rule: impl Fn(ShardId, &Operation) -> Fate + Send + Sync + 'static) {
        self.0.rule.send_replace(Arc::new(rule));
    }

    pub fn hold_all(&self) {
        self.rule(|_, _| Fate::Hold);
    }

    pub fn pass_all(&self) {
        self.rule(|_, _| Fate::Pass);
    }

    /// From now on, holds all operations for the node at this address.
    pub fn silence(&self, address: &str) {
        self.0.silent.send_replace(Some(address.to_owned()));
    }

    /// From now on, routers get no new connection to this address.
    pub fn refuse(&self, address: String) {
        *self.0.unreachable.lock() = address;
    }

    /// From now on, each node describes only itself, as if another node had its address.
    pub fn ignore_relay_to(&self) {
        self.0.ignores_relay_to.store(true, Ordering::SeqCst);
    }

    /// From now on, a description of replicas takes longer than routers usually wait.
    pub fn describe_late(&self) {
        self.0.describes_late.store(true, Ordering::SeqCst);
    }

    /// From now on, the node at this address keeps its connections, but sends routers no description.
    pub fn hold_descriptions(&self, address: String) {
        *self.0.undescribed.lock() = address;
    }

    /// From now on, no other node gets a description of this one.
    pub fn hold_relayed_descriptions(&self, node: NodeId) {
        self.0.unrelayed.store(node.0, Ordering::SeqCst);
    }

    /// From now on, the nodes name no table whose splits the controller should finish.
    pub fn hide_splits(&self) {
        self.0.hides_splits.store(true, Ordering::SeqCst);
    }

    /// Cuts this connection when a node gets the next step of a split.
    pub fn cut_at_split(&self, way: &Flaky) {
        *self.0.cut_by_split.lock() = Some(way.clone());
    }

    /// From now on, no request to destroy replicas arrives.
    pub fn refuse_destroy(&self) {
        self.0.refuses_destroy.store(true, Ordering::SeqCst);
    }

    /// From now on, routers measure a round trip of half a second. Operations stay quick.
    pub fn feign_distance(&self) {
        self.0.seems_distant.store(true, Ordering::SeqCst);
    }

    /// Sets a rule for these commands, and collects them. Held ones may appear more than once.
    pub fn record(&self, wanted: fn(&Command) -> bool, fate: Fate) -> Sent {
        let sent = Sent::default();
        let seen = Arc::clone(&sent);
        self.rule(move |shard, operation| match operation {
            Operation::Command(command) if wanted(command) => {
                seen.lock().push((shard, Command::clone(command)));
                fate
            }
            _ => Fate::Pass,
        });
        sent
    }

    /// The address of the node to which a router has sent the last operation.
    pub fn last_asked(&self) -> String {
        self.0.last_asked.borrow().clone()
    }

    /// The number of operations that routers have sent.
    pub fn operations(&self) -> u64 {
        self.0.operations.load(Ordering::SeqCst)
    }

    /// The number of operations that routers have cancelled.
    pub fn cancelled(&self) -> u64 {
        self.0.cancelled.load(Ordering::SeqCst)
    }
}

impl fmt::Debug for Relay {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Relay")
    }
}

impl Network for Relay {
    fn connect(&self, address: &str) -> BoxFuture<'static, io::Result<Socket>> {
        let (shared, address) = (Arc::clone(&self.0), address.to_owned());
        Box::pin(async move {
            if *shared.unreachable.lock() == address {
                return Err(io::ErrorKind::ConnectionRefused.into());
            }
            let network: Arc<dyn Network> = Arc::new(Tcp);
            let channel = rpc::connect(&network, &address, &rpc::Timing::default()).await;
            let node = rpc::client_of(channel.map_err(io::Error::other)?);
            let (near, far) = duplex(1 << 20);
            let incoming = stream::once(async { io::Result::Ok(Socket::new(far)) });
            let service = DataNodeServer::new(Passage {
                node,
                address,
                shared,
            })
            .max_decoding_message_size(model::limits::MAX_MESSAGE_BYTES);
            let server = tonic::transport::Server::builder().add_service(service);
            tokio::spawn(server.serve_with_incoming(incoming));
            Ok(Socket::new(near))
        })
    }

    fn listen(&self, address: SocketAddr) -> BoxFuture<'static, io::Result<Incoming>> {
        Tcp.listen(address)
    }
}

/// A router's connection to a data node.
struct Passage {
    node: rpc::Client,
    address: String,
    shared: Arc<Shared>,
}

type Results<T> = Result<Response<T>, Status>;

#[tonic::async_trait]
impl DataNode for Passage {
    type OperateStream = ReceiverStream<Result<ResultBatch, Status>>;
    type WatchChangesStream = Streaming<internal::ChangeHints>;

    async fn operate(
        &self,
        request: Request<Streaming<OperationBatch>>,
    ) -> Results<Self::OperateStream> {
        let (to_node, operations) = mpsc::channel(16);
        let operations = ReceiverStream::new(operations);
        let answers = self.node.clone().operate(operations).await?.into_inner();
        let (to_router, results) = mpsc::channel(16);
        let shared = Arc::clone(&self.shared);
        tokio::spawn(pass(
            shared,
            self.address.clone(),
            request.into_inner(),
            to_node,
            answers,
            to_router,
        ));
        Ok(Response::new(ReceiverStream::new(results)))
    }

    async fn describe(
        &self,
        mut request: Request<internal::DescribeRequest>,
    ) -> Results<internal::DescribeResponse> {
        if self.shared.ignores_relay_to.load(Ordering::SeqCst) {
            request.get_mut().relay_to = 0;
        }
        let is_held = match request.get_ref().relay_to {
            0 => *self.shared.undescribed.lock() == self.address,
            node => self.shared.unrelayed.load(Ordering::SeqCst) == node,
        };
        if is_held {
            return std::future::pending().await;
        }
        let has_replicas = !request.get_ref().totals_only;
        if has_replicas && self.shared.describes_late.load(Ordering::SeqCst) {
            tokio::time::sleep(super::cluster::timing().describe_timeout * 11 / 10).await;
        }
        let mut answer = self.node.clone().describe(request).await?;
        if self.shared.hides_splits.load(Ordering::SeqCst) {
            answer.get_mut().splitting_tables.clear();
        }
        Ok(answer)
    }

    async fn verify(
        &self,
        request: Request<internal::VerifyRequest>,
    ) -> Results<internal::VerifyResponse> {
        self.node.clone().verify(request).await
    }

    async fn erase(
        &self,
        request: Request<internal::EraseRequest>,
    ) -> Results<internal::EraseResponse> {
        self.node.clone().erase(request).await
    }

    async fn destroy(
        &self,
        request: Request<internal::DestroyRequest>,
    ) -> Results<internal::DestroyResponse> {
        if self.shared.refuses_destroy.load(Ordering::SeqCst) {
            return Err(Status::unavailable("refused by the test"));
        }
        self.node.clone().destroy(request).await
    }

    async fn expect(
        &self,
        request: Request<internal::ExpectRequest>,
    ) -> Results<internal::ExpectResponse> {
        self.node.clone().expect(request).await
    }

    async fn change_members(
        &self,
        request: Request<internal::ChangeMembersRequest>,
    ) -> Results<internal::ChangeMembersResponse> {
        self.node.clone().change_members(request).await
    }

    async fn split(
        &self,
        request: Request<internal::SplitRequest>,
    ) -> Results<internal::SplitResponse> {
        let way = self.shared.cut_by_split.lock().take();
        way.inspect(Flaky::cut);
        self.node.clone().split(request).await
    }

    async fn stored(
        &self,
        request: Request<internal::StoredRequest>,
    ) -> Results<internal::StoredResponse> {
        self.node.clone().stored(request).await
    }

    async fn watch_changes(
        &self,
        request: Request<internal::WatchChangesRequest>,
    ) -> Results<Self::WatchChangesStream> {
        self.node.clone().watch_changes(request).await
    }

    async fn raft(&self, _: Request<Streaming<internal::PeerFrame>>) -> Results<internal::PeerEnd> {
        if !self.shared.seems_distant.load(Ordering::SeqCst) {
            return Err(Status::unimplemented("the distance stays unknown"));
        }
        tokio::time::sleep(std::time::Duration::from_millis(500)).await;
        Ok(Response::new(internal::PeerEnd {}))
    }

    async fn snapshot(
        &self,
        _: Request<Streaming<internal::SnapshotFrame>>,
    ) -> Results<internal::SnapshotAnswer> {
        Err(Status::unimplemented("routers don't ask for this"))
    }
}

/// Forwards operations until either side ends the stream.
async fn pass(
    shared: Arc<Shared>,
    address: String,
    mut operations: Streaming<OperationBatch>,
    to_node: mpsc::Sender<OperationBatch>,
    mut answers: Streaming<ResultBatch>,
    to_router: mpsc::Sender<Result<ResultBatch, Status>>,
) {
    let mut rule = shared.rule.subscribe();
    let (mut held, mut doomed) = (Vec::new(), None);
    loop {
        let mut batch = tokio::select! {
            batch = operations.message() => match batch {
                Ok(Some(batch)) => batch,
                _ => return,
            },
            answer = answers.message() => {
                let ended = || Err(Status::unavailable("the connection has ended"));
                let answer = match answer.transpose() {
                    Some(Ok(answer)) if answer.results.iter().all(|r| Some(r.correlation) != doomed) => Ok(answer),
                    Some(Err(status)) => Err(status),
                    _ => ended(),
                };
                let ends = answer.is_err();
                if to_router.send(answer).await.is_err() || ends {
                    return;
                }
                continue;
            }
            _ = rule.changed() => OperationBatch::default(),
        };
        let new = batch.operations.len() as u64;
        shared.operations.fetch_add(new, Ordering::SeqCst);
        if new > 0 {
            shared.last_asked.send_replace(address.clone());
        }
        let gone = batch.cancelled.len() as u64;
        shared.cancelled.fetch_add(gone, Ordering::SeqCst);
        held.append(&mut batch.operations);
        held.retain(|operation| !batch.cancelled.contains(&operation.correlation));
        let current = Arc::clone(&rule.borrow_and_update());
        let is_silent = shared.silent.borrow().as_ref() == Some(&address);
        for operation in std::mem::take(&mut held) {
            match fate(&current, &operation) {
                _ if is_silent => held.push(operation),
                Fate::Pass => batch.operations.push(operation),
                Fate::Hold => held.push(operation),
                Fate::Spoil => batch.operations.push(internal::Operation {
                    kind: None,
                    ..operation
                }),
                Fate::LoseAnswer => {
                    doomed = Some(operation.correlation);
                    batch.operations.push(operation);
                }
            }
        }
        if batch != OperationBatch::default() && to_node.send(batch).await.is_err() {
            return;
        }
    }
}

fn fate(rule: &Rule, operation: &internal::Operation) -> Fate {
    let shard = ShardId {
        table: TableId(operation.table),
        number: operation.shard,
    };
    let operation = api::convert::operation(operation.kind.clone());
    rule(shard, &operation.unwrap())
}
