//! The journal: the batches that are only in memtables, in the order of their writing.
//!
//! Each memtable has a file `N.jnl`, which is removed after the memtable's flush. A file is synced
//! completely before the next one gets a batch. So a wrong byte in an earlier file is damage.
//!
//! The newest file may end anywhere, or have holes, because unsynced data reaches the disk in any
//! order. It is cut after its last complete batch. There, damage can't be told from a torn end, and
//! may set the store back beyond its last persist. The node detects this, because a shard's applied
//! index is then before the start of its log.
//!
//! Numbers are little-endian:
//!
//! | record | bytes |
//! |---|---|
//! | start of a batch | `01`, number of operations (4), sequence number (8) |
//! | operation | `02`, `00` for a put or `01` for a delete, unused (9), key length (2), value length (4, twice), key, value |
//! | end of a batch | `03`, `xxh3_64` of the batch so far (8), `MDJ` `01` |
//!
//! Format 2 has the journals of `fjall` 3. Their batches end with `FJL` `03`, and their checksum
//! leaves the start out. Their files end with zeros, and may begin with batches that are flushed.

use std::fs::{File, OpenOptions};
use std::io::{self, BufRead as _, BufReader, Read, Seek, SeekFrom, Write};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use lsm_tree::SeqNo;
use xxhash_rust::xxh3::xxh3_64;

use crate::disk::{Disk as _, RealDisk};
use crate::state::Batch;

const START: u8 = 1;
const OPERATION: u8 = 2;
const END: u8 = 3;
const MAGIC: [u8; 4] = *b"MDJ\x01";
const MAGIC_OF_FORMAT_2: [u8; 4] = *b"FJL\x03";
const START_BYTES: usize = 1 + 4 + 8;
/// An operation without its key and value.
const OPERATION_BYTES: usize = 1 + 1 + 9 + 2 + 4 + 4;
const END_BYTES: usize = 1 + 8 + MAGIC.len();
/// Batches are gathered until they have this size.
const BUFFER_BYTES: usize = 64 << 10;

/// The newest file.
pub(super) struct Journal {
    pub(super) number: u64,
    pub(super) file: Arc<File>,
    buffer: Vec<u8>,
}

impl Journal {
    /// Opens or creates a file, and makes its name durable.
    pub(super) fn open(dir: &Path, number: u64) -> io::Result<Self> {
        let path = dir.join(format!("{number}.jnl"));
        let file = OpenOptions::new().create(true).append(true).open(path)?;
        RealDisk.sync_dir(dir)?;
        Ok(Self {
            number,
            file: Arc::new(file),
            buffer: Vec::new(),
        })
    }

    /// Appends batches as one, and returns its size.
    pub(super) fn append(&mut self, seqno: SeqNo, batches: &[Batch]) -> io::Result<u64> {
        let too_long = |_| io::Error::from(io::ErrorKind::InvalidInput);
        let (buffer, count) = (
            &mut self.buffer,
            batches.iter().map(Batch::len).sum::<usize>(),
        );
        let start = buffer.len();
        buffer.push(START);
        buffer.extend(u32::try_from(count).map_err(too_long)?.to_le_bytes());
        buffer.extend(seqno.to_le_bytes());
        for (key, value) in batches.iter().flat_map(Batch::iter) {
            let bytes = value.map_or(&[][..], |it| it);
            let length = u32::try_from(bytes.len()).map_err(too_long)?.to_le_bytes();
            buffer.extend([OPERATION, u8::from(value.is_none())]);
            buffer.extend([0; 9]);
            buffer.extend(u16::try_from(key.len()).map_err(too_long)?.to_le_bytes());
            for part in [&length[..], &length, key, bytes] {
                buffer.extend_from_slice(part);
            }
        }
        let checksum = xxh3_64(&buffer[start..]);
        buffer.push(END);
        buffer.extend(checksum.to_le_bytes());
        buffer.extend(MAGIC);
        let size = buffer.len() - start;
        if buffer.len() >= BUFFER_BYTES {
            self.write_out()?;
        }
        Ok(size as u64)
    }

    /// Hands the gathered batches to the operating system.
    pub(super) fn write_out(&mut self) -> io::Result<()> {
        (&*self.file).write_all(&self.buffer)?;
        self.buffer.clear();
        self.buffer.shrink_to(32 * BUFFER_BYTES);
        Ok(())
    }
}

/// The files in a directory, ordered by number.
pub(super) fn files(dir: &Path) -> io::Result<Vec<(u64, PathBuf)>> {
    let mut found = Vec::new();
    for entry in std::fs::read_dir(dir)? {
        let path = entry?.path();
        let name = path.file_name().and_then(|name| name.to_str());
        let number = name.and_then(|name| name.strip_suffix(".jnl")?.parse().ok());
        found.extend(number.map(|number| (number, path)));
    }
    found.sort_unstable();
    Ok(found)
}

