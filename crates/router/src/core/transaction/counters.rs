//! Counts transactions and their results since this router's start.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};

use locks::Mutex;

#[derive(Debug, Default)]
pub(crate) struct Counters {
    started: AtomicU64,
    committed: AtomicU64,
    cancelled: Mutex<BTreeMap<&'static str, u64>>,
    recovered: AtomicU64,
}

impl Counters {
    /// A transaction has passed the checks of its request.
    pub(crate) fn started(&self) {
        self.started.fetch_add(1, Ordering::Relaxed);
    }

    /// A caller was told that its transaction is committed.
    pub(crate) fn committed(&self) {
        self.committed.fetch_add(1, Ordering::Relaxed);
    }

    /// A caller was told that its transaction is cancelled, for this reason.
    pub(crate) fn cancelled(&self, reason: &'static str) {
        *self.cancelled.lock().entry(reason).or_default() += 1;
    }

    /// This router has finished another router's transaction.
    pub(crate) fn recovered(&self) {
        self.recovered.fetch_add(1, Ordering::Relaxed);
    }

    pub(crate) fn show(&self) -> Counts {
        let cancelled = self.cancelled.lock().clone();
        Counts {
            started: self.started.load(Ordering::Relaxed),
            committed: self.committed.load(Ordering::Relaxed),
            cancelled,
            recovered: self.recovered.load(Ordering::Relaxed),
        }
    }
}

/// The values of the [`Counters`] at one time.
pub(crate) struct Counts {
    pub(crate) started: u64,
    pub(crate) committed: u64,
    /// By reason.
    pub(crate) cancelled: BTreeMap<&'static str, u64>,
    pub(crate) recovered: u64,
}
