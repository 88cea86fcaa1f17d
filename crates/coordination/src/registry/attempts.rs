//! The retry loop of all writes. After a failure or a lost answer: sync, read, try again.

use crate::{Coordination, Error, path};

/// The maximum number of attempts per write. In the worst case each takes the store's request
/// timeout.
const MAX_ATTEMPTS: u32 = 5;

pub(super) struct Attempts {
    made: u32,
    /// The outcome of an earlier attempt is unknown.
    pub(super) unsettled: bool,
}

impl Attempts {
    pub(super) fn new() -> Self {
        Self {
            made: 0,
            unsettled: false,
        }
    }

    /// Called after a failed attempt. Returns when the caller should read the current state, or
    /// with the final error.
    pub(super) async fn look(
        &mut self,
        store: &dyn Coordination,
        error: Error,
    ) -> Result<(), Error> {
        self.made += 1;
        self.unsettled |= error.outcome_unknown();
        let decided_by_reading = error.outcome_unknown()
            || matches!(
                error,
                Error::NoNode { .. }
                    | Error::NodeExists { .. }
                    | Error::BadVersion { .. }
                    | Error::NotEmpty { .. }
            );
        if !decided_by_reading || self.made >= MAX_ATTEMPTS {
            return Err(self.honest(error));
        }
        let synced = store.sync(path::ROOT).await;
        synced.map_err(|error| self.honest(error))
    }

    /// The error to return when giving up. If the outcome of an earlier attempt is unknown, the
    /// total outcome is unknown, even if a later attempt was rejected or not sent.
    pub(super) fn honest(&self, error: Error) -> Error {
        if self.unsettled {
            return Error::ConnectionLoss;
        }
        error
    }

    /// The same for an error of a read between two attempts.
    pub(super) fn honest_read(&self, error: super::Error) -> super::Error {
        match error {
            super::Error::Store(error) => self.honest(error).into(),
            other => other,
        }
    }
}
