//! The keys in requests, compared with the table's schema.

use std::collections::HashSet;

use bytes::Bytes;
use items::key::KeyAttribute;
use items::{EncodedItem, KeySchema, Kind, ValueRef};
use model::{Index, Key, TableName, limits};

use crate::Error;

/// The key of an item that is put.
pub(crate) fn of_item(item: &EncodedItem, schema: &KeySchema) -> Result<Key, Error> {
    read(item, schema, |KeyAttribute { name, kind }, found| {
        Error::invalid_value(&match found {
            None => format!("Missing the key {name} in the item"),
            Some(found) => format!(
                "Type mismatch for key {name} expected: {} actual: {}",
                kind.name(),
                found.name()
            ),
        })
    })
}

/// The error for an item of a batch, which has one text for all missing and mistyped keys.
pub(crate) fn in_batch(item: &EncodedItem, schema: &KeySchema, error: Error) -> Error {
    read(item, schema, |_, _| mismatch()).err().unwrap_or(error)
}

/// A key that a request names. It has no further attributes.
pub(crate) fn named(key: &EncodedItem, schema: &KeySchema) -> Result<Key, Error> {
    if key.iter().count() > schema.attributes().count() {
        return Err(mismatch());
    }
    read(key, schema, |_, _| mismatch())
}

/// The key of an index's entry. The request names the keys of the index and the table, and no
/// further attributes.
pub(crate) fn of_entry(
    keys: &EncodedItem,
    schema: &KeySchema,
    index: &Index,
) -> Result<Key, Error> {
    let own = read(keys, schema, |_, _| mismatch())?;
    let entry = index.key(&own, keys);
    let is_all = |entry: &Key| index.key_attributes(schema, entry).as_ref() == Some(keys);
    entry.filter(is_all).ok_or_else(mismatch)
}

fn mismatch() -> Error {
    Error::validation("The provided key element does not match the schema")
}

/// `mismatch` gets the type of the attribute in the request, if there is one.
fn read(
    item: &EncodedItem,
    schema: &KeySchema,
    mismatch: impl Fn(&KeyAttribute, Option<Kind>) -> Error,
) -> Result<Key, Error> {
    let partition = find(item, &schema.partition)?;
    let sort = schema.sort.as_ref().map_or(Ok(None), |it| find(item, it))?;
    let copy = |attribute: &KeyAttribute, value: Option<ValueRef<'_>>| {
        let matching = value.filter(|value| value.kind() == attribute.kind);
        let bytes = matching.and_then(ValueRef::key_bytes);
        let bytes = bytes.ok_or_else(|| mismatch(attribute, value.map(ValueRef::kind)))?;
        Ok(Bytes::copy_from_slice(bytes))
    };
    let key = Key {
        partition: copy(&schema.partition, partition)?,
        sort: match &schema.sort {
            Some(attribute) => copy(attribute, sort)?,
            None => Bytes::new(),
        },
    };
    check_lengths(&key.partition, &key.sort)?;
    Ok(key)
}

pub(crate) fn check_lengths(partition: &[u8], sort: &[u8]) -> Result<(), Error> {
    if partition.len() > limits::MAX_KEY_BYTES {
        return Err(Error::invalid_value(
            "Size of hashkey has exceeded the maximum size limit of2048 bytes",
        ));
    }
    if sort.len() > limits::MAX_SORT_KEY_BYTES {
        return Err(Error::invalid_value(
            "Aggregated size of all range keys has exceeded the size limit of 1024 bytes",
        ));
    }
    Ok(())
}

/// Strings and binary values can be empty in other attributes, but not in keys.
pub(crate) fn refuse_empty(item: &EncodedItem, schema: &KeySchema) -> Result<(), Error> {
    for attribute in schema.attributes() {
        find(item, attribute)?;
    }
    Ok(())
}

/// The value of a key attribute, of any type. It fails if that is empty.
fn find<'i>(item: &'i EncodedItem, key: &KeyAttribute) -> Result<Option<ValueRef<'i>>, Error> {
    match item.get(&key.name) {
        Some(value) if value.key_bytes().is_some_and(<[u8]>::is_empty) => {
            Err(empty(&key.name, value.kind()))
        }
        found => Ok(found),
    }
}

/// The error for an empty value of a key attribute.
pub(crate) fn empty(name: &str, kind: Kind) -> Error {
    let kind = if kind == Kind::B { "binary" } else { "string" };
    Error::validation(format!(
        "One or more parameter values are not valid. The AttributeValue for a key attribute \
         cannot contain an empty {kind} value. Key: {name}"
    ))
}

/// Fails with this message if two of the keys are the same.
pub(crate) fn refuse_duplicates<'k>(
    mut keys: impl Iterator<Item = (&'k TableName, &'k Key)>,
    message: &str,
) -> Result<(), Error> {
    let mut seen = HashSet::new();
    if keys.all(|key| seen.insert(key)) {
        return Ok(());
    }
    Err(Error::validation(message))
}

#[cfg(test)]
pub(crate) mod tests;
