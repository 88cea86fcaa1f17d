//! A sorted map in memory, with every version of each key.
//!
//! Most gets ask for a key that it lacks. A Bloom filter spares them the search.
//!
//! A counter or a lease may have thousands of versions. A scan steps over a few, and then searches.

use std::cmp::{Ordering, Reverse};
use std::ops::Bound::{Excluded, Included};
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

use bytes::Bytes;
use crossbeam_skiplist::{SkipMap, map};
use xxhash_rust::xxh3::xxh3_64;

use super::{Entry, MapKey, SeqNo};
use crate::state::lsm::drops::Keys;

/// The filter has one word for this much of the memtable's memory. That is at most ten entries.
const BYTES_PER_WORD: u64 = 2 << 10;
/// More than an entry takes in a table besides its key and value.
const ENTRY_BYTES: u64 = 80;
/// A scan steps to so many versions of a key, before it jumps over the others.
const MOST_STEPS: u32 = 2;

pub(crate) struct Memtable {
    entries: SkipMap<Place, Option<Bytes>>,
    /// The locks that show an entry to readers also show its bits.
    filter: Vec<AtomicU64>,
    key_bytes: AtomicU64,
    bytes: AtomicU64,
}

/// Sorts by key, and then the newest first. See [`MapKey`] for the order of the fields.
#[derive(PartialEq, Eq)]
#[repr(C)]
struct Place {
    seqno: Reverse<SeqNo>,
    key: MapKey,
}

impl Place {
    fn new(key: Bytes, seqno: SeqNo) -> Self {
        let (seqno, key) = (Reverse(seqno), key.into());
        Self { seqno, key }
    }
}

impl Ord for Place {
    #[inline]
    fn cmp(&self, other: &Self) -> Ordering {
        (&self.key, &self.seqno).cmp(&(&other.key, &other.seqno))
    }
}

impl PartialOrd for Place {
    #[inline]
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

type Node<'a> = map::Entry<'a, Place, Option<Bytes>>;

fn is_visible(node: &Node<'_>, view: SeqNo) -> bool {
    node.key().seqno.0 < view
}

/// Counts the steps of a scan between versions of one key.
#[derive(Default)]
struct Steps(u32);

impl Steps {
    /// Whether the scan should jump instead of taking this step.
    fn are_used_up(&mut self, from: &Node<'_>, to: Option<&Node<'_>>) -> bool {
        // Unlike `==`, it compares the heads first.
        let is_same_key = to.is_some_and(|it| it.key().key.cmp(&from.key().key).is_eq());
        self.0 = if is_same_key { self.0 + 1 } else { 0 };
        let are_used_up = self.0 == MOST_STEPS;
        if are_used_up {
            self.0 = 0;
        }
        are_used_up
    }
}

fn entry(found: &Node<'_>) -> Entry {
    Entry {
        key: found.key().key.bytes.clone(),
        seqno: found.key().seqno.0,
        value: found.value().clone(),
    }
}

type Borrowed<'a> = Box<dyn Iterator<Item = Entry> + Send + 'a>;

self_cell::self_cell! {
    struct Cursor {
        owner: Arc<Memtable>,
        #[covariant]
        dependent: Borrowed,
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
            entries: SkipMap::new(),
            filter: words.map(|_| AtomicU64::default()).collect(),
            key_bytes: AtomicU64::default(),
            bytes: AtomicU64::default(),
        }
    }

    /// A key's word in the filter, and its three bits there.
    fn bits_of(&self, key: &[u8]) -> (&AtomicU64, u64) {
        let hash = xxh3_64(key);
        let bit = |shift: u32| 1_u64 << ((hash >> shift) % 64);
        let word = &self.filter[(hash >> 32) as usize % self.filter.len()];
        (word, bit(0) | bit(6) | bit(12))
    }

    pub(crate) fn insert(&self, seqno: SeqNo, key: Bytes, value: Option<Bytes>) {
        let (word, bits) = self.bits_of(&key);
        word.fetch_or(bits, Relaxed);
        let bytes = key.len() + value.as_ref().map_or(0, Bytes::len);
        self.bytes.fetch_add(bytes as u64 + ENTRY_BYTES, Relaxed);
        self.key_bytes.fetch_add(key.len() as u64, Relaxed);
        self.entries.insert(Place::new(key, seqno), value);
    }

