//! Checks and encodes items and values while serde walks over their JSON.
//!
//! serde walks over the text of a request, or over a [`Json`] tree. At each JSON value, the reader
//! knows what it [expects](Expected) there, and passes the content to a [`Builder`].
//!
//! A value that breaks a rule does not end the walk. DynamoDB reports bad syntax first, wherever it
//! is, and it checks most other members of a request before the item. So the reader keeps the first
//! *fault*, ignores the rest of the item, and returns the fault in place of the item.

use std::fmt;

use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use items::encoded::{Builder, Duplicate};
use items::limits::MAX_DEPTH;
use items::{Encoded, EncodedItem, Kind};
use serde::de::{DeserializeSeed, Deserializer, MapAccess, SeqAccess, Visitor};

use super::{check_name, number, too_large};
use crate::Error;
use crate::json::Json;

/// The reader gives way after this many elements and members. Reading the clock takes as long as one.
const PARTS_PER_STEP: usize = 64;

/// Reads one item after the other.
#[derive(Default)]
pub(crate) struct Reader {
    builder: Builder,
    /// The first rule that the item has broken.
    fault: Option<Error>,
    /// How many attribute values are around the present place.
    depth: usize,
    /// The number of elements and members so far.
    parts: usize,
    /// The bytes of the latest binary value.
    binary: Vec<u8>,
}

/// What a JSON value stands for.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Expected {
    /// The name of an attribute, or of a map's member.
    Name,
    /// An attribute value: `{"S": "text"}`.
    Value,
    /// What follows this type in an attribute value: `"text"`.
    Content(Kind),
    /// A member of a set of this type.
    Member(Kind),
    /// Only its syntax matters.
    Ignored,
}

impl Reader {
    /// A reader that refuses an item with a longer encoding, before it takes more memory.
    pub(crate) fn with_limit(most_bytes: usize) -> Self {
        Self {
            builder: Builder::with_limit(most_bytes),
            ..Self::default()
        }
    }

    /// Makes room for an encoding of this length.
    pub(crate) fn reserve(&mut self, bytes: usize) {
        self.builder.reserve(bytes);
    }

    /// Reads the members of an object as an item. The outer error is one of syntax.
    pub(crate) fn item<'de, A: MapAccess<'de>>(
        &mut self,
        attributes: A,
    ) -> Result<Result<EncodedItem, Error>, A::Error> {
        self.members(attributes)?;
        let item = self.builder.finish_item();
        Ok(item.ok_or_else(|| self.fault.take().unwrap_or_else(too_large)))
    }

    /// Reads one attribute value. The outer error is one of syntax.
    pub(crate) fn value<'de, D: Deserializer<'de>>(
        mut self,
        json: D,
    ) -> Result<Result<Encoded, Error>, D::Error> {
        self.expect(Expected::Value).deserialize(json)?;
        let value = self.builder.finish_value();
        Ok(value.ok_or_else(|| self.fault.unwrap_or_else(too_large)))
    }

