//! `minidynamo router`

use std::sync::Arc;

use router::{LEAST_REQUEST_MEMORY, RouterService};

use super::health::{Health, Probe};
use super::metrics::Sources;
use super::process::{self, Role};
use super::zookeeper::{Sessions, check_reachable};
use crate::config::defaults::{ROUTER_ADMIN_LISTEN, ROUTER_LISTEN};
use crate::config::file::File;
use crate::config::router::{Args, Settings};
use crate::config::{self, backup, dynamodb, log, zookeeper};
use crate::failure::Failure;
use crate::size::Size;

/// Runs a router until a signal or a fatal error.
pub fn run(args: &Args) -> Result<(), Failure> {
    let file = File::load(args.common.config.as_deref(), File::defaults())?;
    let settings = config::over(&args.settings, &file.router)?;
    let dynamodb = config::over(&args.dynamodb, &file.dynamodb)?;
    let backup = config::over(&args.backup, &file.backup)?;
    let zookeeper = config::over(&args.zookeeper, &file.zookeeper)?;
    let log = config::over(&args.log, &file.log)?;
    if args.common.print_config {
        return print(settings, dynamodb, backup, zookeeper, log);
    }
    let hosts = config::required(settings.zookeeper, "router", "zookeeper")?;
    let sessions = Sessions::new(&hosts, settings.session_timeout, &zookeeper)?;
    let listen = settings.listen.unwrap_or(ROUTER_LISTEN);
    config::check_advertise(listen, settings.advertise.as_deref())?;
    let mut options = router::Options::new(sessions.clone(), listen);
    options.advertise = settings.advertise;
    options.dynamodb = dynamodb.options(listen)?;
    options.fresh_index_reads = dynamodb.fresh_index_reads.unwrap_or(false);
    backup.open()?.give_to(&mut options);
    if let Some(size) = settings.request_memory {
        options.request_memory = checked_memory(size)?;
    }
    if let Some(away) = settings.replace_after {
        let timing = &mut options.timing;
        timing.replace_after = away;
        timing.balance_every = timing.balance_every.min(away.saturating_mul(10));
        timing.replace_stopped_after = timing.replace_stopped_after.min(away);
    }
    let admin_listen = settings.admin_listen.unwrap_or(ROUTER_ADMIN_LISTEN);
    process::run(&log, admin_listen, async {
        let advertised = options.advertise.clone();
        let service = start(options).await?;
        let advertised = advertised.unwrap_or_else(|| service.address().to_string());
        check_reachable("ROUTER", advertised, &hosts);
        Ok(Router { service, sessions })
    })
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

fn print(
    router: Settings,
    dynamodb: dynamodb::Settings,
    backup: backup::Settings,
    zookeeper: zookeeper::Settings,
    log: log::Settings,
) -> Result<(), Failure> {
    #[derive(serde::Serialize)]
    struct Sections {
        router: Settings,
        dynamodb: dynamodb::Settings,
        backup: backup::Settings,
        zookeeper: zookeeper::Settings,
        log: log::Settings,
    }
    config::print(&Sections {
        router,
        dynamodb,
        backup,
        zookeeper,
        log,
    })
}

/// Starts the service. If the port is in use, the error names the flag that helps.
pub(super) async fn start(options: router::Options) -> Result<RouterService, Failure> {
    let dynamodb = options.dynamodb.as_ref().map(|options| options.listen);
    router::start(options).await.map_err(|error| {
        let advice = match &error {
            router::StartError::Listen { address, .. } if Some(*address) == dynamodb => {
                "; choose another --dynamodb-listen: port 0 is any free one, `off` none"
            }
            router::StartError::Listen { .. } => {
                "; choose another --listen, port 0 is any free one"
            }
            _ => "",
        };
        Failure::new(format!("{error}{advice}"))
    })
}

/// The end of the `ready:` line: where the routers speak DynamoDB's protocol.
pub(super) fn dynamodb_addresses(routers: &[RouterService]) -> String {
    let addresses = routers.iter().filter_map(RouterService::dynamodb_address);
    let urls: Vec<_> = addresses
        .map(|address| format!("http://{address}"))
        .collect();
    if urls.is_empty() {
        return String::new();
    }
    format!(" dynamodb {}", urls.join(" "))
}

/// Returns a function that reports the router's health.
pub(super) fn probe(service: &RouterService) -> Probe {
    let (health, trouble) = (service.health(), service.trouble());
    Box::new(move || {
        let health = health.borrow();
        let mut reasons = vec![health.reason.clone()];
        reasons.extend(trouble());
        reasons.retain(|reason| !reason.is_empty());
        Health {
            ready: health.ready,
            reason: reasons.join("; "),
        }
    })
}

struct Router {
    service: RouterService,
    sessions: Arc<Sessions>,
}

impl Role for Router {
    async fn ready(&self) -> Result<(), String> {
        tokio::select! {
            ready = self.service.ready() => ready.map_err(|error| error.to_string()),
            reason = self.sessions.refused() => Err(reason),
        }
    }

    async fn failed(&self) -> String {
        tokio::select! {
            reason = self.service.failed() => reason,
            reason = self.sessions.refused() => reason,
        }
    }

    fn ready_line(&self) -> String {
        format!(
            "ready: router http://{}{}",
            self.service.address(),
            dynamodb_addresses(std::slice::from_ref(&self.service))
        )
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
