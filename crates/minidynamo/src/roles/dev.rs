//! `minidynamo dev`: a complete cluster in one process.
//!
//! It runs the same routers and data nodes as a real cluster. They call each other directly.
//! Otherwise only the coordination store is different, unless `--zookeeper` is given.
//! [`local`](super::local) runs the same code with another plan.
//!
//! | in the data directory | |
//! |---|---|
//! | `backups` | the backup store, unless `--backup-store` is given. The first backup creates it |
//! | `coordination` | the embedded coordination store. A temporary cluster has it in memory |
//! | `node-1`, `node-2`, … | the data nodes |

use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use ::backup::{MemoryStore, Store};
use client::Client;
use coordination::Connect;
use coordination::embedded::Embedded;
use datanode::{DataNodeService, LocalNodes, MemoryStorage, RealStorage, Storage as _};
use environment::join_all;
use futures::future::{select_all, try_join_all};
use router::{ControlSettings, Controls, RouterService};
use tls::Admits;

use super::directory::{self, Directory};
use super::exposure;
use super::greeting::Greeting;
use super::health::{Health, Probe};
use super::metrics::Sources;
use super::plan::{Data, Plan};
use super::ports;
use super::process::{self, Role};
use super::replay;
use super::security::Security;
use super::takeover::Takeover;
use super::zookeeper::Sessions;
use super::{datanode as node_role, router as router_role};
use crate::commands::import::Seed;
use crate::config::defaults::{DYNAMODB_LISTEN, FREE_PORT, ROUTER_ADMIN_LISTEN};
use crate::config::dev::Args;
use crate::config::file::File;
use crate::config::findings::Findings;
use crate::config::stuck::ExitWhenStuck;
use crate::config::{self, log};
use crate::failure::Failure;

/// Interval between checks whether the routers know all data nodes.
const POLL: Duration = Duration::from_millis(2);
/// How long to wait for the leaders' elections after a start with existing data. The limit is
/// necessary because a shard may have lost its nodes.
const ELECTIONS: Duration = Duration::from_secs(5);

/// Testcontainers for Rust waits for the words before the colon, on standard output.
const START_OF_JAR: &str =
    "Initializing DynamoDB Local with the following configuration: Mini-DynamoDB";

/// The filter for the log level `warn`. After a restart, the nodes have new ports, and look for
/// each other at the old ones first. That needs no warning.
const WARNINGS: &str = "warn,rpc::connection=error";

/// Runs the cluster until a signal ends it.
pub fn run(args: &Args, findings: &mut Findings) -> Result<(), Failure> {
    let mut load = |defaults| File::load(args.common.config.as_deref(), defaults, findings);
    let mut file = load(File::defaults_of_dev())?;
    if args.settings.port.or(file.dev.port).is_some() {
        let mut defaults = File::defaults_of_dev();
        (defaults.dev.listen, defaults.dev.admin_listen) = (Some(FREE_PORT), Some(FREE_PORT));
        file = load(defaults)?;
    }
    let settings = config::over(&args.settings, &file.dev)?;
    let dynamodb = config::over(&args.dynamodb, &file.dynamodb)?;
    let backup = config::over(&args.backup, &file.backup)?;
    let triggers = config::over(&args.triggers, &file.triggers)?;
    let zookeeper = config::over(&args.zookeeper, &file.zookeeper)?;
    let raft = config::over(&args.raft, &file.raft)?;
    let log = config::over(&args.log, &file.log)?;
    let security = args.common.security(&args.security, &file.security)?;
    if args.common.print_config {
        findings.check()?;
        return config::print_sections(&[
            config::section("dev", &settings)?,
            config::section("security", &security)?,
            config::section("dynamodb", &dynamodb)?,
            config::section("backup", &backup)?,
            triggers.print(&file.functions)?,
            config::section("zookeeper", &zookeeper)?,
            config::section("raft", &raft)?,
            config::section("log", &log)?,
        ]);
    }
    let security = Security::new(&security, &dynamodb, &backup, findings);
    let plan = Plan::of(&settings, &dynamodb, &zookeeper, &raft, security, findings)?;
    findings.note(exposure::check(&plan.listeners(), &plan.security));
    let functions = triggers.open_for_development(
        file.functions,
        &plan.seed,
        &plan.parameters,
        plan.zookeeper.is_some(),
    );
    let plan = Plan {
        skips_invalid_items: args.skip_invalid_items,
        interrupted_seed: args.interrupted_seed,
        controls: findings.note(controls(args, &plan)).flatten(),
        stores: findings.note(backup.open()).unwrap_or_default(),
        functions: findings.note(functions).flatten(),
        ..plan
    };
    let admin_listen = settings.admin_listen.unwrap_or(ROUTER_ADMIN_LISTEN);
    findings.note(config::mount::check(
        settings.data_mount.as_deref(),
        settings.data_dir.as_deref(),
    ));
    let doubts = process::accept(&log, findings)?;
    if args.common.check_config {
        return process::end_check(&doubts);
    }
    check_ports(&plan, admin_listen, settings.port)?;
    serve(plan, None, log, doubts, admin_listen)
}

