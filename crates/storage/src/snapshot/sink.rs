//! Receives a snapshot.

use std::sync::Arc;

use bytes::Bytes;
use model::Item;

use super::generation::{FIRST_GENERATION, destroy_shard, generations, next_generation};
use super::{SnapshotChunk, SnapshotError, SnapshotHeader, SnapshotTotals};
use crate::keys::{self, Derived, Key};
use crate::meta::{PreparedRecord, RequestBlock, ResponseBlock, ShardMeta, TokenRecord};
use crate::state::{Batch, StateStore, StoreError};

/// A batch is full once it has this many bytes. The limit lets writes of other shards run in
/// between.
const BATCH_BYTES: usize = 256 << 10;

/// Writes a snapshot into a new generation of a shard. It stays invisible to reads until
/// [`switch_generation`](super::switch_generation).
///
/// If it is dropped before [`SnapshotSink::finish`],
/// [`clean_generations`](super::clean_generations) removes the keys that it leaves.
/// [`SnapshotSink::abandon`] removes them at once.
pub struct SnapshotSink {
    store: Arc<dyn StateStore>,
    header: SnapshotHeader,
    mark: u64,
    generation: u32,
    expected: u64,
    totals: SnapshotTotals,
    /// Number, size and hash of the received items.
    counted: ShardMeta,
    /// The metadata and totals from the last chunk.
    end: Option<(ShardMeta, SnapshotTotals)>,
}

/// A snapshot that was received completely and is durable.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Received {
    /// The number of its generation, for [`switch_generation`](super::switch_generation).
    pub generation: u32,
    /// The metadata of its state.
    pub meta: ShardMeta,
}

impl SnapshotSink {
    /// Prepares to receive a snapshot into a new generation: the next one, but at least `first`.
    ///
    /// Only a new replica has a `first`. If the pointer is damaged, it drops the whole shard. A
    /// running replica still uses its state, so it gets the error.
    pub fn begin(
        store: Arc<dyn StateStore>,
        header: SnapshotHeader,
        first: Option<u32>,
    ) -> Result<Self, SnapshotError> {
        let used = generations(&*store.view(), header.shard);
        let used = match used {
            Err(StoreError::Damaged(_)) if first.is_some() || mutant!(SnapshotDropsUsedState) => {
                destroy_shard(&*store, header.shard)?;
                Vec::new()
            }
            used => used?,
        };
        let first = first.unwrap_or(FIRST_GENERATION);
        let generation = match used.last() {
            Some(last) => next_generation(*last)?.max(first),
            None => first,
        };
        if !mutant!(GenerationKeepsHole) {
            store.drop_ranges(&[keys::generation(header.shard, generation)])?;
        }
        Ok(Self {
            store,
            mark: header.mark(),
            header,
            generation,
            expected: 0,
            totals: SnapshotTotals::default(),
            counted: ShardMeta::default(),
            end: None,
        })
    }

    /// The header of the snapshot.
    pub fn header(&self) -> &SnapshotHeader {
        &self.header
    }

    /// Adds the next chunk. A repeated or refused chunk changes nothing. After an error of the
    /// store the sink is unusable.
    pub fn add(&mut self, chunk: SnapshotChunk) -> Result<(), SnapshotError> {
        if chunk.mark != self.mark {
            return Err(SnapshotError::OtherSnapshot);
        }
        if self.end.is_some() {
            return Err(SnapshotError::Incomplete(
                "a chunk arrived after the last one",
            ));
        }
        if chunk.sequence != self.expected {
            return Err(SnapshotError::Sequence {
                expected: self.expected,
                found: chunk.sequence,
            });
        }
        let taken = self.check(chunk)?;
        self.write(taken.entries)?;
        self.expected += 1;
        self.totals = taken.totals;
        self.counted = taken.counted;
        self.end = taken.end;
        Ok(())
    }

    /// Checks totals and content, writes the metadata and makes everything durable. The shard's
    /// current generation doesn't change.
    pub fn finish(self) -> Result<Received, SnapshotError> {
        let Some((meta, expected)) = self.end else {
            return Err(SnapshotError::Incomplete("the last chunk is missing"));
        };
        if expected != self.totals {
            return Err(SnapshotError::Totals {
                expected,
                found: self.totals,
            });
        }
        if meta != self.header.meta {
            return Err(SnapshotError::Malformed(
                "the state in the last chunk differs from the header".into(),
            ));
        }
        let counted = &self.counted;
        if (meta.content, meta.items, meta.bytes) != (counted.content, counted.items, counted.bytes)
        {
            return Err(SnapshotError::Content {
                expected: meta.content,
                found: counted.content,
            });
        }
        let key = Key::Meta {
            shard: self.header.shard,
            generation: self.generation,
        };
        let mut batch = Batch::new();
        batch.put(key.encode(), meta.encode());
        self.store.write(batch)?;
        self.store.persist()?;
        Ok(Received {
            generation: self.generation,
            meta,
        })
    }

