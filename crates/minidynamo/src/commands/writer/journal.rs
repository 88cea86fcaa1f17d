//! The journal: the [`Progress`] of each line, in an SQLite database in the user's state directory.
//!
//! It has hashes, and no items. Several runs may use it at once: each holds its lock only for a
//! [batch](Journal::batch) of notes. A batch is on the disk before the writes that it announces.

use std::fmt::Display;
use std::fs::File;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use ring::digest::{Context, SHA256};
use rusqlite::{Connection, OpenFlags, OptionalExtension as _, params};

use super::Direction;
use super::change::{Change, ORIGINS};
use super::progress::{Attempt, Progress};
use crate::failure::Failure;
use crate::{moment, state_directory};

/// A line is forgotten this long after its last note.
pub(in crate::commands) const KEPT_DAYS: u64 = 90;
pub(in crate::commands) const DAY_MILLIS: u64 = 24 * 3600 * 1000;
/// How long a run waits for another run's batch.
const BUSY_TIMEOUT: Duration = Duration::from_secs(60);
const FILE: &str = "journal.sqlite";
/// A member of `Metadata`. It is not taken from the input.
const PINNED_ID: &str = "JournalId";
/// A `begun_direction`: forward, with an [earlier doubt](Progress::has_earlier_doubt). No run repeats
/// a write in the other direction.
const FORWARD_AFTER_DOUBT: u8 = 3;

const TABLES: &str = "
    CREATE TABLE IF NOT EXISTS about (id TEXT NOT NULL, cleaned_day INTEGER NOT NULL);
    INSERT INTO about SELECT hex(randomblob(16)), 0 WHERE NOT EXISTS (SELECT * FROM about);
    CREATE TABLE IF NOT EXISTS lines (
        id BLOB PRIMARY KEY,
        day INTEGER NOT NULL,
        marks BLOB NOT NULL,
        begun_direction INTEGER,
        begun_token BLOB,
        begun_millis INTEGER,
        begun_scope INTEGER
    ) WITHOUT ROWID;";

#[derive(Debug)]
pub(in crate::commands) struct Journal {
    database: Connection,
    /// `None` if it ends with this run.
    path: Option<PathBuf>,
}

/// What identifies a line in the journal.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::commands) struct LineId([u8; 28]);

impl LineId {
    /// The same for all copies of a line, whatever their text or their paths.
    pub(in crate::commands) fn of(table_id: &str, change: &Change) -> Self {
        if let Some(id) = Self::pinned(change) {
            return id;
        }
        let origins = ORIGINS
            .map(|name| change.metadata[name].to_string())
            .concat();
        let images =
            [&change.old, &change.new].map(|it| it.as_ref().map_or(&[][..], |it| it.as_bytes()));
        let mut digest = Context::new(&SHA256);
        for part in [
            table_id.as_bytes(),
            change.keys.as_bytes(),
            images[0],
            images[1],
            origins.as_bytes(),
        ] {
            digest.update(&(part.len() as u64).to_be_bytes());
            digest.update(part);
        }
        // Lists are in the order of the partition keys' hashes, so a batch changes few pages.
        let mut id = [0; 28];
        id[..4].copy_from_slice(&crc32fast::hash(table_id.as_bytes()).to_be_bytes());
        id[4..12].copy_from_slice(&change.key.hash().0.to_be_bytes());
        id[12..].copy_from_slice(&digest.finish().as_ref()[..16]);
        Self(id)
    }

    /// Makes the line of a plan keep this id, although its images change.
    pub(super) fn pin(self, change: &mut Change) {
        let text = base16ct::lower::encode_string(&self.0);
        change.metadata[PINNED_ID] = serde_json::json!({ "S": text });
    }

    fn pinned(change: &Change) -> Option<Self> {
        let bytes = base16ct::lower::decode_vec(change.metadata[PINNED_ID]["S"].as_str()?);
        bytes.ok()?.try_into().ok().map(Self)
    }
}