fn controls(args: &Args, plan: &Plan) -> Result<Option<ControlSettings>, Failure> {
    let mistake = match (args.tests.controls, args.tests.dependent()) {
        (false, None) => return Ok(None),
        (false, Some(flag)) => format!("{flag} is for tests: add --controls"),
        (true, _) if plan.zookeeper.is_some() => {
            "--controls can't be used with --zookeeper, because a reset would empty that whole \
             cluster: leave out one of them"
                .to_owned()
        }
        (true, _) if plan.dynamodb.is_none() => {
            "--controls needs DynamoDB's port: leave out --dynamodb-listen off".to_owned()
        }
        (true, _) => {
            return Ok(Some(args.tests.settings(
                true,
                &plan.seed,
                &plan.parameters,
            )));
        }
    };
    Err(Failure::usage(mistake))
}

/// Runs the cluster of a plan until a signal ends it.
pub(super) fn serve(
    plan: Plan,
    takeover: Option<Takeover>,
    mut log: log::Settings,
    doubts: Vec<String>,
    admin_listen: SocketAddr,
) -> Result<(), Failure> {
    if log.level.as_deref().is_none_or(|level| level == "warn") {
        log.level = Some(WARNINGS.to_owned());
    }
    let security = Arc::clone(&plan.security);
    let start = async {
        if let Some(takeover) = takeover {
            Box::pin(takeover.run(&plan)).await?;
        }
        Dev::start(plan).await
    };
    process::run(
        &log,
        doubts,
        admin_listen,
        ExitWhenStuck::NEVER,
        None,
        &security,
        start,
    )
}

/// Starts the cluster of a plan, does some work on it, and shuts it down.
pub(super) async fn work_on<T>(
    plan: Plan,
    work: impl AsyncFnOnce(&Client) -> Result<T, Failure>,
) -> Result<T, Failure> {
    let cluster = Dev::start(plan).await?;
    let worked = async {
        cluster.ready().await.map_err(Failure::new)?;
        work(&cluster.importing_client()?).await
    };
    let result = tokio::select! {
        result = worked => result,
        reason = cluster.failed() => Err(Failure::new(reason)),
    };
    cluster.shutdown().await;
    result
}

/// If another `dev` is running or a port is in use, returns an error that says what to do.
fn check_ports(plan: &Plan, admin_listen: SocketAddr, port: Option<u16>) -> Result<(), Failure> {
    let dynamodb = plan
        .dynamodb
        .as_ref()
        .map_or(DYNAMODB_LISTEN, |it| it.listen);
    let needed = [plan.listen, admin_listen]
        .into_iter()
        .chain(port.map(|_| dynamodb));
    let Some(taken) = ports::taken(&needed.collect::<Vec<_>>(), admin_listen) else {
        return Ok(());
    };
    let who = user_of(taken.address, plan.listen, taken.is_minidynamo);
    let free = ports::free_from(dynamodb);
    Err(Failure::new(format!(
        "{who}. This starts a cluster beside it: minidynamo dev --port {free}"
    )))
}

/// Says who uses an address.
fn user_of(taken: SocketAddr, listen: SocketAddr, is_minidynamo: bool) -> String {
    if !is_minidynamo {
        format!("another program uses {taken}")
    } else if taken == listen {
        format!("minidynamo is already running on this machine (http://{listen})")
    } else {
        // It has another address for clients, which is not known here.
        format!("minidynamo is already running on this machine and uses {taken}")
    }
}

