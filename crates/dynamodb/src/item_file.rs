//! Items in DynamoDB's JSON, for the files of backups, exports and imports.

use items::{EncodedItem, KeySchema};
use model::Key;

use crate::attribute::{self, ItemJson};
use crate::json::Json;
use crate::{Error, key};

/// Appends an item's attributes as a JSON object, on one line.
pub fn write(item: EncodedItem, out: &mut Vec<u8>) {
    // Can't fail: all names are strings, and a vector takes all bytes.
    let _ = serde_json::to_writer(out, &ItemJson(item));
}

/// Reads an item of a table with these key attributes. It does not check the item's size.
pub fn parse(json: &Json<'_>, schema: &KeySchema) -> Result<(Key, EncodedItem), Error> {
    let item = attribute::parse_item(json)?;
    Ok((key::of_item(&item, schema)?, item))
}
