//! Fills a table that has the mark `loading`. Its shards don't split meanwhile.
//!
//! Each shard keeps a cursor for each source of writes. It skips what comes twice or late, and the
//! next router continues from the lowest cursor. So a shard must get the commands of a source
//! in the order of their positions. Only inside a command are the writes sorted by key.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use environment::{Slice, give_way};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use model::{
    CollectTree as _, Command, HashRange, IndexWrite, KeyHash, Response, Table, TableId, Upkeep,
};
use tokio::time::sleep;

use crate::core::admin::Admin;
use crate::core::background::Error;
use crate::core::background::shards::{self, AT_ONCE};
use crate::core::backoff::DEFAULT_BACKOFF;

/// A command is full at this size, in bytes, while no clients are active.
const COMMAND_BYTES: usize = 512 << 10;
/// What a write costs besides its key and its item, in bytes. It bounds the writes of a command.
const WRITE_BYTES: usize = 256;
/// How often a command is sent before the load begins again, from its cursors.
const ATTEMPTS: usize = 12;
/// The most parts of a table that load at a time. Each keeps two files in memory.
const MOST_PARTS: usize = 16;

/// A source, a shard, its writes, and the position that they reach.
type Delivery = (u32, u32, VecDeque<IndexWrite>, u64);

/// Sends writes to the shards of a table that is loading.
pub(crate) struct Loader<'a> {
    admin: &'a Admin,
    table: TableId,
    /// It loads only the shards in this range.
    hashes: HashRange,
    /// The cursors that shards have confirmed, by source and shard.
    cursors: BTreeMap<(u32, u32), u64>,
    /// The sources that can be continued. Their cursors advance in shards without writes too.
    continued: BTreeSet<u32>,
}

impl<'a> Loader<'a> {
    /// Fails unless the shards still have the mark. ZooKeeper may have lost that it was cleared.
    pub(crate) async fn new(admin: &'a Admin, table: TableId) -> Result<Self, Error> {
        let mut loader = Self::of(admin, table, HashRange::ALL);
        loader.ask_all(0).await?;
        Ok(loader)
    }

    fn of(admin: &'a Admin, table: TableId, hashes: HashRange) -> Self {
        Self {
            admin,
            table,
            hashes,
            cursors: BTreeMap::new(),
            continued: BTreeSet::new(),
        }
    }

    /// Loaders for runs of shards, each with its lowest hash: enough to keep the table's nodes busy.
    pub(crate) fn divide(&self, most: usize) -> Result<Vec<(u64, Self)>, Error> {
        let entry = shards::current(self.admin, self.table)?;
        let shards = &entry.value.shards;
        let nodes: BTreeSet<&_> = shards.iter().flat_map(|it| &it.nodes).collect_tree();
        let count = most.min(nodes.len() + 1).clamp(1, MOST_PARTS);
        let runs = shards.chunks(shards.len().div_ceil(count).max(1));
        let parts = runs.filter_map(|run| {
            let (first, last) = (run.first()?.range.first, run.last()?.range.last);
            Some((
                first,
                Self::of(self.admin, self.table, HashRange { first, last }),
            ))
        });
        Ok(parts.collect())
    }

    fn no_writes(&self, table: &Table) -> BTreeMap<u32, VecDeque<IndexWrite>> {
        let shards = table.shards.iter();
        let own = shards.filter(|it| self.hashes.contains(KeyHash(it.range.first)));
        own.map(|it| (it.number, VecDeque::new())).collect_tree()
    }

    /// Asks all shards for their cursors of a source.
    async fn ask_all(&mut self, source: u32) -> Result<(), Error> {
        let entry = shards::current(self.admin, self.table)?;
        let shards = self.no_writes(&entry.value).into_iter();
        let empty = shards.map(|(shard, writes)| (source, shard, writes, 0));
        self.send_all(empty.collect()).await
    }

    async fn send_all(&mut self, deliveries: Vec<Delivery>) -> Result<(), Error> {
        let sent = stream::iter(deliveries)
            .map(|(source, shard, writes, last)| self.send(source, shard, writes, last));
        let cursors: Vec<_> = sent.buffer_unordered(AT_ONCE).try_collect().await?;
        self.cursors.extend(cursors);
        Ok(())
    }

    /// Sends writes to one shard, one command after the other. Returns an entry of `cursors`.
    async fn send(
        &self,
        source: u32,
        shard: u32,
        mut rest: VecDeque<IndexWrite>,
        last: u64,
    ) -> Result<((u32, u32), u64), Error> {
        let scheduler = &self.admin.options.environment.scheduler;
        loop {
            let ((writes, reached), slice) = if rest.is_empty() {
                ((Vec::new(), last), None)
            } else {
                let slice = shards::slice(self.admin).await;
                let next = || next_command(&mut rest, last, slice.bytes(COMMAND_BYTES));
                (scheduler.compute(next).await, Some(slice))
            };
            let load = Upkeep::Load {
                source,
                writes,
                last: reached,
            };
            let cursor = self.command(shard, load, slice).await?;
            rest.drain(..rest.partition_point(|write| write.position <= cursor));
            if rest.is_empty() && cursor >= last {
                return Ok(((source, shard), cursor));
            }
        }
    }

