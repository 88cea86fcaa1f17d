//! `minidynamo server`: a data node and a router in one process.
//!
//! To the rest of the cluster they are two processes, each with its port and its ZooKeeper session.
//! The router calls its own data node directly.

use std::net::SocketAddr;
use std::sync::Arc;

use datanode::DataNodeService;
use router::RouterService;

use super::exposure::{self, Listener};
use super::health::Probe;
use super::metrics::Sources;
use super::process::{self, Role};
use super::router::Router;
use super::security::Security;
use super::zookeeper::{Sessions, check_reachable};
use super::{datanode as node_role, router as router_role};
use crate::config;
use crate::config::defaults::{ROUTER_ADMIN_LISTEN, ROUTER_LISTEN};
use crate::config::file::File;
use crate::config::findings::Findings;
use crate::config::server::Args;
use crate::failure::Failure;

/// Runs a server until a signal or a fatal error.
pub fn run(args: &Args, findings: &mut Findings) -> Result<(), Failure> {
    let file = File::load(args.common.config.as_deref(), File::defaults(), findings)?;
    let settings = config::over(&args.settings, &file.server)?;
    let security = args.common.security(&args.security, &file.security)?;
    let mut dynamodb = config::over(&args.dynamodb, &file.dynamodb)?;
    let backup = config::over(&args.backup, &file.backup)?;
    let triggers = config::over(&args.triggers, &file.triggers)?;
    let zookeeper = config::over(&args.zookeeper, &file.zookeeper)?;
    let raft = config::over(&args.raft, &file.raft)?;
    let log = config::over(&args.log, &file.log)?;
    if args.common.print_config {
        findings.check()?;
        return config::print_sections(&[
            config::section("server", &settings)?,
            config::section("security", &security)?,
            config::section("dynamodb", &dynamodb)?,
            config::section("backup", &backup)?,
            triggers.print(&file.functions)?,
            config::section("zookeeper", &zookeeper)?,
            config::section("raft", &raft)?,
            config::section("log", &log)?,
        ]);
    }
    let hosts = config::required(settings.zookeeper.clone(), "server", "zookeeper")?;
    let data_dir = config::required(settings.data_dir.clone(), "server", "data-dir")?;
    let exit_when_stuck = settings.exit_when_stuck.unwrap_or_default();
    let stop_wait = settings.stop_wait;
    let admin_listen = settings.admin_listen.unwrap_or(ROUTER_ADMIN_LISTEN);
    let security = Arc::new(Security::new(&security, &dynamodb, &backup, findings));
    let sessions = Sessions::new(
        &hosts,
        settings.session_timeout,
        &zookeeper,
        &security,
        findings,
    )?;
    let (node, router) = settings.parts(&mut dynamodb)?;
    let mut node = node_role::options(node, data_dir, &raft, &sessions, &security, findings);
    node.new_chroot = args.once.new_chroot;
    node.moved = args.once.moved_data_dir;
    let mut router =
        router_role::options(router, &dynamodb, &backup, &sessions, &security, findings);
    router.functions = findings.note(triggers.open(file.functions)).flatten();
    router.local_nodes = node.local_nodes.clone();
    router.also_listen = for_own_commands(router.listen);
    let mut listeners = Listener::of_router(&router);
    listeners.push(Listener::DataNode(node.listen));
    findings.note(exposure::check(&listeners, &security));
    let doubts = process::accept(&log, findings)?;
    if args.common.check_config {
        return process::end_check(&doubts);
    }
    sessions.monitor_servers()?;
    process::run(
        &log,
        doubts,
        admin_listen,
        exit_when_stuck,
        stop_wait,
        &security,
        async {
            // The router comes first, so that a port conflict is found before any data is touched.
            let service = router_role::start(router, "--grpc-port").await?;
            let advertised = node.advertise.clone();
            let node = node_role::start(node, "--datanode-port").await?;
            let advertised = advertised.unwrap_or_else(|| node.address().to_string());
            check_reachable("SERVER", advertised, &hosts, "--address IP");
            let security = Arc::clone(&security);
            let router = Router {
                service,
                sessions,
                security,
            };
            Ok(Server { router, node })
        },
    )
}

/// The address on loopback at which client commands look for their machine's server, unless it
/// listens there anyway. Servers on several addresses of loopback must not take each other's.
fn for_own_commands(listen: SocketAddr) -> Option<SocketAddr> {
    let is_covered = listen.ip().is_loopback() || listen.ip().is_unspecified();
    (!is_covered && listen.port() != 0).then(|| SocketAddr::new(ROUTER_LISTEN.ip(), listen.port()))
}

struct Server {
    router: Router,
    node: DataNodeService,
}

impl Role for Server {
    async fn ready(&self) -> Result<(), String> {
        tokio::select! {
            ready = async { tokio::try_join!(self.node.ready(), self.router.ready()) } => ready.map(drop),
            reason = self.failed() => Err(reason),
        }
    }

    async fn failed(&self) -> String {
        tokio::select! {
            reason = self.node.failed() => reason,
            reason = self.router.failed() => reason,
        }
    }

    fn ready_line(&self) -> String {
        self.router.ready_line()
    }

    fn router(&self) -> Option<&RouterService> {
        self.router.router()
    }

    fn node(&self) -> Option<&DataNodeService> {
        Some(&self.node)
    }

    fn probes(&self) -> Vec<(String, Probe)> {
        let mut probes = self.router.probes();
        probes.push(("datanode".to_owned(), node_role::probe(&self.node)));
        probes
    }

    fn metrics(&self) -> Sources {
        let mut sources = self.router.metrics();
        sources
            .parts
            .push(("datanode".to_owned(), (&self.node).into()));
        sources
    }

    async fn shutdown(self) {
        // The router's requests in flight may need the node.
        self.router.shutdown().await;
        self.node.shutdown().await;
    }
}
