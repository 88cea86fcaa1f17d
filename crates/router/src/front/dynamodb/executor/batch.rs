//! Batches: many items at once, with a result for each.
//!
//! What could not be done, for example because a shard is overloaded, is returned as unprocessed.
//! The program must send it again. If nothing could be done, the request fails, as in DynamoDB.
//! Otherwise a program would repeat it at once and for ever, without learning the reason.
//! An unprocessed write was not applied, so the request also fails if any outcome is unknown.

use std::time::Duration;

use ::dynamodb::batch::{BatchKey, BatchWriteItem, Unprocessed};
use ::dynamodb::cost::Wanted;
use ::dynamodb::partiql::{ItemPlan, Outcome, Statement};
use ::dynamodb::{Error, Exception, index};
use api::Reason;
use environment::join_all;
use items::EncodedItem;
use model::{RequestId, Write, Written};
use tokio::time::Instant;
use xxhash_rust::xxh3::xxh3_64;

use super::{Access, Attempt, Database, Executor, Failure, OpenTable, Part, part_of, written};
use crate::core::database::{ItemRead, ItemWrite, Room};
use crate::front::dynamodb::steps::Tables;

/// What fits into the response to a `BatchGetItem`.
const ROOM: Room = Room {
    bytes: 16 << 20,
    size: |_, item| EncodedItem::from_bytes(item.value.clone()).size(),
    least_round: 16,
};
/// How long the items that were read wait for those of other shards. It outlasts an election.
const READ_TIMEOUT: Duration = Duration::from_secs(5);

/// The result of one part of a batch.
pub(super) enum Fate<T> {
    Done(T),
    /// The response is full, or a test wants it unprocessed.
    Left,
    Failed(Failure),
}

/// A statement that is ready to run.
type Planned<'s> = (&'s Statement, &'s OpenTable, ItemPlan<'s>);

