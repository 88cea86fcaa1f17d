//! Reads the change logs of a table for a consumer, and lets the shards trim what it has.
//!
//! A log is named by its [source](model::split::source), which outlasts splits. An upper child
//! begins a new source, whose changes follow those of its [`predecessor`].

use futures::{StreamExt as _, stream};
use model::{Change, Command, Operation, Read, Response, TableId, Upkeep, split};

use crate::core::admin::Admin;
use crate::core::background::Error;
use crate::core::background::shards::{self, AT_ONCE};
use crate::core::data_nodes::unexpected_response;

/// The source that has the earlier changes of this source's keys. Its number is lower.
pub(super) fn predecessor(source: u32) -> Option<u32> {
    split::parent(source).map(split::source)
}

/// Some changes of a source with their positions: at least one after `after`, and none after `last`.
pub(super) async fn read(
    admin: &Admin,
    table: TableId,
    source: u32,
    (after, last): (u64, u64),
) -> Result<Vec<(u64, Change)>, Error> {
    let read = Operation::Read(Read::ChangeLog { after, last });
    match send(admin, table, source, read).await? {
        Response::Changes(page) if page.changes.is_empty() => Err(Error::Delayed(format!(
            "the change log of shard {source} was trimmed meanwhile"
        ))),
        Response::Changes(page) => Ok(page.changes),
        _ => Err(unexpected_response("read of a change log").into()),
    }
}

/// Tells sources up to which positions the consumer with this feed has their changes. A failure
/// only delays the trimming, until the next call.
pub(super) async fn settle(
    admin: &Admin,
    table: TableId,
    feed: TableId,
    positions: Vec<(u32, u64)>,
) {
    let settle = |(source, position)| {
        let settle = Upkeep::Settle {
            settled: vec![(feed, position)],
            keep_from_millis: 0,
            max_bytes: u64::MAX,
        };
        send(admin, table, source, Command::from(settle).into())
    };
    let settled = stream::iter(positions).map(settle);
    settled.buffer_unordered(AT_ONCE).count().await;
}

/// A recovered shard gets nothing, because it uses the same positions for other changes.
async fn send(
    admin: &Admin,
    table: TableId,
    source: u32,
    operation: Operation,
) -> Result<Response, Error> {
    let entry = shards::current(admin, table)?;
    let lost = || {
        Error::Delayed(format!(
            "no shard continues the change log of shard {source}"
        ))
    };
    let shard = entry.value.continuing(source).ok_or_else(lost)?;
    shards::send(admin, table, shard.number, operation).await
}
