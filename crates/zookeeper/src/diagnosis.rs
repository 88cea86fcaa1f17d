//! Diagnosing a failed TLS connection.
//!
//! The client reports only that there is no session. So this module opens its own connection and
//! checks how far it gets. With TLS 1.3, the client finishes the handshake before the server has
//! checked the client's certificate. So a rejection arrives as the first data, and the last step
//! reads it.

use std::io::{self, ErrorKind, Read as _};
use std::net::{TcpStream, ToSocketAddrs as _};
use std::sync::Arc;
use std::time::Duration;

use rustls::{ClientConfig, ClientConnection, StreamOwned};

use crate::tls::check_host;

/// The timeout of each step with each server.
const PATIENCE: Duration = Duration::from_secs(1);

/// The result for a list of servers. The reasons name each server.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Diagnosis {
    /// TLS works with at least one server.
    Well,
    /// No server works, and some were unreachable.
    Unreachable(String),
    /// Each server rejected this client's certificate or was rejected by the client.
    Refused(String),
}

/// The problem with one server.
enum Problem {
    /// The server can't be connected to or does not respond.
    Unreachable(String),
    /// TLS fails permanently.
    Refused(String),
}

/// Tries all servers, one by one.
pub(super) async fn diagnose(servers: Vec<(String, u16)>, config: &Arc<ClientConfig>) -> Diagnosis {
    let config = Arc::clone(config);
    let trying = tokio::task::spawn_blocking(move || try_all(&servers, &config));
    // The task fails only if the runtime shuts down.
    trying.await.unwrap_or(Diagnosis::Well)
}

fn try_all(servers: &[(String, u16)], config: &Arc<ClientConfig>) -> Diagnosis {
    let mut reasons = Vec::new();
    let mut all_refused = true;
    for (host, port) in servers {
        let reason = match try_one(host, *port, config) {
            Ok(()) => return Diagnosis::Well,
            Err(Problem::Refused(reason)) => reason,
            Err(Problem::Unreachable(reason)) => {
                all_refused = false;
                reason
            }
        };
        reasons.push(format!("{host}:{port}: {reason}"));
    }
    let reasons = reasons.join("; ");
    if all_refused {
        Diagnosis::Refused(reasons)
    } else {
        Diagnosis::Unreachable(reasons)
    }
}

fn try_one(host: &str, port: u16, config: &Arc<ClientConfig>) -> Result<(), Problem> {
    let refused = |reason: String| Problem::Refused(reason);
    let name = check_host(host).map_err(|error| refused(error.to_string()))?;
    let mut socket = reach(host, port).map_err(Problem::Unreachable)?;
    let tls = ClientConnection::new(Arc::clone(config), name);
    let mut tls = tls.map_err(|error| refused(error.to_string()))?;
    while tls.is_handshaking() {
        tls.complete_io(&mut socket)
            .map_err(|error| match error.kind() {
                ErrorKind::InvalidData => refused(whose(&error)),
                ErrorKind::UnexpectedEof => refused(
                    "it closed the connection during the TLS handshake: is this its TLS port?"
                        .to_owned(),
                ),
                _ => Problem::Unreachable(format!("no TLS handshake: {error}")),
            })?;
    }
    match StreamOwned::new(tls, socket).read(&mut [0]) {
        // A server sends data first only to reject the client, so a timeout means success.
        Err(error) if is_timeout(error.kind()) => Ok(()),
        Err(error) if error.kind() == ErrorKind::InvalidData => Err(refused(whose(&error))),
        Err(error) => Err(Problem::Unreachable(error.to_string())),
        Ok(_) => Err(Problem::Unreachable(
            "it closed the connection after the TLS handshake".to_owned(),
        )),
    }
}

/// Says which side rejected the other.
fn whose(error: &io::Error) -> String {
    let inner = error.get_ref().and_then(|inner| inner.downcast_ref());
    match inner {
        Some(rustls::Error::AlertReceived(_)) => {
            format!("it rejected this process's certificate: {error}")
        }
        _ => format!("its certificate is not trusted: {error}"),
    }
}

pub(super) fn is_timeout(kind: ErrorKind) -> bool {
    matches!(kind, ErrorKind::WouldBlock | ErrorKind::TimedOut)
}

pub(super) fn reach(host: &str, port: u16) -> Result<TcpStream, String> {
    let addresses = (host, port).to_socket_addrs();
    let addresses = addresses.map_err(|error| format!("unknown host: {error}"))?;
    let mut last = "the host has no address".to_owned();
    for address in addresses {
        let connected = TcpStream::connect_timeout(&address, PATIENCE).and_then(|socket| {
            socket.set_read_timeout(Some(PATIENCE))?;
            socket.set_write_timeout(Some(PATIENCE))?;
            Ok(socket)
        });
        match connected {
            Ok(socket) => return Ok(socket),
            Err(error) => last = error.to_string(),
        }
    }
    Err(last)
}
