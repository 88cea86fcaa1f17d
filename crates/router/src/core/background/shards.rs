//! Sends the requests of background work to a table's shards.

use std::sync::Arc;
use std::time::Duration;

use environment::{Priority, Slice};
use futures::{StreamExt as _, stream};
use model::{Command, Operation, Read, Response, Table, TableId, TableState, Upkeep};
use tokio::time::Instant;

use super::Error;
use crate::core::admin::Admin;
use crate::core::directory::TableEntry;

/// The time limit of one small request.
const TIMEOUT: Duration = Duration::from_secs(5);
/// How many shards are asked at a time.
pub(crate) const AT_ONCE: usize = 32;

/// Whether the table's shards still serve background work.
pub(crate) fn has_shards(table: &Table) -> bool {
    table.state != TableState::Deleting || table.stores_last_writes()
}

/// Waits until the next step of work on a whole table may run.
pub(crate) async fn slice(admin: &Admin) -> Slice {
    let scheduler = &admin.options.environment.scheduler;
    scheduler.background(Priority::Normal).await
}

pub(crate) fn soon() -> Instant {
    Instant::now() + TIMEOUT
}

/// The table as the directory has it now. Replicas move, so long work must not keep a record.
pub(crate) fn current(admin: &Admin, table: TableId) -> Result<Arc<TableEntry>, Error> {
    let entry = admin.directory.snapshot().by_id(table).cloned();
    Ok(entry.ok_or_else(|| admin.missing(table))?)
}

/// Whether the operation carries items, so that an early repeat would make a slow link slower.
fn is_bulk(operation: &Operation) -> bool {
    let has_items = |it: &Upkeep| matches!(it, Upkeep::Load { writes, .. } if !writes.is_empty());
    match operation {
        Operation::Read(read) => matches!(read, Read::Scan { .. } | Read::ChangeLog { .. }),
        Operation::Command(command) => matches!(&**command, Command::Upkeep(it) if has_items(it)),
    }
}

/// A shard that has split fails, and the caller tries again with the shards that are listed then.
pub(crate) async fn send(
    admin: &Admin,
    table: TableId,
    shard: u32,
    operation: Operation,
) -> Result<Response, Error> {
    let entry = current(admin, table)?;
    let response = if is_bulk(&operation) {
        admin.send_bulk(&entry.value, shard, operation).await
    } else {
        admin.send(&entry.value, shard, operation, soon()).await
    };
    response.map_err(|error| {
        Error::Delayed(match error.moved_at() {
            Some(_) => format!("shard {shard} has split, and its children are not listed yet"),
            None => format!("shard {shard} does not answer: {}", error.message),
        })
    })
}

type Responses<'a> = stream::BoxStream<'a, (u32, Result<Response, Error>)>;

pub(crate) fn send_to_all(
    admin: &Admin,
    table: TableId,
    command: impl Fn(&model::Shard) -> Command,
) -> Result<Responses<'_>, Error> {
    let entry = current(admin, table)?;
    let shards = entry.value.shards.iter();
    let operations: Vec<(_, Operation)> =
        shards.map(|it| (it.number, command(it).into())).collect();
    let ask = move |(shard, operation)| async move {
        (shard, send(admin, table, shard, operation).await)
    };
    Ok(stream::iter(operations)
        .map(ask)
        .buffer_unordered(AT_ONCE)
        .boxed())
}
