//! Fills a table that has the mark `loading`. Its shards don't split meanwhile.
//!
//! Each shard keeps a cursor for each source of writes. It skips what comes twice or late, and the
//! next controller continues from the lowest cursor.

use std::collections::{BTreeMap, BTreeSet};

use futures::{StreamExt as _, TryStreamExt as _, stream};
use model::{Command, IndexWrite, Response, TableId, Upkeep};

use super::Error;
use super::backoff::Backoff;
use super::shards::{self, AT_ONCE};
use crate::admin::Admin;

/// A command is full at this size, in bytes.
const COMMAND_BYTES: usize = 512 << 10;
/// What a write costs besides its key and its item, in bytes. It bounds the writes of a command.
const WRITE_BYTES: usize = 256;
/// How often a command is sent before the load begins again, from its cursors.
const ATTEMPTS: usize = 12;

/// Sends writes to the shards of a table that is loading.
pub(crate) struct Loader<'a> {
    admin: &'a Admin,
    table: TableId,
    /// The cursors that shards have confirmed, by source and shard.
    cursors: BTreeMap<(u32, u32), u64>,
    /// The sources that can be continued. Their cursors advance in shards without writes too.
    continued: BTreeSet<u32>,
}

impl<'a> Loader<'a> {
    /// Fails unless the shards still have the mark. ZooKeeper may have lost that it was cleared.
    pub(crate) async fn new(admin: &'a Admin, table: TableId) -> Result<Self, Error> {
        let mut loader = Self {
            admin,
            table,
            cursors: BTreeMap::new(),
            continued: BTreeSet::new(),
        };
        loader.ask_all(0).await?;
        Ok(loader)
    }

    fn no_writes(&self) -> Result<BTreeMap<u32, Vec<IndexWrite>>, Error> {
        let entry = shards::current(self.admin, self.table)?;
        Ok(entry
            .value
            .shards
            .iter()
            .map(|shard| (shard.number, Vec::new()))
            .collect())
    }

    /// Asks all shards for their cursors of a source.
    async fn ask_all(&mut self, source: u32) -> Result<(), Error> {
        let parts = self
            .no_writes()?
            .into_iter()
            .map(|(shard, writes)| (source, shard, writes, 0));
        self.send_all(parts.collect()).await
    }

    /// Each part has a source, a shard, its writes, and the position that they reach.
    async fn send_all(
        &mut self,
        parts: Vec<(u32, u32, Vec<IndexWrite>, u64)>,
    ) -> Result<(), Error> {
        let sent = stream::iter(parts)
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
        mut rest: Vec<IndexWrite>,
        last: u64,
    ) -> Result<((u32, u32), u64), Error> {
        loop {
            let mut bytes = 0;
            let is_full = |write: &IndexWrite| {
                let is_full = bytes >= COMMAND_BYTES;
                bytes += WRITE_BYTES + write.key.bytes() + write.entry.len();
                is_full
            };
            let count = rest.iter().position(is_full).unwrap_or(rest.len());
            let writes: Vec<_> = rest.drain(..count).collect();
            let reached = writes
                .last()
                .filter(|_| !rest.is_empty())
                .map_or(last, |it| it.position);
            let cursor = self
                .command(
                    shard,
                    Upkeep::Load {
                        source,
                        writes,
                        last: reached,
                    },
                )
                .await?;
            rest.retain(|write| write.position > cursor);
            if rest.is_empty() && cursor >= last {
                return Ok(((source, shard), cursor));
            }
        }
    }

    async fn command(&self, shard: u32, load: Upkeep) -> Result<u64, Error> {
        let operation = model::Operation::from(Command::from(load));
        let (mut backoff, mut attempts) = (Backoff::new(), 1);
        loop {
            match shards::send(self.admin, self.table, shard, operation.clone()).await {
                Ok(Response::Cursor(cursor)) => return Ok(cursor.position),
                Ok(_) => return Err(Error::Delayed(format!("shard {shard} is not loading"))),
                Err(error) if attempts == ATTEMPTS => return Err(error),
                Err(_) => attempts += 1,
            }
            backoff.pause().await;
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
        let (entry, mut parts) = (shards::current(self.admin, self.table)?, Vec::new());
        for (source, writes, last) in batches {
            let mut by_shard = if self.continued.contains(&source) {
                self.no_writes()?
            } else {
                BTreeMap::new()
            };
            for write in writes {
                if let Some((id, _)) = entry.value.shard_of(write.key.hash())
                    && self.cursors.get(&(source, id.number)) < Some(&write.position)
                {
                    by_shard.entry(id.number).or_default().push(write);
                }
            }
            parts.extend(
                by_shard
                    .into_iter()
                    .map(|(shard, writes)| (source, shard, writes, last)),
            );
        }
        self.send_all(parts).await
    }
}
