//! Deliberate faults in the product's code. Each is a realistic mistake, and some have happened in
//! other systems.
//!
//! They show that the simulation can find bugs. The product can be built with its *mutants*: small
//! deliberate faults, which are all inactive by default. A test activates one of them. If the
//! simulation does not find it within a bounded number of seeds, the simulation has a gap.
//!
//! ```text
//! raft/src/replica/replication.rs
//!     let own = if mutant!(LeaderCountsUnsynced) { last } else { self.log.persisted };
//!                          └── is_active(Mutant("LeaderCountsUnsynced")), or `false` in every product build
//! ```
//!
//! | where | what |
//! |---|---|
//! | the crate `catalogue` | each mutant's mistake, the necessary faults, and what must catch it |
//! | `site.rs` | the macro `mutant!`; each crate that uses it includes the file by its path |
//! | the feature `mutants` of those crates | enables the mutants; without it, the macro is `false` and no code is generated |
//! | [`activate`], [`with`] | activate one mutant for this thread |
//!
//! # One thread, one mutant
//!
//! The active mutant is stored per thread. A simulation runs completely on one thread, so all its
//! nodes, routers and clients have the fault, as after a rollout of a faulty version. Simulations
//! on different threads don't affect each other. Code on other threads (the runtime of a real node,
//! a thread pool) sees no active mutant.
//!
//! # Caveats
//!
//! * No product binary may have this feature. `minidynamo` does not define it, and a test checks
//!   that a build of the binary does not contain this crate.
//! * Only one mutant can be active at a time, because two could hide each other.

use std::cell::Cell;
use std::fmt;

/// A mutant, by the name at its sites. It is text, so that a new one does not change this crate, on
/// which most others depend.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Mutant(pub &'static str);

thread_local! {
    static ACTIVE: Cell<Option<Mutant>> = const { Cell::new(None) };
}

/// Activates this mutant for the calling thread, and deactivates any other. `None` deactivates all.
pub fn activate(mutant: Option<Mutant>) {
    ACTIVE.set(mutant);
}

/// The active mutant of the calling thread.
#[must_use]
pub fn active() -> Option<Mutant> {
    ACTIVE.get()
}

/// Whether this mutant is active for the calling thread. `mutant!` calls this at every site.
#[must_use]
pub fn is_active(mutant: Mutant) -> bool {
    ACTIVE.get() == Some(mutant)
}

/// Calls `run` with this mutant active on the calling thread. Afterwards the previous mutant is
/// active again, even after a panic.
pub fn with<T>(mutant: Mutant, run: impl FnOnce() -> T) -> T {
    struct Restore(Option<Mutant>);
    impl Drop for Restore {
        fn drop(&mut self) {
            ACTIVE.set(self.0);
        }
    }
    let _restore = Restore(ACTIVE.replace(Some(mutant)));
    run()
}

/// For tests of crates with mutants: calls a test with this mutant active, and returns whether the
/// test failed. Without the mutant, the test must pass.
pub fn is_noticed(mutant: Mutant, test: fn()) -> bool {
    std::panic::catch_unwind(|| with(mutant, test)).is_err()
}

/// For tests with real clocks, which also fail on a machine that is too busy: asserts that the test
/// fails with this mutant, and that its message contains `expected`.
pub fn assert_noticed(mutant: Mutant, test: fn(), expected: &str) {
    let panic = std::panic::catch_unwind(|| with(mutant, test)).err();
    let message = panic.as_ref().and_then(|it| {
        let formatted = it.downcast_ref::<String>().map(String::as_str);
        formatted.or_else(|| it.downcast_ref::<&str>().copied())
    });
    assert!(
        message.is_some_and(|it| it.contains(expected)),
        "{mutant} should fail with {expected:?}, not with {message:?}"
    );
}

impl fmt::Display for Mutant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_at_a_time_and_for_one_thread_only() {
        activate(Some(Mutant("VoteBeforeSync")));
        assert!(is_active(Mutant("VoteBeforeSync")) && !is_active(Mutant("VoteTwice")));
        let elsewhere = std::thread::spawn(active).join().unwrap();
        assert_eq!(elsewhere, None);
        assert_eq!(active(), Some(Mutant("VoteBeforeSync")));
        activate(None);
        assert_eq!(active(), None);
    }

    #[test]
    fn what_was_on_before_is_on_again_even_after_a_panic() {
        let inner = || with(Mutant("VoteTwice"), || panic!("for the test"));
        let outer = with(Mutant("VoteBeforeSync"), || {
            assert!(std::panic::catch_unwind(inner).is_err());
            active()
        });
        assert_eq!((outer, active()), (Some(Mutant("VoteBeforeSync")), None));
    }
}
