//! `BatchGetItem` and `BatchWriteItem`: many single operations at once, with a result for each.
//!
//! What could not be done, for example because a shard is overloaded, is returned as unprocessed.
//! The program must send it again. If nothing could be done, the request fails, as in DynamoDB.
//! Otherwise a program would repeat it at once and for ever, without learning the reason.

use std::sync::atomic::{AtomicUsize, Ordering};

use ::dynamodb::access::Right;
use ::dynamodb::batch::{BatchGetItem, BatchWriteItem, Unprocessed};
use ::dynamodb::json::Json;
use ::dynamodb::{Error, Exception, index};
use api::Reason;
use futures::stream::{self, StreamExt as _};
use items::EncodedItem;

use super::error::Failure;
use super::{Service, schema_of, with_tables};
use crate::database::call::Call;

/// The size of the items at which the response to a `BatchGetItem` is full, in bytes.
const MAX_RESPONSE_BYTES: usize = 16 << 20;
/// Limit on concurrent reads of one request. It bounds what is read although there is no room for
/// it.
const CONCURRENT_READS: usize = 16;

/// The result of one part of a batch.
enum Part<T> {
    Done(T),
    /// The response is full.
    NoRoom,
    Failed(Failure),
}

impl Service {
    pub(super) async fn batch_get(
        &self,
        request: &Json<'_>,
        call: Call<'_>,
    ) -> Result<Vec<u8>, Failure> {
        let batch = BatchGetItem::parse(request)?;
        let tables = self.tables(call, batch.tables(), Right::Read).await?;
        let keys = batch.keys(|name| schema_of(&tables, name))?;
        let used = AtomicUsize::new(0);
        let reads = keys.iter().map(|key| async {
            let Some(table) = tables.get(key.table) else {
                return Part::Failed(Error::table_not_found().into());
            };
            if used.load(Ordering::Relaxed) >= MAX_RESPONSE_BYTES {
                return Part::NoRoom;
            }
            let item = match self.get_one(call, table, &key.key, key.consistency).await {
                Ok(item) => item,
                Err(error) => return Part::Failed(error),
            };
            let size = item.as_ref().map_or(0, EncodedItem::size);
            let has_room = used.fetch_add(size, Ordering::Relaxed) + size <= MAX_RESPONSE_BYTES;
            if has_room {
                Part::Done(item)
            } else {
                Part::NoRoom
            }
        });
        let results = outcome(some_at_a_time(reads).await)?;
        let response = || batch.response(&results);
        Ok(self.database.encode(call, response).await)
    }

    pub(super) async fn batch_write(
        &self,
        request: &Json<'_>,
        call: Call<'_>,
    ) -> Result<Vec<u8>, Failure> {
        let batch = BatchWriteItem::parse(request)?;
        let tables = self.tables(call, batch.tables(), Right::Write).await?;
        let writes = batch.writes(|name| schema_of(&tables, name))?;
        let writes = with_tables(&tables, &writes);
        // One invalid write refuses the whole batch.
        for (table, write) in &writes {
            index::check(write, &table.value.features)?;
        }
        let costs = self.costs(call, &writes, batch.wanted, false).await;
        let writes = writes.iter().map(|&(table, write)| async move {
            let written = self.write_one(call, table, write, None);
            written.await.map_or_else(Part::Failed, Part::Done)
        });
        let results = outcome(futures::future::join_all(writes).await)?;
        Ok(batch.response(&results, &costs))
    }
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
            Part::NoRoom => Err(Unprocessed),
            Part::Failed(failure) => {
                let reason = failure.cause.as_ref().map(|cause| cause.reason);
                match failure.error.exception {
                    Exception::InternalServer
                        if reason.is_some_and(Reason::certainly_not_applied) =>
                    {
                        failed = failed.or(Some(failure));
                    }
                    Exception::InternalServer => unknown = unknown.or(Some(failure)),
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
        let parts = vec![failed(InternalServer), Part::Done(1), Part::NoRoom];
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