struct Dev {
    // Fields are dropped in this order: the directory must be last.
    routers: Vec<RouterService>,
    nodes: Vec<DataNodeService>,
    /// `None` with the embedded store.
    sessions: Option<Arc<Sessions>>,
    security: Arc<Security>,
    coordination: Arc<dyn Connect>,
    seed: Seed,
    replaces_jar: bool,
    controls: Option<Arc<Controls>>,
    /// The logs are applied, and the seed is imported.
    has_data: Arc<AtomicBool>,
    /// `None` if the data is in memory.
    directory: Option<Directory>,
}

impl Dev {
    async fn start(plan: Plan) -> Result<Self, Failure> {
        let directory = match &plan.data {
            Data::Directory { path, flag } => Some(Directory::given(path.clone(), flag)?),
            Data::Temporary => Some(Directory::temporary(&std::env::temp_dir())?),
            Data::Memory => None,
        };
        let path = directory.as_ref().map(Directory::path);
        let missing = directory.as_ref().map_or(0, |it| it.left_out(plan.nodes));
        if missing > 0 {
            tracing::warn!(
                "{missing} data nodes of earlier runs are not started: shards that need them can't serve; \
                 see --nodes"
            );
        }
        let coordination: Arc<dyn Connect> = match (&plan.zookeeper, &plan.data) {
            (Some(sessions), _) => sessions.clone(),
            (None, Data::Directory { path, flag }) => embedded(path, flag).await?,
            (None, Data::Temporary | Data::Memory) => {
                Arc::new(Embedded::in_memory().map_err(|error| Failure::new(error.to_string()))?)
            }
        };
        let mut stores = plan.stores.clone();
        stores
            .backups
            .get_or_insert_with(|| default_backup_store(path));
        crate::config::controls::warn_of_variables(plan.controls.as_ref());
        let controls = plan.controls.clone().map(Controls::new);
        // Start the routers first, so that a port conflict is found before any data is touched.
        let (mut routers, local_nodes) = (Vec::new(), LocalNodes::default());
        let mut dynamodb = plan.dynamodb.clone();
        if let Some(dynamodb) = &mut dynamodb {
            // Test runners take the first answer for the sign that they can create tables.
            dynamodb.opens_later = plan.zookeeper.is_none() || !plan.seed.is_empty();
            dynamodb.serves_localhost = true;
        }
        for address in plan.router_addresses() {
            let mut options = router::Options::new(Arc::clone(&coordination), address);
            options.dynamodb.clone_from(&dynamodb);
            // Like the gRPC ports, those of further routers are free ones.
            if let Some(dynamodb) = &mut dynamodb {
                dynamodb.listen.set_port(0);
            }
            stores.clone().give_to(&mut options)?;
            options.functions.clone_from(&plan.functions);
            plan.security.give_to(&mut options);
            options.local_nodes = local_nodes.clone();
            options.level = plan.level;
            options.allow_single_replica = plan.nodes == 1;
            if plan.zookeeper.is_none() {
                // At the first start, a router tries again until a node has created the cluster.
                options.timing.coordination_backoff.0 = POLL;
            }
            options.fresh_index_reads = plan.fresh_index_reads;
            options.stream_shard_age = plan.stream_shard_age;
            options.recent_writes = plan.recent_writes.unwrap_or(options.recent_writes);
            options.split_bytes = plan.split_bytes;
            options.split_by_load = plan.split_by_load;
            options.slow_log = plan.slow_requests.map(router::SlowLog::new);
            routers.push(router_role::start_under(controls.clone(), options, "--listen").await?);
        }
        let nodes = (1..=plan.nodes).map(|number| {
            let mut options = datanode::Options::new(
                Arc::clone(&coordination),
                directory::node(path.unwrap_or("/".as_ref()), number),
                SocketAddr::new(plan.listen.ip(), 0),
            );
            options.storage = match path {
                Some(_) => Arc::clone(&plan.storage),
                None => Arc::new(MemoryStorage::default()),
            };
            options.environment.network = plan.security.network(Admits::Members);
            options.local_nodes = local_nodes.clone();
            options.level = plan.level;
            options.tuning = plan.tuning.clone();
            // Data in memory would not survive the exit.
            options.tuning.fails_when_hung = path.is_some();
            options.tuning.hooks = controls.as_ref().map(|it| it.node_hooks());
            options.log.segment_bytes = plan.segment_bytes;
            options.min_free_bytes = plan.min_free_bytes;
            options.most_default_free_bytes = plan.most_default_free_bytes;
            options.shares_disk = true;
            // A copy of the directory of `dev` contains all nodes, so it is consistent.
            (options.moved, options.new_chroot) = (true, true);
            node_role::start(options, "--listen")
        });
        let nodes = try_join_all(nodes).await?;
        let seed = Seed {
            paths: plan.seed,
            parameters: plan.parameters,
            skips_invalid_items: plan.skips_invalid_items,
            if_interrupted: plan.interrupted_seed,
        };
        Ok(Self {
            nodes,
            routers,
            security: plan.security,
            sessions: plan.zookeeper,
            coordination,
            seed,
            replaces_jar: plan.replaces_jar,
            controls,
            has_data: Arc::default(),
            directory,
        })
    }

