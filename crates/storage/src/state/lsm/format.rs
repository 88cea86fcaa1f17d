//! Memtables, and the files of tables from the crate `lsm-tree`.
//!
//! Only this module uses the crate. It calls undocumented parts, so the version is pinned exactly.

mod archive;
mod blocks;
mod builder;
mod key;
mod memtable;
mod page_cache;
mod table;
mod walk;

use bytes::Bytes;
use lsm_tree::{InternalValue, ValueType};

pub(super) use self::archive::manifest;
pub(super) use self::blocks::Reach;
pub(super) use self::builder::{BLOCK_BYTES, Builder, Style};
pub(super) use self::memtable::{Memtable, Revision};
pub(super) use self::table::{Folder, Health, Listed, Probe, Table};
use crate::state::StoreError;

/// Numbers the batches in the order of their writing.
pub(crate) type SeqNo = u64;

/// One operation on a key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Entry {
    pub(super) key: Bytes,
    pub(super) seqno: SeqNo,
    /// `None` is a deletion.
    pub(super) value: Option<Bytes>,
}

/// Entries in the order of their keys, or in the opposite order.
pub(crate) type Entries<'a> = Box<dyn Iterator<Item = Result<Entry, StoreError>> + Send + 'a>;

impl Entry {
    pub(super) fn bytes(&self) -> u64 {
        (self.key.len() + self.value.as_ref().map_or(0, Bytes::len)) as u64
    }

    /// A deletion that is older than all entries, and so hides nothing.
    pub(super) fn void(key: Bytes) -> Self {
        Self {
            key,
            seqno: 0,
            value: None,
        }
    }

    pub(super) fn is_void(&self) -> bool {
        self.seqno == 0 && self.value.is_none()
    }

    fn of(it: InternalValue) -> Self {
        Self {
            value: (!it.is_tombstone()).then(|| it.value.into()),
            key: it.key.user_key.into(),
            seqno: it.key.seqno,
        }
    }

    fn into_internal(self) -> InternalValue {
        let (value, kind) = match self.value {
            Some(value) => (value, ValueType::Value),
            None => (Bytes::new(), ValueType::Tombstone),
        };
        InternalValue::from_components(self.key, value, self.seqno, kind)
    }
}

/// An iterator, or its reverse.
pub(super) fn directed<I: DoubleEndedIterator>(
    mut items: I,
    is_backward: bool,
) -> impl Iterator<Item = I::Item> {
    std::iter::from_fn(move || {
        if is_backward {
            items.next_back()
        } else {
            items.next()
        }
    })
}

/// The crate checks some of what it reads with assertions, so a panic counts as damage.
fn guard<T>(work: impl FnOnce() -> lsm_tree::Result<T>) -> std::io::Result<T> {
    use lsm_tree::Error;
    pulse::beat();
    let what = match std::panic::catch_unwind(std::panic::AssertUnwindSafe(work)) {
        Ok(Ok(done)) => return Ok(done),
        Ok(Err(Error::Io(error))) => return Err(error),
        Ok(Err(Error::ChecksumMismatch { .. })) => "a block has a wrong checksum",
        _ => "a block can't be decoded",
    };
    Err(super::error::invalid(what))
}
