//! The encoding of one record of one group.
//!
//! ```text
//!  0        8      12     13      16       28
//!  | check  | len  | type | 0 0 0 | group  | body (len bytes) …
//! ```
//!
//! | type | body |
//! |---|---|
//! | 1 append, 6 keep | first index `u64`, count `u32`, then per entry: term `u64`, length `u32`, kind `u8`, payload |
//! | 2 hard state | term `u64`, has vote `u8`, vote `u64` |
//! | 3 purge, 4 reset | index `u64`, term `u64` |
//! | 5 forget | nothing |
//! | 7 state | 1 if there is a hard state `u8`, the body of 2, the body of 3 |
//! | 8 [directory](super::directory), of no group | segment `u64`, batch `u64`, then per record: offset `u32`, group |
//!
//! Numbers are little-endian. `check` covers everything after it and is seeded with the position
//! (see [`Seal`]). The log itself writes types 6 and 7. They are copies from an
//! old segment of what a lagging or idle group still needs. They add data that recovery may lack at
//! that point and change nothing else. In particular, a *keep* record truncates nothing after it.

use model::ShardId;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::{LogEntry, Record};

/// Length of the header before the body.
pub(super) const HEADER_LEN: usize = 28;
/// Length of an entry without its payload.
pub(super) const ENTRY_LEN: usize = 13;
/// Appends are split into records of about this many bytes, because a record is always read
/// completely.
pub(super) const SPLIT_LEN: usize = 256 * 1024;

const APPEND: u8 = 1;
const HARD_STATE: u8 = 2;
const PURGE: u8 = 3;
const RESET: u8 = 4;
const FORGET: u8 = 5;
const KEEP: u8 = 6;
const STATE: u8 = 7;
const DIRECTORY: u8 = 8;

pub(super) type Point = (u64, u64);
pub(super) type Hard = (u64, Option<u64>);

/// A batch in a segment. Recovery can copy a batch into another segment under the same number.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct BatchId {
    pub(super) segment: u64,
    pub(super) number: u64,
}

/// Ties checksums to one use of one segment, and to the position in it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Seal(pub(super) u64);

impl Seal {
    /// The seal of a segment. `salt` distinguishes logs that use the same segment numbers.
    pub(super) fn new(salt: u64, segment: u64) -> Self {
        Self(xxh3_64_with_seed(&segment.to_le_bytes(), salt))
    }

    /// The checksum of bytes at this offset of the segment.
    pub(super) fn check(self, offset: u64, bytes: &[u8]) -> u64 {
        let place = offset.wrapping_mul(0x9e37_79b9_7f4a_7c15);
        xxh3_64_with_seed(bytes, self.0.wrapping_add(place))
    }
}

/// A decoded record.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct View<'a> {
    pub(super) group: ShardId,
    pub(super) body: Body<'a>,
    /// Length of the whole record.
    pub(super) len: usize,
}

/// The content of a record.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Body<'a> {
    /// These entries replace all entries of the group from the first one on.
    Append(Entries<'a>),
    HardState(Hard),
    Purge(Point),
    Reset(Point),
    Forget,
    /// These entries already existed when this record was written.
    Keep(Entries<'a>),
    /// The group already had this hard state and point when this record was written.
    State(Option<Hard>, Point),
    /// The records of an earlier batch, for [`listed`].
    Directory(BatchId, &'a [u8]),
}

/// The entries of a record: contiguous and checked for validity.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Entries<'a> {
    pub(super) first: u64,
    pub(super) count: u32,
    bytes: &'a [u8],
}

/// One entry, whose payload is a slice of the record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct EntryView<'a> {
    pub(super) index: u64,
    pub(super) term: u64,
    pub(super) kind: u8,
    pub(super) payload: &'a [u8],
}

impl LogEntry {
    pub(super) fn view(&self) -> EntryView<'_> {
        EntryView {
            index: self.index,
            term: self.term,
            kind: self.kind,
            payload: &self.payload,
        }
    }
}

impl Record {
    /// Approximate size on disk in bytes.
    pub fn bytes(&self) -> usize {
        let entries = match self {
            Self::Append { entries, .. } => &entries[..],
            _ => &[],
        };
        let entry = |entry: &LogEntry| ENTRY_LEN + entry.payload.len();
        HEADER_LEN + entries.iter().map(entry).sum::<usize>()
    }
}

impl<'a> Entries<'a> {
    fn parse(body: &'a [u8]) -> Option<Self> {
        let (first, rest) = take_u64(body)?;
        let (count, bytes) = take_u32(rest)?;
        let mut rest = bytes;
        for _ in 0..count {
            (_, rest) = take_entry(rest, 0)?;
        }
        let fits = count > 0 && rest.is_empty() && first.checked_add(u64::from(count)).is_some();
        fits.then_some(Self {
            first,
            count,
            bytes,
        })
    }

