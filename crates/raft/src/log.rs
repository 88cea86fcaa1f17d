//! The end of the log, in memory, and the pointers into the whole log.
//!
//! The caller owns the durable log. The core keeps the entries that it still needs: those that are
//! not yet applied or not yet durable. A leader also keeps those that an active follower lacks, up
//! to a limit.
//!
//! ```text
//!   purged        preceding        applied   handed   committed        last
//! ────┼───────────────┼───────────────┼─────────┼─────────┼──────────────┼
//!     on disk only     ◀──────────────── in memory ─────────────────────▶
//! ```

use std::collections::VecDeque;

use crate::{Broken, Entry, Index, Term};

/// A position in the log: an index and the term of its entry. (0, 0) is before the first entry.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Point {
    pub(crate) index: Index,
    pub(crate) term: Term,
}

impl From<(Index, Term)> for Point {
    fn from((index, term): (Index, Term)) -> Self {
        Self { index, term }
    }
}

impl From<&Entry> for Point {
    fn from(entry: &Entry) -> Self {
        Self {
            index: entry.index,
            term: entry.term,
        }
    }
}

#[derive(Debug, Default)]
pub(crate) struct Log {
    /// The durable log begins after this point.
    pub(crate) purged: Point,
    /// The point just before the first entry in memory. Its index is ≤ applied and ≤ persisted.
    preceding: Point,
    /// Contiguous, starting at `preceding.index + 1`. Terms never decrease.
    entries: VecDeque<Entry>,
    /// Total size of `entries`.
    bytes: usize,
    /// The last entry that is both applied and durable, and the total size of `entries` up to it.
    settled: (Index, usize),
    /// The last entry handed out in a `Persist`; ≤ last.
    emitted: Index,
    /// The last durable entry; ≤ emitted.
    pub(crate) persisted: Index,
    /// The last entry known to be committed; ≤ last. Never decreases.
    committed: Index,
    /// The last entry handed out in `Effects::apply`; ≤ committed.
    handed: Index,
    /// The last entry that the state machine has applied; ≤ handed.
    pub(crate) applied: Index,
}

impl Log {
    /// An empty log that begins after `point`. Everything up to `point` is applied and durable.
    pub(crate) fn starting_at(point: Point) -> Self {
        let mut log = Self::default();
        log.discard(point);
        log
    }

    /// A log read back from disk. All of `entries` are durable, and those up to `applied` are
    /// applied.
    pub(crate) fn restored(
        purged: Point,
        preceding: Point,
        entries: Vec<Entry>,
        applied: Index,
    ) -> Self {
        let bytes = entries.iter().map(Entry::size).sum();
        let mut log = Self {
            purged,
            preceding,
            entries: entries.into(),
            bytes,
            ..Self::default()
        };
        let last = log.last().index;
        (log.emitted, log.persisted) = (last, last);
        (log.committed, log.handed, log.applied) = (applied, applied, applied);
        log.settled.0 = log.preceding.index;
        log
    }

    /// Drops all entries. The log now begins after `point`, and the state is durable up to there.
    pub(crate) fn discard(&mut self, point: Point) {
        self.entries.clear();
        self.bytes = 0;
        (self.purged, self.preceding) = (point, point);
        (self.emitted, self.persisted) = (point.index, point.index);
        self.settled = (point.index, 0);
        self.state_is_at(point.index);
    }

    /// The state machine was replaced by a snapshot at `index`.
    pub(crate) fn state_is_at(&mut self, index: Index) {
        self.committed = self.committed.max(index);
        self.handed = self.handed.max(index);
        self.applied = self.applied.max(index);
    }

    pub(crate) fn last(&self) -> Point {
        self.entries.back().map_or(self.preceding, Point::from)
    }

    pub(crate) fn preceding(&self) -> Point {
        self.preceding
    }

    pub(crate) fn committed(&self) -> Index {
        self.committed
    }

    pub(crate) fn handed(&self) -> Index {
        self.handed
    }

    pub(crate) fn in_memory(&self) -> impl DoubleEndedIterator<Item = &Entry> {
        self.entries.iter()
    }

    /// The position in `entries` of the entry after `index`. `None` if that is before the first
    /// one.
    fn position_after(&self, index: Index) -> Option<usize> {
        index
            .0
            .checked_sub(self.preceding.index.0)
            .map(|position| position as usize)
    }

    /// The term of an entry in memory, or of the point just before them.
    pub(crate) fn term_at(&self, index: Index) -> Option<Term> {
        match self.position_after(index)? {
            0 => Some(self.preceding.term),
            position => self.entries.get(position - 1).map(|entry| entry.term),
        }
    }

    /// The last entry in memory at or before `index` whose term is at most `term`. If there is
    /// none, the point before the first entry.
    pub(crate) fn last_of_term(&self, index: Index, term: Term) -> Point {
        let until = self
            .position_after(index)
            .unwrap_or(0)
            .min(self.entries.len());
        let position = self
            .entries
            .partition_point(|entry| entry.term <= term)
            .min(until);
        match position {
            0 => self.preceding,
            position => self
                .entries
                .get(position - 1)
                .map_or(self.preceding, Point::from),
        }
    }

