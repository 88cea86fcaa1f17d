//! Runs a cluster of data nodes in this process.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use api::internal::data_node_client::DataNodeClient;
use api::internal::{self, DescribeRequest, OperationBatch, PeerFrame, UndecidedTransaction};
use api::{Error, Reason, convert};
use bytes::Bytes;
use coordination::embedded::Embedded;
use coordination::records::{DeletedRecord, LiveNodeRecord, Record as _};
use coordination::registry;
use coordination::tree::Node;
use coordination::{Connect, Coordination, CreateMode, MultiOp, SharedCoordination};
use datanode::{DataNodeService, Health, Options};
use items::{EncodedItem, Value};
use locks::watch;
use model::{
    Action, Command, Condition, Consistency, Key, KeyHash, NodeId, Operation, Read, RequestId,
    Response, ShardId, Table, TableId, TableState, Write,
};
use tokio::time::{Instant, sleep};

pub(crate) const PATIENCE: Duration = Duration::from_secs(20);

/// Connects nodes to the coordination store, and can cut them off from it.
pub(crate) struct Switch {
    store: Arc<Embedded>,
    closed: AtomicBool,
    sessions: locks::Mutex<Vec<SharedCoordination>>,
}

#[async_trait::async_trait]
impl Connect for Switch {
    async fn connect(&self) -> Result<SharedCoordination, coordination::Error> {
        if self.closed.load(Ordering::SeqCst) {
            let reason = "cut off".to_owned();
            return Err(coordination::Error::Unavailable { reason });
        }
        let session = self.store.session();
        self.sessions.lock().push(session.clone());
        Ok(session)
    }
}

pub(crate) struct Cluster {
    coordination: Arc<Embedded>,
    /// Set if the nodes connect to the store through a switch.
    switch: Option<Arc<Switch>>,
    dir: tempfile::TempDir,
    running: Vec<DataNodeService>,
}

/// A stream of Raft frames, and its result.
pub(crate) struct RaftStream {
    pub(crate) frames: tokio::sync::mpsc::Sender<PeerFrame>,
    pub(crate) ended: tokio::task::JoinHandle<Result<(), tonic::Status>>,
}

pub(crate) struct TestTable {
    pub(crate) table: Table,
}

impl TestTable {
    pub(crate) fn shard_of(&self, key: &str) -> ShardId {
        self.table.shard_of(KeyHash::of(key.as_bytes())).unwrap().0
    }
}

