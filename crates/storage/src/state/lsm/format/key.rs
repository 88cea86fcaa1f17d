//! A key for sorted maps in memory, which compares without following a pointer.
//!
//! A search compares dozens of keys, and each key's buffer would miss the processor's cache. So the
//! map itself holds the *head* of each key. That covers an item's shard and the hash of its partition.

use std::cmp::Ordering;

use bytes::Bytes;

const HEAD_WORDS: usize = 4;

/// Sorts like its bytes.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct MapKey {
    pub(super) bytes: Bytes,
    /// The first bytes, filled up with zeros.
    head: [u64; HEAD_WORDS],
}

impl From<Bytes> for MapKey {
    fn from(bytes: Bytes) -> Self {
        let (mut head, len) = ([[0; 8]; HEAD_WORDS], bytes.len().min(8 * HEAD_WORDS));
        head.as_flattened_mut()[..len].copy_from_slice(&bytes[..len]);
        let head = head.map(u64::from_be_bytes);
        Self { bytes, head }
    }
}

impl Ord for MapKey {
    #[inline]
    fn cmp(&self, other: &Self) -> Ordering {
        let by_head = self.head.cmp(&other.head);
        by_head.then_with(|| self.bytes.cmp(&other.bytes))
    }
}

impl PartialOrd for MapKey {
    #[inline]
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn keys_sort_like_their_bytes(
            common in vec(any::<u8>(), 0..40), ends in [vec(0..2_u8, 0..4), vec(0..2_u8, 0..4)],
        ) {
            let key = |end: Vec<u8>| Bytes::from([&common[..], &end].concat());
            let [one, other] = ends.map(key).map(MapKey::from);
            prop_assert_eq!(one.cmp(&other), one.bytes.cmp(&other.bytes));
        }
    }
}