    /// Aborts the transfer and removes everything that was received.
    pub fn abandon(self) -> Result<(), SnapshotError> {
        let range = keys::generation(self.header.shard, self.generation);
        Ok(self.store.drop_ranges(&[range])?)
    }

    /// Checks every pair of a chunk before any of them is written.
    fn check(&self, chunk: SnapshotChunk) -> Result<Taken, SnapshotError> {
        let mut taken = Taken {
            entries: Vec::with_capacity(chunk.pairs.len()),
            totals: self.totals,
            counted: self.counted.clone(),
            end: None,
        };
        let mut meta = None;
        for (part, value) in chunk.pairs {
            let (key, decoded) =
                keys::from_generation_part(self.header.shard, self.generation, &part)
                    .map_err(malformed)?;
            taken.totals.count(&part, &value);
            if meta.is_some() {
                return Err(SnapshotError::Malformed(
                    "a chunk has something after the shard's meta".into(),
                ));
            }
            match decoded {
                Key::Meta { .. } => meta = Some(ShardMeta::decode(&value).map_err(malformed)?),
                Key::Requests { .. } => {
                    RequestBlock::decode(&value).map_err(malformed)?;
                    if !mutant!(SnapshotForgetsRequests) {
                        taken.entries.push((key, value));
                    }
                }
                Key::Item { .. } => {
                    Item::decode(&value).map_err(malformed)?;
                    let part = keys::item_part(&key);
                    taken.counted.replace_item(part, None, Some(&value));
                    taken.entries.push((key, value));
                }
                Key::Prepared { .. } => {
                    PreparedRecord::decode(&value).map_err(malformed)?;
                    let part = keys::generation_part(&key);
                    taken.counted.replace_record(part, None, Some(&value));
                    if !mutant!(IntentsNotInSnapshot) {
                        taken.entries.push((key, value));
                    }
                }
                Key::Token { .. } => {
                    TokenRecord::decode(&value).map_err(malformed)?;
                    let part = keys::generation_part(&key);
                    taken.counted.replace_record(part, None, Some(&value));
                    if !mutant!(TokensNotInSnapshot) {
                        taken.entries.push((key, value));
                    }
                }
                Key::Derived { record, .. } => {
                    let part = keys::generation_part(&key);
                    taken.counted.replace_record(part, None, Some(&value));
                    if !(mutant!(CursorsNotInSnapshot) && matches!(record, Derived::Cursor(_))) {
                        taken.entries.push((key, value));
                    }
                }
                Key::Responses { .. } => {
                    ResponseBlock::decode(&value).map_err(malformed)?;
                    if !mutant!(ResponsesNotInSnapshot) {
                        taken.entries.push((key, value));
                    }
                }
                Key::Replica(_) | Key::Settings(_) | Key::Generation(_) | Key::Check(_) => {
                    return Err(SnapshotError::Malformed(
                        "a chunk has a key that is not of a generation".into(),
                    ));
                }
            }
        }
        taken.end = match (meta, chunk.totals) {
            (Some(meta), Some(totals)) => Some((meta, totals)),
            (None, None) => None,
            _ => {
                return Err(SnapshotError::Malformed(
                    "the shard's meta is not at the end of the last chunk".into(),
                ));
            }
        };
        Ok(taken)
    }

    fn write(&self, entries: Vec<(Bytes, Bytes)>) -> Result<(), SnapshotError> {
        let mut batch = Batch::new();
        for (key, value) in entries {
            // Copy the value, because it is a slice of its chunk.
            batch.put(key, Bytes::copy_from_slice(&value));
            if batch.bytes() >= BATCH_BYTES {
                self.store.write_bulk(std::mem::take(&mut batch))?;
            }
        }
        self.store.write_bulk(batch)?;
        Ok(())
    }
}

/// A chunk that passed all checks.
struct Taken {
    entries: Vec<(Bytes, Bytes)>,
    totals: SnapshotTotals,
    counted: ShardMeta,
    end: Option<(ShardMeta, SnapshotTotals)>,
}

fn malformed(error: impl std::fmt::Display) -> SnapshotError {
    SnapshotError::Malformed(error.to_string())
}
