//! All keys of the state store.
//!
//! The state store is one ordered map from bytes to bytes ([`crate::state`]). Everything that a
//! node stores in it has one of the kinds of [`Key`], and no other code builds keys by hand:
//!
//! | key | bytes |
//! |---|---|
//! | [`Key::Replica`] | 12 zeros, `00`, shard (12) |
//! | [`Key::Settings`] | 12 zeros, `01`, table (8) |
//! | [`Key::Generation`] | shard (12), `00` |
//! | [`Key::Check`] | shard (12), `00`, `01` |
//! | [`Key::Meta`] | shard (12), `01`, generation (4), `00` |
//! | [`Key::Requests`] | shard (12), `01`, generation (4), `01`, index (8) |
//! | [`Key::Item`] | shard (12), `01`, generation (4), `02`, key hash (8), length of the partition key (2), partition key, sort key |
//! | [`Key::Prepared`] | shard (12), `01`, generation (4), `03`, transaction (16) |
//! | [`Key::Responses`] | shard (12), `01`, generation (4), `04`, index (8) |
//! | [`Key::Token`] | shard (12), `01`, generation (4), `05`, hash (16) |
//! | [`Key::Derived`] | shard (12), `01`, generation (4), `06` to `13`, see [`Derived`] |
//!
//! All numbers are big-endian, so that keys sort like the values in them. So each shard is one
//! contiguous range ([`shard`]), and so is each of its generations. Within a generation, items are
//! ordered by their hashes. Deleting a shard, taking a snapshot of it and splitting it are
//! therefore range operations.
//!
//! A **generation** is one complete copy of a shard's state. One generation of a shard is current.
//! While the shard receives a snapshot, a second generation is written. It stays invisible until
//! [`Key::Generation`] is switched to it ([`crate::snapshot`]).
//!
//! # Caveats
//!
//! * The tags are on disk and must never change. A new kind of key gets a new tag, and old tags are
//!   never reused. If it has users' keys or values, add it to `user_data`, so that they are erased.
//! * Table id 0 stands for the node itself and is never assigned to a table.
//! * Items with equal hashes sort by the *length* of the partition key first. No code needs another
//!   order, and this way a partition key can't be mistaken for the prefix of a longer one.

mod derived;
mod marker;
mod range;
mod user_data;

use bytes::{Buf as _, Bytes};
use model::{KeyHash, ShardId, TableId, TransactionId};

pub use derived::Derived;
pub(crate) use marker::Marker;
pub use range::{
    KeyRange, Ordered, changes, commits, contents, generation, items, node, other_generations,
    pointer, prepared, replicas, requests, responses, settings, shard, tokens, without,
};
pub(crate) use range::{contains, generations_from, overlap};
pub(crate) use user_data::{anonymize, anonymous_part, has_user_data, may_have_user_data};

/// Tag of [`Key::Replica`] after the node's prefix.
const NODE_REPLICA: u8 = 0;
/// Tag of [`Key::Settings`] after the node's prefix.
const NODE_SETTINGS: u8 = 1;
/// Tag of [`Key::Generation`] after a shard's prefix.
const SHARD_POINTER: u8 = 0;
/// Tag of [`Key::Check`] after the pointer.
const POINTER_CHECK: u8 = 1;
/// Tag of all keys of a generation after a shard's prefix.
const SHARD_GENERATION: u8 = 1;
/// Kind of [`Key::Meta`] after a generation's prefix.
const KIND_META: u8 = 0;
/// Kind of [`Key::Requests`] after a generation's prefix.
const KIND_REQUESTS: u8 = 1;
/// Kind of [`Key::Item`] after a generation's prefix.
const KIND_ITEM: u8 = 2;
/// Kind of [`Key::Prepared`] after a generation's prefix.
const KIND_PREPARED: u8 = 3;
/// Kind of [`Key::Responses`] after a generation's prefix.
const KIND_RESPONSES: u8 = 4;
/// Kind of [`Key::Token`] after a generation's prefix.
const KIND_TOKEN: u8 = 5;

