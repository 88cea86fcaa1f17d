//! The canonical encoding of items and values. Equal values have equal bytes.
//!
//! A value starts with a byte that holds its [`Kind`] (upper 4 bits) and the length of its body
//! (lower 4 bits). For a length from 15, these are all ones, and the rest of the length follows.
//! Bodies:
//!
//! * S and B: the bytes; N: [`Number::as_bytes`]
//! * BOOL and NULL: none. The length of `true` is written as 1.
//! * Sets: the members in ascending order, each after its length
//! * Lists: the values
//! * Maps: the members in ascending order of their names. Each is a name after its length, and a
//!   value.
//!
//! An item starts with its size in 3 bytes. Its attributes follow like the members of a map. An
//! item without attributes has no bytes.
//!
//! Nothing here fails on damaged bytes. What can't be read is left out or reads as NULL, 0 or
//! empty.

use std::fmt;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::limits::{MAX_DEPTH, MAX_ITEM_BYTES};
use crate::{Attributes, Kind, Number, Value};

mod builder;
pub(crate) mod cursor;
pub(crate) mod layout;
#[cfg(test)]
mod tests;

pub use builder::{Builder, Duplicate, Open};
use cursor::{Cursor, Place};
use layout::{read_bytes, read_header, read_text, write_bytes, write_value};

/// The bytes for an item's size.
pub(crate) const SIZE_BYTES: usize = 3;
const NULL: &[u8] = &[(Kind::Null as u8) << 4];
pub(crate) const TRUE: &[u8] = &[(Kind::Bool as u8) << 4 | 1];

/// A value in its canonical encoding.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Encoded(Bytes);

/// An item in its canonical encoding.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct EncodedItem(Bytes);

/// A borrowed value in its canonical encoding.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct ValueRef<'a>(&'a [u8]);

