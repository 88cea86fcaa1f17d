//! The conformance suite of the state store.
//!
//! One list of test cases defines what the [trait](crate::state::StateStore) guarantees. Every
//! store runs all of them: the one on disk, the model in memory, and any store of another crate.
//! Behind the cargo feature `testing`.
//!
//! ```text
//! mod my_store {
//!     storage::state_store_suite!(MyHost::new);
//! }
//! ```
//!
//! A [`StoreHost`] represents a disk. It opens a store on it, and can stop the store as a crash
//! would.
//!
//! # Caveats
//!
//! * A crash of [`LsmHost`] means that the process is killed and loses its own memory. The host in
//!   `tests/storage/power` also loses what was not synced.

// A test case fails by a panic.
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::missing_panics_doc
)]

mod cases;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::SystemTime;

use bytes::Bytes;
use locks::Mutex;

pub use cases::*;

use crate::keys::KeyRange;
use crate::state::{
    Batch, Finding, LsmOptions, LsmStore, MemoryStore, Soundness, StateStore, StateView,
    StoreError, StoreStats,
};

/// A disk with at most one open store on it.
pub trait StoreHost {
    /// Opens the store. It is empty the first time.
    fn open(&mut self) -> Arc<dyn StateStore>;

    /// Stops the store without letting it save anything. The next [`StoreHost::open`] finds what
    /// was left. The caller must have dropped its own handles.
    fn crash(&mut self);
}

/// Runs the suite with one `#[test]` per case. Takes a function that creates a new [`StoreHost`].
#[macro_export]
macro_rules! state_store_suite {
    ($host:expr) => {
        $crate::state_store_suite!(@each $host;
            what_is_written_is_there_at_once
            the_last_operation_on_a_key_counts
            an_empty_batch_does_nothing
            several_batches_are_written_as_one
            a_view_never_changes
            a_view_shows_every_batch_whole
            a_scan_gives_the_range_in_order_and_nothing_else
            what_was_persisted_survives_a_crash
            a_crash_leaves_a_prefix_of_the_batches
            values_of_every_size_come_back
            a_drop_removes_exactly_the_earlier_keys_of_its_ranges
            a_drop_and_its_batch_are_one_write
            a_cached_view_gives_up_before_many_deleted_keys
            ten_thousand_deleted_keys_stay_deleted
            any_history_gives_what_a_map_gives
            reads_beside_writes_see_what_was_written
        );
    };
    (@each $host:expr; $($case:ident)*) => {
        $(#[test]
        fn $case() {
            $crate::testing::$case(&mut $host());
        })*
    };
}

/// A host of [`MemoryStore`].
#[derive(Default)]
pub struct MemoryHost {
    store: MemoryStore,
}

impl MemoryHost {
    /// An empty disk.
    pub fn new() -> Self {
        Self::default()
    }
}

impl StoreHost for MemoryHost {
    fn open(&mut self) -> Arc<dyn StateStore> {
        Arc::new(self.store.clone())
    }

    fn crash(&mut self) {
        // Keep half of the batches that might survive.
        self.store
            .crash_keeping(self.store.unpersisted_batches() / 2);
    }
}

/// A host of [`LsmStore`] in a temporary directory, which is removed when the host is dropped.
pub struct LsmHost {
    dir: tempfile::TempDir,
    store: Option<Arc<LsmStore>>,
}

impl LsmHost {
    /// An empty directory.
    pub fn new() -> Self {
        Self {
            dir: tempfile::tempdir().unwrap(),
            store: None,
        }
    }
}

impl Default for LsmHost {
    fn default() -> Self {
        Self::new()
    }
}

impl StoreHost for LsmHost {
    fn open(&mut self) -> Arc<dyn StateStore> {
        let options = LsmOptions::small();
        let store = Arc::new(LsmStore::open(self.dir.path(), &options).unwrap());
        self.store = Some(Arc::clone(&store));
        store
    }

    fn crash(&mut self) {
        // The files now contain what a killed process would leave. Closing the store writes more,
        // but only to the files that are discarded.
        let copy = copy_at_rest(self.dir.path());
        self.store = None;
        self.dir = copy;
    }
}

/// Copies a directory as it was at a single point in time. The store's threads may flush and
/// compact during the copy, and a mixture of old and new files can't result from a crash. So it
/// repeats the copy until nothing has changed in the meantime.
fn copy_at_rest(dir: &Path) -> tempfile::TempDir {
    for _ in 0..1000 {
        let copy = tempfile::tempdir().unwrap();
        let before = listing(dir);
        let whole = copy_files(dir, copy.path()).is_ok();
        if whole && listing(dir) == before {
            return copy;
        }
    }
    panic!("the files of {} don't come to rest", dir.display());
}

/// Every file below a directory, with its length and modification time to detect changes. Files
/// that disappear in the meantime are left out.
fn listing(dir: &Path) -> BTreeMap<PathBuf, (u64, Option<SystemTime>)> {
    let mut files = BTreeMap::new();
    let entries = std::fs::read_dir(dir).into_iter().flatten().flatten();
    for path in entries.map(|entry| entry.path()) {
        match path.metadata() {
            Ok(metadata) if metadata.is_dir() => files.extend(listing(&path)),
            Ok(metadata) => {
                files.insert(path, (metadata.len(), metadata.modified().ok()));
            }
            Err(_) => {}
        }
    }
    files
}

fn copy_files(from: &Path, to: &Path) -> std::io::Result<()> {
    std::fs::create_dir_all(to)?;
    for entry in std::fs::read_dir(from)? {
        let entry = entry?;
        let target = to.join(entry.file_name());
        if entry.file_type()?.is_dir() {
            copy_files(&entry.path(), &target)?;
        } else {
            std::fs::copy(entry.path(), target)?;
        }
    }
    Ok(())
}

/// A store that fails permanently after a number of writes and persists, as if the process had been
/// killed there.
///
/// The operation at which it fails has no effect. Reads continue to work.
pub struct DyingStore {
    inner: MemoryStore,
    left: Mutex<u64>,
}

impl DyingStore {
    /// Passes the first `operations` writes and persists on to `inner`.
    pub fn new(inner: MemoryStore, operations: u64) -> Self {
        Self {
            inner,
            left: Mutex::new(operations),
        }
    }

    fn live(&self) -> Result<(), StoreError> {
        let mut left = self.left.lock();
        *left = left
            .checked_sub(1)
            .ok_or_else(|| StoreError::Failed("killed by the test".into()))?;
        Ok(())
    }
}

impl StateStore for DyingStore {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        self.inner.get(key)
    }

    fn write_all(&self, batches: Vec<Batch>) -> Result<(), StoreError> {
        self.live()?;
        self.inner.write_all(batches)
    }

    fn write_over(&self, ranges: &[KeyRange], batch: Batch) -> Result<(), StoreError> {
        self.live()?;
        self.inner.write_over(ranges, batch)
    }

    fn soundness(&self) -> Soundness {
        self.inner.soundness()
    }

    fn check_files(&self, range: &KeyRange) -> Result<Vec<Finding>, StoreError> {
        self.inner.check_files(range)
    }

    fn persist(&self) -> Result<(), StoreError> {
        self.live()?;
        self.inner.persist()
    }

    fn view(&self) -> Arc<dyn StateView> {
        self.inner.view()
    }

    fn stats(&self) -> StoreStats {
        self.inner.stats()
    }
}
