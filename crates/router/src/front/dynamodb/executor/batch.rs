//! Batches: many items at once, with a result for each.
//!
//! What could not be done, for example because a shard is overloaded, is returned as unprocessed.
//! The program must send it again. If nothing could be done, the request fails, as in DynamoDB.
//! Otherwise a program would repeat it at once and for ever, without learning the reason.

use ::dynamodb::batch::{BatchKey, BatchWriteItem, Unprocessed};
use ::dynamodb::cost::Wanted;
use ::dynamodb::partiql::{ItemPlan, Outcome, Statement};
use ::dynamodb::{Error, Exception, index};
use api::Reason;
use items::EncodedItem;
use model::limits::MAX_ITEM_BYTES;
use model::{Write, Written};
use xxhash_rust::xxh3::xxh3_64;

use super::{Access, Attempt, Executor, Failure, OpenTable, Part, part_of, written};
use crate::core::access::limits::Use;
use crate::core::database::{ItemRead, ItemWrite};
use crate::front::dynamodb::steps::Tables;
use crate::front::dynamodb::stream::some_at_a_time;

/// The size of the items at which the response to a `BatchGetItem` is full, in bytes.
const MAX_RESPONSE_BYTES: usize = 16 << 20;
/// So many reads of one request run at once, even if their items may find no room.
const CONCURRENT_READS: usize = 16;

/// The result of one part of a batch.
enum Fate<T> {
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
        let (call, mut wanted) = (self.context.call, Vec::with_capacity(keys.len()));
        for (position, it) in keys.iter().enumerate() {
            wanted.push((position, (tables.get(it.table)?, &it.key, it.consistency)));
        }
        self.admit(wanted.iter().map(|it| part_of(&it.1)))?;
        wanted.retain(|it| self.check_part(it.0).is_ok());
        let mut parts: Vec<_> = keys.iter().map(|_| Fate::Left).collect();
        let has_limit = (call.caller.visit()).is_some_and(|it| it.bucket(Use::Read).is_some());
        let (mut rest, mut used) = (&wanted[..], 0);
        while !rest.is_empty() && used < MAX_RESPONSE_BYTES {
            // A key with a limit pays after each round, so long rounds would take it far into debt.
            let room = if has_limit {
                0
            } else {
                MAX_RESPONSE_BYTES - used
            };
            let length = (room / MAX_ITEM_BYTES).max(CONCURRENT_READS);
            let round;
            (round, rest) = rest.split_at(length.min(rest.len()));
            let mut reads = Vec::with_capacity(round.len());
            for &(_, (table, key, consistency)) in round {
                let table = table.reference();
                reads.push(ItemRead {
                    table,
                    key,
                    consistency,
                });
            }
            let results = self.database().get_all(call, &reads).await;
            for (&(position, read), result) in round.iter().zip(results) {
                let item = result.map(|item| self.found(position, read, item));
                used += item.iter().flatten().map(EncodedItem::size).sum::<usize>();
                match item {
                    Ok(_) if used > MAX_RESPONSE_BYTES => {}
                    Ok(item) => parts[position] = Fate::Done(item),
                    Err(error) => parts[position] = Fate::Failed(error.into()),
                }
            }
        }
        let results = outcome(parts)?;
        Ok((results, self.context.attempt.is_some_and(Attempt::reverses)))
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
        let costs = self.costs(&writes, batch.wanted, false).await;
        let writes = self.write_parts(&writes);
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
        match (outcome(parts), unknown) {
            (Ok(results), unknown) => Ok(batch.response(&results, &costs, unknown.is_some())),
            // The refusal of one write must not hide from `sync` that another one may still arrive.
            (Err(_), Some(unknown)) if batch.sync_id.is_some() => Err(unknown),
            (Err(failure), _) => Err(failure),
        }
    }

    async fn write_parts(self, writes: &[(&OpenTable, &Write)]) -> Vec<Fate<Option<Written>>> {
        let mut with_old = Vec::new();
        if self.context.attempt.is_some() {
            with_old.extend(writes.iter().map(|it| Attempt::with_old(it.1)));
        }
        let mut positions: Vec<_> = (0..writes.len()).collect();
        positions.retain(|&it| self.check_part(it).is_ok());
        let item = |&position: &usize| ItemWrite {
            table: writes[position].0.reference(),
            write: with_old.get(position).unwrap_or(writes[position].1),
            request: None,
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
                        let item = self.get_part(part, (table, &lookup.key, statement.consistency));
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
        Ok(some_at_a_time((0..plans.len()).map(run)).await)
    }
}

/// Whether a write may have been applied, or may still be.
fn is_unknown(failure: &Failure) -> bool {
    let reason = failure.cause.as_ref().map(|cause| cause.reason);
    failure.error.exception == Exception::InternalServer
        && !reason.is_some_and(Reason::certainly_not_applied)
}

/// The result of each part, or the error of the whole request.
fn outcome<T>(parts: Vec<Fate<T>>) -> Result<Vec<Result<T, Unprocessed>>, Failure> {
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
