//! What people see of a run.

use std::time::Duration;

/// Hears how a run goes. Texts may contain control characters from keys or servers.
pub trait Watcher: Send + Sync {
    /// A line about a step, or about the reason for a wait.
    fn say(&self, text: &str);
    /// A line about an outage, a refused item, or another trouble that does not end the run.
    fn warn(&self, text: &str);
    /// The state of a table, a few times a second and at the end.
    fn progress(&self, table: &str, progress: &Progress);
    /// The source has deleted a table, and the run goes on without it.
    fn forget(&self, _table: &str) {}
    /// A comparison has found a key, given in DynamoDB's JSON, whose items differ.
    fn differs(&self, table: &str, key: &str, difference: Difference);
    /// A comparison of all tables has found one that the target lacks.
    fn lacks(&self, table: &str);
}

/// What is being done to a table.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Phase {
    /// Checks the tables, and fixes the positions in the stream.
    #[default]
    Starting,
    /// Scans the source, and writes its items.
    Copying,
    /// Scans the target, and removes what the source lacks.
    Pruning,
    /// Applies the stream's records.
    Following,
    /// Compares all items.
    Comparing,
    /// Nothing, because of an error that leaves the other tables running.
    Failed,
}

/// The state of one table.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Progress {
    /// The present work.
    pub phase: Phase,
    /// The items that the last scan has passed, in all runs.
    pub scanned: u64,
    /// The source's estimate of its items. It can be hours old.
    pub expected: u64,
    /// The records that this run has applied.
    pub applied: u64,
    /// The bytes of records that wait in the directory.
    pub waiting_bytes: u64,
    /// The age of the newest moment up to which the target has all records. It grows in an outage.
    pub lag: Option<Duration>,
    /// The keys that will be copied again, because an old write may still arrive.
    pub doubtful: u64,
    /// The items that the target refuses.
    pub refused: u64,
}

/// How the target differs from the source at a key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Difference {
    /// Only the source has the item.
    Missing,
    /// Only the target has it.
    Extra,
    /// The attributes differ.
    Changed,
}
