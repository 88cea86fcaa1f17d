//! Connects to a ZooKeeper ensemble.
//!
//! | ZooKeeper | a process that has had a session | a process that has not |
//! |---|---|---|
//! | can't be reached | retries | retries |
//! | refuses, because of a wrong user or certificate | retries and logs the reason | exits with the reason |
//!
//! A user who starts a process with a wrong password should see the error at once. But a process
//! that serves must not stop because of a change in the ensemble.

use std::io;
use std::net::{SocketAddr, ToSocketAddrs, UdpSocket};
use std::ops::RangeInclusive;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use async_trait::async_trait;
use coordination::records::{ClusterRecord, Record as _};
use coordination::tree::Node;
use coordination::{Connect, Error, Server, SessionState, SharedCoordination};
use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use locks::{Mutex, watch};
use model::ClusterId;
use model::address::is_loopback;
use tls::Files;
use tokio::net::TcpStream;
use zookeeper::{Addresses, ConnectOptions, ServerMonitor, Tls, TlsTexts};

use super::security::Security;
use crate::config::findings::Findings;
use crate::config::zookeeper::Settings;
use crate::duration;
use crate::failure::Failure;

/// With a shorter timeout, sessions fail or expire at once. With a longer one, a dead process would
/// stay registered for too long.
const SESSION_TIMEOUTS: RangeInclusive<Duration> =
    Duration::from_millis(500)..=Duration::from_mins(10);

/// After this silence the process logs that ZooKeeper does not answer.
const PATIENCE: Duration = Duration::from_secs(1);

/// Opens the ZooKeeper sessions of a process.
pub(super) struct Sessions {
    options: ConnectOptions,
    /// The number of sessions so far.
    opened: AtomicU64,
    /// The states of the sessions that have not ended.
    open: Mutex<Vec<watch::Receiver<SessionState>>>,
    /// The connect string without the path.
    servers: String,
    /// Whether it was logged that ZooKeeper does not answer.
    complained: AtomicBool,
    /// Why ZooKeeper has refused this process for good.
    refusal: watch::Sender<Option<String>>,
    monitor: OnceLock<ServerMonitor>,
}

impl Sessions {
    /// Checks the settings. Does not connect yet.
    pub(super) fn new(
        hosts: &str,
        session_timeout: Option<Duration>,
        settings: &Settings,
        security: &Security,
        findings: &mut Findings,
    ) -> Result<Arc<Self>, Failure> {
        let servers = hosts.split('/').next().unwrap_or_default();
        let named = |server: &str| !server.is_empty() && !server.starts_with(':');
        if !servers.split(',').all(named) || hosts.contains("://") || hosts.contains(' ') {
            return Err(Failure::usage(format!(
                "`{hosts}` is not a ZooKeeper connect string: expected HOST:PORT,HOST:PORT/CHROOT, for \
                 example zk1:2181,zk2:2181/minidynamo"
            )));
        }
        let mut options = ConnectOptions::new(hosts);
        options.resolver = |server| Box::pin(resolve(server));
        if let Some(timeout) = session_timeout {
            if SESSION_TIMEOUTS.contains(&timeout) {
                options.session_timeout = timeout;
            } else {
                findings.refuse(format!(
                    "--session-timeout {} is out of range: choose a value from 500ms to 10m, for \
                     example 6s",
                    duration::format(timeout)
                ));
            }
        }
        options.credentials = findings.note(settings.credentials()).flatten();
        options.tls = findings.note(settings.tls()).flatten();
        if let Some((folder, certificates)) =
            security.certificates().filter(|_| options.tls.is_none())
        {
            if settings.plaintext == Some(true) {
                security.warn_of("the connection to ZooKeeper has no TLS (--zookeeper-plaintext)");
            } else {
                let [ca, cert, key] =
                    [Files::CA, Files::CERT, Files::KEY].map(|it| folder.join(it));
                options.tls = Some(Tls { ca, cert, key });
                let certificates = Arc::clone(certificates);
                options.tls_texts = Some(TlsTexts(Arc::new(move || {
                    let files = certificates.files();
                    [files.ca, files.cert, files.key]
                })));
            }
        }
        if let Err(error) = options.check() {
            findings.refuse(error.to_string());
        }
        Ok(Arc::new(Self {
            options,
            opened: AtomicU64::new(0),
            open: Mutex::default(),
            servers: servers.to_owned(),
            complained: AtomicBool::new(false),
            refusal: watch::Sender::new(None),
            monitor: OnceLock::new(),
        }))
    }

    /// Begins to check each server of the ensemble. Only routers do, because servers log each check.
    pub(super) fn monitor_servers(&self) -> Result<(), Failure> {
        let monitor = ServerMonitor::start(&self.options).map_err(|error| {
            Failure::new(format!("can't check the servers of ZooKeeper: {error}"))
        })?;
        self.monitor.get_or_init(|| monitor);
        Ok(())
    }

