//! Tracks the approximate size of a group's log by position, to decide about purges.

use std::collections::VecDeque;

use raft::{Index, Replica, Term};

/// Entries are counted in stretches of about this many bytes, which is precise enough.
const STRETCH_BYTES: u64 = 64 * 1024;

/// The approximate size of a group's log by position. Records the term at the end of each stretch,
/// because a purge must contain it.
#[derive(Debug, Default)]
pub(super) struct LogSize {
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
    /// Counts the log of a restored replica: the applied entries as one stretch, the others as
    /// another.
    pub(super) fn of(replica: &Replica, bytes: u64) -> Self {
        let applied = replica.applied_index();
        let unapplied = replica.in_memory().filter(|entry| entry.index > applied);
        let unapplied: u64 = unapplied.map(|entry| entry.size() as u64).sum();
        let pieces = [
            (applied, bytes.saturating_sub(unapplied)),
            (replica.last_index(), unapplied),
        ];
        let mut size = Self::default();
        for (last, bytes) in pieces {
            if let Some(term) = replica
                .term_at(last)
                .filter(|_| bytes > 0 && last > Index(0))
            {
                size.append_stretch(last, term, bytes);
            }
        }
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
    use super::*;
    use bytes::Bytes;
    use model::{NodeId, ShardId, TableId};
    use raft::{Entry, EntryKind, HardState, Restored};

    use crate::tuning::Tuning;
    use crate::tuning::raft_config;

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
    fn what_a_restarted_replica_has_applied_counts_and_can_be_purged() {
        let entry = |index| Entry {
            term: Term(3),
            index: Index(index),
            kind: EntryKind::Commands,
            payload: Bytes::from_static(&[0; 1000]),
        };
        // The log starts at entry 1. Entries 6 and 7 are not applied. Only they and the entry
        // before them are in memory.
        let restored = Restored {
            hard_state: HardState {
                term: Term(3),
                vote: None,
            },
            entries: [5, 6, 7].map(entry).into(),
            preceding_term: Term(3),
            applied: Index(5),
            applied_term: Term(3),
            ..Restored::default()
        };
        let shard = ShardId {
            table: TableId(1),
            number: 0,
        };
        let config = raft_config(NodeId(1), shard, &[NodeId(1)], &Tuning::default());
        let replica = Replica::new(config, restored).unwrap();
        let size = LogSize::of(&replica, 100_000);
        assert_eq!(size.bytes(), 100_000);
        let unapplied = 2 * entry(6).size() as u64;
        assert_eq!(
            size.purgeable(Index(5)),
            Some(((Index(5), Term(3)), 100_000 - unapplied))
        );
    }
}
