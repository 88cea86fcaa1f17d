//! Reads a whole shard and compares it with its metadata.

use std::sync::Arc;

use bytes::Bytes;
use items::EncodedItem;
use model::{Index, Item, Schema, ShardId, codec};

use super::{SnapshotError, load_meta};
use crate::keys::{self, Derived, Key};
use crate::meta::{
    ContentHash, PreparedRecord, RequestBlock, ResponseBlock, ShardMeta, TokenRecord,
};
use crate::state::{Scan, StateView, StoreError};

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
    /// The first record that was read, but makes no sense.
    flaw: Option<String>,
}

impl Verified {
    /// Whether the content matches the metadata.
    pub fn agrees(&self) -> bool {
        self.difference().is_none()
    }

    /// How the content differs from the metadata, for an operator.
    pub fn difference(&self) -> Option<String> {
        const DIFFERS: &str = "the stored data differs from the data that was applied";
        if let Some(flaw) = &self.flaw {
            return Some(format!("{DIFFERS}: {flaw}"));
        }
        let stored = &self.stored;
        let is_equal =
            (self.items, self.bytes, self.content) == (stored.items, stored.bytes, stored.content);
        (!is_equal).then(|| DIFFERS.to_owned())
    }
}

/// Reads every key of a shard's current generation and recomputes its counters and its content
/// hash.
///
/// A key or a value that can't be decoded is [`StoreError::Damaged`]. Data that can be decoded but
/// differs from what was written shows in [`Verified::agrees`]. Reads the whole shard, which takes
/// about a second per million small items.
pub fn verify_shard(view: Arc<dyn StateView>, shard: ShardId) -> Result<Verified, SnapshotError> {
    let mut verifier = Verifier::new(&*view, shard)?;
    drop(view);
    verifier.step(usize::MAX)?;
    let found = verifier.finish();
    match &found.flaw {
        Some(flaw) => Err(StoreError::Damaged(format!("shard {shard}: {flaw}")).into()),
        None => Ok(found),
    }
}

/// [`verify_shard`] in steps. Only a failed read is an error here. All else is a
/// [difference](Verified::difference).
///
/// Until it is dropped, it keeps the disk space of the shard's state.
pub struct Verifier {
    shard: ShardId,
    generation: u32,
    expected: ShardMeta,
    local: Vec<Index>,
    /// `None` at the end.
    rest: Option<Scan>,
    found: ShardMeta,
    /// The entries that the items should have in local indexes, minus those that exist.
    unmatched: ContentHash,
    flaw: Option<String>,
}

impl Verifier {
    /// Compares the current generation with its stored metadata.
    pub fn new(view: &dyn StateView, shard: ShardId) -> Result<Self, SnapshotError> {
        let (generation, meta) =
            load_meta(view, shard)?.ok_or(SnapshotError::NoSuchShard(shard))?;
        Ok(Self::against(view, shard, generation, meta)?)
    }

    /// Compares it with what a running replica had in memory when the view was taken.
    pub fn against(
        view: &dyn StateView,
        shard: ShardId,
        generation: u32,
        expected: ShardMeta,
    ) -> Result<Self, StoreError> {
        let pointer = view.get(&Key::Generation(shard).encode())?;
        let stored = view.get(&Key::Meta { shard, generation }.encode())?;
        let stored = stored.and_then(|it| ShardMeta::decode(&it).ok());
        let has_metadata = pointer.is_some_and(|it| *it == generation.to_be_bytes())
            && stored.is_some_and(|it| it.content == expected.content);
        let schema = view.get(&Derived::Schema.encode(shard, generation))?;
        // The hash covers the schema.
        let schema = schema.and_then(|it| codec::decode::<Schema>(&it).ok());
        Ok(Self {
            shard,
            generation,
            expected,
            local: schema.map_or_default(|it| it.features.local),
            rest: Some(view.scan(&keys::contents(shard, generation))),
            found: ShardMeta::default(),
            unmatched: ContentHash::EMPTY,
            flaw: (!has_metadata).then(|| "its metadata is missing or outdated".to_owned()),
        })
    }

    /// Whether the result is known.
    pub fn is_done(&self) -> bool {
        self.rest.is_none()
    }

    /// Reads about so many bytes. After an error the check must begin again.
    pub fn step(&mut self, bytes: usize) -> Result<(), StoreError> {
        let mut read = 0;
        while read <= bytes && !self.is_done() {
            match self.rest.as_mut().and_then(Iterator::next) {
                Some(Ok((key, value))) => {
                    read += key.len() + value.len();
                    if let Err(flaw) = self.add(&key, &value) {
                        self.flaw.get_or_insert_with(|| flaw.to_string());
                    }
                }
                Some(Err(error)) if !mutant!(ReadErrorIsVerdict) => return Err(error),
                _ => self.rest = None,
            }
        }
        Ok(())
    }

    /// Call it when it [is done](Self::is_done).
    pub fn finish(self) -> Verified {
        let lacks_entries = self.unmatched != ContentHash::EMPTY;
        let in_index = lacks_entries.then(|| "a local index differs from the items".to_owned());
        Verified {
            generation: self.generation,
            applied_index: self.expected.applied_index,
            applied_term: self.expected.applied_term,
            items: self.found.items,
            bytes: self.found.bytes,
            content: self.found.content,
            stored_content: self.expected.content,
            stored: self.expected,
            flaw: self.flaw.or(in_index),
        }
    }

    fn add(&mut self, key: &Bytes, value: &Bytes) -> Result<(), Box<dyn std::error::Error>> {
        match Key::decode(key)? {
            Key::Item { key: own, .. } => {
                let item = EncodedItem::from_bytes(Item::decode(value)?.value.unwrap_or_default());
                for (number, index) in (0..).zip(&self.local) {
                    if let Some(entry) = index.key(&own, &item) {
                        let at =
                            Derived::LocalEntry(number, entry).encode(self.shard, self.generation);
                        self.unmatched += ContentHash::of(&at, &[]);
                    }
                }
                self.found
                    .replace_item(keys::item_part(key), None, Some(value));
                return Ok(());
            }
            // These two are no part of the hash.
            Key::Requests { .. } => return Ok(RequestBlock::decode(value).map(drop)?),
            Key::Responses { .. } => return Ok(ResponseBlock::decode(value).map(drop)?),
            Key::Token { .. } => TokenRecord::decode(value).map(drop)?,
            Key::Prepared { .. } => PreparedRecord::decode(value).map(drop)?,
            Key::Derived {
                record: Derived::LocalEntry(..),
                ..
            } => self.unmatched -= ContentHash::of(key, &[]),
            Key::Derived { .. } => {}
            Key::Replica(_)
            | Key::Settings(_)
            | Key::Generation(_)
            | Key::Check(_)
            | Key::Meta { .. } => {
                return Err("a key is in the wrong place".into());
            }
        }
        self.found
            .replace_record(keys::generation_part(key), None, Some(value));
        Ok(())
    }
}
