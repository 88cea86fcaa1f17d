//! The parser that builds a tree, then values, then the encoding. It is only the oracle of a test.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::fmt;

use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use bytes::Bytes;
use items::limits::{MAX_DEPTH, MAX_NAME_BYTES};
use items::{Attributes, EncodedItem, Field, InvalidNumber, Number, Value};
use serde::Deserialize;
use serde::de::{DeserializeSeed, Deserializer, MapAccess, SeqAccess, Visitor};

use crate::json::Json;
use crate::{Error, Exception};

const SEARCH_VECTOR: &str = "SearchVector";

struct Root<'a>(Json<'a>);

impl<'de> Deserialize<'de> for Root<'de> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(Tree::Request).map(Root)
    }
}

pub(super) fn parse(body: &[u8]) -> Result<Json<'_>, Error> {
    let parsed =
        str::from_utf8(body).map_or_else(|_| serde_json::from_slice(body), serde_json::from_str);
    let Root(request) = parsed.map_err(|error| unreadable(&error))?;
    match request {
        Json::Object(_) => Ok(request),
        _ => Err(Error::malformed_json()),
    }
}

fn too_deep() -> Error {
    Error::validation(
        "Nesting Levels have exceeded supported limits: Attributes in the item have nested levels beyond supported limit",
    )
}

fn invalid_value(message: &str) -> Error {
    Error::validation(format!(
        "One or more parameter values were invalid: {message}"
    ))
}

/// The error for a body that can't be parsed.
fn unreadable(error: &serde_json::Error) -> Error {
    let reason = error.to_string();
    // serde_json has no other way to tell this error from the others.
    if reason.starts_with("recursion limit exceeded") {
        return too_deep();
    }
    // Both of its errors for half a surrogate pair have these words.
    let advice = if reason.contains("hex escape") {
        ". A string has a lone surrogate, such as half an emoji. Cut strings between characters"
    } else {
        ""
    };
    let message = format!("The body is not valid JSON: {reason}{advice}");
    Error::new(Exception::MalformedJson, message)
}

/// Reads the value at this place of a request.
#[derive(Clone, Copy, PartialEq)]
enum Tree {
    Request,
    Vector,
    VectorElement,
    Other,
}

impl<'de> DeserializeSeed<'de> for Tree {
    type Value = Json<'de>;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Json<'de>, D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl Tree {
    fn float<'a>(self, value: f64) -> Json<'a> {
        match self {
            Self::VectorElement => Json::Null,
            _ => Json::Float(value),
        }
    }
}

/// Gives way after some parts of an array or object. Reading the clock takes as long as a part.
fn give_way_after(parts: usize) {
    if parts % 32 == 2 {
        stint::give_way();
    }
}

/// See [`SEARCH_VECTOR`].
fn vector_element<'de, A: MapAccess<'de>>(mut map: A) -> Result<Json<'de>, A::Error> {
    let (mut number, mut has_others) = (None, false);
    while let Some(Name(name)) = map.next_key()? {
        match map.next_value_seed(Tree::Other)? {
            Json::String(text) if name == "N" => number = text.parse::<f32>().ok(),
            Json::Null => {}
            _ => has_others = true,
        }
    }
    let number = number.filter(|number| number.is_finite() && !has_others);
    Ok(number.map_or(Json::Null, |number| Json::Float(number.into())))
}

impl<'de> Visitor<'de> for Tree {
    type Value = Json<'de>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("JSON")
    }

    fn visit_unit<E>(self) -> Result<Json<'de>, E> {
        Ok(Json::Null)
    }

    fn visit_bool<E>(self, value: bool) -> Result<Json<'de>, E> {
        Ok(Json::Bool(value))
    }

    fn visit_i64<E>(self, value: i64) -> Result<Json<'de>, E> {
        Ok(Json::Integer(value))
    }

    fn visit_u64<E>(self, value: u64) -> Result<Json<'de>, E> {
        Ok(i64::try_from(value).map_or(self.float(value as f64), Json::Integer))
    }

    fn visit_f64<E>(self, value: f64) -> Result<Json<'de>, E> {
        Ok(self.float(value))
    }

    fn visit_borrowed_str<E>(self, text: &'de str) -> Result<Json<'de>, E> {
        Ok(Json::String(Cow::Borrowed(text)))
    }

    fn visit_str<E>(self, text: &str) -> Result<Json<'de>, E> {
        Ok(Json::String(Cow::Owned(text.to_owned())))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut sequence: A) -> Result<Json<'de>, A::Error> {
        let mut elements = Vec::new();
        let inner = match self {
            Self::Vector => Self::VectorElement,
            _ => Self::Other,
        };
        while let Some(element) = sequence.next_element_seed(inner)? {
            elements.push(element);
            give_way_after(elements.len());
        }
        elements.shrink_to_fit();
        Ok(Json::Array(elements))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Json<'de>, A::Error> {
        if self == Self::VectorElement {
            return vector_element(map);
        }
        let mut members = Vec::new();
        while let Some(Name(name)) = map.next_key()? {
            let value = map.next_value_seed(match self {
                Self::Request if name == SEARCH_VECTOR => Self::Vector,
                _ => Self::Other,
            })?;
            if members.is_empty() {
                // Most objects are attribute values, which have one member.
                members = Vec::with_capacity(1);
            }
            members.push((name, value));
            give_way_after(members.len());
        }
        Ok(Json::Object(members))
    }
}

/// The name of a member, borrowed where possible. (`Cow` alone always copies.)
struct Name<'a>(Cow<'a, str>);

impl<'de> Deserialize<'de> for Name<'de> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        match deserializer.deserialize_str(Tree::Other)? {
            Json::String(name) => Ok(Self(name)),
            _ => Err(serde::de::Error::custom("a name is not a string")),
        }
    }
}

/// Reads an item or a key: attribute values by name.
pub(super) fn parse_item(json: &Json<'_>) -> Result<EncodedItem, Error> {
    let members = json.as_object()?;
    let mut fields = Vec::with_capacity(members.len());
    for (name, value) in members {
        check_name(name)?;
        let field = match only_text(value, "S") {
            Some(text) => Field::Text(text),
            None => Field::Value(parse_value(value, 1)?),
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
pub(super) fn parse_value(json: &Json<'_>, depth: usize) -> Result<Value, Error> {
    if depth > MAX_DEPTH {
        return Err(too_deep());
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
                    return Err(invalid_value(message));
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
fn check_name(name: &str) -> Result<(), Error> {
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

fn parse_number(json: &Json<'_>) -> Result<Number, Error> {
    let text = json.as_str()?;
    text.parse().map_err(|error| match error {
        InvalidNumber::Malformed => Error::validation(format!(
            "The parameter cannot be converted to a numeric value: {text}"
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
        return Err(invalid_value(empty));
    }
    let set: BTreeSet<T> = members.iter().map(parse).collect::<Result<_, _>>()?;
    if set.len() < members.len() {
        return Err(invalid_value("Input collection contains duplicates"));
    }
    Ok(set)
}
