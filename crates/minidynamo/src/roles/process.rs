//! The life cycle of a process, the same for all roles.
//!
//! | step | what can end it early |
//! |---|---|
//! | the admin HTTP server listens: alive, not ready | its port is in use |
//! | the role starts | an error or a signal |
//! | the role is ready: the line on standard output | an error or a signal |
//! | the role serves | a fatal error or the watchdog (exit code 1), or a signal |
//! | with `--stop-wait`, it serves on while shards need its node | SIGINT, or a fatal error |
//! | the role finishes the requests in flight | a second signal |

use std::future::Future;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use datanode::DataNodeService;
use router::RouterService;

use super::admin::{self, Reports};
use super::descriptors;
use super::health::Probe;
use super::log_writer::LogWriter;
use super::logging;
use super::metrics::Sources;
use super::notify;
use super::ports;
use super::security::Security;
use super::signals::{Ending, Signals};
use super::stop_wait::StopWait;
use super::stuck;
use super::terminal::Terminal;
use crate::config::findings::Findings;
use crate::config::stuck::ExitWhenStuck;
use crate::config::{compatibility, log};
use crate::failure::Failure;
use crate::output;

pub(super) trait Role {
    /// Whether closing its terminal ends the process.
    const ENDS_WITH_TERMINAL: bool = false;

    /// The number of runtime threads on a machine with this many cores.
    fn runtime_threads(cores: usize) -> usize {
        cores
    }

    /// Returns when the role is ready, or with a fatal error.
    fn ready(&self) -> impl Future<Output = Result<(), String>>;

    /// Waits for a fatal error and returns its reason.
    fn failed(&self) -> impl Future<Output = String>;

    /// The line for standard output.
    fn ready_line(&self) -> String;

    /// A hint for the user about the next step, for standard error. May be empty.
    fn hint(&self, _console: &str) -> String {
        String::new()
    }

    /// The router that the console calls, if the role has one.
    fn router(&self) -> Option<&RouterService> {
        None
    }

    /// Whether all data of the cluster is in the memory of this process.
    fn is_in_memory(&self) -> bool {
        false
    }

    /// The data node for which a rolling restart waits, if the role has one.
    fn node(&self) -> Option<&DataNodeService> {
        None
    }

    /// Functions that report the health of the role's parts.
    fn probes(&self) -> Vec<(String, Probe)>;

    /// Where the role's metrics come from.
    fn metrics(&self) -> Sources;

    /// Finishes the requests in flight and shuts down.
    fn shutdown(self) -> impl Future<Output = ()>;
}

/// How long to wait for threads that are still running after the shutdown.
const LAST_WAIT: Duration = Duration::from_secs(1);

/// Ends the reading of the settings: fails with all that is wrong, or returns the doubts.
pub(super) fn accept(log: &log::Settings, findings: &mut Findings) -> Result<Vec<String>, Failure> {
    findings.note(logging::filter_of(log));
    findings.accept()
}

/// The last step of `--check-config`, in place of [`run`].
pub(super) fn end_check(doubts: &[String]) -> Result<(), Failure> {
    for doubt in doubts {
        output::remark(&format!("warning: {doubt}"));
    }
    output::remark(&compatibility::way_back(compatibility::level()?));
    output::print("the configuration is valid")
}

