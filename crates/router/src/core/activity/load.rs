//! Sums of requests over the last seconds.

use std::ops::AddAssign;
use std::time::Duration;

use crate::core::access::limits::Use;

/// Time is divided into slots of this length.
pub(super) const SLOT_SECONDS: u64 = 2;
/// The slots of a window, including the current one.
const SLOTS: u64 = 6;

/// The slot at this age of the router.
pub(super) fn slot_at(age: Duration) -> u64 {
    age.as_secs() / SLOT_SECONDS
}

/// The time that a window covers at this age of the router, but at least a second.
pub(super) fn window_seconds(age: Duration) -> f64 {
    let start = slot_at(age).saturating_sub(SLOTS - 1) * SLOT_SECONDS;
    (age.as_secs_f64() - start as f64).max(1.0)
}

/// One request, or the sum of several.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Load {
    pub(crate) reads: u64,
    pub(crate) writes: u64,
    pub(crate) failures: u64,
    pub(crate) bytes: u64,
    /// The bytes in DynamoDB's capacity units, and at least 1 for each request.
    pub(crate) work: u64,
    pub(crate) micros: u64,
}

impl Load {
    /// One request. `bytes` is `None` if it has failed.
    pub(crate) fn of(kind: Use, bytes: Option<usize>, took: Duration) -> Self {
        let size = bytes.unwrap_or(0);
        let (reads, writes, work) = match kind {
            Use::Read => (1, 0, size.div_ceil(::dynamodb::units::READ_BYTES)),
            Use::Write => (0, 1, size.div_ceil(::dynamodb::units::WRITE_BYTES)),
        };
        Self {
            reads,
            writes,
            failures: bytes.is_none().into(),
            bytes: size as u64,
            work: work.max(1) as u64,
            micros: took.as_micros() as u64,
        }
    }

    pub(super) fn add_times(&mut self, other: Self, times: u64) {
        self.reads += times * other.reads;
        self.writes += times * other.writes;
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
pub(super) struct Window<T>([(u64, T); SLOTS as usize]);

impl<T: Default> Window<T> {
    pub(super) fn at(&mut self, slot: u64) -> &mut T {
        let place = &mut self.0[(slot % SLOTS) as usize];
        if place.0 < slot {
            *place = (slot, T::default());
        }
        &mut place.1
    }

    /// The values of the window that ends with this slot.
    pub(super) fn until(&self, last: u64) -> impl Iterator<Item = &T> {
        let recent = self.0.iter().filter(move |(slot, _)| slot + SLOTS > last);
        recent.map(|(_, value)| value)
    }
}

impl Window<Load> {
    pub(super) fn sum(&self, last: u64) -> Load {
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
            *window.at(slot_at(age)) += Load::of(Use::Write, Some(1025), Duration::ZERO);
        }
        let later = slot_at(Duration::from_secs(40));
        assert_eq!(window.sum(later), Load::default());
    }
}
