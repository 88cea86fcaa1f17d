//! Reads of a page of items: Query and Scan.

use std::collections::BTreeSet;
use std::ops::RangeBounds;

use items::{EncodedItem, KeyAttribute, KeySchema, Op, Program, Projection};
use model::{
    Consistency, HashRange, Index, IndexSource, Key, KeyHash, Page, Projected, Scan, Select, Table,
    TableId, TableName, limits,
};
use serde::Serialize;

use crate::body::{ItemJson, MAX_PAGE_JSON_BYTES, fitting, json_bytes, to_json_within};
use crate::capacity::{ConsumedCapacity, Detail, Units};
use crate::constraints::{Constraints, Member};
use crate::expression::{KeyCondition, Substitutions};
use crate::index::{self, Found};
use crate::json::Json;
use crate::{Error, attribute, key, legacy, member, table_name, units};

/// A read of a page of items.
#[derive(Debug, Clone)]
pub struct ReadPage {
    /// The table.
    pub table: TableName,
    /// How recent the result must be.
    pub consistency: Consistency,
    /// Only for a Query: which items to read.
    pub(crate) condition: Option<KeyCondition>,
    after: Option<EncodedItem>,
    /// What does not depend on the table's schema.
    pub(crate) scan: Scan,
    index: Option<String>,
    /// `Select` is `ALL_ATTRIBUTES`.
    pub(crate) wants_all: bool,
    pub(crate) capacity: Detail,
    /// Only for a Query: the server is `local`.
    is_local: bool,
}

/// What a request reads.
#[derive(Debug, Clone)]
pub struct Plan {
    /// Only for an index: the table that has its entries, and where in it they are.
    pub index: Option<(TableId, IndexSource)>,
    /// Which items or entries.
    pub scan: Scan,
}

/// What a page has read.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub struct Usage {
    /// The items that the filter has left.
    pub count: u32,
    /// The items that were evaluated.
    pub scanned: u32,
    /// The read units in the table.
    pub table_units: f64,
    /// The read units in the index.
    pub index_units: f64,
}

impl ReadPage {
    /// `Query`
    pub fn query(request: &Json<'_>) -> Result<Self, Error> {
        Self::query_with(request, false)
    }

    /// Like DynamoDB, `local` fetches nothing from the table for a filter alone.
    pub(crate) fn query_with(request: &Json<'_>, is_local: bool) -> Result<Self, Error> {
        let table = table_name::parse(request)?;
        // DynamoDB reports this member before `Select`.
        Detail::parse_of_read(request)?;
        legacy::refuse_mixed(request)?;
        let mut substitutions = Substitutions::parse(request)?;
        let condition = match member::text(request, "KeyConditionExpression")? {
            Some(text) => Some(substitutions.key_condition(text)?),
            None => legacy::key_condition(request)?,
        };
        if condition.is_none() {
            return Err(Error::validation(
                "Either the KeyConditions or KeyConditionExpression parameter must be specified \
                 in the request.",
            ));
        }
        let mut page = Self::parse(request, table, substitutions, "QueryFilter")?;
        let forward = request
            .get("ScanIndexForward")
            .map_or(Ok(true), Json::as_bool)?;
        page.scan.backward = !forward;
        Ok(Self {
            condition,
            is_local,
            ..page
        })
    }

    /// `Scan`
    pub fn scan(request: &Json<'_>) -> Result<Self, Error> {
        let table = table_name::parse(request)?;
        legacy::refuse_mixed(request)?;
        let segment = parse_segment(request)?;
        let mut page = Self::parse(
            request,
            table,
            Substitutions::parse_naming_keys(request)?,
            "ScanFilter",
        )?;
        page.scan.hashes = segment;
        Ok(page)
    }

    fn parse(
        request: &Json<'_>,
        table: TableName,
        mut substitutions: Substitutions<'_>,
        legacy_filter: &'static str,
    ) -> Result<Self, Error> {
        let filter = match member::text(request, "FilterExpression")? {
            Some(text) => Some(substitutions.condition("FilterExpression", text)?),
            None => legacy::filter(request, legacy_filter)?,
        };
        let projection = match member::text(request, "ProjectionExpression")? {
            Some(text) => Some(substitutions.projection(text)?),
            None => legacy::projection(request)?,
        };
        substitutions.finish()?;

        let after = request
            .get("ExclusiveStartKey")
            .map(attribute::parse_item)
            .transpose()?;
        let limit = member::integer(request, "Limit", 1..=u32::MAX)?;
        let counted_in_query = |error: Error| {
            if legacy_filter == "QueryFilter" {
                error.counted()
            } else {
                error
            }
        };
        Ok(Self {
            table,
            consistency: member::consistency(request)?,
            condition: None,
            after,
            scan: Scan {
                hashes: HashRange::ALL,
                partition: None,
                backward: false,
                after: None,
                limit: limit.unwrap_or(u32::MAX),
                max_bytes: limits::MAX_PAGE_BYTES as u32,
                filter,
                select: parse_select(request, projection).map_err(counted_in_query)?,
            },
            index: member::text(request, "IndexName")?
                .map(index_name)
                .transpose()?,
            wants_all: member::text(request, "Select")? == Some("ALL_ATTRIBUTES"),
            capacity: Detail::parse_of_read(request)?,
            is_local: false,
        })
    }

