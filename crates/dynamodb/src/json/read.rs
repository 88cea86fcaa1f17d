//! Reads the text of a request, in one pass.
//!
//! Most of a request becomes a tree. But the [place](Place) of a value can say that it is an item
//! to write, which is encoded at once, or a part of a vector. A tree of tiny values needs many times
//! the memory of its text, so the tree reserves its memory while it grows.

use std::borrow::Cow;
use std::fmt;

use serde::de::{self, DeserializeSeed, Deserializer, MapAccess, SeqAccess, Visitor};

use super::{Item, Json, SEARCH_VECTOR};
use crate::attribute::Reader;
use crate::{Error, Exception, OperationName};

/// The memory of a member or an element in the tree.
const PART_BYTES: usize = size_of::<(Cow<'_, str>, Json<'_>)>();
/// A large tree reserves its memory in steps of this size. The router keeps some memory for
/// reservations of up to 64 KiB, which a large tree must not take.
pub(super) const STEP_BYTES: usize = 128 << 10;
/// Few requests have more members.
const REQUEST_MEMBERS: usize = 8;
/// The room that an item's encoding gets before it must grow.
const FIRST_ITEM_BYTES: usize = 16 << 10;

/// Where a value is in its request.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Place {
    /// The whole request. Without an operation, its items stay trees.
    Request(Option<OperationName>),
    /// The `RequestItems` of a batch of writes: the actions for each table.
    Tables,
    /// The array of the actions in a batch or a transaction.
    Actions,
    Action,
    /// An object with the member `Item`.
    Put,
    Item,
    /// See [`SEARCH_VECTOR`].
    Vector,
    VectorElement,
    Other,
}

impl Place {
    /// The place of a member of the object that is here.
    fn of_member(self, name: &str) -> Self {
        use OperationName::{BatchReplaceItem, BatchWriteItem, PutItem, TransactWriteItems};
        match (self, name) {
            (Self::Request(Some(PutItem)) | Self::Put, "Item") => Self::Item,
            (Self::Request(Some(BatchWriteItem)), "RequestItems") => Self::Tables,
            (Self::Request(Some(TransactWriteItems)), "TransactItems")
            | (Self::Request(Some(BatchReplaceItem)), "Entries")
            | (Self::Tables, _) => Self::Actions,
            (Self::Request(_), SEARCH_VECTOR) => Self::Vector,
            (Self::Action, "InsertItem" | "Put" | "PutRequest") => Self::Put,
            _ => Self::Other,
        }
    }

    /// The place of an element of the array that is here.
    fn of_element(self) -> Self {
        match self {
            Self::Actions => Self::Action,
            Self::Vector => Self::VectorElement,
            _ => Self::Other,
        }
    }
}

/// Reads a JSON object that is at this place. See [`Json::request`] for `reserve`.
pub(super) fn object<'a>(
    text: &'a [u8],
    place: Place,
    items: Reader,
    reserve: &mut dyn FnMut(usize) -> Result<(), Error>,
) -> Result<Json<'a>, Error> {
    let mut reading = Reading {
        text,
        from_item: text,
        items,
        reserve,
        unreserved: 0,
        is_large: false,
        refusal: None,
    };
    // One check of the whole text is much quicker than one for each short string.
    let parsed = match simdutf8::basic::from_utf8(text) {
        Ok(text) => reading.all(serde_json::Deserializer::from_str(text), place),
        Err(_) => reading.all(serde_json::Deserializer::from_slice(text), place),
    };
    let json = parsed.map_err(|error| reading.refusal.unwrap_or_else(|| unreadable(&error)))?;
    let least = if reading.is_large { STEP_BYTES } else { 0 };
    (reading.reserve)(reading.unreserved.max(least))?;
    match json {
        Json::Object(_) | Json::Item(_) => Ok(json),
        _ => Err(Error::malformed_json()),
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

/// What all parts of a text share.
struct Reading<'a, 'r> {
    text: &'a [u8],
    /// The rest of the text, whose first `{` begins the latest item.
    from_item: &'a [u8],
    items: Reader,
    reserve: &'r mut dyn FnMut(usize) -> Result<(), Error>,
    /// The memory of the tree that was not passed to `reserve` yet.
    unreserved: usize,
    /// Whether the tree has reserved a step.
    is_large: bool,
    /// The error of `reserve`, which serde's errors can't carry.
    refusal: Option<Error>,
}

impl<'a, 'r> Reading<'a, 'r> {
    fn all<R: serde_json::de::Read<'a>>(
        &mut self,
        mut text: serde_json::Deserializer<R>,
        place: Place,
    ) -> serde_json::Result<Json<'a>> {
        let json = self.at(place).deserialize(&mut text)?;
        text.end()?;
        Ok(json)
    }

    fn at(&mut self, place: Place) -> Tree<'_, 'a, 'r> {
        Tree {
            reading: self,
            place,
        }
    }

    /// Counts this memory for the part of an array or object that has this position.
    #[inline]
    fn count<E: de::Error>(&mut self, position: usize, bytes: usize) -> Result<(), E> {
        // Reading the clock takes as long as a part.
        if position % 32 == 7 {
            stint::give_way();
        }
        self.unreserved += bytes;
        if self.unreserved < STEP_BYTES {
            return Ok(());
        }
        self.reserve_step()
    }

    #[cold]
    fn reserve_step<E: de::Error>(&mut self) -> Result<(), E> {
        stint::give_way();
        self.is_large = true;
        let bytes = std::mem::take(&mut self.unreserved);
        (self.reserve)(bytes).map_err(|refusal| {
            self.refusal = Some(refusal);
            E::custom("no memory")
        })
    }

    /// Notes that an item follows this name, and returns its place. A name with escapes is no slice
    /// of the text, so then only a tree can repeat the item.
    fn before_item(&mut self, name: &str) -> Place {
        let first = name.as_bytes().first();
        let Some(start) = first.and_then(|it| self.text.element_offset(it)) else {
            return Place::Other;
        };
        self.from_item = &self.text[start..];
        Place::Item
    }

    fn item<A: MapAccess<'a>>(&mut self, attributes: A) -> Result<Json<'a>, A::Error> {
        self.items.reserve(self.text.len().min(FIRST_ITEM_BYTES));
        let encoded = self.items.item(attributes)?;
        let message = encoded.as_ref().err().map_or(0, |it| it.message.len());
        self.count(0, size_of::<Item<'_>>() + message)?;
        Ok(Json::Item(Box::new(Item {
            encoded,
            sent: self.from_item,
        })))
    }

    /// See [`SEARCH_VECTOR`].
    fn vector_element<A: MapAccess<'a>>(&mut self, mut object: A) -> Result<Json<'a>, A::Error> {
        let mut number = None;
        let mut has_others = false;
        while let Some(name) = object.next_key_seed(Name)? {
            match object.next_value_seed(self.at(Place::Other))? {
                Json::String(text) if name == "N" => number = text.parse::<f32>().ok(),
                Json::Null => {}
                _ => has_others = true,
            }
        }
        let number = number.filter(|number| number.is_finite() && !has_others);
        Ok(number.map_or(Json::Null, |number| Json::Float(number.into())))
    }
}