/// What a value consists of, for reading it without building a tree.
#[derive(Clone)]
#[allow(missing_docs, reason = "the names of DynamoDB's types")]
pub enum View<'a> {
    S(&'a str),
    N(Number),
    B(&'a [u8]),
    SS(Parts<'a, &'a str>),
    NS(Parts<'a, Number>),
    BS(Parts<'a, &'a [u8]>),
    Bool(bool),
    Null,
    L(Parts<'a, ValueRef<'a>>),
    M(Parts<'a, (&'a str, ValueRef<'a>)>),
}

/// Iterates over the members of a set or a map, the elements of a list, or the attributes of an
/// item.
#[derive(Clone)]
pub struct Parts<'a, T> {
    rest: &'a [u8],
    read: fn(&mut &'a [u8]) -> Option<T>,
}

/// The bytes are not a canonical encoding, or the item is too large or has too many levels.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("not a valid item")]
pub struct Malformed;

impl Encoded {
    /// The value, for reading it.
    pub fn as_value(&self) -> ValueRef<'_> {
        ValueRef::new(&self.0)
    }

    /// Whether this is the canonical encoding of a value with at most [`MAX_DEPTH`] levels.
    pub fn check(&self) -> Result<(), Malformed> {
        let value = self.as_value();
        let valid = value.0 == self.0 && value.measure(MAX_DEPTH, &mut 0).is_some();
        valid.then_some(()).ok_or(Malformed)
    }
}

impl From<&Value> for Encoded {
    fn from(value: &Value) -> Self {
        let mut out = Vec::new();
        write_value(&mut out, value);
        Self(out.into())
    }
}

impl EncodedItem {
    /// Encodes an item.
    pub fn encode(attributes: &Attributes) -> Self {
        let mut out = Self::start(0);
        let mut size = 0;
        for (name, value) in attributes {
            layout::write_member(&mut out, name, value);
            size += name.len() + value.size();
        }
        Self::finish(out, size)
    }

    /// An item of binary attributes, whose names must be in ascending order. This takes one
    /// allocation.
    pub fn of_binary(attributes: &[(&str, &[u8])]) -> Self {
        debug_assert!(attributes.is_sorted());
        let attributes = attributes.iter();
        let attributes = attributes.map(|&(name, bytes)| (name, Kind::B, bytes));
        Self::of_scalars(attributes).unwrap_or_default()
    }

    /// An item of attributes with the types S, N and B, whose names must be in ascending order.
    /// `None` if the bytes of one don't fit its type.
    pub fn of_scalars<'a>(
        attributes: impl Iterator<Item = (&'a str, Kind, &'a [u8])> + Clone,
    ) -> Option<Self> {
        let lengths = attributes.clone().map(|(name, _, bytes)| {
            layout::bytes_length(name.len()) + layout::value_length(bytes.len())
        });
        let mut out = Self::start(lengths.sum());
        let mut size = 0;
        for (name, kind, bytes) in attributes {
            write_bytes(&mut out, name.as_bytes());
            layout::write_scalar(&mut out, kind, bytes);
            size += name.len() + measure_scalar(kind, bytes)?;
        }
        Some(Self::finish(out, size))
    }

    /// An item of these attributes, whose names must be in ascending order unless it is only printed.
    pub fn of_values<'a>(attributes: impl Iterator<Item = (&'a str, ValueRef<'a>)>) -> Self {
        let (mut out, mut size) = (Self::start(0), 0);
        for (name, value) in attributes {
            write_bytes(&mut out, name.as_bytes());
            out.extend_from_slice(value.as_bytes());
            size += name.len() + value.size();
        }
        Self::finish(out, size)
    }

    /// A buffer to which the attributes of a new item can be written, in ascending order.
    pub(crate) fn start(capacity: usize) -> Vec<u8> {
        let mut out = Vec::with_capacity(SIZE_BYTES + capacity);
        out.extend_from_slice(&[0; SIZE_BYTES]);
        out
    }

    /// The item whose attributes were written to the buffer.
    pub(crate) fn finish(mut out: Vec<u8>, size: usize) -> Self {
        if out.len() <= SIZE_BYTES {
            return Self::default();
        }
        // No request can hold an item of 16 MiB.
        let [_, size @ ..] = (size.min(0xFF_FFFF) as u32).to_be_bytes();
        out[..SIZE_BYTES].copy_from_slice(&size);
        Self(out.into())
    }

    /// An item that was encoded before. The bytes are not checked.
    pub fn from_bytes(bytes: Bytes) -> Self {
        Self(bytes)
    }

    /// The encoding.
    pub fn as_bytes(&self) -> &Bytes {
        &self.0
    }

    /// The encoding.
    pub fn into_bytes(self) -> Bytes {
        self.0
    }

    /// Whether this is the canonical encoding of an item with at most [`MAX_ITEM_BYTES`] and
    /// [`MAX_DEPTH`].
    pub fn check(&self) -> Result<(), Malformed> {
        let size = measure_members(self.attributes(), MAX_DEPTH, 0, &mut 0).ok_or(Malformed)?;
        let one_form_if_empty = self.0.is_empty() == self.attributes().is_empty();
        let valid = one_form_if_empty && size == self.size() && size <= MAX_ITEM_BYTES;
        valid.then_some(()).ok_or(Malformed)
    }

    /// The size that DynamoDB counts for the item.
    pub fn size(&self) -> usize {
        let size = self.0.iter().take(SIZE_BYTES);
        size.fold(0, |size, &byte| size << 8 | usize::from(byte))
    }

    /// Whether the item has no attributes.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The value of an attribute.
    pub fn get(&self, name: &str) -> Option<ValueRef<'_>> {
        self.cursor().seek(Place::Name(name)).1
    }

    /// The attributes in ascending order of their names.
    pub fn iter(&self) -> Parts<'_, (&str, ValueRef<'_>)> {
        Parts::new(self.attributes(), read_member)
    }

    /// The item as a tree.
    pub fn decode(&self) -> Attributes {
        let attributes = self.iter();
        attributes
            .map(|(name, value)| (name.to_owned(), value.to_value()))
            .collect()
    }

    pub(crate) fn cursor(&self) -> Cursor<'_> {
        Cursor::of_attributes(self.attributes())
    }

    fn attributes(&self) -> &[u8] {
        self.0.get(SIZE_BYTES..).unwrap_or_default()
    }
}

