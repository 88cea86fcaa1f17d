//! What leaders do in the background for indexes, streams and expiry.
//!
//! | file | a leader |
//! |---|---|
//! | `feed` | sends its changes to an index table, fills a new one, and compares it with the items |
//! | `settle` | records what the index tables have confirmed, and trims the change log. A follower does that if its own space is short |
//! | `roll` | closes the shards of a stream by age |
//! | `expiry` | searches for expired items, and deletes them as fast as the change log's readers allow |
//!
//! They reach shards, disks and other nodes through `links`. `inspection` notices a task that has stopped.
//!
//! These tasks only read the applied state and send [commands](model::Upkeep). The shards decide
//! what a command does, and every command may be repeated or late. So a task can end at any moment,
//! and does no harm on a node that no longer leads.
//!
//! An idle shard's tasks sleep until their next trim, roll, expiry or comparison, or until they are woken:
//!
//! | event | wakes |
//! |---|---|
//! | a replica comes, goes, or applies entries or a snapshot. A new leader applies an entry too | its tasks |
//! | a table's record changes | the tasks of its shards |
//! | the share of each change log falls | those of the logs that exceed it |
//! | the wall clock is set, a shortage of space begins or ends, or a shard is recovered | all |
//! | a minute has passed | all, a few at a time, so that a missed event could only delay work |

mod census;
mod expiry;
mod feed;
mod inspection;
mod links;
mod roll;
mod settle;

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use environment::{Duties, join_all};
use futures::FutureExt;
use model::{Shard, ShardId, TableId};
use shard::{Configured, ReadHandle};
use tokio::time::Instant;
use watchdog::tasks::{restarting, surviving};

use self::census::Census;
use self::expiry::Searches;
use self::feed::Feeder;
pub(crate) use self::links::{Limits as FeedLimits, Links};
use crate::stalls::Check;
use crate::tables::Tables;

/// What `status` calls these tasks.
pub(crate) const TASK: &str = "indexes, streams and TTL";
/// How often the node looks at the replicas that have changed. It also looks when a table has
/// changed, so that a new index gets its first writes at once.
const TICK: Duration = Duration::from_millis(200);
/// How often it begins to look at all replicas, and at how many in one tick.
const SWEEP: (Duration, usize) = (Duration::from_mins(1), 64);
/// The wall clock was set if it has moved by this much more or less than the timers.
const JUMP_MILLIS: u64 = 500;

/// A task of a led shard, with all that it depends on.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Duty {
    Changes { version: u64, fed: Vec<TableId> },
    Expiry { attribute: String },
    Roll { stream: u64, age_millis: u64 },
}