    pub(super) fn iter(self) -> impl Iterator<Item = EntryView<'a>> {
        let mut rest = self.bytes;
        (self.first..self.first + u64::from(self.count)).map_while(move |index| {
            let (entry, behind) = take_entry(rest, index)?;
            rest = behind;
            Some(entry)
        })
    }

    pub(super) fn terms(self) -> impl Iterator<Item = u64> {
        self.iter().map(|entry| entry.term)
    }
}

/// Why bytes are not a valid record.
pub(super) type Malformed = &'static str;

/// Length of the record that begins here, if its header is complete and plausible.
pub(super) fn total_len(bytes: &[u8]) -> Option<usize> {
    let (len, _) = take_u32(bytes.get(8..)?)?;
    HEADER_LEN.checked_add(len as usize)
}

/// The checksum stored at the start of a record, or 0 if it is incomplete.
pub(super) fn stored_check(bytes: &[u8]) -> u64 {
    take_u64(bytes).map_or(0, |(check, _)| check)
}

/// Writes the checksum of a record for its position.
pub(super) fn seal(bytes: &mut [u8], seal: Seal, offset: u64) {
    if let Some((check, rest)) = bytes.split_first_chunk_mut::<8>() {
        *check = seal.check(offset, rest).to_le_bytes();
    }
}

/// Decodes exactly one record at `offset` of the sealed segment.
pub(super) fn parse(bytes: &[u8], seal: Seal, offset: u64) -> Result<View<'_>, Malformed> {
    let (check, rest) = take_u64(bytes).ok_or("a record without a header")?;
    if seal.check(offset, rest) != check && !mutant!(ChecksumSkipped) {
        return Err("a record's checksum doesn't match");
    }
    view(bytes)
}

/// Decodes exactly one record without verifying its checksum.
pub(super) fn view(bytes: &[u8]) -> Result<View<'_>, Malformed> {
    if total_len(bytes) != Some(bytes.len()) {
        return Err("a record's length doesn't match");
    }
    let body = bytes.get(HEADER_LEN..).ok_or("a record without a body")?;
    let (kind, group) = bytes[12..HEADER_LEN]
        .split_first()
        .ok_or("a record without a type")?;
    let group = group.last_chunk().ok_or("a record without a group")?;
    Ok(View {
        group: ShardId::from_bytes(*group),
        body: parse_body(*kind, body).ok_or("a record's body doesn't fit its type")?,
        len: bytes.len(),
    })
}

fn parse_body(kind: u8, body: &[u8]) -> Option<Body<'_>> {
    let (parsed, rest) = match kind {
        APPEND => (Body::Append(Entries::parse(body)?), &body[..0]),
        KEEP => (Body::Keep(Entries::parse(body)?), &body[..0]),
        HARD_STATE => {
            let (hard, rest) = take_hard(body)?;
            (Body::HardState(hard), rest)
        }
        PURGE => {
            let (point, rest) = take_point(body)?;
            (Body::Purge(point), rest)
        }
        RESET => {
            let (point, rest) = take_point(body)?;
            (Body::Reset(point), rest)
        }
        FORGET => (Body::Forget, body),
        STATE => {
            let (has_hard, rest) = body.split_first()?;
            let (hard, rest) = take_hard(rest)?;
            let (point, rest) = take_point(rest)?;
            (Body::State((*has_hard != 0).then_some(hard), point), rest)
        }
        DIRECTORY => {
            let ((segment, number), records) = take_point(body)?;
            (
                Body::Directory(BatchId { segment, number }, records),
                &body[..0],
            )
        }
        _ => return None,
    };
    rest.is_empty().then_some(parsed)
}

/// Appends a record to `buffer` without checksums. Splits appends into parts of about
/// [`SPLIT_LEN`], and calls `placed` with the position of each part in the buffer.
pub(super) fn encode(record: &Record, buffer: &mut Vec<u8>, mut placed: impl FnMut(usize)) {
    match record {
        Record::Append { group, entries } => {
            let mut rest = entries.as_slice();
            while let Some(first) = rest.first() {
                let mut len = 0;
                let fits = |entry: &&LogEntry| {
                    let before = len;
                    len += ENTRY_LEN + entry.payload.len();
                    before == 0 || len <= SPLIT_LEN
                };
                let count = rest.iter().take_while(fits).count();
                let (now, later) = rest.split_at(count);
                placed(buffer.len());
                write_record(buffer, APPEND, *group, |b| {
                    put_entries(b, first.index, now.iter().map(LogEntry::view));
                });
                rest = later;
            }
        }
        Record::HardState { group, term, vote } => {
            placed(buffer.len());
            write_record(buffer, HARD_STATE, *group, |b| put_hard(b, (*term, *vote)));
        }
        Record::Purge { group, index, term } => {
            placed(buffer.len());
            write_record(buffer, PURGE, *group, |b| put_point(b, (*index, *term)));
        }
        Record::Reset { group, index, term } => {
            placed(buffer.len());
            write_record(buffer, RESET, *group, |b| put_point(b, (*index, *term)));
        }
        Record::Forget { group } => {
            placed(buffer.len());
            write_record(buffer, FORGET, *group, |_| {});
        }
    }
}

