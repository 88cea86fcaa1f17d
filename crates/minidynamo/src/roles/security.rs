//! The certificates, access keys, policies, backup keys and audit log of a process.
//!
//! The process reads the files again every 10 s, and on SIGHUP. If one is invalid, it keeps its old
//! version and warns. At the start, the same is an error. So a missing file never opens a port.

use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use ::backup::KeyFile;
use ::dynamodb::access::KeyFiles;
use environment::{Incoming, Network, Protection, Socket, Tcp};
use futures::future::BoxFuture;
use locks::Mutex;
use pulse::Work;
use router::{Access, AuditLog, BackupKeyring, Demands, Keyring};
use tls::{Admits, Certificates, Files, Secured};
use tokio::sync::Notify;
use tokio::time::timeout;
use tracing::{info, warn};
use watchdog::tasks::{restarting_on_thread, spawn_loop};

use crate::config::findings::Findings;
use crate::config::{backup, dynamodb, security};
use crate::failure::Failure;
use crate::folder::{self, KEYS, ZOOKEEPER_PEM};
use crate::moment;

const RELOAD_INTERVAL: Duration = Duration::from_secs(10);
/// Files count only if they stay the same for this long. A part of a list of keys can be valid.
const SETTLE_TIME: Duration = Duration::from_millis(200);
const MAX_KEY_WARNINGS: usize = 10;
const TASK: &str = "reading keys and certificates";

const INSECURE: &str = "--insecure-listen lets in clients without TLS or a key: restart without it \
                        when there are none";

/// See the [module](self).
#[derive(Debug, Default)]
pub(super) struct Security {
    certificates: Option<(PathBuf, Arc<Certificates>)>,
    keys: Option<(PathBuf, Arc<Keyring>)>,
    backup_keys: Option<(PathBuf, Arc<BackupKeyring>)>,
    audit_log: Option<Arc<AuditLog>>,
    /// Whether `--certs` is given, also if its files are refused.
    wants_tls: bool,
    /// `--insecure-listen`
    is_insecure: bool,
    /// Warnings about the settings.
    lasting: Mutex<Vec<String>>,
    /// Warnings about the files, as of the last reading.
    of_files: Mutex<Vec<String>>,
    /// Those about certificates and backup keys that it could not load.
    stale_files: Mutex<Vec<String>>,
    reload: Notify,
}

/// One reading of the files.
#[derive(Default, PartialEq)]
struct Reading {
    certificates: Option<Result<Files, String>>,
    /// With their policies.
    keys: Option<KeyFiles>,
    backup_keys: Option<Result<KeyFile, String>>,
}

impl Security {
    /// For a data node alone, which has no clients.
    pub(super) fn of_datanode(
        certs: Option<&Path>,
        is_insecure: bool,
        findings: &mut Findings,
    ) -> Self {
        let load = |path: &Path| {
            let certificates = Certificates::new(folder::certificates(path)?, now());
            let certificates = certificates.map_err(|error| folder::invalid(path, error))?;
            Ok::<_, Failure>((path.to_owned(), Arc::new(certificates)))
        };
        Self {
            certificates: certs.and_then(|path| findings.note(load(path))),
            wants_tls: certs.is_some(),
            is_insecure,
            ..Self::default()
        }
    }

    /// For a process with a router.
    pub(super) fn new(
        settings: &security::Settings,
        dynamodb: &dynamodb::Settings,
        backup: &backup::Settings,
        findings: &mut Findings,
    ) -> Self {
        let certs = settings.certs.as_deref();
        let of_datanode =
            Self::of_datanode(certs, dynamodb.insecure_listen == Some(true), findings);
        let open = |path: &Path| {
            AuditLog::open(path).map(Arc::new).map_err(|error| {
                Failure::usage(format!(
                    "can't write the audit log {}: {error}",
                    path.display()
                ))
            })
        };
        let keys = dynamodb
            .access_keys
            .clone()
            .or_else(|| Some(certs?.join(KEYS)));
        let keys = keys.and_then(|path| {
            let keyring = folder::load_keys(&path, Keyring::load, findings)?;
            Some((path, Arc::new(keyring)))
        });
        let backup_keys = backup.keys.clone();
        let backup_keys = backup_keys.and_then(|path| findings.note(load_backup_keys(path)));
        // Opening it creates the file, which a refused start must not do.
        let audit_log = settings
            .audit_log
            .as_deref()
            .filter(|_| !findings.has_refusals());
        Self {
            keys,
            backup_keys,
            audit_log: audit_log.and_then(|path| findings.note(open(path))),
            ..of_datanode
        }
    }

