//! A store that tells which look-ups would have waited for a slow disk.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use locks::Mutex;
use storage::keys::KeyRange;
use storage::state::{
    Batch, Finding, Scan, Soundness, StateStore, StateView, StoreError, StoreStats,
};

/// Wraps a store. A key is *cold* until it is read ahead, looked up or written.
pub struct ColdStore {
    inner: Arc<dyn StateStore>,
    is_slow: AtomicBool,
    seen: Arc<Mutex<Seen>>,
}

#[derive(Default)]
struct Seen {
    warm: BTreeSet<Bytes>,
    ahead: Vec<Vec<Bytes>>,
    missed: Vec<Bytes>,
}

impl Seen {
    fn look_up(&mut self, key: &[u8]) {
        let key = Bytes::copy_from_slice(key);
        if self.warm.insert(key.clone()) {
            self.missed.push(key);
        }
    }
}

impl ColdStore {
    /// All keys are cold, and reads are slow.
    pub fn new(inner: Arc<dyn StateStore>) -> Arc<Self> {
        Arc::new(Self {
            inner,
            is_slow: AtomicBool::new(true),
            seen: Arc::default(),
        })
    }

    /// Sets the answer of [`StateStore::has_slow_reads`].
    pub fn set_slow(&self, is_slow: bool) {
        self.is_slow.store(is_slow, Ordering::Relaxed);
    }

    /// Makes all keys cold again. Returns the keys of each call of [`StateStore::read_ahead`], and
    /// the cold keys that were looked up.
    pub fn cool(&self) -> (Vec<Vec<Bytes>>, Vec<Bytes>) {
        let seen = std::mem::take(&mut *self.seen.lock());
        (seen.ahead, seen.missed)
    }
}

impl StateStore for ColdStore {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        self.seen.lock().look_up(key);
        self.inner.get(key)
    }

    fn get_cached(&self, key: &[u8]) -> Option<Bytes> {
        let is_warm = self.seen.lock().warm.contains(key);
        self.inner.get_cached(key).filter(|_| is_warm)
    }

    fn has_slow_reads(&self) -> bool {
        self.is_slow.load(Ordering::Relaxed)
    }

    fn read_ahead(&self, keys: Vec<Bytes>) {
        let mut seen = self.seen.lock();
        seen.warm.extend(keys.iter().cloned());
        seen.ahead.push(keys);
    }

    fn write_all(&self, batches: Vec<Batch>) -> Result<(), StoreError> {
        let written = batches.iter().flat_map(Batch::iter);
        (self.seen.lock().warm).extend(written.map(|(key, _)| key.clone()));
        self.inner.write_all(batches)
    }

    fn write_over(&self, ranges: &[KeyRange], batch: Batch) -> Result<(), StoreError> {
        (self.seen.lock().warm).extend(batch.iter().map(|(key, _)| key.clone()));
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
        Arc::new(ColdView(self.inner.view(), Arc::clone(&self.seen)))
    }

    fn cached_view(&self) -> Option<Arc<dyn StateView>> {
        self.inner.cached_view()
    }

    fn stats(&self) -> StoreStats {
        self.inner.stats()
    }
}

struct ColdView(Arc<dyn StateView>, Arc<Mutex<Seen>>);

impl StateView for ColdView {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        self.1.lock().look_up(key);
        self.0.get(key)
    }

    fn scan(&self, range: &KeyRange) -> Scan {
        self.0.scan(range)
    }

    fn first_readable_key(&self, range: &KeyRange) -> Result<Option<Bytes>, StoreError> {
        self.0.first_readable_key(range)
    }

    fn scan_back(&self, range: &KeyRange) -> Scan {
        self.0.scan_back(range)
    }
}
