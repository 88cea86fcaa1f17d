//! Lists of numbers as vectors of `f32`.

use serde::{Deserialize, Serialize};

use crate::encoded::layout::{read_header, write_bytes, write_header};
use crate::number::float::{fits_f32, to_f32};
use crate::{EncodedItem, Kind, Number, ValueRef};

/// Why an item can't be in a vector index.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum VectorFault {
    /// The vector is not a list.
    NoList,
    /// It has this many elements.
    Size(u32),
    /// The element at this position has this type.
    Element(u16, Kind),
    /// The element at this position is beyond `f32`.
    Range(u16, Number),
    /// The attribute at this position of the search schema has this type.
    Column(u8, Kind),
}

impl ValueRef<'_> {
    /// Why it is not a vector of this size.
    pub fn vector_fault(self, dimensions: u16) -> Option<VectorFault> {
        if self.kind() != Kind::L {
            return Some(VectorFault::NoList);
        }
        let (mut count, mut fault) = (0, None);
        for (kind, bytes) in bodies(self.body()) {
            if kind != Kind::N {
                fault.get_or_insert(VectorFault::Element(count as u16, kind));
            } else if fault.is_none() && !fits_f32(bytes) {
                fault = Number::from_bytes(bytes).map(|it| VectorFault::Range(count as u16, it));
            }
            count += 1;
        }
        if count == u32::from(dimensions) {
            fault
        } else {
            Some(VectorFault::Size(count))
        }
    }
}

impl EncodedItem {
    /// Replaces a valid vector by a binary value: its numbers as little-endian `f32`.
    #[must_use]
    pub fn with_packed(&self, vector: &str, dimensions: u16) -> Self {
        let length = 4 * usize::from(dimensions);
        let (mut out, mut size) = (Self::start(length + 64), 0);
        for (name, value) in self {
            write_bytes(&mut out, name.as_bytes());
            if name == vector {
                write_header(&mut out, Kind::B, length);
                for (_, bytes) in bodies(value.body()) {
                    out.extend_from_slice(&to_f32(bytes).to_le_bytes());
                }
                size += name.len() + length;
            } else {
                out.extend_from_slice(value.as_bytes());
                size += name.len() + value.size();
            }
        }
        Self::finish(out, size)
    }
}

/// The type and the body of each element of a list.
fn bodies(mut list: &[u8]) -> impl Iterator<Item = (Kind, &[u8])> {
    std::iter::from_fn(move || {
        let (kind, length) = read_header(&mut list)?;
        Some((kind, list.split_off(..length)?))
    })
}
