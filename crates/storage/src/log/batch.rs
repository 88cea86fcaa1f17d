//! A batch: the records of one write, which survive a crash together or not at all.
//!
//! ```text
//!  0        8      12     13      16      24       32    36      40        48
//!  | check  | magic | kind | 0 0 0 | batch | synced | len | count | contents | records (len bytes) …
//! ```
//!
//! A batch begins on a 512-byte boundary, so no sector contains parts of two batches. Its header
//! contains
//!
//! * the batch's number, one more than that of the previous batch,
//! * `synced`, the number of the last batch that was durable when this one was written, and
//! * `contents`, a hash over the records' checksums. It ties the header to exactly these records,
//!   so that remains of an earlier, failed write at the same place can't complete a torn batch.
//!
//! A *mark* is a header alone (kind 2). It is written where the next batch will begin, and records
//! `synced` before there is a next batch. The log writes a mark after each sync and never waits for
//! it.

use super::Record;
use super::record::{self, Seal, View};

/// Batches begin at multiples of this.
pub(super) const SECTOR: u64 = 512;
/// Writes end at multiples of this, so that the kernel need not read a page before overwriting it.
pub(super) const PAGE: u64 = 4096;
/// Length of the header before the records.
pub(super) const HEADER_LEN: usize = 48;
/// Each record of a batch is intact, but some are from another write to the same place.
pub(super) const FOREIGN_RECORDS: record::Malformed = "these are not the records of this header";

const MAGIC: u32 = u32::from_le_bytes(*b"mdbt");
const RECORDS: u8 = 1;
const MARK: u8 = 2;

/// The header of a batch, or a mark.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Header {
    pub(super) is_mark: bool,
    pub(super) batch: u64,
    pub(super) synced: u64,
    /// Total length of the records in bytes.
    pub(super) len: u32,
    pub(super) count: u32,
    contents: u64,
}

impl Header {
    /// A mark before batch `batch`.
    pub(super) fn mark(batch: u64, synced: u64) -> Self {
        Self {
            is_mark: true,
            batch,
            synced,
            len: 0,
            count: 0,
            contents: 0,
        }
    }

    /// Encodes the header for this position.
    pub(super) fn encode(&self, seal: Seal, offset: u64) -> [u8; HEADER_LEN] {
        let mut bytes = [0; HEADER_LEN];
        bytes[8..12].copy_from_slice(&MAGIC.to_le_bytes());
        bytes[12] = if self.is_mark { MARK } else { RECORDS };
        bytes[16..24].copy_from_slice(&self.batch.to_le_bytes());
        bytes[24..32].copy_from_slice(&self.synced.to_le_bytes());
        bytes[32..36].copy_from_slice(&self.len.to_le_bytes());
        bytes[36..40].copy_from_slice(&self.count.to_le_bytes());
        bytes[40..48].copy_from_slice(&self.contents.to_le_bytes());
        let check = seal.check(offset, &bytes[8..]);
        bytes[..8].copy_from_slice(&check.to_le_bytes());
        bytes
    }

    /// Reads the header at this position, if there is one.
    pub(super) fn decode(bytes: &[u8], seal: Seal, offset: u64) -> Option<Self> {
        let bytes: &[u8; HEADER_LEN] = bytes.first_chunk()?;
        let u32_at = |at: usize| {
            let chunk = bytes.get(at..)?.first_chunk()?;
            Some(u32::from_le_bytes(*chunk))
        };
        let u64_at = |at: usize| {
            let chunk = bytes.get(at..)?.first_chunk()?;
            Some(u64::from_le_bytes(*chunk))
        };
        if u32_at(8)? != MAGIC || seal.check(offset, &bytes[8..]) != u64_at(0)? {
            return None;
        }
        let is_mark = match bytes[12] {
            RECORDS => false,
            MARK => true,
            _ => return None,
        };
        Some(Self {
            is_mark,
            batch: u64_at(16)?,
            synced: u64_at(24)?,
            len: u32_at(32)?,
            count: u32_at(36)?,
            contents: u64_at(40)?,
        })
    }

    /// The distance from the start of this batch to the start of the next one.
    pub(super) fn stride(&self) -> u64 {
        (HEADER_LEN as u64 + u64::from(self.len)).next_multiple_of(SECTOR)
    }
}

