//! Keeps one index table up to date with one shard.
//!
//! A global index gets a change after the table has confirmed the write. Until then, the change
//! waits in the shard's change log. If clients write faster than the index, the index falls ever
//! further behind, and the change log fills up. So the feeder applies *backpressure*: it makes the
//! node refuse clients' writes to the shard with `OVERLOADED` for a short time.
//!
//! For example, the feeder takes 300 ms to deliver 4,000 changes, and the oldest is then 31 s old.
//! Meanwhile 5,000 new changes arrive. The backlog grows, and the lag is over the limit of 30 s. So
//! the node refuses writes for twice that duration, 600 ms, while the feeder goes on sending.
//!
//! # Rounds
//!
//! The leader works in *rounds*. It reads the next changes, sends each shard of the index table the
//! writes that concern it, and waits until all of them have confirmed. A new leader begins at the
//! last position that the shard's log has recorded. The index's cursors skip what is sent twice.
//! If a shard of the index was split or recovered, the round fails, and is repeated by the new rows.
//!
//! # When the feeder throttles writes
//!
//! The feeder decides after each confirmed round. The *backlog* is the size of the changes that the
//! index lacks. The *share* is the shard's part of `--change-log-space`. Each of these cases
//! throttles writes for twice the round's duration, but at most for 1 s:
//!
//! * More changes arrived than the round delivered, and its oldest change is over 30 s old.
//! * More changes arrived than the round delivered, and the backlog exceeds half of the share.
//! * The backlog exceeds the whole share.
//!
//! An unavailable index confirms no round, so it throttles no writes.

mod backfill;
mod pace;

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use environment::{Priority, join_all};
use items::{EncodedItem, Projection};
use locks::{Mutex, watch};
use model::{
    Backfill, Cause, Change, CollectTree as _, Cursor, Feed, Index, IndexWrite, NodeId, Response,
    Shard, ShardId, TableId, TableState, Upkeep, split,
};
use rpc::hooks::TestHooks;
use shard::{Configured, IndexSum, ReadHandle};
use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::links::Links;
use crate::board::wait_for_news;

/// The maximum number of changes in a round.
const ROUND_CHANGES: usize = 4096;
/// The least pause after a round that had all changes. It makes rounds larger, and so cheaper.
const GATHER: Duration = Duration::from_millis(10);
/// The pause while something is missing, or nothing is due.
const PAUSE: Duration = Duration::from_millis(200);
/// A step of a backfill or of a comparison reads at most this many bytes.
const STEP_BYTES: usize = 512 << 10;
/// A comparison is given up if the index table does not catch up within this time.
const COMPARISON_PATIENCE: Duration = Duration::from_secs(10);
/// It waits this long for a round under way, which would otherwise be sent again.
const ROUND_PATIENCE: Duration = Duration::from_mins(1);
/// One round throttles writes at most this long, also the one that waited for the end of an outage.
const LONGEST_THROTTLE: Duration = Duration::from_secs(1);
/// An index table that confirms nothing for this long is unavailable, in milliseconds. An election
/// takes less.
const UNAVAILABLE_MILLIS: u64 = 5_000;

/// See the [module](self).
pub(super) struct Feeder<'a> {
    /// The index table.
    pub(super) table: TableId,
    links: &'a Links,
    reader: &'a ReadHandle,
    translation: Arc<Translation>,
    /// All shards of the index table have applied the changes up to this position.
    sent: watch::Sender<u64>,
    /// A step of the [`backfill`] holds the changes after this position back.
    held: watch::Sender<Option<u64>>,
    /// Held during a round.
    in_round: tokio::sync::Mutex<()>,
    /// The last known leaders of these shards.
    leaders: Mutex<BTreeMap<ShardId, NodeId>>,
    /// Since when changes have waited without any confirmation.
    waiting_since: Mutex<Option<Instant>>,
    /// The average size of the last round's changes, in bytes.
    change_bytes: AtomicU64,
}

/// Turns changes into writes to an index table.
struct Translation {
    table: TableId,
    index: Index,
    projection: Option<Projection>,
}

impl Translation {
    /// What a change means for the index: at most the removal of an entry, and a new entry.
    fn writes(&self, position: u64, change: &Change) -> Vec<IndexWrite> {
        if matches!(change.cause, Cause::Backfill(table) if table != self.table) {
            return Vec::new();
        }
        let [old, new] = [&change.old, &change.new].map(|image| {
            let item = EncodedItem::from_bytes(image.clone()?);
            let (key, entry) = self
                .index
                .entry(self.projection.as_ref(), &change.key, &item)?;
            Some((key, entry.into_bytes()))
        });
        // Without a projection the old image may be incomplete, and the item has certainly changed.
        if old == new && self.projection.is_some() {
            return Vec::new();
        }
        let moved = old.filter(|(old, _)| new.as_ref().is_none_or(|(new, _)| old != new));
        let removal = moved.filter(|_| !mutant!(OldEntryStays));
        let removal = removal.map(|(key, _)| (key, bytes::Bytes::new()));
        let writes = removal.into_iter().chain(new);
        let writes = writes.map(|(key, entry)| IndexWrite {
            position,
            key,
            entry,
        });
        writes.collect()
    }
}