    /// Waits until every router knows that all nodes are alive. Otherwise the first `create-table`
    /// could fail.
    async fn acquainted(&self) -> Result<(), String> {
        let ids: Vec<_> = self
            .nodes
            .iter()
            .map(|node| node.node_id().to_string())
            .collect();
        let begun = Instant::now();
        for router in &self.routers {
            let client = self
                .client(router, &client::Options::default())
                .map_err(|it| it.message)?;
            loop {
                let may_elect = begun.elapsed() < ELECTIONS;
                let known = client.status().await.is_ok_and(|status| {
                    let live = |id: &String| {
                        let mut nodes = status.nodes.iter();
                        nodes.any(|node| node.id == *id && node.live && node.reachable)
                    };
                    ids.iter().all(live) && (status.problems.is_empty() || !may_elect)
                });
                if known {
                    break;
                }
                tokio::time::sleep(POLL).await;
            }
        }
        Ok(())
    }

    async fn import_seed(&self) -> Result<(), Failure> {
        let client = self.importing_client()?;
        self.seed.run(&client, &*self.coordination).await
    }

    /// It waits long, because a busy machine must not fail the start.
    fn importing_client(&self) -> Result<Client, Failure> {
        let defaults = client::Options::default();
        let options = client::Options {
            data_timeout: defaults.admin_timeout,
            ..defaults
        };
        let router = self.routers.first();
        self.client(
            router.ok_or_else(|| Failure::new("there is no router"))?,
            &options,
        )
    }

    /// Keeps `/health/ready` from succeeding before the data is there.
    fn data_probe(&self) -> (String, Probe) {
        let (name, lack) = if self.seed.paths.is_empty() {
            ("data", "not loaded yet")
        } else {
            ("seed", "not imported yet")
        };
        let has_data = Arc::clone(&self.has_data);
        let probe: Probe = Box::new(move || {
            let ready = has_data.load(Ordering::Relaxed);
            let reason = if ready { "" } else { lack }.to_owned();
            Health { ready, reason }
        });
        (name.to_owned(), probe)
    }

    /// See [`Sessions::refused`].
    async fn refused(&self) -> String {
        match &self.sessions {
            Some(sessions) => sessions.refused().await,
            None => std::future::pending().await,
        }
    }

    fn client(&self, router: &RouterService, options: &client::Options) -> Result<Client, Failure> {
        let (address, security) = (router.address().to_string(), self.security.of_own_client()?);
        Ok(Client::with_security([address], options, &security)?)
    }
}

fn default_backup_store(directory: Option<&Path>) -> Arc<dyn Store> {
    if let Some(directory) = directory {
        return objects::directory_on_demand(directory.join("backups"));
    }
    Arc::new(MemoryStore::new(crate::moment::now))
}

/// Opens the embedded coordination store in a data directory.
async fn embedded(data: &Path, flag: &str) -> Result<Arc<dyn Connect>, Failure> {
    let path = data.join(directory::COORDINATION);
    let shown = path.display();
    let owned = path.clone();
    let open = move || {
        // If the directory can't be made, the store reports that.
        let _ = RealStorage.disk().create_own_dir(&owned);
        Embedded::open(owned)
    };
    let opened = tokio::task::spawn_blocking(open).await;
    match opened {
        Ok(Ok(store)) => Ok(Arc::new(store)),
        Ok(Err(error)) => {
            // Another user may have created the inner directory.
            let cause = directory::unfit(data, flag).or_else(|| directory::unfit(&path, flag));
            Err(cause.unwrap_or_else(|| {
                Failure::new(format!(
                    "can't open {shown}: {error}; repair it, or choose another {flag}"
                ))
            }))
        }
        Err(error) => Err(Failure::new(format!("can't open {shown}: {error}"))),
    }
}

