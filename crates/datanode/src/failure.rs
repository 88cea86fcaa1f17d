//! Failures that stop a node, and how its parts learn of them.

use std::fmt;

use locks::watch;
use storage::Fault;
use storage::state::StoreError;

/// Why a node can't continue.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Failure {
    /// Determines how the node can recover.
    pub kind: FailureKind,
    /// One line for the operator.
    pub reason: String,
}

/// How a node can recover from a failure.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FailureKind {
    /// The log or the state store returned an error. As far as is known the data on disk is intact,
    /// so the node can restart from it.
    Storage,
    /// A disk makes no progress. Threads that wait for it can't be joined, so only a new process
    /// can start the node.
    Hung,
    /// Anything else, such as a panic.
    Broken,
}

impl Failure {
    pub fn storage(reason: impl Into<String>) -> Self {
        Self::new(FailureKind::Storage, reason)
    }

    pub fn hung(reason: impl Into<String>) -> Self {
        Self::new(FailureKind::Hung, reason)
    }

    pub fn broken(reason: impl Into<String>) -> Self {
        Self::new(FailureKind::Broken, reason)
    }

    fn new(kind: FailureKind, reason: impl Into<String>) -> Self {
        let reason = reason.into();
        Self { kind, reason }
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.reason)
    }
}

/// The failure of one node, if any. Clones share it.
#[derive(Debug, Clone)]
pub struct Failed {
    told: watch::Sender<Option<Failure>>,
    patient: bool,
}

impl Default for Failed {
    fn default() -> Self {
        Self::new(true)
    }
}

impl Failed {
    /// Creates the state of a node that has not failed. `patient`: treat input/output errors while
    /// reading as temporary.
    pub fn new(patient: bool) -> Self {
        let told = watch::Sender::new(None);
        Self { told, patient }
    }

    /// Reports an error of the state store. Unless it means damaged data, the store is out of
    /// service for all replicas.
    pub fn note(&self, error: &StoreError) {
        if error.fault() != Fault::Damage {
            self.tell(Failure::storage(error.to_string()));
        }
    }

    /// Reports that a replica can't read its data. Returns true if the node must restart because of
    /// it. Returns false if only this replica stops, because its data is damaged or stayed
    /// unreadable over several restarts.
    pub fn unreadable(&self, fault: Fault, reason: impl fmt::Display) -> bool {
        let may_pass = self.may_pass(fault);
        if may_pass {
            self.tell(Failure::storage(reason.to_string()));
        }
        may_pass
    }

    /// Whether a restart of the node may solve a replica's read error.
    pub(crate) fn may_pass(&self, fault: Fault) -> bool {
        match fault {
            Fault::Shortage => true,
            Fault::Refused => self.patient,
            Fault::Damage => false,
        }
    }

    /// Reports that the node can't continue. The first failure is kept, because later ones follow
    /// from it. Only a hanging disk replaces an earlier failure, because then no thread can be
    /// joined.
    pub fn tell(&self, failure: Failure) {
        if failure.kind == FailureKind::Storage && mutant!(FailedStoreStays) {
            return;
        }
        self.told.send_if_modified(|told| {
            let hangs = |failure: &Failure| failure.kind == FailureKind::Hung;
            let counts = match told {
                None => true,
                Some(first) => hangs(&failure) && !hangs(first),
            };
            if counts {
                *told = Some(failure);
            }
            counts
        });
    }

    pub fn get(&self) -> Option<Failure> {
        self.told.borrow().clone()
    }

    pub async fn wait(&self) -> Failure {
        let mut told = self.told.subscribe();
        // `self` holds the sender, so `wait_for` can't fail.
        let failure = told.wait_for(Option::is_some).await;
        let failure = failure.ok().and_then(|failure| failure.clone());
        match failure {
            Some(failure) => failure,
            None => std::future::pending().await,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn the_first_failure_counts_unless_a_disk_hangs() {
        let failed = Failed::default();
        assert_eq!(failed.get(), None);
        failed.tell(Failure::storage("first"));
        failed.tell(Failure::broken("second"));
        assert_eq!(failed.wait().await, Failure::storage("first"));
        failed.tell(Failure::hung("third"));
        failed.tell(Failure::hung("fourth"));
        assert_eq!(failed.wait().await, Failure::hung("third"));
    }

    #[test]
    fn what_stays_unreadable_stops_the_replica_and_not_the_node() {
        for (patient, fault, ends_node) in [
            (true, Fault::Shortage, true),
            (false, Fault::Shortage, true),
            (true, Fault::Refused, true),
            (false, Fault::Refused, false),
            (true, Fault::Damage, false),
        ] {
            let failed = Failed::new(patient);
            assert_eq!(failed.unreadable(fault, "a block"), ends_node, "{fault:?}");
            assert_eq!(failed.get().is_some(), ends_node);
        }
    }
}
