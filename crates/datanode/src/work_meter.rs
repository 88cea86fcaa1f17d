//! Measures the work of this node's replicas over the last seconds, for `top` and for splits by load.
//!
//! | a replica's | is |
//! |---|---|
//! | work | all reads of items that it serves, and all writes that it applies |
//! | keyed work | the part that a split can divide: gets, queries, and the writes that it leads |
//!
//! Scans, searches and reads of streams are never keyed, because backups send the same ones. Nor is
//! background work. A write is keyed only if its caller waits at this replica. So it counts once for
//! its shard, and never while a replica repeats its log after a restart.
//!
//! Each request is counted, because the error of a sample would pass for work beside a hot key.

use std::cmp::Reverse;
use std::collections::HashMap;

use api::internal::{KeyWork, ShardWork, Sums, Work};
use bytes::Bytes;
use locks::Mutex;
use meter::load::{slot_at, window_seconds};
use meter::{Load, Window, sketch};
use model::{Content, Key, KeyHash, NodeId, Read, Response, ShardId};
use raft::Index;
use shard::{ItemWritten, Writer};
use tokio::time::Instant;

use crate::operation::ShardResult;

/// The number of locks, so that threads rarely wait for each other.
const STRIPES: usize = 16;
/// As many as `top` can show.
const REPORTED_KEYS: usize = 100;

/// Keeps each partition key with more than an eighth of a replica's work.
type Sketch = meter::Sketch<KeyHash, 8>;

/// See the [module](self).
pub(crate) struct WorkMeter {
    started: Instant,
    stripes: [Mutex<Stripe>; STRIPES],
}

#[derive(Default)]
struct Stripe {
    replicas: HashMap<ShardId, Box<Window<Slot>>>,
    /// Since the node's start.
    total_work: u64,
}

/// What a replica has done in a slot of time.
#[derive(Default)]
struct Slot {
    all: Load,
    keyed_work: u64,
    keys: Sketch,
    /// What it has written to an index, as the leader.
    entries: Load,
    /// Their partition keys, with names.
    entry_keys: Sketch,
}

impl Slot {
    fn add_keyed(&mut self, key: KeyHash, load: Load) {
        self.all += load;
        self.keyed_work += load.work;
        self.keys.add(key, &[], load, 1);
    }

    fn add_unkeyed(&mut self, load: Load) {
        self.all += load;
        if mutant!(BackgroundCountsAsLoad) {
            self.keyed_work += load.work;
        }
    }

    fn add_write(&mut self, written: &ItemWritten, is_awaited: bool) {
        let load = Load::write(written.bytes);
        match &written.writer {
            _ if !is_awaited && !mutant!(ReplayCountsAsLoad) => self.all += load,
            Writer::Background => self.add_unkeyed(load),
            Writer::Client(key) => self.add_keyed(*key, load),
            Writer::Index(key) => {
                let hash = KeyHash::of(key);
                self.add_keyed(hash, load);
                self.entries += load;
                self.entry_keys.add(hash, key, load, 1);
            }
        }
    }
}

impl Default for WorkMeter {
    fn default() -> Self {
        Self {
            started: Instant::now(),
            stripes: Default::default(),
        }
    }
}

impl WorkMeter {
    /// Counts the answer to a get.
    pub(crate) fn count_get(&self, shard: ShardId, key: &Key, answer: &ShardResult) {
        if let Ok(Response::Item(item)) = answer {
            let load = Load::read(item.as_ref().map_or(0, |it| it.value.len()));
            self.count(shard, |slot| slot.add_keyed(key.hash(), load));
        }
    }

    /// Counts the answer to any read, if it has read items.
    pub(crate) fn count_read(&self, shard: ShardId, read: &Read, answer: &ShardResult) {
        match (read, answer) {
            (Read::Get { key, .. }, _) => self.count_get(shard, key, answer),
            (Read::TransactGet { keys }, Ok(Response::Items(items))) => self.count(shard, |slot| {
                for ((key, _), item) in keys.iter().zip(items) {
                    let bytes = match &item.content {
                        Some(Content::Value(value)) => value.len(),
                        Some(Content::Unchanged) | None => 0,
                    };
                    slot.add_keyed(key.hash(), Load::read(bytes));
                }
            }),
            (_, Ok(Response::Page(page))) => {
                let load = Load::read(page.bytes as usize);
                let partition = read.as_query().and_then(|(_, it)| it.partition.as_ref());
                self.count(shard, |slot| match partition {
                    Some(partition) => slot.add_keyed(KeyHash::of(&partition.key), load),
                    None => slot.add_unkeyed(load),
                });
            }
            (_, Ok(Response::Changes(page))) if !page.changes.is_empty() => {
                self.count_unkeyed(shard, model::codec::encoded_len(page));
            }
            _ => {}
        }
    }

