//! The journal: the batches that are only in memtables, in the order of their writing.
//!
//! Each memtable has a file `N.jnl`, which is removed after the memtable's flush. A file is synced
//! completely before the next one gets a batch. So a wrong byte in an earlier file is damage.
//! Each batch names the one before it, so a start also notices if such a file has lost its end.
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
//! | operation | `02`, `00` for a put, `01` for a delete or `10` for a drop, unused (1), number of the previous batch (8), key length (2), value length (4, twice), key, value |
//! | end of a batch | `03`, `xxh3_64` of the batch so far (8), `MDJ` `01` |
//!
//! A drop has the start of its range as the key, and the end as the value.
//!
//! Stored by 0.4.0: batches have 0 for the previous batch.
//!
//! Format 2 has the journals of `fjall` 3. Their batches end with `FJL` `03`, and their checksum
//! leaves the start out. Their files end with zeros, and may begin with batches that are flushed.

mod replay;

use std::fs::{File, OpenOptions};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use xxhash_rust::xxh3::{Xxh3Default, xxh3_64};

pub(super) use self::replay::{CUT, Operation, replay};
use super::drops::Keys;
use super::error::invalid;
use super::format::SeqNo;
use crate::disk::{Disk as _, RealDisk, Shrinking};
use crate::state::Batch;

const PUT: u8 = 0;
const DELETE: u8 = 1;
const DROP: u8 = 0x10;
const START: u8 = 1;
const OPERATION: u8 = 2;
const END: u8 = 3;
const MAGIC: [u8; 4] = *b"MDJ\x01";
const START_BYTES: usize = 1 + 4 + 8;
/// An operation without its key and value.
const OPERATION_BYTES: usize = 1 + 1 + 9 + 2 + 4 + 4;
const END_BYTES: usize = 1 + 8 + MAGIC.len();
/// Batches are gathered until they have this size.
const BUFFER_BYTES: usize = 64 << 10;

/// The newest file.
pub(crate) struct Journal {
    pub(super) number: u64,
    pub(super) file: Arc<File>,
    /// Whether batches stay in memory, because the file before this one is not synced yet.
    pub(super) is_held: bool,
    /// The newest batch in this file or before it.
    pub(super) last_batch: SeqNo,
    buffer: Vec<u8>,
    /// The length and the checksum of what the file has got.
    len: u64,
    hasher: Box<Xxh3Default>,
}

impl Journal {
    /// Creates a file, and makes its name durable.
    pub(super) fn create(dir: &Path, number: u64) -> io::Result<Self> {
        let journal = Self::create_unsynced(dir, number)?;
        RealDisk.sync_dir(dir)?;
        Ok(journal)
    }

    /// Creates a file. The caller must sync the directory before the file gets a batch.
    pub(super) fn create_unsynced(dir: &Path, number: u64) -> io::Result<Self> {
        Self::open(&path(dir, number), number)
    }

    fn open(path: &Path, number: u64) -> io::Result<Self> {
        Ok(Self {
            number,
            file: Arc::new(OpenOptions::new().create(true).append(true).open(path)?),
            is_held: false,
            last_batch: 0,
            buffer: Vec::new(),
            len: 0,
            hasher: Box::default(),
        })
    }

    pub(super) fn len(&self) -> u64 {
        self.len
    }

    /// The length and the checksum that the file should have.
    pub(super) fn written(&self) -> (u64, u128) {
        (self.len, self.hasher.digest128())
    }

    /// Counts a batch that a start has read. Only a copy must also write it.
    fn take_over(&mut self, batch: &[u8], is_copy: bool) -> io::Result<()> {
        if is_copy {
            self.buffer.extend_from_slice(batch);
            return self.write_out_if_full();
        }
        self.len += batch.len() as u64;
        self.hasher.update(batch);
        Ok(())
    }

