//! A sorted map in memory, with the newest operation on each key.
//!
//! Most keys of a log entry are replaced within milliseconds: the shard's metadata, the record of a
//! prepared transaction, an item with an intent. So a write replaces its key's *revision* in place.
//! The old revision stays only if a reader may need it:
//!
//! | reader | finds the old revision because |
//! |---|---|
//! | a view or a scan from before the write | the write moves it to `kept`, until the memtable ends |
//! | a view that begins during the write, or a get | it is in `replacing` until the write finishes |
//!
//! For example, the batches 1, 2 and 3 write one key. A view with the number 2 sees only batch 1, and
//! stays open. Batch 2 then keeps revision 1. Batch 3 frees revision 2, which no open view sees.
//!
//! The maps are B-trees behind one lock. An insert misses the processor's cache on a few levels only,
//! and needs no allocation of its own. Readers and the writer take the lock for a few keys at a time.
//! Most gets ask for a key that the memtable lacks. A Bloom filter spares them the lock and the search.

mod cursor;

use std::collections::BTreeMap;
use std::collections::btree_map::Entry::{Occupied, Vacant};
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

use bytes::Bytes;
use locks::{Mutex, RwLock};

use self::cursor::{Cursor, OpenCursors};
use super::key::MapKey;
use super::{Probe, SeqNo};
use crate::state::lsm::drops::Keys;

/// The filter has one word for this much of the memtable's memory. That is at most ten entries.
const BYTES_PER_WORD: u64 = 2 << 10;
/// More than an entry takes in a table besides its key and value.
const ENTRY_BYTES: u64 = 80;
/// The writer releases the lock after so many keys.
const SLICE_KEYS: usize = 128;

pub(crate) struct Memtable {
    maps: RwLock<Maps>,
    /// A scan may outlive its view, so the memtable counts its own.
    cursors: Mutex<OpenCursors>,
    /// The lock that finishes a write also shows its bits to readers.
    filter: Vec<AtomicU64>,
}

/// What one batch has done to a key.
#[derive(Clone)]
pub(crate) struct Revision {
    pub(crate) seqno: SeqNo,
    /// `None` is a deletion.
    pub(crate) value: Option<Bytes>,
}

#[derive(Default)]
struct Maps {
    newest: BTreeMap<MapKey, Revision>,
    /// The total sizes in `newest`.
    key_bytes: usize,
    value_bytes: usize,
    /// The batch that is being written. No reader sees it yet.
    unfinished: Option<SeqNo>,
    /// The revisions that the last batch has replaced, until they are kept or freed. Each is newer
    /// than all of its key in `kept`.
    replacing: BTreeMap<Place, Revision>,
    /// Replaced revisions that a reader needed when their batch finished.
    kept: BTreeMap<Place, Revision>,
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Place {
    key: MapKey,
    seqno: SeqNo,
}

impl Revision {
    fn value_bytes(&self) -> usize {
        self.value.as_ref().map_or(0, Bytes::len)
    }
}

impl Maps {
    fn insert(&mut self, key: Bytes, new: Revision) {
        self.value_bytes += new.value_bytes();
        match self.newest.entry(key.into()) {
            Vacant(place) => {
                self.key_bytes += place.key().bytes.len();
                place.insert(new);
            }
            Occupied(mut place) => {
                let old = place.insert(new);
                self.value_bytes -= old.value_bytes();
                let (key, seqno) = (place.key().clone(), old.seqno);
                self.replacing.insert(Place { key, seqno }, old);
            }
        }
    }

    /// Takes a slice out of `replacing`. Keeps the revisions that readers up to this view may see, and
    /// frees the others.
    fn settle_slice(&mut self, newest_reader: Option<SeqNo>) {
        for _ in 0..SLICE_KEYS {
            let Some((place, revision)) = self.replacing.pop_first() else {
                return;
            };
            if newest_reader.is_some_and(|view| place.seqno < view) {
                self.kept.insert(place, revision);
            }
        }
    }

    /// The revision of a key that a view sees, given the newest one.
    fn seen<'a>(&'a self, key: &MapKey, newest: &'a Revision, view: SeqNo) -> Option<&'a Revision> {
        let view = self.unfinished.map_or(view, |it| it.min(view));
        if newest.seqno < view {
            return Some(newest);
        }
        let end = Place {
            key: key.clone(),
            seqno: view,
        };
        let last_in = |replaced: &'a BTreeMap<Place, Revision>| {
            let (place, revision) = replaced.range(..&end).next_back()?;
            (place.key == *key).then_some(revision)
        };
        last_in(&self.replacing)
            .filter(|_| !mutant!(UnfinishedWriteHidesReplaced))
            .or_else(|| last_in(&self.kept))
    }
}

