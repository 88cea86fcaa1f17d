//! Reads a table from its first byte to its last, without the index and the cache.
//!
//! Its keys always ascend within the table's range. But only its end shows that they were the
//! table's own, so the caller must discard all after an error.

use std::fs::File;
use std::io::{self, BufReader, Read};

use bytes::Bytes;
use lsm_tree::table::block::BlockType;
use lsm_tree::table::block::decoder::ParsedItem as _;
use lsm_tree::table::{Block, DataBlock};
use lsm_tree::{InternalValue, Result};
use xxhash_rust::xxh3::Xxh3Default;

use super::Table;
use super::blocks::misplaced;
use super::builder::has_foreign_stamp;
use crate::state::lsm::error::invalid;
use crate::state::lsm::shortcuts::after;

const BUFFER_BYTES: usize = 32 << 10;

pub(super) struct Walk<'a> {
    table: &'a Table,
    file: BufReader<Hashed>,
    /// What the whole file must have.
    checksum: Option<u128>,
    /// How many blocks and entries it has read, and their last key.
    blocks: u64,
    count: u64,
    last_key: Option<Bytes>,
    /// The rest of a block. The last is next.
    entries: Vec<InternalValue>,
}

struct Hashed(File, Box<Xxh3Default>);

impl Read for Hashed {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.0.read(buffer)?;
        self.1.update(&buffer[..count]);
        Ok(count)
    }
}

impl<'a> Walk<'a> {
    pub(super) fn new(table: &'a Table, checksum: Option<u128>) -> Result<Self> {
        let file = Hashed(File::open(table.path())?, Box::default());
        Ok(Self {
            table,
            file: BufReader::with_capacity(BUFFER_BYTES, file),
            checksum,
            blocks: 0,
            count: 0,
            last_key: None,
            entries: Vec::new(),
        })
    }

    pub(super) fn next(&mut self) -> Result<Option<InternalValue>> {
        if self.entries.is_empty() {
            if self.blocks < self.table.block_count {
                self.blocks += 1;
                self.read_block().inspect_err(|_| self.entries.clear())?;
            } else {
                self.check_end()?;
            }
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
        let follows = match self.last_key.replace(last.user_key.clone().into()) {
            Some(before) => *before <= *first.user_key,
            None => *table.keys.start == *first.user_key,
        };
        let fits = follows
            && *last.user_key < *table.keys.end
            && !has_foreign_stamp(last.value_type, last.seqno, table.listed.id);
        self.count += self.entries.len() as u64;
        self.entries.reverse();
        fits.then_some(()).ok_or_else(misplaced)
    }

    fn check_end(&mut self) -> Result<()> {
        let end = self.last_key.as_deref().map(after).unwrap_or_default();
        if self.count != self.table.entry_count || end != self.table.keys.end {
            return Err(misplaced());
        }
        if let Some(expected) = self.checksum {
            io::copy(&mut self.file, &mut io::sink())?;
            if self.file.get_ref().1.digest128() != expected {
                return Err(invalid("it has a wrong checksum").into());
            }
        }
        Ok(())
    }
}
