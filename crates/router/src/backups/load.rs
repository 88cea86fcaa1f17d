//! Fills a table that has the mark `loading`, and clears the mark.
//!
//! Each shard keeps a cursor for each source of writes. It skips what comes twice or late, and the
//! next controller continues from the lowest cursor.

use std::collections::{BTreeMap, BTreeSet};

use async_trait::async_trait;
use backup::Target;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use model::{ArchiveId, Command, IndexWrite, Response, TableId, Timestamp, Upkeep};
use tracing::{info, warn};

use super::report::{Reporter, Topic};
use super::{Backoff, Error, record, repository, shards};
use crate::admin::Admin;

/// A command is full at this size, in bytes.
const COMMAND_BYTES: usize = 512 << 10;
/// What a write costs besides its key and its item, in bytes. It bounds the writes of a command.
const WRITE_BYTES: usize = 256;
/// How many shards get writes at a time.
const AT_ONCE: usize = 32;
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
}

#[async_trait]
impl Target for Loader<'_> {
    type Error = Error;

    async fn loaded(&mut self, source: u32) -> Result<u64, Error> {
        self.continued.insert(source);
        self.ask_all(source).await?;
        let cursors = self.cursors.range((source, 0)..=(source, u32::MAX));
        Ok(cursors.map(|(_, cursor)| *cursor).min().unwrap_or_default())
    }

    async fn load(&mut self, source: u32, writes: Vec<IndexWrite>, last: u64) -> Result<(), Error> {
        self.load_all(vec![(source, writes, last)]).await
    }

    async fn load_all(&mut self, batches: Vec<(u32, Vec<IndexWrite>, u64)>) -> Result<(), Error> {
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

/// Restores a table. Returns when it has all items, or has failed for good.
pub(crate) async fn restore(
    admin: &Admin,
    table: TableId,
    archive: ArchiveId,
    copy: u64,
    time: Timestamp,
) {
    let reporter = Reporter::new(admin, table, Topic::Load);
    let mut backoff = Backoff::new();
    while let Err(error) = attempt(admin, table, archive, copy, time).await {
        reporter.trouble(Some(format!("its restore waits: {error}")));
        backoff.pause().await;
    }
}

async fn attempt(
    admin: &Admin,
    table: TableId,
    archive: ArchiveId,
    copy: u64,
    time: Timestamp,
) -> Result<(), Error> {
    let folder = repository(admin)?.folder(archive);
    let _permit = admin.backups.loads.acquire().await;
    let mut loader = Loader::new(admin, table).await?;
    match backup::replay(&folder, copy, time, &mut loader).await {
        Ok(()) => {
            info!(%table, %archive, "a restore has loaded all items");
            finish(admin, table).await
        }
        Err(Error::Archive(damage)) if damage.is_damage() => {
            warn!(%table, %damage, "a restore has failed");
            // The store may be read-only, or the archive deleted.
            if folder.manifest(copy).await.is_ok() {
                drop(folder.suspect(copy, &damage).await);
            }
            fail(admin, table, &damage.to_string()).await
        }
        Err(error) => Err(error),
    }
}

/// Clears the mark. The table serves once its global indexes are built.
pub(crate) async fn finish(admin: &Admin, table: TableId) -> Result<(), Error> {
    record::edit(admin, table, |backups| backups.loading = None).await
}

/// Records why a table will never serve.
pub(crate) async fn fail(admin: &Admin, table: TableId, reason: &str) -> Result<(), Error> {
    record::edit(admin, table, |backups| {
        if let Some(loading) = &mut backups.loading {
            loading.failure = Some(reason.to_owned());
        }
    })
    .await
}
