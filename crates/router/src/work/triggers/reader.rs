//! Reads the next records of one shard for a trigger.
//!
//! Reads are consistent, because a follower may lack the change that a hint has announced, and no
//! second hint would come. Like the feeds of indexes, they wait for no turn.

use std::time::Duration;

use ::triggers::Record;
use futures::FutureExt as _;
use model::Consistency;
use tokio::sync::Notify;

use super::positions::{children, successors_of_lost};
use super::run::Run;
use crate::core::background::shards::soon;
use crate::core::database::image_bytes;

const PAGE_RECORDS: u32 = 1000;
/// A page with this many bytes is worth a read, so the next one follows at once.
const LARGE_BYTES: usize = 256 << 10;
/// Up to this many records and bytes are encoded on the runtime's thread.
const SMALL: (usize, usize) = (32, 16 << 10);
/// The least and the most milliseconds between two reads of a busy shard.
const PAUSE_MILLIS: (u64, u64) = (10, 250);

#[derive(Default)]
pub(super) struct Page {
    /// Those that pass the filters.
    pub(super) records: Vec<Record>,
    pub(super) read_to: u64,
    /// If more records may follow: they are not older than this.
    pub(super) unread_millis: Option<u64>,
    /// The shard has ended, and these follow it.
    pub(super) successors: Option<Vec<u32>>,
    /// Why records before these are missing.
    pub(super) gap: Option<String>,
    /// The time until the next read.
    pub(super) pause: Duration,
}

pub(super) async fn read(run: &Run, shard: u32, after: u64, hint: &Notify) -> Result<Page, String> {
    let _permit = run.reads.acquire().await;
    drop(run.is_full.subscribe().wait_for(|is_full| !is_full).await);
    // This read covers all hints so far.
    hint.notified().now_or_never();
    let mut page = Page {
        read_to: after,
        ..Page::default()
    };
    // The position stays, because a table that ZooKeeper has lost comes back.
    let Some((open, stream)) = run.source() else {
        return Ok(page);
    };
    page.successors = successors_of_lost(&open.value, shard);
    if page.successors.is_some() {
        page.gap = Some(format!(
            "shard {shard} was lost and recovered: records may be missing, or come again"
        ));
        return Ok(page);
    }
    let source = (&open, shard);
    let ask = |after| async move {
        let (database, range) = (&run.database, (after, PAGE_RECORDS));
        let found = database.read_changes(source, stream.id, range, Consistency::Strong, soon());
        match found.await {
            Ok(found) => found.ok_or_else(|| format!("the stream has no shard {shard}")),
            Err(error) => Err(format!("shard {shard} does not answer: {}", error.message)),
        }
    };
    let (mut found, mut has_split) = Box::pin(ask(Some(after))).await?;
    if found.is_trimmed {
        (found, has_split) = Box::pin(ask(None)).await?;
        page.gap = Some(format!(
            "records of shard {shard} left the stream before they were read"
        ));
    }
    page.read_to = found.after.unwrap_or(after).max(after);
    let (count, bytes) = (found.changes.len(), image_bytes(&found));
    if found.is_last {
        page.successors = Some(if has_split {
            children(shard)
        } else {
            Vec::new()
        });
    } else if page.read_to > after {
        let last = found.changes.last();
        page.unread_millis = Some(last.map_or_else(|| run.admin().now_millis(), |it| it.1.millis));
        if page.read_to - after < u64::from(PAGE_RECORDS) && bytes < LARGE_BYTES {
            page.pause = pause(count, open.value.shards.len());
        }
    }
    let encode = || {
        Record::of_changes(
            &run.trigger.settings,
            &open.value,
            &stream,
            shard,
            found.changes,
        )
    };
    let records = if count <= SMALL.0 && bytes <= SMALL.1 {
        encode()
    } else {
        run.admin()
            .options
            .environment
            .scheduler
            .compute(encode)
            .await
    };
    page.records = records.map_err(|error| error.message)?;
    Ok(page)
}

/// Lets records gather, so that reads and batches are large under load. From about a thousand
/// writes a second to the table, each pause is longer than the last one.
fn pause(records: usize, shards: usize) -> Duration {
    let (least, most) = PAUSE_MILLIS;
    Duration::from_millis(most.min(least + (records.saturating_sub(1) * shards) as u64))
}
