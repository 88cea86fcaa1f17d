//! A shard's change log. It is the table's stream, and the source of its global indexes and
//! archives.
//!
//! Changes have the *positions* 1, 2, 3 … in the order in which the shard applied them.

use std::fmt;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::{Key, TableId, Timestamp, codec};

/// A change of an item.
///
/// The images are [`EncodedItem`](items::EncodedItem)s. They have only the attributes that the
/// stream, the indexes and the archives need.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Change {
    /// The shard's clock, in milliseconds since the Unix epoch.
    pub millis: u64,
    /// Why it was logged.
    pub cause: Cause,
    /// The item's key.
    pub key: Key,
    /// The item before, if it existed.
    pub old: Option<Bytes>,
    /// The item afterwards, unless it was deleted.
    pub new: Option<Bytes>,
}

/// Why a change was logged.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Cause {
    /// A client has written the item.
    Write,
    /// The item has expired.
    Expiry,
    /// Nothing has changed: the item is copied to this new index table.
    Backfill(TableId),
    /// A write or an expiry in a shard that has an archive.
    Timed {
        /// The item's timestamp after the change.
        timestamp: Timestamp,
        /// Whether the item has expired.
        is_expiry: bool,
    },
}

impl Cause {
    /// The same cause without a timestamp.
    #[must_use]
    pub fn untimed(self) -> Self {
        match self {
            Self::Timed { is_expiry, .. } if is_expiry => Self::Expiry,
            Self::Timed { .. } => Self::Write,
            other => other,
        }
    }
}

/// The state of a shard's change log, and of everything that is derived from the shard's items.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Progress {
    /// The changes up to this position were removed.
    pub trimmed: u64,
    /// The position of the last change.
    pub last: u64,
    /// The size of the remaining changes, in bytes.
    pub bytes: u64,
    /// The time of the oldest remaining change, in milliseconds since the Unix epoch.
    pub oldest_millis: u64,
    /// The time of the last change that a stream has lost because the log was too large.
    pub cut_millis: u64,
    /// One for each index table, and one for each archive.
    pub feeds: Vec<Feed>,
    /// One for each stream.
    pub streams: Vec<StreamRange>,
    /// The number and the size in bytes of each local index's entries.
    pub local: Vec<(u64, u64)>,
}

/// How far an index table has received a shard's items and changes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Feed {
    /// The index table, or [an archive](crate::Archive::feed).
    pub table: TableId,
    /// All its shards have applied the changes up to this position.
    pub settled: u64,
    /// The copying of the items that are older than the index.
    pub backfill: Backfill,
    /// When its entries were last compared with the items, in milliseconds since the Unix epoch.
    pub compared_millis: u64,
    /// Why it must be built again.
    pub fault: Option<IndexFault>,
}

/// The copying of existing items to a new index table.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Backfill {
    /// It continues after this key, or begins with the first item.
    After(Option<Key>),
    /// The index table has all items once it has the changes up to this position.
    Logged(u64),
}

/// Why an index table must be built again.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum IndexFault {
    /// Its entries differ from the items. It still gets changes.
    Differs,
    /// It was so far behind that changes were removed before it had them.
    Abandoned,
}

/// The changes of a shard that belong to a stream.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct StreamRange {
    /// See [`Stream::id`](crate::Stream::id).
    pub id: u64,
    /// The position before the stream's first change.
    pub after: u64,
    /// The position of its last change. `None` while it is enabled.
    pub last: Option<u64>,
}

/// What a change means for an index table.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct IndexWrite {
    /// The position of the change.
    pub position: u64,
    /// The key of the entry.
    pub key: Key,
    /// The entry, an [`EncodedItem`](items::EncodedItem). Empty removes it.
    #[serde(with = "codec::shared")]
    pub entry: Bytes,
}

/// What a shard of an index table has received from one shard of the indexed table.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cursor {
    /// It has applied all changes up to this position that concern it.
    pub position: u64,
    /// The sum of the content hashes of the resulting entries.
    pub sum: u128,
}

/// A page of a stream.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangePage {
    /// The changes with their positions.
    pub changes: Vec<(u64, Change)>,
    /// The next page begins after this position. `None`: with the oldest change.
    pub after: Option<u64>,
    /// The stream is disabled, and has no further changes.
    pub is_last: bool,
    /// The requested changes were removed. The page is empty.
    pub is_trimmed: bool,
}

