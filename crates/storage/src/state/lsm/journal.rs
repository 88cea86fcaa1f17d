//! Checks the journals before fjall opens them.
//!
//! fjall's own recovery is designed for a killed process: it truncates the journal if it *ends* in
//! the middle of a batch. Three other cases are handled here:
//!
//! | found | fjall | here |
//! |---|---|---|
//! | a hole near the end, because unsynced data can reach the disk in any order | refuses to open | truncated at the hole |
//! | a wrong tag in a journal that has successors | drops the rest of the journal and continues with the successors | refused |
//! | a wrong sequence number, which no checksum covers | accepts it | treated like a wrong checksum |
//!
//! Truncating loses no data that is needed: the Raft log still has every entry that was not
//! persisted in the store. Only the newest journal is truncated. Earlier ones were synced
//! completely, so a wrong byte in one of them is damage. In the newest journal, damage can't be
//! distinguished from a torn end. Truncating at damage may set the store back to a state older than
//! the last persist. The node detects this, because a shard's applied index is then before the
//! start of its log.
//!
//! The format is that of fjall 3, with little-endian numbers. After the last batch a journal
//! contains zeros.
//!
//! | record | bytes |
//! |---|---|
//! | start of a batch | `01`, number of operations (4), sequence number (8) |
//! | put or delete | `02`, kind (1), compression (1), keyspace (8), key length (2), value length (4), stored length (4), key, value |
//! | clear | `04`, keyspace (8) |
//! | end of a batch | `03`, `xxh3_64` of the operations (8), `FJL` `03` |

use std::fs::{File, OpenOptions, TryLockError};
use std::io::{self, BufReader, Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};

use xxhash_rust::xxh3::Xxh3;

use crate::state::StoreError;

const START: u8 = 1;
const OPERATION: u8 = 2;
const END: u8 = 3;
const CLEAR: u8 = 4;
const MAGIC: [u8; 4] = *b"FJL\x03";
/// Length of an operation's header between its tag and its key.
const OPERATION_HEAD: usize = 1 + 1 + 8 + 2 + 4 + 4;
/// The file that fjall locks while it has the directory open.
const LOCK_FILE: &str = "lock";

/// fjall's journals in a directory, ordered by number.
pub(super) fn journals(dir: &Path) -> std::io::Result<Vec<(u64, PathBuf)>> {
    let mut found = Vec::new();
    for entry in std::fs::read_dir(dir)? {
        let path = entry?.path();
        if path.extension().is_some_and(|extension| extension == "jnl") {
            let stem = path.file_stem().and_then(|stem| stem.to_str());
            if let Some(number) = stem.and_then(|stem| stem.parse().ok()) {
                found.push((number, path));
            }
        }
    }
    found.sort_unstable();
    Ok(found)
}

/// Checks the journals in the directory of a closed store, and truncates the newest one after its
/// last complete batch. Does nothing in a directory without a store.
pub(super) fn check(dir: &Path) -> Result<(), StoreError> {
    let io = |e| StoreError::io(format!("opening {}", dir.display()), e);
    let lock = match File::open(dir.join(LOCK_FILE)) {
        Ok(file) => file,
        Err(e) if e.kind() == io::ErrorKind::NotFound => return Ok(()),
        Err(e) => return Err(io(e)),
    };
    // Held until the end of this function, because a journal in use must not be truncated.
    lock.try_lock().map_err(|e| match e {
        TryLockError::WouldBlock => StoreError::Locked(dir.to_owned()),
        TryLockError::Error(e) => io(e),
    })?;
    let mut journals = journals(dir).map_err(io)?;
    let newest = journals.pop();
    let mut sequence = None;
    for (_, path) in journals {
        let found = read(&path, &mut sequence).map_err(io)?;
        if found.rest {
            return Err(StoreError::Damaged(format!(
                "{} has no complete batch at byte {}",
                path.display(),
                found.whole
            )));
        }
    }
    if let Some((_, path)) = newest {
        let found = read(&path, &mut sequence).map_err(io)?;
        if found.rest {
            cut(&path, found.whole).map_err(io)?;
        }
    }
    Ok(())
}

