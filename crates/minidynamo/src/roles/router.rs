//! `minidynamo router`

use std::net::SocketAddr;
use std::sync::Arc;

use router::{Controls, LEAST_REQUEST_MEMORY, RouterService};

use super::exposure::{self, Listener};
use super::health::{Health, Probe};
use super::metrics::Sources;
use super::process::{self, Role};
use super::security::Security;
use super::zookeeper::{Sessions, check_reachable};
use crate::config::defaults::{ROUTER_ADMIN_LISTEN, ROUTER_LISTEN};
use crate::config::file::File;
use crate::config::findings::Findings;
use crate::config::router::{Args, Settings};
use crate::config::{self, backup, dynamodb};
use crate::failure::Failure;
use crate::size::Size;

/// Runs a router until a signal or a fatal error.
pub fn run(args: &Args, findings: &mut Findings) -> Result<(), Failure> {
    let file = File::load(args.common.config.as_deref(), File::defaults(), findings)?;
    let settings = config::over(&args.settings, &file.router)?;
    let dynamodb = config::over(&args.dynamodb, &file.dynamodb)?;
    let backup = config::over(&args.backup, &file.backup)?;
    let triggers = config::over(&args.triggers, &file.triggers)?;
    let zookeeper = config::over(&args.zookeeper, &file.zookeeper)?;
    let security = args.common.security(&args.security, &file.security)?;
    let log = config::over(&args.log, &file.log)?;
    if args.common.print_config {
        findings.check()?;
        return config::print_sections(&[
            config::section("router", &settings)?,
            config::section("security", &security)?,
            config::section("dynamodb", &dynamodb)?,
            config::section("backup", &backup)?,
            triggers.print(&file.functions)?,
            config::section("zookeeper", &zookeeper)?,
            config::section("log", &log)?,
        ]);
    }
    let hosts = config::required(settings.zookeeper.clone(), "router", "zookeeper")?;
    let security = Arc::new(Security::new(&security, &dynamodb, &backup, findings));
    let sessions = Sessions::new(
        &hosts,
        settings.session_timeout,
        &zookeeper,
        &security,
        findings,
    )?;
    let exit_when_stuck = settings.exit_when_stuck.unwrap_or_default();
    let admin_listen = settings.admin_listen.unwrap_or(ROUTER_ADMIN_LISTEN);
    let mut options = options(settings, &dynamodb, &backup, &sessions, &security, findings);
    options.functions = findings.note(triggers.open(file.functions)).flatten();
    findings.note(exposure::check(&Listener::of_router(&options), &security));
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
        None,
        &security,
        async {
            let advertised = options.advertise.clone();
            let service = start(options, "--listen").await?;
            // Other machines may need only DynamoDB's protocol.
            if service
                .dynamodb_address()
                .is_none_or(|it| it.ip().is_loopback())
            {
                let advertised = advertised.unwrap_or_else(|| service.address().to_string());
                check_reachable("ROUTER", advertised, &hosts, "--listen ADDRESS:PORT");
            }
            let security = Arc::clone(&security);
            Ok(Router {
                service,
                sessions,
                security,
            })
        },
    )
}

pub(super) fn options(
    settings: Settings,
    dynamodb: &dynamodb::Settings,
    backup: &backup::Settings,
    sessions: &Arc<Sessions>,
    security: &Arc<Security>,
    findings: &mut Findings,
) -> router::Options {
    let listen = settings.listen.unwrap_or(ROUTER_LISTEN);
    findings.note(config::check_advertise(
        listen,
        settings.advertise.as_deref(),
    ));
    let mut options = router::Options::new(sessions.clone(), listen);
    options.advertise = settings.advertise;
    options.level = config::compatibility::noted_level(findings);
    options.dynamodb = dynamodb.options(listen, findings);
    options.fresh_index_reads = dynamodb.fresh_index_reads.unwrap_or(false);
    let shard_age = dynamodb::stream_shard_age(dynamodb.stream_shard_age);
    options.stream_shard_age = findings.note(shard_age).unwrap_or_default();
    findings.note(backup.open().and_then(|it| it.give_to(&mut options)));
    security.give_to(&mut options);
    if let Some(size) = settings.request_memory {
        options.request_memory = findings.note(checked_memory(size)).unwrap_or_default();
    }
    let split_bytes = config::router::split_bytes(settings.split_size);
    options.split_bytes = findings.note(split_bytes).unwrap_or_default();
    options.split_by_load = config::router::split_by_load(
        options.split_bytes,
        settings.split_load,
        settings.split_load_after,
    );
    options.slow_log = settings.slow_requests.map(router::SlowLog::new);
    if let Some(away) = settings.replace_after {
        let timing = &mut options.timing;
        timing.replace_after = away;
        timing.balance_every = timing.balance_every.min(away.saturating_mul(10));
        timing.replace_stopped_after = timing.replace_stopped_after.min(away);
    }
    options
}

