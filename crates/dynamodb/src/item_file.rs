//! Items in DynamoDB's JSON, for the files of backups, exports and imports.

use items::{EncodedItem, KeySchema};
use model::Key;

use crate::json::Json;
use crate::{Error, attribute, key};

/// Appends an encoded item's attributes as a JSON object, on one line.
pub fn write(item: &[u8], out: &mut Vec<u8>) {
    stint::give_way();
    items::json::write(item, out);
}

/// Reads an item of a table with these key attributes. It does not check the item's size.
pub fn parse(json: &Json<'_>, schema: &KeySchema) -> Result<(Key, EncodedItem), Error> {
    let item = attribute::parse_item(json)?;
    Ok((key::of_item(&item, schema)?, item))
}