    /// Counts a read of so many bytes that has no partition key.
    pub(crate) fn count_unkeyed(&self, shard: ShardId, bytes: usize) {
        self.count(shard, |slot| slot.add_unkeyed(Load::read(bytes)));
    }

    /// Counts applied writes. `is_awaited` says whether callers wait here for a log entry.
    pub(crate) fn count_writes(
        &self,
        shard: ShardId,
        writes: &[ItemWritten],
        is_awaited: impl Fn(Index) -> bool,
    ) {
        if writes.is_empty() {
            return;
        }
        self.count(shard, |slot| {
            for written in writes {
                slot.add_write(written, is_awaited(written.entry));
            }
        });
    }

    fn count(&self, shard: ShardId, add: impl FnOnce(&mut Slot)) {
        let now = slot_at(self.started.elapsed());
        let place = shard.table.0.wrapping_add(shard.number.into()) as usize % STRIPES;
        let mut stripe = self.stripes[place].lock();
        let replicas = &mut stripe.replicas;
        if replicas.len() == replicas.capacity() && !replicas.contains_key(&shard) {
            replicas.retain(|_, window| has_work(window, now));
        }
        let slot = replicas.entry(shard).or_default().at(now);
        let before = slot.all.work;
        add(slot);
        let added = slot.all.work - before;
        stripe.total_work += added;
    }

    /// The work since the node's start.
    pub(crate) fn total_work(&self) -> u64 {
        self.stripes.iter().map(|it| it.lock().total_work).sum()
    }

    /// The recent work. `leader` names the leader of a shard.
    pub(crate) fn report(
        &self,
        with_keys: bool,
        leader: impl Fn(ShardId) -> Option<NodeId>,
    ) -> Work {
        let age = self.started.elapsed();
        let (now, mut work) = (slot_at(age), Work::default());
        for stripe in &self.stripes {
            let replicas = &mut stripe.lock().replicas;
            replicas.retain(|_, window| has_work(window, now));
            for (&shard, window) in &*replicas {
                work.shards.push(sum_up(shard, window.until(now)));
                if with_keys {
                    work.index_keys
                        .extend(written_keys(shard, window.until(now)));
                }
            }
        }
        work.seconds = window_seconds(age);
        work.shards.sort_by_key(|it| (it.table, it.shard));
        for it in &mut work.shards {
            it.leader = leader(ShardId::new(it.table, it.shard)).map_or(0, |node| node.0);
        }
        let order = |it: &KeyWork| {
            (
                Reverse(it.written.map(|it| it.work)),
                it.table,
                it.key.clone(),
            )
        };
        work.index_keys.sort_by_cached_key(order);
        work.index_keys.truncate(REPORTED_KEYS);
        work
    }
}

fn has_work(window: &Window<Slot>, now: u64) -> bool {
    window.until(now).any(|it| it.all.work > 0)
}

fn sum_up<'a>(shard: ShardId, slots: impl Iterator<Item = &'a Slot>) -> ShardWork {
    let (mut all, mut entries) = (Load::default(), Load::default());
    let mut work = ShardWork {
        table: shard.table.0,
        shard: shard.number,
        ..ShardWork::default()
    };
    for slot in slots {
        all += slot.all;
        entries += slot.entries;
        work.keyed_work += slot.keyed_work;
        // For each slot anew, because a key that is made of the time changes often.
        work.hottest_key_work += slot.keys.most_work();
    }
    work.all = Some(sums(all));
    work.entries = (entries.work > 0).then(|| sums(entries));
    work
}

fn written_keys<'a>(
    shard: ShardId,
    slots: impl Iterator<Item = &'a Slot>,
) -> impl Iterator<Item = KeyWork> {
    sketch::merge(slots.map(|it| &it.entry_keys)).map(move |(_, key, load)| KeyWork {
        table: shard.table.0,
        key: Bytes::copy_from_slice(key),
        written: Some(sums(load)),
    })
}

fn sums(load: Load) -> Sums {
    Sums {
        reads: load.reads,
        writes: load.writes,
        bytes: load.bytes,
        work: load.work,
    }
}

#[cfg(test)]
mod tests;