impl Role for Dev {
    const ENDS_WITH_TERMINAL: bool = true;

    async fn ready(&self) -> Result<(), String> {
        let nodes = try_join_all(self.nodes.iter().map(DataNodeService::ready));
        let routers = try_join_all(self.routers.iter().map(RouterService::ready));
        let started = async {
            nodes.await?;
            routers.await.map_err(|error| error.to_string())
        };
        tokio::select! {
            biased;
            started = started => drop(started?),
            reason = self.failed() => return Err(reason),
        }
        tokio::select! {
            acquainted = self.acquainted() => acquainted?,
            reason = self.failed() => return Err(reason),
        }
        tokio::select! {
            () = replay::finished(&self.nodes) => {}
            reason = self.failed() => return Err(reason),
        }
        tokio::select! {
            seeded = self.import_seed() => seeded.map_err(|it| format!("--seed: {}", it.message))?,
            reason = self.failed() => return Err(reason),
        }
        if let Some(controls) = &self.controls {
            controls.remember_start().await;
        }
        self.has_data.store(true, Ordering::Relaxed);
        self.routers.iter().for_each(RouterService::open_dynamodb);
        Ok(())
    }

    async fn failed(&self) -> String {
        let nodes = self.nodes.iter().zip(1..).map(|(node, number)| {
            let failed = async move { format!("data node {number}: {}", node.failed().await) };
            Box::pin(failed)
        });
        let routers = self.routers.iter().zip(1..).map(|(router, number)| {
            let failed = async move { format!("router {number}: {}", router.failed().await) };
            Box::pin(failed)
        });
        tokio::select! {
            (reason, ..) = select_all(nodes) => reason,
            (reason, ..) = select_all(routers) => reason,
            reason = self.refused() => reason,
        }
    }

    fn ready_line(&self) -> String {
        let line = router_role::ready_line(&self.routers, &self.security);
        if self.replaces_jar {
            return format!("{line}\n{START_OF_JAR}");
        }
        line
    }

    fn router(&self) -> Option<&RouterService> {
        self.routers.first()
    }

    fn is_in_memory(&self) -> bool {
        self.directory.is_none()
    }

    fn hint(&self, console: &str) -> String {
        let greeting = self.routers.first().map(|router| Greeting {
            nodes: self.nodes.len(),
            directory: self.directory.as_ref(),
            router: router.address(),
            dynamodb: router.dynamodb_address(),
            security: &self.security,
            console,
            replaces_jar: self.replaces_jar,
        });
        greeting.map_or_default(|it| it.text())
    }

    fn probes(&self) -> Vec<(String, Probe)> {
        let routers = self.routers.iter().zip(1..);
        let nodes = self.nodes.iter().zip(1..);
        routers
            .map(|(router, number)| (format!("router {number}"), router_role::probe(router)))
            .chain(nodes.map(|(node, number)| {
                let name = format!("data node {number}");
                (name, node_role::probe(node))
            }))
            .chain([self.data_probe()])
            .collect()
    }

    fn metrics(&self) -> Sources {
        let routers = self.routers.iter().zip(1..);
        let nodes = self.nodes.iter().zip(1..);
        let routers = routers.map(|(router, number)| (format!("router {number}"), router.into()));
        let nodes = nodes.map(|(node, number)| (format!("data node {number}"), node.into()));
        Sources {
            parts: routers.chain(nodes).collect(),
            sessions: self.sessions.clone(),
        }
    }

    async fn shutdown(self) {
        // Stop the routers first: their requests in flight need the nodes.
        join_all(self.routers.into_iter().map(RouterService::shutdown)).await;
        join_all(self.nodes.into_iter().map(DataNodeService::shutdown)).await;
        if let Some(directory) = self.directory {
            directory.remove_if_temporary();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::defaults::ROUTER_LISTEN;

    #[test]
    fn the_user_of_a_port_is_named_with_an_address_that_it_has() {
        let [listen, admin] = [ROUTER_LISTEN, ROUTER_ADMIN_LISTEN];
        for (taken, is_minidynamo, ends) in [
            (listen, true, "on this machine (http://127.0.0.1:7400)"),
            (admin, true, "on this machine and uses 127.0.0.1:7480"),
            (admin, false, "another program uses 127.0.0.1:7480"),
        ] {
            let told = user_of(taken, listen, is_minidynamo);
            assert!(told.ends_with(ends), "{told}");
        }
    }
}
