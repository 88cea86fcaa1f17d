//! Transactions: TransactWriteItems and TransactGetItems.

use std::collections::BTreeMap;

use items::{EncodedItem, KeySchema, Program};
use model::{Consistency, Features, Key, Rejected, TableName, Write, limits};
use serde::Serialize;

use crate::body::{ItemJson, room_for_items, to_json, to_json_or_refuse};
use crate::capacity::{ConsumedCapacity, Detail, Units};
use crate::cost::{self, Collection, Cost, Wanted};
use crate::error::{CONDITION_FAILED, CONFLICT, CancellationReason};
use crate::json::Json;
use crate::read::GetItem;
use crate::write::{Change, WriteItem};
use crate::{Error, echo, index, key, member, units};

pub(crate) const DUPLICATES: &str =
    "Transaction request cannot include multiple operations on one item";

/// `TransactWriteItems`
#[derive(Debug, Clone)]
pub struct TransactWriteItems {
    /// Identifies repeated attempts of the same transaction.
    pub token: Option<String>,
    pub(crate) actions: Vec<WriteItem>,
    /// What the response says about the cost.
    pub wanted: Wanted,
}

impl TransactWriteItems {
    /// Reads a request.
    pub fn parse(request: &Json<'_>) -> Result<Self, Error> {
        Self::read(request).map_err(|error| echo::transact_write(request, error))
    }

    fn read(request: &Json<'_>) -> Result<Self, Error> {
        let token = member::text(request, "ClientRequestToken")?;
        if let Some(token) = token {
            member::check_length("ClientRequestToken", token.len(), limits::MAX_TOKEN_BYTES)?;
        }
        let wanted = Wanted::parse(request)?;
        Ok(Self {
            token: token.map(str::to_owned),
            actions: transact_items(request, parse_action, WriteItem::bytes)?,
            wanted,
        })
    }

    /// A transaction of the writes of statements.
    pub(crate) fn new(
        actions: Vec<WriteItem>,
        token: Option<String>,
        wanted: Wanted,
    ) -> Result<Self, Error> {
        check_size(actions.iter().map(WriteItem::bytes).sum())?;
        Ok(Self {
            token,
            actions,
            wanted,
        })
    }

    /// The table of each action. [`writes`](Self::writes) needs their schemas.
    pub fn tables(&self) -> impl Iterator<Item = &TableName> {
        self.actions.iter().map(|action| &action.table)
    }

    /// All writes. `schema` returns `None` for a table that does not exist.
    pub fn writes<'s>(
        &self,
        schema: impl Fn(&TableName) -> Option<&'s KeySchema>,
    ) -> Result<Vec<(&TableName, Write)>, Error> {
        let keys = self
            .actions
            .iter()
            .map(|action| (&action.table, &action.item));
        let schemas = schemas(keys, schema)?;
        let writes = self.actions.iter().zip(schemas);
        let writes = writes.map(|(action, schema)| Ok((&action.table, action.write(schema)?)));
        let writes: Vec<_> = writes.collect();
        let keys = writes.iter().flatten();
        let keys = keys.map(|(table, write)| (*table, &write.key));
        key::refuse_duplicates(keys, DUPLICATES)?;
        all_or_canceled(writes)
    }

    /// The response to a transaction that was committed. `costs` is in the order of
    /// [`writes`](Self::writes), or empty. If an earlier request with the same token committed it,
    /// this one is `repeated` and only costs reads.
    pub fn response(&self, costs: &[Cost], repeated: bool) -> Vec<u8> {
        to_json(&self.report(costs, repeated))
    }

    pub(crate) fn report<'a>(&'a self, costs: &'a [Cost], repeated: bool) -> Response<'a> {
        let writes = self.tables().zip(costs);
        let writes: Vec<_> = writes
            .map(|(table, cost)| (table, cost.bytes, cost))
            .collect();
        let consumed_capacity = if repeated {
            let units = writes.iter();
            let units = units.map(|it| (it.0, units::of_write(it.2, units::WriteEnd::Repeated)));
            self.wanted.capacity.report_all(units, Units::transact_read)
        } else {
            self.wanted.report(&writes, Units::transact_write)
        };
        Response {
            responses: None,
            consumed_capacity,
            item_collection_metrics: cost::collections(&writes),
        }
    }
}

