//! `BatchGetItem` and `BatchWriteItem`: many items at once, with a result for each.
//!
//! What could not be done, for example because a shard is overloaded, is returned as unprocessed.
//! The program must send it again. If nothing could be done, the request fails, as in DynamoDB.
//! Otherwise a program would repeat it at once and for ever, without learning the reason.

use ::dynamodb::access::Right;
use ::dynamodb::batch::{BatchGetItem, BatchWriteItem, Unprocessed};
use ::dynamodb::json::Json;
use ::dynamodb::{Error, Exception, index, tags};
use api::Reason;
use futures::stream::{self, StreamExt as _};
use items::EncodedItem;
use model::limits::MAX_ITEM_BYTES;
use model::{Consistency, Write, Written};

use super::controls::traffic::{self, Access, Attempt};
use super::error::Failure;
use super::item::{found, written};
use super::{Context, Service, Tables, schema_of, with_tables};
use crate::core::access::limits::Use;
use crate::core::database::call::Call;
use crate::core::database::gate::OpenTable;
use crate::core::database::{ItemRead, ItemWrite};

/// The size of the items at which the response to a `BatchGetItem` is full, in bytes.
const MAX_RESPONSE_BYTES: usize = 16 << 20;
/// So many reads of one request run at once, even if their items may find no room.
const CONCURRENT_READS: usize = 16;

/// The result of one part of a batch.
enum Part<T> {
    Done(T),
    /// The response is full, or a test wants it unprocessed.
    Left,
    Failed(Failure),
}

impl Service {
    pub(super) async fn batch_get(
        &self,
        request: &Json<'_>,
        context: &Context<'_>,
    ) -> Result<Vec<u8>, Failure> {
        let call = context.call;
        let batch = BatchGetItem::parse(request)?;
        let tables = self.tables(call, batch.tables(), Right::Read).await?;
        let keys = batch.keys(|name| schema_of(&tables, name))?;
        context.admit(keys.iter().filter_map(|it| {
            let (table, access) = (tables.get(it.table)?, Access::Get(it.consistency));
            Some(traffic::Part::item(&table.value, &it.key, access))
        }))?;
        let mut parts: Vec<_> = keys.iter().map(|_| Part::Left).collect();
        let mut wanted = Vec::with_capacity(keys.len());
        for (position, it) in keys.iter().enumerate() {
            match tables.get(it.table) {
                _ if context.check_part(position).is_err() => {}
                Some(table) => wanted.push((position, (table, &it.key, it.consistency))),
                None => parts[position] = Part::Failed(Error::table_not_found().into()),
            }
        }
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
            let results = self.database.get_all(call, &reads).await;
            for (&(position, read), result) in round.iter().zip(results) {
                let item = result.map(|item| found((context, position), read, item));
                used += item.iter().flatten().map(EncodedItem::size).sum::<usize>();
                match item {
                    Ok(_) if used > MAX_RESPONSE_BYTES => {}
                    Ok(item) => parts[position] = Part::Done(item),
                    Err(error) => parts[position] = Part::Failed(error.into()),
                }
            }
        }
        let results = outcome(parts)?;
        let is_reversed = context.attempt.is_some_and(Attempt::reverses);
        let response = || batch.response_in_order(&results, is_reversed);
        Ok(self.database.encode(call, response).await)
    }

    pub(super) async fn batch_write(
        &self,
        request: &Json<'_>,
        context: &Context<'_>,
    ) -> Result<Vec<u8>, Failure> {
        let call = context.call;
        let batch = BatchWriteItem::parse(request)?;
        let tables = self.tables(call, batch.tables(), Right::Write).await?;
        if let Some(id) = batch.sync_id {
            for table in tables.values() {
                self.check_sync_id(call, table, id).await?;
            }
        }
        let writes = batch.writes(|name| schema_of(&tables, name))?;
        let writes = with_tables(&tables, &writes);
        // One invalid write refuses the whole batch.
        for (table, write) in &writes {
            index::check(write, &table.value.features)?;
        }
        let parts = writes.iter();
        context.admit(
            parts.map(|(it, write)| traffic::Part::item(&it.value, &write.key, Access::Write)),
        )?;
        let costs = self.costs(call, &writes, batch.wanted, false).await;
        let writes = self.write_parts(context, &writes);
        let parts = match batch.sync_id {
            None => writes.await,
            // A write may wait for a leader or a lock for longer than a promotion takes.
            Some(id) => tokio::select! {
                biased;
                () = self.until_sync_id_is_lost(call, &tables, id) => {
                    let message = "the SyncId has lost its table during the request";
                    return Err(api::Error::outcome_unknown(message).into());
                }
                parts = writes => parts,
            },
        };
        let unknown = parts.iter().find_map(|part| match part {
            Part::Failed(failure) if is_unknown(failure) => Some(failure.clone()),
            _ => None,
        });
        match (outcome(parts), unknown) {
            (Ok(results), unknown) => Ok(batch.response(&results, &costs, unknown.is_some())),
            // The refusal of one write must not hide from `sync` that another one may still arrive.
            (Err(_), Some(unknown)) if batch.sync_id.is_some() => Err(unknown),
            (Err(failure), _) => Err(failure),
        }
    }

    async fn write_parts(
        &self,
        context: &Context<'_>,
        writes: &[(&OpenTable, &Write)],
    ) -> Vec<Part<Option<Written>>> {
        let mut with_old = Vec::new();
        if context.attempt.is_some() {
            with_old.extend(writes.iter().map(|it| Attempt::with_old(it.1)));
        }
        let mut positions: Vec<_> = (0..writes.len()).collect();
        positions.retain(|&it| context.check_part(it).is_ok());
        let item = |&position: &usize| ItemWrite {
            table: writes[position].0.reference(),
            write: with_old.get(position).unwrap_or(writes[position].1),
            request: None,
        };
        let sent: Vec<_> = positions.iter().map(item).collect();
        let results = self.database.write_all(context.call, &sent).await;
        let mut parts: Vec<_> = writes.iter().map(|_| Part::Left).collect();
        for (position, mut result) in positions.into_iter().zip(results) {
            let (table, write) = writes[position];
            if let Some(attempt) = context.attempt {
                result = attempt.has_written(&table.value, write, result);
            }
            let result = result.map_err(Failure::from);
            let result = result.and_then(|response| written(table, write, response));
            parts[position] = result.map_or_else(Part::Failed, Part::Done);
        }
        parts
    }

    /// Repeats the check whenever the router's copy changes, until it fails.
    async fn until_sync_id_is_lost(&self, call: Call<'_>, tables: &Tables, id: &str) {
        let mut changes = self.database.directory.changes();
        loop {
            for name in tables.keys() {
                let known = self.database.open_known(call, name.as_str(), Right::Write);
                if let Ok(Some(table)) = known
                    && self.check_sync_id(call, &table, id).await.is_err()
                {
                    return;
                }
            }
            if changes.changed().await.is_err() {
                return;
            }
        }
    }

    /// Fails unless the table's tag names this `sync`. The router's copy may lack a new tag, so only
    /// ZooKeeper's record leads to a refusal.
    async fn check_sync_id(
        &self,
        call: Call<'_>,
        table: &OpenTable,
        id: &str,
    ) -> Result<(), Failure> {
        let has_id = |table: &OpenTable| {
            let tag = table.value.settings.tags.get(tags::SYNC);
            tag.is_some_and(|tag| tag == id)
        };
        if has_id(table) {
            return Ok(());
        }
        let name = &table.value.name;
        let latest = self.find_with(call, name, Right::Write, Consistency::Strong);
        if has_id(&latest.await?.ok_or_else(Error::table_not_found)?) {
            return Ok(());
        }
        let message = format!("The SyncId is not the tag {} of table {name}", tags::SYNC);
        Err(Error::new(Exception::ConditionalCheckFailed { item: None }, message).into())
    }
}

