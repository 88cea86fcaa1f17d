//! Reads the batches of a segment in order, and distinguishes a torn end from damage.
//!
//! A power cut leaves any mixture of old and new sectors after the last sync. So for an unreadable
//! batch, the question is whether it had been durable. Later data answers this: each later batch
//! header and mark records how far the log was synced.
//!
//! | what is found | result |
//! |---|---|
//! | `1 2 3 ▒▒▒` | 4 never became durable: a torn end |
//! | `1 2 3 ▒4▒ 5 (synced 3)` | 5 was written before 4 was durable: a torn end, both are dropped |
//! | `1 2 3 ▒4▒ 5 (synced 4)` | 4 was durable: damage |
//! | `1 2 ▒3▒ mark (synced 3)` | damage |
//! | `1 2 3 ▒▒▒`, and a later segment begins with batch 5 | 4 was durable: damage |
//!
//! # Caveats
//!
//! The log doesn't wait for marks. Suppose that the power fails right after a sync, before the mark
//! has reached the disk, *and* a bit flips in exactly that last batch. The batch is then treated as
//! torn. Only a second sync could prevent this.
//!
//! If a disk loses the last batches *together with* their mark, the rest is a valid earlier log. One
//! lost page can do that, or a newest file that is cut where both a page and a batch begin.

use std::collections::BTreeSet;

use super::LogError;
use super::batch::{self, HEADER_LEN, Header, PAGE, SECTOR};
use super::record::{self, View};
use super::segment::{DATA_START, Segment};

const CHUNK: usize = 1 << 20;
/// If more pages of a chunk can't be read, the whole disk is failing.
const MAX_BAD_PAGES: usize = 16;

/// A part of a file in memory that moves forward during reading.
struct Window<'a> {
    segment: &'a Segment,
    /// The numbers of the pages that the disk could not read.
    unreadable: BTreeSet<u64>,
    buffer: Vec<u8>,
    start: u64,
}

impl Window<'_> {
    /// Returns up to `len` bytes from `offset`, or fewer at the end of the file.
    fn get(&mut self, offset: u64, len: usize) -> std::io::Result<&[u8]> {
        let end = self.start + self.buffer.len() as u64;
        if offset < self.start || offset + len as u64 > end {
            let rest = self.segment.capacity.saturating_sub(offset) as usize;
            self.buffer.resize(len.max(CHUNK).min(rest), 0);
            let count = match self.segment.file.read_at(&mut self.buffer, offset) {
                Err(_) if self.segment.skip_unreadable => self.read_pages(offset)?,
                count => count?,
            };
            self.buffer.truncate(count);
            self.start = offset;
        }
        let at = ((offset - self.start) as usize).min(self.buffer.len());
        Ok(&self.buffer[at..self.buffer.len().min(at + len)])
    }

    /// Fills the buffer page by page, with zeros for pages that the disk can't read.
    fn read_pages(&mut self, offset: u64) -> std::io::Result<usize> {
        let (mut at, mut bad) = (0, 0);
        while at < self.buffer.len() {
            let start = offset + at as u64;
            let end = (start + 1).next_multiple_of(PAGE);
            let until = self.buffer.len().min((end - offset) as usize);
            let page = &mut self.buffer[at..until];
            if let Err(error) = self.segment.file.read_at(page, start) {
                bad += 1;
                if bad > MAX_BAD_PAGES {
                    return Err(error);
                }
                page.fill(0);
                self.unreadable.insert(start / PAGE);
            }
            at = until;
        }
        Ok(at)
    }
}

/// A batch in a segment.
pub(super) struct Batch<'a> {
    /// The encoded records.
    pub(super) records: &'a [u8],
    /// The decoded records with their offsets in the segment.
    pub(super) views: Vec<(u64, View<'a>)>,
}

/// Reads a segment from its first batch on.
pub(super) struct Scanner<'a> {
    segment: &'a Segment,
    window: Window<'a>,
    /// The expected start of the next batch.
    pub(super) offset: u64,
    /// The expected number of the next batch.
    pub(super) next: u64,
    /// The highest batch that any data read so far declares synced.
    pub(super) synced: u64,
    /// Why no further batch could be read.
    stopped_by: &'static str,
}

impl<'a> Scanner<'a> {
    pub(super) fn new(segment: &'a Segment) -> Self {
        Self {
            segment,
            window: Window {
                segment,
                unreadable: BTreeSet::new(),
                buffer: Vec::new(),
                start: 0,
            },
            offset: DATA_START,
            next: segment.header.first_batch,
            synced: segment.header.first_batch.saturating_sub(1),
            stopped_by: "",
        }
    }

