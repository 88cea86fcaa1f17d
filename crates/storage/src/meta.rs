//! The records in the state store besides the items: the state of each shard, the node's current
//! and former replicas, and the writes that were applied.
//!
//! | record | key | written |
//! |---|---|---|
//! | [`ShardMeta`] | [`Key::Meta`](crate::keys::Key::Meta) | in the batch of every applied Raft entry |
//! | [`RequestBlock`] | [`Key::Requests`](crate::keys::Key::Requests) | in the batch of the entry that contains these writes |
//! | [`ResponseBlock`] | [`Key::Responses`](crate::keys::Key::Responses) | in the batch of the entry that contains these writes |
//! | [`PreparedRecord`] | [`Key::Prepared`](crate::keys::Key::Prepared) | exists from the prepare of a transaction to its decision |
//! | [`TokenRecord`] | [`Key::Token`](crate::keys::Key::Token) | by the transaction that uses the token |
//! | [`ReplicaRecord`] | [`Key::Replica`](crate::keys::Key::Replica) | when a replica is created or destroyed |
//! | [`CheckRecord`] | [`Key::Check`](crate::keys::Key::Check) | after each check of a replica's content |
//! | [`SettingsRecord`] | [`Key::Settings`](crate::keys::Key::Settings) | when a table's settings change; removed with its last replica |
//!
//! `ShardMeta` is in the same atomic batch as the items. So even after a crash the store never has
//! an applied index without its data, or the data without its index.
//!
//! Every record starts with its format number, followed by the fields in postcard's wire format. A
//! newer format is refused with a clear error instead of being misread.
//!
//! # Caveats
//!
//! * [`ContentHash`] finds replicas that diverged because of a bug or damage. It doesn't protect
//!   against collisions that an attacker creates on purpose.

mod check;
mod content;
mod deletes;
mod remembered;

use bytes::Bytes;
use model::{
    Key, Lsn, NodeId, Participant, RequestId, TableName, TableSettings, Timestamp, TransactionId,
};
use serde::{Deserialize, Serialize, de::DeserializeOwned};

pub use check::{CheckRecord, Mismatch};
pub use content::ContentHash;
pub use deletes::RecentDeletes;
pub use remembered::{Rejection, Remembered};

/// Bytes that are not a record in a known format.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum MetaDecodeError {
    /// There are no bytes.
    #[error("a {0} record has no bytes")]
    Empty(&'static str),
    /// Another version of this software wrote the record.
    #[error(
        "{0} format {1} is unknown: another version has written this data directory; start that \
         version"
    )]
    UnknownFormat(&'static str, u8),
    /// The bytes are damaged.
    #[error("a {0} record can't be decoded: {1}")]
    Malformed(&'static str, String),
}

/// The metadata of one generation of a shard's state.
///
/// It depends only on the Raft entries up to `applied_index`, so it is equal on all replicas at
/// that index.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ShardMeta {
    /// The Raft index of the last applied entry. After a crash it may be beyond the end of the log,
    /// if the state store kept more than the log did.
    pub applied_index: u64,
    /// The term of that entry.
    pub applied_term: u64,
    /// The LSN of the last change.
    pub last_lsn: Lsn,
    /// At or above the timestamps of all deleted items, and of all deletes that found no item.
    pub max_delete_timestamp: Timestamp,
    /// The LSNs of the last deletes.
    pub deletes: RecentDeletes,
    /// The highest clock value in an applied command, in milliseconds since the Unix epoch.
    pub clock_millis: u64,
    /// Writes issued at or before this time are not remembered. In milliseconds since the Unix
    /// epoch.
    pub request_floor_millis: u64,
    /// The last reset of the shard's clock.
    pub clock_reset: Option<ClockReset>,
    /// Expired tokens are next searched for from this hash on.
    pub next_token: u128,
    /// Whether the table is being deleted. The shard then refuses all writes and consistent reads.
    pub sealed: bool,
    /// The number of stored items, including the placeholders of prepared transactions.
    pub items: u64,
    /// Total size of those items: the replicated part of their keys ([`crate::keys::item_part`])
    /// and their encodings.
    pub bytes: u64,
    /// Hash of those items, of the records of prepared transactions, of tokens, and of the data for
    /// indexes and streams.
    pub content: ContentHash,
    /// The nodes of the shard's Raft group when it was created.
    pub voters: Vec<NodeId>,
    /// The members of the group as of `applied_index`, as in the last log entry that changed them.
    /// Empty if none has.
    pub configuration: Bytes,
}

