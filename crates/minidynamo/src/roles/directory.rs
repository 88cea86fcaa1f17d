//! The data directory of `dev` and `local`.
//!
//! Each `dev` locks its directory, so that a second one can't use it at the same time.
//!
//! Without `--data-dir` it is a temporary directory, which `dev` removes at its end. A killed
//! process can't do that. So each `dev` removes all temporary directories that are not locked.

use std::fs::{self, File, Permissions, TryLockError};
use std::io::ErrorKind;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::time::Instant;

use datanode::{RealStorage, Storage as _};
use tempfile::{NamedTempFile, TempDir};

use super::ports::{ENDING, POLL};
use crate::failure::Failure;

/// Prefix of the names of temporary directories.
const PREFIX: &str = "minidynamo-dev-data-";
/// The name of the embedded coordination store.
pub(super) const COORDINATION: &str = "coordination";

pub(super) enum Directory {
    /// Chosen by the user. It is kept.
    Given {
        path: PathBuf,
        /// `None` on a file system without locks.
        _lock: Option<File>,
    },
    /// Removed at the end.
    Temporary {
        directory: TempDir,
        /// `None` on a file system without locks.
        _lock: Option<File>,
    },
}

impl Directory {
    /// Creates the directory if it is missing. `flag` is the one that has named it.
    pub(super) fn given(path: PathBuf, flag: &str) -> Result<Self, Failure> {
        let shown = path.display();
        if legacy::has_format_1(&path) {
            return Err(Failure::new(format!(
                "the data directory {shown} has format 1: start with another {flag}, then copy the tables \
                 with `minidynamo migrate {shown}`"
            )));
        }
        if path.join("identity.json").exists() {
            return Err(Failure::usage(format!(
                "{shown} has the data of a single data node: start that with `minidynamo datanode`, or choose \
                 another {flag}"
            )));
        }
        // If only its sync has failed, later steps find out whether that matters.
        if let Err(error) = RealStorage.disk().create_private_dir(&path)
            && !path.is_dir()
        {
            return Err(Failure::new(format!(
                "can't make the data directory {shown}: {error}; choose another {flag}"
            )));
        }
        let held = match lock_after_end(&path) {
            Ok(lock) => Some(lock),
            Err(TryLockError::WouldBlock) => {
                return Err(Failure::new(format!(
                    "another `minidynamo` uses {shown}: end it, or choose another {flag}"
                )));
            }
            Err(TryLockError::Error(_)) => None,
        };
        Ok(Self::Given { path, _lock: held })
    }

    pub(super) fn temporary(parent: &Path) -> Result<Self, Failure> {
        remove_abandoned(parent);
        loop {
            let made = tempfile::Builder::new()
                .prefix(PREFIX)
                .permissions(Permissions::from_mode(0o700))
                .tempdir_in(parent);
            let directory = made.map_err(|error| {
                Failure::new(format!("can't make a temporary directory: {error}"))
            })?;
            let held = match lock(directory.path()) {
                Ok(lock) => Some(lock),
                Err(TryLockError::WouldBlock) => continue,
                Err(TryLockError::Error(_)) => None,
            };
            // Before the lock was taken, another `dev` may have removed the directory as abandoned.
            if directory.path().exists() {
                return Ok(Self::Temporary {
                    directory,
                    _lock: held,
                });
            }
        }
    }

    pub(super) fn path(&self) -> &Path {
        match self {
            Self::Given { path, .. } => path,
            Self::Temporary { directory, .. } => directory.path(),
        }
    }

    pub(super) fn remove_if_temporary(self) {
        if let Self::Temporary { directory, .. } = self
            && let Err(error) = directory.close()
        {
            tracing::warn!(%error, "the temporary directory could not be removed");
        }
    }

    /// The number of data nodes from earlier runs that this run does not start.
    pub(super) fn left_out(&self, nodes: u32) -> usize {
        let numbers = nodes + 1..=99;
        let left = numbers.filter(|number| node(self.path(), *number).is_dir());
        left.count()
    }
}

/// The data directory of a data node. The first node has number 1.
pub(super) fn node(directory: &Path, number: u32) -> PathBuf {
    directory.join(format!("node-{number}"))
}

/// Refuses to start a single data node in the directory of a `dev`: it would start empty, next to
/// the existing data.
pub(super) fn check_single_node(directory: &Path) -> Result<(), Failure> {
    if !node(directory, 1).is_dir() {
        return Ok(());
    }
    Err(Failure::usage(format!(
        "{} has the data of a whole cluster: start that with `minidynamo dev`, or choose another --data-dir",
        directory.display()
    )))
}

/// Says why a directory can't hold any database, if so. Call it after an error, to explain that.
pub(super) fn unfit(directory: &Path, flag: &str) -> Option<Failure> {
    let shown = directory.display();
    let lacks = |ability: &str, error: &dyn std::fmt::Display| {
        Some(Failure::new(format!(
            "the file system of {shown} can't {ability} ({error}): set {flag} to a local disk or to a \
             container's named volume, or use `minidynamo local -inMemory`"
        )))
    };
    let file = match NamedTempFile::new_in(directory) {
        Ok(file) => file,
        Err(error) if error.kind() == ErrorKind::PermissionDenied => {
            let user = rustix::process::geteuid().as_raw();
            return Some(Failure::new(format!(
                "user {user} may not write to {shown}: give that user the directory, choose another \
                 {flag}, or use `minidynamo local -inMemory`"
            )));
        }
        // A full or failing disk is no reason to choose another directory.
        Err(_) => return None,
    };
    if let Err(error) = file.as_file().try_lock() {
        return lacks("lock a file", &std::io::Error::from(error));
    }
    let error = RealStorage.disk().sync_dir(directory).err()?;
    match error.kind() {
        ErrorKind::InvalidInput | ErrorKind::Unsupported => lacks("sync a directory", &error),
        _ => None,
    }
}

