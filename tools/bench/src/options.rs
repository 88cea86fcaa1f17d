//! The settings of a comparison, from the command line.

use std::path::PathBuf;
use std::time::Duration;

use tempfile::TempDir;

use crate::Failure;

#[derive(Debug, Clone)]
pub struct Options {
    /// Use the short form of the comparison.
    pub quick: bool,
    /// Compare gRPC instead of DynamoDB's protocol.
    pub grpc: bool,
    /// The number of runs of each system at each point.
    pub rounds: u32,
    /// The duration of the load before each measurement.
    pub warmup: Duration,
    /// The duration of each measurement.
    pub duration: Duration,
    /// The number of connections to each system that speaks gRPC.
    pub connections: usize,
    /// The number of different keys.
    pub keys: u64,
    /// The number of items that stands for more data than the caches hold.
    pub many_items: u64,
    /// Measure only what has one of these texts in its name. Empty: everything.
    pub only: Vec<String>,
    /// The parent of the servers' data directory, which is removed afterwards.
    pub directory: PathBuf,
    /// The paths of the programs.
    pub places: Places,
}

impl Options {
    pub(crate) fn selects(&self, name: &str) -> bool {
        self.only.is_empty() || self.only.iter().any(|text| name.contains(text))
    }

    /// A directory for the servers' data, which is removed when it is dropped.
    pub(crate) fn data_directory(&self) -> Result<TempDir, Failure> {
        TempDir::with_prefix_in("minidynamo-compare-", &self.directory)
            .map_err(Failure::to("make a directory for the data"))
    }
}

/// The paths of the programs.
#[derive(Debug, Clone)]
pub struct Places {
    pub minidynamo: PathBuf,
    pub etcd: PathBuf,
    pub emulator: PathBuf,
    pub nginx: PathBuf,
    pub redis: PathBuf,
    /// This program, which also runs as both processes of the ceiling.
    pub own: PathBuf,
}
