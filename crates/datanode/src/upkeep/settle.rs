//! Records in a shard's log what its index tables have confirmed, and trims its change log.
//!
//! A deletion copies its item to a stream with old images. On a nearly full disk that would take
//! the space which deletions need. So the leader then lowers the size limit that it proposes, see
//! [`Shortage`]. A size limit also removes changes that indexes lack, so with indexes it needs a
//! margin. Within that margin, the leader shortens the stream by age, which costs no index.
//! An archive gets no more than that margin, so that an absent backup store holds up no write.
//! Replicas only follow the command, whatever their own disks hold.

use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use model::{Consumer, Progress, ShardId, Upkeep};
use shard::ReadHandle;
use tokio::time::{Instant, sleep};

use super::feed::Feeder;
use super::links::Links;
use crate::board::wait_for_news;

/// The pause between two commands, which costs a log entry each.
const PAUSE: Duration = Duration::from_millis(500);
/// The same while more can be trimmed than one command does.
const SHORT_PAUSE: Duration = Duration::from_millis(20);
/// For an available index, a change log may exceed its share by this many bytes. They hold the
/// writes that were accepted before the throttling began.
const BURST_BYTES: u64 = 32 << 20;
/// The pause while space is short. Changes that are trimmed this soon rarely reach the store's
/// tables.
const SHORTAGE_PAUSE: Duration = Duration::from_millis(100);
/// A shortage costs no records for this long. If only this node is full, another one leads by then.
const SHORTAGE_GRACE: Duration = Duration::from_secs(1);
/// Beyond its allowance, a change log shrinks by this many bytes for each new one.
const SHRINK_FACTOR: u64 = 8;
/// It does not shrink below this many bytes.
const LEAST_BYTES: u64 = 256 << 10;
/// With indexes it keeps this many bytes more than they need, for the changes that are applied
/// before the command.
const INDEX_MARGIN_BYTES: u64 = 16 << 20;

/// What a consumer asks of a change log.
#[derive(Clone, Copy)]
enum Demand {
    /// It keeps changes for their age, in all the space that it gets.
    Age,
    /// It must not throttle writes, and loses changes instead.
    Margin,
    /// It lacks this many bytes. While it is available, it throttles writes.
    Backlog { bytes: u64, throttles: bool },
}

/// What all consumers of a change log ask.
struct Demands(Vec<Demand>);

impl Demands {
    fn of(reader: &ReadHandle, feeders: &[Feeder<'_>]) -> Self {
        let demand = |consumer| match consumer {
            Consumer::Stream(_) => Some(Demand::Age),
            Consumer::Archive(_) => Some(Demand::Margin),
            Consumer::Index(table) => {
                let feeder = feeders.iter().find(|it| it.table == table)?;
                Some(Demand::Backlog {
                    bytes: feeder.backlog_bytes(),
                    throttles: feeder.is_available(),
                })
            }
        };
        let all = reader
            .configured()
            .map(|it| it.consumers().filter_map(demand).collect());
        Self(all.unwrap_or_default())
    }

    fn has_age(&self) -> bool {
        self.0.iter().any(|it| matches!(it, Demand::Age))
    }

    fn has_outage(&self) -> bool {
        self.0.iter().any(|it| {
            matches!(
                it,
                Demand::Backlog {
                    throttles: false,
                    ..
                }
            )
        })
    }

    /// Whether the change log stays small by itself.
    fn all_throttle(&self) -> bool {
        self.0.iter().all(|it| {
            matches!(
                it,
                Demand::Backlog {
                    throttles: true,
                    ..
                }
            )
        })
    }

    fn backlog(&self) -> Option<u64> {
        let bytes = self.0.iter().filter_map(|it| match it {
            Demand::Backlog { bytes, .. } => Some(*bytes),
            Demand::Age | Demand::Margin => None,
        });
        bytes.max()
    }

    /// The size limit while the disk has space.
    fn limit(&self, share: u64) -> u64 {
        size_limit(
            share,
            self.backlog().filter(|_| !self.has_outage()),
            self.has_age(),
        )
    }
}

/// Limits a change log while the disk is short of space. Only new changes lower the limit, so a
/// stream without writes loses nothing.
struct Shortage {
    limit: u64,
    /// The size of the change log after it was last trimmed.
    trimmed_to: u64,
    /// Its size when the shortage began.
    first_bytes: u64,
    /// It has grown by more than its allowance.
    shrinks: bool,
}

impl Shortage {
    fn new(bytes: u64) -> Self {
        Self {
            limit: bytes,
            trimmed_to: bytes,
            first_bytes: bytes,
            shrinks: false,
        }
    }

