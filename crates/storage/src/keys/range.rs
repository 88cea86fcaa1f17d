//! Ranges of related keys.
//!
//! Every tag is below `ff`, so the range of a shard or a generation ends at its prefix followed by
//! `ff`.

use std::ops::{Bound, Range};

use bytes::Bytes;
use model::{HashRange, Key, Partition, ShardId};

use super::derived::{CHANGE, COMMIT, Derived, LOCAL_ENTRY};
use super::{
    ITEM_HEAD, KIND_ITEM, KIND_PREPARED, KIND_REQUESTS, KIND_RESPONSES, KIND_TOKEN, NODE,
    NODE_REPLICA, NODE_SETTINGS, generation_prefix, in_generation, with_item_key,
};

/// Encoded keys, from the first (inclusive) to the last (exclusive).
pub type KeyRange = Range<Vec<u8>>;

/// Greater than every tag.
const ABOVE_TAGS: u8 = 0xff;

/// Whether a range has this key.
pub(crate) fn contains(range: &Range<impl AsRef<[u8]>>, key: &[u8]) -> bool {
    range.start.as_ref() <= key && key < range.end.as_ref()
}

/// Whether some key is in both ranges.
pub(crate) fn overlap<K: Ord>(one: &Range<K>, other: &Range<K>) -> bool {
    (&one.start).max(&other.start) < (&one.end).min(&other.end)
}

/// The parts of `ranges` that are in none of `cuts`.
pub fn without(ranges: Vec<KeyRange>, cuts: impl IntoIterator<Item = KeyRange>) -> Vec<KeyRange> {
    cuts.into_iter().fold(ranges, |ranges, cut| {
        let parts = ranges.into_iter().flat_map(|Range { start, end }| {
            let before = start.clone()..cut.start.clone().min(end.clone());
            [before, start.max(cut.end.clone())..end]
        });
        parts.filter(|it| !it.is_empty()).collect()
    })
}

/// The node's own keys, which sort before those of all shards.
pub fn node() -> KeyRange {
    Vec::new()..settings().end
}

/// All [`Key::Replica`](super::Key::Replica) of the node.
pub fn replicas() -> KeyRange {
    of_node(NODE_REPLICA)
}

/// All [`Key::Settings`](super::Key::Settings) of the node. They are the last of its own keys.
pub fn settings() -> KeyRange {
    of_node(NODE_SETTINGS)
}

fn of_node(tag: u8) -> KeyRange {
    let at = |tag| [&NODE.to_bytes()[..], &[tag]].concat();
    at(tag)..at(tag + 1)
}

/// All keys of a shard: the pointer first, then all generations.
pub fn shard(shard: ShardId) -> KeyRange {
    let start = shard.to_bytes().to_vec();
    let mut end = start.clone();
    end.push(ABOVE_TAGS);
    start..end
}

/// All keys of one generation of a shard.
pub fn generation(shard: ShardId, generation: u32) -> KeyRange {
    let start = generation_prefix(shard, generation).to_vec();
    let mut end = start.clone();
    end.push(ABOVE_TAGS);
    start..end
}

/// The part of a shard's range before its generations. It has the pointer and the record of checks.
pub fn pointer(shard_id: ShardId) -> KeyRange {
    shard(shard_id).start..generation(shard_id, 0).start
}

/// A shard's range without the [`pointer()`] and one generation.
pub fn other_generations(shard_id: ShardId, kept: u32) -> [KeyRange; 2] {
    let (all, kept) = (generations_from(shard_id, 0), generation(shard_id, kept));
    [all.start..kept.start, kept.end..all.end]
}

/// All keys of a shard's generations from this one on.
pub(crate) fn generations_from(shard_id: ShardId, generation: u32) -> KeyRange {
    generation_prefix(shard_id, generation).to_vec()..shard(shard_id).end
}

/// The keys of a generation that a snapshot contains before [`Key::Meta`](super::Key::Meta):
/// all others.
pub fn contents(shard: ShardId, generation: u32) -> KeyRange {
    requests(shard, generation).start..self::generation(shard, generation).end
}

