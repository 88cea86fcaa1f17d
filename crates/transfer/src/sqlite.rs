//! Opens an SQLite file from outside, and never changes it or its folder.
//!
//! A writer that has died may have left a journal or a write-ahead log beside the file. The file
//! alone then has half a transaction, or lacks committed ones. SQLite repairs that by writing, so
//! such a file is read from a private copy.

use std::fs::{self, File, Permissions};
use std::io::{self, ErrorKind, Read as _};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant, SystemTime};

use rusqlite::config::DbConfig;
use rusqlite::limits::Limit;
use rusqlite::{Connection, ErrorCode, OpenFlags};
use rustix::fs::{FlockOperation, fcntl_lock};
use rustix::io::Errno;

use crate::scanner::MAX_VALUE_BYTES;

/// The first bytes of such a file.
pub(crate) const MAGIC: &[u8] = b"SQLite format 3\0";
const HEADER_BYTES: usize = 100;
/// The endings of the files beside it that have a part of its content.
const LOGS: [&str; 2] = ["-journal", "-wal"];
const POLL: Duration = Duration::from_millis(20);
const LOCKED: &str = "another program has locked it: stop DynamoDB Local, and try again";

/// Whether a regular file begins like a database. Reading reports why it can't be opened.
pub fn is_database(path: &Path) -> bool {
    let mut start = [0; MAGIC.len()];
    let read = |mut file: File| file.read_exact(&mut start);
    path.is_file() && File::open(path).and_then(read).is_ok() && start == MAGIC
}

/// Whether SQLite keeps this file for a database beside it.
pub(crate) fn is_companion(path: &Path) -> bool {
    let text = path.to_string_lossy();
    let mut endings = LOGS.into_iter().chain(["-shm"]);
    let database = endings.find_map(|it| text.strip_suffix(it));
    database.is_some_and(|it| is_database(Path::new(it)))
}

fn with_ending(path: &Path, ending: &str) -> PathBuf {
    let mut path = path.as_os_str().to_owned();
    path.push(ending);
    path.into()
}

/// A file that has a part of a database's content.
#[derive(Debug, PartialEq)]
pub(crate) struct Part {
    pub(crate) path: PathBuf,
    pub(crate) bytes: u64,
    ending: &'static str,
    modified: SystemTime,
}

/// The file itself, and then its logs that are not empty. They are beside the target of a link.
pub(crate) fn parts(path: &Path) -> io::Result<Vec<Part>> {
    let database = path.canonicalize()?;
    let mut parts = Vec::new();
    for ending in [""].into_iter().chain(LOGS) {
        let path = with_ending(&database, ending);
        let metadata = match fs::metadata(&path) {
            Err(error) if error.kind() == ErrorKind::NotFound && !ending.is_empty() => continue,
            metadata => metadata?,
        };
        if !metadata.is_file() {
            return Err(io::Error::other(format!("{} is no file", path.display())));
        }
        if metadata.len() > 0 || ending.is_empty() {
            parts.push(Part {
                path,
                bytes: metadata.len(),
                ending,
                modified: metadata.modified()?,
            });
        }
    }
    Ok(parts)
}

/// How much trouble opening is worth.
#[derive(Clone, Copy)]
pub(crate) struct Effort {
    /// How long to wait for a writer.
    pub(crate) wait: Duration,
    /// The largest private copy.
    pub(crate) most_copied_bytes: u64,
}

