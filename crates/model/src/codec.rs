//! The encoding of stored and transmitted values: [postcard](https://postcard.jamesmunns.com)'s
//! wire format.
//!
//! Byte strings decoded from a [`Bytes`] buffer are slices of it, not copies. serde can't pass the
//! buffer to a field. So [`decode`] keeps it in a thread-local variable during the call, and fields
//! marked `#[serde(with = "codec::shared")]` read it from there.

use std::cell::RefCell;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

thread_local! {
    /// The buffer that this thread is decoding.
    static SOURCE: RefCell<Option<Bytes>> = const { RefCell::new(None) };
}

/// Bytes that are not the encoding of a value of the expected type.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("can't be decoded: {0}")]
pub struct Malformed(pub String);

/// The encoding of a value, in one allocation of its size.
pub fn encode(value: &impl Serialize) -> Bytes {
    encode_to(value, Vec::with_capacity(encoded_len(value))).into()
}

/// Appends the encoding of a value.
pub fn encode_to(value: &impl Serialize, buffer: Vec<u8>) -> Vec<u8> {
    // Serialising plain structs into a growing vector can't fail.
    postcard::serialize_with_flavor(value, buffer).unwrap_or_default()
}

/// The number of bytes that [`encode_to`] would add.
pub fn encoded_len(value: &impl Serialize) -> usize {
    postcard::serialized_size(value).unwrap_or(0)
}

/// The inverse of [`encode_to`]. The bytes must be the encoding of exactly one value.
pub fn decode<'de, T: Deserialize<'de>>(source: &'de Bytes) -> Result<T, Malformed> {
    let _source = Source::set(source);
    match postcard::take_from_bytes(source) {
        Ok((value, [])) => Ok(value),
        Ok((_, rest)) => Err(Malformed(format!("{} bytes too many", rest.len()))),
        Err(error) => Err(Malformed(error.to_string())),
    }
}

/// While it exists, [`shared`] fields are slices of its buffer.
pub(crate) struct Source;

impl Source {
    pub(crate) fn set(source: &Bytes) -> Self {
        SOURCE.set(Some(source.clone()));
        Self
    }
}

impl Drop for Source {
    fn drop(&mut self) {
        SOURCE.set(None);
    }
}

/// Decodes byte strings without copying them where possible.
pub(crate) mod shared {
    use std::fmt;

    use bytes::Bytes;
    use serde::de::{Error, Visitor};
    use serde::{Deserializer, Serialize, Serializer};

    pub(crate) fn serialize<S: Serializer>(
        bytes: &Bytes,
        serializer: S,
    ) -> Result<S::Ok, S::Error> {
        bytes.serialize(serializer)
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>>(
        deserializer: D,
    ) -> Result<Bytes, D::Error> {
        deserializer.deserialize_bytes(Shared)
    }

    struct Shared;

    impl<'de> Visitor<'de> for Shared {
        type Value = Bytes;

        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str("bytes")
        }

        fn visit_borrowed_bytes<E: Error>(self, slice: &'de [u8]) -> Result<Bytes, E> {
            super::SOURCE.with_borrow(|source| match source {
                Some(source) if source.as_ptr_range().contains(&slice.as_ptr()) => {
                    Ok(source.slice_ref(slice))
                }
                _ => Ok(Bytes::copy_from_slice(slice)),
            })
        }

        fn visit_bytes<E: Error>(self, slice: &[u8]) -> Result<Bytes, E> {
            Ok(Bytes::copy_from_slice(slice))
        }
    }
}
