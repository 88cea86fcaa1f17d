//! Reads attribute values from JSON: `{"S": "text"}`, `{"N": "1.5"}`, `{"L": [{"BOOL": true}]}`, …

use items::limits::MAX_NAME_BYTES;
use items::{Encoded, EncodedItem, InvalidNumber, Number, Value};

use crate::Error;
use crate::error::{MAX_QUOTED_BYTES, shortened};
use crate::json::{self, Json};

mod reader;
#[cfg(test)]
mod tests;

pub(crate) use reader::Reader;

/// The room that a key or a value gets before it must grow.
const FIRST_BYTES: usize = 128;

/// Reads one attribute value.
pub(crate) fn parse(json: &Json<'_>) -> Result<Value, Error> {
    Ok(encode(json)?.as_value().to_value())
}

/// The same without a tree.
pub(crate) fn encode(json: &Json<'_>) -> Result<Encoded, Error> {
    let mut reader = Reader::default();
    reader.reserve(FIRST_BYTES);
    reader.value(json).map_err(|_| Error::malformed_json())?
}

/// Reads an item or a key: attribute values by name.
pub(crate) fn parse_item(json: &Json<'_>) -> Result<EncodedItem, Error> {
    if let Json::Item(item) = json {
        return item.encoded.clone();
    }
    let attributes = json::walk(json.as_object()?);
    let mut reader = Reader::default();
    reader.reserve(FIRST_BYTES);
    reader
        .item(attributes)
        .map_err(|_| Error::malformed_json())?
}

/// The error for an item above the limit.
pub(crate) fn too_large() -> Error {
    Error::validation("Item size has exceeded the maximum allowed size")
}

/// Refuses a name that is empty or too long for an attribute.
#[inline]
pub(crate) fn check_name(name: &str) -> Result<(), Error> {
    if name.is_empty() {
        return Err(Error::validation("Empty attribute name"));
    }
    if name.len() > MAX_NAME_BYTES {
        return Err(Error::validation(
            "Attribute name is too large, must be less than 65536 bytes",
        ));
    }
    Ok(())
}

/// Reads the text of a number.
#[inline]
pub(crate) fn number(text: &str) -> Result<Number, Error> {
    text.parse().map_err(|error| match error {
        InvalidNumber::Malformed => Error::validation(format!(
            "The parameter cannot be converted to a numeric value: {}",
            shortened(text, MAX_QUOTED_BYTES)
        )),
        // The texts are those for a number that an update computes.
        error => Error::update_failed(error.into()),
    })
}
