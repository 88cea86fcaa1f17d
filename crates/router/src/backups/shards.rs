//! The requests that backups send to a table's shards.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::{StreamExt as _, stream};
use model::{Bounds, Closed, Command, Operation, Response, TableId, Timestamp, Upkeep};
use tokio::time::Instant;

use super::Error;
use crate::admin::Admin;
use crate::admin::shards::gone;
use crate::data_nodes::unexpected_response;
use crate::directory::TableEntry;

/// The time limit of one request.
const TIMEOUT: Duration = Duration::from_secs(5);
/// How many shards are asked at a time.
pub(super) const AT_ONCE: usize = 32;

/// The answers to a `Close`.
#[derive(Default)]
pub(super) struct Answers {
    /// By the numbers of the shards that log the archive.
    pub(super) bounds: BTreeMap<u32, Bounds>,
    /// Why a shard is missing among them.
    pub(super) lack: Option<String>,
}

pub(crate) fn soon() -> Instant {
    Instant::now() + TIMEOUT
}

/// The table as the directory has it now. Replicas move, so long work must not keep a record.
pub(super) fn current(admin: &Admin, table: TableId) -> Result<Arc<TableEntry>, Error> {
    let entry = admin.directory.snapshot().by_id(table).cloned();
    Ok(entry.ok_or_else(gone)?)
}

pub(super) async fn send(
    admin: &Admin,
    table: TableId,
    shard: u32,
    operation: Operation,
) -> Result<Response, Error> {
    let entry = current(admin, table)?;
    let response = admin.send(&entry.value, shard, operation, soon()).await;
    response.map_err(|error| {
        Error::Delayed(format!("shard {shard} does not answer: {}", error.message))
    })
}

/// Closes all shards at a time. Fails if one of them says that the archive is broken.
pub(super) async fn close(
    admin: &Admin,
    table: TableId,
    archive: u64,
    time: Timestamp,
) -> Result<Answers, Error> {
    let numbers: Vec<_> = current(admin, table)?
        .value
        .shards
        .iter()
        .map(|it| it.number)
        .collect();
    let operation = Operation::from(Command::from(Upkeep::Close { archive, time }));
    let close = |shard| {
        let sent = send(admin, table, shard, operation.clone());
        async move { (shard, sent.await) }
    };
    let mut responses = stream::iter(numbers).map(close).buffer_unordered(AT_ONCE);
    let mut answers = Answers::default();
    while let Some((shard, response)) = responses.next().await {
        match response {
            Ok(Response::Closed(closed)) => match *closed {
                Closed::Logging(bounds) => drop(answers.bounds.insert(shard, bounds)),
                Closed::Broken(breakage) => return Err(Error::Broken(breakage.to_string())),
                Closed::NotYet => {
                    answers.lack = Some(format!("shard {shard} does not log changes yet"));
                }
            },
            Ok(_) => return Err(unexpected_response("close").into()),
            Err(error) => answers.lack = Some(error.to_string()),
        }
    }
    Ok(answers)
}

impl Answers {
    pub(super) fn highest(&self) -> Timestamp {
        self.bounds
            .values()
            .map(|it| it.highest)
            .max()
            .unwrap_or_default()
    }

    /// Why these answers name no time: a shard is missing, or has a timestamp far in the future.
    pub(super) fn objection(&self, now_millis: u64) -> Option<String> {
        let ahead = self.highest().millis().saturating_sub(now_millis);
        let clocks = || {
            format!(
                "a shard's clock is {} s ahead of this router's: set the clocks",
                ahead / 1000
            )
        };
        self.lack
            .clone()
            .or_else(|| (ahead > model::limits::MAX_CLOCK_AHEAD_MILLIS).then(clocks))
    }
}