/// The limit must be large enough for the largest message, because each connection gets only a part
/// of the memory.
fn checked_memory(size: Size) -> Result<usize, Failure> {
    let bytes = usize::try_from(size.0).unwrap_or(usize::MAX);
    if bytes < LEAST_REQUEST_MEMORY {
        let least = Size(LEAST_REQUEST_MEMORY as u64);
        return Err(Failure::usage(format!(
            "--request-memory {size} has no room for the largest requests: give at least {least}"
        )));
    }
    Ok(bytes)
}

/// Starts the service. If the port is in use, the error names the flag that helps.
pub(super) async fn start(
    options: router::Options,
    grpc_flag: &str,
) -> Result<RouterService, Failure> {
    start_under(None, options, grpc_flag).await
}

/// The same for `dev` and `local`, which tests may control.
pub(super) async fn start_under(
    controls: Option<Arc<Controls>>,
    mut options: router::Options,
    grpc_flag: &str,
) -> Result<RouterService, Failure> {
    options.common_settings = config::common_settings::of(&options);
    let dynamodb = options.dynamodb.as_ref().map(|options| options.listen);
    let started = match controls {
        Some(controls) => router::start_controlled(options, controls),
        None => router::start(options),
    };
    started.await.map_err(|error| {
        let advice = match &error {
            router::StartError::Listen { source, .. }
                if source.kind() == std::io::ErrorKind::AddrNotAvailable =>
            {
                "; choose an address that this machine has".to_owned()
            }
            router::StartError::Listen { address, .. } if Some(*address) == dynamodb => {
                "; choose another --dynamodb-listen: port 0 is any free one, `off` none".to_owned()
            }
            router::StartError::Listen { .. } => {
                format!("; choose another {grpc_flag}, port 0 is any free one")
            }
            _ => String::new(),
        };
        Failure::new(format!("{error}{advice}"))
    })
}

/// The line that says where the routers listen.
pub(super) fn ready_line(routers: &[RouterService], security: &Security) -> String {
    let urls = |addresses: &mut dyn Iterator<Item = SocketAddr>| {
        let urls: Vec<_> = addresses.map(|address| security.url(address)).collect();
        urls.join(" ")
    };
    let grpc = urls(&mut routers.iter().map(RouterService::address));
    match urls(&mut routers.iter().filter_map(RouterService::dynamodb_address)) {
        dynamodb if dynamodb.is_empty() => format!("ready: router {grpc}"),
        dynamodb => format!("ready: router {grpc} dynamodb {dynamodb}"),
    }
}

/// Returns a function that reports the router's health.
pub(super) fn probe(service: &RouterService) -> Probe {
    let (health, trouble) = (service.health(), service.trouble());
    Box::new(move || {
        let health = health.borrow().clone();
        let mut reasons = vec![health.reason];
        reasons.extend(trouble());
        reasons.retain(|reason| !reason.is_empty());
        Health {
            ready: health.ready,
            reason: reasons.join("; "),
        }
    })
}

pub(super) struct Router {
    pub(super) service: RouterService,
    pub(super) sessions: Arc<Sessions>,
    pub(super) security: Arc<Security>,
}

impl Role for Router {
    async fn ready(&self) -> Result<(), String> {
        tokio::select! {
            ready = self.service.ready() => ready.map_err(|error| error.to_string()),
            reason = self.failed() => Err(reason),
        }
    }

    async fn failed(&self) -> String {
        tokio::select! {
            reason = self.service.failed() => reason,
            reason = self.sessions.refused() => reason,
        }
    }

    fn ready_line(&self) -> String {
        ready_line(std::slice::from_ref(&self.service), &self.security)
    }

    fn router(&self) -> Option<&RouterService> {
        Some(&self.service)
    }

    fn probes(&self) -> Vec<(String, Probe)> {
        vec![("router".to_owned(), probe(&self.service))]
    }

    fn metrics(&self) -> Sources {
        Sources {
            parts: vec![("router".to_owned(), (&self.service).into())],
            sessions: Some(Arc::clone(&self.sessions)),
        }
    }

    async fn shutdown(self) {
        self.service.shutdown().await;
    }
}