impl IndexWrite {
    /// Brings the writes of one command into the order of a shard's store. The writes of one key
    /// keep their order. Never sort across commands: a cursor skips all lower positions.
    pub fn sort(writes: &mut [Self]) {
        writes.sort_by_cached_key(|it| it.key.hash().0);
        for same in writes.chunk_by_mut(|a, b| a.key.partition == b.key.partition) {
            same.sort_by(|a, b| a.key.sort.cmp(&b.key.sort));
        }
    }
}

impl Progress {
    /// The feed of an index table.
    pub fn feed(&self, table: TableId) -> Option<&Feed> {
        self.feeds.iter().find(|feed| feed.table == table)
    }

    /// The range of a stream.
    pub fn stream(&self, id: u64) -> Option<StreamRange> {
        self.streams.iter().copied().find(|range| range.id == id)
    }

    /// Whether the oldest change is part of a stream, and not older than this time.
    pub fn stream_needs_oldest(&self, keep_from_millis: u64) -> bool {
        let has_it = |range: &StreamRange| {
            range.after <= self.trimmed && range.last.is_none_or(|last| last > self.trimmed)
        };
        self.oldest_millis >= keep_from_millis && self.streams.iter().any(has_it)
    }

    /// Whether the oldest change can be removed, because no index table and no stream needs it, or
    /// must be, because the log has more than `max_bytes`.
    pub fn can_trim(&self, keep_from_millis: u64, max_bytes: u64) -> bool {
        let is_needed = self.stream_needs_oldest(keep_from_millis)
            || self.feeds.iter().any(|feed| feed.needs(self.trimmed + 1));
        self.trimmed < self.last && (!is_needed || self.bytes > max_bytes)
    }
}

impl StreamRange {
    /// The position before its oldest change that is not trimmed, or its end.
    pub fn before_oldest(&self, trimmed: u64) -> u64 {
        self.after.max(trimmed).min(self.last.unwrap_or(u64::MAX))
    }
}

impl Feed {
    /// Whether the index table may still lack the change at this position, and will get it.
    pub fn needs(&self, position: u64) -> bool {
        self.settled < position && self.fault != Some(IndexFault::Abandoned)
    }

    /// Whether the index table has got all items of the shard.
    pub fn is_filled(&self) -> bool {
        matches!(self.backfill, Backfill::Logged(position) if position <= self.settled)
    }
}

/// Shows no items: they are users' data and must not appear in logs.
impl fmt::Debug for Change {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?} of {:?} at {}", self.cause, self.key, self.millis)
    }
}

/// Shows only the length of the entry.
impl fmt::Debug for IndexWrite {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (position, bytes) = (self.position, self.entry.len());
        write!(f, "{position}: {:?} = {bytes} B", self.key)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Of the changes 1 to 10, those that may go once they are the oldest. All are from the time 100.
    fn removable(progress: &Progress, keep_from_millis: u64, max_bytes: u64) -> Vec<u64> {
        let can_go = |&position: &u64| {
            let progress = Progress {
                trimmed: position - 1,
                last: 10,
                bytes: 50,
                oldest_millis: 100,
                ..progress.clone()
            };
            progress.can_trim(keep_from_millis, max_bytes)
        };
        (1..=11).filter(can_go).collect()
    }

    #[test]
    fn a_stream_keeps_exactly_its_own_changes_for_their_time_and_within_its_space() {
        let all: Vec<_> = (1..=10).collect();
        for (last, expected) in [(None, vec![1, 2, 3]), (Some(8), vec![1, 2, 3, 9, 10])] {
            let progress = Progress {
                streams: vec![StreamRange {
                    id: 1,
                    after: 3,
                    last,
                }],
                ..Progress::default()
            };
            assert_eq!(removable(&progress, 100, 50), expected);
            assert_eq!(removable(&progress, 101, 50), all);
            assert_eq!(removable(&progress, 100, 49), all);
        }
    }

    #[test]
    fn a_feed_keeps_what_it_lacks_until_it_is_abandoned() {
        for (fault, removed) in [
            (None, 4),
            (Some(IndexFault::Differs), 4),
            (Some(IndexFault::Abandoned), 10),
        ] {
            let progress = Progress {
                feeds: vec![Feed {
                    table: TableId(1),
                    settled: 4,
                    backfill: Backfill::Logged(0),
                    compared_millis: 0,
                    fault,
                }],
                ..Progress::default()
            };
            let expected: Vec<_> = (1..=removed).collect();
            assert_eq!(removable(&progress, 0, 50), expected);
        }
    }
}
