//! Lets scans jump over deleted keys and old versions.
//!
//! Until a compaction removes them, the tree keeps an entry for each deleted key, and every version
//! of a key. Its iterator steps through all of them. So the head of a queue, or a partition with a
//! counter, gets slower with each write. This module remembers two kinds of *shortcuts*:
//!
//! | shortcut | a scan instead | it is right because |
//! |---|---|---|
//! | a *gap*: a range without live keys | leaves the range out | each put shrinks the gap before the tree has its key |
//! | a *hot key*, with many versions | gets the key, which finds the newest version at once | a get returns what the scan would |
//!
//! [Scans](super::scan) count the entries that each step passes, and learn from long steps.
//!
//! A gap begins as *watched*: puts shrink it, but scans don't use it. Then a view is taken. If the
//! range is empty in that view, the gap holds for it and all later views.
//!
//! Shortcuts are only in memory. After a start, the first scan of a range pays again.

use std::collections::BTreeMap;
use std::ops::Bound::{Excluded, Included, Unbounded};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use super::format::SeqNo;
use crate::keys::KeyRange;

/// Beyond this number, the least recently used quarter is dropped.
const MOST_SHORTCUTS: usize = 8192;
/// A scan is cut into at most this many pieces, because each costs some microseconds.
const MOST_PIECES: usize = 24;
/// After this many new shortcuts, adjacent gaps are joined and old hot keys dropped.
const TIDY_EVERY: u64 = 32;
/// A joined gap holds only for the views that both parts hold for. So the parts must be this old.
const JOIN_AFTER: Duration = Duration::from_millis(200);
/// A flush of the memtable removes old versions, so a key is hot only for a while.
const HOT_FOR: Duration = Duration::from_mins(1);

/// The shortcuts by their first keys. They never overlap.
#[derive(Default)]
pub(super) struct Shortcuts {
    by_start: BTreeMap<Vec<u8>, Shortcut>,
    /// Counts new shortcuts, and so is a clock for their use.
    added: u64,
}

struct Shortcut {
    end: Vec<u8>,
    kind: Kind,
    keeps: Keeps,
    learnt: Instant,
    /// The value of `added` at its last use.
    used: AtomicU64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    /// With the number that [`Shortcuts::watch`] has returned.
    Watched(u64),
    /// Empty in all views from this one on.
    Gap(SeqNo),
    Hot,
}

/// Which part of a gap is left after a put into it. The first put leaves both. Later ones leave the
/// outer ends, so that a run of puts does not make a gap between each two of them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Keeps {
    Both,
    Front,
    Back,
}

/// A part of a scan.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Piece {
    Range(KeyRange),
    Key(Vec<u8>),
}

/// The smallest key above this one.
pub(super) fn after(key: &[u8]) -> Vec<u8> {
    [key, &[0]].concat()
}

impl Shortcuts {
    /// Whether a put of this key changes a gap.
    pub(super) fn has_gap_at(&self, key: &[u8]) -> bool {
        self.at(key).is_some_and(|(_, it)| match it.kind {
            Kind::Watched(_) => !mutant!(WatchedRangeSurvivesPut),
            Kind::Gap(_) => true,
            Kind::Hot => false,
        })
    }

    fn at(&self, key: &[u8]) -> Option<(&Vec<u8>, &Shortcut)> {
        let mut before = self.by_start.range::<[u8], _>((Unbounded, Included(key)));
        before.next_back().filter(|(_, it)| *key < *it.end)
    }

    /// Takes a key out of its gap. Call it before the tree gets the key.
    pub(super) fn put(&mut self, key: &[u8]) {
        let found = self.at(key).filter(|(_, it)| it.kind != Kind::Hot);
        let start = found.map(|(start, _)| start.clone());
        let Some((start, gap)) = start.and_then(|start| self.by_start.remove_entry(&start)) else {
            return;
        };
        let parts = [
            (Keeps::Front, start..key.to_vec()),
            (Keeps::Back, after(key)..gap.end),
        ];
        for (keeps, range) in parts {
            if !range.is_empty() && [keeps, Keeps::Both].contains(&gap.keeps) {
                let used = AtomicU64::new(gap.used.load(Ordering::Relaxed));
                let part = Shortcut {
                    end: range.end,
                    keeps,
                    used,
                    ..gap
                };
                self.by_start.insert(range.start, part);
            }
        }
    }

    /// Begins to watch a range, unless it has a shortcut. No put may be in progress.
    pub(super) fn watch(&mut self, range: &KeyRange) -> Option<u64> {
        let number = self.added;
        self.add(range.clone(), Kind::Watched(number))
            .then_some(number)
    }

