//! The distance to the server that a session is connected to.
//!
//! A server answers reads from its own memory, so the fastest read shows the round trip. Writes
//! don't, because they pass the ensemble's leader.

use std::sync::Arc;
use std::time::Duration;

use locks::Mutex;

/// The time of the fastest read on the present connection. Clones share it.
#[derive(Clone, Default)]
pub(super) struct RoundTrip(Arc<Mutex<Option<Duration>>>);

impl RoundTrip {
    pub(super) fn get(&self) -> Option<Duration> {
        *self.0.lock()
    }

    pub(super) fn note(&self, read: Duration) {
        let mut least = self.0.lock();
        *least = Some(least.map_or(read, |it| it.min(read)));
    }

    /// The next connection may lead to another server.
    pub(super) fn forget(&self) {
        *self.0.lock() = None;
    }
}
