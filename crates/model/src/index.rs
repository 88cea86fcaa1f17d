//! Secondary indexes: which entry an item has in an index.
//!
//! An entry's key has the index's key attributes, followed by the item's own key. So entries are
//! unique, and sort by the index's sort key first:
//!
//! | | bytes |
//! |---|---|
//! | partition key | the one attribute as it is, or several attributes as *parts* |
//! | sort key | the sort attributes and the item's partition key as parts, then the item's sort key |
//!
//! In a part, each zero byte is followed by `ff`, and `00 00` ends it. Parts sort like their bytes.
//! This encoding is on disk and must never change. [Vector indexes](crate::vector) differ a little.

use std::collections::BTreeMap;
use std::ops::Bound;

use bytes::Bytes;
use items::{EncodedItem, KeyAttribute, KeySchema, Kind, Path, Projection, ValueRef};
use serde::{Deserialize, Serialize};

use crate::{Key, Partition, Vector, limits};

/// A local or global secondary index.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Index {
    /// Unique within its table.
    pub name: String,
    /// The attributes that a query must name. A local index has that of its table.
    pub partition: Vec<KeyAttribute>,
    /// The attributes that order the entries of a partition key.
    pub sort: Vec<KeyAttribute>,
    /// What an entry contains besides the keys of the index and the table.
    pub projected: Projected,
    /// Makes a global index a vector index. It then has at most one partition attribute, and no sort
    /// attributes. This part is encoded in a [section](crate::Features::encode_sections).
    #[serde(skip)]
    pub vector: Option<Vector>,
}

/// The attributes of an index's entries, besides the keys.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Projected {
    /// The whole item.
    All,
    /// These attributes. Empty for an index that has only keys.
    Only(Vec<String>),
}

/// Why a value can't be in the key of an index.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum InvalidPart {
    /// It has this type, and the index has another one.
    Kind(Kind),
    /// It is an empty string or binary value.
    Empty,
    /// The partition key or the sort key would have more bytes than this limit.
    TooLong(usize),
}

impl Index {
    /// The key attributes: first those of the partition key.
    pub fn attributes(&self) -> impl Iterator<Item = &KeyAttribute> + Clone {
        self.partition.iter().chain(&self.sort)
    }

    /// The attributes of the item that can't be in this index's key. Missing ones are no problem.
    pub fn invalid_parts(&self, item: &EncodedItem) -> Vec<(&KeyAttribute, InvalidPart)> {
        let mut invalid = Vec::new();
        for (attributes, most) in [
            (&self.partition, limits::MAX_KEY_BYTES),
            (&self.sort, limits::MAX_SORT_KEY_BYTES),
        ] {
            let length = |key: &KeyAttribute| Some(item.get(&key.name)?.key_bytes()?.len());
            let too_long = attributes.iter().filter_map(length).sum::<usize>() > most;
            invalid.extend(attributes.iter().filter_map(|key| {
                let problem = match item.get(&key.name)?.kind() {
                    kind if kind != key.kind => InvalidPart::Kind(kind),
                    _ if length(key) == Some(0) => InvalidPart::Empty,
                    _ if too_long => InvalidPart::TooLong(most),
                    _ => return None,
                };
                Some((key, problem))
            }));
        }
        invalid
    }

    /// The key of the entry for the item under `own`. `None` if a key attribute or the vector is
    /// missing or invalid: such an item is not in the index.
    pub fn key(&self, own: &Key, item: &EncodedItem) -> Option<Key> {
        if let Some(vector) = &self.vector
            && (item.get(&vector.attribute).is_none() || self.vector_faults(item).next().is_some())
        {
            return None;
        }
        if self.has_item_keys() {
            return Some(own.clone());
        }
        let bytes = |key: &KeyAttribute| item.get(&key.name).and_then(ValueRef::key_bytes);
        let partition: Vec<_> = self.partition.iter().map(bytes).collect::<Option<_>>()?;
        let mut sort = Vec::new();
        for key in &self.sort {
            add_part(&mut sort, bytes(key)?);
        }
        add_part(&mut sort, &own.partition);
        sort.extend_from_slice(&own.sort);
        self.invalid_parts(item).is_empty().then(|| Key {
            partition: partition_key(&partition),
            sort: sort.into(),
        })
    }

    /// The [key](Self::key) and the attributes of the entry for the item under `own`. `projection`
    /// is the index's [own](Self::projection), which the caller computes once for many items.
    pub fn entry(
        &self,
        projection: Option<&Projection>,
        own: &Key,
        item: &EncodedItem,
    ) -> Option<(Key, EncodedItem)> {
        let key = self.key(own, item)?;
        let entry = projection.map_or_else(|| item.clone(), |parts| parts.apply(item));
        let vector = self.vector.as_ref();
        let packed = vector.map(|it| entry.with_packed(&it.attribute, it.dimensions));
        Some((key, packed.unwrap_or(entry)))
    }

