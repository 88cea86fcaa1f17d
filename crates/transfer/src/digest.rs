//! Hashes an item's values, whatever their spelling and order.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use items::Kind;

use crate::item::{self, Item};
use crate::json;

impl Item {
    /// A number that is equal for equal items, within one process.
    pub fn digest(&self) -> u64 {
        let mut hasher = DefaultHasher::new();
        map(&self.json, &mut hasher);
        hasher.finish()
    }
}

fn map(text: &str, hasher: &mut DefaultHasher) {
    // Of two attributes with one name, the last one counts.
    let members = json::members(text).map(|(name, content)| (json::string(name), content));
    let members: BTreeMap<_, _> = members.collect();
    members.len().hash(hasher);
    for (name, content) in members {
        name.hash(hasher);
        value(content, hasher);
    }
}

fn value(text: &str, hasher: &mut DefaultHasher) {
    let Some((kind, content)) = item::typed(text) else {
        return text.hash(hasher);
    };
    kind.name().hash(hasher);
    // Valid base64 has only one spelling, so it needs no decoding.
    let is_number = matches!(kind, Kind::N | Kind::NS);
    let scalar_kind = if is_number { Kind::N } else { Kind::S };
    let canonical = |text| item::scalar(scalar_kind, text).map(|(text, _)| text);
    match kind {
        Kind::S | Kind::N | Kind::B => canonical(content).hash(hasher),
        Kind::SS | Kind::NS | Kind::BS => {
            let mut elements: Vec<_> = json::elements(content).map(canonical).collect();
            elements.sort_unstable();
            elements.hash(hasher);
        }
        Kind::L => {
            let mut length = 0_usize;
            for element in json::elements(content) {
                value(element, hasher);
                length += 1;
            }
            length.hash(hasher);
        }
        Kind::M => map(content, hasher),
        Kind::Bool | Kind::Null => content.hash(hasher),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_equal_items_have_the_same_digest() {
        let groups: [&[&str]; _] = [
            &[
                r#"{"a":1,"b":"é"}"#,
                r#"{"b":"\u00e9", "\u0061":1.0}"#,
                r#"{"a":2,"b":"é","a":10e-1}"#,
                r#"{"a":{"N":"01"},"b":{"S":"é"}}"#,
            ],
            &[r#"{"a":1,"b":"é","a":2}"#],
            &[r#"{"a":"1","b":"é"}"#],
            &[r#"{"a":{"NS":["1","2"]}}"#, r#"{"a":{"NS":["2.0","1"]}}"#],
            &[r#"{"a":{"SS":["1","2"]}}"#],
            &[r#"{"a":[1,2]}"#],
            &[r#"{"a":[2,1]}"#],
            &[r#"{"a":[[1],2]}"#],
            &[r#"{"a":[[1,2]]}"#],
            &[
                r#"{"a":[{"x":0,"y":true}]}"#,
                r#"{"a":[{"y":true,"x":-0}]}"#,
            ],
            &[r#"{"a":[{"x":0,"y":false}]}"#],
        ];
        let mut seen = Vec::new();
        for group in groups {
            let digest = |text: &str| Item::parse(text).unwrap().digest();
            let first = digest(group[0]);
            assert!(group.iter().all(|it| digest(it) == first), "{group:?}");
            assert!(!seen.contains(&first), "{group:?}");
            seen.push(first);
        }
    }
}
