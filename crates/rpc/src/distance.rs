//! Measures the round trip to a data node.
//!
//! An operation's time includes replication, and an average grows with the load. So this times a
//! probe, and keeps the shortest recent time. Distances only make requests quicker: safety never
//! depends on them.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use model::Backoff;
use tokio::time::{Instant, sleep};

/// From this round trip on, a node is distant. Within a data centre, a round trip is shorter.
pub const DISTANT: Duration = Duration::from_millis(5);

/// The pauses between probes.
const PAUSES: Backoff = Backoff::new(Duration::from_millis(10), Duration::from_secs(5));
/// The fewest probes that give a result.
const FEWEST_PROBES: usize = 3;
/// The most probes that count.
const MOST_PROBES: usize = 12;

/// In microseconds, or 0 while it is unknown.
#[derive(Debug, Default)]
pub(crate) struct RoundTrip(AtomicU64);

impl RoundTrip {
    pub(crate) fn get(&self) -> Option<Duration> {
        let micros = self.0.load(Ordering::Relaxed);
        (micros > 0).then(|| Duration::from_micros(micros))
    }

    pub(crate) fn set(&self, time: Duration) {
        let micros = (time.as_micros() as u64).max(1);
        self.0.store(micros, Ordering::Relaxed);
    }

    /// Probes until the future is dropped. A probe returns whether the node has answered.
    pub(crate) async fn measure<F: Future<Output = bool>>(&self, probe: impl Fn() -> F) -> ! {
        let mut times = VecDeque::new();
        let mut pauses = PAUSES;
        loop {
            let sent = Instant::now();
            if probe().await {
                times.truncate(MOST_PROBES - 1);
                times.push_front(sent.elapsed());
            }
            if times.len() >= FEWEST_PROBES
                && let Some(&least) = times.iter().min()
            {
                self.set(least);
            }
            sleep(pauses.take()).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::pin::pin;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn the_least_time_of_about_a_minute_counts() {
        let (round_trip, millis) = (RoundTrip::default(), Cell::new(0));
        let mut measuring = pin!(round_trip.measure(async || {
            sleep(Duration::from_millis(millis.get())).await;
            millis.get() > 0
        }));
        for (probe_millis, seconds, expected) in [
            (900, 1, None),
            (60, 2, Some(60)),
            (0, 20, Some(60)),
            (200, 40, Some(60)),
            (200, 30, Some(200)),
            (30, 6, Some(30)),
        ] {
            millis.set(probe_millis);
            let _ = tokio::time::timeout(Duration::from_secs(seconds), &mut measuring).await;
            assert_eq!(round_trip.get(), expected.map(Duration::from_millis));
        }
    }
}