    /// The size limit for a change log that now has `bytes`.
    fn limit_for(&mut self, demands: &Demands, bytes: u64, allowance: u64) -> u64 {
        let most = match (demands.has_outage(), demands.has_age()) {
            (true, _) => self.outage_limit(),
            (false, true) => u64::MAX,
            (false, false) => with_margin(demands.backlog().unwrap_or_default()),
        };
        if demands.has_age() && self.must_shrink(bytes, allowance) {
            return most.min(self.lower(bytes, demands.backlog()));
        }
        most
    }

    /// Whether a change log that now has `bytes` must shrink. It may first grow by `allowance`, so
    /// that a disk that is full for a moment costs no records.
    fn must_shrink(&mut self, bytes: u64, allowance: u64) -> bool {
        if !self.shrinks {
            self.shrinks = bytes.saturating_sub(self.first_bytes) > allowance;
            self.limit = bytes;
        }
        self.shrinks
    }

    /// The limit for a change log that now has `bytes`. `backlog` is the size of the changes that
    /// its index tables lack, or `None` without indexes.
    fn lower(&mut self, bytes: u64, backlog: Option<u64>) -> u64 {
        let added = bytes.saturating_sub(self.trimmed_to);
        let before = self.limit.min(self.trimmed_to);
        self.limit = before.saturating_sub(added.saturating_mul(SHRINK_FACTOR));
        self.limit.max(backlog.map_or(LEAST_BYTES, with_margin))
    }

    /// About how many of the oldest changes exceed the limit without a margin for indexes.
    fn excess(&self, progress: &Progress) -> u64 {
        let count = progress.last.saturating_sub(progress.trimmed);
        let each = (progress.bytes / count.max(1)).max(1);
        let excess = progress.bytes.saturating_sub(self.limit.max(LEAST_BYTES));
        excess.div_ceil(each).min(count)
    }

