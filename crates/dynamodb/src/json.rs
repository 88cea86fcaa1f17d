//! A request's JSON as a tree, and reading its members with DynamoDB's errors for wrong types.
//!
//! The items that a request puts are no trees: they are [encoded](Item) while they are read.

use std::borrow::Cow;

use items::EncodedItem;
use items::limits::MAX_ENCODED_ITEM_BYTES;
use serde::de::value::{MapDeserializer, SeqDeserializer};
use serde::de::{self, Deserializer, IntoDeserializer, MapAccess, Visitor};
use serde::{Deserialize, Serialize, Serializer, ser};
use serde_json::value::RawValue;

use crate::attribute::Reader;
use crate::{Error, OperationName};

#[cfg(test)]
mod random;
mod read;
#[cfg(test)]
mod tests;

pub(crate) use read::Place;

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
    /// An object that stands where its request has an item to write.
    Item(Box<Item<'a>>),
}

/// An item that was encoded while it was read.
#[derive(Debug, Clone, PartialEq)]
pub struct Item<'a> {
    /// An error counts only once the operation asks for the item.
    pub(crate) encoded: Result<EncodedItem, Error>,
    /// The rest of the request, whose first `{` begins the item. A response can repeat it as it was sent.
    sent: &'a [u8],
}

impl<'a> Json<'a> {
    /// Parses any object into a tree. serde_json refuses more than 128 levels of nesting.
    pub fn parse(text: &'a [u8]) -> Result<Self, Error> {
        Self::parse_at(text, Place::Request(None))
    }

    /// The same for an object that is at this place.
    pub(crate) fn parse_at(text: &'a [u8], place: Place) -> Result<Self, Error> {
        read::object(text, place, Reader::default(), &mut |_| Ok(()))
    }

    /// Parses a request for this operation, if that is known. Each item that it puts becomes a
    /// [`Json::Item`], whose encoding is not longer than its text. An item that is far too large is
    /// only checked, and not for repeated names or members of sets.
    ///
    /// `reserve` gets the bytes of the tree's memory, in several steps if it is large. Its error
    /// ends the parsing.
    pub fn request(
        body: &'a [u8],
        operation: Option<OperationName>,
        mut reserve: impl FnMut(usize) -> Result<(), Error>,
    ) -> Result<Self, Error> {
        let items = Reader::with_limit(MAX_ENCODED_ITEM_BYTES);
        let json = read::object(body, Place::Request(operation), items, &mut reserve);
        match operation {
            // A parameter may have too many levels even for the parser of JSON.
            Some(
                OperationName::ExecuteStatement
                | OperationName::BatchExecuteStatement
                | OperationName::ExecuteTransaction,
            ) => json.map_err(Error::of_parameter),
            _ => json,
        }
    }

    /// A number without a sign and without a fraction.
    pub(crate) fn unsigned(value: u64) -> Self {
        i64::try_from(value).map_or(Self::Float(value as f64), Self::Integer)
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
            other => Err(other.not_an_array()),
        }
    }

    /// The members of an object.
    pub fn as_object(&self) -> Result<&[(Cow<'a, str>, Self)], Error> {
        match self {
            Self::Object(members) => Ok(members),
            other => Err(other.not_an_object()),
        }
    }

    /// The error for this value in place of an array.
    pub(crate) fn not_an_array(&self) -> Error {
        Error::serialization(match self {
            Self::Object(_) => "Start of structure or map found where not expected",
            _ => "Unexpected field type",
        })
    }

    /// The error for this value in place of an object.
    pub(crate) fn not_an_object(&self) -> Error {
        Error::serialization(match self {
            Self::Array(_) => "Unrecognized collection type class java.util.Map",
            _ => "Unexpected field type",
        })
    }

    /// The error for this value in place of a scalar of this Java type.
    pub(crate) fn cannot_be(&self, type_name: &str) -> Error {
        let found = match self {
            Self::Null => "NULL_VALUE",
            Self::Bool(true) => "TRUE_VALUE",
            Self::Bool(false) => "FALSE_VALUE",
            Self::Integer(_) => "NUMBER_VALUE",
            Self::Float(_) => "DECIMAL_VALUE",
            Self::String(_) => "STRING_VALUE",
            Self::Array(_) => return Error::serialization("Unexpected token received from parser"),
            Self::Object(_) | Self::Item(_) => {
                return Error::serialization("Start of structure or map found where not expected");
            }
        };
        Error::serialization(format!("{found} cannot be converted to {type_name}"))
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
            Self::Item(item) => item.serialize(serializer),
        }
    }
}

impl Serialize for Item<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let start = memchr::memchr(b'{', self.sent).unwrap_or(0);
        let mut text = serde_json::Deserializer::from_slice(&self.sent[start..]);
        let object = <&RawValue>::deserialize(&mut text).map_err(ser::Error::custom)?;
        object.serialize(serializer)
    }
}

/// Lets the reader of attribute values walk over a tree, as it does over a text.
impl<'de> Deserializer<'de> for &'de Json<'_> {
    type Error = de::value::Error;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Self::Error> {
        match self {
            Json::Null => visitor.visit_unit(),
            Json::Bool(value) => visitor.visit_bool(*value),
            Json::Integer(value) => visitor.visit_i64(*value),
            Json::Float(value) => visitor.visit_f64(*value),
            Json::String(text) => visitor.visit_borrowed_str(text),
            Json::Array(elements) => visitor.visit_seq(SeqDeserializer::new(elements.iter())),
            Json::Object(members) => visitor.visit_map(walk(members)),
            Json::Item(_) => Err(de::Error::custom("an item is no attribute value")),
        }
    }

    serde::forward_to_deserialize_any! {
        bool i8 i16 i32 i64 u8 u16 u32 u64 f32 f64 char str string bytes byte_buf option unit
        unit_struct newtype_struct seq tuple tuple_struct map struct enum identifier ignored_any
    }
}

impl<'de> IntoDeserializer<'de> for &'de Json<'_> {
    type Deserializer = Self;

    fn into_deserializer(self) -> Self {
        self
    }
}

/// The members of an object, for serde.
pub(crate) fn walk<'de>(
    members: &'de [(Cow<'de, str>, Json<'de>)],
) -> impl MapAccess<'de, Error = de::value::Error> {
    MapDeserializer::new(members.iter().map(|(name, value)| (&**name, value)))
}