    /// What to read from this table.
    pub fn read(&self, table: &Table) -> Result<Plan, Error> {
        let schema = &table.settings.schema;
        if let Some(name) = &self.index {
            refuse_vector_index(table, name, self.condition.is_some())?;
        }
        let found = self.index.as_ref().map(|name| index::find(table, name));
        let found = found.transpose()?;
        let source = found.map(|found| self.source(found, schema)).transpose()?;
        let index = found.map(|found| found.index);
        let mut scan = self.scan.clone();
        if let Some(condition) = &self.condition {
            let partition = match index {
                Some(index) => condition.entries(index)?,
                None => condition.partition(schema)?,
            };
            if let Some(filter) = &scan.filter {
                match index {
                    Some(index) => refuse_key_attributes(filter, index.attributes())?,
                    None => refuse_key_attributes(filter, schema.attributes())?,
                }
            }
            let KeyHash(hash) = KeyHash::of(&partition.key);
            scan.hashes = HashRange {
                first: hash,
                last: hash,
            };
            scan.partition = Some(partition);
        }
        if let Some(after) = &self.after {
            scan.after = Some(start(after, schema, index, &scan)?);
        }
        // A filter may need whole items although the result has only the index's attributes.
        if scan.select == Select::All
            && !self.wants_all
            && let Some(IndexSource::Local {
                whole_items: true, ..
            }) = source
            && let Some(projection) = index.and_then(|index| index.projection(schema))
        {
            scan.select = Select::Parts(projection);
        }
        let index = found.map(|found| found.table).zip(source);
        Ok(Plan { index, scan })
    }

    /// Where to read an index. A local index can get from the table what its entries lack.
    fn source(&self, found: Found<'_>, schema: &KeySchema) -> Result<IndexSource, Error> {
        let Found { index, source, .. } = found;
        let has_all = index.projected == Projected::All;
        let lacks = |name: &&String| !has_all && index.names(schema).all(|known| known != *name);
        let selected = match &self.scan.select {
            Select::Parts(parts) => &parts.0[..],
            _ => &[],
        };
        let lacking = selected.iter().map(|path| &path.attribute).filter(lacks);
        let lacking: Vec<_> = lacking.map(String::as_str).collect();
        let name = &index.name;
        let filtered = self.scan.filter.iter().flat_map(attributes).filter(lacks);
        let filtered: Vec<_> = filtered.map(String::as_str).collect();
        match source {
            IndexSource::Local { number, .. } => {
                let result_needs_items = (self.wants_all && !has_all) || !lacking.is_empty();
                if self.is_local && !result_needs_items && !filtered.is_empty() {
                    return Err(unprojected_filter(name, &filtered.join(", ")));
                }
                let whole_items = result_needs_items || !filtered.is_empty();
                Ok(IndexSource::Local {
                    number,
                    whole_items,
                })
            }
            _ if self.consistency == Consistency::Strong => Err(Error::validation(
                "Consistent reads are not supported on global secondary indexes",
            )),
            _ if self.wants_all && !has_all => Err(Error::invalid_value(&format!(
                "Select type ALL_ATTRIBUTES is not supported for global secondary index {name} \
                 because its projection type is not ALL"
            ))),
            _ if !lacking.is_empty() => Err(Error::invalid_value(&format!(
                "Global secondary index {name} does not project [{}]",
                lacking.join(", ")
            ))),
            _ if self.condition.is_some() && !filtered.is_empty() => {
                Err(unprojected_filter(name, &filtered.join(", ")))
            }
            IndexSource::Items => Ok(source),
        }
    }

    /// The response. It ends before the page does if its JSON would be too long.
    pub fn response(&self, table: &Table, page: &Page) -> Vec<u8> {
        if let Some(body) = self.response_within(table, page, MAX_PAGE_JSON_BYTES) {
            return body;
        }
        let lengths = page.items.iter().map(|it| json_bytes(&it.1.value));
        let (count, mut page) = (fitting(lengths, MAX_PAGE_JSON_BYTES), page.clone());
        if count < page.items.len() {
            page.scanned = page
                .scanned
                .saturating_sub((page.items.len() - count) as u32);
            page.count = count as u32;
            page.items.truncate(count);
            page.last_key = page.items.last().map(|it| it.0.clone());
        }
        self.response_within(table, &page, usize::MAX)
            .unwrap_or_default()
    }

