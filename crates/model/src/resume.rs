//! Makes up a key from which a scan can resume, for a page that has found no item.
//!
//! A scan reads in the order of hashes, and a client resumes it after a key. No item with that key
//! need exist. A hash can't be reversed, so this module tries a fixed list of keys.

use std::collections::BTreeMap;

use bytes::Bytes;
use items::{EncodedItem, KeyAttribute, KeySchema, Kind, Number};

use crate::{HashRange, Index, Key};

/// About one for each shard of the widest table.
const CANDIDATES: u64 = 4096;

/// A valid key of the table, or of its `index`, with a hash near the end of `hashes`. `None` if the
/// range is too narrow.
pub fn key_in(hashes: HashRange, table: &KeySchema, index: Option<&Index>) -> Option<Key> {
    (0..CANDIDATES)
        .filter_map(|number| candidate(number, table, index))
        .filter(|key| hashes.contains(key.hash()))
        .max_by_key(Key::hash)
}

fn candidate(number: u64, table: &KeySchema, index: Option<&Index>) -> Option<Key> {
    let value = |attribute: &KeyAttribute| match attribute.kind {
        Kind::N => Bytes::copy_from_slice(Number::from(number).as_bytes()),
        _ => Bytes::from(format!("no-item-{number}")),
    };
    let own = Key {
        partition: value(&table.partition),
        sort: table.sort.as_ref().map_or_default(value),
    };
    let Some(index) = index else {
        return Some(own);
    };
    let mut values = BTreeMap::new();
    for attribute in index.attributes() {
        values.insert(attribute.name.as_str(), (attribute.kind, value(attribute)));
    }
    let scalars = values.iter();
    let scalars = scalars.map(|(name, (kind, value))| (*name, *kind, &value[..]));
    index.key(&own, &EncodedItem::of_scalars(scalars)?)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Projected;

    fn attribute(name: &str, kind: Kind) -> KeyAttribute {
        let name = name.to_owned();
        KeyAttribute { name, kind }
    }

    #[test]
    fn a_key_survives_its_way_through_the_client() {
        let hashes = HashRange::part(3, 100).unwrap();
        for kind in [Kind::S, Kind::N, Kind::B] {
            let table = KeySchema {
                partition: attribute("p", kind),
                sort: Some(attribute("s", Kind::N)),
            };
            let key = key_in(hashes, &table, None).unwrap();
            assert!(hashes.contains(key.hash()));
            assert!(table.item(&key.partition, &key.sort).is_some());

            let index = Index {
                name: "index".to_owned(),
                partition: vec![attribute("z", kind), attribute("s", Kind::N)],
                sort: vec![attribute("a", Kind::B)],
                projected: Projected::All,
                vector: None,
            };
            let entry = key_in(hashes, &table, Some(&index)).unwrap();
            assert!(hashes.contains(entry.hash()));
            let sent = index.key_attributes(&table, &entry).unwrap();
            let bytes = |name| Bytes::copy_from_slice(sent.get(name).unwrap().key_bytes().unwrap());
            let own = Key {
                partition: bytes("p"),
                sort: bytes("s"),
            };
            assert_eq!(index.key(&own, &sent), Some(entry));
        }
    }

    #[test]
    fn a_narrow_range_has_no_key() {
        let hashes = HashRange { first: 5, last: 9 };
        assert_eq!(key_in(hashes, &KeySchema::plain(), None), None);
    }
}
