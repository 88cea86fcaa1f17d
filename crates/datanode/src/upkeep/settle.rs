//! Records in a shard's log what its index tables have confirmed, and trims its change log.

use std::convert::Infallible;
use std::time::Duration;

use model::Upkeep;
use shard::ReadHandle;
use tokio::time::sleep;

use super::feed::Feeder;
use super::links::Links;

/// The pause between two commands, which costs a log entry each.
const PAUSE: Duration = Duration::from_millis(500);
/// The same while more can be trimmed than one command does.
const SHORT_PAUSE: Duration = Duration::from_millis(20);
/// For an available index, a change log may exceed its share by this many bytes. They hold the
/// writes that were accepted before the throttling began.
const BURST_BYTES: u64 = 32 << 20;

pub(super) async fn run(links: &Links, reader: &ReadHandle, feeders: &[Feeder<'_>]) -> Infallible {
    let (shard, mut pause) = (reader.shard(), PAUSE);
    let progress = || {
        reader
            .configured()
            .map(|it| it.progress)
            .unwrap_or_default()
    };
    loop {
        sleep(pause).await;
        let before = progress();
        let sent = feeders.iter().map(|feeder| (feeder.table, feeder.sent()));
        let is_news = |&(table, sent): &_| before.feed(table).is_some_and(|feed| feed.needs(sent));
        let settled: Vec<_> = sent.filter(is_news).collect();

        let now = links.clock.now().wall_millis;
        let mut keep_from_millis = now.saturating_sub(links.tuning.stream_millis);
        let depends_on_clock = before.trimmed < before.last
            && before.stream_needs_oldest(0)
            && !before.stream_needs_oldest(keep_from_millis);
        if !depends_on_clock || !links.clocks_agree(shard, now).await {
            keep_from_millis = 0;
        }
        let backlog = if feeders.iter().all(Feeder::is_available) {
            feeders.iter().map(Feeder::backlog_bytes).max()
        } else {
            None
        };
        let has_stream = !before.streams.is_empty();
        let max_bytes = size_limit(links.change_log_share(), backlog, has_stream);

        if !settled.is_empty() || before.can_trim(keep_from_millis, max_bytes) {
            let settle = Upkeep::Settle {
                settled,
                keep_from_millis,
                max_bytes,
            };
            links.propose(shard, settle).await;
        }
        let after = progress();
        // A log at its limit is a little above it after every write. That can wait.
        let far_above = max_bytes.saturating_add(max_bytes / 8);
        let goes_on = after.trimmed > before.trimmed && after.can_trim(keep_from_millis, far_above);
        pause = if goes_on { SHORT_PAUSE } else { PAUSE };
    }
}

/// The size beyond which a change log loses changes that are still needed. `backlog` is the size of
/// those that its index tables lack. It is `None` if there are none, or one is unavailable.
fn size_limit(share: u64, backlog: Option<u64>, has_stream: bool) -> u64 {
    let most = share.saturating_add(BURST_BYTES);
    match backlog {
        None => share,
        // A stream fills all space that it gets, so the limit rises only with the backlog.
        Some(backlog) if has_stream => backlog.saturating_mul(2).clamp(share, most),
        Some(_) => most,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_available_index_gets_more_than_the_share() {
        for (backlog, has_stream, expected) in [
            (None, false, 1000),
            (None, true, 1000),
            (Some(0), false, 1000 + BURST_BYTES),
            (Some(500), true, 1000),
            (Some(3000), true, 6000),
            (Some(u64::MAX), true, 1000 + BURST_BYTES),
        ] {
            assert_eq!(size_limit(1000, backlog, has_stream), expected);
        }
    }
}
