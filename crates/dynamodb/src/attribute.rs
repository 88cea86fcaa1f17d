//! Reads attribute values from JSON: `{"S": "text"}`, `{"N": "1.5"}`, `{"L": [{"BOOL": true}]}`, …

use std::collections::BTreeSet;

use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use bytes::Bytes;
use items::limits::{MAX_DEPTH, MAX_NAME_BYTES};
use items::{Attributes, EncodedItem, Field, InvalidNumber, Number, Value};

use crate::Error;
use crate::error::{MAX_QUOTED_BYTES, shortened};
use crate::json::Json;

/// Reads one attribute value.
pub(crate) fn parse(json: &Json<'_>) -> Result<Value, Error> {
    parse_value(json, 1)
}

/// Reads an item or a key: attribute values by name.
pub(crate) fn parse_item(json: &Json<'_>) -> Result<EncodedItem, Error> {
    let members = json.as_object()?;
    let mut fields = Vec::with_capacity(members.len());
    for (name, value) in members {
        check_name(name)?;
        let field = match only_text(value, "S") {
            Some(text) => Field::Text(text),
            None => Field::Value(parse(value)?),
        };
        fields.push((name.as_ref(), field));
    }
    Ok(EncodedItem::of_fields(fields))
}

/// The text in `{KIND: "text"}`.
fn only_text<'j>(json: &'j Json<'_>, kind: &str) -> Option<&'j str> {
    let Json::Object(members) = json else {
        return None;
    };
    match &members[..] {
        [(found, Json::String(text))] if found == kind => Some(text),
        _ => None,
    }
}

/// The recursion ends at [`MAX_DEPTH`].
fn parse_value(json: &Json<'_>, depth: usize) -> Result<Value, Error> {
    if depth > MAX_DEPTH {
        return Err(Error::too_deep());
    }
    let members = match json {
        Json::Null => &[],
        _ => json.as_object()?,
    };
    let mut found = None;
    for (kind, json) in members {
        let value = match (kind.as_ref(), json) {
            (_, Json::Null) => continue,
            ("S", text) => Value::S(text.as_str()?.to_owned()),
            ("N", text) => Value::N(parse_number(text)?),
            ("B", text) => Value::B(parse_binary(text)?),
            ("SS", texts) => {
                let parse = |text: &Json<'_>| Ok(text.as_str()?.to_owned());
                Value::SS(parse_set(texts, "An string set  may not be empty", parse)?)
            }
            ("NS", texts) => {
                let empty = "An number set  may not be empty";
                Value::NS(parse_set(texts, empty, parse_number)?)
            }
            ("BS", texts) => {
                let empty = "Binary sets should not be empty";
                Value::BS(parse_set(texts, empty, parse_binary)?)
            }
            ("BOOL", value) => Value::Bool(value.as_bool()?),
            ("NULL", value) => {
                if !value.as_bool()? {
                    let message = "Null attribute value types must have the value of true";
                    return Err(Error::invalid_value(message));
                }
                Value::Null
            }
            ("L", values) => Value::L(parse_list(values.as_array()?, depth + 1)?),
            ("M", attributes) => Value::M(parse_attributes(attributes, depth + 1)?),
            _ => continue,
        };
        if found.replace(value).is_some() {
            return Err(Error::validation(
                "Supplied AttributeValue has more than one datatypes set, must contain exactly one \
                 of the supported datatypes",
            ));
        }
    }
    found.ok_or_else(|| {
        Error::validation(
            "Supplied AttributeValue is empty, must contain exactly one of the supported datatypes",
        )
    })
}

fn parse_list(elements: &[Json<'_>], depth: usize) -> Result<Vec<Value>, Error> {
    let mut values = Vec::with_capacity(elements.len());
    for element in elements {
        // A shortcut for the many numbers of a vector.
        if let Some(text) = only_text(element, "N")
            && depth <= MAX_DEPTH
            && let Ok(number) = text.parse()
        {
            values.push(Value::N(number));
        } else {
            values.push(parse_value(element, depth)?);
        }
    }
    Ok(values)
}

fn parse_attributes(json: &Json<'_>, depth: usize) -> Result<Attributes, Error> {
    let mut attributes = Attributes::new();
    for (name, value) in json.as_object()? {
        check_name(name)?;
        attributes.insert(name.clone().into_owned(), parse_value(value, depth)?);
    }
    Ok(attributes)
}

/// Refuses a name that is empty or too long for an attribute.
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

pub(crate) fn parse_number(json: &Json<'_>) -> Result<Number, Error> {
    let text = json.as_str()?;
    text.parse().map_err(|error| match error {
        InvalidNumber::Malformed => Error::validation(format!(
            "The parameter cannot be converted to a numeric value: {}",
            shortened(text, MAX_QUOTED_BYTES)
        )),
        // The texts are those for a number that an update computes.
        error => Error::update_failed(error.into()),
    })
}

fn parse_binary(json: &Json<'_>) -> Result<Bytes, Error> {
    let Json::String(text) = json else {
        let message = "only base64-encoded strings are convertible to bytes";
        return Err(Error::serialization(message));
    };
    match BASE64.decode(text.as_bytes()) {
        Ok(bytes) => Ok(bytes.into()),
        Err(error) => Err(Error::serialization(format!("Invalid Base64: {error}"))),
    }
}

/// `empty` is the message for a set without members.
fn parse_set<T: Ord>(
    json: &Json<'_>,
    empty: &str,
    parse: impl Fn(&Json<'_>) -> Result<T, Error>,
) -> Result<BTreeSet<T>, Error> {
    let members = json.as_array()?;
    if members.is_empty() {
        return Err(Error::invalid_value(empty));
    }
    let set: BTreeSet<T> = members.iter().map(parse).collect::<Result<_, _>>()?;
    if set.len() < members.len() {
        return Err(Error::invalid_value("Input collection contains duplicates"));
    }
    Ok(set)
}

#[cfg(test)]
mod tests;
