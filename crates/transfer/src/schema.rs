//! What a table demands of its items.

use std::borrow::Cow;

use items::Kind;
use items::limits::MAX_ITEM_BYTES;
use serde_json::Value;

use crate::definition::list;
use crate::error::quoted;
use crate::item::{self, Item};
use crate::json;

/// The longest partition key and the longest sort key.
const MAX_KEY_BYTES: [usize; 2] = [2048, 1024];

/// The key attributes of a table and of its indexes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Schema {
    /// The partition key, and the sort key if there is one.
    pub keys: Vec<(String, Kind)>,
    /// Also those of the indexes.
    types: Vec<(String, Kind)>,
}

impl Schema {
    /// Reads a table's description, as in the response to `DescribeTable`.
    pub fn of(table: &Value) -> Self {
        let types = list(&table["AttributeDefinitions"]).filter_map(|it| {
            let kind = Kind::from_name(it["AttributeType"].as_str()?)?;
            Some((it["AttributeName"].as_str()?.to_owned(), kind))
        });
        let types: Vec<_> = types.collect();
        let keys = list(&table["KeySchema"])
            .filter_map(|key| types.iter().find(|(name, _)| key["AttributeName"] == *name));
        let keys = keys.cloned().collect();
        Self { keys, types }
    }

    pub(crate) fn type_of(&self, attribute: &str) -> Option<Kind> {
        let found = self.types.iter().find(|(name, _)| name == attribute);
        found.map(|(_, kind)| *kind)
    }

    /// Checks that the table can hold the item. Returns a text that is equal for equal keys.
    pub fn key_of(&self, item: &Item) -> Result<String, String> {
        let has_plain_values = matches!(&self.keys[..], [(name, Kind::B)] if name == "key");
        if item.size > MAX_ITEM_BYTES && !has_plain_values {
            return Err(item::TOO_LARGE.to_owned());
        }
        let mut key = String::new();
        for ((name, kind), limit) in self.keys.iter().zip(MAX_KEY_BYTES) {
            let text = key_attribute(item, name, *kind, limit)?;
            let text = text.ok_or_else(|| problem(name, "is missing"))?;
            key.extend([&*text.len().to_string(), ":", &*text]);
        }
        Ok(key)
    }

    /// Checks the sort key of a local index, which an item need not have.
    pub(crate) fn check_local_key(&self, item: &Item, name: &str) -> Result<(), String> {
        let check = |kind| key_attribute(item, name, kind, MAX_KEY_BYTES[1]).map(drop);
        self.type_of(name).map_or(Ok(()), check)
    }
}

fn problem(attribute: &str, text: &str) -> String {
    format!("the key attribute {} {text}", quoted(attribute))
}

/// A text that is equal for equal values. `None` if the item lacks the attribute.
fn key_attribute<'a>(
    item: &'a Item,
    name: &str,
    kind: Kind,
    limit: usize,
) -> Result<Option<Cow<'a, str>>, String> {
    // Of two attributes with one name, the last one counts.
    let values = json::members(&item.json)
        .filter(|(other, _)| json::string(other).is_some_and(|other| other == name));
    let Some((found, content)) = values.last().and_then(|(_, value)| item::typed(value)) else {
        return Ok(None);
    };
    if found != kind {
        let text = format!("has the type {}, not {}", found.name(), kind.name());
        return Err(problem(name, &text));
    }
    let (text, size) = item::scalar(found, content)?;
    if !(1..=limit).contains(&size) {
        return Err(problem(name, &format!("must have 1 to {limit} bytes")));
    }
    Ok(Some(text))
}
