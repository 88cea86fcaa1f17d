//! Items as a shard stores them, and their encoding.

use bytes::{Buf as _, Bytes};
use serde::{Deserialize, Serialize};

use crate::{Action, Timestamp, TransactionId, VersionedValue, codec};

/// A shard's sequence number of changes. Each applied command that changes something gets the next
/// one.
///
/// Clients see it as `version`. It grows with every change to a key, including deletion, and is
/// never reused for that key. 0 means "no change yet".
#[derive(
    Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct Lsn(pub u64);

impl Lsn {
    /// The number after this one.
    #[must_use]
    pub fn next(self) -> Self {
        Self(self.0.saturating_add(1))
    }
}

/// The state that a shard stores for a key.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Item {
    /// The value. `None` is the placeholder that a prepared transaction leaves on an absent key;
    /// reads never return it.
    pub value: Option<Bytes>,
    /// The timestamp of the write that produced the value. It never decreases for a key.
    pub timestamp: Timestamp,
    /// The LSN of the change that produced the value.
    pub lsn: Lsn,
    /// The write of a transaction that is prepared on this key and not decided yet.
    pub intent: Option<Intent>,
}

/// A transaction's write between prepare and decision. It blocks all other writes to the key.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Intent {
    /// The transaction.
    pub transaction: TransactionId,
    /// The timestamp that all writes of the transaction share.
    pub timestamp: Timestamp,
    /// What happens to the item if the transaction commits.
    pub action: Action,
}

/// Bytes that are not an item in a known format.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ItemDecodeError {
    /// There are no bytes.
    #[error("an item has no bytes")]
    Empty,
    /// Written by a newer version of this software.
    #[error("item format {0} is not known to this version")]
    UnknownFormat(u8),
    /// The bytes are damaged.
    #[error("an item can't be decoded: {0}")]
    Malformed(String),
}

/// The version of the encoding, which is the first byte of every stored item.
const FORMAT: u8 = 1;

impl Item {
    /// The stored form: the format version, then the fields in
    /// [postcard](https://postcard.jamesmunns.com)'s wire format. Equal items must have equal
    /// bytes, because replicas compare hashes of their content.
    pub fn encode(&self) -> Bytes {
        codec::encode(&(FORMAT, self))
    }

    /// The inverse of [`Item::encode`]. Its values are slices of `stored`.
    pub fn decode(stored: &Bytes) -> Result<Self, ItemDecodeError> {
        let _source = codec::Source::set(stored);
        let fields = Fields::decode(stored)?;
        Ok(Self {
            value: fields.value.map(|it| stored.slice_ref(it)),
            timestamp: fields.timestamp,
            lsn: fields.lsn,
            intent: fields.intent,
        })
    }

    /// What a read sees of a stored item. The value keeps the buffer of `stored`.
    pub fn visible(mut stored: Bytes) -> Result<Option<VersionedValue>, ItemDecodeError> {
        let fields = Fields::decode(&stored)?;
        let (Some(value), Lsn(version)) = (fields.value, fields.lsn) else {
            return Ok(None);
        };
        let start = value.as_ptr().addr() - stored.as_ptr().addr();
        let len = value.len();
        stored.advance(start);
        stored.truncate(len);
        Ok(Some(VersionedValue {
            value: stored,
            version,
        }))
    }
}

/// An [`Item`] that borrows its value.
#[derive(Deserialize)]
struct Fields<'a> {
    #[serde(borrow)]
    value: Option<&'a [u8]>,
    timestamp: Timestamp,
    lsn: Lsn,
    intent: Option<Intent>,
}

impl<'a> Fields<'a> {
    fn decode(bytes: &'a [u8]) -> Result<Self, ItemDecodeError> {
        match bytes.split_first() {
            None => Err(ItemDecodeError::Empty),
            Some((&FORMAT, rest)) => match postcard::take_from_bytes(rest) {
                Ok((item, [])) => Ok(item),
                Ok((_, rest)) => Err(ItemDecodeError::Malformed(format!(
                    "{} bytes too many",
                    rest.len()
                ))),
                Err(error) => Err(ItemDecodeError::Malformed(error.to_string())),
            },
            Some((&other, _)) => Err(ItemDecodeError::UnknownFormat(other)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn bytes() -> impl Strategy<Value = Bytes> {
        proptest::collection::vec(any::<u8>(), 0..200).prop_map(Bytes::from)
    }

    fn intent() -> impl Strategy<Value = Intent> {
        (any::<u128>(), any::<u64>(), bytes()).prop_map(|(id, ts, value)| Intent {
            transaction: TransactionId(id),
            timestamp: Timestamp(ts),
            action: Action::Put(value),
        })
    }

    proptest! {
        #[test]
        fn an_item_survives_its_encoding(
            value in proptest::option::of(bytes()),
            timestamp: u64,
            lsn: u64,
            intent in proptest::option::of(intent()),
        ) {
            let item = Item { value, timestamp: Timestamp(timestamp), lsn: Lsn(lsn), intent };
            let visible = item.value.clone().map(|value| VersionedValue { value, version: lsn });
            prop_assert_eq!(Item::visible(item.encode()), Ok(visible));
            prop_assert_eq!(Item::decode(&item.encode()), Ok(item));
        }

        #[test]
        fn any_bytes_are_decoded_or_refused_but_never_panic(
            bytes in proptest::collection::vec(any::<u8>(), 0..100),
        ) {
            let _ = Item::decode(&bytes.into());
        }
    }

    #[test]
    fn the_format_is_pinned() {
        let item = Item {
            value: Some(Bytes::from_static(b"v")),
            timestamp: Timestamp(3),
            lsn: Lsn(7),
            intent: None,
        };
        assert_eq!(item.encode().as_ref(), [1, 1, 1, b'v', 3, 7, 0]);
    }

    #[test]
    fn an_item_of_a_newer_format_is_named() {
        assert_eq!(
            Item::decode(&vec![9, 1, 2].into()),
            Err(ItemDecodeError::UnknownFormat(9))
        );
        assert_eq!(Item::decode(&Bytes::new()), Err(ItemDecodeError::Empty));
        assert!(matches!(
            Item::decode(&vec![1, 1, 50].into()),
            Err(ItemDecodeError::Malformed(_))
        ));
    }
}