/// Length of a shard's prefix.
const SHARD_LEN: usize = ShardId::ENCODED_LEN;
/// Length of a generation's prefix: shard, tag, generation.
const GENERATION_LEN: usize = SHARD_LEN + 1 + 4;
/// Length of the hash and of the length field before a partition key.
const ITEM_HEAD: usize = 8 + 2;

/// The prefix of keys that belong to the node, in place of a shard's prefix.
const NODE: ShardId = ShardId {
    table: TableId(0),
    number: 0,
};

/// A key of the state store.
///
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Key {
    /// The node's record of a replica, including destroyed ones: a
    /// [`ReplicaRecord`](crate::meta::ReplicaRecord).
    ///
    /// `00 × 12, 00, shard 12`
    Replica(ShardId),
    /// The newest settings that the node has seen of a table: a
    /// [`SettingsRecord`](crate::meta::SettingsRecord).
    ///
    /// `00 × 12, 01, table 8`
    Settings(TableId),
    /// The number of a shard's current generation: 4 bytes, big-endian.
    ///
    /// `shard 12, 00`
    Generation(ShardId),
    /// The checks of the current generation: a [`CheckRecord`](crate::meta::CheckRecord). It lies in
    /// the range of the [`pointer()`], which each switch drops.
    ///
    /// `shard 12, 00, 01`
    Check(ShardId),
    /// The metadata of a generation: a [`ShardMeta`](crate::meta::ShardMeta).
    ///
    /// `shard 12, 01, generation 4, 00`
    Meta {
        /// The shard.
        shard: ShardId,
        /// The generation.
        generation: u32,
    },
    /// The identities of the writes that one Raft entry applied: a
    /// [`RequestBlock`](crate::meta::RequestBlock).
    ///
    /// `shard 12, 01, generation 4, 01, index 8`
    Requests {
        /// The shard.
        shard: ShardId,
        /// The generation.
        generation: u32,
        /// The entry's Raft index.
        index: u64,
    },
    /// An item: a [`model::Item`].
    ///
    /// `shard 12, 01, generation 4, 02, hash 8, length 2, partition key, sort key`, where the hash
    /// is [`model::Key::hash`] and the length is the partition key's.
    Item {
        /// The shard.
        shard: ShardId,
        /// The generation.
        generation: u32,
        /// The item's key. The encoding needs a partition key of less than 64 KiB, which
        /// [`model::Key::new`] guarantees.
        key: model::Key,
    },
    /// A transaction that is prepared and not decided: a
    /// [`PreparedRecord`](crate::meta::PreparedRecord).
    ///
    /// `shard 12, 01, generation 4, 03, transaction 16`
    Prepared {
        /// The shard.
        shard: ShardId,
        /// The generation.
        generation: u32,
        /// The transaction.
        transaction: TransactionId,
    },
    /// Responses to writes of one Raft entry that hold more than a version: a
    /// [`ResponseBlock`](crate::meta::ResponseBlock).
    ///
    /// `shard 12, 01, generation 4, 04, index 8`
    Responses {
        /// The shard.
        shard: ShardId,
        /// The generation.
        generation: u32,
        /// The entry's Raft index.
        index: u64,
    },
    /// A client's token for a transaction: a [`TokenRecord`](crate::meta::TokenRecord).
    ///
    /// `shard 12, 01, generation 4, 05, hash 16`
    Token {
        /// The shard.
        shard: ShardId,
        /// The generation.
        generation: u32,
        /// The token's hash.
        hash: u128,
    },
    /// Data for indexes and streams.
    Derived {
        /// The shard.
        shard: ShardId,
        /// The generation.
        generation: u32,
        /// Which data.
        record: Derived,
    },
}

