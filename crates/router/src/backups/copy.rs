//! Copies a table's items to an archive, by a consistent scan of one shard after the other.

use std::sync::Arc;
use std::time::Duration;

use backup::Folder;
use bytes::Bytes;
use futures::{StreamExt as _, stream};
use model::{
    Consistency, HashRange, Key, KeyHash, Operation, Read, Response, Scan, Select, TableId, limits,
};
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::{Instant, sleep};

use super::report::Reporter;
use super::{Backoff, Error, shards};
use crate::admin::Admin;
use crate::data_nodes::unexpected_response;

/// What an item needs in memory besides its own bytes.
const ITEM_BYTES: usize = 64;
/// A router with so many operations under way is busy.
const BUSY_OPERATIONS: usize = 8;
const LONGEST_REST: Duration = Duration::from_secs(1);

/// The files of a copy that lacks only its manifest.
pub(super) struct Copied {
    pub(super) id: u64,
    pub(super) files: Vec<String>,
    pub(super) items: u64,
    pub(super) bytes: u64,
}

/// Reads a table's items in pieces.
#[derive(Clone)]
pub(crate) struct Reader {
    /// The next page begins at this hash, or after this key. `None` at the end of the table.
    next: Option<(u64, Option<Key>)>,
    items: u64,
}

/// The items for one file.
pub(crate) struct Piece {
    pub(crate) items: Vec<Bytes>,
    /// The number of the items up to its end.
    number: u64,
    pub(crate) bytes: u64,
    _permit: Option<OwnedSemaphorePermit>,
}

/// Writes all files of a new copy. It repeats each step until it succeeds, and reports why it waits.
pub(super) async fn copy(admin: &Admin, folder: &Folder, reporter: &Reporter<'_>) -> Copied {
    let id = rand::random();
    let read = |(reader, began): (Reader, Instant)| async move {
        reader.next.as_ref()?;
        // While the router is busy, the copy rests for as long as its last file took.
        if admin.data_nodes.pool.operations() >= BUSY_OPERATIONS {
            sleep(began.elapsed().min(LONGEST_REST)).await;
        }
        let began = Instant::now();
        let (piece, reader) = retry(reporter, || reader.clone().read(admin, folder.id.table)).await;
        Some((piece, (reader, began)))
    };
    let write = |piece: Piece| async move {
        if piece.items.is_empty() {
            return None;
        }
        let write = || async {
            Ok(folder
                .write_items(id, piece.number, piece.items.clone())
                .await?)
        };
        let written = (retry(reporter, write).await, piece.bytes);
        drop(piece);
        Some(written)
    };
    let mut written = stream::unfold((Reader::new(), Instant::now()), read)
        .map(write)
        .buffered(2)
        .boxed();
    let mut copied = Copied {
        id,
        files: Vec::new(),
        items: 0,
        bytes: 0,
    };
    while let Some(file) = written.next().await {
        if let Some((name, bytes)) = file {
            copied.files.push(name.to_string());
            copied.items = name.number;
            copied.bytes += bytes;
        }
    }
    copied
}

async fn retry<T, F: Future<Output = Result<T, Error>>>(
    reporter: &Reporter<'_>,
    attempt: impl Fn() -> F,
) -> T {
    let mut backoff = Backoff::new();
    loop {
        let result = attempt().await;
        reporter.trouble(result.as_ref().err().map(ToString::to_string));
        if let Ok(done) = result {
            return done;
        }
        backoff.pause().await;
    }
}

impl Reader {
    pub(crate) fn new() -> Self {
        Self {
            next: Some((0, None)),
            items: 0,
        }
    }

    pub(crate) fn is_done(&self) -> bool {
        self.next.is_none()
    }

    pub(crate) async fn read(
        mut self,
        admin: &Admin,
        table: TableId,
    ) -> Result<(Piece, Self), Error> {
        let permit = Arc::clone(&admin.backups.copies).acquire_owned().await.ok();
        let file_bytes = admin.options.timing.backups.file_bytes;
        let (mut items, mut bytes, mut memory) = (Vec::new(), 0, 0);
        while memory < file_bytes
            && let Some((hash, after)) = self.next.take()
        {
            let entry = shards::current(admin, table)?;
            let Some((_, shard)) = entry.value.shard_of(KeyHash(hash)) else {
                return Err(unexpected_response("search for a shard").into());
            };
            let scan = Box::new(Scan {
                hashes: HashRange {
                    first: hash,
                    last: shard.range.last,
                },
                partition: None,
                backward: false,
                after,
                limit: (file_bytes / ITEM_BYTES).clamp(1, 8192) as u32,
                max_bytes: file_bytes.min(limits::MAX_PAGE_BYTES) as u32,
                filter: None,
                select: Select::All,
            });
            let read = Operation::Read(Read::Scan {
                scan,
                consistency: Consistency::Strong,
            });
            let Response::Page(page) = shards::send(admin, table, shard.number, read).await? else {
                return Err(unexpected_response("scan").into());
            };
            self.next = match page.last_key {
                Some(key) => Some((key.hash().0, Some(key))),
                None => shard.range.last.checked_add(1).map(|hash| (hash, None)),
            };
            bytes += u64::from(page.bytes);
            for (key, item) in page.items {
                memory += ITEM_BYTES + key.bytes() + item.value.len();
                items.push(item.value);
            }
        }
        self.items += items.len() as u64;
        Ok((
            Piece {
                items,
                number: self.items,
                bytes,
                _permit: permit,
            },
            self,
        ))
    }
}
