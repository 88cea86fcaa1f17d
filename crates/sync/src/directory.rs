//! The directory from which a run continues.
//!
//! | file | content |
//! |---|---|
//! | `lock` | nothing. A run holds a lock on it |
//! | `id` | the format's number, and the id that the target's tag names |
//! | `table-N/state` | how far the target has come |
//! | `table-N/positions` | how far the stream was read, and where the records end |
//! | `table-N/records-*` | the records that wait |
//! | `table-N/doubts-*` | the keys to copy again |
//!
//! Folders have numbers, because some file systems ignore the case of a table's name. No function
//! here is `async`, so a dropped task leaves no write under way.

mod frame;
mod journal;
#[cfg(test)]
mod tests;

use std::fs::{self, DirBuilder, File, OpenOptions, TryLockError};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use environment::Offload;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::Error;

pub(crate) use journal::{Journal, Record};

const FORMAT: u32 = 1;
const ID: &str = "id";
const LOCK: &str = "lock";
const TABLE: &str = "table-";
/// The first file of a table's folder.
pub(crate) const STATE: &str = "state";
/// A killed process keeps its lock for a moment.
const LOCK_ATTEMPTS: u32 = 20;
const LOCK_PAUSE: Duration = Duration::from_millis(50);

/// The part of the header that every format has.
#[derive(Deserialize)]
struct Format {
    format: u32,
}

#[derive(Serialize, Deserialize)]
struct Header {
    format: u32,
    id: String,
    has_adopted_all: bool,
}

/// A directory. Only the holder of its lock may change it.
pub(crate) struct Directory {
    root: Folder,
    header: Header,
    /// The numbers of the tables' folders, in order.
    numbers: Vec<u64>,
}

impl Directory {
    /// Opens the directory, or creates it. A new one is bound to no source and no target.
    pub(crate) async fn open(path: &Path, offload: Offload) -> Result<Self, Error> {
        let names = offload.in_place(|| create(path).and_then(|()| list(path)));
        let names = names.map_err(|error| explain(path, &error))?;
        let is_foreign = |name: &String| ![LOCK, "id.new", "lost+found"].contains(&name.as_str());
        if !names.iter().any(|name| name == ID) && names.iter().any(is_foreign) {
            if names.iter().any(|name| name == LOCK) && !numbered(&names, TABLE).is_empty() {
                return Err(damaged(&path.join(ID)));
            }
            return Err(Error::Unfit(format!(
                "{} has other files, and no state of a sync; give --state an empty directory",
                path.display()
            )));
        }
        let root = Folder::root(path, offload)?;
        root.lock().await?;
        if !root.list()?.iter().any(|name| name == ID) {
            let header = Header {
                format: FORMAT,
                id: format!("{:032x}", rand::random::<u128>()),
                has_adopted_all: false,
            };
            root.save(ID, &header)?;
        }
        Self::read(root)
    }

    /// Opens an existing directory without its lock, so a run may be using it.
    pub(crate) fn inspect(path: &Path, offload: Offload) -> Result<Self, Error> {
        match offload.in_place(|| path.join(ID).try_exists()) {
            Ok(true) => Self::read(Folder::root(path, offload)?),
            Ok(false) => Err(Error::Unfit(format!(
                "{} has no state of a sync: check --state",
                path.display()
            ))),
            Err(error) => Err(explain(path, &error)),
        }
    }

    /// Returns whether it has got the lock.
    pub(crate) fn try_lock(&self) -> Result<bool, Error> {
        self.root.try_lock()
    }

    fn read(root: Folder) -> Result<Self, Error> {
        let Format { format } = root.load(ID)?;
        if format != FORMAT {
            return Err(Error::Unfit(format!(
                "{} has format {format}, and this version reads format {FORMAT}; use a newer version",
                root.path.display()
            )));
        }
        Ok(Self {
            header: root.load(ID)?,
            numbers: numbered(&root.list()?, TABLE),
            root,
        })
    }

    pub(crate) fn id(&self) -> &str {
        &self.header.id
    }

    /// Whether a run with `--all --adopt` has taken all its tables.
    pub(crate) fn has_adopted_all(&self) -> bool {
        self.header.has_adopted_all
    }

    pub(crate) fn note_adopted_all(&mut self) -> Result<(), Error> {
        self.header.has_adopted_all = true;
        self.root.save(ID, &self.header)
    }

    /// The folders of the tables, without those that a kill left before their first file.
    pub(crate) fn tables(&self) -> Result<Vec<Folder>, Error> {
        let mut folders = Vec::new();
        for &number in &self.numbers {
            let folder = self.folder(number);
            if folder.list()?.iter().any(|name| name != "state.new") {
                folders.push(folder);
            }
        }
        Ok(folders)
    }

    pub(crate) fn add_table(&mut self) -> Result<Folder, Error> {
        let number = self.numbers.last().map_or(1, |last| last.saturating_add(1));
        let folder = self.folder(number);
        folder.access("", create)?;
        self.numbers.push(number);
        Ok(folder)
    }

