//! `minidynamo datanode`

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use datanode::DataNodeService;
use tls::Admits;

use super::directory;
use super::exposure::{self, Listener};
use super::health::{self, Health, Probe};
use super::metrics::Sources;
use super::process::{self, Role};
use super::security::Security;
use super::zookeeper::{Sessions, check_reachable};
use crate::config::datanode::{Args, CHECK_FILES_EVERY, Settings};
use crate::config::defaults::{DATANODE_ADMIN_LISTEN, DATANODE_LISTEN};
use crate::config::file::File;
use crate::config::findings::Findings;
use crate::config::machine::Machine;
use crate::config::{self, dynamodb, timing};
use crate::failure::Failure;
use crate::size::Size;

/// Runs a data node until a signal or a fatal error.
pub fn run(args: &Args, findings: &mut Findings) -> Result<(), Failure> {
    let file = File::load(args.common.config.as_deref(), File::defaults(), findings)?;
    let settings = config::over(&args.settings, &file.datanode)?;
    let zookeeper = config::over(&args.zookeeper, &file.zookeeper)?;
    let raft = config::over(&args.raft, &file.raft)?;
    let log = config::over(&args.log, &file.log)?;
    let security = config::over(&args.security, &file.security)?;
    let insecure_listen = args.insecure_listen.or(file.dynamodb.insecure_listen);
    if args.common.print_config {
        findings.check()?;
        let dynamodb = dynamodb::Settings {
            insecure_listen,
            ..dynamodb::Settings::default()
        };
        let mut sections = vec![
            config::section("datanode", &settings)?,
            config::section("security", &security)?,
            config::section("zookeeper", &zookeeper)?,
            config::section("raft", &raft)?,
            config::section("log", &log)?,
        ];
        if insecure_listen.is_some() {
            sections.push(config::section("dynamodb", &dynamodb)?);
        }
        return config::print_sections(&sections);
    }
    let hosts = config::required(settings.zookeeper.clone(), "datanode", "zookeeper")?;
    let data_dir = config::required(settings.data_dir.clone(), "datanode", "data-dir")?;
    let security = Security::of_datanode(
        security.certs.as_deref(),
        insecure_listen == Some(true),
        findings,
    );
    let security = Arc::new(security);
    let sessions = Sessions::new(
        &hosts,
        settings.session_timeout,
        &zookeeper,
        &security,
        findings,
    )?;
    let exit_when_stuck = settings.exit_when_stuck.unwrap_or_default();
    let stop_wait = settings.stop_wait;
    let admin_listen = settings.admin_listen.unwrap_or(DATANODE_ADMIN_LISTEN);
    let mut options = options(settings, data_dir, &raft, &sessions, &security, findings);
    options.moved = args.once.moved_data_dir;
    options.new_chroot = args.once.new_chroot;
    findings.note(exposure::check(
        &[Listener::DataNode(options.listen)],
        &security,
    ));
    let doubts = process::accept(&log, findings)?;
    if args.common.check_config {
        return process::end_check(&doubts);
    }
    process::run(
        &log,
        doubts,
        admin_listen,
        exit_when_stuck,
        stop_wait,
        &security,
        async {
            let advertised = options.advertise.clone();
            let service = start(options, "--listen").await?;
            let advertised = advertised.unwrap_or_else(|| service.address().to_string());
            check_reachable("DATA NODE", advertised, &hosts, "--listen ADDRESS:PORT");
            let url = security.url(service.address());
            Ok(DataNode {
                service,
                sessions,
                url,
            })
        },
    )
}

pub(super) fn options(
    settings: Settings,
    data_dir: PathBuf,
    raft: &timing::Raft,
    sessions: &Arc<Sessions>,
    security: &Arc<Security>,
    findings: &mut Findings,
) -> datanode::Options {
    let tuning = findings.note(settings.tuning(raft)).unwrap_or_default();
    findings.note(config::mount::check(
        settings.data_mount.as_deref(),
        Some(&data_dir),
    ));
    findings.note(directory::check_single_node(&data_dir));
    let listen = settings.listen.unwrap_or(DATANODE_LISTEN);
    findings.note(config::check_advertise(
        listen,
        settings.advertise.as_deref(),
    ));
    let mut options = datanode::Options::new(sessions.clone(), data_dir, listen);
    options.advertise = settings.advertise;
    options.level = config::compatibility::noted_level(findings);
    options.zone = settings.zone;
    options.min_free_bytes = settings.min_free_space.map(|Size(bytes)| bytes);
    options.tuning = tuning;
    options.tuning.fails_when_hung = false;
    let storage = Machine::this().storage(settings.cache_memory);
    let interval = settings.check_files_every.unwrap_or(CHECK_FILES_EVERY);
    options.storage = Arc::new(storage.checking_every(interval));
    options.environment.network = security.network(Admits::Members);
    options
}

/// Starts a data node. If disk space or file descriptors are lacking, waits for them. `listen_flag`
/// sets its port.
pub(super) async fn start(
    mut options: datanode::Options,
    listen_flag: &str,
) -> Result<DataNodeService, Failure> {
    options.report_wait = health::report_wait;
    let mut has_warned = false;
    loop {
        match datanode::start(options.clone()).await {
            Err(error) if error.is_shortage() => {
                if !std::mem::replace(&mut has_warned, true) {
                    tracing::warn!("can't start yet, retrying every second: {error}");
                }
                tokio::time::sleep(Duration::from_secs(1)).await;
            }
            Err(datanode::StartError::Listen { address, source }) => {
                return Err(Failure::new(format!(
                    "can't listen on {address}: {source}; choose another {listen_flag}"
                )));
            }
            started => return started.map_err(|error| Failure::new(error.to_string())),
        }
    }
}

/// Returns a function that reports the data node's health.
pub(super) fn probe(service: &DataNodeService) -> Probe {
    let health = service.current_health();
    Box::new(move || {
        let health = health();
        let all = [&health.reason[..], &health.trouble];
        let reasons: Vec<_> = all.into_iter().filter(|one| !one.is_empty()).collect();
        Health {
            ready: health.ready,
            reason: reasons.join("; "),
        }
    })
}

struct DataNode {
    service: DataNodeService,
    sessions: Arc<Sessions>,
    url: String,
}

impl Role for DataNode {
    /// Half of the cores. The runtime only handles messages, and the threads that process them need
    /// cores too. With one thread per core, every message would needlessly wake a second thread.
    fn runtime_threads(cores: usize) -> usize {
        cores / 2
    }

    async fn ready(&self) -> Result<(), String> {
        tokio::select! {
            ready = self.service.ready() => ready,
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
        format!("ready: datanode {}", self.url)
    }

    fn node(&self) -> Option<&DataNodeService> {
        Some(&self.service)
    }

    fn probes(&self) -> Vec<(String, Probe)> {
        vec![("datanode".to_owned(), probe(&self.service))]
    }

    fn metrics(&self) -> Sources {
        Sources {
            parts: vec![("datanode".to_owned(), (&self.service).into())],
            sessions: Some(Arc::clone(&self.sessions)),
        }
    }

    async fn shutdown(self) {
        self.service.shutdown().await;
    }
}
