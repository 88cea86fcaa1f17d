//! What a table demands of its items.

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
            let problem = |text: &str| format!("the key attribute {} {text}", quoted(name));
            // Of two attributes with one name, the last one counts.
            let values = json::members(&item.json)
                .filter(|(other, _)| json::string(other).is_some_and(|other| other == *name));
            let value = values.last().and_then(|(_, value)| item::typed(value));
            let (found, content) = value.ok_or_else(|| problem("is missing"))?;
            if found != *kind {
                let (found, kind) = (found.name(), kind.name());
                return Err(problem(&format!("has the type {found}, not {kind}")));
            }
            let (text, size) = item::scalar(found, content)?;
            if !(1..=limit).contains(&size) {
                return Err(problem(&format!("must have 1 to {limit} bytes")));
            }
            key.extend([&*text.len().to_string(), ":", &*text]);
        }
        Ok(key)
    }
}