impl ShardMeta {
    /// The state of a new shard.
    pub fn new(voters: Vec<NodeId>) -> Self {
        Self {
            voters,
            ..Self::default()
        }
    }

    /// Updates `items`, `bytes` and `content` for one change: the item under `key` was `old` and
    /// becomes `new`, where `None` means absent. `key` is the [`crate::keys::item_part`] of the
    /// stored key, and `old` and `new` are encoded items.
    ///
    /// If `old` differs from the stored item, the counters become wrong permanently.
    /// [`crate::snapshot::verify_shard`] detects that.
    pub fn replace_item(&mut self, key: &[u8], old: Option<&[u8]>, new: Option<&[u8]>) {
        let count = |item| ItemCount::of(key, item);
        self.replace_counted(old.map(count), new.map(count));
    }

    /// Does the same for items whose size and hash were already computed.
    pub fn replace_counted(&mut self, old: Option<ItemCount>, new: Option<ItemCount>) {
        if let Some(old) = old {
            self.items = self.items.wrapping_sub(1);
            self.bytes = self.bytes.wrapping_sub(old.bytes);
            self.content -= old.content;
        }
        if let Some(new) = new {
            self.items = self.items.wrapping_add(1);
            self.bytes = self.bytes.wrapping_add(new.bytes);
            self.content += new.content;
        }
    }

    /// Updates `content` for the record of a prepared transaction or a token. Such a record doesn't
    /// count as an item. `key` is the [`crate::keys::generation_part`] of its key.
    pub fn replace_record(&mut self, key: &[u8], old: Option<&[u8]>, new: Option<&[u8]>) {
        if let Some(old) = old {
            self.content -= ContentHash::of(key, old);
        }
        if let Some(new) = new {
            self.content += ContentHash::of(key, new);
        }
    }
}

/// A reset of the shard's clock, which had been far ahead of the correct time. Earlier writes are
/// treated as if they had been issued at the time to which the clock was reset.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClockReset {
    /// The Raft index of the entry with the reset.
    pub index: u64,
    /// The last LSN before the reset.
    pub lsn: Lsn,
    /// The latest possible time of any request identity or timestamp from before the reset, in
    /// milliseconds since the Unix epoch.
    pub from_millis: u64,
    /// The time of that entry, in milliseconds since the Unix epoch.
    pub to_millis: u64,
    /// Writes from before the reset that were issued after this time are forgotten. In milliseconds
    /// since the Unix epoch.
    pub kept_millis: u64,
}

/// The contribution of one item to its shard's [`ShardMeta`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ItemCount {
    /// Total size of the replicated part of its key and of its encoding.
    pub bytes: u64,
    /// Its hash.
    pub content: ContentHash,
}

impl ItemCount {
    /// Computes the contribution of an encoded item. `key` is its [`crate::keys::item_part`].
    pub fn of(key: &[u8], item: &[u8]) -> Self {
        Self {
            bytes: (key.len() + item.len()) as u64,
            content: ContentHash::of(key, item),
        }
    }
}

/// The lifecycle of a replica on this node. It only moves down this list, until the node gets
/// another replica of the shard: that one begins as `Expected`, and then is `Hosted`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum ReplicaState {
    /// The replica is being created, and its state may not exist yet. Repeated after a crash.
    Building,
    /// The replica exists.
    Hosted,
    /// The replica is being destroyed, and some of its keys may be removed already. Repeated after
    /// a crash.
    Destroying,
    /// The replica was destroyed. The record stays, because a destroyed replica must never be
    /// created again.
    Destroyed,
    /// The replica has an id, but no data. Only a snapshot creates it.
    Expected,
}

/// A node's record of one of its current or former replicas.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplicaRecord {
    /// The replica's position in its lifecycle.
    pub state: ReplicaState,
    /// The nodes of the shard when the replica was created.
    pub voters: Vec<NodeId>,
    /// The table's name when the replica was created.
    pub table_name: TableName,
    /// The table's settings when the replica was created.
    pub table_settings: TableSettings,
    /// The number of shards of the table. Together with `hashes`, `voters`, the name and the
    /// settings, the nodes can reconstruct a table that the coordination store has lost.
    pub table_shards: u32,
    /// The lowest and the highest key hash of this shard.
    pub hashes: (u64, u64),
    /// When the replica was created, in milliseconds since the Unix epoch by the node's clock.
    pub created_millis: u64,
    /// Has no meaning any more. It keeps the later fields in their places on disk.
    pub reserved: bool,
    /// Why the replica must not run any more: its content differed from that of the majority, or
    /// its shard was given up. For an expected replica: set if its predecessor's state is still
    /// there.
    pub condemned: Option<String>,
    /// The replica's id in its Raft group. 0 for the id of the node, which the replicas have that
    /// were created with their table.
    pub replica: u64,
    /// The version of the group's configuration for which the replica got its id.
    pub version: u64,
}

