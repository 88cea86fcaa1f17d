//! Reads entries back from the log.

use std::sync::Arc;

use bytes::Bytes;
use locks::RwLock;
use model::ShardId;

use super::group::{Extent, Group, Place};
use super::index::Index;
use super::record::{self, Body};
use super::segment::Segment;
use super::{LogEntry, LogError};

/// Reads entries from any thread while the log is being written.
///
/// It also returns entries that [`Log::write`](super::Log::write) has accepted but that are not
/// synced yet, because a leader sends entries before they are durable on its own disk.
#[derive(Clone)]
pub struct LogReader {
    pub(super) index: Arc<RwLock<Index>>,
}

/// The result of [`LogReader::read`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Read {
    /// Contiguous entries from the requested index on. Empty if that index is after the last entry.
    Entries {
        /// The term of the entry just before the requested index. If the requested index is further
        /// after the last entry, the term of the last entry.
        previous_term: u64,
        /// The entries.
        entries: Vec<LogEntry>,
    },
    /// The entry was purged or replaced by a snapshot.
    Compacted,
}

/// The position of the requested entries.
struct Plan {
    previous_term: u64,
    /// One more than the last index at the time of planning.
    end: u64,
    extents: Vec<(u64, Extent, Arc<Segment>)>,
}

impl LogReader {
    /// Reads entries of a group from index `from` on. Returns at most `max_bytes` of payload, but
    /// at least one entry if there is one. An unknown group has no entries.
    ///
    /// # Errors
    ///
    /// [`LogError::Damaged`] if the disk returns other data than was written, [`LogError::Io`] if
    /// reading fails.
    pub fn read(&self, group: ShardId, from: u64, max_bytes: usize) -> Result<Read, LogError> {
        loop {
            let plan = {
                let index = self.index.read();
                match index.groups.get(&group) {
                    None if from == 0 => return Ok(Read::Compacted),
                    None => Plan::nothing(0),
                    Some(found) if from <= found.point().0 => return Ok(Read::Compacted),
                    Some(found) => Plan::new(&index, found, from, max_bytes),
                }
            };
            match plan.read(from, max_bytes) {
                Ok(entries) => {
                    return Ok(Read::Entries {
                        previous_term: plan.previous_term,
                        entries,
                    });
                }
                // The segment may have been released and reused since the plan was made. The
                // entries are then somewhere else or purged, so make a new plan.
                Err(error) if self.still_valid(&plan) => return Err(error),
                Err(_) => {}
            }
        }
    }

    /// Calls `visit` for each of a group's records of entries, in order, with the index and term of
    /// its last entry and with its size. Reads no file.
    pub fn visit_records(&self, group: ShardId, mut visit: impl FnMut(u64, u64, u64)) {
        let index = self.index.read();
        let Some(group) = index.groups.get(&group) else {
            return;
        };
        for (first, extent) in group.extents_from(0) {
            let last = first + extent.count - 1;
            visit(last, group.term(last), u64::from(extent.place.len));
        }
    }

    /// The index up to which a group's entries are purged. `None` for an unknown group.
    pub fn purged(&self, group: ShardId) -> Option<u64> {
        let index = self.index.read();
        let (purged, _) = index.groups.get(&group)?.point();
        Some(purged)
    }

    /// The size of the segments in use.
    pub fn segment_bytes(&self) -> u64 {
        self.index.read().bytes_from(0)
    }

    fn still_valid(&self, plan: &Plan) -> bool {
        let index = self.index.read();
        plan.extents
            .iter()
            .all(|(_, _, segment)| index.segments.contains_key(&segment.number()))
    }
}

impl Plan {
    fn nothing(previous_term: u64) -> Self {
        Self {
            previous_term,
            end: 0,
            extents: Vec::new(),
        }
    }

    fn new(index: &Index, group: &Group, from: u64, max_bytes: usize) -> Self {
        let last = group.last();
        if from > last {
            return Self::nothing(group.term(last));
        }
        let mut extents = Vec::new();
        let mut bytes = 0;
        for (first, extent) in group.extents_from(from) {
            let Some(segment) = index.segments.get(&extent.place.segment) else {
                break;
            };
            extents.push((first, extent, Arc::clone(segment)));
            bytes += extent.place.len as usize;
            if bytes >= max_bytes {
                break;
            }
        }
        Self {
            previous_term: group.term(from - 1),
            end: last + 1,
            extents,
        }
    }

    fn read(&self, from: u64, max_bytes: usize) -> Result<Vec<LogEntry>, LogError> {
        let mut entries = Vec::new();
        let mut bytes = 0;
        for (first, extent, segment) in &self.extents {
            let wanted = from.max(*first)..(first + extent.count).min(self.end);
            for entry in read_entries(segment, extent.place, wanted)? {
                bytes += entry.payload.len();
                if bytes > max_bytes && !entries.is_empty() {
                    return Ok(entries);
                }
                entries.push(entry);
            }
        }
        Ok(entries)
    }
}

/// Reads one record and returns the requested entries in it. Their payloads share the record's
/// memory.
pub(super) fn read_entries(
    segment: &Segment,
    place: Place,
    wanted: std::ops::Range<u64>,
) -> Result<Vec<LogEntry>, LogError> {
    let mut buffer = vec![0; place.len as usize];
    let count = segment
        .file
        .read_at(&mut buffer, place.offset)
        .map_err(segment.context("read"))?;
    buffer.truncate(count);
    let buffer = Bytes::from(buffer);
    let damaged = |detail: &str| LogError::damaged(segment.number(), place.offset, detail);
    let view = record::parse(&buffer, segment.seal, place.offset).map_err(damaged)?;
    let (Body::Append(entries) | Body::Keep(entries)) = view.body else {
        return Err(damaged("there is a record of another type here"));
    };
    let entries: Vec<_> = entries
        .iter()
        .filter(|entry| wanted.contains(&entry.index))
        .map(|entry| LogEntry {
            index: entry.index,
            term: entry.term,
            kind: entry.kind,
            payload: buffer.slice_ref(entry.payload),
        })
        .collect();
    if entries.len() as u64 != wanted.end.saturating_sub(wanted.start) {
        return Err(damaged("the record lacks entries"));
    }
    Ok(entries)
}