impl Executor<'_> {
    /// Also returns whether a test wants the items in the opposite order.
    pub(crate) async fn get_all(
        self,
        tables: &Tables,
        keys: &[BatchKey<'_>],
    ) -> Result<(Vec<Result<Option<EncodedItem>, Unprocessed>>, bool), Failure> {
        let (mut call, mut wanted) = (self.context.call, Vec::with_capacity(keys.len()));
        for (position, it) in keys.iter().enumerate() {
            wanted.push((position, (tables.get(it.table)?, &it.key, it.consistency)));
        }
        self.admit(wanted.iter().map(|it| part_of(&it.1)))?;
        wanted.retain(|it| self.check_part(it.0).is_ok());
        let mut parts: Vec<_> = keys.iter().map(|_| Fate::Left).collect();
        let reads = wanted
            .iter()
            .map(|&(_, (table, key, consistency))| ItemRead {
                table: table.reference(),
                key,
                consistency,
            });
        let reads: Vec<_> = reads.collect();
        call.deadline = call.deadline.min(Instant::now() + READ_TIMEOUT);
        let results = self.database().get_within(call, &reads, ROOM).await;
        for ((position, read), result) in wanted.into_iter().zip(results) {
            parts[position] = match result {
                Some(Ok(item)) => Fate::Done(self.found(position, read, item)),
                Some(Err(error)) => Fate::Failed(error.into()),
                None => Fate::Left,
            };
        }
        let results = outcome(parts)?;
        let reverses = |it: &Attempt<'_>| it.reverses(results.iter().flatten().flatten().count());
        let is_reversed = self.context.attempt.is_some_and(reverses);
        Ok((results, is_reversed))
    }

    /// Returns the response.
    pub(crate) async fn write_all(
        self,
        tables: &Tables,
        batch: &BatchWriteItem<'_>,
    ) -> Result<Vec<u8>, Failure> {
        let writes = tables.join(batch.writes(|name| tables.schema(name))?)?;
        let writes: Vec<_> = writes.iter().map(|it| (it.0, &it.1)).collect();
        // One invalid write refuses the whole batch.
        for (table, write) in &writes {
            index::check(write, &table.value.features)?;
        }
        let parts = writes.iter();
        self.admit(parts.map(|it| Part::item(&it.0.value, &it.1.key, Access::Write)))?;
        let mut positions: Vec<_> = (0..writes.len()).collect();
        positions.retain(|&it| self.check_part(it).is_ok());
        let mut costs = Vec::new();
        if batch.wanted != Wanted::default() {
            // Nothing is read for the writes that the key's limit would refuse.
            let sent = positions.iter().map(|&it| writes[it].1);
            positions.truncate(Database::affordable(self.context.call, sent));
            let sent: Vec<_> = positions.iter().map(|&it| writes[it]).collect();
            costs.resize_with(writes.len(), Default::default);
            for (&at, cost) in positions
                .iter()
                .zip(self.costs(&sent, batch.wanted, false).await?)
            {
                costs[at] = cost;
            }
        }
        let writes = self.write_parts(&writes, positions, |_| None, batch.sync_id.is_some());
        let parts = match batch.sync_id {
            None => writes.await,
            // A write may wait for a leader or a lock for longer than a promotion takes.
            Some(id) => tokio::select! {
                biased;
                () = self.service.until_sync_id_is_lost(self.context.call, &tables.0, id) => {
                    let message = "the SyncId has lost its table during the request";
                    return Err(api::Error::outcome_unknown(message).into());
                }
                parts = writes => parts,
            },
        };
        let unknown = parts.iter().find_map(|part| match part {
            Fate::Failed(failure) if is_unknown(failure) => Some(failure.clone()),
            _ => None,
        });
        // The response to `sync` has a member for that.
        let tells_doubt = batch.sync_id.is_some() || mutant!(UnknownWriteIsUnprocessed);
        match (outcome(parts), unknown) {
            (results, None) => Ok(batch.response(&results?, &costs, false)),
            (Ok(results), _) if tells_doubt => Ok(batch.response(&results, &costs, true)),
            (_, Some(unknown)) => Err(unknown),
        }
    }

    /// `identity` has the caller's identity for the write at a position, if there is one.
    /// `is_for_sync`: the request's `SyncId` was checked against all its tables.
    pub(super) async fn write_parts(
        self,
        writes: &[(&OpenTable, &Write)],
        positions: Vec<usize>,
        identity: impl Fn(usize) -> Option<RequestId>,
        is_for_sync: bool,
    ) -> Vec<Fate<Option<Written>>> {
        let mut with_old = Vec::new();
        if self.context.attempt.is_some() {
            with_old.extend(writes.iter().map(|it| Attempt::with_old(it.1)));
        }
        let item = |&position: &usize| {
            let (table, write) = writes[position];
            let table = table.reference();
            ItemWrite {
                table: if is_for_sync { table.for_sync() } else { table },
                write: with_old.get(position).unwrap_or(write),
                request: identity(position),
            }
        };
        let sent: Vec<_> = positions.iter().map(item).collect();
        let results = self.database().write_all(self.context.call, &sent).await;
        let mut parts: Vec<_> = writes.iter().map(|_| Fate::Left).collect();
        for (position, mut result) in positions.into_iter().zip(results) {
            let (table, write) = writes[position];
            if let Some(attempt) = self.context.attempt {
                result = attempt.has_written(&table.value, write, result);
            }
            let result = result.map_err(Failure::from);
            let result = result.and_then(|response| written(table, write, response));
            parts[position] = result.map_or_else(Fate::Failed, Fate::Done);
        }
        parts
    }

    /// Runs the statements of a batch.
    pub(crate) async fn run_all<'s>(
        self,
        plans: &'s [Result<Planned<'s>, Error>],
        wanted: Wanted,
    ) -> Result<Vec<Outcome<'s>>, Failure> {
        self.admit(plans.iter().flatten().map(|(it, table, plan)| match plan {
            ItemPlan::Read(lookup) => part_of(&(table, &lookup.key, it.consistency)),
            ItemPlan::Write(write) => Part::item(&table.value, &write.key, Access::Write),
        }))?;
        let body = self.context.http.map_or(0, |it| xxh3_64(it.1));
        let run = |position: usize| async move {
            let (statement, table, plan) = match &plans[position] {
                Ok((statement, table, plan)) => (*statement, *table, plan),
                Err(error) => return Outcome::Refused(error.clone()),
            };
            let part = plans[..position].iter().flatten().count();
            let outcome = async {
                self.check_part(part)?;
                Ok(match plan {
                    ItemPlan::Read(lookup) => {
                        let get = (table, &lookup.key, statement.consistency);
                        let item = self.get_part(self.context.call, part, get);
                        Outcome::Read(statement, lookup, item.await?)
                    }
                    ItemPlan::Write(write) => {
                        let content = [body, position as u64].map(u64::to_le_bytes);
                        let id = self.identify(content.as_flattened())?;
                        let (written, cost) = self.write_part((table, write), wanted, id).await?;
                        Outcome::Written(statement, written, cost.unwrap_or_default())
                    }
                })
            };
            let failed = |it: Failure| Outcome::Failed(statement, it.error);
            outcome.await.unwrap_or_else(failed)
        };
        // The writes beyond the key's limit come last, so that they are refused before they read.
        let writes = plans.iter().flatten().filter_map(|it| match &it.2 {
            ItemPlan::Write(write) if wanted.capacity() => Some(write),
            _ => None,
        });
        let (count, affordable) = (
            writes.clone().count(),
            Database::affordable(self.context.call, writes),
        );
        let at_once = if affordable < count {
            affordable
        } else {
            plans.len()
        };
        let mut outcomes = join_all((0..at_once).map(run)).await;
        for position in at_once..plans.len() {
            outcomes.push(run(position).await);
        }
        Ok(outcomes)
    }
}