    async fn command(
        &self,
        shard: u32,
        load: Upkeep,
        mut slice: Option<Slice>,
    ) -> Result<u64, Error> {
        let operation = model::Operation::from(Command::from(load));
        let mut backoff = DEFAULT_BACKOFF;
        let mut attempts = 1;
        loop {
            match shards::send(self.admin, self.table, shard, operation.clone()).await {
                Ok(Response::Cursor(cursor)) => return Ok(cursor.position),
                Ok(_) => return Err(Error::Delayed(format!("shard {shard} is not loading"))),
                Err(error) if attempts == ATTEMPTS => return Err(error),
                Err(_) => attempts += 1,
            }
            drop(slice.take());
            sleep(backoff.take()).await;
        }
    }

    /// The position up to which all shards have the writes of a source.
    pub(crate) async fn resume(&mut self, source: u32) -> Result<u64, Error> {
        self.continued.insert(source);
        self.ask_all(source).await?;
        let cursors = self.cursors.range((source, 0)..=(source, u32::MAX));
        Ok(cursors.map(|(_, cursor)| *cursor).min().unwrap_or_default())
    }

    /// Each batch has a source, its writes, and the position that they reach. They share no key.
    pub(crate) async fn write(
        &mut self,
        batches: Vec<(u32, Vec<IndexWrite>, u64)>,
    ) -> Result<(), Error> {
        let entry = shards::current(self.admin, self.table)?;
        let scheduler = &self.admin.options.environment.scheduler;
        let deliveries = scheduler
            .compute(|| self.by_shard(&entry.value, batches))
            .await;
        self.send_all(deliveries).await
    }

    fn by_shard(&self, table: &Table, batches: Vec<(u32, Vec<IndexWrite>, u64)>) -> Vec<Delivery> {
        let mut deliveries = Vec::new();
        for (source, writes, last) in batches {
            let mut by_shard = if self.continued.contains(&source) {
                self.no_writes(table)
            } else {
                BTreeMap::new()
            };
            for write in writes {
                give_way();
                let hash = write.key.hash();
                if self.hashes.contains(hash)
                    && let Some((id, _)) = table.shard_of(hash)
                    && self.cursors.get(&(source, id.number)) < Some(&write.position)
                {
                    by_shard.entry(id.number).or_default().push_back(write);
                }
            }
            let by_shard = by_shard.into_iter();
            deliveries.extend(by_shard.map(|(shard, writes)| (source, shard, writes, last)));
        }
        deliveries
    }
}

/// Takes the writes of the next command. Returns them with the position that they reach.
fn next_command(
    rest: &mut VecDeque<IndexWrite>,
    last: u64,
    most_bytes: usize,
) -> (Vec<IndexWrite>, u64) {
    if mutant!(LoadSortedAcrossCommands) {
        IndexWrite::sort(rest.make_contiguous());
    }
    let (mut writes, mut bytes, mut reached) = (Vec::new(), 0, last);
    while let Some(write) = rest.pop_front() {
        bytes += WRITE_BYTES + write.key.bytes() + write.entry.len();
        let position = write.position;
        writes.push(write);
        if bytes >= most_bytes && !rest.is_empty() {
            reached = position;
            break;
        }
    }
    IndexWrite::sort(&mut writes);
    (writes, reached)
}

#[cfg(test)]
mod tests {
    use model::Key;

    use super::*;

    #[test]
    fn two_routers_with_commands_of_different_sizes_apply_each_write_once_and_in_order() {
        let write = |position: u64| IndexWrite {
            position,
            key: Key::new((position % 97).to_string().into()).unwrap(),
            entry: vec![1; 1000].into(),
        };
        let all: VecDeque<_> = (1..=2000).map(write).collect();
        let mut routers = [(all.clone(), 32 << 10, 17), (all.clone(), COMMAND_BYTES, 2)];
        let (mut cursor, mut applied) = (0, Vec::new());
        while cursor < 2001 {
            for (rest, bytes, commands) in &mut routers {
                for _ in 0..*commands {
                    let (writes, reached) = next_command(rest, 2001, *bytes);
                    assert!(writes.is_sorted_by_key(|it| it.key.hash().0));
                    applied.extend(writes.into_iter().filter(|it| it.position > cursor));
                    cursor = reached.max(cursor);
                }
            }
        }
        let [applied, all] = [applied, all.into()].map(|mut writes| {
            writes.sort_by_key(|it| it.key.clone());
            writes
        });
        assert!(applied == all, "{} writes", applied.len());
    }

    #[cfg(feature = "mutants")]
    #[test]
    fn the_mutant_is_noticed() {
        assert!(mutants::is_noticed(
            mutants::Mutant("LoadSortedAcrossCommands"),
            two_routers_with_commands_of_different_sizes_apply_each_write_once_and_in_order
        ));
    }
}
