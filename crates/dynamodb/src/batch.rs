//! Batches of independent reads or writes: BatchGetItem and BatchWriteItem.

use std::borrow::Cow;
use std::collections::BTreeMap;

use items::limits::MAX_CONSTANTS_BYTES;
use items::{EncodedItem, KeySchema, Projection};
use model::{Consistency, Key, TableName, Write, Written};
use serde::Serialize;

use crate::body::{ItemJson, MAX_JSON_BYTES, fitting, json_bytes, to_json, to_json_within};
use crate::capacity::{ConsumedCapacity, Detail, Units};
use crate::cost::{self, Collection, Cost, Wanted};
use crate::expression::{Substitutions, too_large};
use crate::json::Json;
use crate::write::{Change, WriteItem};
use crate::{Error, attribute, echo, key, legacy, member, read, table_name, units};

const MAX_KEYS: usize = 100;
pub(crate) const MAX_WRITES: usize = 25;
pub(crate) const DUPLICATES: &str = "Provided list of item keys contains duplicates";

/// The router did not execute this part of a batch. The client sends it again.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Unprocessed;

/// `BatchGetItem`
#[derive(Debug)]
pub struct BatchGetItem<'r> {
    tables: Vec<TableKeys<'r>>,
    pub(crate) capacity: Detail,
}

/// What a BatchGetItem reads from one table.
#[derive(Debug)]
struct TableKeys<'r> {
    /// The table's name or ARN in the request.
    name: &'r str,
    table: TableName,
    consistency: Consistency,
    projection: Option<Projection>,
    /// The keys and how to read them, for repeating them in the response.
    request: &'r Json<'r>,
    keys: Vec<(&'r Json<'r>, EncodedItem)>,
}

/// One key of a BatchGetItem.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BatchKey<'r> {
    /// The table.
    pub table: &'r TableName,
    /// The item's key.
    pub key: Key,
    /// How recent the result must be.
    pub consistency: Consistency,
}

impl<'r> BatchGetItem<'r> {
    /// Reads a request.
    pub fn parse(request: &'r Json<'r>) -> Result<Self, Error> {
        Self::read(request).map_err(|error| echo::batch(request, error))
    }

    fn read(request: &'r Json<'r>) -> Result<Self, Error> {
        let mut tables = Vec::new();
        let (mut count, mut bytes) = (0, 0);
        for (name, request) in request_items(request)? {
            let table = TableKeys::parse(name, request)?;
            count += table.keys.len();
            // Checked at once, because a projection can use a large name many times.
            bytes += table.projection.as_ref().map_or(0, Projection::bytes);
            if bytes > MAX_CONSTANTS_BYTES {
                return Err(too_large());
            }
            tables.push(table);
        }
        if count > MAX_KEYS {
            let message = "Too many items requested for the BatchGetItem call";
            return Err(Error::validation(message));
        }
        let capacity = Detail::parse(request)?;
        Ok(Self { tables, capacity })
    }

    /// The tables, whose schemas [`keys`](Self::keys) needs.
    pub fn tables(&self) -> impl Iterator<Item = &TableName> {
        self.tables.iter().map(|table| &table.table)
    }

    /// Each table with its projection and its keys, as the request names them.
    pub(crate) fn parts(
        &self,
    ) -> impl Iterator<Item = (&TableName, Option<&Projection>, Vec<EncodedItem>)> {
        self.tables.iter().map(|it| {
            let keys = it.keys.iter().map(|(_, key)| key.clone());
            (&it.table, it.projection.as_ref(), keys.collect())
        })
    }

