//! Identifiers: 64 or 128 random bits. The process that creates an object draws its id once, and
//! ids are never reused.
//!
//! All ids print and parse as fixed-width lowercase hexadecimal. So they sort, line up in tables
//! and are valid in a path of the coordination store.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

/// A text that is not the hexadecimal form of an id.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("`{text}` is not {expected} hexadecimal digits")]
pub struct ParseIdError {
    text: String,
    expected: usize,
}

macro_rules! id {
    ($(#[$doc:meta])* $name:ident, $inner:ty, $digits:literal) => {
        $(#[$doc])*
        #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub struct $name(pub $inner);

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, concat!("{:0", $digits, "x}"), self.0)
            }
        }

        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, concat!(stringify!($name), "({})"), self)
            }
        }

        impl FromStr for $name {
            type Err = ParseIdError;

            fn from_str(text: &str) -> Result<Self, ParseIdError> {
                let error = || ParseIdError { text: text.to_owned(), expected: $digits };
                let hexadecimal = text.bytes().all(|b| b.is_ascii_digit() || (b'a'..=b'f').contains(&b));
                if text.len() != $digits || !hexadecimal {
                    return Err(error());
                }
                <$inner>::from_str_radix(text, 16).map(Self).map_err(|_| error())
            }
        }

        impl Serialize for $name {
            fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                if serializer.is_human_readable() {
                    serializer.collect_str(self)
                } else {
                    self.0.serialize(serializer)
                }
            }
        }

        impl<'de> Deserialize<'de> for $name {
            fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                if deserializer.is_human_readable() {
                    let text = std::borrow::Cow::<'de, str>::deserialize(deserializer)?;
                    text.parse().map_err(serde::de::Error::custom)
                } else {
                    <$inner>::deserialize(deserializer).map(Self)
                }
            }
        }
    };
}

id!(
    /// A cluster. Drawn when the first process finds an empty coordination store.
    ClusterId,
    u64,
    16
);
id!(
    /// A data node. Stored in its data directory, so a node with an emptied directory gets a new
    /// id.
    NodeId,
    u64,
    16
);
id!(
    /// A router. It draws a new id for each session with the coordination store.
    RouterId,
    u64,
    16
);
id!(
    /// A table. A table that is recreated under the same name gets a new id.
    TableId,
    u64,
    16
);
id!(
    /// A transaction.
    TransactionId,
    u128,
    32
);

/// One shard of one table, which is also the name of its Raft group. Prints as `table/number`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct ShardId {
    /// The table that the shard belongs to.
    pub table: TableId,
    /// Distinguishes the table's shards, see [`Shard::number`](crate::Shard::number).
    pub number: u32,
}

impl ShardId {
    /// The id from the two fields of a message.
    pub const fn new(table: u64, number: u32) -> Self {
        Self {
            table: TableId(table),
            number,
        }
    }

    /// Length of an encoded shard id in keys and log records, in bytes.
    pub const ENCODED_LEN: usize = 12;

    /// The encoding in keys and log records: big-endian, so that it sorts like the id.
    pub fn to_bytes(self) -> [u8; Self::ENCODED_LEN] {
        let mut bytes = [0; Self::ENCODED_LEN];
        bytes[..8].copy_from_slice(&self.table.0.to_be_bytes());
        bytes[8..].copy_from_slice(&self.number.to_be_bytes());
        bytes
    }

    /// The inverse of [`ShardId::to_bytes`].
    pub fn from_bytes(bytes: [u8; Self::ENCODED_LEN]) -> Self {
        let [t0, t1, t2, t3, t4, t5, t6, t7, i0, i1, i2, i3] = bytes;
        Self {
            table: TableId(u64::from_be_bytes([t0, t1, t2, t3, t4, t5, t6, t7])),
            number: u32::from_be_bytes([i0, i1, i2, i3]),
        }
    }
}

impl fmt::Display for ShardId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.table, self.number)
    }
}

impl fmt::Debug for ShardId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "ShardId({self})")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn ids_print_at_full_width_and_parse_back() {
        assert_eq!(NodeId(0xab).to_string(), "00000000000000ab");
        assert_eq!("00000000000000ab".parse(), Ok(NodeId(0xab)));
    }

    #[test]
    fn a_text_that_is_not_an_id_is_refused() {
        for text in [
            "",
            "ab",
            "00000000000000AB",
            "+0000000000000ab",
            "00000000000000ag",
        ] {
            assert!(text.parse::<NodeId>().is_err(), "{text}");
        }
    }

    proptest! {
        #[test]
        fn shard_ids_sort_like_their_bytes(a: (u64, u32), b: (u64, u32)) {
            let [a, b] = [a, b].map(|(table, number)| ShardId { table: TableId(table), number });
            prop_assert_eq!(a.cmp(&b), a.to_bytes().cmp(&b.to_bytes()));
            prop_assert_eq!(ShardId::from_bytes(a.to_bytes()), a);
        }
    }
}
