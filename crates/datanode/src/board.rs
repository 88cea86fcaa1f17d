//! What the [upkeep tasks](crate::upkeep) and the workers share with the rest of the node.

mod vouchers;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use api::internal::Departure;
use api::v1::{Space, Symptoms};
use coordination::Coordination;
use locks::{Mutex, watch};
use model::{CollectTree as _, Feed, Progress, ShardId, TableId};
use storage::disk::Inodes;
use tokio::sync::Notify;

use self::vouchers::Vouchers;
use crate::damage::Damage;
use crate::erasure::Erasure;
use crate::stalls::Stalls;
use crate::stream_reads::StreamReads;
use crate::work_meter::WorkMeter;

/// Limits a wait, because an item may expire in a million years.
const LONGEST_WAIT: Duration = Duration::from_hours(24);

/// See the [module](self).
#[derive(Default)]
pub(crate) struct Board {
    /// The number of replicas that have changes in their change logs.
    pub(crate) change_logs: AtomicU64,
    /// The size of these changes.
    pub(crate) change_log_bytes: AtomicU64,
    /// The part of the space for change logs that the largest one must leave to the others.
    pub(crate) change_log_claims: AtomicU64,
    /// The same if TTL fills all the change logs that it can fill.
    pub(crate) expiry_claims: AtomicU64,
    /// Whether other nodes contradict this node's wall clock.
    pub(crate) wrong_clock: AtomicBool,
    /// Whether the disk has too little free space for streams to grow.
    pub(crate) space_is_short: AtomicBool,
    /// The bytes by which all streams together may still grow in such a shortage.
    pub(crate) stream_allowance: AtomicU64,
    /// The number of replicas that tables still list on earlier nodes with this node's address.
    pub(crate) unreplaced: AtomicU64,
    /// The shards whose copies for a split have ended with the last process.
    pub(crate) lost_copies: Mutex<Vec<ShardId>>,
    /// The node's latest session with ZooKeeper.
    pub(crate) session: Mutex<Option<Weak<dyn Coordination>>>,
    /// When the node last found that ZooKeeper had lost its record.
    pub(crate) rejoined: Mutex<Option<tokio::time::Instant>>,
    /// What the node tells others about its stop.
    pub(crate) departure: Mutex<Departure>,
    /// Why it waits to stop. Empty if it does not.
    pub(crate) stop_obstacle: Mutex<String>,
    /// What the disk has room for.
    pub(crate) space: Mutex<Space>,
    /// The disk's inodes at the last check, if their number is a limit.
    pub(crate) inodes: Mutex<Option<Inodes>>,
    /// Whether they and the reserved ones are too few for a start.
    pub(crate) lacks_inodes_to_start: AtomicBool,
    /// The stalls that each worker has noticed.
    pub(crate) symptoms_of_workers: Mutex<BTreeMap<usize, Symptoms>>,
    pub(crate) damage: Damage,
    pub(crate) erasure: Arc<Erasure>,
    pub(crate) stalls: Stalls,
    pub(crate) stream_reads: StreamReads,
    pub(crate) vouchers: Vouchers,
    pub(crate) work: WorkMeter,
    /// The number of expired items that this node's leaders have deleted.
    pub(crate) expired_items: AtomicU64,
    /// Since when shards have too many expired items, on the monotonic clock.
    expiry_overdue: Mutex<BTreeMap<ShardId, u64>>,
    changed: Mutex<Changed>,
    /// Wakes the tasks of a shard.
    news: Mutex<BTreeMap<ShardId, watch::Sender<()>>>,
    /// For each shard and index table: the time of the oldest change that is on its way.
    oldest_millis: Mutex<BTreeMap<(ShardId, TableId), u64>>,
    /// For each shard and index table.
    sent: Mutex<BTreeMap<(ShardId, TableId), Sent>>,
    /// Until when shards refuse writes, on the monotonic clock.
    throttled: Mutex<BTreeMap<ShardId, u64>>,
    /// The latest of these times, so that most writes need no lock.
    throttled_until: AtomicU64,
    doubted: Mutex<BTreeSet<ShardId>>,
}

#[derive(Default)]
struct Sent {
    /// The position up to which the index table has confirmed.
    position: u64,
    asked: Arc<Notify>,
}

/// Both are behind one lock, so that writes pay nothing for watchers while there are none.
#[derive(Default)]
struct Changed {
    /// The replicas that may have changed since upkeep last looked.
    shards: BTreeSet<ShardId>,
    watchers: Vec<Weak<Watcher>>,
}

