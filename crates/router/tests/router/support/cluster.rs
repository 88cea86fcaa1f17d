//! A cluster of the embedded store, data nodes and routers.

use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use api::internal::split_request::Step;
use api::internal::{self, DescribeRequest, DescribeResponse};
use api::v1::cluster_client::ClusterClient;
use api::v1::key_value_client::KeyValueClient;
use api::v1::tables_client::TablesClient;
use api::v1::{self, TableDescription};
use coordination::embedded::Embedded;
use coordination::{Connect, registry};
use datanode::{DataDirError, DataNodeService, Lock, Place, Storage, Tuning};
use environment::{Network, Tcp};
use futures::future::join_all;
use hyper_util::client::legacy;
use hyper_util::rt::TokioExecutor;
use model::{Command, NodeId, ShardId, TableId};
use router::{Options, RouterService, Timing};
use rpc::{ConnectionPool, Envelope, Outcome};
use storage::disk::{Disk, SimDisk};
use storage::log::LogOptions;
use storage::state::{MemoryStore, StateStore, StoreError};
use tempfile::TempDir;
use tonic::transport::Uri;
use tonic::{Response, Status};

use super::flaky::Flaky;
use super::relay::{Peers, Relay};
use super::{answered, eventually, within};

pub struct Cluster {
    pub store: Embedded,
    /// Sorted by id.
    pub nodes: Vec<Node>,
    pub peers: Peers,
    pub relay: Relay,
    _directory: TempDir,
}

/// A data node that keeps its data in memory.
pub struct Node {
    pub id: NodeId,
    pub store: MemoryStore,
    options: datanode::Options,
    running: Option<DataNodeService>,
}

struct InMemory {
    disk: Arc<dyn Disk>,
    store: Arc<dyn StateStore>,
}

impl Storage for InMemory {
    fn disk(&self) -> Arc<dyn Disk> {
        self.disk.clone()
    }

    fn open_store(&self, _: &Path) -> Result<Arc<dyn StateStore>, StoreError> {
        Ok(self.store.clone())
    }

    fn lock(&self, _: &Path) -> Result<Lock, DataDirError> {
        Ok(Arc::new(()))
    }

    fn place(&self, dir: &Path) -> Place {
        Place {
            host: "here".to_owned(),
            dir: dir.display().to_string(),
        }
    }
}

/// A loopback address that nothing else uses. On a shared one, another test or a connection could
/// take the port of a stopped node.
fn own_address() -> SocketAddr {
    // At random, because tests run in separate processes.
    let host = rand::random_range(0x7f01_0000..0x7fff_0000_u32);
    SocketAddr::from((host.to_be_bytes(), 0))
}

/// Short timeouts for tests.
pub fn timing() -> Timing {
    let millis = Duration::from_millis;
    Timing {
        attempt_timeout: millis(250),
        eventual_attempt_timeout: millis(100),
        unreachable_patience: millis(300),
        creating_poll: (millis(10), millis(50)),
        seal_timeout: millis(1000),
        destroy_timeout: millis(1000),
        describe_timeout: millis(500),
        // A test hides a table from the routers.
        relist_after: Duration::from_hours(1),
        coordination_backoff: (millis(10), millis(50)),
        shutdown_grace: millis(3000),
        ..Timing::default()
    }
}

impl Cluster {
    pub async fn start(nodes: usize) -> Self {
        Self::tuned(nodes, |_| {}).await
    }