    /// The entries after `after`, up to `max_bytes` but at least one. Empty if they aren't in
    /// memory.
    pub(crate) fn entries_after(&self, after: Index, max_bytes: usize) -> Vec<Entry> {
        self.range(after, self.last().index, max_bytes)
    }

    fn range(&self, after: Index, up_to: Index, max_bytes: usize) -> Vec<Entry> {
        let (Some(from), Some(until)) = (self.position_after(after), self.position_after(up_to))
        else {
            return Vec::new();
        };
        let mut bytes = 0;
        let mut count = 0;
        for entry in self.entries.range(from.min(until)..until) {
            bytes += entry.size();
            if count > 0 && bytes > max_bytes {
                break;
            }
            count += 1;
        }
        self.entries
            .range(from.min(until)..)
            .take(count)
            .cloned()
            .collect()
    }

    /// The total size of the entries in `(after, up_to]`.
    pub(crate) fn size_of(&self, after: Index, up_to: Index) -> usize {
        match (self.position_after(after), self.position_after(up_to)) {
            (Some(from), Some(until)) if from < until => {
                self.entries.range(from..until).map(Entry::size).sum()
            }
            _ => 0,
        }
    }

    pub(crate) fn push(&mut self, entry: Entry) {
        debug_assert_eq!(entry.index, self.last().index.next());
        self.bytes += entry.size();
        self.entries.push_back(entry);
    }

    /// Merges `entries` into the log (§5.3, Figure 2 "AppendEntries" 3 and 4). Entries that the log
    /// already has are skipped. The first one that differs replaces the existing entry and removes
    /// all later ones. Returns the index of the first removed entry, if any.
    pub(crate) fn merge(&mut self, entries: Vec<Entry>) -> Result<Option<Index>, Broken> {
        let mut cut = None;
        for entry in entries {
            if entry.index <= self.last().index {
                match self.term_at(entry.index) {
                    Some(term) if term == entry.term => continue,
                    // No longer in memory, so it is applied. A leader has every applied entry.
                    None => continue,
                    Some(_) if entry.index <= self.committed => {
                        let (index, term, committed) = (entry.index, entry.term, self.committed);
                        return Err(Broken::ConflictsWithCommitted {
                            index,
                            term,
                            committed,
                        });
                    }
                    Some(_) if mutant!(ConflictKept) => continue,
                    Some(_) => {
                        self.cut_from(entry.index);
                        cut = Some(entry.index);
                    }
                }
            }
            self.push(entry);
        }
        Ok(cut)
    }

    fn cut_from(&mut self, index: Index) {
        let keep = self.position_after(index.previous()).unwrap_or(0);
        self.bytes -= self
            .entries
            .range(keep.min(self.entries.len())..)
            .map(Entry::size)
            .sum::<usize>();
        self.entries.truncate(keep);
        self.emitted = self.emitted.min(index.previous());
        self.persisted = self.persisted.min(index.previous());
    }

    /// Marks everything up to `index` as committed. The caller must ensure that the log contains
    /// it.
    pub(crate) fn commit(&mut self, index: Index) {
        debug_assert!(index <= self.last().index);
        self.committed = self.committed.max(index);
    }

    pub(crate) fn has_unemitted(&self) -> bool {
        self.emitted < self.last().index
    }

    /// Returns the entries that were not yet handed out in a `Persist`, and marks them as handed
    /// out.
    pub(crate) fn emit(&mut self) -> Vec<Entry> {
        let last = self.last().index;
        let after = std::mem::replace(&mut self.emitted, last);
        self.range(after, last, usize::MAX)
    }

    pub(crate) fn has_unhanded(&self) -> bool {
        self.handed < self.committed
    }

    /// Returns the next committed entries to apply, up to `max_bytes`, and marks them as handed
    /// out.
    pub(crate) fn hand_out(&mut self, max_bytes: usize) -> Vec<Entry> {
        let entries = self.range(self.handed, self.committed, max_bytes);
        if let Some(entry) = entries.last() {
            self.handed = entry.index;
        }
        entries
    }

    /// Total size of the entries that are not yet applied or not yet durable.
    pub(crate) fn backlog_bytes(&self) -> usize {
        self.bytes - self.settled.1
    }

    /// Updates `settled` with what was applied and made durable since the last call.
    fn settle(&mut self) {
        let until = self.applied.min(self.persisted);
        if until > self.settled.0 {
            let bytes = self.size_of(self.settled.0, until);
            self.settled = (until, self.settled.1 + bytes);
        }
    }

    /// Drops entries that are applied, durable and not `wanted` by a follower (all followers have
    /// everything up to that index). If more than `max_bytes` are in memory, drops wanted entries
    /// too.
    pub(crate) fn trim(&mut self, wanted: Index, max_bytes: usize) {
        self.settle();
        while let Some(first) = self.entries.front() {
            let (settled, settled_bytes) = self.settled;
            if first.index > settled || (first.index > wanted && settled_bytes <= max_bytes) {
                break;
            }
            self.bytes -= first.size();
            self.settled.1 -= first.size();
            self.preceding = Point::from(first);
            self.entries.pop_front();
        }
        // Release the memory after a burst, because many groups are idle most of the time.
        if self.entries.is_empty() && self.entries.capacity() > 64 {
            self.entries.shrink_to(0);
        }
    }
}
