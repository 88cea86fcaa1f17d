//! Tells the command line where gRPC is, when it was given the address for DynamoDB's protocol.
//!
//! The question is a header of a health check, and the answer is a header of its response. Behind a
//! balancer, a tunnel or a container's mapped port, our gRPC address may lead the client to another
//! program. So the client says how it sees the connection, and gets an address only if that fits.
//!
//! This port does not serve gRPC itself, because operators open the two ports to different callers.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use http::{HeaderMap, HeaderValue};

/// In a request: the client's socket address, the IP address that it has reached, and the host that
/// it was given. In a response: `local` or `router`, and then the gRPC address if there is one.
pub const GRPC_PORT_HEADER: &str = "x-minidynamo-grpc";

/// Where a router serves gRPC.
#[derive(Debug, Default)]
pub(crate) struct GrpcPort {
    pub(crate) bound: Vec<SocketAddr>,
    pub(crate) advertised: String,
}

impl GrpcPort {
    /// `None` if the request does not ask.
    pub(super) fn answer(
        &self,
        request: &HeaderMap,
        peer: Option<SocketAddr>,
        is_local: bool,
    ) -> Option<HeaderValue> {
        let question = request.get(GRPC_PORT_HEADER)?.to_str().ok()?;
        let kind = if is_local { "local" } else { "router" };
        match self.address_for(question, peer?) {
            Some(address) => format!("{kind} {address}").parse().ok(),
            None => Some(HeaderValue::from_static(kind)),
        }
    }

    fn address_for(&self, question: &str, peer: SocketAddr) -> Option<SocketAddr> {
        let mut words = question.split(' ');
        let client: SocketAddr = words.next()?.parse().ok()?;
        let reached: IpAddr = words.next()?.parse().ok()?;
        let given = words.next()?;
        if reached.is_loopback() {
            // Only a connection that nobody has forwarded shows that both mean the same loopback.
            let is_direct = client == SocketAddr::new(peer.ip().to_canonical(), peer.port());
            let found = self.bound.iter().copied().find_map(on_loopback);
            return found.filter(|_| is_direct);
        }
        if let Some(bound) = self.bound.iter().find(|bound| bound.ip() == reached) {
            return Some(*bound);
        }
        let (host, port) = self.advertised.rsplit_once(':')?;
        let is_ours = host.eq_ignore_ascii_case(given)
            || host.trim_matches(['[', ']']).parse() == Ok(reached);
        is_ours.then_some(SocketAddr::new(reached, port.parse().ok()?))
    }
}

fn on_loopback(mut bound: SocketAddr) -> Option<SocketAddr> {
    match bound.ip() {
        IpAddr::V4(Ipv4Addr::UNSPECIFIED) => bound.set_ip(Ipv4Addr::LOCALHOST.into()),
        IpAddr::V6(Ipv6Addr::UNSPECIFIED) => bound.set_ip(Ipv6Addr::LOCALHOST.into()),
        _ => {}
    }
    bound.ip().is_loopback().then_some(bound)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_client_gets_only_an_address_that_leads_it_to_this_router() {
        // The bound and the advertised address, the peer, the question, and the answer.
        for case in [
            "127.0.0.1:7,127.0.0.1:7,127.0.0.1:5,127.0.0.1:5 127.0.0.1 localhost,127.0.0.1:7",
            "127.0.0.1:7,127.0.0.1:7,[::1]:5,[::1]:5 ::1 localhost,127.0.0.1:7",
            "0.0.0.0:7,db:9,[::ffff:127.0.0.1]:5,127.0.0.1:5 127.0.0.1 localhost,127.0.0.1:7",
            "10.0.0.1:7,10.0.0.1:7,10.0.0.2:5,10.0.0.2:5 10.0.0.1 db,10.0.0.1:7",
            "0.0.0.0:7,db:9,10.0.0.2:5,10.0.0.2:5 10.0.0.1 db,10.0.0.1:9",
            "0.0.0.0:7,10.0.0.1:9,10.0.0.2:5,10.0.0.2:5 10.0.0.1 db,10.0.0.1:9",
            // A tunnel, a container, and a balancer.
            "127.0.0.1:7,127.0.0.1:7,127.0.0.1:6,127.0.0.1:5 127.0.0.1 localhost,",
            "0.0.0.0:7,localhost:7,172.17.0.1:5,127.0.0.1:5 127.0.0.1 localhost,",
            "0.0.0.0:7,db:7,10.0.0.9:6,10.0.0.2:5 10.0.0.9 balancer,",
            // gRPC listens on another interface.
            "127.0.0.1:7,127.0.0.1:7,10.0.0.2:5,10.0.0.2:5 10.0.0.1 db,",
            "10.0.0.1:7,10.0.0.1:7,127.0.0.1:5,127.0.0.1:5 127.0.0.1 localhost,",
            "127.0.0.1:7,127.0.0.1:7,127.0.0.1:5,nonsense,",
        ] {
            let parts: Vec<_> = case.split(',').collect();
            let port = GrpcPort {
                bound: vec![parts[0].parse().unwrap()],
                advertised: parts[1].to_owned(),
            };
            let found = port.address_for(parts[3], parts[2].parse().unwrap());
            assert_eq!(found, parts[4].parse().ok(), "{case}");
        }
    }
}