    /// The folder of `--certs`, and what was last read from it.
    pub(super) fn certificates(&self) -> Option<(&Path, &Arc<Certificates>)> {
        let (folder, certificates) = self.certificates.as_ref()?;
        Some((folder, certificates))
    }

    pub(super) fn wants_tls(&self) -> bool {
        self.wants_tls
    }

    pub(super) fn has_keys(&self) -> bool {
        self.keys.is_some()
    }

    /// Whether `--insecure-listen` is given.
    pub(super) fn is_insecure(&self) -> bool {
        self.is_insecure
    }

    /// Whether a file of keys, roles or policies can't be loaded.
    pub(super) fn has_stale_keys(&self) -> bool {
        (self.keys.as_ref())
            .is_some_and(|it| !it.1.mistakes().is_empty() || self.hung_files().is_some())
    }

    /// The URL of a port for clients.
    pub(super) fn url(&self, address: SocketAddr) -> String {
        let scheme = if self.certificates.is_some() {
            "https"
        } else {
            "http"
        };
        format!("{scheme}://{address}")
    }

    pub(super) fn network(self: &Arc<Self>, admits: Admits) -> Arc<dyn Network> {
        let mut inner: Arc<dyn Network> = Arc::new(Tcp);
        if let Some((_, certificates)) = self.certificates() {
            let certificates = Arc::clone(certificates);
            inner = Arc::new(Secured::new(inner, certificates, admits, self.is_insecure));
        }
        let security = Arc::clone(self);
        Arc::new(Reporting { inner, security })
    }

    pub(super) fn give_to(self: &Arc<Self>, router: &mut router::Options) {
        router.environment.network = self.network(Admits::Clients);
        if let Some((_, keyring)) = &self.backup_keys {
            router.backup_keys = Arc::clone(keyring);
        }
        router.access = Access {
            keyring: self.keys.as_ref().map(|(_, keyring)| Arc::clone(keyring)),
            demands: self.demands(),
            audit_log: self.audit_log.clone(),
            fetcher: Some(crate::issuers::fetcher(
                self.certificates().map(|(folder, _)| folder),
            )),
        };
    }

    /// With keys and nothing else, all ports are [on loopback](super::exposure), which counts as TLS.
    fn demands(&self) -> Demands {
        if self.has_keys() && !self.is_insecure {
            Demands::KeysAndTls
        } else if self.certificates.is_some() {
            Demands::ValidKeys
        } else {
            Demands::Nothing
        }
    }

    /// For a client of this process's own routers.
    pub(super) fn of_own_client(&self) -> Result<client::Security, Failure> {
        let mut security = client::Security::default();
        if let Some((path, certificates)) = self.certificates() {
            let trust = client::Trust::members(&certificates.files().ca);
            security = security.trusting(trust.map_err(|error| folder::invalid(path, error))?);
        }
        if let Some((_, keyring)) = &self.keys {
            let (id, secret) = keyring.own_key();
            security = security.with_key(client::Key::new(id, secret));
        }
        Ok(security)
    }

    /// Adds a warning about the settings.
    pub(super) fn warn_of(&self, warning: &str) {
        *self.lasting.lock() = vec![warning.to_owned()];
    }