    /// All keys. `schema` returns `None` for a table that does not exist.
    pub fn keys<'s>(
        &self,
        schema: impl Fn(&TableName) -> Option<&'s KeySchema>,
    ) -> Result<Vec<BatchKey<'_>>, Error> {
        let mut keys = Vec::new();
        for table in &self.tables {
            let schema = schema(&table.table).ok_or_else(Error::table_not_found)?;
            for (_, key) in &table.keys {
                keys.push(BatchKey {
                    table: &table.table,
                    key: key::named(key, schema)?,
                    consistency: table.consistency,
                });
            }
        }
        key::refuse_duplicates(keys.iter().map(|key| (key.table, &key.key)), DUPLICATES)?;
        Ok(keys)
    }

    /// The response. `results` has the items in the order of [`keys`](Self::keys).
    pub fn response(&self, results: &[Result<Option<EncodedItem>, Unprocessed>]) -> Vec<u8> {
        self.response_in_order(results, false)
    }

    /// The same, optionally with each table's items in the opposite order. DynamoDB promises none.
    pub fn response_in_order(
        &self,
        results: &[Result<Option<EncodedItem>, Unprocessed>],
        is_reversed: bool,
    ) -> Vec<u8> {
        if let Some(body) = self.response_within(results, is_reversed, MAX_JSON_BYTES) {
            return body;
        }
        let tables = self.tables.iter();
        let tables = tables.flat_map(|it| std::iter::repeat_n(it, it.keys.len()));
        let lengths = tables.zip(results).map(|(table, result)| match result {
            Ok(Some(it)) => json_bytes(read::project(table.projection.as_ref(), it).0.as_bytes()),
            _ => 0,
        });
        let kept = results.get(..fitting(lengths, MAX_JSON_BYTES));
        kept.and_then(|it| self.response_within(it, is_reversed, usize::MAX))
            .unwrap_or_default()
    }

    /// The keys beyond `results` are unprocessed.
    fn response_within(
        &self,
        results: &[Result<Option<EncodedItem>, Unprocessed>],
        is_reversed: bool,
        most: usize,
    ) -> Option<Vec<u8>> {
        #[derive(Serialize)]
        #[serde(rename_all = "PascalCase")]
        struct Response<'a> {
            responses: BTreeMap<&'a str, Vec<ItemJson>>,
            unprocessed_keys: BTreeMap<&'a str, Json<'a>>,
            #[serde(skip_serializing_if = "Option::is_none")]
            consumed_capacity: Option<Vec<ConsumedCapacity<'a>>>,
        }

        let mut responses = BTreeMap::new();
        let mut unprocessed_keys = BTreeMap::new();
        let mut units = Vec::new();
        let mut results = results.iter();
        for table in &self.tables {
            let items: &mut Vec<_> = responses.entry(table.name).or_default();
            let mut unprocessed = Vec::new();
            for (key, _) in &table.keys {
                let Some(Ok(item)) = results.next() else {
                    unprocessed.push((*key).clone());
                    continue;
                };
                units.push((
                    &table.table,
                    units::of_get(item.as_ref(), table.consistency),
                ));
                let item = item.as_ref();
                items.extend(item.map(|item| read::project(table.projection.as_ref(), item)));
            }
            if is_reversed {
                items.reverse();
            }
            if !unprocessed.is_empty() {
                unprocessed_keys.insert(table.name, table.repeat(unprocessed));
            }
        }
        let response = Response {
            responses,
            unprocessed_keys,
            consumed_capacity: self.capacity.report_all(units.into_iter(), Units::plain),
        };
        to_json_within(&response, response.responses.values().flatten(), most)
    }
}

impl<'r> TableKeys<'r> {
    fn parse(name: &'r str, request: &'r Json<'r>) -> Result<Self, Error> {
        let table = table_name::from_text(name)?;
        legacy::refuse_mixed(request)?;
        let keys = member::required(request, "Keys")?.as_array()?;
        member::check_length(
            &format!("RequestItems.{name}.member.Keys"),
            keys.len(),
            MAX_KEYS,
        )?;
        let keys = keys
            .iter()
            .map(|key| Ok((key, attribute::parse_item(key)?)));
        Ok(Self {
            name,
            table,
            consistency: member::consistency(request)?,
            projection: read::parse_projection(request, Substitutions::finish)?
                .or(legacy::projection(request)?),
            request,
            keys: keys.collect::<Result<_, Error>>()?,
        })
    }

    /// The request for these keys only.
    fn repeat(&self, keys: Vec<Json<'r>>) -> Json<'r> {
        let members = [
            "AttributesToGet",
            "ConsistentRead",
            "ExpressionAttributeNames",
            "ProjectionExpression",
        ];
        let members = members.into_iter().filter_map(|name| {
            let member = self.request.get(name)?;
            Some((Cow::Borrowed(name), member.clone()))
        });
        let keys = (Cow::Borrowed("Keys"), Json::Array(keys));
        Json::Object(members.chain([keys]).collect())
    }
}

/// `BatchWriteItem`
#[derive(Debug)]
pub struct BatchWriteItem<'r> {
    writes: Vec<BatchWrite<'r>>,
    /// What the response says about the cost.
    pub wanted: Wanted,
    /// Our own member `SyncId`: each table's tag [`SYNC`](crate::tags::SYNC) must have this value.
    pub sync_id: Option<&'r str>,
}

/// A put or delete of a BatchWriteItem.
#[derive(Debug)]
struct BatchWrite<'r> {
    /// The table's name or ARN in the request.
    name: &'r str,
    /// For repeating it in the response.
    request: &'r Json<'r>,
    write: WriteItem,
}

impl<'r> BatchWriteItem<'r> {
    /// Reads a request.
    pub fn parse(request: &'r Json<'r>) -> Result<Self, Error> {
        Self::read(request).map_err(|error| echo::batch(request, error))
    }

