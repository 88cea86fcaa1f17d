//! Starts the process of a host: a data node, a router, or both.
//!
//! Both together are *paired*, as in `minidynamo server`. Each part has its own port, scheduler and
//! ZooKeeper session, and the router calls the node directly. They share the host's runtime, clocks
//! and links, so a kill, a pause or a cut hits both.

use std::sync::Arc;

use datanode::DataNodeService;
use environment::{Environment, Scheduler};
use model::Level;

use super::settings::{self, log_options};
use super::{Cluster, InFlight, OPERATOR};
use crate::addresses::{DYNAMODB_PORT, NODE_PORT, ROUTER_PORT, zone_of};
use crate::backup_keys::KeyFiles;
use crate::host::{Exit, STOPPED};
use crate::network::HostId;
use crate::probe::Probe;
use crate::reports::Witness;
use crate::scenario::Drill;

/// What a process needs from its start to its end.
struct Process {
    host: HostId,
    node: Option<datanode::Options>,
    router: Option<router::Options>,
    /// Whether a node that is asked to end waits while shards need it.
    waits_until_spare: bool,
    witness: Witness,
    in_flight: InFlight,
    exit: Exit,
}

impl Cluster {
    /// Starts a host's process if none runs there.
    pub fn start(&mut self, id: HostId) {
        if self.is_up(id) || id == OPERATOR {
            return;
        }
        let Some(mut host) = self.hosts.remove(&id) else {
            return;
        };
        let network = self.network.clone();
        host.start(&network, |environment, exit| {
            self.process(id, environment, exit).run()
        });
        self.hosts.insert(id, host);
    }

    pub fn not_upgraded(&self) -> Vec<HostId> {
        self.not_upgraded.iter().copied().collect()
    }

    /// Asks a host's process to end. The next one has the current level.
    pub fn upgrade(&mut self, id: HostId) {
        self.not_upgraded.remove(&id);
        self.ask_to_end(id);
    }

    fn level_of(&self, id: HostId) -> Level {
        if self.not_upgraded.contains(&id) {
            Level::FLOOR
        } else {
            Level::CURRENT
        }
    }

    fn process(&mut self, id: HostId, environment: Environment, exit: Exit) -> Process {
        let number = self.new_process(id);
        let node = self.node_options(id, number, environment.clone());
        let mut router = self.router_options(id, number, environment);
        if let (Some(node), Some(router)) = (&node, &mut router) {
            router.local_nodes = node.local_nodes.clone();
            router.environment.scheduler = Scheduler::new(self.limits);
        }
        Process {
            host: id,
            node,
            router,
            waits_until_spare: matches!(self.drill, Some(Drill::Stopping | Drill::SickStops)),
            witness: self.witness(),
            in_flight: self.in_flight.clone(),
            exit,
        }
    }

    /// `None` if the host has no data node.
    fn node_options(
        &self,
        id: HostId,
        process: u64,
        environment: Environment,
    ) -> Option<datanode::Options> {
        let disks = self.disks.get(&id)?;
        let coordination = self.ensemble.client(u64::from(id.0), process);
        let mut options = datanode::Options::new(coordination, "/data".into(), id.at(NODE_PORT));
        options.level = self.level_of(id);
        options.tuning = self.tuning.clone();
        // A node may have another number of workers after each restart.
        options.tuning.workers = [1, 1, 2, 3][process as usize % 4];
        options.log = log_options();
        options.min_free_bytes = Some(0);
        options.environment = environment;
        options.storage = Arc::new(disks.clone());
        let region = self.regions.and(id.region());
        options.zone = region.map(|it| format!("region-{it}"));
        if self.is_large {
            settings::join_large_cluster(&mut options, zone_of(id));
        } else {
            options.probe = Some(Arc::new(Probe::new(
                id,
                process,
                options.level,
                disks.clone(),
                self.invariants.clone(),
                self.tamper.clone(),
                self.leaders.clone(),
            )));
        }
        Some(options)
    }

    /// `None` if the host has no router.
    fn router_options(
        &mut self,
        id: HostId,
        process: u64,
        environment: Environment,
    ) -> Option<router::Options> {
        if !self.routers.contains(&id) {
            return None;
        }
        let coordination = self.ensemble.client(u64::from(id.0), process);
        let mut options = router::Options::new(coordination, id.at(ROUTER_PORT));
        options.level = self.level_of(id);
        options.timing = self.timing.clone();
        options.split_bytes = self.split_bytes;
        if self.drill == Some(Drill::Widening) {
            options.split_by_load = crate::drill::split_by_load(self.is_large);
        }
        options.backup_store = self.backup_store.clone().map(|store| store as _);
        let keyring = self.backup_keys.as_mut().map(|it| it.of(id));
        options.backup_keys = keyring.unwrap_or_default();
        let key_files = self.backup_keys.as_ref();
        options.accept_plain_until = key_files.and_then(KeyFiles::accept_plain_until);
        let collector = self.collector.clone().map(|it| it as _);
        options.functions = self.functions.clone().map(|it| it as _).or(collector);
        options.environment = environment;
        options.fresh_index_reads = true;
        options.stream_shard_age = self.shard_age.unwrap_or_default();
        options.allow_single_replica = self.fewest_replicas == Some(1);
        options.dynamodb = Some(router::DynamoDb::new(id.at(DYNAMODB_PORT)));
        if self.has_jobs {
            settings::allow_jobs(&mut options);
        }
        Some(options)
    }
}

impl Process {
    async fn run(self) {
        let exit = self.exit.clone();
        match self.serve().await {
            Ok(()) => exit.with(STOPPED),
            Err(reason) => exit.with(reason),
        }
    }

    /// Starts and stops the parts in the order of `minidynamo server`.
    async fn serve(self) -> Result<(), String> {
        let router = match self.router {
            Some(options) => Some(router::start(options).await.map_err(|it| it.to_string())?),
            None => None,
        };
        let missing = self.witness.missing();
        let node = match self.node {
            Some(options) => Some(start_node(options, self.host, &self.witness).await?),
            None => None,
        };
        let of_router = router.as_ref().map(|it| Box::new(it.in_flight()) as _);
        let of_node = node.as_ref().map(|it| Box::new(it.in_flight()) as _);
        let counts = of_router.into_iter().chain(of_node).collect();
        self.in_flight.lock().insert(self.host, counts);

        if let Some(node) = &node {
            let may_stop = async {
                self.exit.asked().await;
                if self.waits_until_spare {
                    node.until_spare().await;
                }
            };
            tokio::select! {
                biased;
                reason = node.failed() => return Err(reason),
                () = may_stop => {}
                never = self.witness.check_catch_up(self.host, node, missing) => match never {},
            }
            node.announce_stop();
        } else {
            self.exit.asked().await;
        }
        // The router's requests in flight may need the node.
        if let Some(router) = router {
            router.shutdown().await;
        }
        if let Some(node) = node {
            node.shutdown().await;
        }
        Ok(())
    }
}

async fn start_node(
    options: datanode::Options,
    host: HostId,
    witness: &Witness,
) -> Result<DataNodeService, String> {
    datanode::start(options).await.map_err(|error| {
        witness.check_failed_start(host, &error);
        error.to_string()
    })
}
