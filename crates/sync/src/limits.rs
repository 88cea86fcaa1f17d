//! The memory and the rates that all tables of one side share.

use std::num::NonZeroU32;
use std::sync::Arc;
use std::time::Duration;

use locks::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, sleep_until};

pub(crate) struct Limits {
    pub(crate) pages: Memory,
    pub(crate) gets: Memory,
    pub(crate) read_units: Option<Rate>,
    /// AWS allows an account ten `ListTagsOfResource` a second.
    pub(crate) tag_reads: Rate,
    pub(crate) comparisons: Semaphore,
}

impl Limits {
    pub(crate) fn new(read_units: Option<NonZeroU32>) -> Self {
        Self {
            pages: Memory::new(48 << 20),
            gets: Memory::new(32 << 20),
            read_units: read_units.map(|it| Rate::new(it.get().into())),
            tag_reads: Rate::new(8.0),
            comparisons: Semaphore::new(4),
        }
    }
}

/// A number of bytes that tasks take in turn.
pub(crate) struct Memory {
    bytes: usize,
    /// The own limit, and then those that it is a part of.
    limits: Vec<Arc<Semaphore>>,
}

/// Bytes of a [`Memory`], which return when it is dropped.
#[derive(Debug, Default)]
pub(crate) struct Held(Vec<OwnedSemaphorePermit>);

impl Memory {
    pub(crate) fn new(bytes: usize) -> Self {
        let limits = vec![Arc::new(Semaphore::new(bytes))];
        Self { bytes, limits }
    }

    /// The share of one table, so that a stuck table leaves room for the others.
    pub(crate) fn half(&self) -> Self {
        let mut half = Self::new(self.bytes / 2);
        half.limits.extend(self.limits.iter().cloned());
        half
    }

    pub(crate) async fn take(&self, bytes: usize) -> Held {
        let (mut held, bytes) = (Held::default(), bytes.min(self.bytes) as u32);
        for limit in &self.limits {
            // Nothing closes the semaphores.
            held.0
                .extend(Arc::clone(limit).acquire_many_owned(bytes).await);
        }
        held
    }
}

impl Held {
    pub(crate) fn shrink_to(&mut self, bytes: usize) {
        for permit in &mut self.0 {
            drop(permit.split(permit.num_permits().saturating_sub(bytes)));
        }
    }
}

/// Spaces requests by their cost. A request pays an estimate first, and corrects it later.
pub(crate) struct Rate {
    pub(crate) per_second: f64,
    queue: tokio::sync::Mutex<()>,
    paid_at: Mutex<Instant>,
}

impl Rate {
    fn new(per_second: f64) -> Self {
        Self {
            per_second,
            queue: tokio::sync::Mutex::new(()),
            paid_at: Mutex::new(Instant::now()),
        }
    }

    /// Waits until all earlier requests are paid.
    pub(crate) async fn take(&self, units: f64) {
        let _turn = self.queue.lock().await;
        loop {
            let (paid_at, now) = (*self.paid_at.lock(), Instant::now());
            if paid_at <= now {
                break;
            }
            // A correction may shorten the wait.
            sleep_until(paid_at.min(now + Duration::from_millis(50))).await;
        }
        self.charge(units);
    }

    /// Negative units are a refund.
    pub(crate) fn charge(&self, units: f64) {
        let time = Duration::from_secs_f64((units.abs() / self.per_second).min(3600.0));
        let (mut paid_at, now) = (self.paid_at.lock(), Instant::now());
        *paid_at = if units < 0.0 {
            paid_at.checked_sub(time).unwrap_or(now)
        } else {
            now.max(*paid_at) + time
        };
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    #[tokio::test]
    async fn a_table_gets_half_of_the_memory() {
        let all = Memory::new(100);
        let (stuck, other, third) = (all.half(), all.half(), all.half());
        let _stuck = stuck.take(1000).await;
        assert!(stuck.take(1).now_or_never().is_none());
        let mut held = other.take(50).await;
        assert!(third.take(1).now_or_never().is_none());
        held.shrink_to(10);
        assert!(third.take(40).now_or_never().is_some());
    }

    #[tokio::test(start_paused = true)]
    async fn the_corrected_cost_sets_the_pace() {
        for (correction, seconds) in [(20.0, 30), (-5.0, 5)] {
            let (rate, start) = (Rate::new(10.0), Instant::now());
            for _ in 0..=10 {
                rate.take(10.0).await;
                rate.charge(correction);
            }
            assert_eq!(start.elapsed().as_secs(), seconds);
        }
    }
}