    /// The key of the item that has this entry. `None` if it is not a key of this index.
    pub fn item_key(&self, entry: &Key) -> Option<Key> {
        if self.has_item_keys() {
            return Some(entry.clone());
        }
        let (mut parts, rest) = split(&entry.sort, self.sort.len() + 1)?;
        Some(Key {
            partition: parts.pop()?.into(),
            sort: entry.sort.slice_ref(rest),
        })
    }

    /// The values of the partition attributes in an entry's partition key.
    pub fn partition_values(&self, key: &[u8]) -> Option<Vec<Vec<u8>>> {
        match self.partition.len() {
            1 => Some(vec![key.to_vec()]),
            count => Some(split(key, count)?.0),
        }
    }

    /// The key attributes of the index and the table, with their values in this entry's key.
    pub fn key_attributes(&self, table: &KeySchema, entry: &Key) -> Option<EncodedItem> {
        if self.has_item_keys() {
            return table.item(&entry.partition, &entry.sort);
        }
        let mut values = self.partition_values(&entry.partition)?;
        let (parts, rest) = split(&entry.sort, self.sort.len() + 1)?;
        values.extend(parts);
        values.push(rest.to_vec());
        // The index and the table may have attributes in common.
        let named = self.attributes().chain(table.attributes()).zip(&values);
        let named: BTreeMap<_, _> = named
            .map(|(key, value)| (key.name.as_str(), (key.kind, value.as_slice())))
            .collect();
        let scalars = named.iter();
        EncodedItem::of_scalars(scalars.map(|(name, (kind, value))| (*name, *kind, *value)))
    }

    /// The names of the keys, the listed attributes, the vector and its filters. Some may occur twice.
    pub fn names<'a>(&'a self, table: &'a KeySchema) -> impl Iterator<Item = &'a String> {
        let listed = match &self.projected {
            Projected::All => &[][..],
            Projected::Only(names) => names,
        };
        let keys = self.attributes().chain(table.attributes());
        let vector = self.vector.iter().map(|vector| &vector.attribute);
        let typed = keys.chain(self.columns()).map(|key| &key.name);
        typed.chain(listed).chain(vector)
    }

    /// Whether an entry has this attribute if its item does.
    pub fn projects(&self, table: &KeySchema, name: &str) -> bool {
        self.projected == Projected::All || self.names(table).any(|it| it == name)
    }

    /// What an entry contains. `None`: the whole item.
    pub fn projection(&self, table: &KeySchema) -> Option<Projection> {
        (self.projected != Projected::All).then(|| projection(self.names(table)))
    }
}

/// The projection to these attributes. Names may occur twice.
pub fn projection<'a>(names: impl Iterator<Item = &'a String>) -> Projection {
    let mut paths: Vec<_> = names.map(Path::attribute).collect();
    paths.sort_unstable();
    paths.dedup();
    Projection(paths)
}

/// The entries with these values of the partition attributes, these values of the first sort
/// attributes, and a value of the next sort attribute in `range`.
pub fn entries(
    partition: &[Bytes],
    equal: &[Bytes],
    range: &(Bound<Bytes>, Bound<Bytes>),
) -> Partition {
    let mut prefix = Vec::new();
    for value in equal {
        add_part(&mut prefix, value);
    }
    let first_of = |value: &Bytes| {
        let mut key = prefix.clone();
        add_part(&mut key, value);
        key
    };
    // `00 01` follows all keys whose part ends here, and precedes all longer parts.
    let beyond = |mut key: Vec<u8>| {
        key.pop();
        key.push(1);
        key
    };
    let start = match &range.0 {
        Bound::Included(value) => first_of(value),
        Bound::Excluded(value) => beyond(first_of(value)),
        Bound::Unbounded => prefix.clone(),
    };
    let end = match &range.1 {
        Bound::Included(value) => Some(beyond(first_of(value))),
        Bound::Excluded(value) => Some(first_of(value)),
        Bound::Unbounded => (!prefix.is_empty()).then(|| beyond(prefix.clone())),
    };
    let end = end.map_or(Bound::Unbounded, |end| Bound::Excluded(end.into()));
    Partition {
        key: partition_key(partition),
        sort: (Bound::Included(start.into()), end),
    }
}

fn partition_key(values: &[impl AsRef<[u8]>]) -> Bytes {
    if let [only] = values {
        return Bytes::copy_from_slice(only.as_ref());
    }
    let mut key = Vec::new();
    for value in values {
        add_part(&mut key, value.as_ref());
    }
    key.into()
}

fn add_part(key: &mut Vec<u8>, value: &[u8]) {
    for &byte in value {
        key.push(byte);
        if byte == 0 {
            key.push(0xff);
        }
    }
    key.extend([0, 0]);
}

