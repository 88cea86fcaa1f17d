//! Makes a directory behave like a bucket, where a folder exists only through its files.
//!
//! These functions block.

use std::fs::{self, DirEntry, File};
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::time::Duration;

use object_store::local::LocalFileSystem;

/// The writer of an unfinished file that is this old has died.
const ABANDONED: Duration = Duration::from_hours(1);

#[derive(Clone)]
pub(crate) struct Directory {
    pub(crate) root: PathBuf,
    /// Otherwise a missing root is an error: its disk may not be mounted.
    pub(crate) is_made_on_demand: bool,
}

impl Directory {
    /// Every request does this, because a disk can go and come. `None`: nothing was written yet.
    pub(crate) fn open(&self, for_writing: bool) -> io::Result<Option<LocalFileSystem>> {
        match fs::metadata(&self.root) {
            Ok(found) if found.is_dir() => {}
            Ok(_) => return Err(io::Error::other("it is not a directory")),
            Err(error) if error.kind() != ErrorKind::NotFound => return Err(error),
            Err(_) if !self.is_made_on_demand => {
                return Err(io::Error::other(
                    "the directory does not exist: create it, or mount its disk",
                ));
            }
            Err(_) if for_writing => self.create()?,
            Err(_) => return Ok(None),
        }
        let files = LocalFileSystem::new_with_prefix(&self.root)?;
        Ok(Some(files.with_fsync(true)))
    }

    fn create(&self) -> io::Result<()> {
        fs::create_dir_all(&self.root)?;
        File::open(self.root.join(".."))?.sync_all()
    }

    /// The folders in a folder that have a file at any depth.
    pub(crate) fn folders(&self, folder: &str) -> io::Result<Vec<String>> {
        self.open(false)?;
        let mut names = Vec::new();
        for entry in entries(&self.root.join(folder))? {
            let entry = entry?;
            // One that can't be read, like `lost+found`, fails only those who look into it.
            if entry.path().is_dir() && has_file(&entry.path()).unwrap_or(true) {
                names.extend(entry.file_name().into_string());
            }
        }
        Ok(names)
    }

    /// Removes a folder and those above it, as far as they have no files.
    pub(crate) fn prune(&self, folder: &str) {
        let folders = Path::new(folder).ancestors();
        for folder in folders.take_while(|it| !it.as_os_str().is_empty()) {
            if remove_if_empty(&self.root.join(folder)).is_err() {
                return;
            }
        }
    }
}

/// A missing folder has no entries.
fn entries(folder: &Path) -> io::Result<impl Iterator<Item = io::Result<DirEntry>> + use<>> {
    let found = match fs::read_dir(folder) {
        Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => {
            None
        }
        found => Some(found?),
    };
    Ok(found.into_iter().flatten())
}

fn has_file(folder: &Path) -> io::Result<bool> {
    for entry in entries(folder)? {
        let entry = entry?;
        let is_found = if entry.file_type()?.is_dir() {
            has_file(&entry.path())?
        } else {
            !is_unfinished(&entry)
        };
        if is_found {
            return Ok(true);
        }
    }
    Ok(false)
}

/// `object_store` writes `NAME#NUMBER`, and renames it. Its lists skip such files.
fn is_unfinished(entry: &DirEntry) -> bool {
    let name = entry.file_name();
    let parts = name.to_str().and_then(|name| name.split_once('#'));
    parts
        .is_some_and(|(_, number)| !number.is_empty() && number.bytes().all(|b| b.is_ascii_digit()))
}

fn remove_if_empty(folder: &Path) -> io::Result<()> {
    for entry in entries(folder)? {
        let entry = entry?;
        let age = entry.metadata()?.modified()?.elapsed().unwrap_or_default();
        if !is_unfinished(&entry) || age < ABANDONED {
            break;
        }
        fs::remove_file(entry.path())?;
    }
    fs::remove_dir(folder)
}
