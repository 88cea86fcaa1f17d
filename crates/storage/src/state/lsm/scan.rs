//! Scans of the tree, which use [shortcuts](super::shortcuts) and learn new ones.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use bytes::Bytes;

use super::Shared;
use super::drops::Keys;
use super::format::{self, Reach, SeqNo};
use super::newest::Newest;
use super::shortcuts::{Piece, after};
use super::version::Version;
use crate::keys::KeyRange;
use crate::state::{MOST_CACHED_ENTRIES, Scan, StateView, StoreError};

/// A scan learns nothing if a write keeps it waiting for longer.
const WRITE_TIMEOUT: Duration = Duration::from_millis(5);
/// A scan offers its core after this much [work](Newest::work), because that reads the clock.
const GIVE_WAY_EVERY: u64 = 8;

type Entry = (Bytes, Bytes);

pub(super) struct LsmView {
    shared: Arc<Shared>,
    version: Arc<Version>,
    seqno: SeqNo,
    reach: Reach,
    /// The seeks of a cached view, until it is known that no plain one repeats them.
    seeks: AtomicU64,
}

impl Drop for LsmView {
    fn drop(&mut self) {
        self.shared.views.close(self.seqno);
    }
}

impl LsmView {
    pub(super) fn of(shared: &Arc<Shared>, reach: Reach) -> Self {
        let (shared, (version, seqno)) = (Arc::clone(shared), shared.views.open());
        Self {
            shared,
            version,
            seqno,
            reach,
            seeks: AtomicU64::default(),
        }
    }

    /// See [`Version::sources`]. They don't keep the view open. The range must not be empty.
    fn sources(
        &self,
        range: KeyRange,
        is_backward: bool,
    ) -> (Vec<format::Entries<'static>>, u64, Keys) {
        self.shared.move_pending_in(&range);
        let keys = range.start.into()..range.end.into();
        let (sources, seeks) = self
            .version
            .sources(&keys, self.seqno, is_backward, self.reach);
        (sources, seeks, keys)
    }

    /// Opens all pieces now, because the scan must not keep the view.
    fn scan_in(&self, range: &KeyRange, is_backward: bool) -> Scan {
        if range.end.strip_suffix(&[0]) == Some(&range.start) {
            return Box::new(self.entry(range.start.clone()).into_iter());
        }
        let (shared, mut most_seeks) = (&self.shared, 0);
        let pieces = shared
            .shortcuts
            .read()
            .pieces(range, self.seqno, is_backward);
        let mut open = pieces.into_iter().map(|piece| match piece {
            Piece::Range(range) => {
                let (sources, seeks, keys) = self.sources(range, is_backward);
                most_seeks = most_seeks.max(seeks);
                Open::Range(Live::new(sources, is_backward), keys)
            }
            Piece::Key(key) => Open::Key(self.entry(key)),
        });
        let scan = Box::new(Pieces {
            current: open.next(),
            later: open.collect(),
            is_backward,
            last: None,
            budget: (self.reach == Reach::Cache).then_some(MOST_CACHED_ENTRIES),
            long_step: shared.options.long_step,
            shared: Arc::clone(shared),
        });
        let seeks = match self.reach {
            Reach::Files => &shared.seeks,
            Reach::Cache => &self.seeks,
        };
        seeks.fetch_add(most_seeks, Relaxed);
        scan
    }

    fn entry(&self, key: Vec<u8>) -> Option<Result<Entry, StoreError>> {
        let value = self.get(&key).transpose()?;
        Some(value.map(|value| (key.into(), value)))
    }
}

impl StateView for LsmView {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        // It says nothing about the disk, so it does not count as a look-up.
        if self.reach == Reach::Cache {
            let pending = self.shared.pending.get(key, self.seqno);
            return pending.map_or_else(|| self.version.get(key, self.seqno, self.reach), Ok);
        }
        let version = Some(&*self.version).filter(|_| !mutant!(ViewReadsLatestVersion));
        self.shared.look_up(key, self.seqno, version, self.reach)
    }

    fn scan(&self, range: &KeyRange) -> Scan {
        self.scan_in(range, false)
    }

    fn scan_back(&self, range: &KeyRange) -> Scan {
        self.scan_in(range, true)
    }

    fn was_enough(&self) {
        self.shared
            .seeks
            .fetch_add(self.seeks.swap(0, Relaxed), Relaxed);
    }

    fn first_readable_key(&self, range: &KeyRange) -> Result<Option<Bytes>, StoreError> {
        if range.is_empty() {
            return Ok(None);
        }
        let readable = self
            .sources(range.clone(), false)
            .0
            .into_iter()
            .map(|source| {
                Box::new(source.filter(|it| !matches!(it, Err(StoreError::Damaged(_))))) as _
            });
        let first = Live::new(readable.collect(), false).step()?;
        Ok(first.map(|(key, _)| key))
    }
}

