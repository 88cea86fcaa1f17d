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
    local_keys: Vec<IndexKey>,
    global_keys: Vec<IndexKey>,
    vectors: Vec<Vector>,
}

/// The attribute of a vector index. An item need not have it.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Vector {
    attribute: String,
    dimensions: usize,
}

/// The partition key or the sort key of an index. An item need not have its attributes.
#[derive(Debug, Clone, PartialEq, Eq)]
struct IndexKey {
    attributes: Vec<String>,
    /// For all of them together.
    most_bytes: usize,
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
        Self {
            keys: keys.cloned().collect(),
            types,
            local_keys: index_keys(&table["LocalSecondaryIndexes"]),
            global_keys: index_keys(&table["GlobalSecondaryIndexes"])
                .into_iter()
                .chain(list(&table["VectorIndexes"]).map(search_key))
                .collect(),
            vectors: list(&table["VectorIndexes"]).filter_map(vector).collect(),
        }
    }

    /// The same table before it gets its global and vector indexes. They skip the items that are
    /// already there and don't fit.
    #[must_use]
    pub fn before_global_indexes(self) -> Self {
        Self {
            global_keys: Vec::new(),
            vectors: Vec::new(),
            ..self
        }
    }

    pub(crate) fn type_of(&self, attribute: &str) -> Option<Kind> {
        let found = self.types.iter().find(|(name, _)| name == attribute);
        found.map(|(_, kind)| *kind)
    }

    /// Whether both have the same keys, and give no key attribute of an index different types.
    pub(crate) fn agrees_with(&self, other: &Self) -> bool {
        let agrees =
            |(name, kind): &(String, Kind)| other.type_of(name).is_none_or(|it| it == *kind);
        self.keys == other.keys && self.types.iter().all(agrees)
    }

    /// Checks that the table can hold the item. Returns a text that is equal for equal keys.
    pub fn key_of(&self, item: &Item) -> Result<String, String> {
        let has_plain_values = matches!(&self.keys[..], [(name, Kind::B)] if name == "key");
        if item.size > MAX_ITEM_BYTES && !has_plain_values {
            return Err(item::TOO_LARGE.to_owned());
        }
        let mut key = String::new();
        for ((name, kind), limit) in self.keys.iter().zip(MAX_KEY_BYTES) {
            let value = key_attribute(item, name, *kind, limit)?;
            let (text, _) = value.ok_or_else(|| problem(name, "is missing"))?;
            key.extend([&*text.len().to_string(), ":", &*text]);
        }
        Ok(key)
    }

    /// The values in a text of [`key_of`](Self::key_of), for a message.
    pub fn show_key(mut key: &str) -> String {
        let mut values = Vec::new();
        while let Some((length, rest)) = key.split_once(':')
            && let Some((value, rest)) =
                length.parse().ok().and_then(|it| rest.split_at_checked(it))
        {
            values.push(quoted(&value.escape_debug().to_string()));
            key = rest;
        }
        values.join(", ")
    }

    /// Checks that the table and its local indexes can hold the item.
    pub(crate) fn check(&self, item: &Item) -> Result<(), String> {
        self.key_of(item)?;
        self.check_index_keys(item, &self.local_keys)
    }

    /// Checks that all indexes let a client write the item.
    pub fn check_indexes(&self, item: &Item) -> Result<(), String> {
        self.check_index_keys(item, &self.local_keys)?;
        self.check_index_keys(item, &self.global_keys)?;
        self.vectors.iter().try_for_each(|it| it.check(item))
    }

    fn check_index_keys(&self, item: &Item, keys: &[IndexKey]) -> Result<(), String> {
        for key in keys {
            let mut free_bytes = key.most_bytes;
            for name in &key.attributes {
                if let Some(kind) = self.type_of(name)
                    && let Some((_, size)) = key_attribute(item, name, kind, free_bytes)?
                {
                    free_bytes -= size;
                }
            }
        }
        Ok(())
    }
}

fn index_keys(indexes: &Value) -> Vec<IndexKey> {
    let mut keys = Vec::new();
    for index in list(indexes) {
        for (key_type, most_bytes) in ["HASH", "RANGE"].into_iter().zip(MAX_KEY_BYTES) {
            let parts = list(&index["KeySchema"]).filter(|it| it["KeyType"] == key_type);
            let names = parts.filter_map(|it| it["AttributeName"].as_str());
            keys.push(IndexKey {
                attributes: names.map(str::to_owned).collect(),
                most_bytes,
            });
        }
    }
    keys
}

/// The attributes by which a vector index can filter.
fn search_key(index: &Value) -> IndexKey {
    let names = list(&index["SearchSchema"]).filter_map(|it| it["AttributeName"].as_str());
    IndexKey {
        attributes: names.map(str::to_owned).collect(),
        most_bytes: MAX_ITEM_BYTES,
    }
}

fn vector(index: &Value) -> Option<Vector> {
    Some(Vector {
        attribute: index["VectorAttribute"]["AttributeName"]
            .as_str()?
            .to_owned(),
        dimensions: index["Dimensions"].as_u64()?.try_into().ok()?,
    })
}

impl Vector {
    fn check(&self, item: &Item) -> Result<(), String> {
        let Some((kind, content)) = attribute(item, &self.attribute) else {
            return Ok(());
        };
        let is_number = |it| item::typed(it).is_some_and(|(kind, _)| kind == Kind::N);
        let elements = || json::elements(content);
        if kind == Kind::L && elements().count() == self.dimensions && elements().all(is_number) {
            return Ok(());
        }
        Err(format!(
            "the attribute {} must be a list of {} numbers",
            quoted(&self.attribute),
            self.dimensions
        ))
    }
}

/// The type and the content of an attribute. Of two with one name, the last one counts.
fn attribute<'a>(item: &'a Item, name: &str) -> Option<(Kind, &'a str)> {
    let values = json::members(&item.json)
        .filter(|(other, _)| json::string(other).is_some_and(|other| other == name));
    values.last().and_then(|(_, value)| item::typed(value))
}

fn problem(attribute: &str, text: &str) -> String {
    format!("the key attribute {} {text}", quoted(attribute))
}

/// A text that is equal for equal values, and the value's size. `None` if the item lacks the attribute.
fn key_attribute<'a>(
    item: &'a Item,
    name: &str,
    kind: Kind,
    limit: usize,
) -> Result<Option<(Cow<'a, str>, usize)>, String> {
    let Some((found, content)) = attribute(item, name) else {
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
    Ok(Some((text, size)))
}