    fn read(request: &'r Json<'r>) -> Result<Self, Error> {
        let is_empty = |items: &Json<'_>| items.as_object().is_ok_and(<[_]>::is_empty);
        if request.get("RequestItems").is_none_or(is_empty) {
            let message = "The requestItems parameter is required for BatchWriteItem";
            return Err(Error::validation(message));
        }
        let wanted = Wanted::parse(request)?;
        let mut writes = Vec::new();
        for (name, requests) in request_items(request)? {
            let table = table_name::from_text(name)?;
            let requests = requests.as_array()?;
            let path = format!("RequestItems.{name}.member");
            member::check_length(&path, requests.len(), MAX_WRITES)?;
            for request in requests {
                request.as_object()?;
                if writes.len() == MAX_WRITES {
                    let message = "Too many items requested for the BatchWriteItem call";
                    return Err(Error::validation(message));
                }
                let (change, item) = match (request.get("PutRequest"), request.get("DeleteRequest"))
                {
                    (Some(put), None) => (Change::Put, put),
                    (None, Some(delete)) => (Change::Delete, delete),
                    _ => {
                        return Err(Error::validation(
                            "A WriteRequest must have exactly one of PutRequest and DeleteRequest",
                        ));
                    }
                };
                let mut write = WriteItem::new(table.clone(), item, change)?;
                write.wanted = wanted;
                writes.push(BatchWrite {
                    name,
                    request,
                    write,
                });
            }
        }
        let sync_id = member::text(request, "SyncId")?;
        Ok(Self {
            writes,
            wanted,
            sync_id,
        })
    }

    /// The table of each write. [`writes`](Self::writes) needs their schemas.
    pub fn tables(&self) -> impl Iterator<Item = &TableName> {
        self.writes.iter().map(|write| &write.write.table)
    }

    /// The writes, as the request names them.
    pub(crate) fn parts(&self) -> impl Iterator<Item = &WriteItem> {
        self.writes.iter().map(|it| &it.write)
    }

    /// All writes. `schema` returns `None` for a table that does not exist.
    pub fn writes<'s>(
        &self,
        schema: impl Fn(&TableName) -> Option<&'s KeySchema>,
    ) -> Result<Vec<(&TableName, Write)>, Error> {
        let writes = self.writes.iter().map(|BatchWrite { write, .. }| {
            let schema = schema(&write.table).ok_or_else(Error::table_not_found)?;
            let planned = write.write(schema);
            let planned = planned.map_err(|error| key::in_batch(&write.item, schema, error))?;
            Ok((&write.table, planned))
        });
        let writes: Vec<_> = writes.collect::<Result<_, Error>>()?;
        let keys = writes.iter().map(|(table, write)| (*table, &write.key));
        key::refuse_duplicates(keys, DUPLICATES)?;
        Ok(writes)
    }

    /// The response. `results` is in the order of [`writes`](Self::writes) and has a value for each
    /// write that asked for one. `costs` is in the same order, or empty. `is_unknown` says whether an
    /// unprocessed write may have been applied, or may still be.
    pub fn response(
        &self,
        results: &[Result<Option<Written>, Unprocessed>],
        costs: &[Cost],
        is_unknown: bool,
    ) -> Vec<u8> {
        #[derive(Serialize)]
        #[serde(rename_all = "PascalCase")]
        struct Response<'a> {
            unprocessed_items: BTreeMap<&'a str, Vec<&'a Json<'a>>>,
            #[serde(skip_serializing_if = "Option::is_none")]
            consumed_capacity: Option<Vec<ConsumedCapacity<'a>>>,
            #[serde(skip_serializing_if = "BTreeMap::is_empty")]
            item_collection_metrics: BTreeMap<&'a str, Vec<Collection>>,
            #[serde(skip_serializing_if = "Option::is_none")]
            outcome_unknown: Option<bool>,
        }

        let mut unprocessed_items = BTreeMap::<_, Vec<_>>::new();
        let mut done = Vec::new();
        let (mut results, mut costs) = (results.iter(), costs.iter());
        for write in &self.writes {
            let cost = costs.next().unwrap_or(Cost::UNKNOWN);
            if let Some(Ok(written)) = results.next() {
                let bytes = written.as_ref().map_or(0, |written| written.bytes);
                done.push((&write.write.table, bytes as usize, cost));
            } else {
                let unprocessed = unprocessed_items.entry(write.name).or_default();
                unprocessed.push(write.request);
            }
        }
        to_json(&Response {
            unprocessed_items,
            consumed_capacity: self.wanted.report(&done, Units::plain),
            item_collection_metrics: cost::collections(&done),
            outcome_unknown: self.sync_id.map(|_| is_unknown),
        })
    }
}

/// The member `RequestItems`: what to do with each table.
fn request_items<'r>(request: &'r Json<'r>) -> Result<BTreeMap<&'r str, &'r Json<'r>>, Error> {
    let items = match member::required(request, "RequestItems")? {
        // DynamoDB's error has no message.
        Json::Array(_) => return Err(Error::serialization("")),
        items => items.as_object()?,
    };
    member::check_length("RequestItems", items.len(), usize::MAX)?;
    Ok(items
        .iter()
        .map(|(name, request)| (name.as_ref(), request))
        .collect())
}

#[cfg(test)]
mod tests;
