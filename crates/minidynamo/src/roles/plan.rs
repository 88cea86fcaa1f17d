//! What [`dev`](super::dev) or [`local`](super::local) starts, as their settings decide it.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use datanode::Storage;
use router::{ControlSettings, DynamoDb};

use super::exposure::Listener;
use super::security::Security;
use super::zookeeper::Sessions;
use crate::commands::import::InterruptedSeed;
use crate::config::defaults::{DYNAMODB_LISTEN, ROUTER_LISTEN};
use crate::config::dev::Settings;
use crate::config::dynamodb::Listen;
use crate::config::findings::Findings;
use crate::config::machine::Machine;
use crate::config::{self, backup, dynamodb, timing, zookeeper};
use crate::failure::Failure;
use crate::size::Size;

/// The size of a log segment. Each node allocates two of them at its first start.
const SEGMENT_BYTES: u64 = 4 << 20;

/// A laptop's disk is often fuller than a server's should be. So the data of tests leaves only this
/// much of it free.
pub(super) const FREE_BYTES_FOR_TESTS: u64 = 64 << 20;
/// The same for data that is kept.
const FREE_BYTES_ON_LAPTOP: u64 = 1 << 30;

/// The cluster to start.
#[derive(Clone)]
pub(super) struct Plan {
    pub(super) nodes: u32,
    pub(super) routers: u32,
    pub(super) data: Data,
    /// The level that all parts announce.
    pub(super) level: model::Level,
    /// What to import if the database has no tables.
    pub(super) seed: Vec<PathBuf>,
    pub(super) parameters: Vec<String>,
    /// See [`transfer::Options::skips_invalid_items`].
    pub(super) skips_invalid_items: bool,
    pub(super) interrupted_seed: Option<InterruptedSeed>,
    /// Whether it was started with the command line of DynamoDB Local's jar.
    pub(super) replaces_jar: bool,
    pub(super) zookeeper: Option<Arc<Sessions>>,
    pub(super) listen: SocketAddr,
    pub(super) dynamodb: Option<DynamoDb>,
    pub(super) security: Arc<Security>,
    /// Without a backup store, the backups are kept with the data.
    pub(super) stores: backup::Stores,
    pub(super) functions: Option<Arc<dyn router::Functions>>,
    /// `None`: tests can't control it.
    pub(super) controls: Option<ControlSettings>,
    pub(super) fresh_index_reads: bool,
    pub(super) stream_shard_age: Duration,
    /// See [`router::Options::recent_writes`]. `None`: the default.
    pub(super) recent_writes: Option<usize>,
    /// See [`router::Options::split_bytes`].
    pub(super) split_bytes: u64,
    pub(super) split_by_load: router::SplitByLoad,
    pub(super) slow_requests: Option<Duration>,
    /// Unless the data is in memory.
    pub(super) storage: Arc<dyn Storage>,
    pub(super) segment_bytes: u64,
    /// See [`datanode::Options::min_free_bytes`].
    pub(super) min_free_bytes: Option<u64>,
    /// See [`datanode::Options::most_default_free_bytes`].
    pub(super) most_default_free_bytes: u64,
    pub(super) tuning: datanode::Tuning,
}

/// Where a cluster keeps its data.
#[derive(Clone)]
pub(super) enum Data {
    /// In the directory that `flag` has named.
    Directory {
        path: PathBuf,
        flag: &'static str,
    },
    /// In a directory that is removed at the end. Writes wait for no sync.
    Temporary,
    Memory,
}

impl Plan {
    pub(super) fn of(
        settings: &Settings,
        dynamodb: &dynamodb::Settings,
        zookeeper: &zookeeper::Settings,
        raft: &timing::Raft,
        security: Security,
        findings: &mut Findings,
    ) -> Result<Self, Failure> {
        let defaults = Settings::defaults();
        let count = |given: Option<u32>, default: Option<u32>| given.or(default).unwrap_or(1);
        let listen = settings.listen.unwrap_or(ROUTER_LISTEN);
        if listen.ip().is_unspecified() {
            return Err(Failure::usage(format!(
                "--listen is for gRPC, and can't listen on all addresses ({listen}) in `minidynamo dev`. \
                 For SDKs in containers or on other machines, use --dynamodb-listen 0.0.0.0:8000 \
                 --insecure-listen, or --certs in place of the latter"
            )));
        }
        let mut dynamodb = dynamodb.clone();
        if let Some(port) = settings.port {
            let host = match dynamodb.listen {
                Some(Listen::At(address)) => address.ip(),
                Some(Listen::Off) | None => DYNAMODB_LISTEN.ip(),
            };
            dynamodb.listen = Some(Listen::At(SocketAddr::new(host, port)));
        }
        let directory = |path| Data::Directory {
            path,
            flag: "--data-dir",
        };
        let hosts = settings.zookeeper.as_deref();
        let sessions = hosts.map(|it| Sessions::new(it, None, zookeeper, &security, findings));
        let nodes = count(settings.nodes, defaults.nodes);
        let machine = Machine::this().shared_by(nodes);
        let level = config::compatibility::noted_level(findings);
        let most_default_free_bytes = if security.certificates().is_some() {
            datanode::Options::SERVER_FREE_BYTES
        } else if settings.data_dir.is_some() {
            FREE_BYTES_ON_LAPTOP
        } else {
            FREE_BYTES_FOR_TESTS
        };
        let mut storage = machine.storage(settings.cache_memory);
        if settings.data_dir.is_none() {
            storage = storage.without_log_syncs();
        }
        let split_bytes = config::router::split_bytes(settings.split_size)?;
        let plan = Self {
            nodes,
            routers: count(settings.routers, defaults.routers),
            data: settings.data_dir.clone().map_or(Data::Temporary, directory),
            level,
            seed: settings.seed.clone().unwrap_or_default(),
            parameters: settings.parameter.clone().unwrap_or_default(),
            skips_invalid_items: false,
            interrupted_seed: None,
            replaces_jar: false,
            zookeeper: sessions.transpose()?,
            listen,
            dynamodb: dynamodb.options(listen, findings),
            security: Arc::new(security),
            fresh_index_reads: dynamodb.fresh_index_reads.unwrap_or(true),
            stream_shard_age: dynamodb::stream_shard_age(dynamodb.stream_shard_age)?,
            stores: backup::Stores::default(),
            functions: None,
            controls: None,
            recent_writes: None,
            split_bytes,
            split_by_load: config::router::split_by_load(
                split_bytes,
                settings.split_load,
                settings.split_load_after,
            ),
            slow_requests: settings.slow_requests,
            storage: Arc::new(storage),
            segment_bytes: SEGMENT_BYTES,
            min_free_bytes: settings.min_free_space.map(|Size(bytes)| bytes),
            most_default_free_bytes,
            tuning: datanode::Tuning {
                workers: machine.workers(settings.workers)?,
                erase_within_millis: config::datanode::erase_within_millis(settings.erase_within)?,
                vector_code_bytes: machine.vector_code_bytes(settings.cache_memory),
                ..raft.tuning()?
            },
        };
        if plan.nodes == 0 || plan.routers == 0 {
            return Err(Failure::usage(
                "`minidynamo dev` needs at least one data node and one router",
            ));
        }
        if plan.nodes == 2 {
            return Err(Failure::usage(
                "two data nodes can't hold a table: tables have 3 or 5 replicas, or 1 on a single \
                 node. Use --nodes 1, or 3 or more",
            ));
        }
        Ok(plan)
    }