    #[inline]
    fn expect(&mut self, expected: Expected) -> Part<'_> {
        Part {
            reader: self,
            expected,
        }
    }

    #[cold]
    fn fail(&mut self, fault: Error) {
        self.fault.get_or_insert(fault);
        self.builder.abandon();
    }

    #[inline]
    fn count_part(&mut self) {
        self.parts += 1;
        if self.parts.is_multiple_of(PARTS_PER_STEP) {
            stint::give_way();
        }
    }

    /// The attributes of an item, or the members of a map.
    #[inline]
    fn members<'de, A: MapAccess<'de>>(&mut self, mut map: A) -> Result<(), A::Error> {
        while map.next_key_seed(self.expect(Expected::Name))?.is_some() {
            map.next_value_seed(self.expect(Expected::Value))?;
            self.count_part();
        }
        Ok(())
    }

    /// The members of an attribute value. Those that are `null` or no type don't count.
    #[inline]
    fn typed<'de, A: MapAccess<'de>>(&mut self, mut map: A) -> Result<(), A::Error> {
        let mut has_type = false;
        self.depth += 1;
        while let Some(kind) = map.next_key_seed(TypeName)? {
            let expected = kind.map_or(Expected::Ignored, Expected::Content);
            let found = map.next_value_seed(self.expect(expected))?;
            if found == Found::Nothing {
                self.count_part();
            } else if has_type {
                self.fail(several_types());
            } else {
                has_type = true;
            }
        }
        self.depth -= 1;
        if !has_type && self.fault.is_none() {
            self.fail(no_type());
        }
        Ok(())
    }

    /// Returns the number of elements.
    fn elements<'de, A: SeqAccess<'de>>(
        &mut self,
        mut array: A,
        expected: Expected,
    ) -> Result<usize, A::Error> {
        let mut count = 0;
        while array.next_element_seed(self.expect(expected))?.is_some() {
            count += 1;
            self.count_part();
        }
        Ok(count)
    }

    fn set<'de, A: SeqAccess<'de>>(&mut self, array: A, kind: Kind) -> Result<(), A::Error> {
        let set = self.builder.open();
        if self.elements(array, Expected::Member(kind))? == 0 {
            self.fail(Error::invalid_value(match kind {
                Kind::SS => "An string set  may not be empty",
                Kind::NS => "An number set  may not be empty",
                _ => "Binary sets should not be empty",
            }));
        } else if let Err(Duplicate) = self.builder.close_set(kind, set) {
            self.fail(Error::invalid_value("Input collection contains duplicates"));
        }
        Ok(())
    }

    #[inline]
    fn text(&mut self, text: &str, expected: Expected) -> Result<(), Error> {
        match expected {
            Expected::Name => {
                check_name(text)?;
                self.builder.name(text);
            }
            Expected::Content(Kind::S) => self.builder.text(text),
            Expected::Content(Kind::N) => self.builder.number(&number(text)?),
            Expected::Content(Kind::B) => self.builder.binary(decode(text, &mut self.binary)?),
            Expected::Member(Kind::SS) => self.builder.set_member(text.as_bytes()),
            Expected::Member(Kind::NS) => self.builder.number_set_member(&number(text)?),
            Expected::Member(Kind::BS) => self.builder.set_member(decode(text, &mut self.binary)?),
            _ => self.other(&Json::String(text.into()), expected)?,
        }
        Ok(())
    }

    /// Takes the content of a BOOL or NULL. Anywhere else, this JSON has the wrong type.
    fn other(&mut self, json: &Json<'_>, expected: Expected) -> Result<(), Error> {
        match expected {
            Expected::Ignored => {}
            Expected::Content(Kind::Bool) => self.builder.bool(json.as_bool()?),
            Expected::Content(Kind::Null) => {
                if !json.as_bool()? {
                    let message = "Null attribute value types must have the value of true";
                    return Err(Error::invalid_value(message));
                }
                self.builder.null();
            }
            Expected::Value if *json == Json::Null => return Err(no_type()),
            Expected::Value | Expected::Content(Kind::M) => return Err(json.not_an_object()),
            Expected::Content(Kind::L | Kind::SS | Kind::NS | Kind::BS) => {
                return Err(json.not_an_array());
            }
            Expected::Content(Kind::B) | Expected::Member(Kind::BS) => {
                let message = "only base64-encoded strings are convertible to bytes";
                return Err(Error::serialization(message));
            }
            Expected::Name | Expected::Content(Kind::S | Kind::N) | Expected::Member(_) => {
                return Err(json.cannot_be("String"));
            }
        }
        Ok(())
    }
}

fn decode<'b>(base64: &str, bytes: &'b mut Vec<u8>) -> Result<&'b [u8], Error> {
    bytes.clear();
    match BASE64.decode_vec(base64, bytes) {
        Ok(()) => Ok(bytes),
        Err(error) => Err(Error::serialization(format!("Invalid Base64: {error}"))),
    }
}

fn no_type() -> Error {
    Error::validation(
        "Supplied AttributeValue is empty, must contain exactly one of the supported datatypes",
    )
}

fn several_types() -> Error {
    Error::validation(
        "Supplied AttributeValue has more than one datatypes set, must contain exactly one of the \
         supported datatypes",
    )
}

/// Reads one JSON value.
struct Part<'r> {
    reader: &'r mut Reader,
    expected: Expected,
}

