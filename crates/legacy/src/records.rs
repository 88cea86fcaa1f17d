//! The encodings of format 1: a format byte, then `postcard`.
//!
//! The order of all fields and variants is fixed by the data on disk. Fields whose names begin with
//! an underscore are only there to be skipped.

use bytes::Bytes;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::Error;

pub(crate) trait Record: DeserializeOwned {
    const FORMAT: u8;
    const NAME: &'static str;

    fn decode(bytes: &[u8]) -> Result<Self, Error> {
        let damaged = || Error(format!("{} is damaged, or of another version", Self::NAME));
        let rest = bytes.strip_prefix(&[Self::FORMAT]).ok_or_else(damaged)?;
        match postcard::take_from_bytes::<Self>(rest) {
            Ok((record, [])) => Ok(record),
            _ => Err(damaged()),
        }
    }
}

macro_rules! records {
    ($($record:ty: $format:literal, $name:literal;)*) => {$(
        impl Record for $record {
            const FORMAT: u8 = $format;
            const NAME: &'static str = $name;
        }
    )*};
}

records! {
    Item: 1, "an item";
    ShardMeta: 2, "the record of a shard";
    ReplicaRecord: 3, "the record of a replica";
    RequestBlock: 2, "a record of requests";
    Prepared: 1, "the record of a transaction";
    CommandBatch: 3, "a log entry";
}

/// When a write was issued in milliseconds, its client, and its number.
pub(crate) type RequestId = (u64, u64, u64);

/// A timestamp has the milliseconds above this many bits of a counter.
pub(crate) const COUNTER_BITS: u32 = 16;

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
pub(crate) struct Key {
    pub(crate) partition: Bytes,
    pub(crate) sort: Bytes,
}

impl From<&Key> for model::Key {
    fn from(key: &Key) -> Self {
        Self {
            partition: key.partition.clone(),
            sort: key.sort.clone(),
        }
    }
}

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Item {
    /// `None` if the key only has an intent.
    pub(crate) value: Option<Bytes>,
    pub(crate) timestamp: u64,
    pub(crate) version: u64,
    pub(crate) intent: Option<Intent>,
}

impl Item {
    pub(crate) fn encode(&self) -> Result<Vec<u8>, Error> {
        postcard::serialize_with_flavor(self, vec![Self::FORMAT])
            .map_err(|error| Error(error.to_string()))
    }
}

#[derive(Serialize, Deserialize)]
pub(crate) struct Intent {
    pub(crate) transaction: u128,
    pub(crate) timestamp: u64,
    pub(crate) value: Bytes,
}

#[derive(Default, Deserialize)]
pub(crate) struct ShardMeta {
    pub(crate) applied_index: u64,
    pub(crate) applied_term: u64,
    pub(crate) last_version: u64,
    pub(crate) max_delete_timestamp: u64,
    _deletes: ([(u64, u64); 16], u64),
    pub(crate) clock_millis: u64,
    pub(crate) request_floor_millis: u64,
    pub(crate) sealed: bool,
    pub(crate) items: u64,
    _bytes: u64,
    _content: u128,
    _voters: Vec<u64>,
}

#[derive(Clone, Copy, PartialEq, Eq, Deserialize)]
pub(crate) enum ReplicaState {
    Building,
    Hosted,
    Destroying,
    Destroyed,
}

#[derive(Deserialize)]
pub(crate) struct ReplicaRecord {
    pub(crate) state: ReplicaState,
    pub(crate) voters: Vec<u64>,
    pub(crate) table_name: String,
    pub(crate) table_shards: u32,
    /// The lowest and the highest hash of the shard's keys.
    pub(crate) hashes: (u64, u64),
    _created_millis: u64,
    pub(crate) was_available: bool,
}

#[derive(Deserialize)]
pub(crate) struct RequestBlock {
    pub(crate) remembered: Vec<(RequestId, Remembered)>,
}

#[derive(Deserialize)]
pub(crate) enum Remembered {
    Applied { _version: u64 },
    ConditionFailed { _version: Option<u64> },
    Committed,
    Cancelled,
    Rejected { _objections: (u8, u128, u128) },
}

#[derive(Clone, Deserialize)]
pub(crate) struct Prepared {
    pub(crate) timestamp: u64,
    /// The transaction's keys in this shard.
    pub(crate) keys: Vec<Key>,
    /// All its keys, with the ids of their tables.
    pub(crate) participants: Vec<(u64, Key)>,
}

#[derive(Clone, Copy, Deserialize)]
pub(crate) enum Condition {
    Always,
    Exists,
    NotExists,
    VersionIs(u64),
}

#[derive(Deserialize)]
pub(crate) struct TransactionItem {
    pub(crate) key: Key,
    pub(crate) value: Bytes,
    pub(crate) condition: Condition,
}

#[derive(Deserialize)]
pub(crate) enum Command {
    Put {
        key: Key,
        value: Bytes,
        request: RequestId,
        condition: Condition,
    },
    Delete {
        key: Key,
        request: RequestId,
        condition: Condition,
    },
    Seal,
    Checkpoint {
        _verify_id: u64,
    },
    TransactWrite {
        transaction: u128,
        issued_millis: u64,
        items: Vec<TransactionItem>,
    },
    Prepare {
        transaction: u128,
        timestamp: u64,
        items: Vec<TransactionItem>,
        participants: Vec<(u64, Key)>,
    },
    Decide {
        transaction: u128,
        timestamp: u64,
        commit: bool,
    },
    Inquire {
        _transaction: u128,
        _timestamp: u64,
        _keys: Vec<Key>,
    },
}

/// The payload of a log entry.
#[derive(Deserialize)]
pub(crate) struct CommandBatch {
    pub(crate) now_millis: u64,
    pub(crate) commands: Vec<Command>,
}
