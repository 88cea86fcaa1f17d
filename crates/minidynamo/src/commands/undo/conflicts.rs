//! The file with the lines that were not undone.
//!
//! It is created with its first line, for its owner only. It never replaces a file, which could be
//! the input.

use std::fs::File;
use std::io::{self, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

use crate::failure::Failure;

/// A table's name may be longer than a file's.
const MAX_NAME_CHARACTERS: usize = 200;

#[derive(Debug)]
pub(super) struct Conflicts {
    /// `None` if the lines are dropped.
    path: Option<PathBuf>,
    file: Option<File>,
}

impl Conflicts {
    /// Fails if the file could not be created. A dry run writes only a `given` file.
    pub(super) fn prepare(
        table: &str,
        given: Option<&Path>,
        is_dry: bool,
    ) -> Result<Self, Failure> {
        let path = match given {
            Some(path) if path.symlink_metadata().is_ok() => {
                return Err(Failure::usage(format!(
                    "{} exists: give --conflicts a new file",
                    path.display()
                )));
            }
            Some(path) => path.to_owned(),
            None if is_dry => {
                return Ok(Self {
                    path: None,
                    file: None,
                });
            }
            None => {
                // The table may be given by its ARN.
                let name = table.rsplit('/').next().unwrap_or(table);
                format!("{name:.MAX_NAME_CHARACTERS$}-conflicts.jsonl").into()
            }
        };
        let folder = Path::new(".").join(path.parent().unwrap_or(&path));
        tempfile::tempfile_in(folder).map_err(|error| unwritable(&path, &error))?;
        Ok(Self {
            path: Some(path),
            file: None,
        })
    }

    pub(super) fn add(&mut self, line: &str) -> Result<(), Failure> {
        let Some(path) = &mut self.path else {
            return Ok(());
        };
        let file = match &mut self.file {
            Some(file) => file,
            None => self.file.insert(create(path)?),
        };
        let written = file.write_all(format!("{line}\n").as_bytes());
        written.map_err(|error| unwritable(path, &error))
    }

    /// Returns the file's path if it has lines.
    pub(super) fn finish(self) -> Result<Option<String>, Failure> {
        let Some((path, file)) = self.path.zip(self.file) else {
            return Ok(None);
        };
        file.sync_all().map_err(|error| unwritable(&path, &error))?;
        Ok(Some(path.display().to_string()))
    }
}

/// Adds a number to a path that is taken.
fn create(path: &mut PathBuf) -> Result<File, Failure> {
    let stem = path.file_stem().unwrap_or_default().display().to_string();
    let mut number = 1_u64;
    loop {
        match File::options()
            .write(true)
            .create_new(true)
            .mode(0o600)
            .open(&*path)
        {
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => number += 1,
            created => return created.map_err(|error| unwritable(path, &error)),
        }
        path.set_file_name(format!("{stem}-{number}.jsonl"));
    }
}

fn unwritable(path: &Path, error: &io::Error) -> Failure {
    Failure::new(format!(
        "can't write {}: {error}; choose another file with --conflicts",
        path.display()
    ))
}
