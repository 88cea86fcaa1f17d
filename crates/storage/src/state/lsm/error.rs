//! Converts fjall's errors, and remembers the first one that is final.

use std::path::Path;
use std::sync::OnceLock;

use crate::state::StoreError;

/// Converts an error that occurred while opening a store.
pub(super) fn opening(dir: &Path, error: fjall::Error) -> StoreError {
    match error {
        fjall::Error::Locked => StoreError::Locked(dir.to_owned()),
        other => map(&format!("opening {}", dir.display()), other),
    }
}

/// Converts an error of an open store.
pub(super) fn map(doing: &str, error: fjall::Error) -> StoreError {
    match error {
        fjall::Error::Io(error) | fjall::Error::Storage(fjall::LsmError::Io(error)) => {
            StoreError::io(doing, error)
        }
        fjall::Error::Poisoned | fjall::Error::KeyspaceDeleted => StoreError::Failed(format!(
            "{doing}: an earlier write in the background failed"
        )),
        fjall::Error::InvalidVersion(Some(version)) => StoreError::Damaged(format!(
            "{doing}: fjall's format {version:?} is not known to this version"
        )),
        other => StoreError::Damaged(format!("{doing}: {other}")),
    }
}

/// The first failure of a write or a persist. It is final.
#[derive(Default)]
pub(super) struct Failure(OnceLock<String>);

impl Failure {
    pub(super) fn check(&self) -> Result<(), StoreError> {
        match self.0.get() {
            Some(why) => Err(StoreError::Failed(why.clone())),
            None => Ok(()),
        }
    }

    pub(super) fn note(&self, error: StoreError) -> StoreError {
        let _ = self.0.set(error.to_string());
        error
    }
}
