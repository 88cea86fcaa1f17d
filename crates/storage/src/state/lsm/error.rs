//! Remembers the first error that is final, and tells the check of other ones.

use std::io;
use std::sync::OnceLock;
use std::time::Duration;

use locks::{Condvar, Mutex};

use crate::state::StoreError;

/// An error that counts as damage.
pub(super) fn invalid(what: impl Into<Box<dyn std::error::Error + Send + Sync>>) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, what)
}

/// Why a flush, a merge or a change of the list has ended without a result.
#[derive(Debug)]
pub(super) enum Stop {
    /// Space or descriptors are short.
    NoRoom,
    /// The store is over, has more urgent work, or must check a table first.
    Interrupted,
    /// The store can't go on.
    Failed(StoreError),
}

impl Stop {
    /// After a failed write to a file that nothing needs yet.
    pub(super) fn of_write(error: StoreError) -> Self {
        match error.fault() {
            crate::Fault::Shortage => Self::NoRoom,
            _ => Self::Failed(error),
        }
    }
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

/// Wakes a thread. Readers ring it, so it needs no lock that is held during I/O.
#[derive(Default)]
pub(crate) struct Alarm {
    has_rung: Mutex<bool>,
    rings: Condvar,
}

impl Alarm {
    pub(super) fn ring(&self) {
        *self.has_rung.lock() = true;
        self.rings.notify_all();
    }

    /// Returns at once if it has rung since the last reset.
    pub(super) fn wait(&self, longest: Duration) {
        let mut has_rung = self.has_rung.lock();
        pulse::unwatched(|| self.rings.wait_while_for(&mut has_rung, |it| !*it, longest));
    }

    pub(super) fn reset(&self) {
        *self.has_rung.lock() = false;
    }
}
