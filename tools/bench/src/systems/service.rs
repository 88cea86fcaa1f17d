//! A running system whose clients each have a connection of their own.

use std::path::Path;
use std::process::Command;

use tls::Trust;

use super::ours::{NODES, start_zookeeper};
use crate::Failure;
use crate::dynamodb::Items;
use crate::http::Endpoint;
use crate::points::Work;
use crate::server::Server;
use crate::signature::{KEY_ID, SECRET};

/// What the servers of a cluster demand.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Security {
    None,
    /// Signatures of a known key.
    Keys,
    /// The same, and TLS to the clients and between the servers.
    Certs,
}

pub(crate) struct Service {
    /// The processes. ZooKeeper, if there is one, is the last.
    pub(crate) servers: Vec<Server>,
    /// One for each process except ZooKeeper.
    pub(crate) endpoints: Vec<Endpoint>,
}

impl Service {
    /// Three processes of `minidynamo server`, and ZooKeeper.
    pub(crate) async fn cluster(
        program: &Path,
        directory: &Path,
        security: Security,
    ) -> Result<Self, Failure> {
        let certs = directory.join("certs/cluster");
        let (trust, keys) = match security {
            Security::Certs => (Some(certify(program, directory)?), certs.join("keys.toml")),
            _ => (None, directory.join("keys.toml")),
        };
        let key = format!("[[key]]\nid = '{KEY_ID}'\nrights = 'admin'\nsecret = '{SECRET}'\n");
        crate::write(&keys, &key)?;
        let (zookeeper, hosts) = start_zookeeper(directory).await?;
        let mut servers = Vec::new();
        for number in 1..=NODES {
            let name = format!("server-{number}");
            let mut command = Command::new(program);
            command.args(["server", "--zookeeper", &hosts, "--log-level", "warn"]);
            command.args(["--grpc-port", "0", "--datanode-port", "0"]);
            command.args(["--dynamodb-listen", "127.0.0.1:0"]);
            command.args(["--admin-listen", "127.0.0.1:0"]);
            command.arg("--data-dir").arg(directory.join(&name));
            match security {
                Security::None => &mut command,
                Security::Keys => command.arg("--access-keys").arg(&keys),
                Security::Certs => command
                    .args(["--zookeeper-plaintext", "--certs"])
                    .arg(&certs),
            };
            servers.push(Server::start(&name, command, directory)?);
        }
        let mut endpoints = Vec::new();
        for server in &mut servers {
            endpoints.push(Endpoint {
                address: server.nth_address(1).await?,
                trust: trust.clone(),
            });
        }
        servers.push(zookeeper);
        Ok(Self { servers, endpoints })
    }

    /// Creates the table for items, and waits until every endpoint knows it.
    pub(crate) async fn create_items(&mut self, shards: Option<u32>) -> Result<(), Failure> {
        for (server, endpoint) in self.servers.iter_mut().zip(&self.endpoints) {
            let client = Items::new(endpoint, Work::PutItem, 1);
            let created = async || client.create_table(shards).await.then_some(());
            server.until(created).await?;
        }
        Ok(())
    }

    pub(crate) fn pids(&self) -> Vec<u32> {
        self.servers.iter().map(Server::pid).collect()
    }

    pub(crate) fn check(&mut self) -> Result<(), Failure> {
        self.servers.iter_mut().try_for_each(Server::check)
    }
}

/// Creates the folder `certs`, and returns the trust in its CA.
fn certify(program: &Path, directory: &Path) -> Result<Trust, Failure> {
    let certs = directory.join("certs");
    let mut command = Command::new(program);
    command.args(["certs", "create", "--hosts", "localhost"]);
    let output = command.arg(&certs).output();
    let output = output.map_err(Failure::to("create certificates"))?;
    if !output.status.success() {
        let reason = String::from_utf8_lossy(&output.stderr);
        return Err(Failure::to("create certificates")(reason));
    }
    let pem = std::fs::read_to_string(certs.join("cluster/ca.pem"));
    Trust::ca(&pem.map_err(Failure::to("read the CA"))?).map_err(Failure::to("use the CA"))
}