/// Bytes that are not a key of the state store.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum KeyDecodeError {
    /// Shorter than its tags require.
    #[error("a stored key ends too early, after {0} bytes")]
    TooShort(usize),
    /// Longer than its tags allow.
    #[error("a stored key has {0} bytes too many")]
    TooLong(usize),
    /// A tag that this version does not know.
    #[error("a stored key has the unknown tag {tag} at byte {at}")]
    UnknownTag {
        /// The tag.
        tag: u8,
        /// Its position.
        at: usize,
    },
    /// A shard of table 0, which is reserved.
    #[error("a stored key is of table 0, which is reserved")]
    ReservedTable,
    /// The stored hash does not match the stored partition key.
    #[error("the hash in a stored key is not that of its partition key")]
    WrongHash,
}

impl Key {
    /// The key as stored.
    pub fn encode(&self) -> Bytes {
        match self {
            Self::Replica(shard) => {
                let mut bytes = NODE.to_bytes().to_vec();
                bytes.push(NODE_REPLICA);
                bytes.extend_from_slice(&shard.to_bytes());
                bytes.into()
            }
            Self::Settings(table) => {
                let mut bytes = NODE.to_bytes().to_vec();
                bytes.push(NODE_SETTINGS);
                bytes.extend_from_slice(&table.0.to_be_bytes());
                bytes.into()
            }
            Self::Generation(shard) => {
                let mut bytes = shard.to_bytes().to_vec();
                bytes.push(SHARD_POINTER);
                bytes.into()
            }
            Self::Check(shard) => [&shard.to_bytes()[..], &[SHARD_POINTER, POINTER_CHECK]]
                .concat()
                .into(),
            Self::Meta { shard, generation } => {
                in_generation(*shard, *generation, KIND_META, 0).into()
            }
            Self::Requests {
                shard,
                generation,
                index,
            } => numbered(*shard, *generation, KIND_REQUESTS, &index.to_be_bytes()),
            Self::Item {
                shard,
                generation,
                key,
            } => item(*shard, *generation, key),
            Self::Prepared {
                shard,
                generation,
                transaction,
            } => numbered(
                *shard,
                *generation,
                KIND_PREPARED,
                &transaction.0.to_be_bytes(),
            ),
            Self::Responses {
                shard,
                generation,
                index,
            } => numbered(*shard, *generation, KIND_RESPONSES, &index.to_be_bytes()),
            Self::Token {
                shard,
                generation,
                hash,
            } => numbered(*shard, *generation, KIND_TOKEN, &hash.to_be_bytes()),
            Self::Derived {
                shard,
                generation,
                record,
            } => record.encode(*shard, *generation),
        }
    }

    /// The inverse of [`Key::encode`].
    pub fn decode(bytes: &[u8]) -> Result<Self, KeyDecodeError> {
        let mut rest = Reader { bytes, at: 0 };
        let prefix = ShardId::from_bytes(rest.array()?);
        if prefix == NODE {
            return match rest.tag()? {
                NODE_REPLICA => {
                    let shard = ShardId::from_bytes(rest.array()?);
                    rest.end()?;
                    not_reserved(shard).map(Self::Replica)
                }
                NODE_SETTINGS => {
                    let table = TableId(u64::from_be_bytes(rest.array()?));
                    rest.end().map(|()| Self::Settings(table))
                }
                tag => Err(rest.unknown(tag)),
            };
        }
        let shard = not_reserved(prefix)?;
        match rest.tag()? {
            SHARD_POINTER if bytes[rest.at..] == [POINTER_CHECK] => Ok(Self::Check(shard)),
            SHARD_POINTER => rest.end().map(|()| Self::Generation(shard)),
            SHARD_GENERATION => {
                let generation = u32::from_be_bytes(rest.array()?);
                Self::decode_in_generation(shard, generation, rest)
            }
            tag => Err(rest.unknown(tag)),
        }
    }