/// The entries that are not deleted.
struct Live {
    entries: Newest<'static>,
    /// The work that the last step has spent on deleted keys.
    wasted: u64,
    /// The work since the scan last offered its core.
    work: u64,
}

impl Live {
    fn new(sources: Vec<format::Entries<'static>>, is_backward: bool) -> Self {
        Self {
            entries: Newest::new(sources, is_backward),
            wasted: 0,
            work: 0,
        }
    }

    fn step(&mut self) -> Result<Option<Entry>, StoreError> {
        self.wasted = 0;
        while let Some(entry) = self.entries.next().transpose()? {
            self.work += self.entries.work;
            // The entry of a local index is empty, but its reader then gets an item of any size.
            if self.work >= GIVE_WAY_EVERY || entry.value.as_ref().is_some_and(Bytes::is_empty) {
                self.work = 0;
                stint::give_way();
            }
            match entry.value {
                Some(value) => return Ok(Some((entry.key, value))),
                None => self.wasted += self.entries.work,
            }
        }
        Ok(None)
    }
}

enum Open {
    Range(Live, Keys),
    Key(Option<Result<Entry, StoreError>>),
}

struct Pieces {
    current: Option<Open>,
    later: VecDeque<Open>,
    is_backward: bool,
    /// The last key from the current piece.
    last: Option<Bytes>,
    /// Only for a cached view: the entries that it may still pass.
    budget: Option<u64>,
    /// Doubles whenever a long step gave no gap.
    long_step: u64,
    shared: Arc<Shared>,
}

impl Pieces {
    /// The next entry of the current piece.
    fn step(&mut self) -> Result<Option<Entry>, StoreError> {
        let (live, range) = match &mut self.current {
            Some(Open::Range(live, range)) => (live, range),
            Some(Open::Key(entry)) => return entry.take().transpose(),
            None => return Ok(None),
        };
        live.entries.budget = self.budget.unwrap_or(u64::MAX);
        let next = live.step()?;
        if let Some(budget) = &mut self.budget {
            *budget = live.entries.budget;
            // Learning a shortcut waits for the writer, so a plain view must repeat a long step.
            let is_long = live.wasted.max(live.entries.versions) >= self.long_step;
            return if is_long {
                Err(StoreError::WouldWait)
            } else {
                Ok(next)
            };
        }
        let key = next.as_ref().map(|(key, _)| key.clone());
        if live.wasted >= self.long_step {
            let passed = between(
                range,
                self.last.as_deref(),
                key.as_deref(),
                self.is_backward,
            );
            if !self.shared.learn_gap(&passed) {
                self.long_step = self.long_step.saturating_mul(2);
            }
        }
        if let Some(key) = &key
            && live.entries.versions >= self.long_step
        {
            self.shared.shortcuts.write().add_hot(key);
        }
        self.last = key;
        Ok(next)
    }
}

impl Iterator for Pieces {
    type Item = Result<Entry, StoreError>;

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            match self.step() {
                Ok(Some(entry)) => return Some(Ok(entry)),
                Ok(None) => self.current = self.later.pop_front(),
                Err(error) => {
                    (self.current, self.later) = Default::default();
                    return Some(Err(error));
                }
            }
            self.current.as_ref()?;
        }
    }
}

/// The keys that a step from `last` to `next` has passed. `None` stands for an end of the range.
fn between(range: &Keys, last: Option<&[u8]>, next: Option<&[u8]>, is_backward: bool) -> KeyRange {
    let (low, high) = if is_backward {
        (next, last)
    } else {
        (last, next)
    };
    low.map_or_else(|| range.start.to_vec(), after)..high.unwrap_or(&range.end).to_vec()
}

impl Shared {
    /// Repeats a long step in the latest view. Returns whether its range has become a gap.
    fn learn_gap(self: &Arc<Self>, range: &KeyRange) -> bool {
        let Some(between_batches) = self.writer.try_lock_for(WRITE_TIMEOUT) else {
            return false;
        };
        let Some(watch) = self.shortcuts.write().watch(range) else {
            return false;
        };
        let view = LsmView::of(self, Reach::Files);
        drop(between_batches);
        let seqno = view.seqno;
        let mut live = Live::new(view.sources(range.clone(), false).0, false);
        drop(view);
        let is_empty = matches!(live.step(), Ok(None)) || mutant!(GapUnverified);
        let is_gap = is_empty && live.wasted >= self.options.long_step / 2;
        self.shortcuts
            .write()
            .settle(range, watch, is_gap.then_some(seqno));
        is_gap
    }
}

#[cfg(test)]
mod tests;