fn cut(path: &Path, whole: u64) -> io::Result<()> {
    tracing::info!(
        journal = %path.display(), at = whole,
        "state store: removed an incomplete batch at the end of the journal"
    );
    let file = OpenOptions::new().write(true).open(path)?;
    file.set_len(whole)?;
    file.sync_all()
}

/// The content of a journal.
struct Found {
    /// Total length of its complete batches.
    whole: u64,
    /// Whether they are followed by anything other than zeros.
    rest: bool,
}

/// Reads a journal. `sequence` is the number of the last batch before it, and is updated to that of
/// its own last batch.
fn read(path: &Path, sequence: &mut Option<u64>) -> io::Result<Found> {
    let file = File::open(path)?;
    let total = file.metadata()?.len();
    let mut journal = Journal {
        left: total,
        reader: BufReader::with_capacity(64 << 10, file),
        record: Vec::new(),
    };
    let mut whole = 0;
    while let Some(number) = journal.batch()? {
        if sequence.is_some_and(|before| number <= before) {
            break;
        }
        *sequence = Some(number);
        whole = total - journal.left;
    }
    Ok(Found {
        whole,
        rest: !only_zeros(journal.reader.into_inner(), whole)?,
    })
}

/// Whether a file contains only zeros from a position on. Skips holes, which usually make up most
/// of a journal after its last batch.
fn only_zeros(mut file: File, from: u64) -> io::Result<bool> {
    file.seek(SeekFrom::Start(from))?;
    // From the middle of data, macOS may skip to the next region, which would hide damage. After
    // any other error the file system does not know holes, and the position stays.
    if cfg!(target_os = "linux")
        && rustix::fs::seek(&file, rustix::fs::SeekFrom::Data(from)) == Err(rustix::io::Errno::NXIO)
    {
        return Ok(true);
    }
    let mut buffer = vec![0; 64 << 10];
    let zeros = buffer.clone();
    loop {
        match file.read(&mut buffer)? {
            0 => return Ok(true),
            len if buffer[..len] != zeros[..len] => return Ok(false),
            _ => {}
        }
    }
}

struct Journal {
    reader: BufReader<File>,
    /// The number of bytes from the current position to the end of the file.
    left: u64,
    /// The last record that was read.
    record: Vec<u8>,
}

impl Journal {
    /// Reads a batch and returns its sequence number, or `None` if there is no complete batch.
    fn batch(&mut self) -> io::Result<Option<u64>> {
        self.record.clear();
        if !self.more(1 + 4 + 8)? || self.record[0] != START {
            return Ok(None);
        }
        let operations = self.number(1, 4);
        let sequence = self.number(5, 8);
        let mut checksum = Xxh3::new();
        for _ in 0..operations {
            if !self.operation()? {
                return Ok(None);
            }
            checksum.update(&self.record);
        }
        self.record.clear();
        let whole = self.more(1 + 8 + MAGIC.len())?
            && self.record[0] == END
            && self.number(1, 8) == checksum.digest()
            && self.record[9..] == MAGIC;
        Ok(whole.then_some(sequence))
    }

    fn operation(&mut self) -> io::Result<bool> {
        self.record.clear();
        if !self.more(1)? {
            return Ok(false);
        }
        match self.record[0] {
            CLEAR => self.more(8),
            OPERATION => {
                if !self.more(OPERATION_HEAD)? {
                    return Ok(false);
                }
                let key = self.number(11, 2);
                let value = self.number(17, 4);
                self.more((key + value) as usize)
            }
            _ => Ok(false),
        }
    }

    /// Reads this many more bytes of the record. Returns false if the file is too short.
    fn more(&mut self, len: usize) -> io::Result<bool> {
        if len as u64 > self.left {
            return Ok(false);
        }
        let start = self.record.len();
        self.record.resize(start + len, 0);
        self.reader.read_exact(&mut self.record[start..])?;
        self.left -= len as u64;
        Ok(true)
    }

    fn number(&self, at: usize, len: usize) -> u64 {
        let bytes = self.record[at..at + len].iter().rev();
        bytes.fold(0, |number, byte| number << 8 | u64::from(*byte))
    }
}