impl<'a> Feeder<'a> {
    pub(super) fn new(
        links: &'a Links,
        reader: &'a ReadHandle,
        configured: &Configured,
        table: TableId,
    ) -> Option<Self> {
        let schema = &configured.schema;
        let (_, index) = schema
            .features
            .index_tables()
            .find(|(id, _)| *id == table)?;
        Some(Self {
            table,
            links,
            reader,
            translation: Arc::new(Translation {
                table,
                index: index.clone(),
                projection: index.projection(&schema.keys),
            }),
            sent: watch::Sender::new(configured.progress.feed(table)?.settled),
            held: watch::Sender::new(None),
            in_round: tokio::sync::Mutex::default(),
            leaders: Mutex::default(),
            waiting_since: Mutex::default(),
            change_bytes: AtomicU64::new(0),
        })
    }

    pub(super) fn sent(&self) -> u64 {
        *self.sent.borrow()
    }

    /// Whether the index table has all changes, or has confirmed some lately.
    pub(super) fn is_available(&self) -> bool {
        let limit = UNAVAILABLE_MILLIS.min(self.links.tuning.index_lag_millis);
        let since = *self.waiting_since.lock();
        since.is_none_or(|since| since.elapsed() < Duration::from_millis(limit))
    }

    /// Estimates the size of the changes that the index table lacks. Old changes that a stream
    /// keeps may be much smaller than those of a burst, so the last round counts too.
    pub(super) fn backlog_bytes(&self) -> u64 {
        let Some(Configured { progress, .. }) = self.reader.configured() else {
            return 0;
        };
        let kept = progress.last.saturating_sub(progress.trimmed).max(1);
        let each = (progress.bytes / kept).max(self.change_bytes.load(Ordering::Relaxed));
        let count = progress.last.saturating_sub(self.sent());
        count.saturating_mul(each).min(progress.bytes)
    }

    pub(super) async fn run(&self) -> Infallible {
        self.while_sending(self.backfill()).await;
        let mut known = Vec::new();
        loop {
            let recovered = self.while_sending(self.until_comparison(&known)).await;
            let _turn = self.while_sending(self.links.comparing.lock()).await;
            if self.compare().await.is_some() {
                known = recovered;
                self.while_sending(self.record_comparison(&known)).await;
            }
        }
    }

    /// The feed's state, and the position of the shard's last change.
    fn state(&self) -> Option<(Feed, u64)> {
        let progress = self.reader.configured()?.progress;
        Some((progress.feed(self.table)?.clone(), progress.last))
    }

    async fn while_sending<T>(&self, work: impl Future<Output = T>) -> T {
        let work = async {
            let done = Box::pin(work).await;
            drop(timeout(ROUND_PATIENCE, self.in_round.lock()).await);
            done
        };
        tokio::select! {
            biased;
            done = work => done,
            never = self.send_all() => match never {},
        }
    }

    async fn send_all(&self) -> Infallible {
        let board = self.links.readers.board();
        let shard = self.reader.shard();
        let mut applied = board.subscribe(shard);
        let mut held = self.held.subscribe();
        let last = || self.state().map_or(0, |(_, last)| last);
        let mut released = 0;
        loop {
            applied.mark_unchanged();
            let first = self.sent();
            let target = last();
            if target <= first {
                board.set_oldest(shard, self.table, None);
                *self.waiting_since.lock() = None;
                if applied.changed().await.is_err() {
                    applied = board.subscribe(shard);
                }
                continue;
            }
            let target = match &self.links.tuning.hooks {
                Some(hooks) => self.released_by(&**hooks, target, &mut released).await,
                None => target,
            };
            let begun = Instant::now();
            self.waiting_since.lock().get_or_insert(begun);
            let allowed = held.borrow_and_update().map_or(target, |it| it.min(target));
            if allowed <= first {
                // Can't fail: the sender is still there.
                let _ = held.changed().await;
                continue;
            }
            let Some(oldest_millis) = self.round(allowed).await else {
                sleep(PAUSE).await;
                continue;
            };
            // Only a confirmed round throttles writes, so an unavailable index holds up none. They
            // also continue while it catches up, as long as its backlog fits into the change log.
            let now = self.links.clock.now();
            let lag = now.wall_millis.saturating_sub(oldest_millis);
            let arrived = last().saturating_sub(target);
            let delivered = self.sent() - first;
            let grows = arrived > delivered;
            let backlog = self.backlog_bytes();
            let space = self.links.change_log_share();
            let is_far_behind = lag > self.links.tuning.index_lag_millis || backlog > space / 2;
            if (grows && is_far_behind) || backlog > space {
                let millis = (2 * begun.elapsed()).min(LONGEST_THROTTLE).as_millis();
                board.throttle(shard, now.monotonic_millis, millis as u64);
            }
            if self.sent() >= target {
                self.gather(begun).await;
            }
        }
    }

