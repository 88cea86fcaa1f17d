//! A hash of an item's value, however a server spells it.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash, Hasher};

use serde::Deserialize;
use serde_json::value::RawValue;

use crate::keys::Decimal;

/// Each value becomes its digest as soon as it is parsed, so no tree of the item exists.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Deserialize)]
#[serde(from = "Typed")]
pub(super) struct Digest(pub(super) u64);

#[derive(Hash, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
enum Typed {
    S(String),
    N(Decimal),
    B(String),
    Bool(bool),
    Null(bool),
    Ss(BTreeSet<String>),
    Ns(BTreeSet<Decimal>),
    Bs(BTreeSet<String>),
    L(Vec<Digest>),
    M(BTreeMap<String, Digest>),
}

impl From<Typed> for Digest {
    fn from(value: Typed) -> Self {
        Self(hash(&value))
    }
}

impl Digest {
    /// An item with a value of an unknown type equals only the same text.
    pub(super) fn of(item: &RawValue) -> Self {
        match serde_json::from_str(item.get()) {
            Ok(attributes) => Typed::M(attributes).into(),
            Err(_) => Self(hash(&item.get())),
        }
    }
}

pub(super) fn hash(value: &impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn items_are_compared_by_value() {
        let digest =
            |value| Digest::of(&RawValue::from_string(format!(r#"{{"a":{value}}}"#)).unwrap());
        for (one, other, is_equal) in [
            (r#"{"N":"1.50"}"#, r#"{"N":"15e-1"}"#, true),
            (r#"{"NS":["1","2"]}"#, r#"{"NS":["2.0","1"]}"#, true),
            (r#"{"SS":["é","b"]}"#, r#"{"SS":["b","\u00e9"]}"#, true),
            (r#"{"BS":["YQ==",""]}"#, r#"{"BS":["","YQ=="]}"#, true),
            (
                r#"{"M":{"x":{"NULL":true},"y":{"BOOL":true}}}"#,
                r#"{"M":{"y":{"BOOL":true},"x":{"NULL":true}}}"#,
                true,
            ),
            (
                r#"{"N":"9007199254740993"}"#,
                r#"{"N":"9007199254740992"}"#,
                false,
            ),
            (r#"{"N":"1"}"#, r#"{"S":"1"}"#, false),
            (r#"{"SS":["a","bc"]}"#, r#"{"SS":["ab","c"]}"#, false),
            (
                r#"{"L":[{"N":"1"},{"N":"2"}]}"#,
                r#"{"L":[{"N":"2"},{"N":"1"}]}"#,
                false,
            ),
            (r#"{"L":[]}"#, r#"{"M":{}}"#, false),
            (r#"{"X":1}"#, r#"{"X":2}"#, false),
        ] {
            assert_eq!(digest(one) == digest(other), is_equal, "{one} {other}");
        }
    }
}