impl Default for Memtable {
    fn default() -> Self {
        Self::new(0)
    }
}

impl Memtable {
    /// Beyond this much memory, its filter lets more gets pass.
    pub(crate) fn new(expected_bytes: u64) -> Self {
        let words = 0..=expected_bytes / BYTES_PER_WORD;
        Self {
            maps: RwLock::default(),
            cursors: Mutex::default(),
            filter: words.map(|_| AtomicU64::default()).collect(),
        }
    }

    /// A key's word in the filter, and its three bits there.
    fn bits_of(&self, probe: Probe<'_>) -> (&AtomicU64, u64) {
        let bit = |shift: u32| 1_u64 << ((probe.hash >> shift) % 64);
        let word = (u128::from(probe.hash) * self.filter.len() as u128) >> 64;
        (&self.filter[word as usize], bit(0) | bit(6) | bit(12))
    }

    /// Adds the operations of a batch. No reader sees them until [`Self::finish`]. Only one thread at
    /// a time may write.
    pub(crate) fn add(
        &self,
        seqno: SeqNo,
        operations: impl IntoIterator<Item = (Bytes, Option<Bytes>)>,
    ) {
        let mut operations = operations.into_iter().peekable();
        while operations.peek().is_some() {
            let mut maps = self.maps.write();
            maps.unfinished = Some(seqno);
            for (key, value) in operations.by_ref().take(SLICE_KEYS) {
                let (word, bits) = self.bits_of(Probe::new(&key));
                word.store(word.load(Relaxed) | bits, Relaxed);
                maps.insert(key, Revision { seqno, value });
            }
        }
    }

    /// Shows the batch to gets. At the same moment, `publish` shows it to new views. That returns the
    /// newest view that is open.
    pub(crate) fn finish(&self, publish: impl FnOnce() -> Option<SeqNo>) {
        let mut maps = self.maps.write();
        maps.unfinished = None;
        let newest_view = publish().filter(|_| !mutant!(ViewLosesReplaced));
        // A cursor begins while its view is open. So in this order, one of the two is noticed.
        let newest_cursor = self.cursors.lock().newest_view;
        let newest_reader = newest_view.max(newest_cursor.filter(|_| !mutant!(ScanLosesReplaced)));
        maps.settle_slice(newest_reader);
        while !maps.replacing.is_empty() {
            // Readers may come in between. Later ones see the batch, so they need nothing more.
            drop(maps);
            maps = self.maps.write();
            maps.settle_slice(newest_reader);
        }
    }

    /// The newest revision below `view`, which must be open or else `SeqNo::MAX`.
    pub(crate) fn get(&self, probe: Probe<'_>, view: SeqNo) -> Option<Revision> {
        let (word, bits) = self.bits_of(probe);
        if word.load(Relaxed) & bits != bits {
            return None;
        }
        let key = MapKey::from(Bytes::copy_from_slice(probe.key));
        let maps = self.maps.read();
        maps.seen(&key, maps.newest.get(&key)?, view).cloned()
    }

    /// More than its newest entries take in a table.
    pub(crate) fn bytes(&self) -> u64 {
        let maps = self.maps.read();
        (maps.key_bytes + maps.value_bytes) as u64 + maps.newest.len() as u64 * ENTRY_BYTES
    }

    pub(crate) fn mean_key_bytes(&self) -> u64 {
        let maps = self.maps.read();
        (maps.key_bytes / maps.newest.len().max(1)) as u64
    }

    /// The newest entry of each key.
    pub(crate) fn newest(self: &Arc<Self>) -> Cursor {
        Cursor::open(self, .., SeqNo::MAX, false)
    }

    /// The newest entry below `view` of each key in a range, which must not be empty. The view must
    /// be open during this call, or else be `SeqNo::MAX`.
    pub(crate) fn range(self: &Arc<Self>, keys: &Keys, view: SeqNo, is_backward: bool) -> Cursor {
        Cursor::open(self, &keys.start..&keys.end, view, is_backward)
    }

    /// Frees it, and gives the core to waiting threads meanwhile.
    pub(crate) fn free(self) {
        let maps = self.maps.into_inner();
        let revisions = maps.newest.into_values().chain(maps.kept.into_values());
        for _ in revisions.step_by(16) {
            stint::give_way();
        }
    }
}

#[cfg(test)]
mod tests;