    /// Logs once that ZooKeeper does not answer, before the connection attempt ends. So a user who
    /// has mistyped the address learns it early.
    async fn complain_once(&self) {
        tokio::time::sleep(PATIENCE).await;
        if self.complained.swap(true, Ordering::Relaxed) {
            return;
        }
        let servers = &self.servers;
        let cause = match tokio::time::timeout(PATIENCE, reach_any(servers)).await {
            Ok(Ok(())) => String::new(),
            Ok(Err(error)) => format!(" ({error})"),
            Err(_) => " (no connection)".to_owned(),
        };
        tracing::warn!(
            "ZooKeeper does not answer at {servers}{cause}: check --zookeeper. This process keeps trying"
        );
    }

    /// The number of sessions so far.
    pub(super) fn opened(&self) -> u64 {
        self.opened.load(Ordering::Relaxed)
    }

    /// The number of requests and sessions that ZooKeeper has refused so far.
    pub(super) fn refusals(&self) -> u64 {
        self.options.traffic.counts().refusals
    }

    /// The number of sessions that are connected.
    pub(super) fn connected(&self) -> usize {
        let open = self.open.lock();
        let connected = |session: &&watch::Receiver<_>| {
            is_in_use(session) && session.borrow().connected().is_some()
        };
        open.iter().filter(connected).count()
    }

    /// Whether a new process would find the address of any server.
    pub(super) async fn is_name_known(&self) -> bool {
        let look_up = |server: String| async move { environment::look_up_anew(&server).await };
        let servers = self.servers.split(',').map(with_port);
        let answers: FuturesUnordered<_> = servers.map(look_up).collect();
        answers.any(async |it| it.is_ok()).await
    }

    /// Fails if a new process could not register. It tries a session of its own, because the process's
    /// client may be blocked.
    pub(super) async fn check_registration(&self) -> Result<(), Error> {
        // Dropping the session closes it.
        self.options.connect().await?.check_writes().await
    }

    fn add(&self, session: &SharedCoordination) {
        self.opened.fetch_add(1, Ordering::Relaxed);
        let mut open = self.open.lock();
        open.retain(is_in_use);
        open.push(session.session());
    }

    /// Returns the reason when ZooKeeper has refused a process that never had a session.
    pub(super) async fn refused(&self) -> String {
        let mut refusal = self.refusal.subscribe();
        let refused = refusal.wait_for(Option::is_some).await;
        match refused.ok().and_then(|reason| reason.clone()) {
            Some(reason) => reason,
            None => std::future::pending().await,
        }
    }
}

/// Whether a session has neither expired nor been dropped.
fn is_in_use(session: &watch::Receiver<SessionState>) -> bool {
    session.has_changed().is_ok() && *session.borrow() != SessionState::Expired
}

/// Shares the look-ups of the process, which remember each name's last addresses.
async fn resolve(server: String) -> Addresses {
    match environment::resolve(&server).await {
        Ok(found) => Addresses {
            all: found.addresses,
            is_stale: found.is_stale,
        },
        Err(_) => Addresses::default(),
    }
}

/// Connects to any of the servers. If all fail, returns the last error.
async fn reach_any(servers: &str) -> io::Result<()> {
    let mut reached = Ok(());
    for server in servers.split(',') {
        reached = TcpStream::connect(with_port(server)).await.map(drop);
        if reached.is_ok() {
            break;
        }
    }
    reached
}

/// Adds ZooKeeper's default port to a server without a port.
fn with_port(server: &str) -> String {
    let port = server.rsplit_once(':').map(|(_, port)| port.parse::<u16>());
    match port {
        Some(Ok(_)) => server.to_owned(),
        _ => format!("{server}:2181"),
    }
}

/// Warns if this process advertises an address that only works on this machine, although ZooKeeper
/// runs on another one. Usually `--listen` was forgotten. Host names are resolved on a separate
/// thread.
pub(super) fn check_reachable(
    role: &'static str,
    advertised: String,
    hosts: &str,
    flag: &'static str,
) {
    let servers = hosts.split('/').next().unwrap_or_default().to_owned();
    let check = move || {
        if !is_loopback(&advertised) {
            return;
        }
        if let Some(server) = servers.split(',').find(|server| is_elsewhere(server)) {
            tracing::error!(
                "OTHER MACHINES CAN'T REACH THIS {role}: it tells them the address {advertised}, but ZooKeeper \
                 ({server}) is on another machine. Start it with {flag}, an address of this machine"
            );
        }
    };
    let _ = std::thread::Builder::new().spawn(check);
}

/// Whether a server is on another machine: none of its addresses belongs to this one.
fn is_elsewhere(server: &str) -> bool {
    let found = with_port(server).to_socket_addrs();
    let is_here = |address: SocketAddr| UdpSocket::bind((address.ip(), 0)).is_ok();
    found.is_ok_and(|found| {
        let found: Vec<_> = found.collect();
        !found.is_empty() && !found.into_iter().any(is_here)
    })
}

