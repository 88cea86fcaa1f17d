//! Notices the partition keys that get many queries.
//!
//! Each key has a leaky bucket. A query adds [`QUERY_MILLIS`] to it, and it drains in real time. So
//! it fills only above a steady rate. The buckets have a fixed number of places. A key takes the
//! place of another one unless that is busy, so a collision can only hide a key.

use locks::Mutex;

/// A key is busy from one query in this time: 50 a second.
const QUERY_MILLIS: u64 = 20;
/// A key is busy while its bucket has more. So a short burst does not count.
const BUSY_MILLIS: u64 = 500;
/// The most that a bucket holds.
const FULL_MILLIS: u64 = 2000;
const PLACES: usize = 4096;

#[derive(Clone, Copy, Default)]
struct Bucket {
    key: u64,
    /// On the monotonic clock.
    empty_at_millis: u64,
}

/// See the [module](self).
pub(crate) struct BusyKeys(Mutex<Vec<Bucket>>);

impl Default for BusyKeys {
    fn default() -> Self {
        Self(Mutex::new(vec![Bucket::default(); PLACES]))
    }
}

impl BusyKeys {
    /// Counts a query of the key with this hash, and returns whether that key is busy.
    pub(crate) fn count(&self, key: u64, now_millis: u64) -> bool {
        let mut buckets = self.0.lock();
        let bucket = &mut buckets[key as usize % PLACES];
        let mut content = bucket.empty_at_millis.saturating_sub(now_millis);
        if bucket.key != key {
            if content > BUSY_MILLIS {
                return false;
            }
            content = 0;
        }
        *bucket = Bucket {
            key,
            empty_at_millis: now_millis + FULL_MILLIS.min(content + QUERY_MILLIS),
        };
        content > BUSY_MILLIS
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_is_busy_only_while_it_has_many_queries() {
        let keys = BusyKeys::default();
        let busy = |key, times: &mut dyn Iterator<Item = u64>| {
            times.filter(|&now| keys.count(key, now)).count()
        };
        assert_eq!(busy(1, &mut (0..10_000).step_by(25)), 0);
        assert!(busy(1, &mut (10_000..11_000)) > 950);
        assert_eq!(busy(1 + PLACES as u64, &mut (11_000..11_100)), 0);
        assert!(keys.count(1, 11_100));
        assert!(!keys.count(1, 11_100 + FULL_MILLIS));
    }
}