    fn response_within(&self, table: &Table, page: &Page, most: usize) -> Option<Vec<u8>> {
        #[derive(Serialize)]
        #[serde(rename_all = "PascalCase")]
        struct Response<'a> {
            #[serde(skip_serializing_if = "Option::is_none")]
            items: Option<Vec<ItemJson>>,
            count: u32,
            scanned_count: u32,
            #[serde(skip_serializing_if = "Option::is_none")]
            last_evaluated_key: Option<ItemJson>,
            #[serde(skip_serializing_if = "Option::is_none")]
            consumed_capacity: Option<ConsumedCapacity<'a>>,
        }

        let items = page.items.iter();
        let items = items.map(|(_, item)| ItemJson(EncodedItem::from_bytes(item.value.clone())));
        // Without this member, the client would believe that there are no more pages. So an empty
        // key, which the next request can't use, is better than none.
        let last_key = page.last_key.as_ref();
        let schema = &table.settings.schema;
        let found = self.found(table);
        let last_key = last_key.map(|key| match found {
            Some(found) => found.index.key_attributes(schema, key),
            None => schema.item(&key.partition, &key.sort),
        });
        let response = Response {
            items: (self.scan.select != Select::Count).then(|| items.collect()),
            count: page.count,
            scanned_count: page.scanned,
            last_evaluated_key: last_key.map(|key| ItemJson(key.unwrap_or_default())),
            consumed_capacity: self.consumed(table, page),
        };
        to_json_within(&response, response.items.iter().flatten(), most)
    }

    /// The index that it reads.
    pub fn index(&self) -> Option<&str> {
        self.index.as_deref()
    }

    fn found<'t>(&self, table: &'t Table) -> Option<Found<'t>> {
        index::find(table, self.index.as_ref()?).ok()
    }

    /// What a page of this table has read.
    pub fn usage(&self, table: &Table, page: &Page) -> Usage {
        let (found, schema) = (self.found(table), &table.settings.schema);
        let units = |bytes: u64| units::read(bytes as usize, self.consistency);
        let (bytes, scanned) = (u64::from(page.bytes), u64::from(page.scanned));
        let (table_units, index_units) = match found.map(|found| self.source(found, schema)) {
            None => (units(bytes), 0.0),
            // Each item is fetched on its own. Only their total size is known, so the average must
            // do, and the index counts as little as possible.
            Some(Ok(IndexSource::Local {
                whole_items: true, ..
            })) => (
                f64::from(page.scanned) * units(bytes / scanned.max(1)),
                units(0),
            ),
            Some(_) => (0.0, units(bytes)),
        };
        Usage {
            count: page.count,
            scanned: page.scanned,
            table_units,
            index_units,
        }
    }

    fn consumed<'a>(&'a self, table: &'a Table, page: &Page) -> Option<ConsumedCapacity<'a>> {
        let usage = (self.capacity != Detail::None).then(|| self.usage(table, page))?;
        let of_table = Units::plain(usage.table_units);
        let mut capacity = self.capacity.report(&self.table, of_table)?;
        if let Some(Found { index, source, .. }) = self.found(table) {
            capacity.add_index(&index.name, source == IndexSource::Items, usage.index_units);
        }
        Some(capacity)
    }
}

/// The members `Segment` and `TotalSegments`: one of several equal parts of the table, or all of
/// it.
fn parse_segment(request: &Json<'_>) -> Result<HashRange, Error> {
    let count = member::integer(request, "TotalSegments", 1..=limits::MAX_SEGMENTS)?;
    let segment = member::integer(request, "Segment", 0..=limits::MAX_SEGMENTS - 1)?;
    let required = |missing, present| {
        Error::validation(format!(
            "The {missing} parameter is required but was not present in the request when \
             {present} is present"
        ))
    };
    match (segment, count) {
        (None, None) => Ok(HashRange::ALL),
        (Some(_), None) => Err(required("TotalSegments", "Segment parameter")),
        (None, Some(_)) => Err(required("Segment", "parameter TotalSegments")),
        (Some(segment), Some(count)) => HashRange::part(segment, count).ok_or_else(|| {
            Error::validation(format!(
                "The Segment parameter is zero-based and must be less than parameter \
                 TotalSegments: Segment: {segment} is not less than TotalSegments: {count}"
            ))
        }),
    }
}

