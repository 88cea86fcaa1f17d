//! Decides how long a feeder gathers changes between two rounds.
//!
//! A round costs a command in each shard of the index, and a command costs more than a write in it.
//! So on a full machine, the rounds of a busy shard begin at the multiples of [`PERIOD_MILLIS`].
//! They get larger, and the commands of all feeders share Raft's entries, frames and syncs.

use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};

use super::{Feeder, GATHER};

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
        let (links, period) = (self.links, Duration::from_millis(PERIOD_MILLIS));
        if links.scheduler.was_full_within(period)
            && self.state().is_some_and(|(feed, _)| feed.is_filled())
        {
            let gathered = (self.backlog_bytes(), begun.elapsed().as_millis() as u64);
            let now = links.clock.now().wall_millis;
            if let millis @ 1.. = pause_millis(gathered, links.change_log_share(), now) {
                let asked = links.readers.board().asked(self.reader.shard(), self.table);
                let _ = timeout(Duration::from_millis(millis), asked.notified()).await;
            }
        }
    }
}

/// The further pause, if `bytes` of changes have arrived in `millis`. It ends when that rate has
/// filled a round. A shard without new changes is not busy, and sends the next one at once.
fn pause_millis((bytes, millis): (u64, u64), space: u64, now_millis: u64) -> u64 {
    let missing = ROUND_BYTES.min(space / SPACE_PART).saturating_sub(bytes);
    let until_full = millis.saturating_mul(missing).checked_div(bytes);
    until_full.map_or(0, |it| it.min(PERIOD_MILLIS - now_millis % PERIOD_MILLIS))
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
                pause_millis((bytes, 20), space, now),
                expected,
                "{bytes} of {space}"
            );
        }
    }
}
