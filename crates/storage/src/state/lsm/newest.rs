//! Joins sorted sources, and yields the newest entry of each key.

use std::cmp::Ordering;
use std::collections::BinaryHeap;
use std::collections::binary_heap::PeekMut;

use super::format::{Entries, Entry};
use crate::state::StoreError;

/// Passing this many bytes takes about as long as passing one more entry.
const ENTRY_BYTES: u64 = 1 << 10;

/// What it takes to pass an entry.
pub(super) fn work_for(entry: &Entry) -> u64 {
    1 + entry.bytes() / ENTRY_BYTES
}

/// It ends at the first error, because the failed source may have newer entries than the others.
pub(super) struct Newest<'a> {
    /// Nothing is read before the first step.
    unread: Vec<Entries<'a>>,
    heads: BinaryHeap<Head<'a>>,
    is_backward: bool,
    /// How many entries the last key had.
    pub(super) versions: u64,
    /// The same, where large entries count as several.
    pub(super) work: u64,
    /// It fails after passing this many more entries.
    pub(super) budget: u64,
}

/// A source with its next entry. The greatest has the next key.
struct Head<'a> {
    entry: Entry,
    rest: Entries<'a>,
    is_backward: bool,
}

impl<'a> Newest<'a> {
    pub(super) fn new(sources: Vec<Entries<'a>>, is_backward: bool) -> Self {
        Self {
            heads: BinaryHeap::with_capacity(sources.len()),
            unread: sources,
            is_backward,
            versions: 0,
            work: 0,
            budget: u64::MAX,
        }
    }

    fn step(&mut self) -> Result<Option<Entry>, StoreError> {
        let is_backward = self.is_backward;
        while let Some(mut rest) = self.unread.pop() {
            let first = rest.next().transpose()?;
            self.heads.extend(first.map(|entry| Head {
                entry,
                rest,
                is_backward,
            }));
        }
        let mut newest: Option<Entry> = None;
        (self.versions, self.work) = (0, 0);
        while let Some(mut head) = self.heads.peek_mut()
            && newest.as_ref().is_none_or(|it| it.key == head.entry.key)
        {
            let entry = match head.rest.next().transpose()? {
                Some(next) => std::mem::replace(&mut head.entry, next),
                None => PeekMut::pop(head).entry,
            };
            self.budget = self.budget.checked_sub(1).ok_or(StoreError::WouldWait)?;
            self.versions += 1;
            pulse::beat();
            self.work += work_for(&entry);
            let rank = |it: &Entry| (it.seqno, it.value.is_some());
            if newest.as_ref().is_none_or(|it| rank(it) < rank(&entry)) {
                newest = Some(entry);
            }
        }
        Ok(newest)
    }
}

impl Iterator for Newest<'_> {
    type Item = Result<Entry, StoreError>;

    fn next(&mut self) -> Option<Self::Item> {
        self.step()
            .inspect_err(|_| (self.unread, self.heads) = Default::default())
            .transpose()
    }
}

impl Ord for Head<'_> {
    fn cmp(&self, other: &Self) -> Ordering {
        let order = self.entry.key.cmp(&other.entry.key);
        if self.is_backward {
            order
        } else {
            order.reverse()
        }
    }
}

impl PartialOrd for Head<'_> {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Head<'_> {
    fn eq(&self, other: &Self) -> bool {
        self.entry.key == other.entry.key
    }
}

impl Eq for Head<'_> {}
