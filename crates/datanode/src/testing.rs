//! A clock and a store that unit tests control.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use environment::{Clock, Now};
use locks::Mutex;
use storage::keys::KeyRange;
use storage::state::{
    Batch, Finding, MemoryStore, Soundness, StateStore, StateView, StoreError, StoreStats,
};

/// A clock that only the test advances.
#[derive(Debug, Default)]
pub(crate) struct ManualClock(AtomicU64);

impl ManualClock {
    pub(crate) fn advance(&self, millis: u64) {
        self.0.fetch_add(millis, Ordering::Relaxed);
    }
}

impl Clock for ManualClock {
    fn now(&self) -> Now {
        let millis = self.0.load(Ordering::Relaxed);
        Now {
            monotonic_millis: millis,
            wall_millis: 1_000_000 + millis,
        }
    }
}

/// A store whose reads can wait, as for a disk. Only absent keys need the disk.
#[derive(Default)]
pub(crate) struct SlowStore {
    inner: MemoryStore,
    wait: Mutex<Option<Box<dyn FnOnce() + Send>>>,
    pub(crate) warmed_keys: AtomicU64,
}

impl SlowStore {
    pub(crate) fn during_next_get(&self, wait: impl FnOnce() + Send + 'static) {
        *self.wait.lock() = Some(Box::new(wait));
    }
}

impl StateStore for SlowStore {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        let wait = self.wait.lock().take();
        if let Some(wait) = wait {
            wait();
        }
        self.inner.get(key)
    }

    fn get_cached(&self, key: &[u8]) -> Option<Bytes> {
        self.inner.get_cached(key)
    }

    fn warm(&self, _: &[u8]) {
        self.warmed_keys.fetch_add(1, Ordering::Relaxed);
    }

    fn write_all(&self, batches: Vec<Batch>) -> Result<(), StoreError> {
        self.inner.write_all(batches)
    }

    fn write_over(&self, ranges: &[KeyRange], batch: Batch) -> Result<(), StoreError> {
        self.inner.write_over(ranges, batch)
    }

    fn soundness(&self) -> Soundness {
        self.inner.soundness()
    }

    fn check_files(&self, range: &KeyRange) -> Result<Vec<Finding>, StoreError> {
        self.inner.check_files(range)
    }

    fn persist(&self) -> Result<(), StoreError> {
        self.inner.persist()
    }

    fn view(&self) -> Arc<dyn StateView> {
        self.inner.view()
    }

    fn stats(&self) -> StoreStats {
        self.inner.stats()
    }
}
