//! The Mini-DynamoDB cluster: one ZooKeeper server, three data nodes and a router. It has one table
//! with 12 shards and three replicas of each.
//!
//! The embedded store is not used, because only with ZooKeeper are the data nodes and the router
//! separate processes, as in production. One ZooKeeper server is enough: operations on single keys
//! don't use it, and its CPU time for transactions is reported separately.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use client::{Client, Consistency, Options};
use load::Table;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use super::make_directory;
use crate::Failure;
use crate::http::Endpoint;
use crate::server::{Server, free_port};

/// The number of shards of the table.
pub(crate) const SHARDS: u32 = 12;
/// The number of replicas of each shard.
pub(crate) const REPLICAS: u32 = 3;
pub(super) const NODES: usize = 3;
/// The paths of the class files in Debian's package `libzookeeper-java`.
const JARS: [&str; 2] = [
    "/usr/share/java/zookeeper.jar",
    "/usr/share/java/slf4j-simple.jar",
];

/// The parameters for starting processes.
struct Launch {
    program: PathBuf,
    directory: PathBuf,
    /// ZooKeeper's connect string.
    hosts: String,
    flags: Flags,
}

/// Further arguments for the processes.
#[derive(Default)]
pub(crate) struct Flags {
    pub(crate) datanode: &'static [&'static str],
    pub(crate) router: &'static [&'static str],
}

impl Launch {
    fn role(&self, name: &str, role: &str) -> Command {
        let mut command = Command::new(&self.program);
        command.args([role, "--zookeeper", &self.hosts, "--log-level", "warn"]);
        command.args(["--listen", "127.0.0.1:0", "--admin-listen", "127.0.0.1:0"]);
        match role {
            "datanode" => command
                .args(self.flags.datanode)
                .arg("--data-dir")
                .arg(self.directory.join(name)),
            _ => command
                .args(self.flags.router)
                .args(["--dynamodb-listen", "127.0.0.1:0"]),
        };
        command
    }

    fn node(&self, index: usize) -> Result<Server, Failure> {
        let name = format!("datanode-{}", index + 1);
        Server::start(&name, self.role(&name, "datanode"), &self.directory)
    }
}

pub(crate) struct Ours {
    launch: Launch,
    zookeeper: Server,
    nodes: Vec<Server>,
    router: Server,
    /// The router's address for DynamoDB's protocol.
    dynamodb: Endpoint,
    /// One client per connection.
    clients: Vec<Client>,
    /// The same, with one gRPC call per operation.
    callers: Vec<Client>,
}

impl Ours {
    pub(crate) const TABLE: &str = "compare";

    pub(crate) async fn start(
        program: &Path,
        directory: &Path,
        connections: usize,
        flags: Flags,
    ) -> Result<Self, Failure> {
        let (zookeeper, hosts) = start_zookeeper(directory).await?;
        let launch = Launch {
            program: program.to_owned(),
            directory: directory.to_owned(),
            hosts,
            flags,
        };
        let nodes = (0..NODES).map(|index| launch.node(index));
        let mut nodes = nodes.collect::<Result<Vec<_>, _>>()?;
        let mut router = Server::start("router", launch.role("router", "router"), directory)?;
        for node in &mut nodes {
            node.address().await?;
        }
        let address = router.address().await?;
        let dynamodb = Endpoint::plain(&router.nth_address(1).await?);
        let clients = connect(&address, connections, true)?;
        let callers = connect(&address, connections, false)?;
        create_table(&clients[0]).await?;
        Ok(Self {
            launch,
            zookeeper,
            nodes,
            router,
            dynamodb,
            clients,
            callers,
        })
    }

    /// The address for DynamoDB's protocol.
    pub(crate) fn dynamodb(&self) -> &Endpoint {
        &self.dynamodb
    }

    pub(crate) fn client(&self) -> &Client {
        &self.clients[0]
    }

    /// Sends `SIGKILL` to a node. Its data is kept.
    pub(crate) fn kill_node(&mut self, index: usize) {
        self.nodes[index].kill();
    }

    /// Whether a node's process is still running.
    pub(crate) fn node_runs(&mut self, index: usize) -> bool {
        self.nodes[index].check().is_ok()
    }

    /// Starts a killed node, and returns when it reports that it is ready.
    pub(crate) async fn start_node(&mut self, index: usize) -> Result<(), Failure> {
        self.nodes[index] = self.launch.node(index)?;
        self.nodes[index].address().await.map(|_| ())
    }