impl<'a> IntoIterator for &'a EncodedItem {
    type Item = (&'a str, ValueRef<'a>);
    type IntoIter = Parts<'a, Self::Item>;

    fn into_iter(self) -> Self::IntoIter {
        self.iter()
    }
}

impl<'a> ValueRef<'a> {
    /// The value with which the bytes begin.
    pub(crate) fn new(bytes: &'a [u8]) -> Self {
        Self::read(&mut &*bytes).unwrap_or(Self(NULL))
    }

    pub(crate) fn read(input: &mut &'a [u8]) -> Option<Self> {
        let mut body = *input;
        let (_, length) = read_header(&mut body)?;
        let header = input.len() - body.len();
        input.split_off(..header + length).map(Self)
    }

    /// The value's encoding.
    pub(crate) fn as_bytes(self) -> &'a [u8] {
        self.0
    }

    /// What follows the type and length.
    pub(crate) fn body(self) -> &'a [u8] {
        let mut body = self.0;
        read_header(&mut body);
        body
    }

    /// The value's type.
    pub fn kind(self) -> Kind {
        read_header(&mut &*self.0).map_or(Kind::Null, |(kind, _)| kind)
    }

    /// What the value consists of.
    pub fn view(self) -> View<'a> {
        let body = self.body();
        match self.kind() {
            Kind::S => View::S(str::from_utf8(body).unwrap_or_default()),
            Kind::N => View::N(Number::from_bytes(body).unwrap_or(Number::ZERO)),
            Kind::B => View::B(body),
            Kind::SS => View::SS(Parts::new(body, read_text)),
            Kind::NS => View::NS(Parts::new(body, |input| {
                Number::from_bytes(read_bytes(input)?)
            })),
            Kind::BS => View::BS(self.members()),
            Kind::Bool => View::Bool(self.0 == TRUE),
            Kind::Null => View::Null,
            Kind::L => View::L(self.elements()),
            Kind::M => View::M(Parts::new(body, read_member)),
        }
    }

    /// The bytes of a set's members, in ascending order.
    pub(crate) fn members(self) -> Parts<'a, &'a [u8]> {
        Parts::new(self.body(), read_bytes)
    }

    /// The elements of a list.
    pub(crate) fn elements(self) -> Parts<'a, ValueRef<'a>> {
        Parts::new(self.body(), ValueRef::read)
    }

    /// What DynamoDB's function `size` returns: the UTF-16 code units of a string, the bytes of a
    /// binary value, or the number of members. `None` for other types.
    #[allow(clippy::len_without_is_empty, reason = "not every value has a length")]
    pub fn len(self) -> Option<usize> {
        match self.kind() {
            // Measured: AWS counts 3 for "é𝄞". UTF-16 has one unit for each character, and a second
            // one for those with four bytes in UTF-8.
            Kind::S => {
                let units = |byte: &u8| u8::from(byte & 0xC0 != 0x80) + u8::from(*byte >= 0xF0);
                // Sums in single bytes are many times faster. This many can't overflow.
                let parts = self.body().chunks(127);
                let sums = parts.map(|part| usize::from(part.iter().map(units).sum::<u8>()));
                Some(sums.sum())
            }
            Kind::B => Some(self.body().len()),
            Kind::SS | Kind::NS | Kind::BS => Some(self.members().count()),
            Kind::L => Some(self.elements().count()),
            Kind::M => {
                let members = Parts::new(self.body(), |input| {
                    read_bytes(input)?;
                    ValueRef::read(input)
                });
                Some(members.count())
            }
            Kind::N | Kind::Bool | Kind::Null => None,
        }
    }

    /// The size that DynamoDB counts for the value. 0 if it has more than [`MAX_DEPTH`] levels.
    pub fn size(self) -> usize {
        self.measure(MAX_DEPTH, &mut 0).unwrap_or(0)
    }

    /// The value's size, if it is in canonical form and has at most this many levels. Adds the
    /// number of its members and elements to `parts`.
    pub(crate) fn measure(self, levels: usize, parts: &mut u64) -> Option<usize> {
        let below = levels.checked_sub(1)?;
        let (kind, mut body) = (self.kind(), self.body());
        match kind {
            Kind::S | Kind::N | Kind::B => measure_scalar(kind, body),
            Kind::Bool | Kind::Null => Some(1),
            Kind::SS | Kind::NS | Kind::BS => {
                let (mut size, mut previous) = (0, None);
                while previous.is_none() || !body.is_empty() {
                    let member = read_bytes(&mut body)?;
                    if previous >= Some(member) {
                        return None;
                    }
                    size += measure_scalar(kind.of_members()?, member)?;
                    *parts += 1;
                    previous = Some(member);
                }
                Some(size)
            }
            Kind::L => {
                let mut size = 3;
                while !body.is_empty() {
                    size += 1 + ValueRef::read(&mut body)?.measure(below, parts)?;
                    *parts += 1;
                }
                Some(size)
            }
            Kind::M => Some(3 + measure_members(body, below, 1, parts)?),
        }
    }

    /// The value as a tree.
    pub fn to_value(self) -> Value {
        self.decode(MAX_DEPTH)
    }

    /// The recursion ends after this many levels, however many damaged bytes seem to have.
    fn decode(self, levels: usize) -> Value {
        let Some(below) = levels.checked_sub(1) else {
            return Value::Null;
        };
        match self.view() {
            View::S(text) => Value::S(text.to_owned()),
            View::N(number) => Value::N(number),
            View::B(bytes) => Value::B(Bytes::copy_from_slice(bytes)),
            View::SS(set) => Value::SS(set.map(str::to_owned).collect()),
            View::NS(set) => Value::NS(set.collect()),
            View::BS(set) => Value::BS(set.map(Bytes::copy_from_slice).collect()),
            View::Bool(value) => Value::Bool(value),
            View::Null => Value::Null,
            View::L(list) => Value::L(list.map(|value| value.decode(below)).collect()),
            View::M(map) => {
                let members = map.map(|(name, value)| (name.to_owned(), value.decode(below)));
                Value::M(members.collect())
            }
        }
    }
}

