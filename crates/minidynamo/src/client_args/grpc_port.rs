//! Finds the gRPC port of a router by its address for DynamoDB's protocol.
//!
//! The question is a health check without any key. Its answer can choose a port, but never another
//! machine. TLS runs above this network, and still checks the host that the user has given.

use std::io::{self, Read as _, Write as _};
use std::net::{IpAddr, SocketAddr, TcpStream, ToSocketAddrs as _};
use std::sync::Arc;
use std::time::{Duration, Instant};

use environment::{Incoming, Network, Socket};
use futures::future::BoxFuture;
use router::GRPC_PORT_HEADER;

use crate::config::defaults::ROUTER_LISTEN;

/// Less than the client's timeout for a connection.
const TIMEOUT: Duration = Duration::from_millis(1500);
/// A router that hangs must leave time for the next one.
const TIMEOUT_AMONG_SEVERAL: Duration = Duration::from_millis(300);
const MAX_HEAD_BYTES: usize = 4096;

const NO_ROUTE: &str = "this port serves DynamoDB's protocol, but it is forwarded, or gRPC listens on \
                        another address: give the router's gRPC address";

#[derive(Debug, PartialEq, Eq)]
struct Answer {
    is_local: bool,
    grpc: Option<SocketAddr>,
}

/// Whether `minidynamo local` runs on this machine at this address.
pub(super) fn is_local(address: SocketAddr) -> bool {
    let answer = ask(&address.to_string(), Instant::now() + TIMEOUT);
    answer.is_some_and(|answer| answer.is_local && answer.grpc.is_some())
}

/// A network that connects to a router's gRPC port, whichever of its ports is given. It asks before
/// each connection, because `local` has another gRPC port after each start.
#[derive(Debug)]
pub(super) struct ToGrpcPort {
    pub(super) inner: Arc<dyn Network>,
    pub(super) has_several_routers: bool,
    /// The user has not given the address, so no other server there may get a request.
    pub(super) only_local: bool,
}

impl Network for ToGrpcPort {
    fn connect(&self, address: &str) -> BoxFuture<'static, io::Result<Socket>> {
        if address.ends_with(&format!(":{}", ROUTER_LISTEN.port())) {
            return self.inner.connect(address);
        }
        let (inner, address) = (Arc::clone(&self.inner), address.to_owned());
        let only_local = self.only_local;
        let timeout = if self.has_several_routers {
            TIMEOUT_AMONG_SEVERAL
        } else {
            TIMEOUT
        };
        Box::pin(async move {
            let deadline = Instant::now() + timeout;
            let given = inner.connect(&address).await?;
            // Not `spawn_blocking`, because the end of the command would wait for that.
            let (answer, answered) = tokio::sync::oneshot::channel();
            std::thread::Builder::new().spawn(move || answer.send(ask(&address, deadline)))?;
            let answer = tokio::time::timeout_at(deadline.into(), answered).await;
            let answer = answer.ok().and_then(Result::ok).flatten();
            if only_local && !answer.as_ref().is_some_and(|answer| answer.is_local) {
                return Err(io::Error::other("`minidynamo local` does not answer there"));
            }
            match answer.map(|answer| answer.grpc) {
                Some(Some(grpc)) => inner.connect(&grpc.to_string()).await,
                Some(None) => Err(io::Error::other(NO_ROUTE)),
                None => Ok(given),
            }
        })
    }

    fn listen(&self, address: SocketAddr) -> BoxFuture<'static, io::Result<Incoming>> {
        self.inner.listen(address)
    }
}

/// `None` unless a router answers there on its port for DynamoDB's protocol.
fn ask(address: &str, deadline: Instant) -> Option<Answer> {
    let left = || deadline.checked_duration_since(Instant::now());
    let (host, _) = address.rsplit_once(':')?;
    let mut candidates = address.to_socket_addrs().ok()?;
    let mut stream = candidates.find_map(|it| TcpStream::connect_timeout(&it, left()?).ok())?;
    let (own, reached) = (stream.local_addr().ok()?, stream.peer_addr().ok()?);
    let request = format!(
        "HEAD /health/live HTTP/1.1\r\nhost: {reached}\r\nconnection: close\r\n\
         {GRPC_PORT_HEADER}: {own} {} {host}\r\n\r\n",
        reached.ip()
    );
    stream.write_all(request.as_bytes()).ok()?;
    let (mut head, mut part) = (String::new(), [0; 512]);
    while !head.contains("\r\n\r\n") {
        stream.set_read_timeout(Some(left()?)).ok()?;
        let read = stream.read(&mut part).ok()?;
        head.push_str(&String::from_utf8_lossy(&part[..read]));
        if read == 0 || !head.starts_with('H') || head.len() > MAX_HEAD_BYTES {
            return None;
        }
    }
    parse(&head, reached.ip())
}

fn parse(head: &str, reached: IpAddr) -> Option<Answer> {
    let mut headers = head.lines().filter_map(|line| line.split_once(':'));
    let (_, value) = headers.find(|(name, _)| name.eq_ignore_ascii_case(GRPC_PORT_HEADER))?;
    let mut words = value.split_whitespace();
    let is_local = words.next()? == "local";
    let grpc = words.next().and_then(|word| word.parse().ok());
    let is_there = |grpc: &SocketAddr| {
        grpc.ip() == reached || (grpc.ip().is_loopback() && reached.is_loopback())
    };
    Some(Answer {
        is_local,
        grpc: grpc.filter(is_there),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_answer_never_leads_to_another_machine() {
        for (reached, named, is_followed) in [
            ("10.0.0.1", "10.0.0.1:7", true),
            ("::1", "127.0.0.1:7", true),
            ("10.0.0.1", "10.0.0.2:7", false),
            ("10.0.0.1", "127.0.0.1:7", false),
            ("127.0.0.1", "10.0.0.1:7", false),
            ("127.0.0.1", "localhost:7", false),
            ("127.0.0.1", "", false),
        ] {
            let head = format!("HTTP/1.1 200 OK\r\n{GRPC_PORT_HEADER}: router {named}\r\n\r\n");
            let answer = parse(&head, reached.parse().unwrap()).unwrap();
            assert_eq!(answer.grpc.is_some(), is_followed, "{reached} {named}");
        }
        assert_eq!(parse("HTTP/1.1 200 OK\r\n\r\n", ROUTER_LISTEN.ip()), None);
    }
}
