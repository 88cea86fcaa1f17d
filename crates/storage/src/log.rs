//! One append-only log for all Raft groups of a node.
//!
//! Raft requires that each group's term, vote and entries are on disk before the replica answers. A
//! node has thousands of groups, and a sync costs the same for one group as for all. So all groups
//! write to one log. Everything that arrives during a sync forms the next batch, with one write and
//! one sync.
//!
//! ```text
//! segment 7                                    segment 8 (active)
//! ┌────────┬─────────┬───────┬─────────┐       ┌────────┬──────────────┬──────┬─ ─ ─ ─ ─
//! │ header │ batch 1 │ 2     │ 3       │       │ header │ batch 4      │ mark │ (zeros)
//! └────────┴─────────┴───────┴─────────┘       └────────┴──────────────┴──────┴─ ─ ─ ─ ─
//!             a: append 1..=8                              b: hard state 3, vote 2
//!             b: reset 4, append 5..=6                     b: append 6..=7
//!                                                          a: purge 8
//! ```
//!
//! After these four batches group `a` has point 8 and no entries. Group `b` has entry 5 from
//! segment 7, and entries 6 and 7 from segment 8, because an append replaces everything from its
//! first index on. The log never changes data in place. A group's state results from applying its
//! [`Record`]s in log order.
//!
//! # The parts
//!
//! | file | content |
//! |---|---|
//! | `record`, `batch`, `segment`, `files` | the format on disk, from the innermost part to the outermost |
//! | `terms`, `usage`, `group`, `index` | the state in memory: the position of each record, not its content |
//! | `admit`, `writer`, `forward` | writing: checks, batches and syncs, and copying records out of old segments |
//! | `reclaim`, `erase` | freeing space while no batches arrive, and removing purged entries from the disk |
//! | `scan`, `recover` | recovery: distinguishing torn from damaged data, replay, making the tail durable |
//! | `directory`, `salvage` | limiting damage to the groups whose records it hit |
//! | `reader` | reading entries for lagging followers |
//!
//! # Guarantees
//!
//! * Everything that [`Log::sync`] has confirmed survives any number of crashes.
//! * A batch (one [`Log::write`]) that was not synced survives completely or not at all, and only
//!   if all earlier batches survive. So term and vote can be in the same batch as the data that
//!   depends on them.
//! * After the first failed write or sync the log accepts no further writes ([`LogError::Failed`]).
//! * Damaged data is never returned. [`Log::open`] forgets the groups whose records were hit, and
//!   reports them. `scan` explains how the log distinguishes damage from the torn end of a crash.
//! * Everything that [`Log::open`] returns is durable, even if it was only in the page cache
//!   before. Recovery copies the part of the log that is not known to be synced into a new segment,
//!   syncs it, and then renames it into place.
//! * Disk usage is limited to about three times what the groups need, plus a few segments. It
//!   can reach four times while large batches follow many small records.
//!
//! # Space
//!
//! The log releases segments oldest first, once no group needs their records. So a record that
//! invalidates another one is never removed before it. A few needed records can block an old
//! segment, for example an idle group's vote, or entries that a follower lacks. The log then writes
//! them again at its end, in limited portions together with new batches. The position of such a
//! copy doesn't matter: it only states what was already true when it was written, and the records
//! that invalidate it come later. Without new batches, [`Log::reclaim`] does this work.
//!
//! Segments are preallocated. While batches are small, blocks are filled with zeros shortly before
//! their first use, so that a sync has no metadata to write. Released segments are reused.
//! Checksums are seeded with the segment's number, so data from an earlier use is never mistaken
//! for new data.
//!
//! # Caveats
//!
//! * Only one process may use the directory at a time: the log doesn't lock it.
//! * Purged and forgotten entries stay on disk, unreachable, until their segment is reused or
//!   removed. [`Log::erase`] sees to that.
//! * Indexes begin at 1. The point of a new group is (0, 0).

mod admit;
mod batch;
mod directory;
mod erase;
mod error;
mod files;
mod forward;
mod group;
mod index;
mod reader;
mod reclaim;
mod record;
mod recover;
mod salvage;
mod scan;
mod segment;
mod terms;
mod usage;
mod writer;

use bytes::Bytes;
use model::ShardId;

