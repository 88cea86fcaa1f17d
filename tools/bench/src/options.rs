//! The settings of a comparison, from the command line.

use std::path::PathBuf;
use std::time::Duration;

#[derive(Debug, Clone)]
pub struct Options {
    /// Use the short form of the comparison.
    pub quick: bool,
    /// Compare DynamoDB's protocol instead of our own.
    pub dynamodb: bool,
    /// The number of runs of each system at each point.
    pub rounds: u32,
    /// The duration of the load before each measurement.
    pub warmup: Duration,
    /// The duration of each measurement.
    pub duration: Duration,
    /// The number of connections to each system.
    pub connections: usize,
    /// The number of different keys.
    pub keys: u64,
    /// Measure only points whose names contain this text.
    pub only: Option<String>,
    /// The parent of the servers' data directory, which is removed afterwards.
    pub directory: PathBuf,
    /// The paths of the programs.
    pub places: Places,
}

/// The paths of the programs.
#[derive(Debug, Clone)]
pub struct Places {
    pub minidynamo: PathBuf,
    pub etcd: PathBuf,
    pub emulator: PathBuf,
    /// This program, which also runs as both processes of the ceiling.
    pub own: PathBuf,
}
