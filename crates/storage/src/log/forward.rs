//! Forwarding: the records of the oldest segment that are still needed are written again at the end
//! of the log, so that the segment can be released.
//!
//! The log does this only if the segments are much larger than the needed records in them. It
//! copies in portions, each together with a batch:
//!
//! | segments, MiB | needed, MiB | |
//! |---|---|---|
//! | 256 | 60 | nothing to do: the limit is 3 × 60 + 3 × 64 |
//! | 640 | 60 | the needed records of the oldest segment are copied |
//! | 640 | 400 | nothing to do: copying would move much data and free little space |
//!
//! A portion is four times as large as its batch, and at least 64 KiB. When a segment is copied, at
//! most a third of the log is needed, so each copied byte frees more space than it takes.
//!
//! The batch waits while its portion is read, and an old segment may have left the operating system's
//! cache. Thousands of small records would then take half a second. So a portion also has a limited
//! number of reads, until the log exceeds its limit by the needed records and two more segments,
//! or the disk gets full.

use model::ShardId;

use super::group::Group;
use super::index::Index;
use super::reader::read_entries;
use super::record::{self, SPLIT_LEN};
use super::{LogEntry, LogError};

/// How many bytes of a portion a record of term, vote and point uses.
pub(super) const STATE_COST: u64 = 128;

/// The segment whose needed records are being copied.
pub(super) struct Collector {
    segment: u64,
    /// The groups that remain to be copied. The last one is next.
    groups: Vec<ShardId>,
    /// The next group's entries before this index are already copied.
    from: u64,
}

/// The limited amount of copied data in the current batch.
pub(super) struct Portion<'a> {
    pub(super) builder: &'a mut super::batch::Builder,
    pub(super) left: u64,
    /// How many more records may be read. `None`: any number.
    pub(super) reads_left: Option<usize>,
}

impl Portion<'_> {
    fn spend(&mut self, bytes: u64) {
        self.left = self.left.saturating_sub(bytes);
    }

    fn note_read(&mut self, bytes: u64) {
        self.spend(bytes);
        self.reads_left = self.reads_left.map(|it| it.saturating_sub(1));
        if self.reads_left == Some(0) {
            self.left = 0;
        }
    }

    fn state(&mut self, id: ShardId, group: &Group) {
        let (hard, point) = (group.hard(), group.point());
        self.builder
            .push_with(|buffer| record::encode_state(buffer, id, hard, point));
        self.spend(STATE_COST);
    }

    fn entries(&mut self, id: ShardId, entries: &mut Vec<LogEntry>) {
        if let Some(first) = entries.first().map(|entry| entry.index) {
            let views = entries.iter().map(LogEntry::view);
            self.builder
                .push_with(|buffer| record::encode_keep(buffer, id, first, views));
            entries.clear();
        }
    }
}

/// The size of the segments above which the log copies.
fn limit(index: &Index, segment_bytes: u64) -> u64 {
    3 * index.live_bytes() + 3 * segment_bytes
}

impl Collector {
    pub(super) fn start(index: &Index, active: u64, segment_bytes: u64) -> Option<Self> {
        let segment = index.oldest_needed().filter(|oldest| *oldest < active)?;
        (index.bytes_from(segment) > limit(index, segment_bytes)).then(|| Self::of(index, segment))
    }

    /// Whether the copying has fallen so far behind that space matters more than the batch's delay.
    pub(super) fn is_urgent(&self, index: &Index, segment_bytes: u64) -> bool {
        let slack = index.live_bytes() + 2 * segment_bytes;
        index.bytes_from(self.segment) > limit(index, segment_bytes) + slack
    }

    /// For the oldest segment that is needed.
    pub(super) fn of(index: &Index, segment: u64) -> Self {
        let needs_it = |group: &Group| group.oldest_segment() == Some(segment);
        let groups = index.groups.iter();
        Self {
            segment,
            groups: groups
                .filter(|(_, g)| needs_it(g))
                .map(|(id, _)| *id)
                .collect(),
            from: 0,
        }
    }

    /// Copies until the portion is full. Returns true if the segment is finished.
    pub(super) fn copy(
        &mut self,
        index: &Index,
        portion: &mut Portion<'_>,
    ) -> Result<bool, LogError> {
        while let Some(id) = self.groups.last().copied() {
            if portion.left == 0 {
                return Ok(false);
            }
            if let Some(group) = index.groups.get(&id) {
                if self.from == 0 && group.has_state_in(self.segment) {
                    portion.state(id, group);
                }
                if !self.copy_entries(index, id, group, portion)? {
                    return Ok(false);
                }
            }
            self.groups.pop();
            self.from = 0;
        }
        Ok(true)
    }

    /// Does the same for the entries of one group. Adjacent entries go into one record.
    fn copy_entries(
        &mut self,
        index: &Index,
        id: ShardId,
        group: &Group,
        portion: &mut Portion<'_>,
    ) -> Result<bool, LogError> {
        let count = group.extents_in(self.segment);
        let Some(segment) = index.segments.get(&self.segment).filter(|_| count > 0) else {
            return Ok(true);
        };
        let mut run: Vec<LogEntry> = Vec::new();
        let mut run_bytes = 0;
        let in_segment = group
            .extents_from(self.from)
            .filter(|(_, extent)| extent.place.segment == self.segment);
        for (position, (first, extent)) in (1..=count).zip(in_segment) {
            let end = first + extent.count;
            let continues = run.last().is_some_and(|entry| entry.index + 1 == first);
            if !continues || run_bytes + extent.place.len as usize > SPLIT_LEN {
                portion.entries(id, &mut run);
                run_bytes = 0;
            }
            run.extend(read_entries(segment, extent.place, first..end)?);
            run_bytes += extent.place.len as usize;
            portion.note_read(u64::from(extent.place.len));
            self.from = end;
            if portion.left == 0 && position < count {
                portion.entries(id, &mut run);
                return Ok(false);
            }
        }
        portion.entries(id, &mut run);
        Ok(true)
    }
}
