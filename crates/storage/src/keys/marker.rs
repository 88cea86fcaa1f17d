//! The keys of *markers*, by which a table of the state store tells which partitions it has.
//!
//! A marker is the key of an item or a local entry up to its hash, and then `ff`. It follows all
//! keys with that hash, because no partition key is so long that its length begins with `ff`.

use super::derived::LOCAL_ENTRY;
use super::range::beyond;
use super::{GENERATION_LEN, ITEM_HEAD, KIND_ITEM, SHARD_GENERATION, SHARD_LEN};

#[derive(Clone, Copy)]
pub(crate) struct Marker {
    bytes: [u8; GENERATION_LEN + 1 + ITEM_HEAD],
    len: usize,
}

impl Marker {
    /// The marker that a key needs. Without a sort key it needs none: a query asks for the key itself.
    pub(crate) fn of_key(key: &[u8]) -> Option<Self> {
        let (marker, partition) = Self::with_partition(key)?;
        (partition.len() < key.len()).then_some(marker)
    }

    /// The marker of a range within one partition, and the range's key without a sort key, if any.
    pub(crate) fn of_range<'a>(start: &'a [u8], end: &[u8]) -> Option<(Self, Option<&'a [u8]>)> {
        let (marker, partition) = Self::with_partition(start)?;
        let is_within = end.starts_with(partition) || *end <= *beyond(partition.to_vec());
        let bare = (partition == start && !mutant!(EmptySortKeySkipped)).then_some(start);
        (is_within || mutant!(MarkerForWideRange)).then_some((marker, bare))
    }

    pub(crate) fn key(&self) -> &[u8] {
        &self.bytes[..self.len]
    }

    /// Also returns the key without its sort key.
    fn with_partition(key: &[u8]) -> Option<(Self, &[u8])> {
        let partition_at = match (*key.get(SHARD_LEN)?, *key.get(GENERATION_LEN)?) {
            (SHARD_GENERATION, KIND_ITEM) => GENERATION_LEN + 1 + ITEM_HEAD,
            (SHARD_GENERATION, LOCAL_ENTRY) => GENERATION_LEN + 2 + ITEM_HEAD,
            _ => return None,
        };
        let (hashed, length) = key.get(..partition_at)?.split_last_chunk()?;
        let partition = key.get(..partition_at + usize::from(u16::from_be_bytes(*length)))?;
        let mut marker = Self {
            bytes: [u8::MAX; _],
            len: hashed.len() + 1,
        };
        marker.bytes[..hashed.len()].copy_from_slice(hashed);
        (length[0] < u8::MAX).then_some((marker, partition))
    }
}