fn parse_action(request: &Json<'_>) -> Result<WriteItem, Error> {
    let changes = [
        ("ConditionCheck", Change::Keep),
        ("Put", Change::Put),
        ("Delete", Change::Delete),
        ("Update", Change::Update(Program::default())),
    ];
    request.as_object()?;
    let mut actions = changes
        .into_iter()
        .filter_map(|(name, change)| Some((request.get(name)?, change)));
    let (Some((action, change)), None) = (actions.next(), actions.next()) else {
        return Err(Error::validation(
            "TransactItems can only contain one of Check, Put, Update or Delete",
        ));
    };
    action.as_object()?;
    match change {
        Change::Keep => member::required(action, "ConditionExpression")?,
        Change::Update(_) => member::required(action, "UpdateExpression")?,
        _ => action,
    };
    WriteItem::action(action, change)
}

/// `TransactGetItems`
#[derive(Debug, Clone)]
pub struct TransactGetItems {
    pub(crate) reads: Vec<GetItem>,
    pub(crate) capacity: Detail,
}

impl TransactGetItems {
    /// Reads a request.
    pub fn parse(request: &Json<'_>) -> Result<Self, Error> {
        Self::read(request).map_err(|error| echo::transact_get(request, error))
    }

    fn read(request: &Json<'_>) -> Result<Self, Error> {
        let capacity = Detail::parse(request)?;
        let parse = |item: &Json<'_>| GetItem::action(member::required(item, "Get")?);
        let reads = transact_items(request, parse, GetItem::bytes)?;
        Ok(Self { reads, capacity })
    }

    /// The table of each read. [`keys`](Self::keys) needs their schemas.
    pub fn tables(&self) -> impl Iterator<Item = &TableName> {
        self.reads.iter().map(|read| &read.table)
    }

    /// All keys. `schema` returns `None` for a table that does not exist.
    pub fn keys<'s>(
        &self,
        schema: impl Fn(&TableName) -> Option<&'s KeySchema>,
    ) -> Result<Vec<(&TableName, Key)>, Error> {
        let keys = self.reads.iter().map(|read| (&read.table, &read.key));
        let schemas = schemas(keys, schema)?;
        let keys = self.reads.iter().zip(schemas);
        let keys = keys.map(|(read, schema)| Ok((&read.table, read.key(schema)?)));
        let keys: Vec<_> = keys.collect();
        let read = keys.iter().flatten().map(|(table, key)| (*table, key));
        key::refuse_duplicates(read, DUPLICATES)?;
        all_or_canceled(keys)
    }

    /// The response. `items` is in the order of [`keys`](Self::keys).
    pub fn response(&self, items: &[Option<EncodedItem>]) -> Result<Vec<u8>, Error> {
        let reads = || self.reads.iter().zip(items);
        let units = reads().map(|(read, item)| {
            (
                &read.table,
                units::of_get(item.as_ref(), Consistency::Strong),
            )
        });
        let responses = reads().map(|(read, item)| {
            let item = item.as_ref().map(|item| read.project(item));
            // Unlike `GetItem`, DynamoDB leaves out an item of which the projection selects nothing.
            let item = item.filter(|item| !item.0.is_empty());
            ItemResponse { item }
        });
        to_json_or_refuse(&Response {
            responses: Some(responses.collect()),
            consumed_capacity: self.capacity.report_all(units, Units::transact_read),
            item_collection_metrics: BTreeMap::new(),
        })
    }
}

#[derive(Default, Serialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Response<'a> {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) responses: Option<Vec<ItemResponse>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) consumed_capacity: Option<Vec<ConsumedCapacity<'a>>>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) item_collection_metrics: BTreeMap<&'a str, Vec<Collection>>,
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct ItemResponse {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) item: Option<ItemJson>,
}