    fn decode_in_generation(
        shard: ShardId,
        generation: u32,
        mut rest: Reader<'_>,
    ) -> Result<Self, KeyDecodeError> {
        match rest.tag()? {
            KIND_META => rest.end().map(|()| Self::Meta { shard, generation }),
            KIND_REQUESTS => {
                let index = u64::from_be_bytes(rest.array()?);
                rest.end().map(|()| Self::Requests {
                    shard,
                    generation,
                    index,
                })
            }
            KIND_ITEM => Ok(Self::Item {
                shard,
                generation,
                key: rest.item_key()?,
            }),
            KIND_PREPARED => {
                let transaction = TransactionId(u128::from_be_bytes(rest.array()?));
                rest.end().map(|()| Self::Prepared {
                    shard,
                    generation,
                    transaction,
                })
            }
            KIND_RESPONSES => {
                let index = u64::from_be_bytes(rest.array()?);
                rest.end().map(|()| Self::Responses {
                    shard,
                    generation,
                    index,
                })
            }
            KIND_TOKEN => {
                let hash = u128::from_be_bytes(rest.array()?);
                rest.end().map(|()| Self::Token {
                    shard,
                    generation,
                    hash,
                })
            }
            tag => Ok(Self::Derived {
                shard,
                generation,
                record: Derived::decode(tag, rest)?,
            }),
        }
    }
}

/// Encodes a [`Key::Item`] without creating the enum first. Used when reading items and applying
/// commands.
pub fn item(shard: ShardId, generation: u32, key: &model::Key) -> Bytes {
    let bytes = in_generation(shard, generation, KIND_ITEM, ITEM_HEAD + key.bytes());
    with_item_key(bytes, key).into()
}

/// The inverse of [`item`], for a key from a range of items. Its parts share the buffer of `encoded`.
pub fn item_key(mut encoded: Bytes) -> Result<model::Key, KeyDecodeError> {
    let (bytes, at) = (item_part(&encoded), GENERATION_LEN + 1);
    let (partition, _) = Reader { bytes, at }.item_key_parts()?;
    let partition_len = partition.len();
    encoded.advance(at + ITEM_HEAD);
    let sort = encoded.split_off(partition_len);
    let partition = encoded;
    Ok(model::Key { partition, sort })
}

fn with_item_key(mut bytes: Vec<u8>, key: &model::Key) -> Vec<u8> {
    bytes.reserve_exact(ITEM_HEAD + key.bytes());
    bytes.extend_from_slice(&key.hash().0.to_be_bytes());
    bytes.extend_from_slice(&(key.partition.len() as u16).to_be_bytes());
    bytes.extend_from_slice(&key.partition);
    bytes.extend_from_slice(&key.sort);
    bytes
}

/// The part of an encoded [`Key::Item`] that is the same in every generation and on every replica:
/// hash, length, partition key and sort key. Empty if the bytes are too short.
///
/// Content hashes and byte counts use this part.
pub fn item_part(encoded: &[u8]) -> &[u8] {
    encoded.get(GENERATION_LEN + 1..).unwrap_or_default()
}

/// The part of a generation's encoded key after the shard and the generation: the kind and
/// everything after it. Empty if the bytes are too short. Keys have this form in a snapshot.
pub fn generation_part(encoded: &[u8]) -> &[u8] {
    encoded.get(GENERATION_LEN..).unwrap_or_default()
}

/// Whether the encoded bytes are a [`Key::Item`]. Checks only the tags.
pub fn is_item(encoded: &[u8]) -> bool {
    encoded.get(SHARD_LEN) == Some(&SHARD_GENERATION)
        && encoded.get(GENERATION_LEN) == Some(&KIND_ITEM)
        && !encoded.starts_with(&NODE.to_bytes())
}

/// Whether two encoded keys begin with the same shard and generation.
pub(crate) fn share_generation(one: &[u8], other: &[u8]) -> bool {
    one.get(..GENERATION_LEN) == other.get(..GENERATION_LEN)
}

/// The generation of an encoded key, if the key is long enough to have one. Only valid for keys
/// found in a range of generations.
pub(crate) fn generation_of(encoded: &[u8]) -> Option<u32> {
    let number = encoded.get(SHARD_LEN + 1..GENERATION_LEN)?;
    number.try_into().ok().map(u32::from_be_bytes)
}