/// Collects the replicas of some tables that may have changed, until it is dropped.
#[derive(Default)]
pub(crate) struct Watcher {
    tables: BTreeSet<TableId>,
    changed: Mutex<BTreeSet<ShardId>>,
    wake: Notify,
}

impl Watcher {
    pub(crate) fn note_change(&self, shard: ShardId) {
        if self.tables.contains(&shard.table) && self.changed.lock().insert(shard) {
            self.wake.notify_one();
        }
    }

    /// Waits until there are some.
    pub(crate) async fn take_changed(&self) -> BTreeSet<ShardId> {
        while self.changed.lock().is_empty() {
            self.wake.notified().await;
        }
        std::mem::take(&mut self.changed.lock())
    }
}

impl Board {
    /// What the node tells others about its health.
    pub(crate) fn symptoms(&self) -> Symptoms {
        let space = *self.space.lock();
        let workers = self.symptoms_of_workers.lock();
        Symptoms {
            space: space.into(),
            stalled: workers.values().any(|it| it.stalled),
            stalls_repeatedly: workers.values().any(|it| it.stalls_repeatedly),
            stalled_leader: workers.values().any(|it| it.stalled_leader),
            stuck: watchdog::is_stuck(),
            lacks_inodes_to_start: self.lacks_inodes_to_start.load(Ordering::Relaxed),
        }
    }

    pub(crate) fn set_departure(&self, departure: Departure, obstacle: &str) {
        *self.departure.lock() = departure;
        obstacle.clone_into(&mut self.stop_obstacle.lock());
    }

    /// A replica has come or gone, or its state has changed.
    pub(crate) fn note_change(&self, shard: ShardId) {
        let mut changed = self.changed.lock();
        changed.shards.insert(shard);
        changed.watchers.retain(|watcher| {
            let alive = watcher.upgrade();
            alive.inspect(|it| it.note_change(shard)).is_some()
        });
    }

    pub(crate) fn take_changed(&self) -> BTreeSet<ShardId> {
        std::mem::take(&mut self.changed.lock().shards)
    }

    pub(crate) fn watch(&self, tables: BTreeSet<TableId>) -> Arc<Watcher> {
        let watcher = Arc::new(Watcher {
            tables,
            ..Watcher::default()
        });
        let watchers = &mut self.changed.lock().watchers;
        watchers.retain(|it| it.strong_count() > 0);
        watchers.push(Arc::downgrade(&watcher));
        watcher
    }

    pub(crate) fn wake(&self, shard: ShardId) {
        let mut news = self.news.lock();
        if news
            .get(&shard)
            .is_some_and(|tasks| tasks.send(()).is_err())
        {
            news.remove(&shard);
        }
    }

    pub(crate) fn wake_all(&self) {
        self.news.lock().retain(|_, tasks| tasks.send(()).is_ok());
    }

    /// A task subscribes before it reads the state, so that it misses no later change.
    pub(crate) fn subscribe(&self, shard: ShardId) -> watch::Receiver<()> {
        self.news.lock().entry(shard).or_default().subscribe()
    }

    /// `None`: the index table has all changes of the shard.
    pub(crate) fn set_oldest(&self, shard: ShardId, index: TableId, millis: Option<u64>) {
        let mut oldest = self.oldest_millis.lock();
        match millis {
            Some(millis) => oldest.insert((shard, index), millis),
            None => oldest.remove(&(shard, index)),
        };
    }

    pub(crate) fn set_sent(&self, shard: ShardId, index: TableId, position: u64) {
        self.sent.lock().entry((shard, index)).or_default().position = position;
    }

    /// The position up to which an index table has the shard's changes.
    pub(crate) fn confirmed(&self, shard: ShardId, feed: &Feed) -> u64 {
        let sent = self.sent.lock();
        let position = sent.get(&(shard, feed.table)).map_or(0, |it| it.position);
        position.max(feed.settled)
    }

    /// Is notified when a reader finds that the index table lacks changes of the shard.
    pub(crate) fn asked(&self, shard: ShardId, index: TableId) -> Arc<Notify> {
        Arc::clone(&self.sent.lock().entry((shard, index)).or_default().asked)
    }

    /// This node no longer feeds the index table.
    pub(crate) fn forget_feed(&self, shard: ShardId, index: TableId) {
        self.set_oldest(shard, index, None);
        self.sent.lock().remove(&(shard, index));
    }