    pub async fn tuned(nodes: usize, tune: impl Fn(&mut Tuning) + Copy) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let store = Embedded::open(directory.path()).unwrap();
        registry::initialise(&*store.session()).await.unwrap();
        let peers = Peers::default();
        let nodes = (0..nodes).map(|number| Node::start(number, &store, &peers, tune));
        let mut nodes = join_all(nodes).await;
        nodes.sort_by_key(|node| node.id);
        Self {
            store,
            nodes,
            peers,
            relay: Relay::default(),
            _directory: directory,
        }
    }

    pub fn options(&self) -> Options {
        self.options_through(&Flaky::new(&self.store))
    }

    pub fn options_through(&self, way: &Flaky) -> Options {
        let listen = "127.0.0.1:0".parse().unwrap();
        let mut options = Options::new(Arc::new(way.clone()), listen);
        options.timing = timing();
        options.environment.network = Arc::new(self.relay.clone());
        options
    }

    /// Starts a router, waits until it is ready, and returns a client for it.
    pub async fn router(&self) -> Client {
        Client::start(self.options()).await
    }

    /// What the running nodes hold, for one table or all tables.
    pub async fn describe_nodes(&self, table: Option<TableId>) -> Vec<DescribeResponse> {
        let running = self.nodes.iter().filter_map(|node| node.running.as_ref());
        let answers = running.map(|node| async {
            let network: Arc<dyn Network> = Arc::new(Tcp);
            let address = node.address().to_string();
            let channel = rpc::connect(&network, &address, &rpc::Timing::default()).await;
            let request = DescribeRequest {
                table: table.map_or(0, |table| table.0),
                ..DescribeRequest::default()
            };
            let answer = rpc::client_of(channel.unwrap()).describe(request).await;
            answer.unwrap().into_inner()
        });
        join_all(answers).await
    }

    /// Waits until each running node has a replica of the shard. A majority suffices for a new table.
    pub async fn until_created(&self, shard: ShardId) {
        eventually("all replicas exist", async || {
            let mut nodes = self.describe_nodes(Some(shard.table)).await.into_iter();
            nodes.all(|node| node.replicas.iter().any(|it| it.shard == shard.number))
        })
        .await;
    }

    /// Waits until every running replica has applied all writes that were acknowledged by now.
    /// From then on, it does not matter which one answers an eventual read.
    pub async fn until_applied(&self) {
        let replicas = async || {
            let nodes = self.describe_nodes(None).await.into_iter();
            let replicas = nodes.flat_map(|node| node.replicas);
            replicas.map(|it| ((it.table, it.shard), it))
        };
        // A leader answers a write before it reports the entry as applied, but its log has it.
        let goal = |replica: internal::ReplicaStatus| match replica.state() {
            v1::ReplicaState::Leader => replica.last_index,
            _ => replica.applied_index,
        };
        let goals = replicas().await.map(|(shard, it)| (shard, goal(it)));
        let goals: Vec<_> = goals.collect();
        eventually("the replicas have caught up", async || {
            replicas().await.all(|(shard, replica)| {
                let mut goals = goals.iter();
                goals.all(|&(of, goal)| of != shard || replica.applied_index >= goal)
            })
        })
        .await;
    }

    /// Sends a command to a shard past all routers, until it is applied.
    pub async fn command(&self, shard: ShardId, command: Command) {
        let (node, pool) = (
            &self.nodes[0],
            ConnectionPool::new(Arc::new(Tcp), rpc::Timing::default()),
        );
        let address = node.running.as_ref().unwrap().address().to_string();
        pool.set_members([(node.id, address.as_str())].into_iter());
        eventually("the command is applied", async || {
            let operation = model::Operation::from(command.clone());
            let deadline = tokio::time::Instant::now() + Duration::from_secs(5);
            let attempt = pool.submit(node.id, Envelope::to(shard), &operation, deadline);
            let outcome = attempt.outcome_by(deadline).await;
            matches!(outcome, Outcome::Answer(answer) if answer.result.is_ok())
        })
        .await;
    }
}

impl Node {
    async fn start(
        number: usize,
        store: &Embedded,
        peers: &Peers,
        tune: impl Fn(&mut Tuning),
    ) -> Self {
        let coordination: Arc<dyn Connect> = Arc::new(Flaky::new(store));
        let listen = own_address();
        let mut options = datanode::Options::new(coordination, format!("/{number}").into(), listen);
        let state = MemoryStore::new();
        options.storage = Arc::new(InMemory {
            disk: Arc::new(SimDisk::default()),
            store: Arc::new(state.clone()),
        });
        options.environment.network = Arc::new(peers.clone());
        options.log = LogOptions {
            segment_bytes: 1 << 20,
            ..LogOptions::default()
        };
        // Elections take 100 to 200 ms.
        options.tuning = Tuning {
            tick_millis: 10,
            behind_after_silence_millis: 500,
            ..Tuning::default()
        };
        tune(&mut options.tuning);
        let mut node = Self {
            id: NodeId(0),
            store: state,
            options,
            running: None,
        };
        node.restart().await;
        node
    }

