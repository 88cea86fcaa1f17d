//! The lines of copies and change files, in DynamoDB's JSON. The errors are the ends of sentences
//! about a file.
//!
//! ```text
//! {"Item":{"id":{"S":"ada"},"age":{"N":"36"}}}
//! {"Source":3,"Position":"17","Timestamp":"117817344000000001","Key":{"id":{"S":"ada"}},"Item":{…}}
//! ```

use std::io::{BufRead, Read as _, Write as _};

use bytes::Bytes;
use dynamodb::item_file;
use dynamodb::json::Json;
use items::KeySchema;
use model::{Key, Timestamp};

use crate::Header;
use crate::checksum::Packer;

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

/// No line is longer. As JSON, a number like 1E-130 is 50 times as long as in an item.
const MAX_LINE_BYTES: u64 = 64 << 20;

pub(crate) fn write_items(items: Vec<Bytes>) -> Bytes {
    let mut out = Packer::new();
    for item in items {
        out.text.extend_from_slice(b"{\"Item\":");
        item_file::write(&item, &mut out.text);
        out.text.push(b'}');
        out.end_line();
    }
    out.finish()
}

pub(crate) fn read_items(
    text: &mut dyn BufRead,
    schema: &KeySchema,
) -> Result<Vec<(Key, Bytes)>, String> {
    read_each(text, 1, |line| {
        let (key, item) = item_file::parse(line.get("Item")?, schema).ok()?;
        Some((key, item.into_bytes()))
    })
}

pub(crate) fn first_key(text: &mut dyn BufRead, schema: &KeySchema) -> Result<Option<Key>, String> {
    let mut first = Vec::new();
    read_line(text, &mut first)?;
    Ok(read_items(&mut &first[..], schema)?
        .pop()
        .map(|(key, _)| key))
}

pub(crate) fn write_changes(header: &Header, changes: Vec<ChangeLine>) -> Result<Bytes, String> {
    let mut out = Packer::new();
    serde_json::to_writer(&mut out.text, header).map_err(|error| error.to_string())?;
    out.end_line();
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
        let (text, timestamp) = (&mut out.text, timestamp.0);
        let _ = write!(
            text,
            r#"{{"Source":{source},"Position":"{position}","Timestamp":"{timestamp}","Key":"#
        );
        item_file::write(key.as_bytes(), text);
        if let Some(item) = item {
            text.extend_from_slice(b",\"Item\":");
            item_file::write(&item, text);
        }
        text.push(b'}');
        out.end_line();
    }
    Ok(out.finish())
}

pub(crate) fn read_header(text: &mut dyn BufRead) -> Result<Header, String> {
    let mut first = Vec::new();
    read_line(text, &mut first)?;
    serde_json::from_slice(&first).map_err(|error| format!("has an invalid first line: {error}"))
}

pub(crate) fn read_changes(text: &mut dyn BufRead) -> Result<(Header, Vec<ChangeLine>), String> {
    let header = read_header(text)?;
    let schema = &header.table.settings.schema;
    let changes = read_each(text, 2, |line| {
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

/// Returns false at the end of the text.
fn read_line(text: &mut dyn BufRead, line: &mut Vec<u8>) -> Result<bool, String> {
    line.clear();
    let read = text.take(MAX_LINE_BYTES).read_until(b'\n', line);
    Ok(read.map_err(|error| format!("can't be unpacked: {error}"))? > 0)
}

/// Reads the lines from the number `first` on. An error names only the number, because the content
/// is users' data.
fn read_each<T>(
    text: &mut dyn BufRead,
    first: usize,
    read: impl Fn(&Json<'_>) -> Option<T>,
) -> Result<Vec<T>, String> {
    let (mut all, mut line) = (Vec::new(), Vec::new());
    while read_line(text, &mut line)? {
        environment::give_way();
        let found = item_file::line(&line).ok().as_ref().and_then(&read);
        all.push(found.ok_or_else(|| format!("has an invalid line {}", first + all.len()))?);
    }
    Ok(all)
}