pub use error::LogError;
pub use reader::{LogReader, Read};
pub use reclaim::Reclaim;
pub use writer::Log;

/// One entry of a group's Raft log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LogEntry {
    /// Position in the group's log, from 1.
    pub index: u64,
    /// The term of the leader that created it.
    pub term: u64,
    /// The type of the payload. The log doesn't interpret it.
    pub kind: u8,
    /// The content. The log doesn't interpret it.
    pub payload: Bytes,
}

/// One change of one group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Record {
    /// Appends contiguous entries. They replace all existing entries from the first one's index on.
    Append {
        /// The group.
        group: ShardId,
        /// The entries. The first index is after the point and at most one after the last entry.
        entries: Vec<LogEntry>,
    },
    /// Sets the group's term and vote.
    HardState {
        /// The group.
        group: ShardId,
        /// The current term.
        term: u64,
        /// The candidate that received the replica's vote in that term.
        vote: Option<u64>,
    },
    /// Purges the entries up to `index`, and records `(index, term)` as the group's point. Has no
    /// effect if the point is already at or after `index`. If `index` is after the last entry, all
    /// entries are purged.
    Purge {
        /// The group.
        group: ShardId,
        /// The last index to purge.
        index: u64,
        /// The term of that entry.
        term: u64,
    },
    /// Records that a snapshot was installed: all entries are dropped, and the log restarts after
    /// `(index, term)`.
    Reset {
        /// The group.
        group: ShardId,
        /// The last index that the snapshot covers.
        index: u64,
        /// The term of that entry.
        term: u64,
    },
    /// Removes the group completely. Later records with the same id start a new group.
    Forget {
        /// The group.
        group: ShardId,
    },
}

impl Record {
    /// The group that the record belongs to.
    pub fn group(&self) -> ShardId {
        match self {
            Self::Append { group, .. }
            | Self::HardState { group, .. }
            | Self::Purge { group, .. }
            | Self::Reset { group, .. }
            | Self::Forget { group } => *group,
        }
    }
}

/// Configuration of the log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LogOptions {
    /// Size of a segment file in bytes. A larger batch gets a segment of its own size. Existing
    /// segments keep their size.
    pub segment_bytes: u64,
    /// The number of released segments to keep for reuse instead of removing them. None are kept
    /// across a restart.
    pub spare_segments: usize,
    /// How many payload bytes of each group's last entries [`Log::open`] returns. It returns fewer
    /// if there are many groups. The last entry is always included, however large it is.
    pub memory_tail_bytes: usize,
    /// Included in every checksum, so that logs of different nodes can't be confused. For example,
    /// the node's id. Each segment stores the salt that it was written with.
    pub salt: u64,
    /// Whether [`Log::open`] treats single pages that the disk can't read as damaged. Otherwise it
    /// fails, because the error may pass.
    pub skip_unreadable: bool,
}

impl Default for LogOptions {
    fn default() -> Self {
        Self {
            segment_bytes: 64 << 20,
            spare_segments: 2,
            memory_tail_bytes: 256 << 10,
            salt: 0,
            skip_unreadable: false,
        }
    }
}

/// The state of a group that [`Log::open`] found. All of it is durable.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RecoveredGroup {
    /// The current term, or 0 if none was recorded.
    pub term: u64,
    /// The candidate that received the replica's vote in that term.
    pub vote: Option<u64>,
    /// Index and term after which the log begins, from the last purge or reset.
    pub point: (u64, u64),
    /// The last entries, contiguous up to `last_index`, as many as
    /// [`LogOptions::memory_tail_bytes`] allows. Use [`LogReader`] for earlier ones.
    pub entries: Vec<LogEntry>,
    /// The term of the entry just before the first of `entries`, or of the last entry if `entries`
    /// is empty.
    pub preceding_term: u64,
    /// Index of the last entry, or of the point if there is none.
    pub last_index: u64,
}

/// Sizes of the log, in bytes unless the name says otherwise.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct LogStats {
    /// Number of segments in use.
    pub segments: usize,
    /// Number of released segments that are kept for reuse.
    pub spare_segments: usize,
    /// Total size of all files.
    pub disk_bytes: u64,
    /// Total size of the records that any group needs.
    pub live_bytes: u64,
    /// Total size of the records that were copied out of old segments since the log was opened.
    pub forwarded_bytes: u64,
}
