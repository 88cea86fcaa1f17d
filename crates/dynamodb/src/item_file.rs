//! Items in DynamoDB's JSON, for the files of backups, exports and imports.

use items::{EncodedItem, KeySchema};
use model::Key;

use crate::json::{Json, Place};
use crate::{Error, attribute, key};

/// A longer request may not fit into a server's limits.
const LONG_REQUEST_BYTES: usize = 8 << 20;

/// Appends an encoded item's attributes as a JSON object, on one line.
pub fn write(item: &[u8], out: &mut Vec<u8>) {
    stint::give_way();
    items::json::write(item, out);
}

/// Parses a line of a file. It encodes the member `Item` at once, for [`read`] or [`parse`].
pub fn line(text: &[u8]) -> Result<Json<'_>, Error> {
    Json::parse_at(text, Place::Put)
}

/// Reads attributes. It does not check their size.
pub fn read(json: &Json<'_>) -> Result<EncodedItem, Error> {
    attribute::parse_item(json)
}

/// Reads an item of a table with these key attributes. It does not check the item's size.
pub fn parse(json: &Json<'_>, schema: &KeySchema) -> Result<(Key, EncodedItem), Error> {
    let item = attribute::parse_item(json)?;
    Ok((key::of_item(&item, schema)?, item))
}

/// A long request, with exponents in place of its numbers' zeros. `None`: send it as it is.
///
/// Servers write numbers in full, so an item that was read can be too long to be written again.
pub fn with_exponents(request: &[u8]) -> Option<String> {
    if request.len() <= LONG_REQUEST_BYTES {
        return None;
    }
    let mut request = Json::parse(request).ok()?;
    shorten(&mut request, false);
    serde_json::to_string(&request).ok()
}

fn shorten(json: &mut Json<'_>, is_number: bool) {
    match json {
        Json::Object(members) => {
            for (name, value) in members {
                shorten(value, *name == "N" || *name == "NS");
            }
        }
        Json::Array(elements) => {
            for element in elements {
                shorten(element, is_number);
            }
        }
        Json::String(text) if is_number => {
            if let Some(short) = with_exponent(text) {
                *text = short.into();
            }
        }
        _ => {}
    }
}

/// The same number with an exponent, if that is shorter.
fn with_exponent(text: &str) -> Option<String> {
    let full = text.parse::<items::Number>().ok()?.to_string();
    let sign = if full.starts_with('-') { "-" } else { "" };
    let short = if let Some(fraction) = full.trim_start_matches('-').strip_prefix("0.") {
        let digits = fraction.trim_start_matches('0');
        format!("{sign}{digits}e-{}", fraction.len())
    } else if full == "0" {
        full
    } else {
        let digits = full.trim_end_matches('0');
        format!("{digits}e{}", full.len() - digits.len())
    };
    (short.len() < text.len()).then_some(short)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_numbers_of_a_long_request_get_exponents() {
        let request =
            r#"{"N":{"S":"10000"},"a":{"N":"-0.000012"},"b":{"NS":["-10000","0.00","10.5"]}}"#;
        assert_eq!(with_exponents(request.as_bytes()), None);
        let long = [request, &" ".repeat(LONG_REQUEST_BYTES)].concat();
        let short = r#"{"N":{"S":"10000"},"a":{"N":"-12e-6"},"b":{"NS":["-1e4","0","10.5"]}}"#;
        assert_eq!(with_exponents(long.as_bytes()).unwrap(), short);
    }
}
