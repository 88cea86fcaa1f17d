//! A segment: one file of the log.
//!
//! The file `<sequence number, 16 hexadecimal digits>.log` has its full length from the start, with
//! its space reserved. It is reused for a later number when its content is no longer needed. Its
//! first page is the header:
//!
//! ```text
//!  0        8        12      16        24            32       40     48
//!  | magic  | format | check | segment | first batch | oldest | salt | check
//! ```
//!
//! `first batch` is the number of the first batch in the segment. So the previous segment contains
//! exactly the batches before that number, and they were durable when this header was written.
//! `oldest` is the first segment that was still in use at that time. Files with lower numbers are
//! free.
//!
//! A segment is created under the name `….new`, written, synced and only then renamed, and the
//! directory is synced. So a file `….log` always has a complete header, unless the disk is faulty.
//!
//! Once the next segment has its name, a copy of its header is written at byte 512. It shows that
//! the log does not end here, should that file get lost. The copy is optional, and a start adds it
//! where it is missing.
//!
//! Magic and format have their own checksum, at the same position in all future formats. So a newer
//! format can be distinguished from a damaged header.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use xxhash_rust::xxh3::xxh3_64;

use super::batch::{Header, PAGE, SECTOR};
use super::record::{BatchId, Seal};
use super::{LogError, LogOptions};
use crate::disk::{Disk, DiskFile};

/// The format that this version writes, which is also the newest one that it can read. Format 1 has
/// no directories.
pub(super) const FORMAT: u32 = 2;
/// The start of the first batch.
pub(super) const DATA_START: u64 = PAGE;

const MAGIC: [u8; 8] = *b"minidlog";
const HEADER_LEN: usize = 56;
/// The position of the copy of the next segment's header.
const SUCCESSOR_AT: usize = SECTOR as usize;

/// The header in a segment's first page.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct SegmentHeader {
    pub(super) format: u32,
    pub(super) segment: u64,
    pub(super) first_batch: u64,
    pub(super) oldest: u64,
    pub(super) salt: u64,
}

impl SegmentHeader {
    /// Encodes the first page.
    pub(super) fn encode(&self) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(PAGE as usize);
        bytes.extend_from_slice(&MAGIC);
        bytes.extend_from_slice(&self.format.to_le_bytes());
        let check = xxh3_64(&bytes) as u32;
        bytes.extend_from_slice(&check.to_le_bytes());
        for number in [self.segment, self.first_batch, self.oldest, self.salt] {
            bytes.extend_from_slice(&number.to_le_bytes());
        }
        let check = xxh3_64(&bytes);
        bytes.extend_from_slice(&check.to_le_bytes());
        bytes.resize(PAGE as usize, 0);
        bytes
    }

    /// Decodes the header of the file named after `segment`.
    pub(super) fn decode(bytes: &[u8], segment: u64) -> Result<Self, LogError> {
        let damaged = |detail: &str| LogError::damaged(segment, 0, detail);
        let bytes: &[u8; HEADER_LEN] = bytes
            .first_chunk()
            .ok_or_else(|| damaged("the segment's header is cut off"))?;
        let u32_at = |at: usize| u32::from_le_bytes([0, 1, 2, 3].map(|i| bytes[at + i]));
        let u64_at =
            |at: usize| u64::from_le_bytes([0, 1, 2, 3, 4, 5, 6, 7].map(|i| bytes[at + i]));
        if bytes[..8] != MAGIC || u32_at(12) != xxh3_64(&bytes[..12]) as u32 {
            return Err(damaged("the segment doesn't begin like one"));
        }
        match u32_at(8) {
            1..=FORMAT => {}
            found if found > FORMAT => {
                return Err(LogError::NewerFormat {
                    segment,
                    found,
                    known: FORMAT,
                });
            }
            found => return Err(damaged(&format!("there is no format {found}"))),
        }
        if u64_at(48) != xxh3_64(&bytes[..48]) {
            return Err(damaged(
                "the checksum of the segment's header doesn't match",
            ));
        }
        let header = Self {
            format: u32_at(8),
            segment: u64_at(16),
            first_batch: u64_at(24),
            oldest: u64_at(32),
            salt: u64_at(40),
        };
        if header.segment != segment {
            let detail = format!("the file holds segment {}", header.segment);
            return Err(damaged(&detail));
        }
        Ok(header)
    }
}

/// An open segment.
pub(super) struct Segment {
    pub(super) header: SegmentHeader,
    /// The copy of the next segment's header that the file had when it was opened.
    pub(super) successor: Option<SegmentHeader>,
    pub(super) seal: Seal,
    pub(super) file: Arc<dyn DiskFile>,
    /// Length of the file in bytes.
    pub(super) capacity: u64,
    /// See [`LogOptions::skip_unreadable`].
    pub(super) skip_unreadable: bool,
}

impl Segment {
    pub(super) fn number(&self) -> u64 {
        self.header.segment
    }

    pub(super) fn batch(&self, number: u64) -> BatchId {
        BatchId {
            segment: self.number(),
            number,
        }
    }