impl Journal {
    /// Whether the user may have a journal. Only a clear "no" counts as none.
    pub(super) fn may_exist() -> bool {
        use std::io::ErrorKind::{NotADirectory, NotFound};
        let path = state_directory::path().map(|it| it.join(FILE));
        path.is_some_and(|it| {
            !it.metadata()
                .is_err_and(|error| matches!(error.kind(), NotFound | NotADirectory))
        })
    }

    /// The user's journal. A dry run only reads it.
    pub(in crate::commands) fn of_user(is_dry: bool) -> Result<Self, Failure> {
        if is_dry && !Self::may_exist() {
            return Self::temporary();
        }
        let folder = state_directory::create().map_err(|cause| unusable(None, &cause))?;
        let journal = Self::open(&folder.join(FILE), is_dry)?;
        if !is_dry {
            journal.forget_old_lines(moment::now())?;
        }
        Ok(journal)
    }

    pub(super) fn open(path: &Path, is_dry: bool) -> Result<Self, Failure> {
        let failed = |cause: &dyn Display| unusable(Some(path), cause);
        // SQLite gives its other files the permissions of this one. Closing a file drops the locks
        // that the process has on it, so this comes first.
        let created = File::options()
            .append(true)
            .create(true)
            .mode(0o600)
            .open(path);
        drop(created.map_err(|error| failed(&error))?);
        let database = Connection::open_with_flags(path, OpenFlags::SQLITE_OPEN_READ_WRITE);
        let database = database.map_err(|error| failed(&error))?;
        database
            .busy_timeout(BUSY_TIMEOUT)
            .map_err(|error| failed(&error))?;
        let journal = Self {
            database,
            path: Some(path.to_owned()),
        };
        if !is_dry {
            journal.use_write_ahead_log()?;
        }
        journal.batch(|| journal.execute(TABLES))?;
        Ok(journal)
    }

    /// With it, a batch needs one sync. If another run has the file, the slower mode stays.
    fn use_write_ahead_log(&self) -> Result<(), Failure> {
        match self
            .database
            .execute_batch("PRAGMA synchronous = FULL; PRAGMA journal_mode = WAL")
        {
            Err(error) if error.sqlite_error_code() == Some(rusqlite::ErrorCode::DatabaseBusy) => {
                Ok(())
            }
            done => done.map_err(|error| self.failed(&error)),
        }
    }

    /// A journal that ends with this run.
    pub(super) fn temporary() -> Result<Self, Failure> {
        let journal = Self {
            database: Connection::open("").map_err(|error| unusable(None, &error))?,
            path: None,
        };
        journal.execute(TABLES)?;
        Ok(journal)
    }

    pub(super) fn is_kept(&self) -> bool {
        self.path.is_some()
    }

    /// It differs for a journal that was deleted and created again.
    pub(in crate::commands) fn id(&self) -> Result<String, Failure> {
        let id = self
            .database
            .query_row("SELECT id FROM about", [], |row| row.get(0));
        id.map_err(|error| self.failed(&error))
    }

    /// Reads all entries at most once a day. It always writes, which shows that it can.
    pub(super) fn forget_old_lines(&self, now_millis: u64) -> Result<(), Failure> {
        let today = now_millis / DAY_MILLIS;
        let oldest = today.saturating_sub(KEPT_DAYS);
        self.batch(|| {
            let select = "SELECT cleaned_day FROM about";
            let cleaned: Result<i64, _> = self.database.query_row(select, [], |row| row.get(0));
            if cleaned.map_err(|error| self.failed(&error))? != today.cast_signed() {
                self.execute(&format!("DELETE FROM lines WHERE day < {oldest}"))?;
            }
            self.execute(&format!(
                "UPDATE about SET cleaned_day = {today}; PRAGMA user_version = 1"
            ))
        })
    }