/// The actions or reads in the member `TransactItems`.
fn transact_items<T>(
    request: &Json<'_>,
    parse: fn(&Json<'_>) -> Result<T, Error>,
    size: fn(&T) -> usize,
) -> Result<Vec<T>, Error> {
    let items = member::required(request, "TransactItems")?.as_array()?;
    member::check_length("TransactItems", items.len(), limits::MAX_BATCH_ITEMS)?;
    let mut bytes = 0;
    let parsed = items.iter().map(|item| {
        let item = parse(item)?;
        bytes += size(&item);
        // Checked at once, because expressions can use a large name or value many times.
        check_size(bytes)?;
        Ok(item)
    });
    parsed.collect()
}

fn check_size(bytes: usize) -> Result<(), Error> {
    if bytes > limits::MAX_BATCH_BYTES {
        return Err(Error::validation(
            "Transaction size has exceeded the maximum allowed size of 4 MB",
        ));
    }
    Ok(())
}

/// The schema for each of these items or keys.
///
/// DynamoDB refuses a request with an empty key attribute. But if a key has a wrong type, it
/// cancels the transaction.
fn schemas<'a, 's>(
    items: impl Iterator<Item = (&'a TableName, &'a EncodedItem)>,
    schema: impl Fn(&TableName) -> Option<&'s KeySchema>,
) -> Result<Vec<&'s KeySchema>, Error> {
    let schemas = items.map(|(table, item)| {
        let schema = schema(table).ok_or_else(Error::table_not_found)?;
        key::refuse_empty(item, schema)?;
        Ok(schema)
    });
    schemas.collect()
}

/// The results of all actions. An error becomes the reason for which the transaction is cancelled.
pub(crate) fn all_or_canceled<T>(results: Vec<Result<T, Error>>) -> Result<Vec<T>, Error> {
    if results.iter().all(Result::is_ok) {
        return Ok(results.into_iter().flatten().collect());
    }
    let reasons = results.into_iter().map(|result| match result {
        Ok(_) => CancellationReason::NONE,
        Err(error) => CancellationReason::new("ValidationError", error.message),
    });
    Err(Error::transaction_canceled(reasons.collect()))
}

/// The error for a transaction that the shards have refused.
pub fn canceled(rejected: Rejected) -> Error {
    canceled_in(rejected, &[])
}

/// The same with the features of each item's table, so that reasons can name an index.
pub fn canceled_in(rejected: Rejected, features: &[&Features]) -> Error {
    let reasons = rejected.reasons.into_iter().enumerate();
    let mut reasons: Vec<_> = reasons
        .map(|(at, reason)| describe(reason, features.get(at).copied()))
        .collect();
    let mut fits = room_for_items();
    for (position, item) in rejected.items {
        if let Some(reason) = reasons.get_mut(usize::from(position)) {
            reason.item = Some(EncodedItem::from_bytes(item)).filter(&mut fits);
        }
    }
    Error::transaction_canceled(reasons)
}

fn describe(
    reason: Option<model::CancellationReason>,
    features: Option<&Features>,
) -> CancellationReason {
    use model::CancellationReason as Reason;
    let (code, message) = match reason {
        None => return CancellationReason::NONE,
        Some(Reason::ConditionFailed) => ("ConditionalCheckFailed", CONDITION_FAILED.to_owned()),
        // For the client, all of these mean that a later attempt may succeed.
        Some(Reason::TransactionConflict | Reason::TimestampTooOld(_) | Reason::EntryFull) => {
            ("TransactionConflict", CONFLICT.to_owned())
        }
        Some(Reason::UpdateFailed(error @ items::UpdateError::CollectionTooLarge)) => {
            ("ItemCollectionSizeLimitExceeded", error.to_string())
        }
        Some(Reason::UpdateFailed(error)) => {
            let named = features.map(|it| index::objection(error, it).message);
            (
                "ValidationError",
                named.unwrap_or_else(|| error.to_string()),
            )
        }
        Some(Reason::TooLarge) => {
            let message = "The items that this transaction updates exceed 4 MB together";
            ("ValidationError", message.to_owned())
        }
        Some(Reason::Invalid) => {
            let message = "The item can't be part of this transaction";
            ("ValidationError", message.to_owned())
        }
    };
    CancellationReason::new(code, message)
}

#[cfg(test)]
mod tests;
