//! Lets one side of a snapshot, or an urgent check, give way to clients for a part of its time.
//!
//! A snapshot competes with clients for the processor, so it asks the scheduler for a slice before
//! each chunk. But the leader keeps only a limited amount of log for the follower. If the snapshot
//! always waited, the clients could outrun it, and it would have to begin again.
//!
//! So the snapshot has a low priority with *starvation protection*: its waits take at most a quarter
//! of its time. Beyond that, a chunk proceeds without a slice. For example, a snapshot that needs
//! 30 s of work ends after about 40 s, even if the scheduler never grants a slice.

use std::time::Duration;

use environment::{Priority, Scheduler, Slice};
use tokio::time::{Instant, timeout};

/// The waits take at most one of this many parts of the transfer's time.
const PARTS: u32 = 4;
/// The longest single wait, because the other side must see progress.
const LONGEST_WAIT: Duration = Duration::from_secs(1);
/// Below this rate, a snapshot has large chunks even beside light clients. On a full machine each
/// chunk waits for a core, however small it is.
const LEAST_BYTES_PER_SECOND: u64 = 8 << 20;
/// Even a slow link must carry this within the time limit of a chunk.
const LARGE_CHUNK_BYTES: usize = 256 << 10;

/// See the [module](self).
pub(crate) struct SnapshotPace {
    /// When the transfer began.
    begun: Instant,
    /// For how long it has waited for slices, in total.
    waited: Duration,
}

impl SnapshotPace {
    pub(crate) fn new() -> Self {
        Self {
            begun: Instant::now(),
            waited: Duration::ZERO,
        }
    }

    /// Waits for a slice before a chunk. After `None`, the chunk proceeds without one.
    pub(crate) async fn slice(&mut self, scheduler: &Scheduler) -> Option<Slice> {
        self.wait(scheduler.background(Priority::Repair)).await
    }

    /// The size of the next chunk, after so many bytes were `sent`.
    pub(super) fn chunk_bytes(&self, scheduler: &Scheduler, sent: u64, most: usize) -> usize {
        let seconds_at_minimum_rate = sent / LEAST_BYTES_PER_SECOND;
        let is_slow = seconds_at_minimum_rate < self.begun.elapsed().as_secs();
        if is_slow {
            most.min(LARGE_CHUNK_BYTES)
        } else {
            scheduler.slice_bytes(most)
        }
    }

    /// Waits for `turn` while the transfer has waiting time left.
    async fn wait<T>(&mut self, turn: impl Future<Output = T>) -> Option<T> {
        let asked = Instant::now();
        let allowed = (asked - self.begun) / PARTS;
        let left = allowed.checked_sub(self.waited)?;
        let turn = timeout(left.min(LONGEST_WAIT), turn).await;
        self.waited += asked.elapsed();
        turn.ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_snapshot_that_never_gets_a_slice_takes_a_third_longer() {
        let mut pace = SnapshotPace::new();
        for _ in 0..300 {
            pace.wait(std::future::pending::<()>()).await;
            tokio::time::advance(Duration::from_millis(10)).await;
        }
        let millis = pace.begun.elapsed().as_millis();
        assert!((3900..4100).contains(&millis), "{millis}");
    }

    #[tokio::test(start_paused = true)]
    async fn beside_light_clients_only_a_slow_snapshot_has_large_chunks() {
        let (pace, scheduler) = (SnapshotPace::new(), Scheduler::default());
        tokio::time::advance(Duration::from_secs(10)).await;
        scheduler.hear_router(environment::Demand(u64::MAX));
        tokio::time::sleep(Duration::from_millis(1)).await;
        let sizes = [79, 80].map(|mib| pace.chunk_bytes(&scheduler, mib << 20, 1 << 20));
        assert_eq!(sizes, [256 << 10, 32 << 10]);
    }
}
