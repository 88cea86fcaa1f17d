//! Finds the blocks of a table through its index, and checks that each one belongs where it is.
//!
//! A block's checksum covers neither its file nor its position. So a lost or misdirected write can
//! leave a foreign block that the crate would believe. Here a block must end with the key and the
//! number that the index has for it. That number is the table's [stamp](super::builder::stamp).
//! Only checked blocks enter the cache.

use std::fs::File;
use std::ops::Range;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

use bytes::Bytes;
use lsm_tree::table::block::BlockType;
use lsm_tree::table::block::decoder::ParsedItem as _;
use lsm_tree::table::filter::block::FilterBlock;
use lsm_tree::table::filter::standard_bloom::Builder as Bloom;
use lsm_tree::table::{Block, BlockHandle, DataBlock, IndexBlock};
use lsm_tree::{Cache, CompressionType, DescriptorTable, GlobalTableId, InternalValue, Result};

use super::builder::has_foreign_stamp;
use super::page_cache::{PageCache, would_wait};
use super::{SeqNo, directed};
use crate::state::lsm::drops::Keys;
use crate::state::lsm::error::invalid;

/// Where a read may find its blocks.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Reach {
    Files,
    /// For threads that must not wait for the disk: our cache, and that of the operating system. Any
    /// other block is an error.
    Cache,
}

/// What the tables of a store share.
pub(super) struct Caches {
    pub(super) blocks: Arc<Cache>,
    pub(super) descriptors: DescriptorTable,
    pub(super) page_cache: PageCache,
    pub(super) hits: AtomicU64,
    pub(super) misses: AtomicU64,
}

pub(super) struct Blocks {
    pub(super) path: PathBuf,
    pub(super) compression: CompressionType,
    /// A filter in one piece.
    pub(super) pinned_filter: Option<FilterBlock>,
    pub(super) pinned_bytes: u64,
    id: GlobalTableId,
    index_compression: CompressionType,
    /// The parts of the index, and those of the filter.
    index: Vec<Place>,
    filter: Vec<Place>,
    caches: Arc<Caches>,
}

/// What an index says of a block.
struct Place {
    handle: BlockHandle,
    last_key: Bytes,
    /// Unknown for an index in one piece.
    last_seqno: Option<SeqNo>,
}

/// What is left of a range, on each level of the table. The last block and entry are next.
#[derive(Default)]
pub(super) struct Cursor {
    parts: Option<Range<usize>>,
    blocks: Vec<Place>,
    entries: Vec<InternalValue>,
}

pub(super) fn misplaced() -> lsm_tree::Error {
    invalid("a block belongs to another file or position").into()
}

impl Blocks {
    pub(super) fn open(table: &lsm_tree::Table, file: &File, caches: Arc<Caches>) -> Result<Self> {
        let (metadata, regions) = (&table.metadata, &table.regions);
        let mut blocks = Self {
            path: table.path.to_path_buf(),
            compression: metadata.data_block_compression,
            pinned_filter: None,
            pinned_bytes: 0,
            id: (0, table.id()).into(),
            index_compression: metadata.index_block_compression,
            index: Vec::new(),
            filter: Vec::new(),
            caches,
        };
        let whole = |handle| Place {
            handle,
            last_key: Bytes::copy_from_slice(metadata.key_range.max()),
            last_seqno: None,
        };
        blocks.index = match regions.index {
            Some(_) => blocks.pin_top(file, &whole(regions.tli))?,
            None => vec![whole(regions.tli)],
        };
        if let Some(top) = regions.filter_tli {
            blocks.filter = blocks.pin_top(file, &whole(top))?;
        } else if let Some(place) = regions.filter.map(whole) {
            match blocks.read_from(file, &place, BlockType::Filter) {
                Ok(filter) => {
                    blocks.pinned_bytes += filter.size() as u64;
                    blocks.pinned_filter = Some(FilterBlock::new(filter));
                }
                // The first get reports the damage, and a rewrite mends it.
                Err(_) => blocks.filter.push(place),
            }
        }
        Ok(blocks)
    }

