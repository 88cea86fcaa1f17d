//! A file of lines for the user, such as the conflicts.
//!
//! It is created with its first line, for its owner only. It never replaces a file, which could be
//! the input, but adds a number to its name. At its end, each line gets the number of all lines, so
//! that a command notices a copy that was cut off.

use std::fs::File;
use std::io::{self, BufRead as _, BufReader, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

use tempfile::NamedTempFile;

use super::Options;
use crate::commands::changes::line::with_count;
use crate::failure::Failure;

/// A table's name may be longer than a file's.
const MAX_NAME_CHARACTERS: usize = 200;

#[derive(Debug, Default)]
pub(in crate::commands) struct NewFile {
    /// `None` if the lines are dropped.
    path: Option<PathBuf>,
    /// The flag that names the file.
    flag: &'static str,
    file: Option<File>,
    lines: u64,
}

impl NewFile {
    /// Fails if the user has named a file that exists.
    pub(in crate::commands) fn refuse_existing(
        flag: &str,
        given: Option<&Path>,
    ) -> Result<(), Failure> {
        match given.filter(|it| it.symlink_metadata().is_ok()) {
            Some(path) => Err(Failure::usage(format!(
                "{} exists: give {flag} a new file",
                path.display()
            ))),
            None => Ok(()),
        }
    }

    /// The file of conflicts. A dry run writes only one that is given.
    pub(in crate::commands) fn conflicts(table: &str, options: &Options) -> Result<Self, Failure> {
        if options.dry_run && options.conflicts.is_none() {
            return Ok(Self::default());
        }
        Self::prepare(
            table,
            "conflicts",
            "--conflicts",
            options.conflicts.as_deref(),
        )
    }

    /// The file `TABLE-KIND.jsonl` in the same folder. It drops its lines if this one does.
    pub(super) fn beside(&self, table: &str, kind: &str) -> Self {
        let name = default_name(table, kind);
        Self {
            path: self.path.as_ref().map(|it| it.with_file_name(name)),
            flag: self.flag,
            ..Self::default()
        }
    }

    /// Fails if the file could not be created. Unless it is `given`, its name is `TABLE-KIND.jsonl`.
    pub(in crate::commands) fn prepare(
        table: &str,
        kind: &str,
        flag: &'static str,
        given: Option<&Path>,
    ) -> Result<Self, Failure> {
        Ok(Self {
            path: Some(Self::writable_path(table, kind, flag, given)?),
            flag,
            ..Self::default()
        })
    }

    /// The path that [`prepare`](Self::prepare) chooses.
    pub(in crate::commands) fn writable_path(
        table: &str,
        kind: &str,
        flag: &str,
        given: Option<&Path>,
    ) -> Result<PathBuf, Failure> {
        let default = default_name(table, kind);
        let path = given.unwrap_or(Path::new(&default)).to_owned();
        tempfile::tempfile_in(folder_of(&path)).map_err(|error| unwritable(&path, flag, &error))?;
        Ok(path)
    }

    pub(in crate::commands) fn add(&mut self, line: &str) -> Result<(), Failure> {
        let Some(path) = &mut self.path else {
            return Ok(());
        };
        let file = match &mut self.file {
            Some(file) => file,
            None => self
                .file
                .insert(create(path).map_err(|error| unwritable(path, self.flag, &error))?),
        };
        self.lines += 1;
        let written = file.write_all(format!("{line}\n").as_bytes());
        written.map_err(|error| unwritable(path, self.flag, &error))
    }

    /// Returns the file's path if it has lines.
    pub(in crate::commands) fn finish(self) -> Result<Option<String>, Failure> {
        let Some(path) = self.path.filter(|_| self.lines > 0) else {
            return Ok(None);
        };
        add_count(&path, self.lines).map_err(|error| unwritable(&path, self.flag, &error))?;
        Ok(Some(path.display().to_string()))
    }
}

/// Replaces a file with a durable one whose lines name their number.
fn add_count(path: &Path, lines: u64) -> io::Result<()> {
    let mut counted = NamedTempFile::new_in(folder_of(path))?;
    for line in BufReader::new(File::open(path)?).lines() {
        let line = with_count(&line?, lines).map_err(|it| io::Error::other(it.message))?;
        counted.write_all(format!("{line}\n").as_bytes())?;
    }
    counted.as_file().sync_all()?;
    counted.persist(path)?;
    File::open(folder_of(path))?.sync_all()
}

fn default_name(table: &str, kind: &str) -> String {
    // The table may be given by its ARN.
    let name = table.rsplit('/').next().unwrap_or(table);
    format!("{name:.MAX_NAME_CHARACTERS$}-{kind}.jsonl")
}

pub(in crate::commands) fn folder_of(file: &Path) -> PathBuf {
    Path::new(".").join(file.parent().unwrap_or(file))
}

/// The path, and then the paths with a number that stand in for it.
pub(in crate::commands) fn numbered(path: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    let path = path.to_owned();
    let stem = path.file_stem().unwrap_or_default().display().to_string();
    (1..=u64::MAX).map(move |number| match number {
        1 => path.clone(),
        _ => path.with_file_name(format!("{stem}-{number}.jsonl")),
    })
}

/// Adds a number to a path that is taken.
fn create(path: &mut PathBuf) -> io::Result<File> {
    let mut options = File::options();
    options.write(true).create_new(true).mode(0o600);
    for name in numbered(path) {
        *path = name;
        match options.open(&*path) {
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
            created => return created,
        }
    }
    Err(io::ErrorKind::AlreadyExists.into())
}

pub(in crate::commands) fn unwritable(path: &Path, flag: &str, error: &io::Error) -> Failure {
    Failure::new(format!(
        "can't write {}: {error}; choose another file with {flag}",
        path.display()
    ))
}