/// The inverse of [`generation_part`]: adds shard and generation to a key from a snapshot.
///
/// Refuses keys that don't belong to a generation, so that a snapshot can't write anywhere else.
pub fn from_generation_part(
    shard: ShardId,
    generation: u32,
    part: &[u8],
) -> Result<(Bytes, Key), KeyDecodeError> {
    let mut bytes = Vec::with_capacity(GENERATION_LEN + part.len());
    bytes.extend_from_slice(&generation_prefix(shard, generation));
    bytes.extend_from_slice(part);
    let key = Key::decode(&bytes)?;
    Ok((bytes.into(), key))
}

fn generation_prefix(shard: ShardId, generation: u32) -> [u8; GENERATION_LEN] {
    let mut prefix = [0; GENERATION_LEN];
    prefix[..SHARD_LEN].copy_from_slice(&shard.to_bytes());
    prefix[SHARD_LEN] = SHARD_GENERATION;
    prefix[SHARD_LEN + 1..].copy_from_slice(&generation.to_be_bytes());
    prefix
}

/// A key that ends with a number of fixed length.
fn numbered(shard: ShardId, generation: u32, kind: u8, number: &[u8]) -> Bytes {
    let mut bytes = in_generation(shard, generation, kind, number.len());
    bytes.extend_from_slice(number);
    bytes.into()
}

fn in_generation(shard: ShardId, generation: u32, kind: u8, room: usize) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(GENERATION_LEN + 1 + room);
    bytes.extend_from_slice(&generation_prefix(shard, generation));
    bytes.push(kind);
    bytes
}

fn not_reserved(shard: ShardId) -> Result<ShardId, KeyDecodeError> {
    if shard.table == NODE.table {
        Err(KeyDecodeError::ReservedTable)
    } else {
        Ok(shard)
    }
}

/// The remaining bytes of a key that is being decoded.
struct Reader<'a> {
    bytes: &'a [u8],
    at: usize,
}

impl<'a> Reader<'a> {
    fn take(&mut self, len: usize) -> Result<&'a [u8], KeyDecodeError> {
        let (taken, rest) = self
            .bytes
            .split_at_checked(len)
            .ok_or(KeyDecodeError::TooShort(self.at + self.bytes.len()))?;
        self.bytes = rest;
        self.at += len;
        Ok(taken)
    }

    fn array<const N: usize>(&mut self) -> Result<[u8; N], KeyDecodeError> {
        let mut array = [0; N];
        array.copy_from_slice(self.take(N)?);
        Ok(array)
    }

    /// The inverse of [`with_item_key`]. Takes all remaining bytes.
    fn item_key(self) -> Result<model::Key, KeyDecodeError> {
        let (partition, sort) = self.item_key_parts()?;
        Ok(model::Key {
            partition: Bytes::copy_from_slice(partition),
            sort: Bytes::copy_from_slice(sort),
        })
    }

    /// The partition key and the sort key, without a copy.
    fn item_key_parts(mut self) -> Result<(&'a [u8], &'a [u8]), KeyDecodeError> {
        let hash = KeyHash(u64::from_be_bytes(self.array()?));
        let len = u16::from_be_bytes(self.array()?);
        let partition = self.take(usize::from(len))?;
        if KeyHash::of(partition) != hash {
            return Err(KeyDecodeError::WrongHash);
        }
        Ok((partition, self.bytes))
    }

    fn tag(&mut self) -> Result<u8, KeyDecodeError> {
        self.array().map(|[tag]| tag)
    }

    fn unknown(&self, tag: u8) -> KeyDecodeError {
        KeyDecodeError::UnknownTag {
            tag,
            at: self.at - 1,
        }
    }

    fn end(&self) -> Result<(), KeyDecodeError> {
        match self.bytes.len() {
            0 => Ok(()),
            n => Err(KeyDecodeError::TooLong(n)),
        }
    }
}

#[cfg(test)]
mod tests;
