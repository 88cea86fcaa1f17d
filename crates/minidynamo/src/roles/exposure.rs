//! Decides which addresses a process may listen on.
//!
//! Without TLS, whoever reaches a port can delete tables, or read the requests of others. So a port
//! opens beyond loopback only with `--certs` or `--insecure-listen`. Access keys alone are not
//! enough: a data node knows none, and gRPC's clients send theirs only over TLS or loopback.
//!
//! Each role calls [`check`] with all its listeners, before it touches its data or ZooKeeper. Only
//! the bound address counts, because `--advertise` opens nothing.
//!
//! The [admin port](super::admin) is not among them. Health checks and metrics are for everyone, and
//! the [console](crate::console) checks each connection itself.

use std::fmt;
use std::net::SocketAddr;

use super::security::Security;
use crate::failure::Failure;

/// A port that gives access to data.
#[derive(Debug, Clone, Copy)]
pub(super) enum Listener {
    DynamoDb(SocketAddr),
    Grpc(SocketAddr),
    DataNode(SocketAddr),
}

impl Listener {
    pub(super) fn of_router(options: &router::Options) -> Vec<Self> {
        let dynamodb = options.dynamodb.as_ref();
        let mut all = Vec::from_iter(dynamodb.map(|it| Self::DynamoDb(it.listen)));
        all.push(Self::Grpc(options.listen));
        all.extend(options.also_listen.map(Self::Grpc));
        all
    }

    fn is_on_loopback(self) -> bool {
        match self {
            Self::Grpc(_) | Self::DataNode(_) if mutant!(OnlyDynamoDbPortChecked) => true,
            Self::DynamoDb(address) | Self::Grpc(address) | Self::DataNode(address) => {
                address.ip().to_canonical().is_loopback()
            }
        }
    }
}

impl fmt::Display for Listener {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::DynamoDb(address) => write!(f, "{address} (DynamoDB's protocol)"),
            Self::Grpc(address) => write!(f, "{address} (gRPC)"),
            Self::DataNode(address) => write!(f, "{address} (data node)"),
        }
    }
}

/// Fails if other machines could reach one of these ports without TLS, and nobody has allowed that.
pub(super) fn check(listeners: &[Listener], security: &Security) -> Result<(), Failure> {
    let open = listeners.iter().filter(|it| !it.is_on_loopback());
    let open: Vec<_> = open.map(Listener::to_string).collect();
    if open.is_empty() || security.wants_tls() || security.is_insecure() {
        return Ok(());
    }
    Err(Failure::usage(format!(
        "other machines could reach {} without TLS: give --certs DIR (see `minidynamo certs \
         create`), or --insecure-listen if you trust all of them with your data (in the file: \
         `insecure_listen = true` under [dynamodb])",
        open.join(", ")
    )))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::findings::Findings;

    #[test]
    fn only_loopback_needs_no_flag() {
        for (address, is_loopback) in [
            ("127.0.0.1:7", true),
            ("127.9.9.9:0", true),
            ("[::1]:7", true),
            ("[::ffff:127.0.0.1]:7", true),
            ("192.0.2.1:7", false),
            ("0.0.0.0:0", false),
            ("[::]:7", false),
            ("[::ffff:0.0.0.0]:7", false),
            ("[::ffff:192.0.2.1]:7", false),
            ("[fe80::1]:7", false),
        ] {
            for port in [Listener::DynamoDb, Listener::Grpc, Listener::DataNode] {
                let listeners = [port(address.parse().unwrap())];
                for is_insecure in [false, true] {
                    let security =
                        Security::of_datanode(None, is_insecure, &mut Findings::default());
                    let is_allowed = check(&listeners, &security).is_ok();
                    assert_eq!(is_allowed, is_loopback || is_insecure, "{listeners:?}");
                }
            }
        }
    }

    #[test]
    fn the_mutant_is_noticed() {
        let mutant = mutants::Mutant("OnlyDynamoDbPortChecked");
        mutants::assert_noticed(mutant, only_loopback_needs_no_flag, "Grpc(192.0.2.1:7)");
    }
}