#[async_trait]
impl Connect for Sessions {
    async fn connect(&self) -> Result<SharedCoordination, Error> {
        let connecting = self.options.connect();
        tokio::pin!(connecting);
        let session = tokio::select! {
            session = &mut connecting => session,
            () = self.complain_once() => connecting.await,
        };
        match &session {
            Ok(session) => self.add(session),
            Err(error @ Error::Refused { .. }) if self.opened() == 0 => {
                self.refusal.send_replace(Some(error.to_string()));
            }
            Err(_) => {}
        }
        session
    }

    async fn check_servers(&self) -> Vec<Server> {
        match self.monitor.get() {
            Some(monitor) => monitor.check_now().await,
            None => Vec::new(),
        }
    }

    fn certificate_expiry(&self) -> Option<(u64, String)> {
        let certificates = self.monitor.get()?.certificates();
        certificates
            .map(|(der, address)| (tls::expiry(&der.into()), address))
            .min()
    }

    fn chroot(&self) -> Option<&str> {
        let path = self.options.hosts.strip_prefix(&self.servers)?;
        Some(if path.is_empty() {
            coordination::path::ROOT
        } else {
            path
        })
    }

    async fn cluster_at(&self, chroot: &str) -> Result<Option<ClusterId>, Error> {
        let read = async |root: &str, path: &str| {
            let hosts = format!("{}{root}", self.servers);
            let session = ConnectOptions {
                hosts,
                ..self.options.clone()
            }
            .connect()
            .await?;
            let znode = session.get(&format!("{path}{}", Node::Cluster)).await;
            session.close().await;
            znode
        };
        // A session creates its chroot, so one at the root comes first.
        let chroot = chroot.trim_end_matches('/');
        for (root, path) in [("", chroot), (chroot, "")] {
            match read(root, path).await {
                Err(Error::Refused { .. }) => {}
                znode => {
                    return Ok(znode?.and_then(|it| {
                        Some(ClusterRecord::decode_content(&it.data).ok()?.cluster_id)
                    }));
                }
            }
        }
        // The tree belongs to another user.
        Ok(None)
    }

    fn servers(&self) -> Vec<Server> {
        self.monitor.get().map_or_default(ServerMonitor::servers)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(hosts: &str, timeout: Option<Duration>, settings: &Settings) -> Result<(), Failure> {
        let security = Security::default();
        Findings::default()
            .run(|it| Sessions::new(hosts, timeout, settings, &security, it).map(drop))
    }

    #[test]
    fn connect_strings_are_checked_before_anything_starts() {
        let sessions = |hosts| check(hosts, None, &Settings::defaults());
        for hosts in ["zk1:2181", "zk1,zk2:2181/a/b", "[::1]:2181"] {
            assert!(sessions(hosts).is_ok(), "{hosts}");
        }
        for hosts in [
            "",
            "/a",
            "zk1,,zk2",
            ":2181",
            "tcp://zk1",
            "zk1, zk2",
            "zk1/a/",
        ] {
            let failure = sessions(hosts).unwrap_err();
            assert_eq!(failure.exit, 2, "{hosts}");
        }
    }

    #[test]
    fn a_session_timeout_that_no_session_survives_is_refused() {
        let with = |millis| {
            let timeout = Some(Duration::from_millis(millis));
            check("zk1", timeout, &Settings::defaults())
        };
        assert!(with(500).is_ok() && with(600_000).is_ok());
        for millis in [1, 499, 600_001] {
            assert_eq!(with(millis).unwrap_err().exit, 2, "{millis}");
        }
    }

    #[test]
    fn it_is_noticed_that_others_cannot_reach_a_loopback_address() {
        for (address, loopback) in [
            ("127.0.0.1:7500", true),
            ("[::1]:7500", true),
            ("localhost:7500", true),
            ("10.0.0.1:7500", false),
            ("db1:7500", false),
        ] {
            assert_eq!(is_loopback(address), loopback, "{address}");
        }
        for here in ["127.0.0.1:2181", "localhost", "[::1]:2181"] {
            assert!(!is_elsewhere(here), "{here}");
        }
        // Addresses reserved for documentation.
        assert!(is_elsewhere("192.0.2.1:2181") && is_elsewhere("192.0.2.1"));
    }

    #[test]
    fn certificates_are_read_before_anything_starts() {
        let file = || Some("/nonexistent.pem".into());
        let settings = Settings {
            tls_ca: file(),
            tls_cert: file(),
            tls_key: file(),
            ..Settings::defaults()
        };
        let failure = check("zk1", None, &settings).unwrap_err();
        assert_eq!(failure.exit, 2);
        assert!(failure.message.contains("/nonexistent.pem"));
    }
}
