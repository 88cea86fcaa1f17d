//! Limits the rate of an access key, with a token bucket for reads and one for writes.
//!
//! An operator can give a key `read_units` and `write_units`, so that one application can't take
//! the whole cluster. A *token bucket* enforces each rate. It gains that many units a second, and
//! holds those of one second at most. Each operation takes its capacity units out.
//!
//! Only the result shows what an operation costs. So the router charges the least cost first and
//! the rest afterwards. The balance can fall below zero, and the router refuses operations while
//! the key is in such *debt*.
//!
//! For example, a key has 100 write units a second, and its bucket is full. A put of 400 KiB costs
//! 400 units. It succeeds, and leaves a debt of 300. The router then refuses the key's writes for 3
//! s.
//!
//! Each router enforces the whole limit: a share of it would starve clients that use only one
//! router.
//!
//! A role can also give [each tenant](super::tenants) a rate.

use std::num::NonZeroU32;
use std::time::Duration;

use ::dynamodb::units;
use locks::Mutex;
use model::Write;
use tokio::time::Instant;

/// Which of a key's two limits applies.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Use {
    Read,
    Write,
}

impl Use {
    /// The name of a key's limit in its file.
    pub(crate) fn setting(self) -> &'static str {
        match self {
            Self::Read => "read_units",
            Self::Write => "write_units",
        }
    }
}

/// The least units of a write. Only its response shows the size of an updated or deleted item.
pub(crate) fn write_units(write: &Write) -> f64 {
    units::write(write.sent_bytes())
}

/// A token bucket. It holds the units of at most one second.
#[derive(Debug)]
pub(crate) struct Bucket {
    /// The units that it gains in a second, and also its capacity.
    per_second: f64,
    /// All requests of the key share it.
    balance: Mutex<Balance>,
}

/// The content of a bucket at one moment.
#[derive(Debug, Clone, Copy)]
pub(super) struct Balance {
    /// The units that are left. They are negative in debt.
    units: f64,
    /// When the earned units were last added.
    refilled: Instant,
}

impl Balance {
    pub(super) fn new(units: f64, now: Instant) -> Self {
        Self {
            units,
            refilled: now,
        }
    }

    /// The units that are left `now`, with those that the bucket has earned.
    pub(super) fn left(self, per_second: f64, now: Instant) -> f64 {
        let mut units = self.units;
        if mutant!(DebtIgnored) {
            units = units.max(0.0);
        }
        let earned = now.duration_since(self.refilled).as_secs_f64() * per_second;
        (units + earned).min(per_second)
    }

    /// Refills the bucket, and takes `cost` out of it.
    pub(super) fn charge(&mut self, cost: f64, per_second: f64, now: Instant) {
        *self = Self::new(self.left(per_second, now) - cost, now);
    }
}

/// How long a bucket with so many units `left` takes to pay its debt, if it has any.
pub(super) fn time_in_debt(left: f64, per_second: f64) -> Option<Duration> {
    (left < 0.0).then(|| Duration::from_secs_f64(-left / per_second))
}

impl Bucket {
    pub(crate) fn new(per_second: NonZeroU32) -> Self {
        let per_second = f64::from(per_second.get());
        Self {
            per_second,
            balance: Mutex::new(Balance::new(per_second, Instant::now())),
        }
    }

    /// The units that are left. They are negative in debt.
    pub(crate) fn left(&self) -> f64 {
        let balance = *self.balance.lock();
        balance.left(self.per_second, Instant::now())
    }

    /// How long it takes to pay the debt, if there is any.
    pub(crate) fn debt(&self) -> Option<Duration> {
        time_in_debt(self.left(), self.per_second)
    }

    pub(crate) fn charge(&self, cost: f64) {
        let mut balance = self.balance.lock();
        balance.charge(cost, self.per_second, Instant::now());
    }
}

#[cfg(test)]
mod tests {
    use model::Consistency;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_key_gets_its_rate_whatever_its_operations_cost() {
        for cost in [0.5, 7.0, 400.0] {
            let bucket = Bucket::new(NonZeroU32::new(100).unwrap());
            // A pause earns no more than a second's units.
            tokio::time::advance(Duration::from_hours(1)).await;
            let mut used = 0.0;
            for _ in 0..=2000 {
                while bucket.debt().is_none() {
                    bucket.charge(cost);
                    used += cost;
                }
                tokio::time::advance(Duration::from_millis(10)).await;
            }
            assert!((2099.0..=2101.0 + cost).contains(&used), "{cost}: {used}");
        }
    }

    #[test]
    fn units_are_those_of_dynamodb() {
        use Consistency::{Eventual, Strong};
        let reads = [
            (0, Eventual),
            (4096, Strong),
            (4097, Strong),
            (9000, Eventual),
        ];
        let halves = reads.map(|(bytes, how)| (2.0 * units::read(bytes, how)) as u32);
        assert_eq!(halves, [1, 2, 4, 3]);
    }
}