    /// Starts the node, at its old address if it had one, and waits until it is registered.
    pub async fn restart(&mut self) {
        let node = datanode::start(self.options.clone()).await.unwrap();
        node.ready().await.unwrap();
        (self.id, self.options.listen) = (node.node_id(), node.address());
        self.running = Some(node);
    }

    /// Splits a shard whose only replica is here, past all routers.
    pub async fn split(&self, shard: ShardId, at: u64) {
        let network: Arc<dyn Network> = Arc::new(Tcp);
        let address = self.options.listen.to_string();
        let channel = rpc::connect(&network, &address, &rpc::Timing::default()).await;
        let mut client = rpc::client_of(channel.unwrap());
        let cut = internal::Cut { at, from: 0 };
        let retire = internal::Retire {
            cut: Some(cut),
            version: 0,
            wait_millis: 500,
        };
        for step in [Step::Copy(cut), Step::Retire(retire)] {
            let request = internal::SplitRequest {
                table: shard.table.0,
                shard: shard.number,
                step: Some(step),
            };
            eventually("the step is done", async || {
                client
                    .split(request)
                    .await
                    .unwrap()
                    .get_ref()
                    .done
                    .is_some()
            })
            .await;
        }
    }

    pub fn address(&self) -> String {
        self.options.listen.to_string()
    }

    /// The consistent reads that it has served by a voucher.
    pub async fn vouched_reads(&self) -> u64 {
        let metrics = self.running.as_ref().unwrap().metrics();
        metrics().await.vouched_reads
    }

    /// Lets a router call this node directly.
    pub fn share_process_with(&self, router: &mut Options) {
        router.local_nodes = self.options.local_nodes.clone();
    }

    /// Gives a node without replicas another state store.
    #[cfg(feature = "mutants")]
    pub async fn restart_on(&mut self, store: Arc<dyn StateStore>) {
        self.stop().await;
        let disk = self.options.storage.disk();
        self.options.storage = Arc::new(InMemory { disk, store });
        self.restart().await;
    }

    pub async fn stop(&mut self) {
        self.running.take().unwrap().shutdown().await;
    }
}

/// A router, with clients for its services.
pub struct Client {
    pub router: RouterService,
    pub transport: Transport,
    pub origin: Uri,
    /// For calls that name none.
    pub deadline: Duration,
}

/// Unlike tonic's `Channel`, it has no timer that can be faster than the router's answer on a busy
/// machine.
type Transport = legacy::Client<legacy::connect::HttpConnector, tonic::body::Body>;

impl Client {
    pub async fn start(options: Options) -> Self {
        let router = router::start(options).await.unwrap();
        router.ready().await.unwrap();
        let origin: Uri = format!("http://{}", router.address()).parse().unwrap();
        let mut connector = legacy::connect::HttpConnector::new();
        connector.set_nodelay(true);
        let transport = legacy::Builder::new(TokioExecutor::new())
            .http2_only(true)
            .build(connector);
        Self {
            router,
            transport,
            origin,
            deadline: Duration::from_secs(20),
        }
    }

    pub fn key_value(&self) -> KeyValueClient<Transport> {
        KeyValueClient::with_origin(self.transport.clone(), self.origin.clone())
    }

    pub fn tables(&self) -> TablesClient<Transport> {
        TablesClient::with_origin(self.transport.clone(), self.origin.clone())
    }

    pub fn operator(&self) -> ClusterClient<Transport> {
        ClusterClient::with_origin(self.transport.clone(), self.origin.clone())
    }

    pub async fn status(&self) -> Result<v1::StatusResponse, Status> {
        let request = within(self.deadline, v1::StatusRequest {});
        self.operator()
            .status(request)
            .await
            .map(Response::into_inner)
    }