/// The newest settings that a node has seen of a table.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SettingsRecord {
    /// See [`model::Table::settings_version`].
    pub version: u64,
    /// The settings.
    pub settings: TableSettings,
}

/// The identities and outcomes of the writes and transactions that ended with one Raft entry. A
/// repeated request gets the same answer as the first one.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RequestBlock {
    /// In the order of application.
    pub remembered: Vec<(RequestId, Remembered)>,
}

/// Responses to writes that hold more than a version, such as the old item. They are kept for a
/// short time, so that a repeated write gets the same response.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ResponseBlock {
    /// The clock of the Raft entry, in milliseconds since the Unix epoch.
    pub now_millis: u64,
    /// Encoded [`Response`](model::Response)s, in the order of application.
    pub responses: Vec<(RequestId, Bytes)>,
}

/// A transaction that is prepared on a shard. Each of its keys has an item with the transaction's
/// intent.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PreparedRecord {
    /// The timestamp that all its writes share.
    pub timestamp: Timestamp,
    /// The keys that it writes in this shard.
    pub keys: Vec<Key>,
    /// All keys that it writes, in any shard. Their shards can tell the transaction's outcome.
    pub participants: Vec<Participant>,
    /// The hash of the client's token, if this shard remembers it.
    pub token: Option<u128>,
}

/// A client's token for a transaction that is prepared or committed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct TokenRecord {
    /// The transaction.
    pub transaction: TransactionId,
    /// A hash of its writes.
    pub contents: u128,
    /// When it was committed here, by the clock of the Raft entry, in milliseconds since the Unix
    /// epoch. `None` while it is prepared.
    pub ended_millis: Option<u64>,
}

macro_rules! record {
    ($name:ident, $label:literal, $format:literal) => {
        record!($name, $label, $format, &[]);
    };
    // The previous format lacks fields at the end: these are the bytes of their initial values.
    ($name:ident, $label:literal, $format:literal, $added:expr) => {
        impl $name {
            const FORMAT: u8 = $format;

            /// The record as stored. Equal records have equal bytes.
            pub fn encode(&self) -> Bytes {
                encode(Self::FORMAT, self)
            }

            /// The inverse of `encode`.
            pub fn decode(bytes: &[u8]) -> Result<Self, MetaDecodeError> {
                let added: &[u8] = $added;
                match bytes.split_first() {
                    Some((format, rest)) if *format + 1 == Self::FORMAT && !added.is_empty() => {
                        decode(
                            $label,
                            Self::FORMAT,
                            &[&[Self::FORMAT], rest, added].concat(),
                        )
                    }
                    _ => decode($label, Self::FORMAT, bytes),
                }
            }
        }
    };
}

record!(ShardMeta, "shard", 5, &[0]);
record!(ReplicaRecord, "replica", 6, &[0, 0]);
record!(SettingsRecord, "settings", 1);
record!(CheckRecord, "check", 1);
record!(RequestBlock, "request", 4);
record!(ResponseBlock, "response", 1);
record!(PreparedRecord, "prepared transaction", 2);
record!(TokenRecord, "token", 1);

pub(crate) fn encode<T: Serialize>(format: u8, value: &T) -> Bytes {
    // Exactly the size, because the store keeps the whole buffer until its next flush.
    let size = postcard::serialized_size(value);
    let mut buffer = Vec::with_capacity(1 + size.unwrap_or(0));
    buffer.push(format);
    // Serialising plain structs into a growing vector can't fail.
    postcard::serialize_with_flavor(value, buffer).map_or_default(Bytes::from)
}

pub(crate) fn decode<T: DeserializeOwned>(
    label: &'static str,
    format: u8,
    bytes: &[u8],
) -> Result<T, MetaDecodeError> {
    let malformed = |why: String| MetaDecodeError::Malformed(label, why);
    match bytes.split_first() {
        None => Err(MetaDecodeError::Empty(label)),
        Some((found, rest)) if *found == format => match postcard::take_from_bytes(rest) {
            Ok((value, [])) => Ok(value),
            Ok((_, rest)) => Err(malformed(format!("{} bytes too many", rest.len()))),
            Err(error) => Err(malformed(error.to_string())),
        },
        Some((found, _)) => Err(MetaDecodeError::UnknownFormat(label, *found)),
    }
}

#[cfg(test)]
mod tests;
