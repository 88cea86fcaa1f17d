//! A request's JSON as a tree, and reading its members with DynamoDB's errors for wrong types.

use std::borrow::Cow;
use std::fmt;

use serde::de::{DeserializeSeed, Deserializer, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Serialize, Serializer};

use crate::{Error, Exception};

/// The member of a request that holds a vector. Each of its elements `{"N": "1.5"}` becomes a
/// [`Json::Float`] with the nearest f32, which needs no allocation. Invalid elements never do.
pub(crate) const SEARCH_VECTOR: &str = "SearchVector";

/// A JSON value. Strings without escapes are slices of the request.
#[derive(Debug, Clone, PartialEq)]
pub enum Json<'a> {
    /// `null`
    Null,
    /// `true` or `false`
    Bool(bool),
    /// A number without a fraction.
    Integer(i64),
    /// Any other number.
    Float(f64),
    /// A string.
    String(Cow<'a, str>),
    /// An array.
    Array(Vec<Json<'a>>),
    /// An object. If a name occurs more than once, the last one counts.
    Object(Vec<(Cow<'a, str>, Json<'a>)>),
}

impl<'a> Json<'a> {
    /// Parses a request. serde_json refuses more than 128 levels of nesting.
    pub fn parse(body: &'a [u8]) -> Result<Self, Error> {
        // One check of the whole text is much quicker than one for each short string.
        let parsed = str::from_utf8(body)
            .map_or_else(|_| serde_json::from_slice(body), serde_json::from_str);
        let request = parsed.map_err(|error| unreadable(&error))?;
        match request {
            Self::Object(_) => Ok(request),
            _ => Err(Error::malformed_json()),
        }
    }

    /// At least the memory that the tree of a request needs, in bytes. A request of many tiny
    /// values needs much more than its own length.
    pub fn memory(body: &[u8]) -> usize {
        let (mut values, mut rest) = (0, body);
        while let Some(byte) = rest.split_off_first() {
            match byte {
                // Each value follows one of these.
                b',' | b':' | b'[' => values += 1,
                b'"' => rest = after_string(rest),
                _ => {}
            }
        }
        values * size_of::<(Cow<'_, str>, Self)>()
    }

    /// The object's member, unless it is absent or `null`.
    pub fn get(&self, name: &str) -> Option<&Self> {
        let Self::Object(members) = self else {
            return None;
        };
        let member = members.iter().rev().find(|(found, _)| found == name);
        member
            .map(|(_, value)| value)
            .filter(|value| !matches!(value, Self::Null))
    }

    /// A string.
    pub fn as_str(&self) -> Result<&str, Error> {
        match self {
            Self::String(text) => Ok(text),
            other => Err(other.cannot_be("String")),
        }
    }

    /// `true` or `false`. DynamoDB also takes some words for them.
    pub fn as_bool(&self) -> Result<bool, Error> {
        match self {
            Self::Bool(value) => Ok(*value),
            Self::String(text) => {
                let is = |word: &&str| text.eq_ignore_ascii_case(word);
                let at = ["true", "yes", "1", "false", "no", "0"].iter().position(is);
                at.map(|it| it < 3)
                    .ok_or_else(|| Error::serialization("Unexpected token received from parser"))
            }
            other => Err(other.cannot_be("Boolean")),
        }
    }

    /// An integer. `type_name` is the Java type in the error text: `Integer` or `Long`.
    pub fn as_integer(&self, type_name: &str) -> Result<i64, Error> {
        match self {
            Self::Integer(value) => Ok(*value),
            Self::Float(value) => Ok(*value as i64),
            other => Err(other.cannot_be(type_name)),
        }
    }

    /// The elements of an array.
    pub fn as_array(&self) -> Result<&[Self], Error> {
        match self {
            Self::Array(elements) => Ok(elements),
            Self::Object(_) => Err(Error::serialization(
                "Start of structure or map found where not expected",
            )),
            _ => Err(Error::serialization("Unexpected field type")),
        }
    }

    /// The members of an object.
    pub fn as_object(&self) -> Result<&[(Cow<'a, str>, Self)], Error> {
        match self {
            Self::Object(members) => Ok(members),
            Self::Array(_) => Err(Error::serialization(
                "Unrecognized collection type class java.util.Map",
            )),
            _ => Err(Error::serialization("Unexpected field type")),
        }
    }

    fn cannot_be(&self, type_name: &str) -> Error {
        let found = match self {
            Self::Null => "NULL_VALUE",
            Self::Bool(true) => "TRUE_VALUE",
            Self::Bool(false) => "FALSE_VALUE",
            Self::Integer(_) => "NUMBER_VALUE",
            Self::Float(_) => "DECIMAL_VALUE",
            Self::String(_) => "STRING_VALUE",
            Self::Array(_) => return Error::serialization("Unexpected token received from parser"),
            Self::Object(_) => {
                return Error::serialization("Start of structure or map found where not expected");
            }
        };
        Error::serialization(format!("{found} cannot be converted to {type_name}"))
    }
}

/// The error for a body that can't be parsed.
fn unreadable(error: &serde_json::Error) -> Error {
    let reason = error.to_string();
    // serde_json has no other way to tell this error from the others.
    if reason.starts_with("recursion limit exceeded") {
        return Error::too_deep();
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

/// What follows a string whose first quotation mark was read.
fn after_string(mut rest: &[u8]) -> &[u8] {
    loop {
        rest = match rest {
            [] | [b'\\'] => return &[],
            [b'"', after @ ..] => return after,
            [b'\\', _, after @ ..] => after,
            _ => &rest[memchr::memchr2(b'"', b'\\', rest).unwrap_or(rest.len())..],
        };
    }
}

/// For repeating parts of a request.
impl Serialize for Json<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Self::Null => serializer.serialize_unit(),
            Self::Bool(value) => serializer.serialize_bool(*value),
            Self::Integer(value) => serializer.serialize_i64(*value),
            Self::Float(value) => serializer.serialize_f64(*value),
            Self::String(text) => serializer.serialize_str(text),
            Self::Array(elements) => serializer.collect_seq(elements),
            Self::Object(members) => {
                serializer.collect_map(members.iter().map(|(name, value)| (name, value)))
            }
        }
    }
}

impl<'de> Deserialize<'de> for Json<'de> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(Tree::Request)
    }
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

#[cfg(test)]
mod tests {
    use super::*;

    fn allocated(json: &Json<'_>) -> usize {
        match json {
            Json::Array(elements) => {
                let inner = elements.iter().map(allocated).sum::<usize>();
                elements.capacity() * size_of::<Json<'_>>() + inner
            }
            Json::Object(members) => {
                let inner = members.iter().map(|(_, value)| allocated(value));
                members.capacity() * size_of::<(Cow<'_, str>, Json<'_>)>() + inner.sum::<usize>()
            }
            _ => 0,
        }
    }

    #[test]
    fn the_memory_of_tiny_values_is_not_underestimated() {
        for value in [
            "1",
            "[]",
            "{}",
            "[1]",
            r#"{"S":""}"#,
            r#"{"L":[]}"#,
            r#"{"L":[{}]}"#,
        ] {
            let body = format!(r#"{{"a":[{}]}}"#, [value; 1000].join(","));
            let needed = allocated(&Json::parse(body.as_bytes()).unwrap());
            assert!(Json::memory(body.as_bytes()) >= needed, "{value}");
        }
    }

    #[test]
    fn a_body_that_is_refused_gets_a_reason() {
        let deep = format!("{}1{}", r#"{"a":"#.repeat(200), "}".repeat(200));
        let too_deep = Error::too_deep();
        assert_eq!(Json::parse(deep.as_bytes()), Err(too_deep));
        let error = Json::parse(b"{").unwrap_err();
        assert_eq!(error.exception, Exception::MalformedJson);
        assert!(error.message.contains("line 1"), "{error}");
    }

    #[test]
    fn a_lone_surrogate_is_named() {
        for text in [r"\ud83c", r"\udf89", r"\ud83c\n", r"\ud83c\ud83c"] {
            let error = Json::parse(format!(r#"{{"a":"{text}"}}"#).as_bytes()).unwrap_err();
            assert!(error.message.contains("lone surrogate"), "{error}");
        }
    }

    #[test]
    fn only_the_vector_of_a_search_becomes_floats() {
        let body = br#"{"SearchVector":[{"N":"1"}],"a":{"SearchVector":[{"N":"1"}]}}"#;
        let tree = serde_json::to_string(&Json::parse(body).unwrap()).unwrap();
        assert_eq!(
            tree,
            r#"{"SearchVector":[1.0],"a":{"SearchVector":[{"N":"1"}]}}"#
        );
    }

    #[test]
    fn text_is_not_taken_for_values() {
        let text = Json::memory(br#"{"a":"1,2,3 [\",:,\\","b":1}"#);
        assert_eq!(text, Json::memory(br#"{"a":"","b":1}"#));
        for cut in [r#"{"a":""#, r#"{"a":"1,"#, r#"{"a":"1,\"#, r#"{"a":"\","#] {
            assert_eq!(Json::memory(cut.as_bytes()), Json::memory(b":"), "{cut}");
        }
    }

    #[test]
    fn the_item_with_the_most_values_fits_into_a_quarter_of_the_default_memory() {
        let item = vec![r#"{"S":""}"#; items::limits::MAX_ITEM_BYTES].join(",");
        assert!(Json::memory(item.as_bytes()) + 2 * item.len() < 64 << 20);
    }
}
