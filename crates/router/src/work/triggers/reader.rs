//! Reads the next records of one shard for a trigger.
//!
//! Reads are consistent, because a follower may lack the change that a hint has announced, and no
//! second hint would come. Like the feeds of indexes, they wait for no turn.

use std::time::Duration;

use ::triggers::Record;
use futures::FutureExt as _;
use model::{ChangePage, Stream, Table};
use tokio::sync::Notify;
use tokio::time::{Instant, timeout};

use super::budget::Held;
use super::positions::{children, successors_of_lost};
use super::run::Run;
use crate::core::database::image_bytes;

pub(super) const PAGE_RECORDS: u32 = 1000;
/// A page ends once its records have this many bytes.
const PAGE_BYTES: usize = 4 << 20;
/// How often a read looks for memory that other triggers have freed.
const MEMORY_POLL: Duration = Duration::from_millis(500);
const NO_MEMORY: &str = "other triggers hold all memory of its router: repair their functions, or raise --request-memory";
/// A page with this many bytes is worth a read, so the next one follows at once.
const LARGE_BYTES: usize = 256 << 10;
/// Up to this many records and bytes are encoded on the runtime's thread.
const SMALL: (usize, usize) = (32, 16 << 10);
/// The least and the most milliseconds between two reads of a busy shard.
const PAUSE_MILLIS: (u64, u64) = (10, 250);

#[derive(Default)]
pub(super) struct Page<'a> {
    /// Those that pass the filters.
    pub(super) records: Vec<Record>,
    /// Counts them.
    held: Option<Held<'a>>,
    pub(super) read_to: u64,
    /// The shard took so long that a usual read would be repeated.
    pub(super) is_slow: bool,
    /// How many records the next read should ask for.
    pub(super) next_records: u32,
    /// If more records may follow: they are not older than this.
    pub(super) unread_millis: Option<u64>,
    /// The shard has ended, and these follow it.
    pub(super) successors: Option<Vec<u32>>,
    /// Why records before these are missing.
    pub(super) gap: Option<String>,
    /// The time until the next read.
    pub(super) pause: Duration,
}

/// Reads up to `limit` records after a position, as far as they fit into `room` bytes and into the
/// memory of the trigger. If the shard `is_slow`, the read gets more time, and is repeated later.
pub(super) async fn read<'a>(
    run: &'a Run,
    shard: u32,
    (after, limit, room): (u64, u32, usize),
    hint: &Notify,
    is_slow: bool,
) -> Result<Page<'a>, String> {
    let _own = run.reads.admit(is_slow).await;
    wait_for_memory(run).await?;
    let _shared = run.shared.budget.reads.admit(is_slow).await;
    // This read covers all hints so far.
    hint.notified().now_or_never();
    let mut page = Page {
        read_to: after,
        next_records: limit,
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
        let (database, range) = (&run.database, (after, limit));
        let found = database.read_changes(source, stream.id, range, is_slow);
        match found.await {
            Ok(found) => found.ok_or_else(|| format!("the stream has no shard {shard}")),
            Err(error) => Err(format!("shard {shard} does not answer: {}", error.message)),
        }
    };
    let begun = Instant::now();
    let (mut found, mut has_split) = Box::pin(ask(Some(after))).await?;
    if found.is_trimmed {
        (found, has_split) = Box::pin(ask(None)).await?;
        page.gap = Some(format!(
            "records of shard {shard} left the stream before they were read"
        ));
    }
    page.is_slow = begun.elapsed() >= run.admin().options.timing.attempt_timeout;
    let (count, bytes) = (found.changes.len(), image_bytes(&found));
    let (is_last, read_to) = (found.is_last, found.after.unwrap_or(after).max(after));
    let last_millis = found.changes.last().map(|it| it.1.millis);
    let first_millis = found.changes.first().map(|it| it.1.millis);
    if let Some(cut) = page
        .fill(run, (&open.value, &stream, shard), found, room)
        .await?
    {
        page.read_to = (cut - 1).max(after);
        page.unread_millis = first_millis;
        // A page that is mostly thrown away would waste reads.
        page.next_records = limit.min(2 * page.records.len() as u32);
        return Ok(page);
    }
    (page.read_to, page.next_records) = (read_to, PAGE_RECORDS.min(2 * limit));
    if is_last {
        page.successors = Some(if has_split {
            children(shard)
        } else {
            Vec::new()
        });
    } else if read_to > after {
        page.unread_millis = Some(last_millis.unwrap_or_else(|| run.admin().now_millis()));
        if read_to - after < u64::from(limit) && bytes < LARGE_BYTES {
            page.pause = pause(count, open.value.shards.len());
        }
    }
    Ok(page)
}

/// A trigger that holds records gets room when it has delivered them. Any other is held up by the
/// other triggers, which is an error that operators must see.
async fn wait_for_memory(run: &Run) -> Result<(), String> {
    loop {
        let freed = run.memory.freed.notified();
        let is_full = !run.memory.has_room();
        run.is_full
            .send_if_modified(|it| std::mem::replace(it, is_full) != is_full);
        if !is_full {
            return Ok(());
        }
        if run.memory.held() == 0 {
            return Err(NO_MEMORY.to_owned());
        }
        drop(timeout(MEMORY_POLL, freed).await);
    }
}

impl<'a> Page<'a> {
    /// Encodes the changes. Returns the position of the first one for which there is no memory.
    async fn fill(
        &mut self,
        run: &'a Run,
        (table, stream, shard): (&Table, &Stream, u32),
        found: ChangePage,
        room: usize,
    ) -> Result<Option<u64>, String> {
        let is_small = found.changes.len() <= SMALL.0 && image_bytes(&found) <= SMALL.1;
        let encode = || {
            let (held, settings) = (run.memory.take(room.min(PAGE_BYTES)), &run.trigger.settings);
            let changes = (found.changes, held.bytes());
            (
                Record::of_changes(settings, table, stream, shard, changes),
                held,
            )
        };
        let (encoded, mut held) = if is_small {
            encode()
        } else {
            let scheduler = &run.admin().options.environment.scheduler;
            scheduler.compute(encode).await
        };
        let (records, cut) = encoded.map_err(|error| error.message)?;
        held.set(records.iter().map(Record::bytes).sum());
        (self.records, self.held) = (records, Some(held));
        Ok(cut)
    }
}

/// Lets records gather, so that reads and batches are large under load. From about a thousand
/// writes a second to the table, each pause is longer than the last one.
fn pause(records: usize, shards: usize) -> Duration {
    let (least, most) = PAUSE_MILLIS;
    Duration::from_millis(most.min(least + (records.saturating_sub(1) * shards) as u64))
}
