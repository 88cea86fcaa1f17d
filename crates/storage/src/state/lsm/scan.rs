//! Scans of the tree, which use [shortcuts](super::shortcuts) and learn new ones.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use bytes::Bytes;
use lsm_tree::{AbstractTree as _, Guard as _, SeqNo};

use super::shortcuts::{Piece, after};
use super::{Shared, error};
use crate::keys::KeyRange;
use crate::state::{Scan, StateView, StoreError};

/// A scan learns nothing if a write keeps it waiting for longer.
const WRITE_TIMEOUT: Duration = Duration::from_millis(5);
/// A step may take this much longer for each byte of its value.
const NANOS_PER_BYTE: u64 = 2;

type Entry = (Bytes, Bytes);
type Entries = Box<dyn DoubleEndedIterator<Item = Result<Entry, StoreError>> + Send>;

pub(super) struct LsmView {
    shared: Arc<Shared>,
    seqno: SeqNo,
}

impl Drop for LsmView {
    fn drop(&mut self) {
        self.shared.views.close(self.seqno);
    }
}

impl LsmView {
    pub(super) fn of(shared: &Arc<Shared>) -> Self {
        Self {
            shared: Arc::clone(shared),
            seqno: shared.views.open(),
        }
    }

    /// The iterator has only the tables and memtables of this view, and does not keep the view open.
    /// The range must not be empty.
    fn entries(&self, range: &KeyRange) -> Entries {
        self.shared.move_pending_in(range);
        let bounds = &range.start[..]..&range.end[..];
        Box::new(
            self.shared
                .tree
                .range(bounds, self.seqno, None)
                .map(|entry| {
                    let (key, value) = entry.into_inner().map_err(|e| error::map("scan", e))?;
                    Ok((Bytes::from(key), Bytes::from(value)))
                }),
        )
    }

    /// Whether a range is empty, and how long it took to find that out.
    fn first_of(self, range: &KeyRange) -> (bool, Duration) {
        let mut entries = self.entries(range);
        drop(self);
        let begun = Instant::now();
        (entries.next().is_none(), begun.elapsed())
    }

    /// Opens all pieces now, because the scan must not keep the view.
    fn scan_in(&self, range: &KeyRange, is_backward: bool) -> Scan {
        let shared = &self.shared;
        let pieces = shared
            .shortcuts
            .read()
            .pieces(range, self.seqno, is_backward);
        shared.scans.fetch_add(1, Relaxed);
        let open = |piece| match piece {
            Piece::Range(range) => Open::Range(self.entries(&range), range),
            Piece::Key(key) => {
                let value = self.get(&key).transpose();
                Open::Key(value.map(|value| Ok((key.into(), value?))))
            }
        };
        Box::new(Pieces {
            open: pieces.into_iter().map(open).collect(),
            is_backward,
            last: None,
            slow_step: shared.options.slow_step,
            shared: Arc::clone(shared),
        })
    }
}

impl StateView for LsmView {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        self.shared.look_up(key, self.seqno)
    }

    fn scan(&self, range: &KeyRange) -> Scan {
        self.scan_in(range, false)
    }

    fn scan_back(&self, range: &KeyRange) -> Scan {
        self.scan_in(range, true)
    }
}

enum Open {
    Range(Entries, KeyRange),
    Key(Option<Result<Entry, StoreError>>),
}

struct Pieces {
    open: VecDeque<Open>,
    is_backward: bool,
    /// The last key from the first of the open pieces.
    last: Option<Bytes>,
    /// Doubles whenever a step was slow for another reason, such as the disk.
    slow_step: Duration,
    shared: Arc<Shared>,
}

impl Iterator for Pieces {
    type Item = Result<Entry, StoreError>;

    fn next(&mut self) -> Option<Self::Item> {
        stint::give_way();
        loop {
            let next = match self.open.front_mut()? {
                Open::Key(entry) => entry.take(),
                Open::Range(entries, range) => {
                    let begun = Instant::now();
                    let next = if self.is_backward {
                        entries.next_back()
                    } else {
                        entries.next()
                    };
                    let found = next.as_ref().and_then(|entry| entry.as_ref().ok());
                    let bytes = found.map_or(0, |(_, value)| value.len() as u64);
                    let key = found.map(|(key, _)| key.clone());
                    let slow = self
                        .slow_step
                        .saturating_add(Duration::from_nanos(bytes * NANOS_PER_BYTE));
                    if begun.elapsed() >= slow && !matches!(next, Some(Err(_))) {
                        let passed = between(
                            range,
                            self.last.as_deref(),
                            key.as_deref(),
                            self.is_backward,
                        );
                        if !self.shared.learn(&passed, key.as_deref(), slow) {
                            self.slow_step = self.slow_step.saturating_mul(2);
                        }
                    }
                    self.last = key;
                    next
                }
            };
            match next {
                Some(Ok(entry)) => return Some(Ok(entry)),
                Some(Err(error)) => {
                    self.open.clear();
                    return Some(Err(error));
                }
                None => drop(self.open.pop_front()),
            }
        }
    }
}

/// The keys that a step from `last` to `next` has passed. `None` stands for an end of the range.
fn between(
    range: &KeyRange,
    last: Option<&[u8]>,
    next: Option<&[u8]>,
    is_backward: bool,
) -> KeyRange {
    let (low, high) = if is_backward {
        (next, last)
    } else {
        (last, next)
    };
    low.map_or_else(|| range.start.clone(), after)..high.unwrap_or(&range.end).to_vec()
}

impl Shared {
    /// Repeats the two parts of a slow step, and adds a shortcut for each that is slow again. Now
    /// their blocks are in memory. Returns whether one of them was.
    fn learn(self: &Arc<Self>, passed: &KeyRange, key: Option<&[u8]>, slow: Duration) -> bool {
        let has_gap = self.learn_gap(passed, slow / 2);
        let is_hot =
            |key: &&[u8]| LsmView::of(self).first_of(&(key.to_vec()..after(key))).1 >= slow / 2;
        let hot = key
            .filter(is_hot)
            .inspect(|key| self.shortcuts.write().add_hot(key));
        has_gap || hot.is_some()
    }

    fn learn_gap(self: &Arc<Self>, range: &KeyRange, slow: Duration) -> bool {
        let Some(between_batches) = self.writer.try_lock_for(WRITE_TIMEOUT) else {
            return false;
        };
        let Some(watch) = self.shortcuts.write().watch(range) else {
            return false;
        };
        let view = LsmView::of(self);
        drop(between_batches);
        let seqno = view.seqno;
        let (is_empty, took) = view.first_of(range);
        let is_gap = (is_empty || mutant!(GapUnverified)) && took >= slow;
        self.shortcuts
            .write()
            .settle(range, watch, is_gap.then_some(seqno));
        took >= slow
    }
}