    pub async fn create(&self, name: &str, shards: u32) -> Result<TableDescription, Status> {
        self.create_with(name, shards, 3, self.deadline).await
    }

    pub async fn create_with(
        &self,
        name: &str,
        shards: u32,
        replicas: u32,
        deadline: Duration,
    ) -> Result<TableDescription, Status> {
        let request = v1::CreateTableRequest {
            name: name.to_owned(),
            shards,
            replicas,
            ..v1::CreateTableRequest::default()
        };
        let answer = self.tables().create_table(within(deadline, request)).await;
        answer.map(Response::into_inner)
    }

    /// Splits a shard as soon as all its replicas are healthy.
    pub async fn split(&self, table: &str, shard: u32, at: u64) {
        eventually("the shard splits", async || {
            let (table, at) = (table.to_owned(), Some(at));
            let request = within(self.deadline, v1::SplitShardRequest { table, shard, at });
            self.operator().split_shard(request).await.is_ok()
        })
        .await;
    }

    pub async fn drop_table(&self, name: &str) -> Result<(), Status> {
        self.drop_table_within(name, self.deadline).await
    }

    pub async fn drop_table_within(&self, name: &str, deadline: Duration) -> Result<(), Status> {
        let name = name.to_owned();
        let request = within(deadline, v1::DeleteTableRequest { name });
        self.tables().delete_table(request).await.map(drop)
    }

    pub async fn describe(&self, name: &str, verify: bool) -> Result<TableDescription, Status> {
        let name = name.to_owned();
        let request = within(self.deadline, v1::DescribeTableRequest { name, verify });
        let answer = self.tables().describe_table(request).await;
        answer.map(Response::into_inner)
    }

    pub async fn list(&self, after: &str, limit: u32) -> Result<v1::ListTablesResponse, Status> {
        let after = after.to_owned();
        let request = within(self.deadline, v1::ListTablesRequest { after, limit });
        let answer = self.tables().list_tables(request).await;
        answer.map(Response::into_inner)
    }

    pub async fn put(&self, table: &str, key: &str, value: &str) -> Result<u64, Status> {
        self.put_within(table, key, value, self.deadline).await
    }

    pub async fn put_within(
        &self,
        table: &str,
        key: &str,
        value: &str,
        deadline: Duration,
    ) -> Result<u64, Status> {
        let request = v1::PutRequest {
            table: table.to_owned(),
            key: key.to_owned().into(),
            value: value.to_owned().into(),
            request_id: None,
            expires: 0,
            condition: None,
        };
        let put = async || {
            let request = within(deadline, request.clone());
            self.key_value().put(request).await
        };
        let answer = answered(put).await;
        answer.map(|answer| answer.into_inner().version)
    }

    pub async fn get(&self, table: &str, key: &str) -> Result<Option<String>, Status> {
        self.get_with(table, key, true, self.deadline).await
    }

    pub async fn get_eventual(&self, table: &str, key: &str) -> Result<Option<String>, Status> {
        self.get_with(table, key, false, self.deadline).await
    }

    pub async fn get_with(
        &self,
        table: &str,
        key: &str,
        consistent: bool,
        deadline: Duration,
    ) -> Result<Option<String>, Status> {
        let request = v1::GetRequest {
            table: table.to_owned(),
            key: key.to_owned().into(),
            consistent,
        };
        let get = async || {
            let request = within(deadline, request.clone());
            self.key_value().get(request).await
        };
        let answer = answered(get).await?.into_inner();
        let value = String::from_utf8(answer.value.to_vec()).unwrap();
        Ok(answer.found.then_some(value))
    }

    pub async fn delete(&self, table: &str, key: &str) -> Result<(), Status> {
        let request = v1::DeleteRequest {
            table: table.to_owned(),
            key: key.to_owned().into(),
            request_id: None,
            condition: None,
        };
        self.key_value()
            .delete(within(self.deadline, request))
            .await
            .map(drop)
    }
}
