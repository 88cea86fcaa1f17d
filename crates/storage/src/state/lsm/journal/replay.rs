//! Reads the journals at a start.
//!
//! After a failed sync, the system's cache may have pages that never reach the disk. A later sync
//! succeeds without them. So a start copies the newest journal to a new file. Without room for that,
//! it empties the cache, and goes on from what the disk has.

use std::fs::{File, OpenOptions};
use std::io::{self, BufRead as _, BufReader, Read, Seek, SeekFrom};
use std::ops::Range;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use xxhash_rust::xxh3::xxh3_64;

use super::{
    BUFFER_BYTES, DELETE, DROP, END, END_BYTES, Journal, MAGIC, OPERATION, OPERATION_BYTES, START,
    START_BYTES, files, missing, path,
};
use crate::disk::{Disk as _, RealDisk};
use crate::state::lsm::drops::Keys;
use crate::state::lsm::error::invalid;
use crate::state::lsm::format::SeqNo;
use crate::state::lsm::list::List;
use crate::state::lsm::{directory, uncached};

const MAGIC_OF_FORMAT_2: [u8; 4] = *b"FJL\x03";
const COPY: &str = "journal.new";
pub(in crate::state::lsm) const CUT: &str = "journal.cut";
/// The copy leaves at least this many bytes free.
const LEAST_FREE: u64 = 1 << 20;

pub(crate) enum Operation {
    Write(Bytes, Option<Bytes>),
    Drop(Keys),
}

/// Calls `apply` for each operation in the journals that follow a list. Returns the newest journal,
/// and the last sequence number. Removes no batch before all checks have passed.
pub(crate) fn replay(
    dir: &Path,
    listed: &List,
    free_bytes: u64,
    mut apply: impl FnMut(SeqNo, Operation),
) -> io::Result<(Journal, Option<SeqNo>)> {
    let (first, flushed) = (listed.journal, listed.flushed.unwrap_or(0));
    directory::remove(dir.join(COPY))?;
    let (mut files, mut last) = (files(dir)?, None);
    files.retain(|it| it.0 >= first);
    // An imported store may not know its first journal.
    if let Some((number, _)) = (first..)
        .zip(&files)
        .find(|(number, it)| first > 0 && *number != it.0)
    {
        return Err(missing(dir, number));
    }
    // The next file is created while its predecessor still gets batches.
    let mut empty = Vec::new();
    while let [_, .., (_, path)] = &files[..]
        && path.metadata()?.len() == 0
    {
        empty.extend(files.pop());
    }
    let Some((number, _)) = files.pop() else {
        return Ok((Journal::create(dir, first)?, None));
    };
    for (_, path) in files {
        let mut reader = Reader::open(&path, flushed)?;
        let whole = reader.replay(&mut last, &mut apply, |_| Ok(()))?;
        if !reader.has_only_zeros(whole)? {
            return Err(invalid(format!(
                "{} has no complete batch at byte {whole}",
                path.display()
            )));
        }
    }
    let path = path(dir, number);
    let len = path.metadata()?.len();
    let copies = len > 0 && free_bytes >= 2 * len + LEAST_FREE && !mutant!(JournalNotCopied);
    if !copies && len > 0 {
        uncached::evict(&path)?;
    }
    let mut journal = Journal::open(&if copies { dir.join(COPY) } else { path.clone() }, number)?;
    let mut reader = Reader::open(&path, flushed)?;
    let whole = reader.replay(&mut last, &mut apply, |batch| {
        journal.take_over(batch, copies)
    })?;
    for (_, path) in empty {
        std::fs::remove_file(path)?;
    }
    super::remove_before(dir, first)?;
    if !reader.has_only_zeros(whole)? {
        keep_cut(&path, whole, copies)?;
    }
    if copies {
        journal.write_out()?;
        journal.file.sync_all()?;
        std::fs::rename(dir.join(COPY), &path)?;
    } else if whole < len {
        let file = OpenOptions::new().write(true).open(&path)?;
        file.set_len(whole)?;
        file.sync_all()?;
    }
    RealDisk.sync_dir(dir)?;
    Ok((journal, last))
}

/// Reports the end of a journal that a start leaves out. Saves it if a batch ends in it.
fn keep_cut(path: &Path, from: u64, has_room: bool) -> io::Result<()> {
    let (mut file, mut cut) = (File::open(path)?, Vec::new());
    file.seek(SeekFrom::Start(from))?;
    file.read_to_end(&mut cut)?;
    let (file, bytes) = (path.display(), cut.len());
    if cut.windows(MAGIC.len()).any(|it| it == MAGIC) {
        let is_kept = has_room && std::fs::write(path.with_file_name(CUT), cut).is_ok();
        tracing::warn!(
            %file, from, bytes, kept_as = is_kept.then_some(CUT),
            "a journal is damaged or was torn by a loss of power; its end is left out, and replicas catch up from their logs"
        );
    } else {
        tracing::info!(%file, from, bytes, "a journal ends with an incomplete batch, which is left out");
    }
    Ok(())
}

struct Reader {
    path: PathBuf,
    /// The tables have the batches up to this one.
    flushed: SeqNo,
    file: BufReader<File>,
    /// The number of bytes from the current position to the end of the file.
    left: u64,
    /// The last batch that was read, and the kind, key and value of each operation.
    batch: Vec<u8>,
    operations: Vec<(u8, Range<usize>, Range<usize>)>,
    /// The batch that was written before that one, or 0.
    previous: SeqNo,
}

impl Reader {
    fn open(path: &Path, flushed: SeqNo) -> io::Result<Self> {
        let file = File::open(path)?;
        Ok(Self {
            path: path.to_owned(),
            flushed,
            previous: 0,
            left: file.metadata()?.len(),
            file: BufReader::with_capacity(BUFFER_BYTES, file),
            batch: Vec::new(),
            operations: Vec::new(),
        })
    }

    /// Applies the complete batches, and shows their bytes to `keep`. Returns their size.
    fn replay(
        &mut self,
        last: &mut Option<SeqNo>,
        apply: &mut impl FnMut(SeqNo, Operation),
        mut keep: impl FnMut(&[u8]) -> io::Result<()>,
    ) -> io::Result<u64> {
        let mut whole = 0;
        while let Some(seqno) = self.batch()?.filter(|it| Some(*it) > *last) {
            if self.previous > self.flushed.max(last.unwrap_or(0)) && !mutant!(JournalGapIgnored) {
                // Within a file, the batch itself is misplaced.
                if whole > 0 {
                    break;
                }
                let path = self.path.display();
                return Err(invalid(format!("the batch before {path} is missing")));
            }
            (*last, whole) = (Some(seqno), whole + self.batch.len() as u64);
            keep(&self.batch)?;
            let copy = |part: &Range<usize>| Bytes::copy_from_slice(&self.batch[part.clone()]);
            for (kind, key, value) in &self.operations {
                let operation = match *kind {
                    DROP => Operation::Drop(copy(key)..copy(value)),
                    DELETE => Operation::Write(copy(key), None),
                    _ => Operation::Write(copy(key), Some(copy(value))),
                };
                apply(seqno, operation);
            }
        }
        Ok(whole)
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
            self.operations
                .push((self.batch[at + 1], key..value, value..end));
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
        let is_linked = covered.len() == at && !self.operations.is_empty();
        self.previous = if is_linked {
            self.number(START_BYTES + 3, 8)
        } else {
            0
        };
        // No checksum covers it in format 2, and the next numbers must not overflow.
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