/// Returns a connection inside one read-only transaction, or why there is none.
pub(crate) fn open(path: &Path, effort: Effort) -> Result<Connection, String> {
    // Opening a pipe would wait for its writer.
    parts(path).map_err(unreadable)?;
    let file = File::open(path).map_err(unreadable)?;
    let is_locked = lock_out_writers(&file, effort.wait)?;
    let header = Header::read(&file)?;
    let found = parts(path).map_err(unreadable)?;
    if let [only] = &found[..]
        && is_locked
        && !header.uses_wal
    {
        header.check_size(only.bytes)?;
        // Closing a file drops all locks that the process has on it, also SQLite's.
        drop(file);
        return begin(&only.path, effort.wait).map_err(|error| explain(&error));
    }
    if found.iter().map(|it| it.bytes).sum::<u64>() > effort.most_copied_bytes {
        return Err("it is too large for a private copy".to_owned());
    }
    let no_copy = |error: io::Error| {
        format!("can't make the private copy that its recovery needs: {error}; see TMPDIR")
    };
    let folder = tempfile::Builder::new()
        .prefix("minidynamo-recovery-")
        .permissions(Permissions::from_mode(0o700))
        .tempdir()
        .map_err(no_copy)?;
    let copy = folder.path().join("copy.db");
    let mut sources = Vec::new();
    for part in &found {
        let mut source = File::open(&part.path).map_err(unreadable)?;
        let mut target = File::create(with_ending(&copy, part.ending)).map_err(no_copy)?;
        io::copy(&mut source, &mut target).map_err(no_copy)?;
        // It stays open, for the sake of the lock.
        sources.push(source);
    }
    // The writer of a write-ahead log ignores that lock.
    if parts(path).map_err(unreadable)? != found {
        return Err(LOCKED.to_owned());
    }
    recover(&copy).map_err(|error| explain(&error))?;
    let header = Header::read(&File::open(&copy).map_err(no_copy)?)?;
    header.check_size(copy.metadata().map_err(no_copy)?.len())?;
    // The connection keeps the copy alive, so a killed process leaves no file.
    begin(&copy, effort.wait).map_err(|error| explain(&error))
}

#[expect(clippy::needless_pass_by_value, reason = "for `map_err`")]
fn unreadable(error: io::Error) -> String {
    format!("can't read it: {error}")
}

/// Takes a shared lock, which conflicts with each lock of a writer. Returns false if the file system
/// has no locks.
fn lock_out_writers(file: &File, wait: Duration) -> Result<bool, String> {
    let begun = Instant::now();
    loop {
        match fcntl_lock(file, FlockOperation::NonBlockingLockShared) {
            Ok(()) => return Ok(true),
            Err(Errno::AGAIN | Errno::ACCESS) if begun.elapsed() < wait => std::thread::sleep(POLL),
            Err(Errno::AGAIN | Errno::ACCESS) => return Err(LOCKED.to_owned()),
            Err(_) => return Ok(false),
        }
    }
}

/// See <https://sqlite.org/fileformat.html#the_database_header>.
struct Header {
    page_bytes: u64,
    /// `None` if an old writer has not kept the number up to date.
    pages: Option<u64>,
    uses_wal: bool,
}

impl Header {
    fn read(file: &File) -> Result<Self, String> {
        let mut bytes = Vec::new();
        let read = file.take(HEADER_BYTES as u64).read_to_end(&mut bytes);
        read.map_err(unreadable)?;
        if !MAGIC.iter().zip(&bytes).all(|(wanted, it)| wanted == it) {
            return Err("it is no SQLite database".to_owned());
        }
        if bytes.len() < HEADER_BYTES {
            return Err(format!("it is cut off after {} bytes", bytes.len()));
        }
        let number = |at: usize, length: usize| {
            let digits = bytes[at..at + length].iter();
            digits.fold(0, |sum, it| sum << 8 | u64::from(*it))
        };
        let page_bytes = number(16, 2);
        Ok(Self {
            page_bytes: if page_bytes == 1 { 1 << 16 } else { page_bytes },
            pages: (number(24, 4) == number(92, 4)).then(|| number(28, 4)),
            uses_wal: bytes[18] == 2 || bytes[19] == 2,
        })
    }

    /// SQLite would fill the missing end of a page with zeros.
    fn check_size(&self, bytes: u64) -> Result<(), String> {
        let begun_pages = || bytes.div_ceil(self.page_bytes.max(1));
        let whole = self.page_bytes * self.pages.unwrap_or_else(begun_pages);
        if bytes < whole {
            return Err(format!("it is cut off after {bytes} of {whole} bytes"));
        }
        Ok(())
    }
}