/// Reads the records after a header and checks them against it. `bytes` has exactly the header's
/// `len`, and `offset` is the start of the batch. Returns each record with its own offset in the
/// segment.
pub(super) fn parse_records<'a>(
    header: &Header,
    bytes: &'a [u8],
    seal: Seal,
    offset: u64,
) -> Result<Vec<(u64, View<'a>)>, record::Malformed> {
    let mut views = Vec::new();
    let mut contents = Vec::new();
    for record in split(bytes, offset) {
        let (place, bytes) = record?;
        contents.extend_from_slice(&record::stored_check(bytes).to_le_bytes());
        views.push((place, record::parse(bytes, seal, place)?));
    }
    if views.len() != header.count as usize || seal.check(offset, &contents) != header.contents {
        return Err(FOREIGN_RECORDS);
    }
    Ok(views)
}

/// Splits the bytes after a header into records, each with its own offset in the segment.
pub(super) fn split(
    bytes: &[u8],
    offset: u64,
) -> impl Iterator<Item = Result<(u64, &[u8]), record::Malformed>> {
    let mut at = 0;
    std::iter::from_fn(move || {
        let rest = bytes.get(at..).filter(|rest| !rest.is_empty())?;
        let place = offset + (HEADER_LEN + at) as u64;
        let Some(record) = record::total_len(rest).and_then(|len| rest.get(..len)) else {
            at = bytes.len();
            return Some(Err("a record is cut off"));
        };
        at += record.len();
        Some(Ok((place, record)))
    })
}

/// Builds batches in a reusable buffer.
#[derive(Default)]
pub(super) struct Builder {
    buffer: Vec<u8>,
    /// The start of each record in the buffer.
    starts: Vec<usize>,
}

impl Builder {
    /// Starts a new batch.
    pub(super) fn clear(&mut self) {
        self.buffer.clear();
        // Release the memory after a very large batch.
        self.buffer.shrink_to(4 << 20);
        self.buffer.resize(HEADER_LEN, 0);
        self.starts.clear();
    }

    /// Adds a record of a group.
    pub(super) fn push(&mut self, record: &Record) {
        let starts = &mut self.starts;
        record::encode(record, &mut self.buffer, |start| starts.push(start));
    }

    /// Adds one of the log's own records, which `encode` appends to the buffer.
    pub(super) fn push_with(&mut self, encode: impl FnOnce(&mut Vec<u8>)) {
        self.starts.push(self.buffer.len());
        encode(&mut self.buffer);
    }

    /// Adds the encoded records of a batch that was read from the log.
    pub(super) fn push_raw(&mut self, records: &[u8]) {
        let mut at = 0;
        while let Some(len) = records.get(at..).and_then(record::total_len) {
            self.starts.push(self.buffer.len() + at);
            at += len;
        }
        self.buffer.extend_from_slice(records);
    }

    pub(super) fn is_empty(&self) -> bool {
        self.starts.is_empty()
    }

    /// Length of the batch so far, without padding.
    pub(super) fn len(&self) -> u64 {
        self.buffer.len() as u64
    }

    /// Completes the batch for its position. Returns the header and the bytes to write there, up to
    /// the end of a page.
    pub(super) fn finish(
        &mut self,
        batch: u64,
        synced: u64,
        seal: Seal,
        offset: u64,
    ) -> (Header, &[u8]) {
        let end = self.buffer.len();
        let mut contents = Vec::with_capacity(self.starts.len() * 8);
        for (position, start) in self.starts.iter().copied().enumerate() {
            let next = self.starts.get(position + 1).copied().unwrap_or(end);
            let bytes = &mut self.buffer[start..next];
            record::seal(bytes, seal, offset + start as u64);
            contents.extend_from_slice(&bytes[..8]);
        }
        let header = Header {
            is_mark: false,
            batch,
            synced,
            len: (end - HEADER_LEN) as u32,
            count: self.starts.len() as u32,
            contents: seal.check(offset, &contents),
        };
        self.buffer[..HEADER_LEN].copy_from_slice(&header.encode(seal, offset));
        let page_end = (offset + end as u64).next_multiple_of(PAGE) - offset;
        self.buffer.resize(page_end as usize, 0);
        (header, &self.buffer)
    }

    pub(super) fn records(&self, header: &Header) -> &[u8] {
        &self.buffer[HEADER_LEN..HEADER_LEN + header.len as usize]
    }
}

#[cfg(test)]
mod tests;