    /// The first router's ports. Other routers and the data nodes take free ports of the same IP
    /// addresses.
    pub(super) fn listeners(&self) -> Vec<Listener> {
        let dynamodb = self.dynamodb.iter().map(|it| Listener::DynamoDb(it.listen));
        dynamodb.chain([Listener::Grpc(self.listen)]).collect()
    }

    /// The routers' addresses. The first one is the configured address.
    pub(super) fn router_addresses(&self) -> impl Iterator<Item = SocketAddr> {
        let any = SocketAddr::new(self.listen.ip(), 0);
        std::iter::once(self.listen).chain((1..self.routers).map(move |_| any))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn plan(settings: &Settings) -> Result<Plan, Failure> {
        let zookeeper = zookeeper::Settings::defaults();
        let dynamodb = dynamodb::Settings::default();
        let mut findings = Findings::default();
        let plan = Plan::of(
            settings,
            &dynamodb,
            &zookeeper,
            &timing::Raft::defaults(),
            Security::default(),
            &mut findings,
        )?;
        findings.check().map(|()| plan)
    }

    #[test]
    fn so_many_nodes_that_no_table_fits_are_refused() {
        for (nodes, fits) in [(0, false), (1, true), (2, false), (3, true), (4, true)] {
            let settings = Settings {
                nodes: Some(nodes),
                ..Settings::defaults()
            };
            assert_eq!(plan(&settings).is_ok(), fits, "{nodes}");
        }
    }

    #[test]
    fn data_that_is_kept_leaves_more_of_the_disk_free() {
        for (data_dir, expected) in [(None, 64 << 20), (Some("data".into()), 1 << 30)] {
            let settings = Settings {
                data_dir,
                min_free_space: Some(Size(5)),
                ..Settings::defaults()
            };
            let plan = plan(&settings).unwrap();
            assert_eq!(plan.most_default_free_bytes, expected);
            assert_eq!(plan.min_free_bytes, Some(5));
        }
    }

    #[test]
    fn only_the_first_router_listens_where_the_user_says() {
        let settings = Settings {
            routers: Some(3),
            ..Settings::defaults()
        };
        let addresses: Vec<_> = plan(&settings).unwrap().router_addresses().collect();
        let ports: Vec<_> = addresses.iter().map(SocketAddr::port).collect();
        assert_eq!(ports, [7400, 0, 0]);
        assert!(addresses.iter().all(|address| address.ip().is_loopback()));
    }

    #[test]
    fn the_port_replaces_only_the_port_of_dynamodbs_address() {
        let settings = Settings {
            port: Some(8001),
            ..Settings::defaults()
        };
        for (given, used) in [
            (None, "127.0.0.1:8001"),
            (Some("0.0.0.0:8000"), "0.0.0.0:8001"),
        ] {
            let dynamodb = dynamodb::Settings {
                listen: given.map(|text| text.parse().unwrap()),
                insecure_listen: Some(true),
                ..dynamodb::Settings::default()
            };
            let (zookeeper, raft) = (zookeeper::Settings::defaults(), timing::Raft::defaults());
            let findings = &mut Findings::default();
            let plan = Plan::of(
                &settings,
                &dynamodb,
                &zookeeper,
                &raft,
                Security::default(),
                findings,
            );
            let dynamodb = plan.unwrap().dynamodb.unwrap();
            assert_eq!(
                (dynamodb.listen.to_string(), dynamodb.optional),
                (used.to_owned(), false)
            );
        }
    }

    #[test]
    fn a_cluster_of_nothing_or_on_all_addresses_is_refused() {
        for settings in [
            Settings {
                nodes: Some(0),
                ..Settings::defaults()
            },
            Settings {
                listen: Some("0.0.0.0:7400".parse().unwrap()),
                ..Settings::defaults()
            },
        ] {
            assert_eq!(plan(&settings).err().unwrap().exit, 2);
        }
    }
}