/// The first `count` parts, and the bytes after them.
fn split(mut bytes: &[u8], count: usize) -> Option<(Vec<Vec<u8>>, &[u8])> {
    let mut parts = Vec::with_capacity(count);
    let mut part = Vec::new();
    while parts.len() < count {
        bytes = match bytes {
            [0, 0, rest @ ..] => {
                parts.push(std::mem::take(&mut part));
                rest
            }
            [byte @ 0, 0xff, rest @ ..] | [byte @ 1..=0xff, rest @ ..] => {
                part.push(*byte);
                rest
            }
            _ => return None,
        };
    }
    Some((parts, bytes))
}

#[cfg(test)]
mod tests {
    use std::ops::RangeBounds as _;

    use proptest::prelude::*;

    use super::*;

    fn binary(name: &str) -> KeyAttribute {
        let (name, kind) = (name.to_owned(), Kind::B);
        KeyAttribute { name, kind }
    }

    fn index() -> Index {
        Index {
            name: "index".to_owned(),
            partition: vec![binary("a"), binary("b")],
            sort: vec![binary("c"), binary("d")],
            projected: Projected::All,
            vector: None,
        }
    }

    /// Short values of the bytes that the encoding treats specially.
    fn value() -> impl Strategy<Value = Bytes> {
        let byte = proptest::sample::select(vec![0, 1, 0xff]);
        proptest::collection::vec(byte, 1..3).prop_map(Bytes::from)
    }

    fn bound() -> impl Strategy<Value = Bound<Bytes>> {
        prop_oneof![
            value().prop_map(Bound::Included),
            value().prop_map(Bound::Excluded),
            Just(Bound::Unbounded),
        ]
    }

    /// The values of `a`, `b`, `c`, `d` and of the table's keys `p` and `s`.
    fn entry(values: &[Bytes; 6]) -> (Key, EncodedItem, Key) {
        let named = ["a", "b", "c", "d", "p", "s"].into_iter().zip(values);
        let named: Vec<_> = named.map(|(name, value)| (name, &value[..])).collect();
        let item = EncodedItem::of_binary(&named);
        let [.., partition, sort] = values.clone();
        let own = Key { partition, sort };
        let key = index().key(&own, &item).unwrap();
        (own, item, key)
    }

    fn values() -> impl Strategy<Value = [Bytes; 6]> {
        proptest::array::uniform6(value())
    }

    proptest! {
        #[test]
        fn entries_sort_like_their_attributes_and_can_be_read_back(x in values(), y in values()) {
            let ((own, item, key), (_, _, other)) = (entry(&x), entry(&y));
            prop_assert_eq!(key.partition == other.partition, x[..2] == y[..2]);
            prop_assert_eq!(key.sort.cmp(&other.sort), x[2..].cmp(&y[2..]));
            prop_assert_eq!(index().item_key(&key), Some(own));
            let table = KeySchema { partition: binary("p"), sort: Some(binary("s")) };
            prop_assert_eq!(index().key_attributes(&table, &key), Some(item));
        }

        #[test]
        fn a_range_has_exactly_the_entries_whose_attributes_are_in_it(
            x in values(), c in value(), same: bool, range in (bound(), bound()),
        ) {
            let key = entry(&x).2;
            let by_first = entries(&x[..2], &[], &range);
            prop_assert_eq!(&by_first.key, &key.partition);
            prop_assert_eq!(by_first.sort.contains(&key.sort), range.contains(&x[2]));
            let c = if same { x[2].clone() } else { c };
            let by_second = entries(&x[..2], std::slice::from_ref(&c), &range);
            prop_assert_eq!(by_second.sort.contains(&key.sort), c == x[2] && range.contains(&x[3]));
        }
    }

    #[test]
    fn the_encoding_is_pinned() {
        let values = [&b"a"[..], b"\0", b"c", b"d", b"p", b"\0"].map(Bytes::from_static);
        let key = entry(&values).2;
        assert_eq!(key.partition, b"a\0\0\0\xff\0\0"[..]);
        assert_eq!(key.sort, b"c\0\0d\0\0p\0\0\0"[..]);
    }

    #[test]
    fn items_with_a_missing_empty_or_long_attribute_have_no_entry() {
        let own = Key::new("p".into()).unwrap();
        let item =
            |d: &[u8]| EncodedItem::of_binary(&[("a", b"a"), ("b", b"b"), ("c", b"c"), ("d", d)]);
        assert!(index().key(&own, &item(&[1; 1023])).is_some());
        for item in [
            item(&[1; 1024]),
            item(b""),
            EncodedItem::of_binary(&[("a", b"a")]),
        ] {
            assert_eq!(index().key(&own, &item), None);
        }
    }
}