    /// Opens a segment file and reads its header. If only the header is damaged, the first batch
    /// and `oldest` replace it.
    pub(super) fn open(
        disk: &dyn Disk,
        dir: &Path,
        options: &LogOptions,
        segment: u64,
        oldest: u64,
    ) -> Result<Self, LogError> {
        let path = path(dir, segment);
        let context = |verb: &str| LogError::io(format!("{verb} {}", path.display()));
        let file = disk.open(&path).map_err(context("open"))?;
        let read = |offset| {
            let mut bytes = vec![0; HEADER_LEN];
            let count = file.read_at(&mut bytes, offset).map_err(context("read"))?;
            bytes.truncate(count);
            Ok(bytes)
        };
        let LogOptions {
            salt,
            skip_unreadable,
            ..
        } = *options;
        let header = match read(0).and_then(|bytes| SegmentHeader::decode(&bytes, segment)) {
            Ok(header) => header,
            Err(error @ LogError::NewerFormat { .. }) => return Err(error),
            Err(error @ LogError::Io { .. }) if !skip_unreadable => return Err(error),
            Err(error) => {
                let first =
                    Header::decode(&read(DATA_START)?, Seal::new(salt, segment), DATA_START);
                let first_batch = first.ok_or(error)?.batch;
                SegmentHeader {
                    format: FORMAT,
                    segment,
                    first_batch,
                    oldest,
                    salt,
                }
            }
        };
        let successor = match read(SUCCESSOR_AT as u64) {
            Ok(bytes) => SegmentHeader::decode(&bytes, segment.wrapping_add(1)).ok(),
            Err(_) if skip_unreadable => None,
            Err(error) => return Err(error),
        };
        let capacity = file.len().map_err(context("get the length of"))?;
        Ok(Self {
            header,
            successor,
            seal: Seal::new(header.salt, segment),
            file,
            capacity,
            skip_unreadable,
        })
    }

    /// Records durably that the log continues in another segment, whose name must be durable.
    pub(super) fn note_successor(&self, next: &SegmentHeader) -> Result<(), LogError> {
        if self.successor.is_some() || mutant!(SuccessorNotNoted) {
            return Ok(());
        }
        // Write the whole page, because the kernel may be unable to read it.
        let mut page = self.header.encode();
        page[SUCCESSOR_AT..][..HEADER_LEN].copy_from_slice(&next.encode()[..HEADER_LEN]);
        let written = self.file.write_all_at(&page, 0);
        written.map_err(self.context("write to"))?;
        self.file.sync_data().map_err(self.context("sync"))
    }

    /// Adds the failed operation to an error, for `map_err`.
    pub(super) fn context(
        &self,
        verb: &'static str,
    ) -> impl FnOnce(std::io::Error) -> LogError + use<> {
        let number = self.number();
        move |error| LogError::io(format!("{verb} segment {number}"))(error)
    }
}

pub(super) fn path(dir: &Path, segment: u64) -> PathBuf {
    dir.join(format!("{segment:016x}.log"))
}

/// Path of a segment that is being created.
pub(super) fn new_path(dir: &Path, segment: u64) -> PathBuf {
    dir.join(format!("{segment:016x}.new"))
}

/// The number in a segment's file name, or `None` for other files.
pub(super) fn number_of(name: &str) -> Option<u64> {
    let digits = name.strip_suffix(".log")?;
    (digits.len() == 16)
        .then(|| u64::from_str_radix(digits, 16).ok())
        .flatten()
}

/// Whether this is the name of a segment that is being created.
pub(super) fn is_unfinished(name: &str) -> bool {
    name.strip_suffix(".new").is_some_and(|n| n.len() == 16)
}

#[cfg(test)]
mod tests {
    use super::*;

    const HEADER: SegmentHeader = SegmentHeader {
        format: FORMAT,
        segment: 7,
        first_batch: 100,
        oldest: 3,
        salt: 9,
    };

    #[test]
    fn a_header_survives_its_encoding() {
        assert_eq!(SegmentHeader::decode(&HEADER.encode(), 7).unwrap(), HEADER);
    }

    #[test]
    fn every_flipped_bit_of_a_header_is_damage() {
        for bit in 0..HEADER_LEN * 8 {
            let mut bytes = HEADER.encode();
            bytes[bit / 8] ^= 1 << (bit % 8);
            let error = SegmentHeader::decode(&bytes, 7).unwrap_err();
            assert!(
                matches!(error, LogError::Damaged { segment: 7, .. }),
                "bit {bit}: {error}"
            );
        }
    }

    #[test]
    fn a_newer_format_is_named() {
        let mut bytes = HEADER.encode();
        bytes[8..12].copy_from_slice(&3u32.to_le_bytes());
        let check = xxh3_64(&bytes[..12]) as u32;
        bytes[12..16].copy_from_slice(&check.to_le_bytes());
        // The rest may have any content in a future format.
        bytes[16..].fill(0xff);
        assert_eq!(
            SegmentHeader::decode(&bytes, 7).unwrap_err().to_string(),
            "segment 7 of the log has format 3, this version supports formats up to 2"
        );
    }

    #[test]
    fn a_file_under_another_segments_name_is_damage() {
        assert!(SegmentHeader::decode(&HEADER.encode(), 8).is_err());
    }

    #[test]
    fn names_carry_the_number() {
        assert_eq!(
            path(Path::new("/d"), 0xab),
            Path::new("/d/00000000000000ab.log")
        );
        assert_eq!(number_of("00000000000000ab.log"), Some(0xab));
        assert_eq!(number_of("00000000000000ab.new"), None);
        assert_eq!(number_of("ab.log"), None);
    }
}
