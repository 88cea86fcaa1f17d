//! Limits the memory of all codes on a node.

use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;

/// The memory that the replicas of a node share for their codes.
#[derive(Debug)]
pub struct CodeMemory {
    limit: usize,
    used: AtomicUsize,
}

/// A part of that memory. Dropping it gives the part back.
pub(super) struct Reservation {
    memory: Arc<CodeMemory>,
    bytes: usize,
}

impl CodeMemory {
    /// Has room for this many bytes.
    pub fn new(limit: u64) -> Arc<Self> {
        Arc::new(Self {
            limit: usize::try_from(limit).unwrap_or(usize::MAX),
            used: AtomicUsize::new(0),
        })
    }

    /// The bytes that codes have, or will have when their builds end.
    pub fn used(&self) -> u64 {
        self.used.load(Relaxed) as u64
    }

    pub(super) fn free(&self) -> usize {
        self.limit - self.used.load(Relaxed)
    }

    pub(super) fn reserve(self: &Arc<Self>, bytes: usize) -> Option<Reservation> {
        let memory = Arc::clone(self);
        let mut reservation = Reservation { memory, bytes: 0 };
        reservation.grow_to(bytes).then_some(reservation)
    }
}

impl Reservation {
    /// Returns false if there is no room for that.
    pub(super) fn grow_to(&mut self, bytes: usize) -> bool {
        let more = bytes.saturating_sub(self.bytes);
        let CodeMemory { limit, used } = &*self.memory;
        let add = |used: usize| used.checked_add(more).filter(|sum| sum <= limit);
        let has_room = used.try_update(Relaxed, Relaxed, add).is_ok();
        if has_room {
            self.bytes += more;
        }
        has_room
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.memory.used.fetch_sub(self.bytes, Relaxed);
    }
}