/// Whether a write may have been applied, or may still be.
pub(super) fn is_unknown(failure: &Failure) -> bool {
    let reason = failure.cause.as_ref().map(|cause| cause.reason);
    failure.error.exception == Exception::InternalServer
        && !reason.is_some_and(Reason::certainly_not_applied)
}

/// The result of each part, or the error of the whole request.
pub(super) fn outcome<T>(parts: Vec<Fate<T>>) -> Result<Vec<Result<T, Unprocessed>>, Failure> {
    let mut results = Vec::with_capacity(parts.len());
    let (mut unknown, mut failed, mut refused) = (None, None, None);
    for part in parts {
        results.push(match part {
            Fate::Done(value) => Ok(value),
            Fate::Left => Err(Unprocessed),
            Fate::Failed(failure) => {
                match failure.error.exception {
                    _ if is_unknown(&failure) => unknown = unknown.or(Some(failure)),
                    Exception::InternalServer => failed = failed.or(Some(failure)),
                    Exception::Throttling => refused = refused.or(Some(failure)),
                    // Batches have no error for conflicts, and SDKs repeat this one.
                    Exception::TransactionConflict => {
                        let error = Error::new(Exception::Throttling, failure.error.message);
                        refused = refused.or(Some(error.into()));
                    }
                    _ => return Err(failure),
                }
                Err(Unprocessed)
            }
        });
    }
    // The others promise that nothing was written, so an unknown outcome comes first.
    match unknown.or(failed).or(refused) {
        Some(error) if results.iter().all(Result::is_err) => Err(error),
        _ => Ok(results),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn failed(exception: Exception) -> Fate<u8> {
        Fate::Failed(Error::new(exception, "why").into())
    }

    #[test]
    fn a_batch_fails_if_no_part_was_done_or_one_is_invalid() {
        use Exception::{InternalServer, Throttling, TransactionConflict, Validation};
        for (parts, expected) in [
            (vec![failed(Throttling)], Throttling),
            (vec![failed(TransactionConflict)], Throttling),
            (
                vec![failed(Throttling), failed(InternalServer)],
                InternalServer,
            ),
            (vec![Fate::Done(1), failed(Validation)], Validation),
        ] {
            assert_eq!(
                outcome(parts).unwrap_err().error,
                Error::new(expected, "why")
            );
        }
        let parts = vec![failed(InternalServer), Fate::Done(1), Fate::Left];
        let expected = vec![Err(Unprocessed), Ok(1), Err(Unprocessed)];
        assert_eq!(outcome(parts).unwrap(), expected);
    }

    #[test]
    fn an_unknown_outcome_comes_before_a_certain_failure() {
        let parts = [Reason::NoQuorum, Reason::OutcomeUnknown];
        let parts = parts.map(|it| Fate::<u8>::Failed(api::Error::new(it, "why").into()));
        let cause = outcome(parts.into()).unwrap_err().cause;
        assert_eq!(cause.unwrap().reason, Reason::OutcomeUnknown);
    }
}
