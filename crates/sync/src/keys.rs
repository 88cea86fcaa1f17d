//! Finds the key in an item's JSON.

use std::collections::BTreeMap;
use std::fmt;

use items::Number;
use serde::de::{IgnoredAny, MapAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Value;
use serde_json::value::RawValue;

use crate::Error;

/// A key in DynamoDB's JSON. Equal keys have the same text, however a server spells them.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub(crate) struct Key(Box<str>);

impl Key {
    pub(crate) fn as_str(&self) -> &str {
        &self.0
    }
}

/// The same JSON, with escapes for what a terminal or a one-line message would change.
impl fmt::Display for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut last = '{';
        for c in self.0.chars() {
            if c.is_control() || (c.is_whitespace() && (c != ' ' || last == ' ')) {
                write!(f, "\\u{:04x}", u32::from(c))?;
            } else {
                write!(f, "{c}")?;
            }
            last = c;
        }
        Ok(())
    }
}

/// The name and type of the partition key, and then of the sort key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Schema(Vec<(String, String)>);

impl Schema {
    #[cfg(test)]
    pub(crate) fn of(attributes: &[(&str, &str)]) -> Self {
        Self(
            attributes
                .iter()
                .map(|it| (it.0.into(), it.1.into()))
                .collect(),
        )
    }

    /// Reads a table's description.
    pub(crate) fn of_table(table: &Value) -> Option<Self> {
        let keys = table["KeySchema"].as_array()?;
        let definitions = table["AttributeDefinitions"].as_array()?;
        let attribute = |role: &&str| {
            let name = keys.iter().find(|it| it["KeyType"] == *role)?["AttributeName"].as_str()?;
            let typed = definitions.iter().find(|it| it["AttributeName"] == name)?;
            Some((name.to_owned(), typed["AttributeType"].as_str()?.to_owned()))
        };
        let roles = ["HASH", "RANGE"].get(..keys.len().max(1))?;
        roles.iter().map(attribute).collect::<Option<_>>().map(Self)
    }

    pub(crate) fn names(&self) -> impl Iterator<Item = &str> {
        self.0.iter().map(|(name, _)| name.as_str())
    }

    pub(crate) fn key(&self, item: &RawValue) -> Result<Key, Error> {
        let found = item.deserialize_map(self).ok();
        let whole = found.filter(|it| it.len() == self.0.len());
        let text = whole.and_then(|it| serde_json::to_string(&it).ok());
        text.map(|it| Key(it.into())).ok_or_else(|| {
            Error::Failed(format!(
                "a server sent an item without the key {self}: check whether its table was replaced"
            ))
        })
    }
}

impl fmt::Display for Schema {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let parts = self
            .0
            .iter()
            .map(|(name, kind)| format!("`{name}` ({kind})"));
        f.write_str(&parts.collect::<Vec<_>>().join(" and "))
    }
}

/// The value of a key attribute.
#[derive(Serialize, Deserialize)]
pub(crate) enum Scalar {
    S(String),
    N(Decimal),
    B(String),
}

/// A number in one spelling. What is no number of DynamoDB keeps its text.
#[derive(PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(from = "String")]
pub(crate) struct Decimal(String);

impl From<String> for Decimal {
    fn from(text: String) -> Self {
        Self(text.parse::<Number>().map_or(text, |it| it.to_string()))
    }
}

/// Keeps only the key attributes, because the tree of a whole item can take many megabytes.
impl<'de> Visitor<'de> for &Schema {
    type Value = BTreeMap<String, Scalar>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an item")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut item: A) -> Result<Self::Value, A::Error> {
        let mut key = BTreeMap::new();
        while let Some(name) = item.next_key::<String>()? {
            if self.names().any(|it| it == name) {
                key.insert(name, item.next_value()?);
            } else {
                item.next_value::<IgnoredAny>()?;
            }
        }
        Ok(key)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_is_shown_as_json_that_survives_a_terminal() {
        let key = Key("{\"id\":{\"S\":\"é \u{9b}  \u{a0}\"}}".into());
        assert_eq!(key.to_string(), r#"{"id":{"S":"é \u009b \u0020\u00a0"}}"#);
    }

    #[test]
    fn a_key_has_one_spelling() {
        let schema = Schema::of(&[("é", "S"), ("n", "N")]);
        let key = |text| schema.key(serde_json::from_str(text).unwrap());
        for item in [
            r#"{"é":{"S":"a/"},"n":{"N":"10"}}"#,
            r#"{ "n": {"N": "1.0E1"}, "m": {"M": {"n": {"N": "2"}}}, "\u00e9": {"S": "a\/"} }"#,
        ] {
            assert_eq!(
                key(item).unwrap().as_str(),
                r#"{"n":{"N":"10"},"é":{"S":"a/"}}"#
            );
        }
        for item in [
            "[]",
            r#"{"n":{"N":"1"}}"#,
            r#"{"n":{"N":"1"},"é":{"L":[]}}"#,
        ] {
            assert!(key(item).is_err(), "{item}");
        }
    }
}
