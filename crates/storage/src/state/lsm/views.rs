//! Counts the open views. A view is a sequence number, and sees the batches below it.

use std::collections::BTreeMap;

use lsm_tree::SeqNo;
use parking_lot::Mutex;

#[derive(Default)]
pub(super) struct Views(Mutex<State>);

#[derive(Default)]
struct State {
    next: SeqNo,
    open: BTreeMap<SeqNo, usize>,
}

impl Views {
    /// Sets the number of new views. All batches below it must be complete. Returns the newest view
    /// that is open at that moment.
    pub(super) fn publish(&self, next: SeqNo) -> Option<SeqNo> {
        let mut state = self.0.lock();
        state.next = next;
        state.open.keys().next_back().copied()
    }

    pub(super) fn open(&self) -> SeqNo {
        let mut state = self.0.lock();
        let view = state.next;
        *state.open.entry(view).or_default() += 1;
        view
    }

    pub(super) fn close(&self, view: SeqNo) {
        let open = &mut self.0.lock().open;
        match open.get_mut(&view) {
            Some(count) if *count > 1 => *count -= 1,
            _ => drop(open.remove(&view)),
        }
    }

    /// No present or future view has a lower number.
    pub(super) fn oldest(&self) -> SeqNo {
        let state = self.0.lock();
        state.open.keys().next().copied().unwrap_or(state.next)
    }
}