    /// Appends drops and batches as one, and returns its size.
    pub(super) fn append(
        &mut self,
        seqno: SeqNo,
        drops: &[Keys],
        batches: &[Batch],
    ) -> io::Result<u64> {
        let too_long = |_| io::Error::from(io::ErrorKind::InvalidInput);
        let previous = std::mem::replace(&mut self.last_batch, seqno);
        let (buffer, count) = (
            &mut self.buffer,
            drops.len() + batches.iter().map(Batch::len).sum::<usize>(),
        );
        let start = buffer.len();
        buffer.push(START);
        buffer.extend(u32::try_from(count).map_err(too_long)?.to_le_bytes());
        buffer.extend(seqno.to_le_bytes());
        let drops = drops.iter().map(|it| (DROP, &it.start, &it.end[..]));
        let writes = batches.iter().flat_map(Batch::iter);
        let writes =
            writes.map(|(key, value)| value.map_or((DELETE, key, &[][..]), |it| (PUT, key, it)));
        for (kind, key, bytes) in drops.chain(writes) {
            let length = u32::try_from(bytes.len()).map_err(too_long)?.to_le_bytes();
            buffer.extend([OPERATION, kind, 0]);
            buffer.extend(previous.to_le_bytes());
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
        self.write_out_if_full()?;
        Ok(size as u64)
    }

    fn write_out_if_full(&mut self) -> io::Result<()> {
        if self.buffer.len() < BUFFER_BYTES || self.is_held {
            return Ok(());
        }
        self.write_out()
    }

    /// Hands the gathered batches to the operating system.
    pub(super) fn write_out(&mut self) -> io::Result<()> {
        (&*self.file).write_all(&self.buffer)?;
        self.len += self.buffer.len() as u64;
        self.hasher.update(&self.buffer);
        self.buffer.clear();
        self.buffer.shrink_to(32 * BUFFER_BYTES);
        Ok(())
    }
}

pub(super) fn path(dir: &Path, number: u64) -> PathBuf {
    dir.join(format!("{number}.jnl"))
}

/// The number in the name of a journal.
pub(super) fn number(name: &str) -> Option<u64> {
    name.strip_suffix(".jnl")?.parse().ok()
}

/// The files in a directory, ordered by number.
pub(super) fn files(dir: &Path) -> io::Result<Vec<(u64, PathBuf)>> {
    let mut found = Vec::new();
    for entry in std::fs::read_dir(dir)? {
        let path = entry?.path();
        let name = path.file_name().and_then(|name| name.to_str());
        let number = name.and_then(number);
        found.extend(number.map(|number| (number, path)));
    }
    found.sort_unstable();
    Ok(found)
}

/// The first file of a store without a list. It is 0, which allows any, if a flushed file has come
/// back after a crash.
pub(super) fn first(dir: &Path) -> io::Result<u64> {
    let files = files(dir)?;
    let has_no_gap = files.is_sorted_by(|one, next| one.0 + 1 == next.0);
    Ok(files.first().filter(|_| has_no_gap).map_or(0, |it| it.0))
}

/// Fails if file 0 is missing, and all others are empty.
pub(super) fn require_first_or_batches(dir: &Path) -> io::Result<()> {
    for (number, path) in files(dir)? {
        if number == 0 || path.metadata()?.len() > 0 {
            return Ok(());
        }
    }
    Err(missing(dir, 0))
}

fn missing(dir: &Path, number: u64) -> io::Error {
    invalid(format!("{} is missing", path(dir, number).display()))
}

/// Removes the files with lower numbers. If one comes back after a crash, the list says so.
pub(super) fn remove_before(dir: &Path, number: u64) -> io::Result<Vec<Shrinking>> {
    let mut removed = Vec::new();
    for (_, path) in files(dir)?.into_iter().filter(|it| it.0 < number) {
        removed.extend(Shrinking::hold(&path));
        std::fs::remove_file(path)?;
    }
    Ok(removed)
}
