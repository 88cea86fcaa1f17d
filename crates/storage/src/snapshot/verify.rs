//! Reads a whole shard and compares it with its metadata.

use std::sync::Arc;

use items::EncodedItem;
use model::{Item, Schema, ShardId, codec};

use super::{SnapshotError, load_meta};
use crate::keys::{self, Derived, Key};
use crate::meta::{
    ContentHash, PreparedRecord, RequestBlock, ResponseBlock, ShardMeta, TokenRecord,
};
use crate::state::{StateView, StoreError};

/// The actual content of a shard's current generation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Verified {
    /// The number of the generation.
    pub generation: u32,
    /// The Raft index of the last applied entry.
    pub applied_index: u64,
    /// The term of that entry.
    pub applied_term: u64,
    /// Number of items found.
    pub items: u64,
    /// Total size of the items found, counted like [`ShardMeta::bytes`].
    pub bytes: u64,
    /// Hash of the items and of the prepared transactions found.
    pub content: ContentHash,
    /// The hash in the metadata, which is updated with each write.
    pub stored_content: ContentHash,
    /// The stored metadata.
    pub stored: ShardMeta,
}

impl Verified {
    /// Whether the content matches the metadata.
    pub fn agrees(&self) -> bool {
        let stored = &self.stored;
        (self.items, self.bytes, self.content) == (stored.items, stored.bytes, stored.content)
    }
}

/// Reads every key of a shard's current generation and recomputes its counters and its content
/// hash.
///
/// A key or a value that can't be decoded is [`StoreError::Damaged`]. Data that can be decoded but
/// differs from what was written shows in [`Verified::agrees`]. Reads the whole shard, which takes
/// about a second per million small items.
pub fn verify_shard(view: Arc<dyn StateView>, shard: ShardId) -> Result<Verified, SnapshotError> {
    let (generation, stored) =
        load_meta(&*view, shard)?.ok_or(SnapshotError::NoSuchShard(shard))?;
    let damaged =
        |error: &dyn std::fmt::Display| StoreError::Damaged(format!("shard {shard}: {error}"));
    let mut found = ShardMeta::default();
    let schema = view.get(&Derived::Schema.encode(shard, generation))?;
    let schema = schema
        .map(|bytes| codec::decode::<Schema>(&bytes))
        .transpose();
    let schema = schema.map_err(|e| damaged(&e))?;
    let local = schema
        .map(|schema| schema.features.local)
        .unwrap_or_default();
    // The entries that the items should have in local indexes, minus those that exist.
    let mut unmatched = ContentHash::EMPTY;
    let entries = view.scan(&keys::contents(shard, generation));
    drop(view);
    for entry in entries {
        let (key, value) = entry?;
        match Key::decode(&key).map_err(|e| damaged(&e))? {
            Key::Item { key: own, .. } => {
                let item = Item::decode(&value).map_err(|e| damaged(&e))?.value;
                let item = EncodedItem::from_bytes(item.unwrap_or_default());
                for (number, index) in (0..).zip(&local) {
                    if let Some(entry) = index.key(&own, &item) {
                        let at = Derived::LocalEntry(number, entry).encode(shard, generation);
                        unmatched += ContentHash::of(&at, &[]);
                    }
                }
                found.replace_item(keys::item_part(&key), None, Some(&value));
            }
            Key::Requests { .. } => {
                RequestBlock::decode(&value).map_err(|e| damaged(&e))?;
            }
            Key::Token { .. } => {
                TokenRecord::decode(&value).map_err(|e| damaged(&e))?;
                found.replace_record(keys::generation_part(&key), None, Some(&value));
            }
            Key::Responses { .. } => {
                ResponseBlock::decode(&value).map_err(|e| damaged(&e))?;
            }
            Key::Prepared { .. } => {
                PreparedRecord::decode(&value).map_err(|e| damaged(&e))?;
                found.replace_record(keys::generation_part(&key), None, Some(&value));
            }
            Key::Derived { record, .. } => {
                if matches!(record, Derived::LocalEntry(..)) {
                    unmatched -= ContentHash::of(&key, &[]);
                }
                found.replace_record(keys::generation_part(&key), None, Some(&value));
            }
            Key::Replica(_) | Key::Settings(_) | Key::Generation(_) | Key::Meta { .. } => {
                Err(damaged(&"a key is in the wrong place"))?;
            }
        }
    }
    if unmatched != ContentHash::EMPTY {
        Err(damaged(&"a local index differs from the items"))?;
    }
    Ok(Verified {
        generation,
        applied_index: stored.applied_index,
        applied_term: stored.applied_term,
        items: found.items,
        bytes: found.bytes,
        content: found.content,
        stored_content: stored.content,
        stored,
    })
}
