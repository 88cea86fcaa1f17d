//! Removes whole ranges of keys without blocking other writes for long.

use bytes::Bytes;

use super::{Batch, StateStore, StoreError};
use crate::keys::KeyRange;

/// The default number of keys that one batch removes: about 10 to 20 KiB of keys.
pub const DELETE_CHUNK: usize = 512;

/// Removes the keys of a range in batches of limited size.
///
/// A store keeps a marker for every removed key until compaction. Removing 85,000 keys on disk
/// takes 0.15 s. A scan over their range right afterwards takes 0.08 s, a microsecond per key. So
/// each step continues after the last removed key. If it restarted at the front of the range, it
/// would read all markers again, and the total time would be quadratic in the number of keys.
///
/// Keys written during the deletion are removed if they are after the current position, and kept if
/// they are before it.
#[derive(Debug, Clone)]
pub struct RangeDeletion {
    rest: KeyRange,
    chunk: usize,
    deleted: u64,
    done: bool,
}

impl RangeDeletion {
    /// Prepares to remove the keys of `range`, up to `chunk` (at least 1) in one batch. Removes
    /// nothing before the first [`RangeDeletion::step`].
    pub fn new(range: KeyRange, chunk: usize) -> Self {
        Self {
            done: range.start >= range.end,
            rest: range,
            chunk: chunk.max(1),
            deleted: 0,
        }
    }

    /// Removes the next keys with one atomic batch. Returns false when there were none left.
    ///
    /// Not durable until the store is persisted. After a crash or an error, the deletion can be
    /// repeated from the start.
    pub fn step(&mut self, store: &dyn StateStore) -> Result<bool, StoreError> {
        if self.done {
            return Ok(false);
        }
        let mut batch = Batch::new();
        let keys = store
            .view()
            .scan(&self.rest)
            .take(self.chunk)
            .inspect(|entry| {
                batch.removed_bytes += entry.as_ref().map_or(0, |it| it.1.len() as u64);
            })
            // Copy the key: it may be a slice of a block that also contains its value, and the
            // store keeps removed keys in memory until it writes a table.
            .map(|entry| entry.map(|(key, _)| Bytes::copy_from_slice(&key)))
            .collect::<Result<Vec<Bytes>, StoreError>>()?;
        let Some(last) = keys.last() else {
            self.done = true;
            return Ok(false);
        };
        let mut after = last.to_vec();
        // The smallest key above it.
        after.push(0);
        let count = keys.len();
        for key in keys {
            batch.delete(key);
        }
        store.write(batch)?;
        self.rest.start = after;
        self.deleted += count as u64;
        self.done = count < self.chunk;
        Ok(true)
    }

    /// The number of keys removed so far.
    pub fn deleted(&self) -> u64 {
        self.deleted
    }
}

/// Removes all keys of a range, up to `chunk` of them in one batch, and returns their number.
///
/// Not atomic: after a crash, keys at the end of the range may remain. Not durable until the store
/// is persisted.
pub fn delete_range(
    store: &dyn StateStore,
    range: KeyRange,
    chunk: usize,
) -> Result<u64, StoreError> {
    let mut deletion = RangeDeletion::new(range, chunk);
    while deletion.step(store)? {}
    Ok(deletion.deleted())
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use parking_lot::Mutex;

    use super::*;
    use crate::state::{MemoryStore, Scan, StateView, StoreStats};

    /// A store whose keys are slices of larger blocks, like keys that are read from a table.
    #[derive(Clone)]
    struct Blocks {
        block: Bytes,
        removed: Arc<Mutex<Vec<Bytes>>>,
    }

    impl StateView for Blocks {
        fn get(&self, _: &[u8]) -> Result<Option<Bytes>, StoreError> {
            Ok(None)
        }

        fn scan(&self, _: &KeyRange) -> Scan {
            Box::new(std::iter::once(Ok((
                self.block.slice(..1),
                self.block.slice(1..),
            ))))
        }

        fn scan_back(&self, range: &KeyRange) -> Scan {
            self.scan(range)
        }
    }

    impl StateStore for Blocks {
        fn get(&self, _: &[u8]) -> Result<Option<Bytes>, StoreError> {
            Ok(None)
        }

        fn write_all(&self, batches: Vec<Batch>) -> Result<(), StoreError> {
            let keys = batches.into_iter().flatten().map(|(key, _)| key);
            self.removed.lock().extend(keys);
            Ok(())
        }

        fn persist(&self) -> Result<(), StoreError> {
            Ok(())
        }

        fn view(&self) -> Arc<dyn StateView> {
            Arc::new(self.clone())
        }

        fn stats(&self) -> StoreStats {
            MemoryStore::new().stats()
        }
    }

    #[test]
    fn what_is_removed_keeps_no_block_in_memory() {
        let block = Bytes::from(vec![7; 100_000]);
        let store = Blocks {
            block: block.clone(),
            removed: Arc::default(),
        };
        delete_range(&store, vec![0]..vec![255], 10).unwrap();
        let removed = store.removed.lock();
        assert_eq!(removed[..], [block.slice(..1)]);
        assert!(!block.as_ptr_range().contains(&removed[0].as_ptr()));
    }
}