    /// Stores all notes that `work` makes, or none. No other run makes a note meanwhile.
    pub(super) fn batch<T>(&self, work: impl FnOnce() -> Result<T, Failure>) -> Result<T, Failure> {
        self.transaction("BEGIN IMMEDIATE", work)
    }

    /// Lets `work` read the entries as they are at its first read. Other runs can go on.
    pub(in crate::commands) fn unchanging<T>(
        &self,
        work: impl FnOnce() -> Result<T, Failure>,
    ) -> Result<T, Failure> {
        self.transaction("BEGIN", work)
    }

    fn transaction<T>(
        &self,
        begin: &str,
        work: impl FnOnce() -> Result<T, Failure>,
    ) -> Result<T, Failure> {
        self.execute(begin)?;
        let result = work().and_then(|result| self.execute("COMMIT").map(|()| result));
        if result.is_err() {
            // SQLite has already ended the transaction after some errors.
            let _ = self.execute("ROLLBACK");
        }
        result
    }

    pub(in crate::commands) fn get(&self, line: LineId) -> Result<Progress, Failure> {
        let select = "SELECT marks, begun_direction, begun_token, begun_millis, begun_scope FROM lines WHERE id = ?1";
        let found = self.database.prepare_cached(select);
        let found = found.and_then(|mut it| it.query_row([line.0], progress_in).optional());
        Ok(found
            .map_err(|error| self.failed(&error))?
            .unwrap_or_default())
    }

    /// Changes a line's entry. It belongs into a [batch](Self::batch).
    pub(super) fn change(
        &self,
        line: LineId,
        edit: impl FnOnce(&mut Progress),
    ) -> Result<(), Failure> {
        let mut progress = self.get(line)?;
        edit(&mut progress);
        self.put(line, &progress)
    }

    pub(super) fn put(&self, line: LineId, progress: &Progress) -> Result<(), Failure> {
        let begun = progress.begun;
        let values = params![
            line.0,
            (moment::now() / DAY_MILLIS).cast_signed(),
            progress.marks,
            begun.map(|it| match it.direction {
                Direction::Forward if progress.has_earlier_doubt => FORWARD_AFTER_DOUBT,
                direction => direction as u8,
            }),
            begun.map(|it| it.token.to_be_bytes()),
            begun.map(|it| it.issued_millis.cast_signed()),
            begun.and_then(|it| it.scope),
        ];
        let insert = "INSERT OR REPLACE INTO lines VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7)";
        let stored = self
            .database
            .prepare_cached(insert)
            .and_then(|mut it| it.execute(values));
        stored.map(drop).map_err(|error| self.failed(&error))
    }

    fn execute(&self, statements: &str) -> Result<(), Failure> {
        self.database
            .execute_batch(statements)
            .map_err(|error| self.failed(&error))
    }

    fn failed(&self, cause: &dyn Display) -> Failure {
        unusable(self.path.as_deref(), cause)
    }
}

fn progress_in(row: &rusqlite::Row<'_>) -> rusqlite::Result<Progress> {
    let attempt = |direction: u8| {
        Ok::<_, rusqlite::Error>(Attempt {
            direction: if direction == Direction::Backward as u8 {
                Direction::Backward
            } else {
                Direction::Forward
            },
            token: u128::from_be_bytes(row.get(2)?),
            issued_millis: row.get::<_, i64>(3)?.cast_unsigned(),
            scope: row.get(4)?,
        })
    };
    let direction: Option<u8> = row.get(1)?;
    Ok(Progress {
        marks: row.get(0)?,
        begun: direction.map(attempt).transpose()?,
        has_earlier_doubt: direction == Some(FORWARD_AFTER_DOUBT),
    })
}

fn unusable(path: Option<&Path>, cause: &dyn Display) -> Failure {
    Failure::new(match path {
        Some(path) => format!("can't use the journal {}: {cause}", path.display()),
        None => format!("can't write a journal: {cause}"),
    })
}
