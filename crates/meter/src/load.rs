//! Sums of requests over the last seconds.

use std::ops::AddAssign;
use std::time::Duration;

/// A read counts one unit of work for so many bytes, as in DynamoDB.
const READ_BYTES: usize = 4096;
/// The same for a write.
const WRITE_BYTES: usize = 1024;
/// Time is divided into slots of this length.
pub const SLOT_SECONDS: u64 = 2;
/// The slots of a window, including the current one.
const SLOTS: u64 = 6;

/// The slot at this age of the process.
pub fn slot_at(age: Duration) -> u64 {
    age.as_secs() / SLOT_SECONDS
}

/// The time that a window covers at this age of the process, but at least a second.
pub fn window_seconds(age: Duration) -> f64 {
    let start = slot_at(age).saturating_sub(SLOTS - 1) * SLOT_SECONDS;
    (age.as_secs_f64() - start as f64).max(1.0)
}

/// One request, or the sum of several.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Load {
    /// The number of reads.
    pub reads: u64,
    /// The number of writes.
    pub writes: u64,
    /// How many of both have ended with an error, or were cancelled.
    pub errors: u64,
    /// Those errors that the client has not caused.
    pub failures: u64,
    /// The size of what was read or written.
    pub bytes: u64,
    /// The bytes in DynamoDB's capacity units, and at least 1 for each request.
    pub work: u64,
    /// How long they took.
    pub micros: u64,
}

impl Load {
    /// One read of so many bytes.
    pub fn read(bytes: usize) -> Self {
        Self {
            reads: 1,
            ..Self::of(bytes, READ_BYTES)
        }
    }

    /// One write of so many bytes.
    pub fn write(bytes: usize) -> Self {
        Self {
            writes: 1,
            ..Self::of(bytes, WRITE_BYTES)
        }
    }

    fn of(bytes: usize, unit: usize) -> Self {
        Self {
            bytes: bytes as u64,
            work: bytes.div_ceil(unit).max(1) as u64,
            ..Self::default()
        }
    }

    pub(crate) fn add_times(&mut self, other: Self, times: u64) {
        self.reads += times * other.reads;
        self.writes += times * other.writes;
        self.errors += times * other.errors;
        self.failures += times * other.failures;
        self.bytes += times * other.bytes;
        self.work += times * other.work;
        self.micros += times * other.micros;
    }
}

impl AddAssign for Load {
    fn add_assign(&mut self, other: Self) {
        self.add_times(other, 1);
    }
}

/// A value for each of the last slots. A new slot takes the place of the oldest one.
#[derive(Default, Clone)]
pub struct Window<T>([(u64, T); SLOTS as usize]);

impl<T: Default> Window<T> {
    /// The value of the current slot.
    pub fn at(&mut self, slot: u64) -> &mut T {
        let place = &mut self.0[(slot % SLOTS) as usize];
        if place.0 < slot {
            *place = (slot, T::default());
        }
        &mut place.1
    }

    /// The values of the window that ends with this slot.
    pub fn until(&self, last: u64) -> impl Iterator<Item = &T> {
        let recent = self.0.iter().filter(move |(slot, _)| slot + SLOTS > last);
        recent.map(|(_, value)| value)
    }
}

impl Window<Load> {
    /// The sum of the window that ends with this slot.
    pub fn sum(&self, last: u64) -> Load {
        let mut sum = Load::default();
        for load in self.until(last) {
            sum += *load;
        }
        sum
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_steady_rate_is_right_at_every_moment_and_ends_with_its_requests() {
        let mut window = Window::<Load>::default();
        for tenth in 0..300 {
            let age = Duration::from_millis(100 * tenth);
            let rate = window.sum(slot_at(age)).work as f64 / window_seconds(age);
            assert!(tenth < 10 || (rate - 20.0).abs() < 0.01, "{age:?}: {rate}");
            *window.at(slot_at(age)) += Load::write(1025);
        }
        let later = slot_at(Duration::from_secs(40));
        assert_eq!(window.sum(later), Load::default());
    }
}