    /// The newest entry below `view`.
    pub(crate) fn get(&self, key: &[u8], view: SeqNo) -> Option<Entry> {
        let (word, bits) = self.bits_of(key);
        if word.load(Relaxed) & bits != bits {
            return None;
        }
        let newest = Place::new(Bytes::copy_from_slice(key), view.checked_sub(1)?);
        let found = self.entries.lower_bound(Included(&newest))?;
        (found.key().key == newest.key).then(|| entry(&found))
    }

    pub(crate) fn len(&self) -> usize {
        self.entries.len()
    }

    /// More than its entries take in a table.
    pub(crate) fn bytes(&self) -> u64 {
        self.bytes.load(Relaxed)
    }

    pub(crate) fn mean_key_bytes(&self) -> u64 {
        self.key_bytes.load(Relaxed) / self.len().max(1) as u64
    }

    /// The newest entry of each key.
    pub(crate) fn newest(&self) -> impl Iterator<Item = Entry> {
        let mut last = None;
        let entries = self.entries.iter().map(|it| entry(&it));
        entries.filter(move |it| {
            last.replace(it.key.clone())
                .is_none_or(|last| last != it.key)
        })
    }

    /// The newest entry below `view` of each key in a range, and perhaps an older one beside it.
    pub(crate) fn range(
        self: &Arc<Self>,
        keys: &Keys,
        view: SeqNo,
        is_backward: bool,
    ) -> impl Iterator<Item = Entry> + use<> {
        let mut cursor = Cursor::new(Arc::clone(self), |memtable| {
            if is_backward {
                Box::new(memtable.descending(keys.clone(), view))
            } else {
                Box::new(memtable.ascending(keys.clone(), view))
            }
        });
        std::iter::from_fn(move || cursor.with_dependent_mut(|_, it| it.next()))
    }

    /// It meets the newest version of each key first.
    fn ascending(&self, keys: Keys, view: SeqNo) -> impl Iterator<Item = Entry> {
        let end = MapKey::from(keys.end);
        let mut next = self.first_visible(keys.start, view);
        let mut steps = Steps::default();
        std::iter::from_fn(move || {
            loop {
                let node = next.take().filter(|it| it.key().key < end)?;
                next = node.next();
                if steps.are_used_up(&node, next.as_ref()) {
                    let key = node.key().key.bytes.clone();
                    next = if is_visible(&node, view) || mutant!(JumpIgnoresView) {
                        self.entries.lower_bound(Excluded(&Place::new(key, 0)))
                    } else {
                        self.first_visible(key, view)
                    };
                }
                if is_visible(&node, view) {
                    return Some(entry(&node));
                }
            }
        })
    }

    /// It meets the oldest version of each key first.
    fn descending(&self, keys: Keys, view: SeqNo) -> impl Iterator<Item = Entry> {
        let start = MapKey::from(keys.start);
        let mut next = self.last_before(keys.end);
        let mut steps = Steps::default();
        std::iter::from_fn(move || {
            loop {
                let mut node = next.take().filter(|it| it.key().key >= start)?;
                next = node.prev();
                if steps.are_used_up(&node, next.as_ref()) {
                    let key = node.key().key.bytes.clone();
                    next = self.last_before(key.clone());
                    if is_visible(&node, view) && !mutant!(BackwardJumpKeepsOldVersion) {
                        node = self.first_visible(key, view).unwrap_or(node);
                    }
                }
                if is_visible(&node, view) {
                    return Some(entry(&node));
                }
            }
        })
    }

    /// The newest version of a key below `view`, or else the first node of a later key.
    fn first_visible(&self, key: Bytes, view: SeqNo) -> Option<Node<'_>> {
        let newest = Place::new(key, view.checked_sub(1)?);
        self.entries.lower_bound(Included(&newest))
    }

    /// The last node of an earlier key.
    fn last_before(&self, key: Bytes) -> Option<Node<'_>> {
        let first = Place::new(key, SeqNo::MAX);
        self.entries.upper_bound(Excluded(&first))
    }

    /// Frees it, and gives the core to waiting threads meanwhile.
    pub(crate) fn free(self) {
        for _ in self.entries.into_iter().step_by(16) {
            stint::give_way();
        }
    }
}
