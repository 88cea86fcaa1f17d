//! Copies a table's items to an archive, by a consistent scan of one shard after the other.

use std::time::Duration;

use backup::Folder;
use futures::{StreamExt as _, stream};
use tokio::time::{Instant, sleep};

use crate::admin::Admin;
use crate::background::reader::{Piece, Reader};
use crate::background::reporter::Reporter;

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

/// Writes all files of a new copy. It repeats each step until it succeeds, and reports why it waits.
pub(super) async fn copy(admin: &Admin, folder: &Folder, reporter: &Reporter<'_>) -> Copied {
    let id = rand::random();
    let read = |(reader, began): (Reader, Instant)| async move {
        if reader.is_done() {
            return None;
        }
        // While the router is busy, the copy rests for as long as its last file took.
        if admin.data_nodes.pool.operations() >= BUSY_OPERATIONS {
            sleep(began.elapsed().min(LONGEST_REST)).await;
        }
        let began = Instant::now();
        let (piece, reader) = reporter
            .retry(|| reader.clone().read(admin, folder.id.table))
            .await;
        Some((piece, (reader, began)))
    };
    let write = |piece: Piece| async move {
        if piece.items.is_empty() {
            return None;
        }
        let write = || folder.write_items(id, piece.number, piece.items.clone());
        let written = (reporter.retry(write).await, piece.bytes);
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