/// Removes the temporary directories of processes that no longer exist.
fn remove_abandoned(parent: &Path) {
    let entries = fs::read_dir(parent).into_iter().flatten().flatten();
    let ours = entries.filter(|entry| entry.file_name().to_string_lossy().starts_with(PREFIX));
    for path in ours.map(|entry| entry.path()) {
        if let Ok(_lock) = lock(&path)
            && let Err(error) = fs::remove_dir_all(&path)
        {
            let path = path.display();
            tracing::warn!(%error, "{path}, left by an earlier process, can't be removed");
        }
    }
}

/// Locks a directory until the file is closed, which happens at the latest when the process ends.
fn lock(directory: &Path) -> Result<File, TryLockError> {
    let file = File::open(directory).map_err(TryLockError::Error)?;
    file.try_lock()?;
    Ok(file)
}

/// Like [`lock`], but first waits for a process that is ending.
fn lock_after_end(directory: &Path) -> Result<File, TryLockError> {
    let begun = Instant::now();
    loop {
        match lock(directory) {
            Err(TryLockError::WouldBlock) if begun.elapsed() < ENDING => std::thread::sleep(POLL),
            result => return result,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_temporary_directory_is_removed_and_a_given_one_stays() {
        let outer = tempfile::tempdir().unwrap();
        let given = Directory::given(outer.path().join("data"), "--data-dir").unwrap();
        let kept = given.path().to_owned();
        given.remove_if_temporary();
        assert!(kept.is_dir());
        let temporary = Directory::temporary(outer.path()).unwrap();
        let gone = temporary.path().to_owned();
        assert!(gone.is_dir());
        temporary.remove_if_temporary();
        assert!(!gone.exists());
    }

    #[test]
    fn others_cannot_enter_a_new_directory() {
        let outer = tempfile::tempdir().unwrap();
        let mode = |it: &Directory| it.path().metadata().unwrap().permissions().mode();
        let given = Directory::given(outer.path().join("data"), "--data-dir").unwrap();
        assert_eq!(mode(&given) & 0o007, 0);
        assert_eq!(
            mode(&Directory::temporary(outer.path()).unwrap()) & 0o077,
            0
        );
    }

    #[test]
    fn a_sound_directory_is_not_blamed_and_stays_empty() {
        let outer = tempfile::tempdir().unwrap();
        assert!(unfit(outer.path(), "-dbPath").is_none());
        assert_eq!(fs::read_dir(outer.path()).unwrap().count(), 0);
    }

    #[test]
    fn what_a_killed_process_left_is_removed_and_what_is_in_use_stays() {
        let outer = tempfile::tempdir().unwrap();
        let abandoned = outer.path().join(format!("{PREFIX}killed"));
        let other = outer.path().join("other");
        fs::create_dir_all(node(&abandoned, 1)).unwrap();
        fs::create_dir(&other).unwrap();
        let first = Directory::temporary(outer.path()).unwrap();
        assert!(!abandoned.exists() && other.exists());
        let second = Directory::temporary(outer.path()).unwrap();
        assert!(first.path().is_dir() && second.path().is_dir());
    }

    #[test]
    fn the_data_of_a_cluster_and_of_a_single_node_are_not_mistaken_for_each_other() {
        let outer = tempfile::tempdir().unwrap();
        let [cluster, single] = ["cluster", "single"].map(|name| outer.path().join(name));
        fs::create_dir_all(node(&cluster, 1)).unwrap();
        fs::create_dir(&single).unwrap();
        fs::write(single.join("identity.json"), "{}").unwrap();
        assert!(Directory::given(cluster.clone(), "--data-dir").is_ok());
        assert_eq!(
            Directory::given(single.clone(), "--data-dir")
                .err()
                .unwrap()
                .exit,
            2
        );
        assert!(check_single_node(&single).is_ok());
        assert_eq!(check_single_node(&cluster).unwrap_err().exit, 2);
    }

    #[test]
    fn a_directory_has_one_user_at_a_time() {
        let outer = tempfile::tempdir().unwrap();
        let open = || Directory::given(outer.path().to_owned(), "--data-dir");
        let first = open().unwrap();
        let refused = open().err().unwrap();
        assert!(refused.message.contains("end it, or choose another"));
        drop(first);
        assert!(open().is_ok());
    }

    #[test]
    fn nodes_of_earlier_runs_are_counted() {
        let outer = tempfile::tempdir().unwrap();
        for number in 1..=5 {
            fs::create_dir(node(outer.path(), number)).unwrap();
        }
        let directory = Directory::given(outer.path().to_owned(), "--data-dir").unwrap();
        assert_eq!(directory.left_out(3), 2);
        assert_eq!(directory.left_out(5), 0);
    }
}