/// Appends a *keep* record. `entries` must be contiguous and not empty.
pub(super) fn encode_keep<'a>(
    buffer: &mut Vec<u8>,
    group: ShardId,
    first: u64,
    entries: impl ExactSizeIterator<Item = EntryView<'a>>,
) {
    write_record(buffer, KEEP, group, |b| put_entries(b, first, entries));
}

/// Appends a *state* record.
pub(super) fn encode_state(buffer: &mut Vec<u8>, group: ShardId, hard: Option<Hard>, point: Point) {
    write_record(buffer, STATE, group, |b| {
        b.push(u8::from(hard.is_some()));
        put_hard(b, hard.unwrap_or_default());
        put_point(b, point);
    });
}

/// Appends a *directory* record.
pub(super) fn encode_directory(buffer: &mut Vec<u8>, batch: BatchId, records: &[(u64, ShardId)]) {
    let no_group = ShardId::from_bytes([0; ShardId::ENCODED_LEN]);
    write_record(buffer, DIRECTORY, no_group, |b| {
        put_point(b, (batch.segment, batch.number));
        for (offset, group) in records {
            b.extend_from_slice(&(*offset as u32).to_le_bytes());
            b.extend_from_slice(&group.to_bytes());
        }
    });
}

/// The offsets and groups in a *directory* record.
pub(super) fn listed(mut records: &[u8]) -> impl Iterator<Item = (u64, ShardId)> {
    std::iter::from_fn(move || {
        let (offset, rest) = take_u32(records)?;
        let (group, rest) = rest.split_first_chunk()?;
        records = rest;
        Some((u64::from(offset), ShardId::from_bytes(*group)))
    })
}

fn write_record(buffer: &mut Vec<u8>, kind: u8, group: ShardId, body: impl FnOnce(&mut Vec<u8>)) {
    let start = buffer.len();
    buffer.extend_from_slice(&[0; 12]);
    buffer.extend_from_slice(&[kind, 0, 0, 0]);
    buffer.extend_from_slice(&group.to_bytes());
    body(buffer);
    let len = (buffer.len() - start - HEADER_LEN) as u32;
    buffer[start + 8..start + 12].copy_from_slice(&len.to_le_bytes());
}

fn put_entries<'a>(
    buffer: &mut Vec<u8>,
    first: u64,
    entries: impl ExactSizeIterator<Item = EntryView<'a>>,
) {
    buffer.extend_from_slice(&first.to_le_bytes());
    buffer.extend_from_slice(&(entries.len() as u32).to_le_bytes());
    for entry in entries {
        buffer.extend_from_slice(&entry.term.to_le_bytes());
        buffer.extend_from_slice(&(entry.payload.len() as u32).to_le_bytes());
        buffer.push(entry.kind);
        buffer.extend_from_slice(entry.payload);
    }
}

fn put_hard(buffer: &mut Vec<u8>, (term, vote): Hard) {
    buffer.extend_from_slice(&term.to_le_bytes());
    buffer.push(u8::from(vote.is_some()));
    buffer.extend_from_slice(&vote.unwrap_or(0).to_le_bytes());
}

fn put_point(buffer: &mut Vec<u8>, (index, term): Point) {
    buffer.extend_from_slice(&index.to_le_bytes());
    buffer.extend_from_slice(&term.to_le_bytes());
}

fn take_u32(bytes: &[u8]) -> Option<(u32, &[u8])> {
    let (number, rest) = bytes.split_first_chunk()?;
    Some((u32::from_le_bytes(*number), rest))
}

fn take_u64(bytes: &[u8]) -> Option<(u64, &[u8])> {
    let (number, rest) = bytes.split_first_chunk()?;
    Some((u64::from_le_bytes(*number), rest))
}

fn take_hard(bytes: &[u8]) -> Option<(Hard, &[u8])> {
    let (term, rest) = take_u64(bytes)?;
    let (has_vote, rest) = rest.split_first()?;
    let (vote, rest) = take_u64(rest)?;
    Some(((term, (*has_vote != 0).then_some(vote)), rest))
}

fn take_point(bytes: &[u8]) -> Option<(Point, &[u8])> {
    let (index, rest) = take_u64(bytes)?;
    let (term, rest) = take_u64(rest)?;
    Some(((index, term), rest))
}

fn take_entry(bytes: &[u8], index: u64) -> Option<(EntryView<'_>, &[u8])> {
    let (term, rest) = take_u64(bytes)?;
    let (len, rest) = take_u32(rest)?;
    let (kind, rest) = rest.split_first()?;
    let (payload, rest) = rest.split_at_checked(len as usize)?;
    let entry = EntryView {
        index,
        term,
        kind: *kind,
        payload,
    };
    Some((entry, rest))
}
