//! Keeps the newest operations in a small map, before they go to the memtable.
//!
//! The memtable keeps every version of a key, and each step of an insert misses the processor's
//! cache. But most keys of an entry are replaced within milliseconds: the shard's metadata, the
//! record of a prepared transaction, an item with an intent. In the map, a *pending* operation
//! replaces the one before it. Those that are left move to the memtable in slices of adjacent keys,
//! so that one insert finds its path in the cache from the one before.
//!
//! An operation keeps its sequence number and its memtable, and the journal has it from the start.
//! So neither a reader nor a crash shows the delay:
//!
//! | who | sees pending operations because |
//! |---|---|
//! | a get | it looks in the map first. An operation leaves the map only when the tree has it |
//! | a scan | it first moves those of its range |
//! | a view from before a replacement | the replaced operation then moves to the tree |
//! | a flush | all of them move before the memtable is sealed |

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::ops::Bound::{self, Excluded, Included, Unbounded};

use bytes::Bytes;
use locks::{RwLock, RwLockUpgradableReadGuard};

use super::Shared;
use super::format::{MapKey, SeqNo};
use crate::keys::KeyRange;
use crate::state::Batch;

/// A full map moves this fraction of its keys at a time, so that no write waits for long.
const SLICE_PART: usize = 8;

/// The last operation on each key. It is newer than all that the tree has of this key.
#[derive(Default)]
pub(super) struct Pending(RwLock<BTreeMap<MapKey, Operation>>);

struct Operation {
    seqno: SeqNo,
    /// `None` removes the key.
    value: Option<Bytes>,
}

type Bounds<'a> = (Bound<&'a [u8]>, Bound<&'a [u8]>);

impl Pending {
    /// The operation on a key, if it is pending and the view sees it. `Some(None)` is a removal.
    #[allow(clippy::option_option, reason = "like `Batch::get`")]
    pub(super) fn get(&self, key: &[u8], view: SeqNo) -> Option<Option<Bytes>> {
        let key = MapKey::from(Bytes::copy_from_slice(key));
        let operations = self.0.read();
        let seen = operations.get(&key).filter(|it| it.seqno < view);
        seen.map(|it| it.value.clone())
    }
}

impl Shared {
    /// Shows batches to gets and to new views. The caller holds the writer's lock.
    pub(super) fn add_pending(&self, seqno: SeqNo, batches: Vec<Batch>) {
        let count: usize = batches.iter().map(Batch::len).sum();
        // So many keys would only pass through the map, and keep readers waiting.
        if count > self.options.pending_keys / 2 {
            self.add_to_memtable(seqno, batches);
            self.views.publish(seqno + 1);
            return;
        }
        let (mut operations, mut replaced) = (self.pending.0.write(), Vec::new());
        for (key, value) in batches.into_iter().flatten() {
            let operation = Operation { seqno, value };
            match operations.entry(key.into()) {
                Entry::Vacant(place) => {
                    place.insert(operation);
                }
                Entry::Occupied(mut place) => {
                    replaced.push((place.key().bytes.clone(), place.insert(operation)));
                }
            }
        }
        // Views that begin after this see the new operations, so only open ones need the old.
        let newest_view = self.views.publish(seqno + 1);
        for (key, old) in replaced {
            if newest_view.is_some_and(|view| old.seqno < view) && !mutant!(ViewLosesReplaced) {
                self.views
                    .version()
                    .active
                    .insert(old.seqno, key, old.value);
            }
        }
    }

    /// Adds batches past the map, which it empties first. The caller holds the writer's lock.
    pub(super) fn add_to_memtable(&self, seqno: SeqNo, batches: Vec<Batch>) {
        self.move_all_pending();
        let version = self.views.version();
        for (key, value) in batches.into_iter().flatten() {
            version.active.insert(seqno, key, value);
        }
    }

    /// Moves slices until the map is small enough. They follow each other in a circle from `cursor`.
    pub(super) fn trim_pending(&self, cursor: &mut Bytes) {
        let most = self.options.pending_keys;
        while self.pending.0.read().len() > most {
            *cursor = self
                .move_slice((Included(cursor), Unbounded))
                .unwrap_or_default();
        }
    }

    /// Afterwards the tree has all that open views see of this range, which must not be empty.
    pub(super) fn move_pending_in(&self, range: &KeyRange) {
        let bounds: Bounds<'_> = (Included(&range.start), Excluded(&range.end));
        // Most scans find none, and need not wait for a move in progress.
        let has_any = (self.pending.0.read().range::<[u8], _>(bounds).next()).is_some();
        let mut start = (has_any && !mutant!(ScanMissesPending))
            .then(|| Included(Bytes::copy_from_slice(&range.start)));
        // Writes go on between the slices.
        while let Some(from) = start {
            let from = from.as_ref().map(|it| &it[..]);
            start = self.move_slice((from, bounds.1)).map(Excluded);
        }
    }

    pub(super) fn move_all_pending(&self) {
        self.move_pending((Unbounded, Unbounded), usize::MAX);
    }

    fn move_slice(&self, bounds: Bounds<'_>) -> Option<Bytes> {
        self.move_pending(bounds, self.options.pending_keys / SLICE_PART + 1)
    }

    /// Moves the first operations of a range to the tree, while gets go on. Returns the last key.
    fn move_pending(&self, bounds: Bounds<'_>, most: usize) -> Option<Bytes> {
        let operations = self.pending.0.upgradable_read();
        // No memtable is sealed while an operation is pending.
        let (version, mut moved) = (self.views.version(), None);
        for (key, it) in operations.range::<[u8], _>(bounds).take(most) {
            version
                .active
                .insert(it.seqno, key.bytes.clone(), it.value.clone());
            moved.get_or_insert((key, key)).1 = key;
        }
        let (first, last) = moved.map(|(first, last)| (first.clone(), last.clone()))?;
        RwLockUpgradableReadGuard::upgrade(operations)
            .extract_if(&first..=&last, |_, _| true)
            .for_each(drop);
        Some(last.bytes)
    }
}

#[cfg(test)]
mod tests;
