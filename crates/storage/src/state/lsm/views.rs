//! Hands out views, and counts the open ones.
//!
//! A view is a version and a sequence number, which it takes together. It sees the batches below
//! that number.

use std::collections::BTreeMap;
use std::sync::Arc;

use locks::RwLock;

use super::drops::Keys;
use super::format::SeqNo;
use super::version::Version;

pub(super) struct Views(RwLock<State>);

struct State {
    version: Arc<Version>,
    next: SeqNo,
    open: BTreeMap<SeqNo, usize>,
}

impl Views {
    pub(super) fn new(version: Version, next: SeqNo) -> Self {
        let (version, open) = (Arc::new(version), BTreeMap::new());
        Self(RwLock::new(State {
            version,
            next,
            open,
        }))
    }

    pub(super) fn version(&self) -> Arc<Version> {
        Arc::clone(&self.0.read().version)
    }

    /// The number of the next batch.
    pub(super) fn next(&self) -> SeqNo {
        self.0.read().next
    }

    /// No open or later view has a lower number.
    pub(super) fn oldest(&self) -> SeqNo {
        let state = self.0.read();
        state.open.keys().next().copied().unwrap_or(state.next)
    }

    /// Shows a batch and its drops to new views. Returns the newest view that is open at that moment.
    pub(super) fn publish(&self, seqno: SeqNo, drops: &[Keys]) -> Option<SeqNo> {
        let mut state = self.0.write();
        for keys in drops {
            let version = Arc::make_mut(&mut state.version);
            Arc::make_mut(&mut version.drops).add(keys.clone(), seqno);
        }
        state.next = seqno + 1;
        state.open.keys().next_back().copied()
    }

    /// Changes the version of new views. Readers wait meanwhile.
    pub(super) fn change(&self, change: impl FnOnce(&mut Version)) {
        let mut state = self.0.write();
        let replaced = Arc::clone(&state.version);
        change(Arc::make_mut(&mut state.version));
        // Freeing a large tree needs no lock.
        drop((state, replaced));
    }

    pub(super) fn open(&self) -> (Arc<Version>, SeqNo) {
        let mut state = self.0.write();
        let view = state.next;
        *state.open.entry(view).or_default() += 1;
        (Arc::clone(&state.version), view)
    }

    pub(super) fn close(&self, view: SeqNo) {
        let open = &mut self.0.write().open;
        match open.get_mut(&view) {
            Some(count) if *count > 1 => *count -= 1,
            _ => drop(open.remove(&view)),
        }
    }
}
