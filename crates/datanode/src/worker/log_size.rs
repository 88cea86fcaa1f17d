//! Tracks the approximate size of a group's log by position, to decide about purges.

use std::collections::VecDeque;

use model::ShardId;
use raft::{Index, Term};
use storage::log::LogReader;

/// Entries are counted in stretches of about this many bytes, which is precise enough.
const STRETCH_BYTES: u64 = 64 * 1024;

/// The approximate size of a group's log by position. Records the term at the end of each stretch,
/// because a purge must contain it.
#[derive(Debug, Default)]
pub struct LogSize {
    stretches: VecDeque<Stretch>,
    /// The offset at which the log ends. Offsets count purged entries too.
    end: u64,
}

#[derive(Debug, Clone, Copy)]
struct Stretch {
    last: (Index, Term),
    /// The offset at which it begins.
    start: u64,
}

impl LogSize {
    /// Counts what earlier processes have written.
    pub(crate) fn of(log: &LogReader, shard: ShardId) -> Self {
        let mut size = Self::default();
        log.visit_records(shard, |index, term, bytes| {
            size.append(Index(index), Term(term), bytes);
        });
        size
    }

    fn append_stretch(&mut self, index: Index, term: Term, bytes: u64) {
        self.stretches.push_back(Stretch {
            last: (index, term),
            start: self.end,
        });
        self.end += bytes;
    }

    /// Counts an appended entry. If it replaces entries in the log, it also replaces their count.
    pub(super) fn append(&mut self, index: Index, term: Term, bytes: u64) {
        while let Some(stretch) = self.stretches.pop_back_if(|it| it.last.0 >= index) {
            self.end = stretch.start;
        }
        match self.stretches.back_mut() {
            Some(stretch) if self.end - stretch.start < STRETCH_BYTES => {
                stretch.last = (index, term);
                self.end += bytes;
            }
            _ => self.append_stretch(index, term, bytes),
        }
    }

    /// The total size.
    pub(super) fn bytes(&self) -> u64 {
        self.bytes_after(Index(0))
    }

    /// The size that remains after a purge of all that is [purgeable](Self::purgeable).
    pub(super) fn bytes_after(&self, limit: Index) -> u64 {
        let first = self.stretches.get(self.count_up_to(limit));
        first.map_or(0, |it| self.end - it.start)
    }

    /// The last position at or before `limit` up to which entries can be purged, and the number of
    /// bytes that this frees.
    pub(super) fn purgeable(&self, limit: Index) -> Option<((Index, Term), u64)> {
        let stretch = self
            .stretches
            .get(self.count_up_to(limit).checked_sub(1)?)?;
        Some((stretch.last, self.bytes() - self.bytes_after(limit)))
    }

    /// Removes purged entries from the count.
    pub(super) fn purged(&mut self, index: Index) {
        self.stretches.drain(..self.count_up_to(index));
        self.stretches.shrink_to(2 * self.stretches.len());
    }

    fn count_up_to(&self, index: Index) -> usize {
        self.stretches.partition_point(|it| it.last.0 <= index)
    }

    /// Resets the count, because the log starts again.
    pub(super) fn reset(&mut self) {
        *self = Self::default();
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use storage::disk::RealDisk;
    use storage::log::{Log, LogEntry, LogOptions, Record};

    use super::*;

    #[test]
    fn whole_stretches_up_to_the_limit_are_purgeable() {
        let mut size = LogSize::default();
        for index in 1..=10 {
            size.append(Index(index), Term(1), 40 * 1024);
        }
        // Two entries fill a stretch.
        assert_eq!(size.bytes(), 400 * 1024);
        assert_eq!(size.purgeable(Index(1)), None);
        assert_eq!(
            size.purgeable(Index(5)),
            Some(((Index(4), Term(1)), 160 * 1024))
        );
        size.purged(Index(4));
        assert_eq!(size.bytes(), 240 * 1024);
        assert_eq!(size.purgeable(Index(5)), None);
    }

    #[test]
    fn entries_that_replace_others_are_not_counted_twice() {
        let mut size = LogSize::default();
        for index in 1..=6 {
            size.append(Index(index), Term(1), 100 * 1024);
        }
        size.append(Index(3), Term(2), 1024);
        assert_eq!(size.bytes(), 201 * 1024);
        assert_eq!(
            size.purgeable(Index(9)).map(|(last, _)| last),
            Some((Index(3), Term(2)))
        );
    }

    #[test]
    fn the_log_of_an_earlier_process_can_be_purged_in_parts() {
        let (dir, group) = (tempfile::tempdir().unwrap(), ShardId::new(1, 0));
        let open = || {
            Log::open(Arc::new(RealDisk), dir.path(), LogOptions::default())
                .unwrap()
                .0
        };
        let mut log = open();
        for index in 1..=6 {
            let entries = vec![LogEntry {
                index,
                term: 2 * index,
                kind: 0,
                payload: vec![0; 40_000].into(),
            }];
            log.write(&[Record::Append { group, entries }]).unwrap();
        }
        log.sync().unwrap();
        drop(log);
        let size = LogSize::of(&open().reader(), group);
        let (last, bytes) = size.purgeable(Index(5)).unwrap();
        assert_eq!(last, (Index(4), Term(8)));
        assert_eq!((bytes / 1000, size.bytes() / 1000), (160, 240));
    }
}
