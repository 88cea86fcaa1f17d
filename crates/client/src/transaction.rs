//! Transactions: up to 100 items in any tables and shards, written or read atomically.

use std::collections::BTreeSet;

use api::v1::TransactAction;
use api::v1::operation::Kind as OperationKind;
use api::v1::operation_result::Kind as ResultKind;
use api::{convert, v1};
use bytes::Bytes;
use model::Condition;
use model::limits::{MAX_BATCH_BYTES, MAX_TOKEN_BYTES};

use crate::client::item_of;
use crate::operation::malformed;
use crate::retry_policy::Kind;
use crate::{Client, Error, Item};

/// One write of a transaction. A tuple of table, key and value converts into a put without a
/// condition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TransactItem {
    /// The table's name.
    pub table: String,
    /// The key, 1 byte to 2 KiB.
    pub key: Bytes,
    /// What happens to the item.
    pub action: TransactAction,
    /// The new value, up to 400 KiB. Empty if the action is not a put.
    pub value: Bytes,
    /// The condition. If it does not hold, the whole transaction is cancelled.
    pub condition: Condition,
}

impl TransactItem {
    /// Creates a put without a condition.
    pub fn new(table: impl Into<String>, key: impl Into<Bytes>, value: impl Into<Bytes>) -> Self {
        Self {
            table: table.into(),
            key: key.into(),
            action: TransactAction::Put,
            value: value.into(),
            condition: Condition::Always,
        }
    }

    /// Creates a delete without a condition.
    pub fn delete(table: impl Into<String>, key: impl Into<Bytes>) -> Self {
        Self {
            action: TransactAction::Delete,
            ..Self::new(table, key, Bytes::new())
        }
    }

    /// Creates a check: the item stays as it is, but the condition must hold.
    pub fn check(table: impl Into<String>, key: impl Into<Bytes>, condition: Condition) -> Self {
        Self {
            action: TransactAction::Check,
            condition,
            ..Self::new(table, key, Bytes::new())
        }
    }

    /// Adds a condition.
    #[must_use]
    pub fn on(mut self, condition: Condition) -> Self {
        self.condition = condition;
        self
    }
}

impl<T: Into<String>, K: Into<Bytes>, V: Into<Bytes>> From<(T, K, V)> for TransactItem {
    fn from((table, key, value): (T, K, V)) -> Self {
        Self::new(table, key, value)
    }
}

impl Client {
    /// Writes, deletes or checks 1 to 100 items with a total of 4 MiB, all of them or none. Each
    /// key may occur only once. Returns the new version of each item, in order, and 0 for deletes
    /// and checks. The result is empty if an earlier call with the same token has written them.
    ///
    /// With a token (1 to 36 bytes) both this method and the caller can safely repeat the
    /// transaction. With the same items it takes effect once, until 10 minutes after its end. With
    /// other items it fails with
    /// [`Reason::IdempotencyMismatch`](crate::Reason::IdempotencyMismatch). A transaction without a
    /// token is not repeated if its answer is lost. It then fails with
    /// [`Reason::OutcomeUnknown`](crate::Reason::OutcomeUnknown).
    ///
    /// Unlike DynamoDB's SDKs, this method does not generate a token.
    ///
    /// # Errors
    ///
    /// [`Reason::TransactionCancelled`](crate::Reason::TransactionCancelled): nothing was written.
    /// [`Error::cancellation_reasons`] returns the reasons.
    pub async fn transact_put<I: Into<TransactItem>>(
        &self,
        items: impl IntoIterator<Item = I>,
        token: Option<&str>,
    ) -> Result<Vec<u64>, Error> {
        let items = items.into_iter().map(|item| message(item.into()));
        let items = items.collect::<Result<Vec<_>, _>>()?;
        let bytes = items.iter().map(|item| item.key.len() + item.value.len());
        let keys = items.iter().map(|item| (&*item.table, &*item.key));
        check("items", bytes.sum(), keys)?;
        let message = v1::TransactPutRequest {
            client_request_token: token.map(check_token).transpose()?.unwrap_or_default(),
            items,
        };
        let kind = match token {
            Some(_) => Kind::Write,
            None => Kind::Once,
        };
        let question = OperationKind::TransactPut(message);
        let answer = self.operate(kind, question, |answer| match answer {
            ResultKind::TransactPut(answer) => Some(answer.versions),
            _ => None,
        });
        answer.await
    }

    /// Reads 1 to 100 items as of one point in time, in the order of the keys. The result is `None`
    /// for a missing item. Each key may occur only once.
    ///
    /// # Errors
    ///
    /// [`Reason::TransactionConflict`](crate::Reason::TransactionConflict): other clients kept
    /// writing the items. Retry.
    pub async fn transact_get<T, K>(
        &self,
        keys: impl IntoIterator<Item = (T, K)>,
    ) -> Result<Vec<Option<Item>>, Error>
    where
        T: Into<String>,
        K: Into<Bytes>,
    {
        let keys = keys.into_iter().map(|(table, key)| {
            Ok(v1::KeyOf {
                table: table.into(),
                key: convert::key(key.into())?.partition,
            })
        });
        let keys = keys.collect::<Result<Vec<_>, Error>>()?;
        let bytes = keys.iter().map(|key| key.key.len()).sum();
        check(
            "keys",
            bytes,
            keys.iter().map(|key| (&*key.table, &*key.key)),
        )?;
        let asked = keys.len();
        let question = OperationKind::TransactGet(v1::TransactGetRequest { keys });
        let answer = self.operate(Kind::Read, question, |answer| match answer {
            ResultKind::TransactGet(answer) => Some(answer.items),
            _ => None,
        });
        let items = answer.await?;
        if items.len() != asked {
            let message = format!("{} items for {asked} keys", items.len());
            return Err(malformed(Kind::Read, message, &self.routers().addresses()));
        }
        Ok(items.into_iter().map(item_of).collect())
    }
}

fn message(item: TransactItem) -> Result<v1::TransactPutItem, Error> {
    Ok(v1::TransactPutItem {
        table: item.table,
        key: convert::key(item.key)?.partition,
        value: convert::value(item.value)?,
        condition: convert::condition_message(&item.condition)?,
        action: item.action.into(),
    })
}

/// Rejects invalid keys that every router would reject. They might even exceed the limit for
/// messages.
fn check<'a>(
    field: &str,
    bytes: usize,
    mut keys: impl ExactSizeIterator<Item = (&'a str, &'a [u8])>,
) -> Result<(), Error> {
    convert::batch_len(field, keys.len())?;
    let mut seen = BTreeSet::new();
    if !keys.all(|key| seen.insert(key)) {
        let message = "a key occurs twice in the transaction: give each key once";
        return Err(api::Error::invalid(field, message).into());
    }
    if bytes > MAX_BATCH_BYTES {
        let message =
            format!("a transaction has at most {MAX_BATCH_BYTES} bytes, this one has {bytes}");
        return Err(api::Error::invalid(field, message).into());
    }
    Ok(())
}

/// An empty token would mean "no token", and the caller would wrongly rely on it.
fn check_token(token: &str) -> Result<String, Error> {
    if (1..=MAX_TOKEN_BYTES).contains(&token.len()) {
        return Ok(token.to_owned());
    }
    let message = format!(
        "a token has 1 to {MAX_TOKEN_BYTES} bytes, this one has {}",
        token.len()
    );
    Err(api::Error::invalid("client_request_token", message).into())
}