impl Cluster {
    pub(crate) async fn start(count: usize) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let coordination = Arc::new(Embedded::open(dir.path().join("coordination")).unwrap());
        let mut cluster = Self {
            coordination,
            switch: None,
            dir,
            running: Vec::new(),
        };
        for number in 0..count {
            cluster.start_node(number).await;
        }
        cluster
    }

    /// Starts nodes that can be [cut off](Self::cut_off) from the store. Copies of them can't.
    pub(crate) async fn start_behind_switches(count: usize) -> Self {
        let mut cluster = Self::start(0).await;
        cluster.switch = Some(Arc::new(Switch {
            store: cluster.coordination.clone(),
            closed: AtomicBool::new(false),
            sessions: locks::Mutex::default(),
        }));
        for number in 0..count {
            let mut options = cluster.options(number);
            if let Some(switch) = &cluster.switch {
                options.coordination = switch.clone();
            }
            cluster.start_with(options).await;
        }
        cluster
    }

    /// Cuts all nodes off from the store and ends their sessions.
    pub(crate) async fn cut_off(&self) {
        let switch = self.switch.as_ref().unwrap();
        switch.closed.store(true, Ordering::SeqCst);
        let sessions = std::mem::take(&mut *switch.sessions.lock());
        for session in sessions {
            session.close().await;
        }
    }

    pub(crate) fn let_in(&self) {
        let switch = self.switch.as_ref().unwrap();
        switch.closed.store(false, Ordering::SeqCst);
    }

    /// Replaces a node's address in the store with one that does not answer.
    pub(crate) async fn hide_address(&self, number: usize) {
        let session = self.session().await;
        let node = self.running[number].node_id();
        let mut member = registry::read_member(&*session, node)
            .await
            .unwrap()
            .unwrap();
        "127.0.0.1:1".clone_into(&mut member.address);
        registry::change_member(&*session, member.id, |now| {
            (now != Some(&member)).then(|| member.clone())
        })
        .await
        .unwrap();
    }

    /// Opens a stream of Raft messages to a node, as the process of another node with this
    /// incarnation.
    pub(crate) async fn raft_stream(&self, number: usize, incarnation: u64) -> RaftStream {
        let node = &self.running[number];
        let mut client = client(node.address()).await;
        let (frames, queue) = tokio::sync::mpsc::channel(1);
        let frame = PeerFrame {
            from: 99,
            to: node.node_id().0,
            messages: Vec::new(),
            incarnation,
            ..Default::default()
        };
        frames.send(frame).await.unwrap();
        let mut behind = client.clone();
        let ended = tokio::spawn(async move {
            let queue = tokio_stream::wrappers::ReceiverStream::new(queue);
            client.raft(queue).await.map(drop)
        });
        // The frame was sent once there is room for another one. Requests after it on the same
        // connection are answered after the node has read it.
        drop(frames.reserve().await);
        for _ in 0..3 {
            let _ = behind.describe(DescribeRequest::default()).await;
        }
        RaftStream { frames, ended }
    }

    /// Another coordination store, which is empty.
    pub(crate) fn empty_store(&self) -> Arc<Embedded> {
        Arc::new(Embedded::open(self.dir.path().join("empty")).unwrap())
    }

    async fn start_node(&mut self, number: usize) {
        self.start_with(self.options(number)).await;
    }

    /// Starts the next node.
    pub(crate) async fn start_with(&mut self, options: Options) {
        let node = datanode::start(options).await.unwrap();
        node.ready().await.unwrap();
        self.running.push(node);
    }

    pub(crate) fn options(&self, number: usize) -> Options {
        let coordination: Arc<dyn Connect> = self.coordination.clone();
        let mut options = Options::new(coordination, self.data_dir(number), listen_anywhere());
        // By default, a copy needs up to 40 GiB of this machine's disk to be free.
        options.min_free_bytes = Some(0);
        options
    }

    /// Starts a node on a copy of a running node's directory.
    pub(crate) async fn start_copy_of(&self, number: usize) -> DataNodeService {
        copy_dir(&self.data_dir(number), &self.dir.path().join("copy"));
        self.start_again_on_the_copy(number).await
    }

    /// Starts a node on the copy that was made before.
    pub(crate) async fn start_again_on_the_copy(&self, number: usize) -> DataNodeService {
        let mut options = self.options(number);
        options.data_dir = self.dir.path().join("copy");
        options.moved = true;
        datanode::start(options).await.unwrap()
    }

    pub(crate) async fn end(&mut self, number: usize) {
        self.running.remove(number).shutdown().await;
    }

    /// A node's address according to the store, and its real address.
    pub(crate) async fn addresses_of(&self, number: usize) -> (String, String) {
        let session = self.coordination.connect().await.unwrap();
        let members = registry::read_members(&*session).await.unwrap();
        let node = &self.running[number];
        let told = members.entries[&node.node_id()].value.address.clone();
        (told, node.address().to_string())
    }

    /// Opens another session with the coordination store.
    pub(crate) async fn session(&self) -> SharedCoordination {
        self.coordination.connect().await.unwrap()
    }

    pub(crate) fn registration(&self, number: usize) -> String {
        Node::Live(self.running[number].node_id()).path()
    }

    /// The session that has registered a node as alive.
    pub(crate) async fn registrar_of(&self, number: usize) -> Option<i64> {
        let znode = self.session().await.get(&self.registration(number)).await;
        znode.unwrap().map(|znode| znode.stat.ephemeral_owner)
    }

    pub(crate) async fn wait_until_registered(&self, number: usize) {
        let deadline = Instant::now() + PATIENCE;
        while self.registrar_of(number).await.is_none() {
            assert!(Instant::now() < deadline, "it is not registered again");
            sleep(Duration::from_millis(20)).await;
        }
    }

    pub(crate) async fn wait_until_registered_by(&self, number: usize, session: i64) {
        let deadline = Instant::now() + PATIENCE;
        while self.registrar_of(number).await != Some(session) {
            assert!(Instant::now() < deadline, "it is not registered again");
            sleep(Duration::from_millis(20)).await;
        }
    }

    /// Removes a node's registration. With `by`, that session then registers the node again with
    /// the same content.
    pub(crate) async fn take_registration(&self, number: usize, by: Option<&dyn Coordination>) {
        let keep = |_: &mut LiveNodeRecord| ();
        self.change_registration(number, by, keep).await;
    }

    /// Like [`take_registration`](Self::take_registration), but changes the content.
    pub(crate) async fn change_registration(
        &self,
        number: usize,
        by: Option<&dyn Coordination>,
        change: impl FnOnce(&mut LiveNodeRecord),
    ) {
        let path = self.registration(number);
        let session = self.session().await;
        let found = session.get(&path).await.unwrap().unwrap();
        let mut record = LiveNodeRecord::decode(&path, &found.data).unwrap();
        change(&mut record);
        let mut operations = vec![MultiOp::delete(path.clone(), found.stat.version)];
        if by.is_some() {
            let content = record.encode();
            operations.push(MultiOp::create(path, content, CreateMode::Ephemeral));
        }
        by.unwrap_or(&*session).multi(operations).await.unwrap();
    }

    /// Ends a node and restores its registration with a session that stays open, as after a
    /// SIGKILL.
    pub(crate) async fn end_and_leave_registered(&mut self, number: usize) -> SharedCoordination {
        let (session, path) = (self.session().await, self.registration(number));
        let content = session.get(&path).await.unwrap().unwrap().data;
        self.running.remove(number).shutdown().await;
        session
            .create(&path, content, CreateMode::Ephemeral)
            .await
            .unwrap();
        session
    }

    pub(crate) fn health_of(&self, number: usize) -> watch::Receiver<Health> {
        self.running[number].health()
    }

    pub(crate) fn catch_up_of(&self, number: usize) -> watch::Receiver<Health> {
        self.running[number].catch_up()
    }

    pub(crate) async fn metrics_of(&self, number: usize) -> datanode::Metrics {
        self.running[number].metrics()().await
    }

    pub(crate) async fn start_again(&mut self, number: usize) {
        self.start_node(number).await;
    }

    fn data_dir(&self, number: usize) -> PathBuf {
        self.dir.path().join(format!("node-{number}"))
    }

    pub(crate) fn nodes(&self) -> Vec<NodeId> {
        self.running.iter().map(DataNodeService::node_id).collect()
    }

    pub(crate) async fn restart(&mut self) {
        let running = std::mem::take(&mut self.running);
        let count = running.len();
        for node in running {
            node.shutdown().await;
        }
        for number in 0..count {
            self.start_node(number).await;
        }
    }

    pub(crate) async fn create_table(&self, name: &str, shards: u32, replicas: u32) -> TestTable {
        let nodes = &self.nodes()[..replicas as usize];
        let table = self.register_table(name, shards, nodes).await;
        self.wait_for_leaders(&table).await;
        table
    }

    /// Registers a table with replicas on these nodes, which may not have created them yet.
    pub(crate) async fn register_table(
        &self,
        name: &str,
        shards: u32,
        nodes: &[NodeId],
    ) -> TestTable {
        let session = self.coordination.connect().await.unwrap();
        let cluster = registry::read_cluster(&*session).await.unwrap().unwrap();
        let table = Table {
            state: TableState::Available,
            // As if the nodes learned of it late.
            created_millis: now_millis() - 60_000,
            ..Table::new(
                TableId(rand::random()),
                name.parse().unwrap(),
                vec![nodes.to_vec(); shards as usize],
            )
        };
        registry::create_table(&*session, &table, cluster.version)
            .await
            .unwrap();
        TestTable { table }
    }

    /// Creates tombstones of a removed table, and returns the path of their parent.
    pub(crate) async fn leave_tombstones(&self, table: TableId, nodes: &[NodeId]) -> String {
        let session = self.coordination.connect().await.unwrap();
        let parent = Node::Tombstones(table).path();
        let record = DeletedRecord {
            forgotten: Vec::new(),
            name: "people".parse().unwrap(),
        };
        let parent_record = record.encode();
        let nodes = nodes.iter().map(|node| {
            let path = Node::Tombstone(table, *node).path();
            MultiOp::create(path, "", CreateMode::Persistent)
        });
        let parent_node = MultiOp::create(parent.clone(), parent_record, CreateMode::Persistent);
        let operations = std::iter::once(parent_node).chain(nodes).collect();
        session.multi(operations).await.unwrap();
        parent
    }

    pub(crate) async fn is_there(&self, path: &str) -> bool {
        let session = self.coordination.connect().await.unwrap();
        session.get(path).await.unwrap().is_some()
    }

    pub(crate) async fn wait_until_gone(&self, path: &str) {
        let deadline = Instant::now() + PATIENCE;
        while self.is_there(path).await {
            assert!(Instant::now() < deadline, "{path} is still there");
            sleep(Duration::from_millis(20)).await;
        }
    }

    /// Has a node erase all that was deleted so far. Returns the time that it must reach.
    pub(crate) async fn erase(&self, number: usize) -> u64 {
        let node = &self.running[number];
        let request = internal::EraseRequest {
            node: node.node_id().0,
            before_millis: 0,
            is_present: true,
        };
        let answer = client(node.address()).await.erase(request).await;
        answer.unwrap().into_inner().wanted_millis
    }

    /// Asks a node for a step of a split until it is complete or refused.
    pub(crate) async fn split_step(
        &self,
        number: usize,
        shard: ShardId,
        step: internal::split_request::Step,
    ) -> Result<internal::Cut, String> {
        let mut client = client(self.running[number].address()).await;
        let request = internal::SplitRequest {
            table: shard.table.0,
            shard: shard.number,
            step: Some(step),
        };
        let deadline = Instant::now() + PATIENCE;
        loop {
            let answer = client.split(request).await.unwrap().into_inner();
            // A new replica can lead before its applier has opened it.
            let is_refused = !["", "a replica of it does not run"].contains(&&*answer.refusal);
            if answer.done.is_some() || is_refused {
                return answer.done.ok_or(answer.refusal);
            }
            assert!(Instant::now() < deadline, "{step:?} does not end");
            sleep(Duration::from_millis(20)).await;
        }
    }

    pub(crate) async fn wait_for_leaders(&self, table: &TestTable) {
        let deadline = Instant::now() + PATIENCE;
        loop {
            let mut leaders = 0;
            for node in &self.running {
                let mut client = client(node.address()).await;
                let request = DescribeRequest {
                    table: table.table.id.0,
                    totals_only: true,
                    ..DescribeRequest::default()
                };
                leaders += client
                    .describe(request)
                    .await
                    .unwrap()
                    .into_inner()
                    .leader_count;
            }
            if leaders as usize == table.table.shards.len() {
                return;
            }
            assert!(Instant::now() < deadline, "{leaders} leaders");
            sleep(Duration::from_millis(20)).await;
        }
    }

    /// The undecided transactions on all nodes, and the number that the nodes report.
    pub(crate) async fn undecided(&self) -> (Vec<UndecidedTransaction>, u64) {
        let (mut undecided, mut count) = (Vec::new(), 0);
        for node in &self.running {
            let request = DescribeRequest {
                totals_only: true,
                undecided_after_millis: 1,
                ..DescribeRequest::default()
            };
            let described = client(node.address()).await.describe(request).await;
            let described = described.unwrap().into_inner();
            undecided.extend(described.undecided);
            count += described.prepared_transactions;
        }
        (undecided, count)
    }

    /// Waits until this many transactions are listed as undecided.
    pub(crate) async fn wait_for_undecided(&self, wanted: usize) -> Vec<UndecidedTransaction> {
        let deadline = Instant::now() + PATIENCE;
        loop {
            let (undecided, count) = self.undecided().await;
            if undecided.len() == wanted && count == wanted as u64 {
                return undecided;
            }
            assert!(Instant::now() < deadline, "{undecided:?}, {count} counted");
            sleep(Duration::from_millis(20)).await;
        }
    }

    /// Sends an operation to one node. Retries it during an election.
    pub(crate) async fn operate(
        &self,
        node: NodeId,
        shard: ShardId,
        operation: impl Into<Operation>,
    ) -> Result<Response, Error> {
        let operation = operation.into();
        let addresses: HashMap<_, _> = self
            .running
            .iter()
            .map(|node| (node.node_id(), node.address()))
            .collect();
        let mut client = client(addresses[&node]).await;
        let deadline = Instant::now() + PATIENCE;
        loop {
            let operation = internal::Operation {
                demand: 0,
                correlation: 1,
                table: shard.table.0,
                shard: shard.number,
                timeout_millis: 5000,
                forwarded: false,
                shortcut: None,
                kind: Some(operation.clone().into()),
            };
            let batch = OperationBatch {
                operations: vec![operation],
                cancelled: Vec::new(),
            };
            let stream = tokio_stream::once(batch);
            let mut answers = client.operate(stream).await.unwrap().into_inner();
            let mut batch = answers.message().await.unwrap().unwrap();
            let answer = convert::answer(batch.results.remove(0).kind);
            let again = matches!(&answer, Err(error) if error.reason == Reason::NoLeader);
            if !again || Instant::now() > deadline {
                return answer;
            }
            sleep(Duration::from_millis(20)).await;
        }
    }
}