/// Runs a role until a signal or an error ends it. It first warns of the
/// [`doubts`](crate::config::doubts) about its settings.
pub(super) fn run<R: Role>(
    log: &log::Settings,
    doubts: Vec<String>,
    admin_listen: SocketAddr,
    exit_when_stuck: ExitWhenStuck,
    stop_wait: Option<Duration>,
    security: &Arc<Security>,
    start: impl Future<Output = Result<R, Failure>>,
) -> Result<(), Failure> {
    logging::start(log)?;
    for doubt in doubts {
        tracing::warn!("{doubt}");
    }
    // The profile `quick`. Developers know that their debug builds are slow. The benchmarks look
    // for these words.
    if env!("BUILT_WITH_OPT_LEVEL").starts_with('0') && !cfg!(debug_assertions) {
        tracing::warn!(
            "this build is not optimised: for measuring or production, build with --release"
        );
    }
    descriptors::warn_of_low_limit();
    // If it stays in use, listening fails with advice.
    ports::taken(&[admin_listen], admin_listen);
    let writer = LogWriter::of_process();
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(R::runtime_threads(cores).max(1))
        .max_blocking_threads(environment::Offload::POOL_THREADS)
        .enable_all()
        .build()
        .map_err(|error| Failure::new(format!("can't start: {error}")))?;
    stuck::start_watchdog(runtime.handle(), exit_when_stuck)?;
    let result = runtime.block_on(live(admin_listen, stop_wait, security, start));
    runtime.shutdown_timeout(LAST_WAIT);
    security.close(LAST_WAIT);
    if let Err(failure) = &result {
        writer.log(failure.line().as_bytes());
    }
    writer.flush(LAST_WAIT);
    result.map_err(Failure::reported)
}

async fn live<R: Role>(
    admin_listen: SocketAddr,
    stop_wait: Option<Duration>,
    security: &Arc<Security>,
    start: impl Future<Output = Result<R, Failure>>,
) -> Result<(), Failure> {
    let terminal = R::ENDS_WITH_TERMINAL.then(Terminal::of_process).flatten();
    let mut signals = Signals::install(Arc::clone(security), terminal)?;
    let stop_wait = stop_wait.map(StopWait::start).transpose()?;
    Arc::clone(security).start_following();
    let reports = Arc::new(Reports {
        security: Arc::clone(security),
        ..Reports::default()
    });
    let address = admin::start(admin_listen, Arc::clone(&reports)).await?;
    tracing::info!("admin HTTP listens on {}", security.url(address));
    let role = tokio::select! {
        role = start => role?,
        _ = signals.next() => return Ok(()),
        never = notify::when_caught_up(&reports.probes, None, None) => match never {},
    };
    if let Some(node) = role.node() {
        reports.probes.catch_up.get_or_init(|| node.catch_up());
    }
    if let Some(router) = role.router() {
        reports
            .probes
            .is_cut_off
            .get_or_init(|| Box::new(router.is_cut_off()));
    }
    reports.probes.set(role.probes());
    reports.metrics.set(role.metrics());
    let console = role.router().map(|router| {
        let url = reports.open_console(router.in_process(), role.is_in_memory(), address);
        tracing::info!("the console is at {url}");
        url
    });
    let console = console.unwrap_or_default();
    let served = tokio::select! {
        biased;
        served = serve(&role, &console, stop_wait.as_ref(), &mut signals) => served,
        reason = watchdog::exit_begun() => Err(Failure::new(reason)),
        never = stuck::answer_watchdog(security, role.metrics().sessions, role.node()) => match never {},
        never = notify::when_caught_up(&reports.probes, role.node(), role.metrics().sessions) => match never {},
    };
    signals.exit_at_next();
    if let Some(node) = role.node() {
        node.announce_stop();
    }
    match &served {
        Ok(()) => tracing::info!("received a signal: finishing the requests in flight"),
        Err(failure) => tracing::error!("{}; stopping", failure.message),
    }
    role.shutdown().await;
    served
}

/// Waits for a signal (`Ok`) or a fatal error.
async fn serve(
    role: &impl Role,
    console: &str,
    stop_wait: Option<&StopWait>,
    signals: &mut Signals,
) -> Result<(), Failure> {
    let mut may_stop = pin!(async {
        if signals.next().await == Ending::Terminate
            && let Some((wait, node)) = stop_wait.zip(role.node())
        {
            wait.until_spare(node, signals).await;
        }
    });
    tokio::select! {
        ready = role.ready() => ready.map_err(Failure::new)?,
        () = &mut may_stop => return Ok(()),
    }
    let writer = LogWriter::of_process();
    writer.result(format!("{}\n", role.ready_line()).as_bytes());
    let hint = role.hint(console);
    if !hint.is_empty() {
        writer.log(format!("{hint}\n").as_bytes());
    }
    tokio::select! {
        reason = role.failed() => Err(Failure::new(reason)),
        () = may_stop => Ok(()),
    }
}