    /// Adds what index tables have confirmed since the shard's log last recorded it. The reader may
    /// wait for the rest, so the feeders stop gathering.
    pub(crate) fn add_sent(&self, shard: ShardId, progress: &mut Progress) {
        let sent = self.sent.lock();
        for feed in &mut progress.feeds {
            if let Some(sent) = sent.get(&(shard, feed.table)) {
                feed.settled = feed.settled.max(sent.position.min(progress.last));
                if feed.needs(progress.last) {
                    sent.asked.notify_one();
                }
            }
        }
    }

    /// The index table with the oldest change on its way, and its age in milliseconds.
    pub(crate) fn most_behind(&self, wall_millis: u64) -> Option<(TableId, u64)> {
        let oldest = self.oldest_millis.lock();
        let ((_, index), millis) = oldest.iter().min_by_key(|(_, millis)| **millis)?;
        Some((*index, wall_millis.saturating_sub(*millis)))
    }

    /// An earlier time stays, until it is removed by `None`.
    pub(crate) fn set_expiry_overdue(&self, shard: ShardId, since_millis: Option<u64>) {
        let mut overdue = self.expiry_overdue.lock();
        if let Some(millis) = since_millis {
            overdue.entry(shard).or_insert(millis);
        } else {
            overdue.remove(&shard);
        }
    }

    /// The longest time for which a shard has had too many expired items.
    pub(crate) fn expiry_overdue(&self, now_millis: u64) -> Duration {
        let since = self.expiry_overdue.lock().values().min().copied();
        Duration::from_millis(since.map_or(0, |it| now_millis.saturating_sub(it)))
    }

    pub(crate) fn throttle(&self, shard: ShardId, now_millis: u64, millis: u64) {
        let mut throttled = self.throttled.lock();
        throttled.retain(|_, until| *until > now_millis);
        throttled.insert(shard, now_millis + millis);
        self.throttled_until
            .fetch_max(now_millis + millis, Ordering::Relaxed);
    }

    /// Whether the shard refuses writes, because an index can't keep up.
    pub(crate) fn is_throttled(&self, shard: ShardId, now_millis: u64) -> bool {
        now_millis < self.throttled_until.load(Ordering::Relaxed)
            && (self.throttled.lock().get(&shard)).is_some_and(|until| now_millis < *until)
    }

    pub(crate) fn set_doubted(&self, shard: ShardId, is_doubted: bool) {
        let mut doubted = self.doubted.lock();
        if is_doubted {
            doubted.insert(shard);
        } else {
            doubted.remove(&shard);
        }
    }

    /// The tables whose features the controller should compare with those of the shards.
    pub(crate) fn doubted(&self) -> BTreeSet<TableId> {
        self.doubted
            .lock()
            .iter()
            .map(|shard| shard.table)
            .collect_tree()
    }
}

/// Waits until a shard's tasks are woken, or were since the last wait, but at most for `millis`.
pub(crate) async fn wait_for_news(news: &mut watch::Receiver<()>, millis: Option<u64>) {
    let most = millis.map_or(LONGEST_WAIT, Duration::from_millis);
    // The board keeps a sender as long as it has receivers.
    drop(tokio::time::timeout(most.min(LONGEST_WAIT), news.changed()).await);
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;
    use tokio::time::Instant;

    use super::*;

    #[test]
    fn a_reader_of_the_progress_wakes_only_the_feeders_that_are_behind() {
        let (board, shard, table) = (Board::default(), ShardId::new(1, 0), TableId(2));
        let feed = Feed {
            table,
            settled: 0,
            backfill: model::Backfill::Logged(0),
            compared_millis: 0,
            fault: None,
        };
        let mut progress = Progress {
            last: 5,
            feeds: vec![feed],
            ..Progress::default()
        };
        for (sent, is_woken) in [(4, true), (5, false)] {
            board.set_sent(shard, table, sent);
            board.add_sent(shard, &mut progress);
            assert_eq!(progress.feeds[0].settled, sent);
            let woken = board.asked(shard, table).notified().now_or_never();
            assert_eq!(woken.is_some(), is_woken);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_task_misses_no_news_from_before_its_wait_and_gets_none_of_other_shards() {
        let (board, own, other) = (Board::default(), ShardId::new(1, 0), ShardId::new(1, 1));
        let mut news = board.subscribe(own);
        for (woken, seconds) in [(own, 0), (other, 9), (own, 0)] {
            board.wake(woken);
            let begun = Instant::now();
            wait_for_news(&mut news, Some(9_000)).await;
            assert_eq!(begun.elapsed().as_secs(), seconds);
        }
    }
}
