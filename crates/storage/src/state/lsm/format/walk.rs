//! Reads a range of a table block after block, without the cache. It needs the index only to begin
//! in the middle.
//!
//! Its keys always ascend within the table's range. But only the end of a walk from the first key
//! shows that they were the table's own, so the caller must discard all after an error.

use std::fs::File;
use std::io::{self, BufRead as _, BufReader, Read, Seek as _, SeekFrom, Take};

use bytes::Bytes;
use lsm_tree::table::block::BlockType;
use lsm_tree::table::block::decoder::ParsedItem as _;
use lsm_tree::table::{Block, DataBlock};
use lsm_tree::{InternalValue, Result};
use xxhash_rust::xxh3::Xxh3Default;

use super::Table;
use super::blocks::misplaced;
use super::builder::has_foreign_stamp;
use crate::keys::contains;
use crate::state::lsm::drops::Keys;
use crate::state::lsm::error::invalid;
use crate::state::lsm::shortcuts::after;

const BUFFER_BYTES: usize = 32 << 10;

pub(super) struct Walk<'a> {
    table: &'a Table,
    file: BufReader<Hashed>,
    keys: Keys,
    /// If it begins in the middle: the last key of its first block.
    middle: Option<Bytes>,
    /// How many blocks and entries it has read, and their last key.
    blocks: u64,
    count: u64,
    last_key: Option<Bytes>,
    /// The rest of a block. The last is next.
    entries: Vec<InternalValue>,
}

/// A file, perhaps with its hash so far and the checksum that all of it must have.
struct Hashed(Take<File>, Option<(Box<Xxh3Default>, u128)>);

impl Read for Hashed {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.0.read(buffer)?;
        if let Some((hash, _)) = &mut self.1 {
            hash.update(&buffer[..count]);
            stint::give_way();
        }
        Ok(count)
    }
}

impl<'a> Walk<'a> {
    pub(super) fn new(table: &'a Table, keys: &Keys, checksum: Option<u128>) -> Result<Self> {
        let mut file = File::open(table.path())?;
        let (file, middle) = if keys.start <= table.keys.start {
            (
                Hashed(file.take(u64::MAX), checksum.map(|it| (Box::default(), it))),
                None,
            )
        } else {
            let (offset, last_key) = table.blocks.find(&keys.start)?;
            file.seek(SeekFrom::Start(offset))?;
            let blocks = file.take(table.entry_bytes().saturating_sub(offset));
            (Hashed(blocks, None), Some(last_key))
        };
        Ok(Self {
            table,
            file: BufReader::with_capacity(BUFFER_BYTES, file),
            keys: keys.clone(),
            middle,
            blocks: 0,
            count: 0,
            last_key: None,
            entries: Vec::new(),
        })
    }

    pub(super) fn next(&mut self) -> Result<Option<InternalValue>> {
        while self.entries.is_empty() {
            if self.last_key.as_ref() >= Some(&self.keys.end) {
                return if mutant!(RangeIgnoresChecksum) {
                    Ok(None)
                } else {
                    self.check_file().map(|()| None)
                };
            }
            let is_at_end = match self.middle {
                None => self.blocks == self.table.block_count,
                Some(_) => self.file.fill_buf()?.is_empty(),
            };
            if is_at_end {
                return self.check_end().map(|()| None);
            }
            self.blocks += 1;
            self.read_block().inspect_err(|_| self.entries.clear())?;
        }
        Ok(self.entries.pop())
    }

    fn read_block(&mut self) -> Result<()> {
        let table = self.table;
        let block = Block::from_reader(&mut self.file, table.blocks.compression)?;
        if block.header.block_type != BlockType::Data {
            return Err(misplaced());
        }
        let block = DataBlock::new(block);
        let entries = block.iter().map(|it| it.materialize(block.as_slice()));
        self.entries.extend(entries);
        let ends = self.entries.first().zip(self.entries.last());
        let (first, last) = ends
            .map(|it| (&it.0.key, &it.1.key))
            .ok_or_else(misplaced)?;
        let follows = match (
            self.last_key.replace(last.user_key.clone().into()),
            &self.middle,
        ) {
            (Some(before), _) => *before <= *first.user_key,
            (None, Some(expected)) => **expected == *last.user_key,
            (None, None) => *table.keys.start == *first.user_key,
        };
        let is_at_edge = self.blocks == 1 || *last.user_key >= *self.keys.end;
        let fits = follows
            && *last.user_key < *table.keys.end
            && !has_foreign_stamp(last.value_type, last.seqno, table.listed.id);
        self.count += self.entries.len() as u64;
        if is_at_edge {
            self.entries
                .retain(|it| contains(&self.keys, &it.key.user_key));
        }
        self.entries.reverse();
        fits.then_some(()).ok_or_else(misplaced)
    }

    fn check_end(&mut self) -> Result<()> {
        let end = self.last_key.as_deref().map_or_default(after);
        let lacks_entries = self.middle.is_none() && self.count != self.table.entry_count;
        if lacks_entries || end != self.table.keys.end {
            return Err(misplaced());
        }
        self.check_file()
    }

    fn check_file(&mut self) -> Result<()> {
        if self.file.get_ref().1.is_some() {
            io::copy(&mut self.file, &mut io::sink())?;
        }
        match &self.file.get_ref().1 {
            Some((hash, expected)) if hash.digest128() != *expected => {
                Err(invalid("it has a wrong checksum").into())
            }
            _ => Ok(()),
        }
    }
}