/// The size of an S, N or B with these bytes, if they fit the type.
fn measure_scalar(kind: Kind, bytes: &[u8]) -> Option<usize> {
    match kind {
        Kind::S => str::from_utf8(bytes).ok().map(str::len),
        Kind::N => Number::measure(bytes),
        Kind::B => Some(bytes.len()),
        _ => None,
    }
}

/// The size of a map's members or an item's attributes, each of which adds `overhead`.
pub(crate) fn measure_members(
    mut body: &[u8],
    levels: usize,
    overhead: usize,
    parts: &mut u64,
) -> Option<usize> {
    let (mut size, mut previous) = (0, None);
    while !body.is_empty() {
        let (name, value) = read_member(&mut body)?;
        if previous >= Some(name) {
            return None;
        }
        size += overhead + name.len() + value.measure(levels, parts)?;
        *parts += 1;
        previous = Some(name);
    }
    Some(size)
}

fn read_member<'a>(input: &mut &'a [u8]) -> Option<(&'a str, ValueRef<'a>)> {
    Some((read_text(input)?, ValueRef::read(input)?))
}

impl<'a, T> Parts<'a, T> {
    fn new(rest: &'a [u8], read: fn(&mut &'a [u8]) -> Option<T>) -> Self {
        Self { rest, read }
    }
}

impl<T> Iterator for Parts<'_, T> {
    type Item = T;

    fn next(&mut self) -> Option<T> {
        let part = (self.read)(&mut self.rest);
        if part.is_none() {
            self.rest = &[];
        }
        part
    }
}

impl fmt::Debug for ValueRef<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.to_value().fmt(f)
    }
}

impl fmt::Debug for Encoded {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.as_value().fmt(f)
    }
}

impl fmt::Debug for EncodedItem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.decode().fmt(f)
    }
}
