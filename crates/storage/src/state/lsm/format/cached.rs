//! Reads a table from the cache of blocks alone, for threads that must not wait for the disk.
//!
//! The crate reads each missing block from the file, so this module follows the index itself. It
//! needs no block that the crate's read of the same keys would not have cached.
//!
//! The crate keeps the tops of the index and the filter private. So a table gets a copy of them,
//! once a read from the cache has missed them.

use std::fs::File;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Arc, OnceLock};

use lsm_tree::InternalValue;
use lsm_tree::table::block::decoder::ParsedItem as _;
use lsm_tree::table::filter::block::FilterBlock;
use lsm_tree::table::{Block, BlockOffset, DataBlock, IndexBlock};

use super::{SeqNo, guard};
use crate::state::StoreError;
use crate::state::lsm::drops::Keys;

/// Where a read may find its blocks.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Reach {
    Files,
    /// Any other block is [`StoreError::WouldWait`].
    Cache,
}

pub(super) struct Cached {
    table: lsm_tree::Table,
    tops: OnceLock<Tops>,
    wants_tops: AtomicBool,
    hits: Arc<AtomicU64>,
}

/// `None` for an index or a filter in one piece.
struct Tops {
    index: Option<IndexBlock>,
    filter: Option<IndexBlock>,
}

/// What is left of a range, on each level of the table. The last of each is next.
#[derive(Default)]
pub(super) struct Cursor {
    parts: Option<Vec<BlockOffset>>,
    blocks: Vec<BlockOffset>,
    entries: Vec<InternalValue>,
}

impl Cached {
    pub(super) fn new(table: lsm_tree::Table, hits: Arc<AtomicU64>) -> Self {
        let (tops, wants_tops) = Default::default();
        Self {
            table,
            tops,
            wants_tops,
            hits,
        }
    }

    /// Reads the tops if they were missed. It leaves damage to the check of files.
    pub(super) fn prepare(&self) {
        if !self.wants_tops.load(Relaxed) || !self.wants_tops.swap(false, Relaxed) {
            return;
        }
        let (metadata, regions) = (&self.table.metadata, &self.table.regions);
        let _ = guard(|| {
            let file = File::open(&*self.table.path)?;
            let load = |at| {
                Block::from_file(&file, at, metadata.index_block_compression).map(IndexBlock::new)
            };
            let index = regions.index.map(|_| load(regions.tli)).transpose()?;
            let filter = regions.filter_tli.map(load).transpose()?;
            Ok(self.tops.set(Tops { index, filter }))
        });
    }

    pub(super) fn pinned_bytes(&self) -> usize {
        let tops = self.tops.get().into_iter();
        tops.flat_map(|it| it.index.iter().chain(&it.filter))
            .map(|it| it.as_slice().len())
            .sum()
    }

    /// The newest entry of a key.
    pub(super) fn get(&self, key: &[u8], hash: u64) -> Result<Option<InternalValue>, StoreError> {
        let may_have = if let Some(filter) = &self.table.pinned_filter_block {
            filter.maybe_contains_hash(hash)
        } else if let Some(at) = self
            .tops()?
            .filter
            .as_ref()
            .and_then(|it| block_of(it, key))
        {
            FilterBlock::new(self.block(at)?).maybe_contains_hash(hash)
        } else {
            Ok(true)
        };
        if matches!(may_have, Ok(false)) {
            return Ok(None);
        }
        let top = self.tops()?.index.as_ref();
        let part = top.map_or(Some(self.table.regions.tli.offset()), |it| {
            block_of(it, key)
        });
        let part = part.map(|at| self.block(at)).transpose()?;
        let block = part.and_then(|it| block_of(&IndexBlock::new(it), key));
        let block = block.map(|at| self.block(at)).transpose()?;
        Ok(block.and_then(|it| DataBlock::new(it).point_read(key, SeqNo::MAX)))
    }

    /// The next entry of a range. The caller must stop at an error.
    pub(super) fn next(
        &self,
        cursor: &mut Cursor,
        keys: &Keys,
        is_backward: bool,
    ) -> Result<Option<InternalValue>, StoreError> {
        while cursor.entries.is_empty() {
            if let Some(at) = cursor.blocks.pop() {
                let block = match self.block(at) {
                    Err(_) if mutant!(UncachedBlockSkipped) => continue,
                    block => DataBlock::new(block?),
                };
                let (mut entries, bytes) = (block.iter(), block.as_slice());
                entries.seek(&keys.start);
                let entries = entries.take_while(|it| it.compare_key(&keys.end, bytes).is_lt());
                cursor
                    .entries
                    .extend(entries.map(|it| it.materialize(bytes)));
                if !is_backward {
                    cursor.entries.reverse();
                }
            } else if let Some(parts) = &mut cursor.parts {
                let Some(at) = parts.pop() else { break };
                cursor.blocks = blocks_in(&IndexBlock::new(self.block(at)?), keys, is_backward);
            } else {
                cursor.parts = Some(match &self.tops()?.index {
                    Some(top) => blocks_in(top, keys, is_backward),
                    None => vec![self.table.regions.tli.offset()],
                });
            }
        }
        Ok(cursor.entries.pop())
    }

    fn tops(&self) -> Result<&Tops, StoreError> {
        self.tops.get().ok_or_else(|| {
            self.wants_tops.store(true, Relaxed);
            StoreError::WouldWait
        })
    }

    fn block(&self, at: BlockOffset) -> Result<Block, StoreError> {
        let block = self.table.cache.get_block((0, self.table.id()).into(), at);
        self.hits.fetch_add(block.is_some().into(), Relaxed);
        block.ok_or(StoreError::WouldWait)
    }
}

/// The first block that may have a key. An index has the last key of each.
fn block_of(index: &IndexBlock, key: &[u8]) -> Option<BlockOffset> {
    let mut blocks = index.iter();
    blocks
        .seek(key, SeqNo::MAX)
        .then(|| blocks.next())?
        .map(|it| it.offset)
}

/// The blocks that may have keys of a range, for a [`Cursor`].
fn blocks_in(index: &IndexBlock, keys: &Keys, is_backward: bool) -> Vec<BlockOffset> {
    let (mut blocks, mut found) = (index.iter(), Vec::new());
    let mut goes_on = blocks.seek(&keys.start, SeqNo::MAX);
    while goes_on && let Some(block) = blocks.next() {
        found.push(block.offset);
        goes_on = block.compare_key(&keys.end, index.as_slice()).is_lt();
    }
    if !is_backward {
        found.reverse();
    }
    found
}
