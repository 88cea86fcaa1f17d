//! What tables and shards know about backups.
//!
//! An *archive* is a folder in the backup store with copies of a table's items and with its
//! changes. A restore cuts these changes by the timestamps of their items, because all items of a
//! transaction share one. The crate `backup` has the files.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::{ClusterId, TableId, Timestamp, TransactionId};

/// The part of a table's [`Features`](crate::Features) for backups and restores.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Backups {
    /// The archives that get the table's changes. At most one is continuous.
    pub archives: Vec<Archive>,
    /// The table is being filled, and refuses clients.
    pub loading: Option<Loading>,
}

/// An archive that is being written.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Archive {
    /// The version of the features that added it.
    pub id: u64,
    /// For how many days a continuous archive can be restored. `None`: a backup on demand.
    pub recovery_days: Option<u32>,
}

/// Names an archive in the backup store.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct ArchiveId {
    /// See [`Archive::id`]. It is the time of the archive's start, in milliseconds.
    pub number: u64,
    /// The table.
    pub table: TableId,
    /// The cluster that has written it.
    pub cluster: ClusterId,
}

/// The mark of a table that is being filled.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Loading {
    /// Where its items come from.
    pub from: LoadFrom,
    /// Why it will never serve.
    pub failure: Option<String>,
}

/// Where the items of a new table come from.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum LoadFrom {
    /// A restore.
    Archive {
        /// The archive.
        archive: ArchiveId,
        /// The copy in it.
        copy: u64,
        /// The table gets the writes up to this timestamp.
        time: Timestamp,
    },
    /// The job with this id: an import, or an incremental export.
    Import(String),
}

/// A shard's answer to [`Upkeep::Close`](crate::Upkeep::Close).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Closed {
    /// The shard does not have the archive yet.
    NotYet,
    /// The archive lacks changes, and can't be continued.
    Broken(Breakage),
    /// The shard logs the archive's changes.
    Logging(Bounds),
}

/// How far a shard's part of an archive reaches.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Bounds {
    /// Later writes and prepares get timestamps above this one.
    pub closed: Timestamp,
    /// No write and no prepare had a higher timestamp since the archive began.
    pub highest: Timestamp,
    /// No further change will have this timestamp, or a lower one.
    pub resolved: Timestamp,
    /// The prepared transaction that keeps `resolved` below `closed`.
    pub waits_for: Option<TransactionId>,
    /// The position before the archive's first change.
    pub start: u64,
    /// The changes up to this position are in the backup store.
    pub settled: u64,
    /// The position of the last change.
    pub last: u64,
}

/// Why an archive lacks changes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Breakage {
    /// The change log has outgrown its space.
    Overflow,
    /// `recover-shard` has built the shard. It uses the same positions for other changes.
    Recovered,
    /// The shard's clock was set back, so its timestamps don't order the changes.
    ClockReset,
    /// The shard had dropped the archive, and a restored ZooKeeper has brought it back.
    Interrupted,
}

/// Names a round that moves changes to an archive.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct RoundId {
    /// Rises with each round of its writer. It follows the clock, in milliseconds.
    pub number: u64,
    /// A random number of the router's process.
    pub writer: u32,
}

/// The rounds that a shard has taken part in, as a vector clock: the latest one of each writer.
///
/// A copy of a cluster has other processes. So it does not know the original's later rounds, and
/// the original knows none of the copy's.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rounds(Vec<RoundId>);

impl Rounds {
    /// Beyond this number, the writers with the oldest rounds are dropped.
    const MAX_WRITERS: usize = 32;

    /// Whether the round is among them, or may have been dropped.
    pub fn contains(&self, round: RoundId) -> bool {
        let covers = |it: &RoundId| it.writer == round.writer && it.number >= round.number;
        self.0.iter().any(covers) || self.0.get(Self::MAX_WRITERS - 1) > Some(&round)
    }

    /// Adds a round.
    pub fn insert(&mut self, round: RoundId) {
        if !self.contains(round) {
            self.0.retain(|it| it.writer != round.writer);
            self.0
                .insert(self.0.partition_point(|it| *it > round), round);
            self.0.truncate(Self::MAX_WRITERS);
        }
    }

    /// Adds all rounds of another shard.
    pub fn merge(&mut self, other: &Self) {
        for &round in &other.0 {
            self.insert(round);
        }
    }
}

impl Backups {
    /// Whether the table has no archive and is not loading.
    pub fn is_empty(&self) -> bool {
        self.archives.is_empty() && self.loading.is_none()
    }

    /// The archive with this id.
    pub fn archive(&self, id: u64) -> Option<Archive> {
        self.archives.iter().copied().find(|it| it.id == id)
    }

    /// The archive for point-in-time restore.
    pub fn continuous(&self) -> Option<Archive> {
        self.archives.iter().copied().find(Archive::is_continuous)
    }

    /// The backups on demand that are running.
    pub fn on_demand(&self) -> impl Iterator<Item = &Archive> {
        self.archives.iter().filter(|it| !it.is_continuous())
    }
}

impl Archive {
    /// Whether it serves point-in-time restore.
    pub fn is_continuous(&self) -> bool {
        self.recovery_days.is_some()
    }

    /// Names the [`Feed`](crate::Feed) of the archive with this id. The change log keeps changes
    /// for an archive as it does for an index table.
    pub fn feed(id: u64) -> TableId {
        TableId(id)
    }
}

/// The archive's folder in the backup store.
impl fmt::Display for ArchiveId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}/{:014}", self.cluster, self.table, self.number)
    }
}

impl fmt::Display for Breakage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Overflow => "a change log outgrew its space before the backup store had it",
            Self::Recovered => "a shard was recovered",
            Self::ClockReset => "a shard's clock was set back",
            Self::Interrupted => "ZooKeeper was restored from an old backup",
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rounds_stay_known_when_their_writers_are_dropped_and_later_ones_stay_unknown() {
        let round = |writer, number| RoundId { number, writer };
        let mut rounds = Rounds::default();
        for writer in 1..100 {
            assert!(!rounds.contains(round(writer, writer.into())));
            rounds.insert(round(writer, writer.into()));
            assert!((1..=writer).all(|it| rounds.contains(round(it, it.into()))));
        }
        assert_eq!(rounds.0.len(), Rounds::MAX_WRITERS);
        assert!(!rounds.contains(round(90, 91)) && !rounds.contains(round(0, 90)));
    }
}
