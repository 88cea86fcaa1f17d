//! The lock that keeps a second process out of a directory.

use std::fs::{File, TryLockError};
use std::path::Path;

/// Holds the file `lock` of a directory until it is dropped, or until the process ends.
#[derive(Debug)]
pub struct DirectoryLock(File);

impl DirectoryLock {
    /// Creates the file if necessary, and locks it without waiting.
    pub fn take(dir: &Path) -> Result<Self, TryLockError> {
        let file = File::options()
            .create(true)
            .append(true)
            .open(dir.join("lock"))
            .map_err(TryLockError::Error)?;
        file.try_lock()?;
        Ok(Self(file))
    }
}

impl Drop for DirectoryLock {
    /// Closing the file is not enough. A child process has a copy of each descriptor until it
    /// executes its program, and a copy keeps the lock.
    fn drop(&mut self) {
        let _ = self.0.unlock();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lock_ends_although_a_child_has_its_descriptor() {
        let dir = tempfile::tempdir().unwrap();
        let lock = DirectoryLock::take(dir.path()).unwrap();
        let _of_the_child = lock.0.try_clone().unwrap();
        let second = DirectoryLock::take(dir.path());
        assert!(matches!(second, Err(TryLockError::WouldBlock)));
        drop(lock);
        DirectoryLock::take(dir.path()).unwrap();
    }
}