    /// What an operator must mend.
    pub(super) fn warnings(&self) -> Vec<String> {
        let mut warnings = self.lasting.lock().clone();
        if self.is_insecure && self.certificates.is_some() {
            warnings.push(INSECURE.to_owned());
        }
        warnings.extend(self.of_files.lock().iter().cloned());
        warnings.extend(self.stale_files.lock().iter().cloned());
        warnings.extend(
            self.certificates()
                .into_iter()
                .flat_map(|(_, it)| it.warnings(now())),
        );
        warnings.extend(self.stale_keys());
        if let Some((_, keyring)) = &self.keys {
            warnings.extend(first_few(keyring.warnings()));
        }
        warnings.extend(self.hung_files());
        warnings.extend(self.audit_log.as_ref().and_then(|log| log.trouble()));
        warnings
    }

    /// One of the [warnings](Self::warnings) for which a new process would not start.
    pub(super) fn fatal_warning(&self) -> Option<String> {
        let stale_file = self.stale_files.lock().first().cloned();
        stale_file
            .or_else(|| self.certificates()?.1.expired(now()))
            .or_else(|| self.stale_keys().into_iter().next())
            .or_else(|| self.hung_files())
    }

    /// A warning for each of the first mistakes in the files of keys, roles and policies.
    fn stale_keys(&self) -> Vec<String> {
        let Some((path, keyring)) = &self.keys else {
            return Vec::new();
        };
        let (words, path) = (api::STALE_KEYS, path.display());
        let stale = |why| format!("{words} of {path}: {why} (changes in other files do hold)");
        let mistakes = keyring.mistakes();
        mistakes.iter().take(MAX_KEY_WARNINGS).map(stale).collect()
    }

    /// The warning if their reading does not end.
    fn hung_files(&self) -> Option<String> {
        if !watchdog::report().hung.contains(&Work::KeyFiles) {
            return None;
        }
        let (words, path) = match (&self.keys, &self.backup_keys) {
            (Some((path, _)), _) => (api::STALE_KEYS, path.as_path()),
            (None, Some((path, _))) => ("still uses the old backup keys", path.as_path()),
            (None, None) => ("still uses the old certificates", self.certificates()?.0),
        };
        Some(format!(
            "{words} of {}: reading the keys and certificates hangs",
            path.display()
        ))
    }

    /// Has the files read again now. Returns whether there are any.
    pub(super) fn request_reload(&self) -> bool {
        self.reload.notify_one();
        self.certificates.is_some() || self.keys.is_some() || self.backup_keys.is_some()
    }

    /// Reads the files again and again, and logs each new warning.
    pub(super) fn start_following(self: Arc<Self>) {
        spawn_loop(TASK, move || Arc::clone(&self).follow());
    }

    async fn follow(self: Arc<Self>) {
        *self.of_files.lock() = self.exposed_files();
        let mut logged = Vec::new();
        loop {
            self.log_new_warnings(&mut logged);
            let _ = timeout(RELOAD_INTERVAL, self.reload.notified()).await;
            let security = Arc::clone(&self);
            let reload = move || restarting_on_thread(TASK, || security.reload());
            let mut reloading = tokio::task::spawn_blocking(reload);
            while timeout(RELOAD_INTERVAL, &mut reloading).await.is_err() {
                self.log_new_warnings(&mut logged);
            }
        }
    }

    fn log_new_warnings(&self, logged: &mut Vec<String>) {
        let warnings = self.warnings();
        for warning in warnings.iter().filter(|it| !logged.contains(*it)) {
            warn!("{warning}");
        }
        *logged = warnings;
    }

    fn reload(&self) {
        let _busy = pulse::busy(Work::KeyFiles);
        let first = self.read();
        if first == Reading::default() {
            return;
        }
        std::thread::sleep(SETTLE_TIME);
        if self.read() == first {
            self.apply(first);
        } else {
            self.reload.notify_one();
        }
    }