/// Whether a write may have been applied, or may still be.
fn is_unknown(failure: &Failure) -> bool {
    let reason = failure.cause.as_ref().map(|cause| cause.reason);
    failure.error.exception == Exception::InternalServer
        && !reason.is_some_and(Reason::certainly_not_applied)
}

/// Executes the reads of one request, and returns their results in order.
pub(super) async fn some_at_a_time<F: Future>(reads: impl Iterator<Item = F>) -> Vec<F::Output> {
    let reads: Vec<_> = reads.collect();
    let results = stream::iter(reads).buffered(CONCURRENT_READS);
    results.collect().await
}

/// The result of each part, or the error of the whole request.
fn outcome<T>(parts: Vec<Part<T>>) -> Result<Vec<Result<T, Unprocessed>>, Failure> {
    let mut results = Vec::with_capacity(parts.len());
    let (mut unknown, mut failed, mut refused) = (None, None, None);
    for part in parts {
        results.push(match part {
            Part::Done(value) => Ok(value),
            Part::Left => Err(Unprocessed),
            Part::Failed(failure) => {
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

    fn failed(exception: Exception) -> Part<u8> {
        Part::Failed(Error::new(exception, "why").into())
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
            (vec![Part::Done(1), failed(Validation)], Validation),
        ] {
            assert_eq!(
                outcome(parts).unwrap_err().error,
                Error::new(expected, "why")
            );
        }
        let parts = vec![failed(InternalServer), Part::Done(1), Part::Left];
        let expected = vec![Err(Unprocessed), Ok(1), Err(Unprocessed)];
        assert_eq!(outcome(parts).unwrap(), expected);
    }

    #[test]
    fn an_unknown_outcome_comes_before_a_certain_failure() {
        let parts = [Reason::NoQuorum, Reason::OutcomeUnknown];
        let parts = parts.map(|it| Part::<u8>::Failed(api::Error::new(it, "why").into()));
        let cause = outcome(parts.into()).unwrap_err().cause;
        assert_eq!(cause.unwrap().reason, Reason::OutcomeUnknown);
    }
}