    /// Ends the watch. What puts have left of the range is a gap from the view `empty_at` on.
    pub(super) fn settle(&mut self, range: &KeyRange, watch: u64, empty_at: Option<SeqNo>) {
        let within = range.start.clone()..range.end.clone();
        let is_dropped = |_: &Vec<u8>, it: &mut Shortcut| {
            let is_watched = it.kind == Kind::Watched(watch);
            if let Some(view) = empty_at.filter(|_| is_watched) {
                it.kind = Kind::Gap(view);
            }
            is_watched && empty_at.is_none()
        };
        self.by_start.extract_if(within, is_dropped).for_each(drop);
    }

    pub(super) fn add_hot(&mut self, key: &[u8]) {
        self.add(key.to_vec()..after(key), Kind::Hot);
    }

    fn add(&mut self, range: KeyRange, kind: Kind) -> bool {
        if range.is_empty() || self.overlapping(&range).next().is_some() {
            return false;
        }
        self.added += 1;
        if self.added.is_multiple_of(TIDY_EVERY) {
            self.tidy();
        }
        let shortcut = Shortcut {
            end: range.end,
            kind,
            keeps: Keeps::Both,
            learnt: Instant::now(),
            used: AtomicU64::new(self.added),
        };
        self.by_start.insert(range.start, shortcut);
        true
    }

    /// `range` must not be empty.
    fn overlapping(
        &self,
        range: &KeyRange,
    ) -> impl DoubleEndedIterator<Item = (&Vec<u8>, &Shortcut)> {
        let inside = (Excluded(&range.start[..]), Excluded(&range.end[..]));
        self.at(&range.start)
            .into_iter()
            .chain(self.by_start.range::<[u8], _>(inside))
    }

    fn tidy(&mut self) {
        let (now, mut kept) = (Instant::now(), Vec::<(Vec<u8>, Shortcut)>::new());
        let settled = |it: &Shortcut| match it.kind {
            Kind::Gap(view) if now - it.learnt >= JOIN_AFTER => Some(view),
            _ => None,
        };
        for (start, next) in std::mem::take(&mut self.by_start) {
            if let Some((_, last)) = kept.last_mut().filter(|(_, last)| last.end == start)
                && let Some((one, other)) = settled(last).zip(settled(&next))
            {
                last.used
                    .fetch_max(next.used.into_inner(), Ordering::Relaxed);
                let view = if mutant!(JoinedGapTakesOlderView) {
                    one.min(other)
                } else {
                    one.max(other)
                };
                (last.end, last.kind, last.keeps) = (next.end, Kind::Gap(view), Keeps::Both);
            } else if next.kind != Kind::Hot || now - next.learnt < HOT_FOR {
                kept.push((start, next));
            }
        }
        if kept.len() > MOST_SHORTCUTS {
            kept.sort_by_key(|(_, it)| std::cmp::Reverse(it.used.load(Ordering::Relaxed)));
            kept.truncate(MOST_SHORTCUTS / 4 * 3);
        }
        self.by_start = kept.into_iter().collect();
    }

    /// The pieces that have all live keys of a range in this view, in the order of the scan.
    pub(super) fn pieces(&self, range: &KeyRange, view: SeqNo, is_backward: bool) -> Vec<Piece> {
        let (mut pieces, mut rest) = (Vec::new(), &range.start..&range.end);
        if rest.is_empty() {
            return pieces;
        }
        let owned = |part: std::ops::Range<&Vec<u8>>| {
            (!part.is_empty()).then(|| Piece::Range(part.start.clone()..part.end.clone()))
        };
        let mut shortcuts = self.overlapping(range);
        while pieces.len() < MOST_PIECES {
            let next = if is_backward {
                shortcuts.next_back()
            } else {
                shortcuts.next()
            };
            let Some((start, shortcut)) = next else { break };
            match shortcut.kind {
                Kind::Gap(since) if since <= view || mutant!(GapForOlderView) => {}
                Kind::Watched(_) | Kind::Gap(_) => continue,
                Kind::Hot => {}
            }
            shortcut.used.store(self.added, Ordering::Relaxed);
            let (front, back) = (rest.start..start, &shortcut.end..rest.end);
            let passed;
            (passed, rest) = if is_backward {
                (back, front)
            } else {
                (front, back)
            };
            pieces.extend(owned(passed));
            pieces.extend((shortcut.kind == Kind::Hot).then(|| Piece::Key(start.clone())));
        }
        pieces.extend(owned(rest));
        pieces
    }
}

#[cfg(test)]
mod tests;