/// Reads the value at a place.
struct Tree<'t, 'a, 'r> {
    reading: &'t mut Reading<'a, 'r>,
    place: Place,
}

impl<'a> Tree<'_, 'a, '_> {
    /// In a vector, only an attribute value may become a float.
    fn number(&self, number: Json<'a>) -> Json<'a> {
        match number {
            Json::Float(_) if self.place == Place::VectorElement => Json::Null,
            number => number,
        }
    }
}

impl<'a> DeserializeSeed<'a> for Tree<'_, 'a, '_> {
    type Value = Json<'a>;

    fn deserialize<D: Deserializer<'a>>(self, deserializer: D) -> Result<Json<'a>, D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'a> Visitor<'a> for Tree<'_, 'a, '_> {
    type Value = Json<'a>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("JSON")
    }

    fn visit_unit<E>(self) -> Result<Json<'a>, E> {
        Ok(Json::Null)
    }

    fn visit_bool<E>(self, value: bool) -> Result<Json<'a>, E> {
        Ok(Json::Bool(value))
    }

    fn visit_i64<E>(self, value: i64) -> Result<Json<'a>, E> {
        Ok(Json::Integer(value))
    }

    fn visit_u64<E>(self, value: u64) -> Result<Json<'a>, E> {
        Ok(self.number(Json::unsigned(value)))
    }

    fn visit_f64<E>(self, value: f64) -> Result<Json<'a>, E> {
        Ok(self.number(Json::Float(value)))
    }

    fn visit_borrowed_str<E>(self, text: &'a str) -> Result<Json<'a>, E> {
        Ok(Json::String(Cow::Borrowed(text)))
    }

    fn visit_str<E>(self, text: &str) -> Result<Json<'a>, E> {
        Ok(Json::String(Cow::Owned(text.to_owned())))
    }

    fn visit_seq<A: SeqAccess<'a>>(self, mut array: A) -> Result<Json<'a>, A::Error> {
        let place = self.place.of_element();
        let mut elements = Vec::new();
        while let Some(element) = array.next_element_seed(self.reading.at(place))? {
            self.reading.count(elements.len(), PART_BYTES)?;
            elements.push(element);
        }
        elements.shrink_to_fit();
        Ok(Json::Array(elements))
    }

    fn visit_map<A: MapAccess<'a>>(self, mut object: A) -> Result<Json<'a>, A::Error> {
        let capacity = match self.place {
            Place::Item => return self.reading.item(object),
            Place::VectorElement => return self.reading.vector_element(object),
            Place::Request(_) => REQUEST_MEMBERS,
            // Most objects are attribute values, which have one member.
            _ => 1,
        };
        let mut members = Vec::new();
        while let Some(name) = object.next_key_seed(Name)? {
            let place = match self.place.of_member(&name) {
                Place::Item => self.reading.before_item(&name),
                place => place,
            };
            let value = object.next_value_seed(self.reading.at(place))?;
            if members.is_empty() {
                self.reading.count(0, capacity * PART_BYTES)?;
                members = Vec::with_capacity(capacity);
            } else {
                // The vector doubles when it grows.
                self.reading.count(members.len(), 2 * PART_BYTES)?;
            }
            members.push((name, value));
        }
        Ok(Json::Object(members))
    }
}

/// Reads the name of a member, borrowed where possible. (`Cow` alone always copies.)
struct Name;

impl<'a> DeserializeSeed<'a> for Name {
    type Value = Cow<'a, str>;

    fn deserialize<D: Deserializer<'a>>(self, name: D) -> Result<Cow<'a, str>, D::Error> {
        name.deserialize_str(self)
    }
}

impl<'a> Visitor<'a> for Name {
    type Value = Cow<'a, str>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a name")
    }

    fn visit_borrowed_str<E>(self, name: &'a str) -> Result<Cow<'a, str>, E> {
        Ok(Cow::Borrowed(name))
    }

    fn visit_str<E>(self, name: &str) -> Result<Cow<'a, str>, E> {
        Ok(Cow::Owned(name.to_owned()))
    }
}
