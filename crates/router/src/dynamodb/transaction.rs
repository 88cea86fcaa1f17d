//! `TransactGetItems` and `TransactWriteItems`.

use std::time::Duration;

use ::dynamodb::json::Json;
use ::dynamodb::transaction::{TransactGetItems, TransactWriteItems, canceled};
use ::dynamodb::{Error, Exception, index};
use api::Reason;
use items::EncodedItem;
use model::{CancellationReason, Rejected};
use tokio::time::{Instant, sleep};

use super::error::translate;
use super::{PAUSE, Service, patiently, reference, schema_of, with_tables};
use crate::transaction::tokens;
use crate::transaction::write::WriteFailure;

/// How long a transaction is repeated that fails only because of others. SDKs don't repeat it, so
/// callers would see conflicts that DynamoDB would not have had.
const CONFLICT_PATIENCE: Duration = Duration::from_secs(1);

impl Service {
    pub(super) async fn transact_get(
        &self,
        request: &Json<'_>,
        deadline: Instant,
    ) -> Result<Vec<u8>, Error> {
        let transaction = TransactGetItems::parse(request)?;
        let tables = self.tables(transaction.tables(), deadline).await?;
        let keys = transaction.keys(|name| schema_of(&tables, name))?;
        let keys = keys.into_iter();
        let keys = keys.filter_map(|(name, key)| Some((reference(tables.get(name)?), key)));
        let keys: Vec<_> = keys.collect();
        let read = || self.database.transact_get(&keys, deadline);
        let items = patiently(deadline, read).await;
        let items = items.map_err(|error| not_read(error, keys.len()))?;
        let items = items.into_iter();
        let items = items.map(|item| item.map(|item| EncodedItem::from_bytes(item.value)));
        Ok(transaction.response(&items.collect::<Vec<_>>()))
    }

    pub(super) async fn transact_write(
        &self,
        request: &Json<'_>,
        deadline: Instant,
    ) -> Result<Vec<u8>, Error> {
        let transaction = TransactWriteItems::parse(request)?;
        let tables = self.tables(transaction.tables(), deadline).await?;
        let writes = transaction.writes(|name| schema_of(&tables, name))?;
        let writes = with_tables(&tables, &writes);
        index::check_transaction(
            writes
                .iter()
                .map(|(table, write)| (*write, &table.value.features)),
        )?;
        let costs = self
            .costs(&writes, transaction.wanted, true, deadline)
            .await;
        let writes = writes.into_iter();
        let writes = writes.map(|(table, write)| (reference(table), write.clone()));
        let writes: Vec<_> = writes.collect();
        let token = transaction.token.as_deref().unwrap_or_default();
        let conflicts_until = deadline.min(Instant::now() + CONFLICT_PATIENCE);
        loop {
            let write = || async {
                let result = self
                    .database
                    .transact_write(writes.clone(), token, deadline)
                    .await;
                match result {
                    Err(WriteFailure {
                        rejected: None,
                        error,
                    }) => Err(error),
                    result => Ok(result),
                }
            };
            let failure = match patiently(deadline, write).await {
                Ok(Ok(versions)) => return Ok(transaction.response(&costs, versions.is_empty())),
                Ok(Err(failure)) => failure,
                Err(error) => return Err(not_refused(error)),
            };
            let rejected = failure.rejected.unwrap_or_default();
            if only_conflicts(&rejected) && Instant::now() + PAUSE < conflicts_until {
                sleep(PAUSE.mul_f64(rand::random_range(0.2..=1.0))).await;
                continue;
            }
            // Without a reason, a shard was not reached, and nothing was applied.
            return Err(if rejected.reasons.iter().any(Option::is_some) {
                canceled(rejected)
            } else {
                not_refused(failure.error)
            });
        }
    }
}

/// The error for a `TransactGetItems` of this many items. A conflict cancels it, as in DynamoDB. The
/// router does not know which items kept changing, so it names all.
fn not_read(error: api::Error, items: usize) -> Error {
    if error.reason == Reason::TransactionConflict {
        let reasons = vec![Some(CancellationReason::TransactionConflict); items];
        return canceled(Rejected::from(reasons));
    }
    translate(error)
}

fn only_conflicts(rejected: &Rejected) -> bool {
    let mut reasons = rejected.reasons.iter().flatten().peekable();
    reasons.peek().is_some()
        && reasons.all(|reason| *reason == CancellationReason::TransactionConflict)
}

/// The error for a transaction that no shard has refused.
fn not_refused(error: api::Error) -> Error {
    match error.reason {
        Reason::TransactionCancelled => Error::new(Exception::InternalServer, error.message),
        Reason::OutcomeUnknown if tokens::is_still_running(&error) => {
            Error::new(Exception::TransactionInProgress, error.message)
        }
        _ => translate(error),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_conflict_cancels_a_read_with_a_reason_for_each_item() {
        let error = not_read(api::Error::new(Reason::TransactionConflict, "why"), 2);
        assert!(matches!(error.exception, Exception::TransactionCanceled(_)));
        assert!(
            error
                .message
                .ends_with("[TransactionConflict, TransactionConflict]")
        );
        let error = not_read(api::Error::new(Reason::NoQuorum, "why"), 2);
        assert_eq!(error.exception, Exception::InternalServer);
    }
}
