//! The requests that backups send to a table's shards.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use backup::Origin;
use futures::{StreamExt as _, stream};
use model::{
    Bounds, Closed, Command, Level, Operation, Response, RoundId, Rounds, TableId, Timestamp,
    Upkeep,
};
use parking_lot::Mutex;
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
pub(super) struct Answers {
    round: RoundId,
    /// The time that the shards were asked to close.
    time: Timestamp,
    /// One for each shard that has noted the round.
    pub(super) rounds: Vec<Rounds>,
    /// By the numbers of the shards that log the archive.
    pub(super) bounds: BTreeMap<u32, Bounds>,
    /// Why a shard is missing among them.
    pub(super) lack: Option<String>,
}

/// Names the rounds of this process.
pub(super) struct RoundIds(Mutex<RoundId>);

impl RoundIds {
    pub(super) fn new() -> Self {
        Self(Mutex::new(RoundId {
            number: 0,
            writer: rand::random(),
        }))
    }

    pub(super) fn is_own(&self, round: RoundId) -> bool {
        self.0.lock().writer == round.writer
    }

    fn next(&self, now_millis: u64) -> RoundId {
        let mut last = self.0.lock();
        last.number = now_millis.max(last.number + 1);
        *last
    }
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
    let round = admin.backups.round_ids.next(admin.now_millis());
    let close = |shard: &model::Shard| {
        Command::from(if notes_rounds(admin, shard) {
            Upkeep::CloseRound {
                archive,
                time,
                round,
            }
        } else {
            Upkeep::Close { archive, time }
        })
    };
    let mut responses = send_to_all(admin, table, close)?;
    let mut answers = Answers {
        round,
        time,
        rounds: Vec::new(),
        bounds: BTreeMap::new(),
        lack: None,
    };
    while let Some((shard, response)) = responses.next().await {
        let (closed, rounds) = match response {
            Ok(Response::Closed(closed)) => (closed, None),
            Ok(Response::RoundClosed(closed, rounds)) => (closed, Some(rounds)),
            Ok(_) => return Err(unexpected_response("close").into()),
            Err(error) => {
                answers.lack = Some(error.to_string());
                continue;
            }
        };
        match *closed {
            Closed::Logging(bounds) => {
                answers.bounds.insert(shard, bounds);
                answers.rounds.extend(rounds);
            }
            Closed::Broken(breakage) => return Err(Error::Broken(breakage.to_string())),
            Closed::NotYet => {
                answers.lack = Some(format!("shard {shard} does not log changes yet"));
            }
        }
    }
    Ok(answers)
}

/// Whether all nodes of a shard know [`Upkeep::CloseRound`], also those that are down.
pub(super) fn notes_rounds(admin: &Admin, shard: &model::Shard) -> bool {
    let snapshot = admin.directory.snapshot();
    let mut members = shard
        .holders()
        .into_iter()
        .filter_map(|it| snapshot.members.get(&it));
    members.all(|it| it.level >= Level::LASTING_CLOSE)
}

/// Makes all shards refuse clients for good.
pub(super) async fn seal(admin: &Admin, table: TableId) -> Result<(), Error> {
    let responses: Vec<_> = send_to_all(admin, table, |_| Command::Seal)?
        .collect()
        .await;
    responses
        .into_iter()
        .try_for_each(|(_, response)| response.map(drop))
}

type Responses<'a> = stream::BoxStream<'a, (u32, Result<Response, Error>)>;

fn send_to_all(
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

impl Answers {
    pub(super) fn has_all_rounds(&self) -> bool {
        self.lack.is_none() && self.rounds.len() == self.bounds.len()
    }

    /// What the files of this round say about it.
    pub(super) fn origin(&self) -> Option<Origin> {
        let (first, others) = self.rounds.split_first()?;
        let mut follows = first.clone();
        for other in others {
            follows.merge(other);
        }
        Some(Origin {
            round: self.round,
            follows,
            has_all_shards: self.has_all_rounds(),
        })
    }

    /// Says so if a shard has not closed the time, because that is far ahead of its clock.
    pub(super) fn refusal(&self) -> Option<String> {
        let (shard, _) = self.bounds.iter().find(|(_, it)| it.closed < self.time)?;
        Some(format!(
            "the clock of shard {shard} is over a minute behind that of this router: set the clocks"
        ))
    }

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
