//! The clocks of a host. They can drift and jump.

use std::sync::Arc;

use environment::{Clock, Now};
use locks::Mutex;

use crate::system::EPOCH_SECONDS;

/// The wall clocks start here, in milliseconds since the Unix epoch.
const EPOCH_MILLIS: i64 = EPOCH_SECONDS.cast_signed() * 1000;

/// The clocks of one host. Clones share the same clocks.
#[derive(Debug, Clone)]
pub struct HostClock {
    reading: Arc<Mutex<Reading>>,
}

#[derive(Debug)]
struct Reading {
    /// The host's monotonic time, in nanoseconds.
    nanos: u64,
    /// True time, in microseconds.
    true_micros: u64,
    /// The speed of the clock, in millionths of true time.
    rate: u64,
    /// The offset of the wall clock, in milliseconds.
    offset: i64,
}

impl Default for HostClock {
    fn default() -> Self {
        let reading = Reading {
            nanos: 0,
            true_micros: 0,
            rate: 1_000_000,
            offset: 0,
        };
        Self {
            reading: Arc::new(Mutex::new(reading)),
        }
    }
}

impl HostClock {
    /// Advances true time by `micros`.
    pub fn advance(&self, micros: u64) {
        let mut reading = self.reading.lock();
        reading.true_micros += micros;
        reading.nanos += micros * reading.rate / 1000;
    }

    /// Sets the speed of the clock, in millionths of true time.
    pub fn set_rate(&self, rate: u64) {
        self.reading.lock().rate = rate;
    }

    /// Moves the wall clock by `millis`.
    pub fn jump(&self, millis: i64) {
        self.reading.lock().offset += millis;
    }

    /// Corrects the wall clock.
    pub fn set_right(&self) {
        let mut reading = self.reading.lock();
        let (is, should) = (reading.nanos / 1_000_000, reading.true_micros / 1000);
        reading.offset = should.cast_signed() - is.cast_signed();
        reading.rate = 1_000_000;
    }

    pub fn monotonic_millis(&self) -> u64 {
        self.reading.lock().nanos / 1_000_000
    }
}

impl Clock for HostClock {
    fn now(&self) -> Now {
        let reading = self.reading.lock();
        let monotonic_millis = reading.nanos / 1_000_000;
        let wall = EPOCH_MILLIS + reading.offset + monotonic_millis.cast_signed();
        Now {
            monotonic_millis,
            wall_millis: wall.max(0) as u64,
        }
    }
}
