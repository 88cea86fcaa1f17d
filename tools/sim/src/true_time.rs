//! The time of the simulation itself, which no clock fault changes.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use crate::system::EPOCH_SECONDS;

/// Simulated time as clients see it, for histories. Clones share the same clock.
#[derive(Debug, Clone, Default)]
pub struct TrueTime(Arc<AtomicU64>);

impl TrueTime {
    /// Microseconds since the beginning of the run.
    pub fn micros(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }

    /// What a correct wall clock shows, in milliseconds since the Unix epoch.
    pub fn wall_millis(&self) -> u64 {
        EPOCH_SECONDS * 1000 + self.micros() / 1000
    }

    /// Returns the new time.
    pub(crate) fn advance(&self, micros: u64) -> u64 {
        self.0.fetch_add(micros, Ordering::Relaxed) + micros
    }
}
