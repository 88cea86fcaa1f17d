//! The lines of copies and change files, in DynamoDB's JSON. The errors are the ends of sentences
//! about a file.
//!
//! ```text
//! {"Item":{"id":{"S":"ada"},"age":{"N":"36"}}}
//! {"Source":3,"Position":"17","Timestamp":"117817344000000001","Key":{"id":{"S":"ada"}},"Item":{…}}
//! ```

use std::io::Write as _;

use bytes::Bytes;
use dynamodb::item_file;
use dynamodb::json::Json;
use items::{EncodedItem, KeySchema};
use model::{Key, Timestamp};

use crate::Header;

/// A change in an archive.
#[derive(Clone, PartialEq, Eq)]
pub struct ChangeLine {
    /// The number of the shard that has logged it.
    pub source: u32,
    /// Its position in that shard's change log.
    pub position: u64,
    /// The item's timestamp after the change.
    pub timestamp: Timestamp,
    /// The item's key.
    pub key: Key,
    /// The item after the change, or before it in a backup on demand. `None`: there is none.
    pub item: Option<Bytes>,
}

pub(crate) fn write_items(items: Vec<Bytes>) -> Vec<u8> {
    let mut out = Vec::new();
    for item in items {
        out.extend_from_slice(b"{\"Item\":");
        item_file::write(EncodedItem::from_bytes(item), &mut out);
        out.extend_from_slice(b"}\n");
    }
    out
}

pub(crate) fn read_items(text: &[u8], schema: &KeySchema) -> Result<Vec<(Key, Bytes)>, String> {
    read_each(text, 0, |line| {
        let (key, item) = item_file::parse(line.get("Item")?, schema).ok()?;
        Some((key, item.into_bytes()))
    })
}

pub(crate) fn write_changes(header: &Header, changes: Vec<ChangeLine>) -> Result<Vec<u8>, String> {
    let mut out = serde_json::to_vec(header).map_err(|error| error.to_string())?;
    out.push(b'\n');
    let schema = &header.table.settings.schema;
    for ChangeLine {
        source,
        position,
        timestamp,
        key,
        item,
    } in changes
    {
        let key = schema.item(&key.partition, &key.sort);
        let key = key.ok_or_else(|| {
            format!("the key of change {position} of shard {source} does not fit its table")
        })?;
        let timestamp = timestamp.0;
        let _ = write!(
            out,
            r#"{{"Source":{source},"Position":"{position}","Timestamp":"{timestamp}","Key":"#
        );
        item_file::write(key, &mut out);
        if let Some(item) = item {
            out.extend_from_slice(b",\"Item\":");
            item_file::write(EncodedItem::from_bytes(item), &mut out);
        }
        out.extend_from_slice(b"}\n");
    }
    Ok(out)
}

pub(crate) fn read_header(text: &[u8]) -> Result<Header, String> {
    let first = lines(text).next().unwrap_or_default();
    serde_json::from_slice(first).map_err(|error| format!("has an invalid first line: {error}"))
}

pub(crate) fn read_changes(text: &[u8]) -> Result<(Header, Vec<ChangeLine>), String> {
    let header = read_header(text)?;
    let schema = &header.table.settings.schema;
    let changes = read_each(text, 1, |line| {
        let number = |name| line.get(name)?.as_str().ok()?.parse().ok();
        let item = line.get("Item").map(|item| item_file::parse(item, schema));
        Some(ChangeLine {
            source: line
                .get("Source")?
                .as_integer("Long")
                .ok()?
                .try_into()
                .ok()?,
            position: number("Position")?,
            timestamp: Timestamp(number("Timestamp")?),
            key: item_file::parse(line.get("Key")?, schema).ok()?.0,
            item: item.transpose().ok()?.map(|(_, item)| item.into_bytes()),
        })
    })?;
    Ok((header, changes))
}

fn lines(text: &[u8]) -> impl Iterator<Item = &[u8]> {
    let mut rest = text;
    std::iter::from_fn(move || {
        let end = memchr::memchr(b'\n', rest).map_or(rest.len(), |end| end + 1);
        let line;
        (line, rest) = rest.split_at(end);
        (!line.is_empty()).then_some(line)
    })
}

/// An error names only the line, because its content is users' data.
fn read_each<T>(
    text: &[u8],
    skip: usize,
    read: impl Fn(&Json<'_>) -> Option<T>,
) -> Result<Vec<T>, String> {
    let read = |(number, line): (u64, &[u8])| {
        let found = Json::parse(line).ok().as_ref().and_then(&read);
        found.ok_or_else(|| format!("has an invalid line {number}"))
    };
    (1..).zip(lines(text)).skip(skip).map(read).collect()
}