/// What the task of a [`Duty`] begins with.
enum Work<'a> {
    Changes(&'a Configured),
    Expiry(&'a str),
    Roll(u64, u64),
}

/// Starts, wakes and ends the tasks of the shards.
struct Dispatcher {
    links: Arc<Links>,
    tables: Tables,
    led: BTreeMap<ShardId, Duties<Duty>>,
    searches: Arc<Searches>,
    census: Census,
    /// The replicas whose change logs exceed their share.
    limited: Duties<ShardId>,
    /// The replicas that the present sweep has yet to look at, and when it began.
    sweep: (BTreeSet<ShardId>, Instant),
    /// A reading of the wall clock, and its time.
    clock: (u64, Instant),
    space_was_short: bool,
}

/// Runs until it is dropped.
pub(crate) async fn run(links: Arc<Links>) -> Infallible {
    if let Some(hooks) = &links.tuning.hooks {
        // The hooks outlive the node, and must not keep its store open.
        let weak = Arc::downgrade(&links);
        let last_write = move |shard| Some(weak.upgrade()?.readers.get(shard)?.last_lsn().0);
        hooks.add_node(links.node, Box::new(last_write));
    }
    let board = Arc::clone(links.readers.board());
    board.stalls.attach(&links);
    // After a panic, idle shards need their tasks again.
    for shard in links.readers.all() {
        board.note_change(shard);
    }
    let mut tables = links.tables.clone();
    let mut dispatcher = Dispatcher {
        tables: Tables::default(),
        led: BTreeMap::new(),
        searches: Arc::default(),
        census: Census::default(),
        limited: Duties::new(TASK),
        sweep: (BTreeSet::new(), Instant::now()),
        clock: (links.clock.now().wall_millis, Instant::now()),
        space_was_short: false,
        links,
    };
    loop {
        tokio::select! {
            biased;
            Ok(()) = tables.changed() => {}
            () = tokio::time::sleep(TICK) => {}
        }
        dispatcher.tick();
        board.stalls.step(Check::Upkeep);
    }
}

impl Dispatcher {
    /// The test of a panic finds this function by its symbol.
    #[inline(never)]
    fn tick(&mut self) {
        let mut shards = self.links.readers.board().take_changed();
        self.follow_tables(&mut shards);
        self.continue_sweep(&mut shards);
        self.follow_clock_and_space();
        for shard in shards {
            self.look_at(shard);
        }
        if let Some(large) = self.census.share_space(&self.links) {
            let large = large.into_iter().map(|shard| (shard, ()));
            self.limited.set(large, |&shard, ()| {
                let links = Arc::clone(&self.links);
                restarting(TASK, move || {
                    settle::limit_as_follower(Arc::clone(&links), shard)
                })
            });
        }
        self.census.report_troubles(&self.links, &self.tables);
    }

    /// Adds the led shards of the tables whose records have changed.
    fn follow_tables(&mut self, shards: &mut BTreeSet<ShardId>) {
        let before = std::mem::replace(&mut self.tables, self.links.tables.borrow().clone());
        if Arc::ptr_eq(&before, &self.tables) {
            return;
        }
        let gone = before
            .iter()
            .filter(|(id, _)| !self.tables.contains_key(id));
        let changed = (self.tables.iter())
            .filter(|(id, table)| before.get(id).is_none_or(|old| !Arc::ptr_eq(old, table)));
        let mut has_recovery = false;
        for (id, table) in changed.chain(gone) {
            let led = self
                .led
                .range(ShardId::new(id.0, 0)..=ShardId::new(id.0, u32::MAX));
            shards.extend(led.map(|(shard, _)| *shard));
            if table.features.expiry.is_some() {
                // The census counts followers too.
                shards.extend(table.shards.iter().map(|it| ShardId::new(id.0, it.number)));
            }
            has_recovery |= table.shards.iter().any(Shard::is_recovered);
        }
        // The shards of another table may feed this one.
        if has_recovery {
            self.links.readers.board().wake_all();
        }
    }

    fn continue_sweep(&mut self, shards: &mut BTreeSet<ShardId>) {
        let (left, begun) = &mut self.sweep;
        if left.is_empty() && begun.elapsed() >= SWEEP.0 {
            (*left, *begun) = (self.links.readers.all(), Instant::now());
            let now_millis = self.links.clock.now().monotonic_millis;
            self.links
                .readers
                .board()
                .stream_reads
                .forget_old(now_millis);
        }
        shards.extend(std::iter::from_fn(|| left.pop_first()).take(SWEEP.1));
    }

    fn follow_clock_and_space(&mut self) {
        let (board, now) = (
            self.links.readers.board(),
            self.links.clock.now().wall_millis,
        );
        let expected = self.clock.0 + self.clock.1.elapsed().as_millis() as u64;
        let is_short = board.space_is_short.load(Ordering::Relaxed);
        if now.abs_diff(expected) > JUMP_MILLIS || is_short != self.space_was_short {
            (self.clock, self.space_was_short) = ((now, Instant::now()), is_short);
            board.wake_all();
        }
    }

    fn look_at(&mut self, shard: ShardId) {
        let links = &self.links;
        let reader = links.readers.get(shard).filter(|it| it.retired().is_none());
        let configured = reader.as_ref().and_then(ReadHandle::configured);
        self.census
            .count_log(shard, configured.as_ref().map(|it| &it.progress));
        let table = self.tables.get(&shard.table);
        let may_fill = table.is_some_and(|it| it.features.expiry.is_some())
            && configured.as_ref().is_some_and(expiry::has_readers);
        self.census.set_expiring(shard, may_fill);
        let led = reader.filter(|it| !it.sealed() && links.readers.is_led_by(shard, links.node));
        let configured = configured.filter(|_| led.is_some());
        self.census
            .note_faults(links, &self.tables, shard, configured.as_ref());
        links.readers.board().wake(shard);
        let Some(reader) = led else {
            if self.led.remove(&shard).is_some() {
                // The next look frees the channel that the ending tasks still hold.
                links.readers.board().note_change(shard);
            }
            return;
        };
        let roll = configured.as_ref().and_then(|it| {
            let stream = it.schema.features.stream()?;
            let (stream, age_millis) = (stream.id, stream.shard_age_millis?);
            Some((
                Duty::Roll { stream, age_millis },
                Work::Roll(stream, age_millis),
            ))
        });
        let changes = configured.as_ref().map(|it| {
            let fed = it.fed_indexes().map(|feed| feed.table).collect();
            let version = it.schema.features.version;
            (Duty::Changes { version, fed }, Work::Changes(it))
        });
        let expiry = table.and_then(|it| it.features.expiry.as_ref()).map(|it| {
            let attribute = it.clone();
            (Duty::Expiry { attribute }, Work::Expiry(it))
        });
        let duties = self.led.entry(shard).or_insert_with(|| Duties::new(TASK));
        duties.set(changes.into_iter().chain(expiry).chain(roll), |_, work| {
            let (links, reader) = (Arc::clone(links), reader.clone());
            let board = Arc::clone(links.readers.board());
            let task = match work {
                Work::Changes(configured) => lead(links, reader, configured.clone()).boxed(),
                Work::Expiry(attribute) => Arc::clone(&self.searches)
                    .run(links, reader, attribute.to_owned())
                    .boxed(),
                Work::Roll(stream, age_millis) => {
                    roll::run(links, reader, stream, age_millis).boxed()
                }
            };
            async move {
                if surviving(TASK, task).await.is_none() {
                    // The next look starts it again, from the shard's present state.
                    board.note_change(shard);
                }
            }
        });
    }
}

async fn lead(links: Arc<Links>, reader: ReadHandle, configured: Configured) -> Infallible {
    let feeders: Vec<_> = (configured.fed_indexes())
        .filter_map(|feed| Feeder::new(&links, &reader, &configured, feed.table))
        .collect();
    let feeding = join_all(feeders.iter().map(Feeder::run));
    tokio::join!(feeding, settle::run(&links, &reader, &feeders)).1
}
