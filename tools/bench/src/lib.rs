//! Compares Mini-DynamoDB with peers, and with the limits of the machine.
//!
//! `bench/compare` starts the systems on this machine, each in separate processes. It loads them in
//! turn with the same load generator (crate `load`), several times:
//!
//! | comparison | ours | peers | limits |
//! |---|---|---|---|
//! | DynamoDB's protocol (`by_http`, `scenes`) | 3 servers, `dev`, `local` | Dynoxide, etcd | nginx, Redis |
//! | gRPC (`by_grpc`) | 3 data nodes and a router | etcd | two hops without any work ([`ceiling`]) |
//!
//! The important results are ratios of consecutive runs, and CPU time per operation. On a machine
//! with other users, both vary less than throughput. docs/performance.md explains how to read the
//! results.

mod by_grpc;
mod by_http;
pub mod ceiling;
pub mod compare;
mod connection;
pub mod disk_faults;
mod dynamodb;
pub mod etcd;
pub mod features;
pub mod footprint;
mod http;
pub mod machine;
pub mod measurements;
mod options;
pub mod plot;
pub mod points;
pub mod ratios;
mod redis;
pub mod repair;
pub mod report;
mod run_load;
mod scenes;
mod server;
mod signature;
mod systems;

pub use options::{Options, Places};

use std::fs;
use std::path::{Path, PathBuf};

use tokio::signal::unix::{SignalKind, signal};

/// The reason why a comparison can't continue, as a message for users.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct Failure(String);

impl Failure {
    pub fn new(message: impl Into<String>) -> Self {
        Self(message.into())
    }

    /// Converts an error to a failure that names the action that failed.
    fn to<E: std::fmt::Display>(what: impl std::fmt::Display) -> impl FnOnce(E) -> Self {
        move |error| Self(format!("can't {what}: {error}"))
    }
}

/// Writes a result file, and creates its directory if necessary.
///
/// # Errors
///
/// If the file can't be written.
pub fn write(path: &Path, text: &str) -> Result<(), Failure> {
    let parent = path
        .parent()
        .filter(|parent| !parent.as_os_str().is_empty());
    parent
        .map_or(Ok(()), fs::create_dir_all)
        .and_then(|()| fs::write(path, text))
        .map_err(|error| Failure::new(format!("can't write {}: {error}", path.display())))
}

/// The servers of a measurement with faults.
#[derive(Debug, clap::Args)]
pub struct Servers {
    /// Parent directory for the servers' temporary data
    #[arg(long, value_name = "DIR", default_value_os_t = std::env::temp_dir())]
    directory: PathBuf,
    /// The program `minidynamo` [default: in the directory of this program]
    #[arg(long, value_name = "FILE")]
    minidynamo: Option<PathBuf>,
}

impl Servers {
    fn program(&self) -> Result<PathBuf, Failure> {
        let own = std::env::current_exe().map_err(Failure::to("find this program"))?;
        let beside = own.with_file_name("minidynamo");
        Ok(self.minidynamo.clone().unwrap_or(beside))
    }

    fn directory(&self) -> Result<tempfile::TempDir, Failure> {
        tempfile::tempdir_in(&self.directory).map_err(Failure::to("make a directory"))
    }
}

/// Returns when this process receives a signal to end.
pub async fn interrupted() -> Failure {
    let wait = async |kind| match signal(kind) {
        Ok(mut signals) => {
            signals.recv().await;
        }
        Err(_) => std::future::pending().await,
    };
    tokio::select! {
        () = wait(SignalKind::interrupt()) => {}
        () = wait(SignalKind::terminate()) => {}
        () = wait(SignalKind::hangup()) => {}
    }
    Failure::new("interrupted; every server is ended")
}
