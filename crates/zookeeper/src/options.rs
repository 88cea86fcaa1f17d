//! Connection options.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use coordination::{Connect, Coordination, Error, path};
use zookeeper_client as zk;

use crate::addresses::{Resolver, ask_system};
use crate::tls::check_host;
use crate::{Credentials, Tls, TlsTexts, Traffic, ZooKeeper};

/// The default port, with or without TLS.
const DEFAULT_PORT: u16 = 2181;

/// The options for connecting to an ensemble.
#[derive(Debug, Clone)]
pub struct ConnectOptions {
    /// The servers, and optionally a chroot for this system's tree:
    /// `zk1:2181,zk2:2181,zk3:2181/minidynamo`. The default port is 2181.
    pub hosts: String,
    /// The user who owns the znodes. If `None`, any client may read and write them.
    pub credentials: Option<Credentials>,
    /// If set, all connections use TLS, otherwise plain TCP.
    pub tls: Option<Tls>,
    /// If set, has the contents of the files of `tls`.
    pub tls_texts: Option<TlsTexts>,
    /// How long the session lives without contact (6 s). The server may adjust it to its own
    /// limits.
    pub session_timeout: Duration,
    /// The maximum duration of a call (4 s). Never longer than the session timeout.
    pub request_timeout: Duration,
    /// How long [`connect`](crate::ZooKeeper::connect) keeps trying (10 s).
    pub connect_timeout: Duration,
    /// Counters for all sessions that are opened with these options or clones of them.
    pub traffic: Traffic,
    /// Looks up the servers for a new session.
    pub resolver: Resolver,
}

impl ConnectOptions {
    /// The default options for these servers.
    pub fn new(hosts: impl Into<String>) -> Self {
        Self {
            hosts: hosts.into(),
            credentials: None,
            tls: None,
            tls_texts: None,
            session_timeout: Duration::from_secs(6),
            request_timeout: Duration::from_secs(4),
            connect_timeout: Duration::from_secs(10),
            traffic: Traffic::default(),
            resolver: ask_system,
        }
    }

    /// Validates the options without connecting. Fails with [`Error::InvalidOptions`] or
    /// [`Error::InvalidPath`] if the servers, the chroot or the certificates are invalid.
    pub fn check(&self) -> Result<(), Error> {
        self.split_hosts()?;
        self.tls.as_ref().map_or(Ok(()), Tls::check)
    }

    /// The access control list of every znode that is created.
    pub(super) fn acl(&self) -> Vec<zk::Acl> {
        match &self.credentials {
            Some(credentials) => vec![credentials.acl()],
            None => zk::Acls::anyone_all().to_vec(),
        }
    }

    pub(super) fn effective_request_timeout(&self) -> Duration {
        self.request_timeout.min(self.session_timeout)
    }

    /// Splits the hosts into the servers and the chroot (`/` if there is none).
    pub(super) fn split_hosts(&self) -> Result<(&str, &str), Error> {
        let (hosts, chroot) = match self.hosts.find('/') {
            None => (self.hosts.as_str(), path::ROOT),
            Some(slash) => self.hosts.split_at(slash),
        };
        if hosts.split(',').any(str::is_empty) {
            return Err(Error::InvalidOptions {
                reason: format!("`{}` has no host name", self.hosts),
            });
        }
        path::validate(chroot)?;
        if self.tls.is_some() {
            // The client does not validate the names.
            for (host, _) in servers(hosts)? {
                check_host(&host)?;
            }
        }
        Ok((hosts, chroot))
    }

    pub(super) fn servers(&self) -> Result<Vec<(String, u16)>, Error> {
        servers(self.split_hosts()?.0)
    }
}

#[async_trait]
impl Connect for ConnectOptions {
    async fn connect(&self) -> Result<Arc<dyn Coordination>, Error> {
        let session = ZooKeeper::connect(self.clone()).await?;
        Ok(Arc::new(session))
    }
}

fn servers(hosts: &str) -> Result<Vec<(String, u16)>, Error> {
    let parse = |server: &str| {
        let (host, port) = match server.rsplit_once(':') {
            // In an IPv6 address the colons are in brackets.
            Some((host, port)) if !port.ends_with(']') => (host, port.parse().ok()?),
            _ => (server, DEFAULT_PORT),
        };
        let bare = host.strip_prefix('[').and_then(|h| h.strip_suffix(']'));
        Some((bare.unwrap_or(host).to_owned(), port))
    };
    let server = |text: &str| {
        parse(text).ok_or_else(|| Error::InvalidOptions {
            reason: format!("`{text}` is not HOST:PORT"),
        })
    };
    hosts.split(',').map(server).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hosts_and_chroot_are_told_apart() {
        for (text, hosts, chroot) in [
            ("a", "a", "/"),
            ("a:1,b:2", "a:1,b:2", "/"),
            ("a:1,b:2/", "a:1,b:2", "/"),
            ("a:1,b:2/x/y", "a:1,b:2", "/x/y"),
        ] {
            let options = ConnectOptions::new(text);
            assert_eq!(options.split_hosts(), Ok((hosts, chroot)), "{text}");
        }
        for text in ["", "/x", "a,,b", "a,/x", "a/x/", "tcp://a"] {
            assert!(ConnectOptions::new(text).split_hosts().is_err(), "{text}");
        }
    }

    #[test]
    fn hosts_and_ports_are_told_apart_as_the_client_does_it() {
        let parsed = servers("a:1,b,[::1]:3,[::1],10.0.0.1:4").unwrap();
        let parsed: Vec<_> = parsed.iter().map(|(h, p)| (h.as_str(), *p)).collect();
        let expected = [
            ("a", 1),
            ("b", 2181),
            ("::1", 3),
            ("::1", 2181),
            ("10.0.0.1", 4),
        ];
        assert_eq!(parsed, expected);
        assert!(servers("a:x").is_err());
    }

    #[test]
    fn a_host_that_no_certificate_can_be_for_is_refused_with_tls() {
        let mut options = ConnectOptions::new("a b:1");
        assert!(options.split_hosts().is_ok());
        options.tls = Some(Tls {
            ca: "ca".into(),
            cert: "cert".into(),
            key: "key".into(),
        });
        let error = options.check().unwrap_err().to_string();
        assert!(error.contains("`a b`"), "{error}");
    }

    #[test]
    fn no_call_waits_longer_than_a_session_lasts() {
        let mut options = ConnectOptions::new("a");
        assert_eq!(options.effective_request_timeout(), Duration::from_secs(4));
        options.session_timeout = Duration::from_secs(1);
        assert_eq!(options.effective_request_timeout(), Duration::from_secs(1));
    }
}