    /// Waits until a test's hooks allow some changes up to `last`, and returns how far. `released`
    /// is what they have allowed before. A backfill never waits.
    async fn released_by(&self, hooks: &dyn TestHooks, last: u64, released: &mut u64) -> u64 {
        let Some(Backfill::Logged(filled)) = self.state().map(|(feed, _)| feed.backfill) else {
            return last;
        };
        *released = filled.max(*released);
        if *released <= self.sent() {
            hooks.before_index_writes().await;
            *released = last;
        }
        last.min(*released)
    }

    /// Sends the next changes, at most up to the position `last`. Returns the time of the first
    /// one, or `None` if it can't be done now.
    async fn round(&self, last: u64) -> Option<u64> {
        let _round = self.in_round.lock().await;
        // Another leader may have been further, and its changes may be trimmed.
        let after = self.sent().max(self.state()?.0.settled);
        self.sent.send_replace(after);
        let reader = self.reader.clone();
        let translation = self.translation.clone();
        let read = move || {
            let items = reader.items()?;
            // A round has only one source.
            let lineage = items.lineage()?;
            let own = reader.shard().number;
            let (source, end) = lineage.source_at(own, after + 1);
            let most = usize::try_from(last.min(end).saturating_sub(after)).unwrap_or(usize::MAX);
            let changes = items.changes(after, most.min(ROUND_CHANGES))?;
            // Packing vectors takes too long for the runtime's threads.
            let writes = changes
                .iter()
                .flat_map(|(at, it)| translation.writes(*at, it));
            let writes: Vec<_> = writes.collect();
            Ok((source, lineage.sources_left(own, after), changes, writes))
        };
        let (source, left, changes, writes) = self.links.read(read).await?;
        let (_, first) = changes
            .first()
            .filter(|(position, _)| *position == after + 1)?;
        let oldest_millis = first.millis;
        let last = changes.last()?.0;
        let board = self.links.readers.board();
        board.set_oldest(self.reader.shard(), self.table, Some(oldest_millis));

        let tables = self.links.tables.borrow().clone();
        let table = tables.get(&self.table)?;
        if table.state != TableState::Available {
            return None;
        }
        // A late page of an ancestor's backfill must not overwrite the changes of a new source.
        for source in left {
            let ends = table
                .shard_ids()
                .map(|(shard, _)| self.send(source, shard, Vec::new(), after));
            if join_all(ends).await.contains(&None) {
                return None;
            }
        }
        let bytes: usize = changes.iter().map(|(_, change)| size(change)).sum();
        let each = bytes / changes.len();
        self.change_bytes.store(each as u64, Ordering::Relaxed);
        let mut by_shard: BTreeMap<ShardId, Vec<IndexWrite>> = BTreeMap::new();
        for write in writes {
            let (shard, _) = table.shard_of(write.key.hash())?;
            by_shard.entry(shard).or_default().push(write);
        }
        let sends = by_shard
            .into_iter()
            .map(|(shard, writes)| self.send(source, shard, writes, last));
        if join_all(sends).await.contains(&None) {
            return None;
        }
        self.sent.send_replace(last);
        *self.waiting_since.lock() = None;
        board.set_sent(self.reader.shard(), self.table, last);
        Some(oldest_millis)
    }

    async fn send(
        &self,
        source: u32,
        shard: ShardId,
        writes: Vec<IndexWrite>,
        last: u64,
    ) -> Option<Cursor> {
        let mut leader = self.leaders.lock().get(&shard).copied();
        let index = Upkeep::Index {
            source,
            writes,
            last,
        };
        let response = self.links.send(shard, index, &mut leader).await?;
        self.leaders
            .lock()
            .extend(leader.map(|leader| (shard, leader)));
        match response {
            Response::Cursor(cursor) => Some(*cursor),
            _ => None,
        }
    }

