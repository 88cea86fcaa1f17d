//! Starts the compared systems and connects the load generator to them.

mod bare;
mod emulator;
mod members;
pub(crate) mod ours;
mod service;

use std::path::{Path, PathBuf};

pub(crate) use bare::Bare;
pub(crate) use emulator::Emulator;
pub(crate) use members::Members;
pub(crate) use ours::{Flags, Ours};
pub(crate) use service::{Security, Service};

use crate::Failure;
use crate::dynamodb::Items;
use crate::http::Endpoint;
use crate::options::Options;
use crate::points::{System, Work};
use crate::server::Server;

/// All systems, running.
pub(crate) struct Systems {
    pub(crate) ours: Ours,
    pub(crate) etcd: Members,
    pub(crate) ceiling: Bare,
    /// Only for DynamoDB's protocol.
    pub(crate) emulator: Option<Emulator>,
    /// Likewise. They differ only in their security.
    pub(crate) clusters: Vec<(System, Service)>,
}

impl Systems {
    /// Starts all systems, the emulator only for DynamoDB's protocol. `directory` receives their
    /// data.
    pub(crate) async fn start(options: &Options, directory: &Path) -> Result<Self, Failure> {
        let (places, connections) = (&options.places, options.connections);
        let emulator = if options.dynamodb {
            Some(Emulator::start(&places.emulator, directory).await?)
        } else {
            None
        };
        let mut ours =
            Ours::start(&places.minidynamo, directory, connections, Flags::default()).await?;
        let mut clusters = Vec::new();
        if options.dynamodb {
            ours.create_items().await?;
            for (system, security) in [
                (System::Plain, Security::None),
                (System::Keys, Security::Keys),
                (System::Certs, Security::Certs),
            ] {
                let directory = make_directory(directory, &format!("{system:?}"))?;
                let mut cluster =
                    Service::cluster(&places.minidynamo, &directory, security).await?;
                create_items(&mut cluster.servers[0], &cluster.endpoints[0]).await?;
                clusters.push((system, cluster));
            }
        }
        Ok(Self {
            emulator,
            clusters,
            ours,
            etcd: Members::start(&places.etcd, directory, connections).await?,
            ceiling: Bare::start(&places.own, directory, connections).await?,
        })
    }

    /// Returns an error if a process has ended.
    pub(crate) fn check(&mut self) -> Result<(), Failure> {
        self.ours.check()?;
        self.etcd.check()?;
        for (_, cluster) in &mut self.clusters {
            cluster.check()?;
        }
        self.emulator.as_mut().map_or(Ok(()), Emulator::check)?;
        self.ceiling.check()
    }
}

/// Creates the table for items through DynamoDB's protocol, as soon as the server answers.
async fn create_items(server: &mut Server, address: &Endpoint) -> Result<(), Failure> {
    let client = Items::new(address, Work::PutItem, 1);
    let created = async || client.create_table(ours::SHARDS).await.then_some(());
    server.until(created).await
}

/// Creates a directory for a server.
fn make_directory(parent: &Path, name: &str) -> Result<PathBuf, Failure> {
    let path = parent.join(name);
    std::fs::create_dir_all(&path).map_err(Failure::to(format!("make {}", path.display())))?;
    Ok(path)
}