    fn folder(&self, number: u64) -> Folder {
        Folder {
            path: self.root.path.join(format!("{TABLE}{number}")),
            offload: self.root.offload,
            lock: Arc::clone(&self.root.lock),
        }
    }
}

/// A folder of the directory. It keeps the whole directory locked.
#[derive(Clone)]
pub(crate) struct Folder {
    path: PathBuf,
    offload: Offload,
    lock: Arc<File>,
}

impl Folder {
    fn root(path: &Path, offload: Offload) -> Result<Self, Error> {
        let lock = private().open(path.join(LOCK));
        Ok(Self {
            path: path.to_owned(),
            offload,
            lock: Arc::new(lock.map_err(|error| explain(path, &error))?),
        })
    }

    fn try_lock(&self) -> Result<bool, Error> {
        match self.lock.try_lock() {
            Ok(()) => Ok(true),
            Err(TryLockError::WouldBlock) => Ok(false),
            Err(TryLockError::Error(error)) => Err(explain(&self.path, &error)),
        }
    }

    async fn lock(&self) -> Result<(), Error> {
        for _ in 0..LOCK_ATTEMPTS {
            if self.try_lock()? {
                return Ok(());
            }
            tokio::time::sleep(LOCK_PAUSE).await;
        }
        Err(Error::Failed(format!(
            "{} is in use by another sync; stop that one, or give --state another directory",
            self.path.display()
        )))
    }

    /// Reads a file that must exist.
    pub(crate) fn load<T: DeserializeOwned>(&self, name: &str) -> Result<T, Error> {
        self.access(name, |path| Ok(frame::read(&mut File::open(path)?)?.0))
    }

    /// Replaces a file, atomically and durably.
    pub(crate) fn save(&self, name: &str, value: &impl Serialize) -> Result<(), Error> {
        self.access(name, |path| {
            let new = path.with_extension("new");
            let mut file = private().truncate(true).open(&new)?;
            file.write_all(&frame::encode(value)?)?;
            file.sync_data()?;
            fs::rename(new, path)?;
            sync_folder(&self.path)
        })
    }

    /// Removes a table's folder. It is renamed first, so that a kill leaves no half table.
    pub(crate) fn remove(&self) -> Result<(), Error> {
        self.access("", |_| {
            let removed = self.path.with_file_name("removed");
            if removed.exists() {
                fs::remove_dir_all(&removed)?;
            }
            fs::rename(&self.path, &removed)?;
            self.path.parent().map_or(Ok(()), sync_folder)?;
            fs::remove_dir_all(removed)
        })
    }

    fn list(&self) -> Result<Vec<String>, Error> {
        self.access("", list)
    }

    /// Runs blocking work on a file, or on the folder if the name is empty.
    fn access<T>(&self, name: &str, work: impl FnOnce(&Path) -> io::Result<T>) -> Result<T, Error> {
        let path = self.path.join(name);
        let result = self.offload.in_place(|| work(&path));
        result.map_err(|error| match error.kind() {
            ErrorKind::InvalidData | ErrorKind::UnexpectedEof | ErrorKind::NotFound => {
                damaged(&path)
            }
            _ => explain(&path, &error),
        })
    }
}

/// Records contain items, so only the owner may read the files.
fn private() -> OpenOptions {
    let mut options = OpenOptions::new();
    options.write(true).create(true).truncate(false).mode(0o600);
    options
}

/// Creates a folder and its missing parents, durably.
fn create(path: &Path) -> io::Result<()> {
    let path = std::path::absolute(path)?;
    let missing = path.ancestors().take_while(|path| !path.exists()).count();
    if missing > 0 {
        DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(&path)?;
    }
    path.ancestors()
        .skip(1)
        .take(missing)
        .try_for_each(sync_folder)
}

fn sync_folder(path: &Path) -> io::Result<()> {
    File::open(path)?.sync_all()
}

fn list(path: &Path) -> io::Result<Vec<String>> {
    fs::read_dir(path)?
        .map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned()))
        .collect()
}

/// The numbers that follow the prefix in these names, in order.
fn numbered(names: &[String], prefix: &str) -> Vec<u64> {
    let number = |name: &String| name.strip_prefix(prefix)?.parse().ok();
    let mut numbers: Vec<u64> = names.iter().filter_map(number).collect();
    numbers.sort_unstable();
    numbers
}

fn damaged(path: &Path) -> Error {
    Error::Failed(format!(
        "{} is damaged or missing; if the source is still the primary, run with --adopt and a new \
         directory for --state",
        path.display()
    ))
}

fn explain(path: &Path, error: &io::Error) -> Error {
    let path = path.display();
    Error::Failed(match error.kind() {
        ErrorKind::StorageFull | ErrorKind::QuotaExceeded | ErrorKind::FileTooLarge => format!(
            "the disk of {path} is full; free some space or move the directory, and run again to \
             continue"
        ),
        _ => format!("can't use {path}: {error}; --state needs a directory that you can write"),
    })
}
