//! The member `NextToken`. It contains all that a router needs to continue a `SELECT`.
//!
//! It is Base64 of: a checksum, a digest of the statement and its parameters, the number of the
//! read, and the last key that was read, if any.

use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use bytes::Bytes;
use items::{Attributes, EncodedItem, Value};
use model::Key;
use ring::digest::{SHA256, digest};

use super::statement::Members;
use crate::Error;

type Digest = [u8; 8];

/// Where a `SELECT` continues.
#[derive(Debug, Clone, Default)]
pub(super) struct Position {
    /// How many of its reads are complete.
    pub(super) read: u8,
    /// The last key of the next one that was read already.
    pub(super) after: Option<Key>,
}

impl Position {
    pub(super) fn token(&self, members: &Members<'_>) -> Result<String, Error> {
        let mut content = request_digest(members)?.to_vec();
        content.push(self.read);
        if let Some(key) = &self.after {
            content.extend((key.partition.len() as u32).to_le_bytes());
            content.extend_from_slice(&key.partition);
            content.extend_from_slice(&key.sort);
        }
        Ok(BASE64.encode([short_digest(&content).as_slice(), &content].concat()))
    }

    pub(super) fn parse(token: &str, members: &Members<'_>) -> Result<Self, Error> {
        let (request, position) = Self::decode(token).ok_or_else(invalid)?;
        if request != request_digest(members)? {
            return Err(Error::validation("NextToken does not match request"));
        }
        Ok(position)
    }

    fn decode(token: &str) -> Option<(Digest, Self)> {
        let bytes = BASE64.decode(token).ok()?;
        let (checksum, content) = bytes.split_first_chunk()?;
        if *checksum != short_digest(content) {
            return None;
        }
        let (request, rest) = content.split_first_chunk()?;
        let (&read, key) = rest.split_first()?;
        let mut after = None;
        if !key.is_empty() {
            let (length, key) = key.split_first_chunk()?;
            let (partition, sort) = key.split_at_checked(u32::from_le_bytes(*length) as usize)?;
            after = Some(Key {
                partition: Bytes::copy_from_slice(partition),
                sort: Bytes::copy_from_slice(sort),
            });
        }
        Some((*request, Self { read, after }))
    }
}

pub(super) fn invalid() -> Error {
    Error::validation("Invalid NextToken")
}

fn request_digest(members: &Members<'_>) -> Result<Digest, Error> {
    let mut values = members.parameters()?;
    values.push(Value::S(members.text.to_owned()));
    let request = Attributes::from([("request".to_owned(), Value::L(values))]);
    Ok(short_digest(EncodedItem::encode(&request).as_bytes()))
}

fn short_digest(bytes: &[u8]) -> Digest {
    let whole = digest(&SHA256, bytes);
    whole.as_ref().first_chunk().copied().unwrap_or_default()
}
