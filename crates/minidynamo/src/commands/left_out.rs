//! The items that an index has left out.
//!
//! An item that is older than an index may have a value that does not fit it, such as NULL or an
//! empty string as its key. The item may keep that value, but no write can give it to an item.

use std::pin::pin;

use futures::TryStreamExt as _;
use items::{EncodedItem, KeySchema};
use model::{Index, Projected};
use serde_json::{Map, Value, json};

use super::call::Operation;
use super::described::{self, key_schema};
use super::json_list::elements;
use super::{Context, pages};
use crate::failure::Failure;

/// Tells whether one index has left an item out.
pub(super) struct LeftOut {
    table: String,
    schema: KeySchema,
    index: Index,
}

impl LeftOut {
    /// `table` is a description, as in the response to `DescribeTable`.
    pub(super) fn of(table: &Value, index: &str) -> Result<Self, Failure> {
        let name = table["TableName"].as_str().unwrap_or_default();
        let found = indexes(table).into_iter().find(|it| it.name == index);
        let (Some(schema), Some(index)) = (key_schema(table), found) else {
            return Err(Failure::usage(format!(
                "table {name} has no index {}: see `minidynamo describe-table {name} --definition`",
                index.escape_debug()
            )));
        };
        Ok(Self {
            table: name.to_owned(),
            schema,
            index,
        })
    }

    /// `item` is DynamoDB's JSON.
    pub(super) fn includes(&self, item: &str) -> Result<bool, Failure> {
        let (_, item) = pages::parse_item(item, &self.schema)?;
        Ok(unfit_attributes(&self.index, &item).next().is_some())
    }

    /// Scans the whole table.
    pub(super) async fn count(&self, context: &Context) -> Result<u64, Failure> {
        let mut needed: Vec<_> = self.index.names(&self.schema).collect();
        needed.sort_unstable();
        needed.dedup();
        let placeholders = (0..).map(|number| format!("#n{number}"));
        let names: Map<_, _> = placeholders
            .zip(needed.iter().map(|it| json!(it)))
            .collect();
        let projection: Vec<_> = names.keys().map(String::as_str).collect();
        let request = json!({
            "ProjectionExpression": projection.join(","),
            "ExpressionAttributeNames": names,
        });
        let scan = pages::consistent(context, &self.table, Operation::Scan, request);
        let mut scan = pin!(scan);
        let mut count = 0;
        while let Some(page) = scan.try_next().await? {
            for item in &page.items {
                count += u64::from(self.includes(item.get())?);
            }
        }
        Ok(count)
    }
}

/// Whether this index would refuse the write that takes an item from `present` to `wanted`.
pub(super) fn refuses(index: &Index, present: Option<&EncodedItem>, wanted: &EncodedItem) -> bool {
    let is_written = |name| present.and_then(|it| it.get(name)) != wanted.get(name);
    unfit_attributes(index, wanted).any(is_written)
}

fn unfit_attributes<'a>(index: &'a Index, item: &EncodedItem) -> impl Iterator<Item = &'a str> {
    let keys = index.invalid_parts(item).into_iter();
    let keys = keys.map(|(key, _)| key.name.as_str());
    keys.chain(index.vector_faults(item).map(|(name, _)| name))
}

/// What the indexes in a table's description demand of items. A local index is as old as its table.
pub(super) fn indexes(table: &Value) -> Vec<Index> {
    let global = elements(&table["GlobalSecondaryIndexes"]);
    let all = global.chain(elements(&table["VectorIndexes"]));
    let index = |it: &Value| Index {
        // The listed attributes don't decide which items fit, so a count need not read them.
        projected: Projected::All,
        ..described::index(table, it)
    };
    all.map(index).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn table() -> Value {
        let key = |name: &str, role: &str| json!({"AttributeName": name, "KeyType": role});
        let text = |name| json!({"AttributeName": name, "AttributeType": "S"});
        let definitions = ["id", "a", "b", "c", "f"].map(text);
        json!({
            "TableName": "people",
            "AttributeDefinitions": definitions,
            "KeySchema": [key("id", "HASH")],
            "GlobalSecondaryIndexes": [{
                "IndexName": "global",
                "KeySchema": [key("a", "HASH"), key("b", "RANGE"), key("c", "RANGE")],
            }],
            "VectorIndexes": [{
                "IndexName": "near", "Dimensions": 1, "VectorAttribute": {"AttributeName": "v"},
                "SearchSchema": [{"AttributeName": "f", "SearchSchemaElementType": "INLINE_FILTER"}],
            }],
        })
    }

    fn item(mut attributes: Value) -> String {
        attributes["id"] = json!({"S": "1"});
        attributes.to_string()
    }

    #[test]
    fn an_item_is_left_out_for_a_value_that_does_not_fit_and_not_for_a_missing_one() {
        let long = json!({"S": "x".repeat(600)});
        for (attributes, expected) in [
            (json!({}), None),
            (json!({"a": long, "b": long}), None),
            (json!({"a": {"NULL": true}}), Some("global")),
            (json!({"a": {"S": ""}}), Some("global")),
            (json!({"b": long, "c": long}), Some("global")),
            (json!({"v": {"L": [{"N": "1"}]}, "f": {"S": "x"}}), None),
            (json!({"v": {"L": []}}), Some("near")),
            (json!({"f": {"N": "1"}}), Some("near")),
        ] {
            let item = item(attributes);
            for index in ["global", "near"] {
                let found = LeftOut::of(&table(), index).unwrap().includes(&item);
                assert_eq!(found.unwrap(), expected == Some(index), "{index} {item}");
            }
        }
        assert!(LeftOut::of(&table(), "other").is_err());
    }

    #[test]
    fn an_item_may_keep_such_a_value_but_not_get_it() {
        let schema = key_schema(&table()).unwrap();
        let encoded = |attributes| pages::parse_item(&item(attributes), &schema).unwrap().1;
        let wanted = encoded(json!({"a": {"S": ""}}));
        for (present, is_refused) in [
            (None, true),
            (Some(json!({})), true),
            (Some(json!({"a": {"S": "mended"}})), true),
            (Some(json!({"a": {"S": ""}, "other": {"N": "1"}})), false),
        ] {
            let present = present.map(encoded);
            let found = refuses(&indexes(&table())[0], present.as_ref(), &wanted);
            assert_eq!(found, is_refused, "{present:?}");
        }
    }
}