/// The schema is input too, so it may run no code of its own.
fn connect(path: &Path, access: OpenFlags) -> rusqlite::Result<Connection> {
    let connection = Connection::open_with_flags(path, access | OpenFlags::SQLITE_OPEN_NO_MUTEX)?;
    connection.set_limit(
        Limit::SQLITE_LIMIT_LENGTH,
        MAX_VALUE_BYTES.try_into().unwrap_or(i32::MAX),
    )?;
    connection.set_db_config(DbConfig::SQLITE_DBCONFIG_DEFENSIVE, true)?;
    connection.set_db_config(DbConfig::SQLITE_DBCONFIG_TRUSTED_SCHEMA, false)?;
    connection.set_db_config(DbConfig::SQLITE_DBCONFIG_ENABLE_TRIGGER, false)?;
    connection.set_db_config(DbConfig::SQLITE_DBCONFIG_ENABLE_VIEW, false)?;
    connection
        .execute_batch("PRAGMA cell_size_check = ON; PRAGMA ignore_check_constraints = ON")?;
    Ok(connection)
}

/// Rolls a journal back, or moves a write-ahead log into the file.
fn recover(copy: &Path) -> rusqlite::Result<()> {
    let connection = connect(copy, OpenFlags::SQLITE_OPEN_READ_WRITE)?;
    connection.query_row("PRAGMA journal_mode = DELETE", [], |_| Ok(()))?;
    connection.close().map_err(|(_, error)| error)
}

fn begin(path: &Path, wait: Duration) -> rusqlite::Result<Connection> {
    let connection = connect(path, OpenFlags::SQLITE_OPEN_READ_ONLY)?;
    connection.busy_timeout(wait)?;
    connection.execute_batch("BEGIN")?;
    // The first read takes the lock.
    connection.query_row("SELECT count(*) FROM sqlite_schema", [], |_| Ok(()))?;
    Ok(connection)
}

/// Refuses a schema whose reading would compute values. A few bytes of it could take any time and
/// any memory.
pub(crate) fn check_schema(connection: &Connection) -> Result<(), String> {
    // The first one is first, because the others would compile a view, or start a table's module.
    let checks = [
        (
            "a view or a virtual table",
            "",
            "it.sql NOT LIKE 'CREATE TABLE %'",
        ),
        (
            "a generated column",
            ", pragma_table_xinfo(it.name) AS part",
            "part.hidden",
        ),
        (
            "a partial index",
            ", pragma_index_list(it.name) AS part",
            "part.partial",
        ),
        (
            "an index on an expression",
            ", pragma_index_list(it.name) AS list, pragma_index_xinfo(list.name) AS part",
            "part.cid = -2",
        ),
    ];
    for (what, parts, condition) in checks {
        let query = format!(
            "SELECT 1 FROM sqlite_schema AS it{parts} \
             WHERE lower(it.type) IN ('table', 'view') AND {condition}"
        );
        let found = connection.prepare(&query).and_then(|mut it| it.exists([]));
        if found.map_err(|error| explain(&error))? {
            return Err(format!("it has {what}, which DynamoDB Local never writes"));
        }
    }
    Ok(())
}

/// Reads all pages, and compares each table with its indexes.
pub(crate) fn check_integrity(connection: &Connection) -> Result<(), String> {
    let first = connection.query_row("PRAGMA integrity_check(1)", [], |it| it.get::<_, String>(0));
    match first.map_err(|error| explain(&error))?.as_str() {
        "ok" => Ok(()),
        problem => {
            let problem = problem.lines().last().unwrap_or_default();
            Err(format!("it is damaged ({})", problem.escape_debug()))
        }
    }
}

pub(crate) fn explain(error: &rusqlite::Error) -> String {
    match error.sqlite_error_code() {
        Some(ErrorCode::DatabaseBusy | ErrorCode::DatabaseLocked) => LOCKED.to_owned(),
        Some(ErrorCode::DatabaseCorrupt | ErrorCode::NotADatabase) => {
            format!("it is damaged ({error})")
        }
        _ => format!("can't read it: {error}"),
    }
}
