//! A file of lines for the user, such as the conflicts.
//!
//! It appears only when it is whole, for its owner only. It never replaces a file, which could be the
//! input, but adds a number to its name. Each line has the number of all lines, so that a command
//! notices a copy that was cut off.

use std::fs::File;
use std::io::{self, BufRead as _, BufReader, Seek as _, Write as _};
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
    /// The lines so far. It has no name, so a run that stops early leaves nothing.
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
        let Some(path) = &self.path else {
            return Ok(());
        };
        let failed = |error| unwritable(path, self.flag, &error);
        let file = match self.file.take() {
            Some(file) => file,
            None => tempfile::tempfile_in(folder_of(path)).map_err(failed)?,
        };
        self.lines += 1;
        let text = format!("{line}\n");
        let written = self.file.insert(file).write_all(text.as_bytes());
        written.map_err(failed)
    }

    /// Returns the file's path if it has lines.
    pub(in crate::commands) fn finish(self) -> Result<Option<String>, Failure> {
        let Some((path, file)) = self.path.zip(self.file) else {
            return Ok(None);
        };
        let published = counted(file, self.lines, &path).and_then(|it| publish(it, &path));
        let published = published.map_err(|error| unwritable(&path, self.flag, &error))?;
        Ok(Some(published.display().to_string()))
    }
}

/// A durable copy beside `path`, whose lines name their number.
fn counted(mut file: File, lines: u64, path: &Path) -> io::Result<NamedTempFile> {
    let mut copy = NamedTempFile::with_prefix_in(".incomplete-", folder_of(path))?;
    file.rewind()?;
    for line in BufReader::new(file).lines() {
        let line = with_count(&line?, lines).map_err(|it| io::Error::other(it.message))?;
        copy.write_all(format!("{line}\n").as_bytes())?;
    }
    copy.as_file().sync_all()?;
    Ok(copy)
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

/// Returns the name that the file has got: `path`, with a number if that is taken.
fn publish(mut file: NamedTempFile, path: &Path) -> io::Result<PathBuf> {
    for name in numbered(path) {
        match file.persist_noclobber(&name) {
            Ok(_) => return File::open(folder_of(path))?.sync_all().map(|()| name),
            Err(taken) if taken.error.kind() == io::ErrorKind::AlreadyExists => file = taken.file,
            Err(failed) => return Err(failed.error),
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
