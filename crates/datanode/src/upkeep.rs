//! What leaders do in the background for indexes, streams and expiry.
//!
//! | file | a leader |
//! |---|---|
//! | `feed` | sends its changes to an index table, fills a new one, and compares it with the items |
//! | `settle` | records what the index tables have confirmed, and trims the change log |
//! | `expiry` | searches for expired items |
//!
//! These tasks only read the applied state and send [commands](model::Upkeep). The shards decide
//! what a command does, and every command may be repeated or late. So a task can end at any moment,
//! and does no harm on a node that no longer leads.

pub(crate) mod board;
mod expiry;
mod feed;
mod links;
mod settle;

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use environment::Duties;
use futures::future::join_all;
use model::{IndexFault, ShardId};
use shard::{Configured, ReadHandle};
use tokio::task::JoinSet;

use self::feed::Feeder;
pub(crate) use self::links::{Links, TableMap, Tables};

/// How often the node checks which shards it leads. It also checks when a table has changed, so
/// that a new index gets its first writes at once.
const TICK: Duration = Duration::from_millis(200);

/// Runs until it is dropped.
pub(crate) async fn run(links: Arc<Links>) -> Infallible {
    let mut tasks = JoinSet::new();
    tasks.spawn(expiry::run(Arc::clone(&links)));
    let mut duties = Duties::default();
    let mut tables = links.tables.clone();
    loop {
        tokio::select! {
            biased;
            Ok(()) = tables.changed() => {}
            () = tokio::time::sleep(TICK) => {}
        }
        let led = links.readers.led_by(links.node);
        let configured = led.iter().filter_map(|reader| {
            let configured = reader.configured().filter(|_| !reader.sealed())?;
            Some((reader.shard(), (reader, configured)))
        });
        let configured: BTreeMap<_, _> = configured.collect();
        report(&links, configured.iter().map(|(id, (_, it))| (*id, it)));
        let wanted = configured.into_iter().map(|(shard, (reader, it))| {
            let fed: Vec<_> = it.fed_indexes().map(|feed| feed.table).collect();
            ((shard, it.schema.features.version, fed), (reader, it))
        });
        duties.set(wanted, |_, (reader, it)| {
            lead(Arc::clone(&links), reader.clone(), it)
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

/// Tells the controller and operators about the shards that this node leads.
fn report<'a>(links: &Links, shards: impl Iterator<Item = (ShardId, &'a Configured)> + Clone) {
    let (board, now) = (links.readers.board(), links.clock.now().wall_millis);
    let tables = links.tables.borrow().clone();
    // ZooKeeper has lost a version, or an index must be built again.
    let doubted = shards.clone().filter(|(shard, configured)| {
        let recorded = tables.get(&shard.table).map(|table| table.features.version);
        recorded.is_some_and(|version| version < configured.schema.features.version)
            || configured.index_feeds().any(|feed| feed.fault.is_some())
    });
    board.set_doubted(doubted.map(|(shard, _)| shard.table).collect());

    let is_abandoned = |feed: &model::Feed| feed.fault == Some(IndexFault::Abandoned);
    let abandoned = shards
        .clone()
        .find(|(_, it)| it.index_feeds().any(is_abandoned));
    let abandoned = abandoned.and_then(|(shard, _)| tables.get(&shard.table));
    let abandoned = abandoned.map(|table| {
        let name = &table.name;
        format!(
            "an index of table {name} was too far behind: it gets no writes until it is built again"
        )
    });
    links
        .readers
        .set_trouble("abandoned indexes", abandoned.unwrap_or_default());

    let has_log = |it: &Configured| it.progress.trimmed < it.progress.last;
    let logs = links
        .readers
        .all()
        .into_iter()
        .filter_map(|it| it.configured().filter(|_| it.retired().is_none()));
    let (count, bytes) = (logs.filter(has_log)).fold((0, 0), |(count, bytes), it| {
        (count + 1, bytes + it.progress.bytes)
    });
    board.change_logs.store(count, Ordering::Relaxed);
    board.change_log_bytes.store(bytes, Ordering::Relaxed);

    let retention = links.tuning.stream_millis;
    let mut cut = shards.filter(|(_, it)| it.progress.cut_millis > now.saturating_sub(retention));
    let cut = cut.next().and_then(|(shard, _)| tables.get(&shard.table));
    let cut = cut.map(|table| {
        let name = &table.name;
        let why = if board.space_is_short.load(Ordering::Relaxed) {
            "the disk is nearly full"
        } else {
            "raise --change-log-space, unless the disk was nearly full"
        };
        format!("the stream of table {name} keeps less than 24 hours: {why}")
    });
    links
        .readers
        .set_trouble("streams", cut.unwrap_or_default());

    let late = board.most_behind(now);
    let late = late.filter(|(_, lag)| *lag > links.tuning.index_lag_millis);
    let late = late.and_then(|(table, lag)| Some((&tables.get(&table)?.name, lag / 1000)));
    let late = late.map(|(name, seconds)| {
        format!("an index is {seconds} s behind its table: see describe-table {name}")
    });
    links
        .readers
        .set_trouble("indexes", late.unwrap_or_default());
}