    fn header_at(&mut self, offset: u64) -> Result<Option<Header>, LogError> {
        let bytes = self
            .window
            .get(offset, HEADER_LEN)
            .map_err(self.segment.context("read"))?;
        Ok(Header::decode(bytes, self.segment.seal, offset))
    }

    /// The next batch, or `None` at the end of the readable part.
    pub(super) fn next_batch(&mut self) -> Result<Option<Batch<'_>>, LogError> {
        let offset = self.offset;
        let Some(header) = self.header_at(offset)? else {
            self.stopped_by = "no batch begins here";
            return Ok(None);
        };
        self.synced = self.synced.max(header.synced);
        if header.is_mark || header.batch != self.next {
            self.stopped_by = "this is not the next batch";
            return Ok(None);
        }
        let len = header.len as usize;
        let bytes = self
            .window
            .get(offset, HEADER_LEN + len)
            .map_err(self.segment.context("read"))?;
        let records = bytes.get(HEADER_LEN..).unwrap_or_default();
        if records.len() != len {
            self.stopped_by = "the batch is cut off";
            return Ok(None);
        }
        match batch::parse_records(&header, records, self.segment.seal, offset) {
            Ok(views) => {
                self.offset += header.stride();
                self.next += 1;
                Ok(Some(Batch { records, views }))
            }
            Err(malformed) => {
                self.stopped_by = malformed;
                Ok(None)
            }
        }
    }

    /// Whether the unreadable batch has records of another write, whose checksums are valid.
    pub(super) fn met_foreign_records(&self) -> bool {
        self.stopped_by == batch::FOREIGN_RECORDS
    }

    /// The record at this offset, unless it is damaged.
    pub(super) fn record_at(&mut self, offset: u64) -> Result<Option<View<'_>>, LogError> {
        let head = self.window.get(offset, record::HEADER_LEN);
        let len = record::total_len(head.map_err(self.segment.context("read"))?);
        let bytes = self.window.get(offset, len.unwrap_or_default());
        let bytes = bytes.map_err(self.segment.context("read"))?;
        Ok(record::parse(bytes, self.segment.seal, offset).ok())
    }

    /// Continues with the first header after an unreadable batch. Without one up to batch `end`,
    /// the rest of the segment is skipped, and `end` is the next batch.
    pub(super) fn skip_damage(&mut self, end: u64) -> Result<(), LogError> {
        while self.offset < self.segment.capacity {
            let header = self.header_at(self.offset)?;
            if let Some(header) =
                header.filter(|found| found.batch > self.next && found.batch <= end)
            {
                self.next = header.batch;
                return Ok(());
            }
            self.offset += SECTOR;
        }
        self.next = end;
        Ok(())
    }

    /// Called at an unreadable batch of the last segment. Searches all data after it for proof that
    /// the batch was durable, and raises `synced`. Returns whether there is anything but zeros.
    pub(super) fn search_rest(&mut self) -> Result<bool, LogError> {
        let has_begun = self
            .header_at(self.offset)?
            .is_some_and(|header| !header.is_mark);
        let mut found = false;
        for offset in (self.offset..self.segment.capacity).step_by(SECTOR as usize) {
            if let Some(header) = self.header_at(offset)? {
                self.synced = self.synced.max(header.synced);
                found = true;
            }
            if !found && !mutant!(TornSegmentContinued) {
                let sector = self.window.get(offset, SECTOR as usize);
                found = sector.map_err(self.segment.context("read"))? != [0; SECTOR as usize];
            }
        }
        // The proof may be in a page that the disk can't read.
        let page = self.offset / PAGE;
        let unreadable = self.window.unreadable.range(page..).next();
        if unreadable.is_some_and(|first| *first == page || has_begun) {
            self.synced = self.synced.max(self.next);
        }
        Ok(found)
    }

    /// Called at the end of the last segment's batches. Returns whether the file has lost its end.
    /// No crash does that, because the file has all its pages before it gets its name.
    pub(super) fn is_cut(&mut self) -> Result<bool, LogError> {
        let len = self.segment.capacity;
        let stride = self.header_at(self.offset)?.map_or(0, |it| it.stride());
        Ok(len <= DATA_START || !len.is_multiple_of(PAGE) || self.offset + stride > len)
    }

    /// The error for a missing batch that must exist.
    pub(super) fn missing(&self, why: &str) -> LogError {
        let detail = format!(
            "batch {} can't be read: {}; {why}",
            self.next, self.stopped_by
        );
        LogError::damaged(self.segment.number(), self.offset, detail)
    }
}