/// The items of a generation, ordered by hash.
pub fn items(shard: ShardId, generation: u32) -> KeyRange {
    kind(shard, generation, KIND_ITEM)
}

/// The request blocks of a generation, ordered by Raft index.
pub fn requests(shard: ShardId, generation: u32) -> KeyRange {
    kind(shard, generation, KIND_REQUESTS)
}

/// The prepared transactions of a generation, ordered by id.
pub fn prepared(shard: ShardId, generation: u32) -> KeyRange {
    kind(shard, generation, KIND_PREPARED)
}

/// The stored responses of a generation, ordered by Raft index.
pub fn responses(shard: ShardId, generation: u32) -> KeyRange {
    kind(shard, generation, KIND_RESPONSES)
}

/// The tokens of a generation, ordered by hash.
pub fn tokens(shard: ShardId, generation: u32) -> KeyRange {
    kind(shard, generation, KIND_TOKEN)
}

/// The changes of a generation after a position, in order.
pub fn changes(shard: ShardId, generation: u32, after: u64) -> KeyRange {
    let first = Derived::Change(after.saturating_add(1));
    first.encode(shard, generation).to_vec()..kind(shard, generation, CHANGE).end
}

/// The kept commits of a generation that follow one, or all of them, in order.
pub fn commits(shard: ShardId, generation: u32, after: Option<model::CommitId>) -> KeyRange {
    let all = kind(shard, generation, COMMIT);
    let next = |id| [&Derived::Commit(id).encode(shard, generation)[..], &[0]].concat();
    after.map_or(all.start, next)..all.end
}

/// Keys that end like those of items: the items of a generation, or the entries of a local index.
pub struct Ordered {
    prefix: Vec<u8>,
}

impl Ordered {
    /// The items.
    pub fn items(shard: ShardId, generation: u32) -> Self {
        let prefix = in_generation(shard, generation, KIND_ITEM, 0);
        Self { prefix }
    }

    /// The entries of the local index with this number.
    pub fn local_entries(shard: ShardId, generation: u32, number: u8) -> Self {
        let mut prefix = in_generation(shard, generation, LOCAL_ENTRY, 1);
        prefix.push(number);
        Self { prefix }
    }

    /// The stored form of a key.
    pub fn at(&self, key: &Key) -> Vec<u8> {
        // One byte more makes it the first key after this one.
        let mut bytes = Vec::with_capacity(self.prefix.len() + ITEM_HEAD + key.bytes() + 1);
        bytes.extend_from_slice(&self.prefix);
        with_item_key(bytes, key)
    }

    /// The keys of one partition key whose sort keys are in a range.
    pub fn partition(&self, partition: &Partition) -> KeyRange {
        let at = |sort: &Bytes| {
            self.at(&Key {
                partition: partition.key.clone(),
                sort: sort.clone(),
            })
        };
        // The first key after this one: no key is between a key and the same key followed by zero.
        let after = |sort| {
            let mut after = at(sort);
            after.push(0);
            after
        };
        let (first, last) = &partition.sort;
        let start = match first {
            Bound::Included(sort) => at(sort),
            Bound::Excluded(sort) => after(sort),
            Bound::Unbounded => at(&Bytes::new()),
        };
        let end = match last {
            Bound::Included(sort) => after(sort),
            Bound::Excluded(sort) => at(sort),
            Bound::Unbounded => beyond(at(&Bytes::new())),
        };
        start..end
    }

    /// The keys whose hashes are in a range.
    pub fn hashes(&self, range: HashRange) -> KeyRange {
        let at = |hash: u64| [&self.prefix[..], &hash.to_be_bytes()].concat();
        at(range.first)..beyond(at(range.last))
    }
}

/// The first key after all keys with this prefix, which contains a tag.
pub(super) fn beyond(mut prefix: Vec<u8>) -> Vec<u8> {
    while prefix.pop_if(|last| *last == u8::MAX).is_some() {}
    if let Some(last) = prefix.last_mut() {
        *last += 1;
    }
    prefix
}

fn kind(shard: ShardId, generation: u32, kind: u8) -> KeyRange {
    in_generation(shard, generation, kind, 0)..in_generation(shard, generation, kind + 1, 0)
}
