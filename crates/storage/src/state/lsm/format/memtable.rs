//! A sorted map in memory, with every version of each key.

use std::ops::Bound::{Excluded, Included, Unbounded};
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

use bytes::Bytes;
use lsm_tree::InternalValue;

use super::{Entry, SeqNo, directed};
use crate::state::lsm::drops::Keys;

pub(crate) struct Memtable {
    inner: lsm_tree::Memtable,
    key_bytes: AtomicU64,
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
        Self {
            inner: lsm_tree::Memtable::new(0),
            key_bytes: AtomicU64::default(),
        }
    }
}

impl Memtable {
    pub(crate) fn insert(&self, seqno: SeqNo, key: Bytes, value: Option<Bytes>) {
        self.key_bytes.fetch_add(key.len() as u64, Relaxed);
        self.inner
            .insert(Entry { key, seqno, value }.into_internal());
    }

    /// The newest entry below `view`.
    pub(crate) fn get(&self, key: &[u8], view: SeqNo) -> Option<Entry> {
        self.inner.get(key, view).map(Entry::of)
    }

    pub(crate) fn len(&self) -> usize {
        self.inner.len()
    }

    /// More than its entries take in a table.
    pub(crate) fn bytes(&self) -> u64 {
        self.inner.size()
    }

    pub(crate) fn mean_key_bytes(&self) -> u64 {
        self.key_bytes.load(Relaxed) / self.len().max(1) as u64
    }

    /// The newest entry of each key.
    pub(crate) fn newest(&self) -> impl Iterator<Item = Entry> {
        let mut last = None;
        let entries = self.inner.iter().map(Entry::of);
        entries.filter(move |it| {
            last.replace(it.key.clone())
                .is_none_or(|last| last != it.key)
        })
    }

    /// All entries of a range, which must not be empty.
    pub(crate) fn range(
        self: &Arc<Self>,
        keys: &Keys,
        is_backward: bool,
    ) -> impl Iterator<Item = Entry> + use<> {
        let before = |key: &Bytes| InternalValue::new_tombstone(key.clone(), SeqNo::MAX).key;
        // The crate refuses an empty key.
        let start = if keys.start.is_empty() {
            Unbounded
        } else {
            Included(before(&keys.start))
        };
        let bounds = (start, Excluded(before(&keys.end)));
        let mut cursor = Cursor::new(Arc::clone(self), |memtable| {
            let entries = directed(memtable.inner.items.range(bounds), is_backward);
            Box::new(entries.map(|it| {
                let (key, value) = (it.key().clone(), it.value().clone());
                Entry::of(InternalValue { key, value })
            }))
        });
        std::iter::from_fn(move || cursor.with_dependent_mut(|_, it| it.next()))
    }

    /// Frees it, and gives the core to waiting threads meanwhile.
    pub(crate) fn free(self) {
        for _ in self.inner.items.into_iter().step_by(16) {
            stint::give_way();
        }
    }
}