    /// Returns when it is time for a comparison: regularly, and after a shard on either side was
    /// recovered, which may have lost writes. Returns these shards. This leader has compared
    /// `known` before.
    async fn until_comparison(&self, known: &[ShardId]) -> Vec<ShardId> {
        let interval = self.links.tuning.index_comparison_millis;
        let mut news = self.links.readers.board().subscribe(self.reader.shard());
        news.mark_changed();
        loop {
            sleep(COMPARISON_PATIENCE.min(Duration::from_millis(interval))).await;
            let now = self.links.clock.now().wall_millis;
            let age = self
                .state()
                .map(|(feed, _)| now.abs_diff(feed.compared_millis));
            wait_for_news(&mut news, age.map(|age| interval.saturating_sub(age))).await;
            let own = self.reader.shard();
            let tables = self.links.tables.borrow().clone();
            let both = [own.table, self.table].map(|id| tables.get(&id));
            let shards = both.into_iter().flatten().flat_map(|it| it.shard_ids());
            let counts = |&(id, shard): &(ShardId, &Shard)| {
                shard.is_recovered() && (id == own || id.table == self.table)
            };
            let recovered: Vec<_> = shards.filter(counts).map(|(id, _)| id).collect();
            let now = self.links.clock.now().wall_millis;
            // Its comparison would only keep those of the node's other indexes waiting.
            if !self.is_available() {
                news.mark_changed();
            } else if let Some((feed, _)) = self.state().filter(|(feed, _)| feed.fault.is_none())
                && (now.abs_diff(feed.compared_millis) >= interval
                    || recovered != known && !self.was_compared(&recovered).await)
            {
                return recovered;
            }
        }
    }

    /// Whether any leader has recorded a comparison after these recoveries.
    async fn was_compared(&self, recovered: &[ShardId]) -> bool {
        let reader = self.reader.clone();
        let table = self.table;
        let read = move || reader.items()?.compared_after(table);
        let recorded = self.links.read(read).await;
        recorded.is_some_and(|recorded| recorded == recovered)
    }

    /// Tells later leaders about a comparison. If that fails, the next one compares again.
    async fn record_comparison(&self, recovered: &[ShardId]) {
        if !recovered.is_empty() {
            let table = self.table;
            let recovered = recovered.to_vec();
            let compared = Upkeep::ComparedAfter { table, recovered };
            self.links.try_propose(self.reader.shard(), compared).await;
        }
    }

    /// Compares the index table with the shard's items, at one position of the change log.
    async fn compare(&self) -> Option<()> {
        let (mut expected, found) = self.sums().await?;
        let compared = async {
            loop {
                let slice = self.links.scheduler.background(Priority::Normal).await;
                let bytes = slice.bytes(STEP_BYTES);
                let add = move || Ok((expected.add(bytes)?, expected));
                let goes_on;
                (goes_on, expected) = self.links.read(add).await?;
                if !goes_on {
                    break;
                }
            }
            let shard = self.reader.shard();
            let table = self.table;
            let is_equal = expected.sum.0 == found;
            if !is_equal {
                tracing::error!(%shard, %table, "an index differs from its table, and is built again");
            }
            self.links
                .propose(shard, Upkeep::Compared { table, is_equal })
                .await;
            Some(())
        };
        self.while_sending(compared).await
    }

    /// Brings the index table to the shard's present position. Returns the shard's items there, and
    /// the sum of the index's entries. `None` if another leader has sent later changes.
    async fn sums(&self) -> Option<(IndexSum, u128)> {
        let reader = self.reader.clone();
        let table = self.table;
        let items = self
            .links
            .read(move || reader.items()?.index_sum(table))
            .await?;
        let deadline = Instant::now() + COMPARISON_PATIENCE;
        while self.sent() < items.position {
            (Instant::now() < deadline).then_some(())?;
            timeout(ROUND_PATIENCE, self.round(items.position))
                .await
                .ok()??;
        }
        let tables = self.links.tables.borrow().clone();
        let own = self.reader.shard();
        // The entries from before a recovery are counted under the sources of the earlier shards,
        // and of the children that these may have had.
        let earlier = tables.get(&own.table)?.shard(own.number)?.given_up.iter();
        let earlier = earlier.flat_map(|&it| split::children(it).into_iter().flatten().chain([it]));
        let mut sources: BTreeMap<_, _> = earlier.map(|it| (split::source(it), 0)).collect_tree();
        let own = split::source(own.number);
        let mut sum = 0_u128;
        sources.insert(own, items.position);
        for (source, last) in sources {
            let shards = tables.get(&table)?.shard_ids();
            let cursors = shards.map(|(shard, _)| self.send(source, shard, Vec::new(), last));
            for cursor in timeout_at(deadline, join_all(cursors)).await.ok()? {
                let cursor = cursor.filter(|it| source != own || it.position == last)?;
                sum = sum.wrapping_add(cursor.sum);
            }
        }
        Some((items, sum))
    }
}

/// The size of a change's key and images, in bytes.
fn size(change: &Change) -> usize {
    let images = change.old.iter().chain(&change.new);
    change.key.bytes() + images.map(bytes::Bytes::len).sum::<usize>()
}

impl Drop for Feeder<'_> {
    fn drop(&mut self) {
        let board = self.links.readers.board();
        board.forget_feed(self.reader.shard(), self.table);
    }
}
