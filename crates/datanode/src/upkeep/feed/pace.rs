//! Decides how long a feeder gathers changes between two rounds.
//!
//! A round costs a command in each shard of the index, and a command costs more than a write in it.
//! So on a full machine a feeder *batches* by time and by size. It waits for the next multiple of
//! [`PERIOD_MILLIS`] on the wall clock, or until it expects a full round. The rounds get larger, and
//! the commands of all feeders share Raft's entries, frames and syncs.
//!
//! For example, the clock is 30 ms past a multiple of 200 ms, and the last round began 20 ms ago. If
//! 1 KiB of changes has arrived since, the feeder waits 170 ms for the next multiple. If 64 KiB have
//! arrived, it waits only 60 ms, because that rate fills a round of 256 KiB by then.
//!
//! The pause delays only the index, and no write of a client.

use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};

use super::{Feeder, GATHER};

/// On a full machine, the rounds of a busy shard begin at the multiples of this time.
const PERIOD_MILLIS: u64 = 200;
/// A round with more bytes of changes gains little from waiting.
const ROUND_BYTES: u64 = 256 << 10;
/// Gathered changes take about this fraction of their space at most, so that they throttle no write.
const SPACE_PART: u64 = 16;

impl Feeder<'_> {
    /// Pauses after a round that had all changes from before `begun`. Neither a backfill nor a
    /// reader who has asked for the progress waits longer than [`GATHER`].
    pub(super) async fn gather(&self, begun: Instant) {
        sleep(GATHER).await;
        let links = self.links;
        let period = Duration::from_millis(PERIOD_MILLIS);
        if links.scheduler.was_full_within(period)
            && self.state().is_some_and(|(feed, _)| feed.is_filled())
        {
            let bytes = self.backlog_bytes();
            let elapsed_millis = begun.elapsed().as_millis() as u64;
            let now = links.clock.now().wall_millis;
            let millis = pause_millis(bytes, elapsed_millis, links.change_log_share(), now);
            if millis > 0 {
                let asked = links.readers.board().asked(self.reader.shard(), self.table);
                let _ = timeout(Duration::from_millis(millis), asked.notified()).await;
            }
        }
    }
}

/// The further pause, if `bytes` of changes have arrived in `millis`. It ends when that rate has
/// filled a round. A shard without new changes is not busy, and sends the next one at once.
fn pause_millis(bytes: u64, millis: u64, space: u64, now_millis: u64) -> u64 {
    if bytes == 0 {
        return 0;
    }
    let full_round = ROUND_BYTES.min(space / SPACE_PART);
    let missing = full_round.saturating_sub(bytes);
    let until_full = millis.saturating_mul(missing) / bytes;
    let until_next_period = PERIOD_MILLIS - now_millis % PERIOD_MILLIS;
    until_full.min(until_next_period)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_busy_shard_waits_for_the_next_period_or_for_a_full_round() {
        for (bytes, space, now, expected) in [
            (0, u64::MAX, 1030, 0),
            (1000, u64::MAX, 1030, 170),
            (1000, u64::MAX, 1199, 1),
            (ROUND_BYTES / 4, u64::MAX, 1030, 60),
            (ROUND_BYTES + 1, u64::MAX, 1030, 0),
            (1000, 2000 * SPACE_PART, 1030, 20),
            (1000, 0, 1030, 0),
        ] {
            assert_eq!(
                pause_millis(bytes, 20, space, now),
                expected,
                "{bytes} of {space}"
            );
        }
    }
}
