//! Reads a table's items by a consistent scan. It goes by hash, so shards may split meanwhile.

use std::sync::Arc;

use bytes::Bytes;
use model::{
    Consistency, HashRange, Key, KeyHash, Operation, Read, Response, Scan, Select, TableId, limits,
};
use tokio::sync::OwnedSemaphorePermit;

use super::{Error, shards};
use crate::core::admin::Admin;
use crate::core::data_nodes::unexpected_response;

/// What an item needs in memory besides its own bytes.
const ITEM_BYTES: usize = 64;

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
    pub(crate) number: u64,
    pub(crate) bytes: u64,
    _permit: Option<OwnedSemaphorePermit>,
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
        let permit = Arc::clone(&admin.shared.copies).acquire_owned().await.ok();
        let file_bytes = admin.options.timing.backups.file_bytes;
        let (mut items, mut bytes, mut memory) = (Vec::new(), 0, 0);
        while memory < file_bytes
            && let Some((hash, after)) = self.next.take()
        {
            let slice = shards::slice(admin).await;
            let page_bytes = slice.bytes(file_bytes.min(limits::MAX_PAGE_BYTES));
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
                limit: (page_bytes / ITEM_BYTES).clamp(1, 8192) as u32,
                max_bytes: page_bytes as u32,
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
