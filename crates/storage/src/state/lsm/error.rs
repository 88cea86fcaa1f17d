//! Converts the tree's errors, and remembers the first one that is final.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::OnceLock;

use crate::state::StoreError;

pub(super) fn map(doing: &str, error: lsm_tree::Error) -> StoreError {
    match error {
        lsm_tree::Error::Io(error) => StoreError::io(doing, error),
        other => StoreError::Damaged(format!("{doing}: {other}")),
    }
}

/// The tree checks some of the data that it reads with assertions, so a panic counts as damage.
pub(super) fn guard<T>(
    doing: &str,
    work: impl FnOnce() -> lsm_tree::Result<T>,
) -> Result<T, StoreError> {
    let result = catch_unwind(AssertUnwindSafe(work));
    let result = result.unwrap_or(Err(lsm_tree::Error::Unrecoverable));
    result.map_err(|error| map(doing, error))
}

/// The first failure of a write, a persist or the work in the background. It is final.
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