fn parse_select(request: &Json<'_>, projection: Option<Projection>) -> Result<Select, Error> {
    let choices = [
        "SPECIFIC_ATTRIBUTES",
        "COUNT",
        "ALL_ATTRIBUTES",
        "ALL_PROJECTED_ATTRIBUTES",
    ];
    let mut constraints = Constraints::default();
    let selected = constraints.choice(&Member::request(request), "Select", &choices)?;
    constraints.check()?;
    let message = match (selected, projection) {
        (None | Some("SPECIFIC_ATTRIBUTES"), Some(projection)) => {
            return Ok(Select::Parts(projection));
        }
        (Some("COUNT"), None) => return Ok(Select::Count),
        (Some("SPECIFIC_ATTRIBUTES"), None) => {
            "Must specify the AttributesToGet or ProjectionExpression when choosing to get \
             SPECIFIC_ATTRIBUTES"
                .to_owned()
        }
        (Some("ALL_PROJECTED_ATTRIBUTES"), None) if request.get("IndexName").is_none() => {
            "ALL_PROJECTED_ATTRIBUTES can be used only when Querying using an IndexName".to_owned()
        }
        (_, None) => return Ok(Select::All),
        (Some(selected), Some(_)) => {
            let projection = if request.get("ProjectionExpression").is_some() {
                "ProjectionExpression"
            } else {
                "AttributesToGet"
            };
            let selected = if selected == "COUNT" {
                "only the Count"
            } else {
                selected
            };
            let message =
                format!("Cannot specify the {projection} when choosing to get {selected}");
            return Err(Error::validation(message).counted());
        }
    };
    Err(Error::validation(message))
}

/// The error for a filter on attributes that an index lacks.
pub(crate) fn unprojected_filter(index: &str, attributes: &str) -> Error {
    Error::invalid_value(&format!(
        "Secondary index {index} does not project one or more filter attributes: [{attributes}]"
    ))
}

/// Only `SearchVectors` reads a vector index.
pub(crate) fn refuse_vector_index(table: &Table, name: &str, is_query: bool) -> Result<(), Error> {
    let mut indexes = table.features.indexes();
    if !indexes.any(|index| index.name == name && index.vector.is_some()) {
        return Ok(());
    }
    Err(Error::validation(if is_query {
        "Query operation not supported on this index type."
    } else {
        "Scan operation not supported on this index type"
    }))
}

pub(crate) fn index_name(name: &str) -> Result<String, Error> {
    let checked = table_name::plain(name);
    Ok(checked
        .map_err(|rule| Error::constraint("IndexName", rule))?
        .into())
}

/// The attributes that a filter reads.
pub(crate) fn attributes(filter: &Program) -> impl Iterator<Item = &String> {
    filter.0.iter().filter_map(|op| match op {
        Op::Attribute(path) | Op::Exists(path) => Some(&path.attribute),
        _ => None,
    })
}

/// A Query filters by key attributes with its key condition, which reads only matching items.
fn refuse_key_attributes<'k>(
    filter: &Program,
    keys: impl Iterator<Item = &'k KeyAttribute>,
) -> Result<(), Error> {
    let mut keys = keys.map(|attribute| &attribute.name);
    match keys.find(|key| attributes(filter).any(|name| name == *key)) {
        None => Ok(()),
        Some(name) => Err(Error::validation(format!(
            "Filter Expression can only contain non-primary key attributes: Primary key \
             attribute: {name}"
        ))),
    }
}

/// The `ExclusiveStartKey`, which must be among the keys that the request reads.
fn start(
    after: &EncodedItem,
    schema: &KeySchema,
    index: Option<&Index>,
    scan: &Scan,
) -> Result<Key, Error> {
    let invalid = |problem: &str| {
        Error::validation(format!("The provided starting key is invalid: {problem}"))
    };
    // DynamoDB gives no reason if attributes are missing or extra, except in a Scan of a table.
    let of_index = index.into_iter().flat_map(Index::attributes);
    let keys = of_index.chain(schema.attributes());
    let names: BTreeSet<&str> = keys.map(|key| key.name.as_str()).collect();
    if (index.is_some() || scan.partition.is_some()) && after.iter().count() != names.len() {
        return Err(Error::validation("The provided starting key is invalid"));
    }
    let after = match index {
        Some(index) => key::of_entry(after, schema, index),
        None => key::named(after, schema),
    };
    let after = after.map_err(|error| invalid(&error.message))?;
    if let Some(partition) = &scan.partition {
        if after.partition != partition.key {
            return Err(Error::validation(
                "The provided starting key is outside query boundaries based on provided \
                 conditions",
            ));
        }
        if !partition.sort.contains(&after.sort) {
            return Err(Error::validation(
                "The provided starting key does not match the range key predicate",
            ));
        }
    } else if !scan.hashes.contains(after.hash()) {
        return Err(invalid(
            "Invalid ExclusiveStartKey. Please use ExclusiveStartKey with correct Segment.",
        ));
    }
    Ok(after)
}

#[cfg(test)]
mod tests;
