//! Scans of the tree, which use [shortcuts](super::shortcuts) and learn new ones.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use bytes::Bytes;

use super::format::{self, SeqNo};
use super::newest::Newest;
use super::shortcuts::{Piece, after};
use super::version::Version;
use super::{Shared, drops};
use crate::keys::KeyRange;
use crate::state::{Scan, StateView, StoreError};

/// A scan learns nothing if a write keeps it waiting for longer.
const WRITE_TIMEOUT: Duration = Duration::from_millis(5);
/// A step may take this much longer for each byte of its value.
const NANOS_PER_BYTE: u64 = 2;

type Entry = (Bytes, Bytes);

pub(super) struct LsmView {
    shared: Arc<Shared>,
    version: Arc<Version>,
    seqno: SeqNo,
}

impl Drop for LsmView {
    fn drop(&mut self) {
        self.shared.views.close(self.seqno);
    }
}

impl LsmView {
    pub(super) fn of(shared: &Arc<Shared>) -> Self {
        let (shared, (version, seqno)) = (Arc::clone(shared), shared.views.open());
        Self {
            shared,
            version,
            seqno,
        }
    }

    /// They have only the tables and memtables of this view, and don't keep the view open. The range
    /// must not be empty.
    fn sources(&self, range: &KeyRange, is_backward: bool) -> Vec<format::Entries<'static>> {
        self.shared.move_pending_in(range);
        self.version
            .sources(&drops::shared(range), self.seqno, is_backward)
    }

    fn entries(&self, range: &KeyRange, is_backward: bool) -> Scan {
        live(Newest::new(self.sources(range, is_backward), is_backward))
    }

    /// Whether a range is empty, and how long it took to find that out.
    fn first_of(self, range: &KeyRange) -> (bool, Duration) {
        let mut entries = self.entries(range, false);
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
            Piece::Range(range) => Open::Range(self.entries(&range, is_backward), range),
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
        let version = Some(&*self.version).filter(|_| !mutant!(ViewReadsLatestVersion));
        self.shared.look_up(key, self.seqno, version)
    }

    fn scan(&self, range: &KeyRange) -> Scan {
        self.scan_in(range, false)
    }

    fn scan_back(&self, range: &KeyRange) -> Scan {
        self.scan_in(range, true)
    }

    fn first_readable_key(&self, range: &KeyRange) -> Result<Option<Bytes>, StoreError> {
        if range.is_empty() {
            return Ok(None);
        }
        let readable = self.sources(range, false).into_iter().map(|source| {
            Box::new(source.filter(|it| !matches!(it, Err(StoreError::Damaged(_))))) as _
        });
        let first = live(Newest::new(readable.collect(), false)).next();
        Ok(first.transpose()?.map(|(key, _)| key))
    }
}

fn live(entries: Newest<'static>) -> Scan {
    Box::new(entries.filter_map(|entry| entry.map(|it| Some((it.key, it.value?))).transpose()))
}

enum Open {
    Range(Scan, KeyRange),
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
                    let next = entries.next();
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