    /// The limit while an index is unavailable. Beyond it, deletions count more than the index.
    fn outage_limit(&self) -> u64 {
        self.first_bytes.saturating_add(BURST_BYTES)
    }
}

/// The smallest size limit that spares indexes which lack `backlog` bytes of changes.
fn with_margin(backlog: u64) -> u64 {
    backlog.saturating_mul(2).saturating_add(INDEX_MARGIN_BYTES)
}

/// The lowest size limit that a shortage can lead to.
pub(super) fn least_limit(has_stream: bool) -> u64 {
    if has_stream {
        LEAST_BYTES
    } else {
        with_margin(0)
    }
}

/// A time just after the oldest `count` changes, or 0.
async fn time_after(links: &Links, reader: &ReadHandle, progress: &Progress, count: u64) -> u64 {
    let Some(before_last) = count.checked_sub(1) else {
        return 0;
    };
    let (reader, after) = (reader.clone(), progress.trimmed + before_last);
    let changes = links.read(move || reader.items()?.changes(after, 1)).await;
    let change = changes.and_then(|mut changes| changes.pop());
    change.map_or(0, |(_, change)| change.millis.saturating_add(1))
}

pub(super) async fn run(links: &Links, reader: &ReadHandle, feeders: &[Feeder<'_>]) -> Infallible {
    let (shard, mut pause) = (reader.shard(), PAUSE);
    let progress = || reader.configured().map_or_default(|it| it.progress);
    let mut short_since: Option<Instant> = None;
    let mut shortage: Option<Shortage> = None;
    let mut news = links.readers.board().subscribe(shard);
    // The state in which the last look has found nothing to do.
    let mut idle: Option<Progress> = None;
    loop {
        sleep(pause).await;
        if let Some(idle) = idle.take() {
            let now = links.clock.now().wall_millis;
            wait_for_news(
                &mut news,
                until_trim(&idle, now, links.tuning.stream_millis),
            )
            .await;
        }
        news.mark_unchanged();
        let before = progress();
        // A confirmation wakes nothing, so the task stays awake until it has seen the last one.
        let is_fed = feeders.iter().all(|feeder| feeder.sent() >= before.last);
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
        let demands = Demands::of(reader, feeders);
        let mut max_bytes = demands.limit(links.change_log_share());
        let is_short = links.readers.board().space_is_short.load(Ordering::Relaxed);
        if !is_short || demands.all_throttle() || mutant!(StreamFillsDisk) {
            short_since = None;
            shortage = None;
        } else if short_since.get_or_insert_with(Instant::now).elapsed() >= SHORTAGE_GRACE {
            let shortage = shortage.get_or_insert_with(|| Shortage::new(before.bytes));
            let allowance = links
                .readers
                .board()
                .stream_allowance
                .load(Ordering::Relaxed);
            max_bytes = max_bytes.min(shortage.limit_for(
                &demands,
                before.bytes,
                links.share_of(allowance),
            ));
            if shortage.shrinks && !feeders.is_empty() {
                let after = time_after(links, reader, &before, shortage.excess(&before)).await;
                keep_from_millis = keep_from_millis.max(after);
            }
        }

        if !settled.is_empty() || before.can_trim(keep_from_millis, max_bytes) {
            let settle = Upkeep::Settle {
                settled,
                keep_from_millis,
                max_bytes,
            };
            links.propose(shard, settle).await;
        } else if is_fed && short_since.is_some() == shortage.is_some() {
            idle = Some(before.clone());
        }
        let after = progress();
        if let Some(shortage) = &mut shortage {
            shortage.trimmed_to = after.bytes;
        }
        // A log at its limit is a little above it after every write. That can wait.
        let far_above = max_bytes.saturating_add(max_bytes / 8);
        let goes_on = after.trimmed > before.trimmed && after.can_trim(keep_from_millis, far_above);
        pause = match (goes_on, short_since) {
            (true, _) => SHORT_PAUSE,
            (false, Some(_)) => SHORTAGE_PAUSE,
            (false, None) => PAUSE,
        };
    }
}

/// Keeps a followed change log within this node's space. Its leader may have more to spare, because
/// it has other shards. The limit is higher than a leader's, so that the leader normally acts first.
pub(super) async fn limit_as_follower(links: Arc<Links>, shard: ShardId) -> Infallible {
    let configured = || links.readers.get(shard)?.configured();
    let trimmed = || configured().map(|it| it.progress.trimmed);
    let mut pause = PAUSE;
    loop {
        sleep(std::mem::replace(&mut pause, PAUSE)).await;
        // The sizes of a replica that is behind say nothing about the present ones.
        let follows =
            !links.readers.is_led_by(shard, links.node) && !links.readers.behind().contains(&shard);
        let Some(before) = configured().filter(|_| follows) else {
            continue;
        };
        let space = links.change_log_share();
        let slowest = before.fed_indexes().map(|it| it.settled).min();
        let max_bytes = follower_limit(space, &before.progress, slowest);
        if before.progress.bytes > max_bytes {
            let settle = Upkeep::Settle {
                settled: Vec::new(),
                keep_from_millis: 0,
                max_bytes,
            };
            links.try_propose(shard, settle).await;
            sleep(SHORT_PAUSE).await;
            if trimmed() > Some(before.progress.trimmed) {
                pause = Duration::ZERO;
            }
        }
    }
}

/// `settled` is the position of the slowest index. A follower leaves what that lacks: only the leader
/// can throttle writes, so only it may give up an index.
fn follower_limit(share: u64, progress: &Progress, settled: Option<u64>) -> u64 {
    let kept = progress.last.saturating_sub(progress.trimmed).max(1);
    let for_indexes = settled.map_or(0, |settled| {
        let lacking = progress.last.saturating_sub(settled);
        with_margin(lacking.saturating_mul(progress.bytes / kept)).saturating_add(BURST_BYTES)
    });
    share.saturating_add(share / 8).max(for_indexes)
}

/// The milliseconds until a stream's oldest change is too old, if a stream has it.
fn until_trim(progress: &Progress, now_millis: u64, stream_millis: u64) -> Option<u64> {
    let due = progress
        .oldest_millis
        .saturating_add(stream_millis)
        .saturating_add(1);
    let is_kept = progress.trimmed < progress.last && progress.stream_needs_oldest(0);
    is_kept.then(|| due.saturating_sub(now_millis))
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

    const MIB: u64 = 1 << 20;

    #[test]
    fn a_follower_cuts_nothing_that_an_index_lacks() {
        const SHARE: u64 = 80 << 20;
        let progress = Progress {
            last: 1000,
            bytes: 1000 << 20,
            ..Progress::default()
        };
        let limit = |settled| follower_limit(SHARE, &progress, settled) >> 20;
        assert_eq!([limit(None), limit(Some(1000))], [90; 2]);
        assert!((300..1000).contains(&limit(Some(700))));
        assert!(limit(Some(0)) >= 1000);
    }

    #[test]
    fn a_shortage_shrinks_a_stream_as_it_gets_records_and_spares_what_indexes_lack() {
        for (added, backlog, expected) in [
            (0, None, 100 * MIB),
            (MIB, None, 92 * MIB),
            (20 * MIB, None, LEAST_BYTES),
            (20 * MIB, Some(0), INDEX_MARGIN_BYTES),
            (20 * MIB, Some(20 * MIB), 40 * MIB + INDEX_MARGIN_BYTES),
        ] {
            let mut shortage = Shortage::new(100 * MIB);
            assert_eq!(shortage.lower(100 * MIB + added, backlog), expected);
        }
    }

    #[test]
    fn a_stream_shrinks_only_after_it_has_used_up_its_allowance_and_then_goes_on() {
        let mut shortage = Shortage::new(100 * MIB);
        assert!(!shortage.must_shrink(102 * MIB, 2 * MIB));
        shortage.trimmed_to = 102 * MIB;
        assert!(shortage.must_shrink(103 * MIB, 2 * MIB));
        assert_eq!(shortage.lower(103 * MIB, None), 94 * MIB);
        assert!(shortage.must_shrink(94 * MIB, 2 * MIB));
    }

    #[test]
    fn changes_that_wait_to_be_trimmed_lower_the_limit_once() {
        let mut shortage = Shortage::new(100 * MIB);
        assert_eq!(shortage.lower(101 * MIB, None), 92 * MIB);
        shortage.trimmed_to = 99 * MIB;
        assert_eq!(shortage.lower(99 * MIB, None), 92 * MIB);
    }

    #[test]
    fn within_the_margin_for_indexes_a_stream_loses_as_much_as_without_them() {
        // Changes of 64 KiB.
        for (added, expected) in [(0, 0), (1, 1 + SHRINK_FACTOR), (50, 150 - 4)] {
            let progress = Progress {
                trimmed: 7,
                last: 107 + added,
                bytes: (100 + added) << 16,
                ..Progress::default()
            };
            let mut shortage = Shortage::new(100 << 16);
            assert!(shortage.lower(progress.bytes, Some(0)) > progress.bytes);
            assert_eq!(shortage.excess(&progress), expected);
        }
    }

    #[test]
    fn an_idle_stream_sleeps_exactly_until_it_can_be_trimmed() {
        let mut progress = Progress {
            last: 1,
            oldest_millis: 500,
            streams: vec![model::StreamRange {
                id: 1,
                after: 0,
                last: None,
            }],
            ..Progress::default()
        };
        let woken = 520 + until_trim(&progress, 520, 100).unwrap();
        assert!(progress.can_trim(woken - 100, u64::MAX));
        assert!(!progress.can_trim(woken - 101, u64::MAX));
        progress.trimmed = 1;
        assert_eq!(until_trim(&progress, 520, 100), None);
    }

    #[test]
    fn each_consumer_gets_its_space_also_in_a_shortage() {
        const SHARE: u64 = 100 * MIB;
        const LOGGED: u64 = 50 * MIB;
        let index = |throttles| Demand::Backlog {
            bytes: 60 * MIB,
            throttles,
        };
        // The consumers, and the limit in MiB with space and without.
        for (consumers, usual, short) in [
            (vec![Demand::Age], 100, u64::MAX / MIB),
            (vec![Demand::Margin], 100, 16),
            (vec![index(true)], 132, 136),
            (vec![index(true), Demand::Age], 120, u64::MAX / MIB),
            (vec![index(true), index(false)], 100, 82),
        ] {
            let demands = Demands(consumers);
            let in_shortage = Shortage::new(LOGGED).limit_for(&demands, LOGGED, MIB);
            assert_eq!(demands.limit(SHARE) / MIB, usual);
            assert_eq!(in_shortage / MIB, short);
        }
    }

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