/// What a [`Part`] has read.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Found {
    /// What was expected.
    Something,
    /// `null`, a fault, or something that is ignored.
    Nothing,
}

impl Part<'_> {
    #[inline]
    fn found(&mut self, result: Result<(), Error>) -> Found {
        match result {
            Ok(()) if self.expected == Expected::Ignored => Found::Nothing,
            Ok(()) => Found::Something,
            Err(fault) => {
                self.reader.fail(fault);
                Found::Nothing
            }
        }
    }

    fn other(&mut self, json: &Json<'_>) -> Found {
        let result = self.reader.other(json, self.expected);
        self.found(result)
    }
}

impl<'de> DeserializeSeed<'de> for Part<'_> {
    type Value = Found;

    #[inline]
    fn deserialize<D: Deserializer<'de>>(mut self, json: D) -> Result<Found, D::Error> {
        let reader = &mut *self.reader;
        if self.expected == Expected::Value && reader.depth >= MAX_DEPTH && reader.fault.is_none() {
            reader.fail(Error::too_deep());
        }
        if reader.fault.is_some() {
            self.expected = Expected::Ignored;
        }
        // serde's own way to ignore a value checks neither its depth nor its surrogates.
        json.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for Part<'_> {
    type Value = Found;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("JSON")
    }

    fn visit_unit<E>(mut self) -> Result<Found, E> {
        Ok(match self.expected {
            Expected::Content(_) => Found::Nothing,
            _ => self.other(&Json::Null),
        })
    }

    fn visit_bool<E>(mut self, value: bool) -> Result<Found, E> {
        Ok(self.other(&Json::Bool(value)))
    }

    fn visit_i64<E>(mut self, value: i64) -> Result<Found, E> {
        Ok(self.other(&Json::Integer(value)))
    }

    fn visit_u64<E>(mut self, value: u64) -> Result<Found, E> {
        Ok(self.other(&Json::unsigned(value)))
    }

    fn visit_f64<E>(mut self, value: f64) -> Result<Found, E> {
        Ok(self.other(&Json::Float(value)))
    }

    #[inline]
    fn visit_str<E>(mut self, text: &str) -> Result<Found, E> {
        let result = self.reader.text(text, self.expected);
        Ok(self.found(result))
    }

    fn visit_seq<A: SeqAccess<'de>>(mut self, array: A) -> Result<Found, A::Error> {
        match self.expected {
            Expected::Content(Kind::L) => {
                let list = self.reader.builder.open();
                let count = self.reader.elements(array, Expected::Value)?;
                self.reader.builder.close_list(list, count);
            }
            Expected::Content(kind @ (Kind::SS | Kind::NS | Kind::BS)) => {
                self.reader.set(array, kind)?;
            }
            _ => {
                self.other(&Json::Array(Vec::new()));
                self.reader.elements(array, Expected::Ignored)?;
                return Ok(Found::Nothing);
            }
        }
        Ok(Found::Something)
    }

    #[inline]
    fn visit_map<A: MapAccess<'de>>(mut self, mut object: A) -> Result<Found, A::Error> {
        match self.expected {
            Expected::Value => self.reader.typed(object)?,
            Expected::Content(Kind::M) => {
                let map = self.reader.builder.open();
                self.reader.members(object)?;
                self.reader.builder.close_map(map);
            }
            _ => {
                self.other(&Json::Object(Vec::new()));
                while object.next_key_seed(TypeName)?.is_some() {
                    object.next_value_seed(self.reader.expect(Expected::Ignored))?;
                    self.reader.count_part();
                }
                return Ok(Found::Nothing);
            }
        }
        Ok(Found::Something)
    }
}

/// Reads the name of a member, which may be that of a type.
struct TypeName;

impl<'de> DeserializeSeed<'de> for TypeName {
    type Value = Option<Kind>;

    #[inline]
    fn deserialize<D: Deserializer<'de>>(self, name: D) -> Result<Option<Kind>, D::Error> {
        name.deserialize_str(self)
    }
}

impl Visitor<'_> for TypeName {
    type Value = Option<Kind>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a name")
    }

    #[inline]
    fn visit_str<E>(self, name: &str) -> Result<Option<Kind>, E> {
        Ok(Kind::from_name(name))
    }
}