    fn pin_top(&mut self, file: &File, place: &Place) -> Result<Vec<Place>> {
        let top = IndexBlock::new(self.read_from(file, place, BlockType::Index)?);
        let mut parts = Vec::with_capacity(top.len());
        parts.extend(places(&top, &[]));
        self.pinned_bytes += (top.as_slice().len() + size_of_val(&*parts)) as u64;
        Ok(parts)
    }

    /// The newest entry of a key.
    pub(super) fn get(&self, key: &[u8], hash: u64, reach: Reach) -> Result<Option<InternalValue>> {
        let may_have = if let Some(filter) = &self.pinned_filter {
            filter.maybe_contains_hash(hash)?
        } else if let Some(part) = self.filter.get(position(&self.filter, key)) {
            FilterBlock::new(self.load(part, BlockType::Filter, reach)?)
                .maybe_contains_hash(hash)?
        } else {
            true
        };
        if !may_have {
            return Ok(None);
        }
        let Some(part) = self.index.get(position(&self.index, key)) else {
            return Ok(None);
        };
        let part = IndexBlock::new(self.load(part, BlockType::Index, reach)?);
        let place = places(&part, key).next().ok_or_else(misplaced)?;
        let block = DataBlock::new(self.load(&place, BlockType::Data, reach)?);
        Ok(block.point_read(key, SeqNo::MAX))
    }