    /// Starts one more node, with an empty directory.
    pub(crate) async fn add_node(&mut self) -> Result<(), Failure> {
        let mut node = self.launch.node(self.nodes.len())?;
        node.address().await?;
        self.nodes.push(node);
        Ok(())
    }

    /// Kills the first node for good. Its files stay, because removing them would keep the disk of
    /// the other nodes busy.
    pub(crate) fn destroy_first_node(&mut self) {
        self.nodes.remove(0);
    }

    /// Waits until every shard has all of its replicas.
    pub(crate) async fn until_whole(&mut self) -> Result<(), Failure> {
        let client = self.client().clone();
        let whole = async || {
            let table = client.describe_table(Self::TABLE).await.ok()?;
            (table.under_replicated_shards == 0).then_some(())
        };
        self.router.until(whole).await
    }

    /// The table as a load target, once per connection.
    pub(crate) fn tables(&self, consistency: Consistency) -> Vec<Table> {
        tables(&self.clients, consistency)
    }

    /// The same, with one gRPC call per operation.
    pub(crate) fn tables_by_calls(&self, consistency: Consistency) -> Vec<Table> {
        tables(&self.callers, consistency)
    }

    /// The ids of all processes. ZooKeeper's id is the last one; the CPU time of the others counts
    /// for the operations.
    pub(crate) fn pids(&self) -> Vec<u32> {
        let servers = std::iter::once(&self.router).chain(&self.nodes);
        let servers = servers.chain(std::iter::once(&self.zookeeper));
        servers.map(Server::pid).collect()
    }

    pub(crate) fn router_pid(&self) -> u32 {
        self.router.pid()
    }

    pub(crate) fn node_pids(&self) -> Vec<u32> {
        self.nodes.iter().map(Server::pid).collect()
    }

    pub(crate) fn check(&mut self) -> Result<(), Failure> {
        self.zookeeper.check()?;
        self.router.check()?;
        self.nodes.iter_mut().try_for_each(Server::check)
    }
}

fn connect(address: &str, connections: usize, streams: bool) -> Result<Vec<Client>, Failure> {
    let options = Options {
        streams,
        ..Options::default()
    };
    let clients = (0..connections).map(|_| Client::with_options([address], &options));
    clients
        .collect::<Result<Vec<_>, _>>()
        .map_err(Failure::to("use the router"))
}

fn tables(clients: &[Client], consistency: Consistency) -> Vec<Table> {
    let table = |client: &Client| Table {
        client: client.clone(),
        name: Ours::TABLE.to_owned(),
        consistency,
    };
    clients.iter().map(table).collect()
}

async fn create_table(client: &Client) -> Result<(), Failure> {
    client
        .create_table(Ours::TABLE, SHARDS, REPLICAS)
        .await
        .map_err(Failure::to("create the table"))?;
    Ok(())
}

/// Starts ZooKeeper with default settings. Returns its connect string, with a path for this
/// cluster.
pub(super) async fn start_zookeeper(directory: &Path) -> Result<(Server, String), Failure> {
    if let Some(missing) = JARS.iter().find(|jar| !Path::new(jar).exists()) {
        return Err(Failure::new(format!(
            "{missing} is missing: install Debian's packages libzookeeper-java and default-jre-headless"
        )));
    }
    let data = make_directory(directory, "zookeeper")?;
    let port = free_port()?;
    let configuration = directory.join("zoo.cfg");
    let lines = format!(
        "dataDir={}\nclientPort={port}\nclientPortAddress=127.0.0.1\nmaxClientCnxns=0\n\
         admin.enableServer=false\n4lw.commands.whitelist=srvr\n",
        data.display()
    );
    std::fs::write(&configuration, lines).map_err(Failure::to("configure ZooKeeper"))?;
    let mut command = Command::new("java");
    command.args(["-Xmx256m", "-cp", &JARS.join(":")]);
    command.arg("org.apache.zookeeper.server.quorum.QuorumPeerMain");
    command.arg(configuration);
    let mut server = Server::start("zookeeper", command, directory)?;
    server
        .until(async || zookeeper_serves(port).await.then_some(()))
        .await?;
    Ok((server, format!("127.0.0.1:{port}/compare")))
}

async fn zookeeper_serves(port: u16) -> bool {
    let ask = async {
        let mut stream = TcpStream::connect(("127.0.0.1", port)).await?;
        stream.write_all(b"srvr").await?;
        let mut answer = String::new();
        stream.read_to_string(&mut answer).await?;
        Ok::<_, std::io::Error>(answer)
    };
    let answer = tokio::time::timeout(Duration::from_secs(1), ask).await;
    matches!(answer, Ok(Ok(answer)) if answer.contains("Mode: "))
}