    fn read(&self) -> Reading {
        let files = self
            .certificates()
            .map(|(path, _)| folder::certificates(path));
        let message = |failure: Failure| failure.message;
        let keys = self.keys.as_ref().map(|(path, keyring)| {
            let open = |name: &str| folder::read_named(&folder::parent(path).join(name));
            keyring.read(folder::read(path).map_err(message), open)
        });
        let backup_keys = self
            .backup_keys
            .as_ref()
            .map(|(path, _)| folder::backup_keys(path));
        Reading {
            certificates: files.map(|it| it.map_err(message)),
            keys,
            backup_keys: backup_keys.map(|it| it.map_err(message)),
        }
    }

    fn apply(&self, reading: Reading) {
        let mut stale = Vec::new();
        let report = |what: &str, path: &Path, result: Result<bool, String>| {
            let path = path.display();
            if result == Ok(true) {
                info!("read new {what} from {path}");
            }
            let why = result.err()?;
            Some(format!("still uses the old {what} of {path}: {why}"))
        };
        if let (Some((path, certificates)), Some(files)) =
            (self.certificates(), reading.certificates)
        {
            let renew = |files| {
                certificates
                    .renew(files, now())
                    .map_err(|it| it.to_string())
            };
            stale.extend(report("certificates", path, files.and_then(renew)));
        }
        if let (Some((path, keyring)), Some(files)) = (&self.keys, reading.keys) {
            report("access keys", path, Ok(keyring.reload_files(files)));
        }
        if let (Some((path, keyring)), Some(keys)) = (&self.backup_keys, reading.backup_keys) {
            stale.extend(report("backup keys", path, keys.map(|it| keyring.set(it))));
        }
        *self.stale_files.lock() = stale;
        let exposed = self.exposed_files();
        *self.of_files.lock() = exposed;
    }

    fn exposed_files(&self) -> Vec<String> {
        let secrets = [Files::KEY, Files::PUBLIC_KEY, ZOOKEEPER_PEM];
        let folder = self
            .certificates()
            .map(|(folder, _)| secrets.map(|it| folder.join(it)));
        let paths = folder
            .iter()
            .flatten()
            .chain(self.keys.as_ref().map(|(path, _)| path))
            .chain(self.backup_keys.as_ref().map(|(path, _)| path));
        paths.filter_map(|path| folder::exposed(path)).collect()
    }

    /// Writes the rest of the audit log, within this time.
    pub(super) fn close(&self, timeout: Duration) {
        if let Some(log) = &self.audit_log {
            log.close(timeout);
        }
    }
}

fn load_backup_keys(path: PathBuf) -> Result<(PathBuf, Arc<BackupKeyring>), Failure> {
    let keyring = BackupKeyring::default();
    keyring.set(folder::backup_keys(&path)?);
    Ok((path, Arc::new(keyring)))
}

/// Many policies can have warnings, which would hide all others.
fn first_few(mut warnings: Vec<String>) -> Vec<String> {
    if warnings.len() > MAX_KEY_WARNINGS {
        let more = warnings.split_off(MAX_KEY_WARNINGS - 1).len();
        warnings.push(format!(
            "the access keys have {more} more warnings: `minidynamo key check` prints those of all \
             policies"
        ));
    }
    warnings
}

fn now() -> u64 {
    moment::now() / 1000
}

/// A network that adds the warnings of its process to its own, for `status`.
#[derive(Debug)]
struct Reporting {
    inner: Arc<dyn Network>,
    security: Arc<Security>,
}

impl Network for Reporting {
    fn connect(&self, address: &str) -> BoxFuture<'static, io::Result<Socket>> {
        self.inner.connect(address)
    }

    fn listen(&self, address: SocketAddr) -> BoxFuture<'static, io::Result<Incoming>> {
        self.inner.listen(address)
    }

    fn listen_for_http2(&self, address: SocketAddr) -> BoxFuture<'static, io::Result<Incoming>> {
        self.inner.listen_for_http2(address)
    }

    fn protection(&self) -> Protection {
        let mut protection = self.inner.protection();
        protection.warnings.extend(self.security.warnings());
        protection.fatal_warning = self.security.fatal_warning();
        protection.has_stale_keys = self.security.has_stale_keys();
        protection
    }
}