/// Removes the files with lower numbers. An old one that came back alone could revive deleted keys.
pub(super) fn remove_before(dir: &Path, number: u64) -> io::Result<()> {
    for (_, path) in files(dir)?.into_iter().filter(|it| it.0 < number) {
        std::fs::remove_file(path)?;
        RealDisk.sync_dir(dir)?;
    }
    Ok(())
}

/// Calls `apply` for each operation of the batches after `flushed`. Returns the newest file, and
/// the last sequence number.
pub(super) fn replay(
    dir: &Path,
    flushed: Option<SeqNo>,
    mut apply: impl FnMut(SeqNo, Bytes, Option<Bytes>),
) -> io::Result<(Journal, Option<SeqNo>)> {
    let mut files = files(dir)?;
    // The next file is created while its predecessor still gets batches.
    while let [_, .., (_, path)] = &files[..]
        && path.metadata()?.len() == 0
    {
        std::fs::remove_file(path)?;
        files.pop();
    }
    let (newest, mut last) = (files.last().map_or(0, |it| it.0), None);
    for (number, path) in files {
        let mut reader = Reader::open(&path)?;
        let (total, mut whole) = (reader.left, 0);
        while let Some(seqno) = reader.batch()?.filter(|it| Some(*it) > last) {
            (last, whole) = (Some(seqno), total - reader.left);
            for (key, value) in reader.operations.iter().filter(|_| last > flushed) {
                let copy =
                    |part: &Range<usize>| Bytes::copy_from_slice(&reader.batch[part.clone()]);
                apply(seqno, copy(key), value.as_ref().map(copy));
            }
        }
        if whole < total && number == newest {
            let file = OpenOptions::new().write(true).open(&path)?;
            file.set_len(whole)?;
            file.sync_all()?;
        } else if !reader.has_only_zeros(whole)? {
            let what = format!("{} has no complete batch at byte {whole}", path.display());
            return Err(io::Error::new(io::ErrorKind::InvalidData, what));
        }
    }
    Ok((Journal::open(dir, newest)?, last))
}

struct Reader {
    file: BufReader<File>,
    /// The number of bytes from the current position to the end of the file.
    left: u64,
    /// The last batch that was read, and the places of its keys and values.
    batch: Vec<u8>,
    operations: Vec<(Range<usize>, Option<Range<usize>>)>,
}

impl Reader {
    fn open(path: &Path) -> io::Result<Self> {
        let file = File::open(path)?;
        Ok(Self {
            left: file.metadata()?.len(),
            file: BufReader::with_capacity(BUFFER_BYTES, file),
            batch: Vec::new(),
            operations: Vec::new(),
        })
    }

    /// Reads a batch and returns its sequence number, or `None` if there is no complete batch.
    fn batch(&mut self) -> io::Result<Option<SeqNo>> {
        self.batch.clear();
        self.operations.clear();
        if !self.more(START_BYTES)? || self.batch[0] != START {
            return Ok(None);
        }
        for _ in 0..self.number(1, 4) {
            let at = self.batch.len();
            if !self.more(OPERATION_BYTES)? || self.batch[at] != OPERATION {
                return Ok(None);
            }
            let key = at + OPERATION_BYTES;
            let value = key + self.number(at + 11, 2) as usize;
            let end = value + self.number(at + 17, 4) as usize;
            if !self.more(end - key)? {
                return Ok(None);
            }
            let is_put = self.batch[at + 1] == 0;
            self.operations
                .push((key..value, is_put.then_some(value..end)));
        }
        let at = self.batch.len();
        if !self.more(END_BYTES)? || self.batch[at] != END {
            return Ok(None);
        }
        let covered = match &self.batch[at + 9..] {
            magic if magic == MAGIC => &self.batch[..at],
            magic if magic == MAGIC_OF_FORMAT_2 => &self.batch[START_BYTES..at],
            _ => return Ok(None),
        };
        // The tree panics at a number whose first bit is set.
        let seqno = Some(self.number(5, 8)).filter(|it| *it < 1 << 62);
        Ok(seqno.filter(|_| self.number(at + 1, 8) == xxh3_64(covered)))
    }

    /// Reads this many more bytes of the batch. Returns false if the file is too short.
    fn more(&mut self, len: usize) -> io::Result<bool> {
        if len as u64 > self.left {
            return Ok(false);
        }
        let start = self.batch.len();
        self.batch.resize(start + len, 0);
        self.file.read_exact(&mut self.batch[start..])?;
        self.left -= len as u64;
        Ok(true)
    }

    fn number(&self, at: usize, len: usize) -> u64 {
        let bytes = self.batch[at..at + len].iter().rev();
        bytes.fold(0, |number, byte| number << 8 | u64::from(*byte))
    }

    fn has_only_zeros(mut self, from: u64) -> io::Result<bool> {
        self.file.seek(SeekFrom::Start(from))?;
        loop {
            let len = match self.file.fill_buf()? {
                [] => return Ok(true),
                bytes if bytes.iter().any(|it| *it != 0) => return Ok(false),
                bytes => bytes.len(),
            };
            self.file.consume(len);
        }
    }
}
