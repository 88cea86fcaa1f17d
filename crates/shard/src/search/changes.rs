//! The keys whose codes are out of date.
//!
//! The state machine notes keys after it has written them. A build starts to listen before it takes
//! its view. So each write is in the view, or is noted, or both.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use locks::Mutex;

/// The memory of a noted key besides its bytes.
const KEY_OVERHEAD: usize = 64;

/// Stands for the writes that a replica had applied when a search arrived.
#[derive(Debug, Clone, Copy)]
pub struct Ticket {
    /// Counts the batches that have changed entries.
    pub(super) number: u64,
    /// The number of entries at that time.
    pub(super) entries: usize,
}

/// The state machine's side. Dropping it ends the searcher.
#[derive(Default)]
pub(crate) struct Watch(Arc<Changes>);

#[derive(Default)]
pub(super) struct Changes {
    noted: Mutex<Noted>,
    has_ended: AtomicBool,
}

#[derive(Default)]
struct Noted {
    batches: u64,
    keys: BTreeSet<Bytes>,
    /// The memory that is left for keys. `None` if nobody listens, or if a key was left out.
    room: Option<usize>,
}

impl Watch {
    pub(super) fn changes(&self) -> &Arc<Changes> {
        &self.0
    }

    pub(super) fn ticket(&self, entries: usize) -> Ticket {
        let number = self.0.noted.lock().batches;
        Ticket { number, entries }
    }

    /// Notes the stored keys of the entries that a written batch has put or deleted.
    pub(crate) fn note(&self, keys: Vec<Bytes>) {
        let mut noted = self.0.noted.lock();
        noted.batches += u64::from(!keys.is_empty());
        for key in keys {
            let Some(room) = noted.room else { return };
            let bytes = key.len() + KEY_OVERHEAD;
            if noted.keys.insert(key) {
                noted.room = room.checked_sub(bytes);
            }
        }
    }
}

impl Drop for Watch {
    fn drop(&mut self) {
        self.0.has_ended.store(true, Ordering::Release);
    }
}

impl Changes {
    pub(super) fn has_ended(&self) -> bool {
        self.has_ended.load(Ordering::Acquire)
    }

    /// Starts an empty set with this much memory, or stops listening. Returns the number of batches
    /// so far, and the keys since the last call if they are complete.
    pub(super) fn take(&self, room: Option<usize>) -> (u64, Option<BTreeSet<Bytes>>) {
        let mut noted = self.noted.lock();
        let (batches, keys) = (noted.batches, std::mem::take(&mut noted.keys));
        let is_complete = std::mem::replace(&mut noted.room, room).is_some();
        // The state machine must not wait while many keys are freed.
        drop(noted);
        (batches, is_complete.then_some(keys))
    }
}
