//! The thread that syncs the journal in small parts, and frees what flushes and merges replace.
//!
//! The tree keeps each of its *versions* until it is told that no view needs it. It then drops the
//! version while it holds the lock that all reads and writes need. Freeing a memtable, or removing
//! files, takes too long for that. So the store holds them too, and this thread lets them go last.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use lsm_tree::{AbstractTree as _, Memtable, SeqNo};
use stint::Stint;

use super::writer::SYNC_BYTES;
use super::{Shared, error};
use crate::state::StoreError;

/// How often the thread checks whether views and scans have ended.
const RELEASE_EVERY: Duration = Duration::from_millis(20);

/// What is freed after its last reader has ended.
#[derive(Default)]
pub(super) struct Retired {
    /// Versions of the tree, each with the first view that does not need it.
    versions: Vec<(SeqNo, Box<dyn Send>)>,
    /// Sealed memtables with their memory, oldest first.
    memtables: Vec<(Arc<Memtable>, u64)>,
}

impl Retired {
    pub(super) fn add_memtable(&mut self, memtable: Option<Arc<Memtable>>, bytes: u64) {
        self.memtables.extend(memtable.map(|it| (it, bytes)));
    }

    pub(super) fn memtable_bytes(&self) -> u64 {
        self.memtables.iter().map(|it| it.1).sum()
    }

    fn is_empty(&self) -> bool {
        self.versions.is_empty() && self.memtables.is_empty()
    }
}

impl Shared {
    /// Lets new views use the tree's latest version. `replaced` is kept for the older ones.
    pub(super) fn publish(&self, replaced: impl Send + 'static) {
        let mut writer = self.writer.lock();
        let next = self.seqno.get();
        self.views.publish(next);
        writer.runs = self.tree.l0_run_count();
        self.retired
            .lock()
            .versions
            .push((next, Box::new(replaced)));
        self.changed.notify_all();
    }

    pub(super) fn run_upkeep(self: &Arc<Self>) -> Result<(), StoreError> {
        while self
            .wait_until(|it| it.unsynced_bytes >= SYNC_BYTES || !self.retired.lock().is_empty())
        {
            self.release()?;
            let mut writer = self.writer.lock();
            if writer.unsynced_bytes >= SYNC_BYTES {
                drop(writer);
                self.sync()?;
            } else if !self.is_closing.load(Relaxed) {
                self.changed.wait_for(&mut writer, RELEASE_EVERY);
            }
        }
        Ok(())
    }

    pub(super) fn release(&self) -> Result<(), StoreError> {
        let oldest = self.views.oldest();
        let is_free = |it: &mut (SeqNo, _)| it.0 <= oldest;
        let versions: Vec<_> = self
            .retired
            .lock()
            .versions
            .extract_if(.., is_free)
            .collect();
        if !versions.is_empty() {
            error::guard("removing tables", || {
                self.tree
                    .get_version_history_lock()
                    .maintenance(&self.tree_dir, oldest)
            })?;
        }
        drop(versions);
        let is_free = |it: &mut (Arc<_>, _)| Arc::strong_count(&it.0) == 1;
        let memtables: Vec<_> = self
            .retired
            .lock()
            .memtables
            .extract_if(.., is_free)
            .collect();
        if memtables.is_empty() {
            return Ok(());
        }
        let mut stint = Stint::begin();
        for memtable in memtables.into_iter().filter_map(|it| Arc::into_inner(it.0)) {
            for _ in memtable.items.into_iter().step_by(16) {
                stint.give_way();
            }
        }
        self.fit_memtable(&mut self.writer.lock());
        Ok(())
    }
}
