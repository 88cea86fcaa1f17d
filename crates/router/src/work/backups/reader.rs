//! Reads a table's items by a consistent scan. It goes by hash, so shards may split meanwhile.

use std::sync::Arc;

use bytes::Bytes;
use environment::join_all;
use futures::TryFutureExt as _;
use model::{
    Consistency, HashRange, Key, KeyHash, Operation, Page, Read, Response, Scan, Select, TableId,
    limits,
};
use tokio::sync::OwnedSemaphorePermit;

use super::BackupAdmin;
use crate::core::admin::Admin;
use crate::core::background::{Error, shards};
use crate::core::data_nodes::unexpected_response;

/// What an item needs in memory besides its own bytes.
const ITEM_BYTES: usize = 64;
/// A range should fill a piece by this share, so that few ranges overflow.
const FILL: f64 = 0.7;
/// Fewer partitions don't tell how many bytes the next hashes have.
const LEAST_PARTITIONS: usize = 4;

/// A page begins at this hash, or after this key.
pub(crate) type Start = (u64, Option<Key>);

/// Reads a table's items in pieces.
#[derive(Clone)]
pub(crate) struct Reader {
    /// `None` at the end of the table.
    next: Option<Start>,
    items: u64,
    /// About so many hashes fit into a piece, if that is known.
    span: Option<u64>,
}

/// The items for one file.
pub(crate) struct Piece {
    pub(crate) items: Vec<Bytes>,
    /// The number of the items up to its end.
    pub(crate) number: u64,
    pub(crate) bytes: u64,
    memory: usize,
    partitions: usize,
    _permit: Permit,
}

/// The pieces that were read together share one.
type Permit = Option<Arc<OwnedSemaphorePermit>>;

async fn permit(admin: &BackupAdmin) -> Permit {
    let permit = Arc::clone(&admin.backups.copies).acquire_owned().await;
    permit.ok().map(Arc::new)
}

impl Reader {
    pub(crate) fn new() -> Self {
        Self::from_hash(0)
    }

    fn from_hash(hash: u64) -> Self {
        Self {
            next: Some((hash, None)),
            items: 0,
            span: None,
        }
    }

    pub(crate) fn is_done(&self) -> bool {
        self.next.is_none()
    }

    fn hash(&self) -> u64 {
        self.next.as_ref().map_or(u64::MAX, |it| it.0)
    }

    pub(crate) async fn read(
        self,
        admin: &BackupAdmin,
        table: TableId,
    ) -> Result<(Piece, Self), Error> {
        self.read_to(u64::MAX, permit(admin).await, admin, table)
            .await
    }

    /// Reads the next ranges of hashes at the same time, each for one piece. Pieces must be in order,
    /// so those after a range that overflows are dropped.
    pub(crate) async fn read_several(
        mut self,
        admin: &BackupAdmin,
        table: TableId,
    ) -> Result<(Vec<Piece>, Self), Error> {
        let (timing, permit) = (&admin.options.timing.backups, permit(admin).await);
        let (first, span) = (self.hash(), self.span.unwrap_or(u64::MAX));
        let (mut reads, mut next) = (Vec::new(), Some(self.clone()));
        while let Some(reader) = next.filter(|_| reads.len() < timing.files_at_once) {
            let last = reader.hash().saturating_add(span);
            reads.push(
                reader
                    .read_to(last, permit.clone(), admin, table)
                    .map_ok(move |it| (it, last)),
            );
            next = last.checked_add(1).map(Self::from_hash);
        }
        let (mut pieces, mut is_uneven) = (Vec::new(), false);
        for read in join_all(reads).await {
            let ((mut piece, rest), last) = read?;
            self.items += piece.items.len() as u64;
            (piece.number, self.next) = (self.items, rest.next);
            pieces.push(piece);
            if self.hash() <= last && !mutant!(CopySkipsOverflow) {
                is_uneven = self.span.is_some();
                break;
            }
        }
        let memory: usize = pieces.iter().map(|it| it.memory).sum();
        let span = self.hash().saturating_sub(first) as f64 * FILL * timing.file_bytes as f64
            / memory as f64;
        is_uneven |= pieces.iter().map(|it| it.partitions).sum::<usize>() < LEAST_PARTITIONS;
        self.span = (!is_uneven).then_some(span as u64);
        Ok((pieces, self))
    }

    /// Reads until the piece is full, or up to the hash `last`.
    async fn read_to(
        mut self,
        last: u64,
        permit: Permit,
        admin: &BackupAdmin,
        table: TableId,
    ) -> Result<(Piece, Self), Error> {
        let (mut partitions, mut previous) = (0, None);
        let file_bytes = admin.options.timing.backups.file_bytes;
        let (mut items, mut bytes, mut memory) = (Vec::new(), 0, 0);
        while memory < file_bytes
            && let Some(start) = self.next.take_if(|it| it.0 <= last)
        {
            let (page, next) = read_page(admin, table, start, last).await?;
            self.next = next;
            bytes += u64::from(page.bytes);
            for (key, item) in page.items {
                memory += ITEM_BYTES + key.bytes() + item.value.len();
                items.push(item.value);
                partitions += usize::from(previous.as_ref() != Some(&key.partition));
                previous = Some(key.partition);
            }
        }
        self.items += items.len() as u64;
        Ok((
            Piece {
                items,
                number: self.items,
                bytes,
                memory,
                partitions,
                _permit: permit,
            },
            self,
        ))
    }
}

/// Reads one page, at most up to the hash `last`. Also returns where the next one begins.
pub(crate) async fn read_page(
    admin: &Admin,
    table: TableId,
    (hash, after): Start,
    last: u64,
) -> Result<(Page, Option<Start>), Error> {
    let file_bytes = admin.options.timing.backups.file_bytes;
    let slice = shards::slice(admin).await;
    let page_bytes = slice.bytes(file_bytes.min(limits::MAX_PAGE_BYTES));
    let entry = shards::current(admin, table)?;
    let Some((_, shard)) = entry.value.shard_of(KeyHash(hash)) else {
        return Err(unexpected_response("search for a shard").into());
    };
    let last = last.min(shard.range.last);
    let scan = Box::new(Scan {
        hashes: HashRange { first: hash, last },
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
    let next = match page.last_key.clone() {
        Some(key) => Some((key.hash().0, Some(key))),
        None => last.checked_add(1).map(|hash| (hash, None)),
    };
    Ok((page, next))
}