    /// The next entry of a range. After an error it goes on with the next block.
    pub(super) fn next(
        &self,
        cursor: &mut Cursor,
        keys: &Keys,
        is_backward: bool,
        reach: Reach,
    ) -> Result<Option<InternalValue>> {
        while cursor.entries.is_empty() {
            if let Some(place) = cursor.blocks.pop() {
                let block = match self.load(&place, BlockType::Data, reach) {
                    Err(_) if reach == Reach::Cache && mutant!(UncachedBlockSkipped) => continue,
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
                continue;
            }
            let parts = cursor.parts.get_or_insert_with(|| {
                let end = position(&self.index, &keys.end) + 1;
                position(&self.index, &keys.start)..end.min(self.index.len())
            });
            let Some(at) = directed(parts, is_backward).next() else {
                break;
            };
            let part = IndexBlock::new(self.load(&self.index[at], BlockType::Index, reach)?);
            for place in places(&part, &keys.start) {
                let is_last = place.last_key >= keys.end;
                cursor.blocks.push(place);
                if is_last {
                    break;
                }
            }
            if !is_backward {
                cursor.blocks.reverse();
            }
        }
        Ok(cursor.entries.pop())
    }

    /// Each block of entries: its last key, and where it ends in the file. Bypasses the cache.
    pub(super) fn list(&self, mut visit: impl FnMut(Bytes, u64)) -> Result<()> {
        for part in &self.index {
            stint::give_way();
            let part = IndexBlock::new(self.read(part, BlockType::Index)?);
            for place in places(&part, &[]) {
                let end = *place.handle.offset() + u64::from(place.handle.size());
                visit(place.last_key, end);
            }
        }
        Ok(())
    }

    /// The last key of each part of the index.
    pub(super) fn section_ends(&self) -> impl ExactSizeIterator<Item = &Bytes> {
        self.index.iter().map(|it| &it.last_key)
    }

    /// The first block that may have a key: where it starts, and its last key. Bypasses the cache.
    pub(super) fn find(&self, key: &[u8]) -> Result<(u64, Bytes)> {
        let part = self
            .index
            .get(position(&self.index, key))
            .ok_or_else(misplaced)?;
        let part = IndexBlock::new(self.read(part, BlockType::Index)?);
        let place = places(&part, key).next().ok_or_else(misplaced)?;
        Ok((*place.handle.offset(), place.last_key))
    }

    /// The next read opens the file again.
    pub(super) fn close_file(&self) {
        self.caches.descriptors.remove_for_table(&self.id);
    }

    fn load(&self, place: &Place, kind: BlockType, reach: Reach) -> Result<Block> {
        let (caches, offset) = (&self.caches, place.handle.offset());
        if let Some(block) = caches.blocks.get_block(self.id, offset) {
            caches.hits.fetch_add(1, Relaxed);
            return Ok(block);
        }
        let block = match reach {
            Reach::Files => self.read(place, kind)?,
            Reach::Cache => self.read_at_once(place, kind)?,
        };
        caches.misses.fetch_add(1, Relaxed);
        caches.blocks.insert_block(self.id, offset, block.clone());
        Ok(block)
    }

    fn read_at_once(&self, place: &Place, kind: BlockType) -> Result<Block> {
        let file = self.caches.descriptors.access_for_table(&self.id);
        let file = file.ok_or_else(would_wait)?;
        let page_cache = &self.caches.page_cache;
        let block = page_cache.read(&file, place.handle, self.compression_of(kind))?;
        self.checked(block, place, kind)
    }

    fn read(&self, place: &Place, kind: BlockType) -> Result<Block> {
        let _busy = pulse::busy(pulse::Work::Read);
        let _counted = self.caches.page_cache.begin_plain_read();
        let descriptors = &self.caches.descriptors;
        if let Some(file) = descriptors.access_for_table(&self.id) {
            return self.read_from(&file, place, kind);
        }
        let file = Arc::new(File::open(&self.path)?);
        descriptors.insert_for_table(self.id, Arc::clone(&file));
        self.read_from(&file, place, kind)
    }

    fn read_from(&self, file: &File, place: &Place, kind: BlockType) -> Result<Block> {
        let block = Block::from_file(file, place.handle, self.compression_of(kind))?;
        self.checked(block, place, kind)
    }

    fn compression_of(&self, kind: BlockType) -> CompressionType {
        match kind {
            BlockType::Data => self.compression,
            BlockType::Index => self.index_compression,
            _ => CompressionType::None,
        }
    }

    fn checked(&self, block: Block, place: &Place, kind: BlockType) -> Result<Block> {
        let fits = block.header.block_type == kind
            && (self.belongs_at(block.clone(), place)? || mutant!(ForeignBlockBelieved));
        fits.then_some(block).ok_or_else(misplaced)
    }

    fn belongs_at(&self, block: Block, place: &Place) -> Result<bool> {
        let (key, is_last) = (&place.last_key, |seqno| {
            place.last_seqno.is_none_or(|it| it == seqno)
        });
        Ok(match block.header.block_type {
            BlockType::Data => {
                let block = DataBlock::new(block);
                block.iter().next_back().is_some_and(|it| {
                    it.compare_key(key, block.as_slice()).is_eq()
                        && is_last(it.seqno)
                        && !has_foreign_stamp(it.value_type, it.seqno, self.id.table_id())
                })
            }
            BlockType::Index => {
                let block = IndexBlock::new(block);
                block.iter().next_back().is_some_and(|it| {
                    it.compare_key(key, block.as_slice()).is_eq() && is_last(it.seqno)
                })
            }
            _ => FilterBlock::new(block).maybe_contains_hash(Bloom::get_hash(key))?,
        })
    }
}

/// The first block that may have a key.
fn position(places: &[Place], key: &[u8]) -> usize {
    places.partition_point(|it| *it.last_key < *key)
}

/// The blocks that an index names, from the first that may have a key.
fn places<'a>(index: &'a IndexBlock, from: &[u8]) -> impl Iterator<Item = Place> + use<'a> {
    let mut blocks = index.iter();
    let has_any = blocks.seek(from, SeqNo::MAX);
    // The crate opens only tables whose index has whole keys.
    blocks.take_while(move |_| has_any).map(|it| Place {
        handle: BlockHandle::new(it.offset, it.size),
        last_key: index.as_slice().slice(it.end_key.0..it.end_key.1).into(),
        last_seqno: Some(it.seqno),
    })
}
