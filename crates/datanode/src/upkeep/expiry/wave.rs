//! Bounds the time for which a shard's deletions wait for readers. No I/O.
//!
//! A *wave* lasts until a whole search has found no reader behind. Its total wait has a limit, or a
//! slow reader could hold TTL up for good. A reader that stands still has a shorter limit of its
//! own, so that it does not use up the time of healthy ones.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use model::CollectTree as _;

const MAX_WAIT: Duration = Duration::from_hours(6);
/// On a nearly full disk, writers need the space that the deletions free.
const MAX_SHORTAGE_WAIT: Duration = Duration::from_mins(5);
/// It exceeds a trigger's longest batching window and its longest call together.
const MAX_STANDSTILL: Duration = Duration::from_mins(30);

/// Who reads a change log. A trigger also shows as a consumer, so it sorts first.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Reader {
    Archive,
    Trigger { uuid: String },
    Consumer,
    UnknownTriggers,
    UnknownConsumers,
}

impl fmt::Display for Reader {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Archive => f.write_str("its backups"),
            Self::Trigger { uuid } => write!(f, "trigger {}", uuid.escape_debug()),
            Self::Consumer => f.write_str("a consumer of its stream"),
            Self::UnknownTriggers => f.write_str("ZooKeeper, which knows its triggers"),
            Self::UnknownConsumers => f.write_str("the consumers of its stream to reconnect"),
        }
    }
}

/// How far a reader has come. The slowest sorts first.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Cursor {
    /// It has the changes up to this one.
    pub(super) position: u64,
    pub(super) reader: Reader,
}

/// See the [module](self).
#[derive(Default)]
pub(super) struct Wave {
    waited: Duration,
    waited_in_shortage: Duration,
    /// Whether the present search has found a reader behind.
    goes_on: bool,
    /// For how long the deletions have waited while each reader lacked changes, and stood still.
    standstills: BTreeMap<Cursor, Duration>,
}

impl Wave {
    /// Takes all readers, and returns the slowest that still counts.
    pub(super) fn slowest(&mut self, cursors: Vec<Cursor>) -> Option<Cursor> {
        let standstills = cursors.into_iter().map(|cursor| {
            let lasted = self.standstills.get(&cursor).copied().unwrap_or_default();
            (cursor, lasted)
        });
        self.standstills = standstills.collect_tree();
        let mut all = self.standstills.iter();
        let (cursor, _) = all.find(|(_, lasted)| **lasted < MAX_STANDSTILL)?;
        Some(cursor.clone())
    }

    /// A reader is behind. Returns whether the deletions may `pause` for it, and counts that.
    /// `last` is the position of the last change.
    pub(super) fn try_wait(&mut self, pause: Duration, last: u64, is_short: bool) -> bool {
        self.goes_on = true;
        let is_used_up =
            self.waited >= MAX_WAIT || is_short && self.waited_in_shortage >= MAX_SHORTAGE_WAIT;
        if is_used_up && !mutant!(ExpiryWaitsForEver) {
            return false;
        }
        self.waited += pause;
        if is_short {
            self.waited_in_shortage += pause;
        }
        for (cursor, lasted) in &mut self.standstills {
            if cursor.position < last {
                *lasted += pause;
            }
        }
        true
    }

    pub(super) fn end_search(&mut self) {
        if !std::mem::take(&mut self.goes_on) {
            self.waited = Duration::ZERO;
            self.waited_in_shortage = Duration::ZERO;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LAST: u64 = 1000;

    fn at(position: u64) -> Cursor {
        let reader = Reader::Consumer;
        Cursor { position, reader }
    }

    /// For how many minutes a search waits for a reader that advances, but stays behind.
    fn search(wave: &mut Wave, is_short: bool) -> usize {
        let waits = (0..LAST).filter(|&position| {
            wave.slowest(vec![at(position)]).is_some()
                && wave.try_wait(Duration::from_mins(1), LAST, is_short)
        });
        let minutes = waits.count();
        wave.end_search();
        minutes
    }

    #[test]
    fn a_wave_has_a_longest_wait_and_ends_when_no_reader_is_behind() {
        let mut wave = Wave::default();
        for _ in 0..2 {
            let minutes = [true, true, false, false].map(|it| search(&mut wave, it));
            assert_eq!(minutes, [5, 0, 355, 0]);
            wave.end_search();
        }
    }

    #[cfg(feature = "mutants")]
    #[test]
    fn an_endless_wait_is_noticed() {
        assert!(mutants::is_noticed(
            mutants::Mutant("ExpiryWaitsForEver"),
            a_wave_has_a_longest_wait_and_ends_when_no_reader_is_behind
        ));
    }

    #[test]
    fn dead_readers_count_again_when_they_move_and_cost_an_idle_one_nothing() {
        let mut wave = Wave::default();
        let readers = || vec![at(LAST), at(7), at(5)];
        for _ in 0..30 {
            assert_eq!(wave.slowest(readers()), Some(at(5)));
            assert!(wave.try_wait(Duration::from_mins(1), LAST, false));
        }
        for _ in 0..3 {
            assert_eq!(wave.slowest(readers()), Some(at(LAST)));
            wave.end_search();
        }
        assert_eq!(wave.slowest(vec![at(LAST), at(8), at(5)]), Some(at(8)));
    }
}