pub(crate) fn listen_anywhere() -> SocketAddr {
    SocketAddr::from(([127, 0, 0, 1], 0))
}

fn copy_dir(from: &Path, to: &Path) {
    std::fs::create_dir_all(to).unwrap();
    for entry in std::fs::read_dir(from).unwrap() {
        let (path, name) = entry
            .map(|entry| (entry.path(), entry.file_name()))
            .unwrap();
        if path.is_dir() {
            copy_dir(&path, &to.join(name));
        } else if let Err(error) = std::fs::copy(&path, to.join(name)) {
            // A running node renames files.
            assert_eq!(error.kind(), std::io::ErrorKind::NotFound);
        }
    }
}

pub(crate) async fn client(address: SocketAddr) -> DataNodeClient<tonic::transport::Channel> {
    DataNodeClient::connect(format!("http://{address}"))
        .await
        .unwrap()
}

fn now_millis() -> u64 {
    let now = SystemTime::now().duration_since(UNIX_EPOCH);
    now.unwrap().as_millis() as u64
}

pub(crate) fn put(key: &str, value: &str) -> Command {
    static SEQUENCE: AtomicU64 = AtomicU64::new(0);
    let now = now_millis();
    let request = RequestId {
        client: 7,
        sequence: SEQUENCE.fetch_add(1, Ordering::Relaxed),
        issued_millis: now,
    };
    let write = Write::new(self::key(key), plain(key, value), Condition::Always);
    Command::Write { request, write }
}

/// Sets an item with the attributes `key` and `value`.
pub(crate) fn plain(key: &str, value: &str) -> Action {
    let attributes = [("key", key.as_bytes()), ("value", value.as_bytes())];
    Action::Put(EncodedItem::of_binary(&attributes).into_bytes())
}

pub(crate) fn get(name: &str, consistency: Consistency) -> Operation {
    Operation::Read(Read::Get {
        key: key(name),
        consistency,
    })
}

pub(crate) fn key(name: &str) -> Key {
    Key::new(Bytes::copy_from_slice(name.as_bytes())).unwrap()
}

/// Whether an item was found with this value.
pub(crate) fn is_found(answer: &Result<Response, Error>, value: &str) -> bool {
    let Ok(Response::Item(Some(item))) = answer else {
        return false;
    };
    let found = EncodedItem::from_bytes(item.value.clone()).decode();
    found.get("value") == Some(&Value::B(value.as_bytes().to_vec().into()))
}
