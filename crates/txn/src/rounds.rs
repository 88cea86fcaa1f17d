//! Checks whether the rounds of a `TransactGet` have returned one consistent state.
//!
//! Each round reads every key once. The next round starts after all answers of the previous one. If
//! two consecutive rounds return the same LSNs and no locks, no key changed between its two reads.
//! All these intervals contain the moment between the rounds, so the values are those of that
//! moment. No transaction was half applied then: it would still hold a lock on a key where it is
//! not applied, or have changed an LSN.
//!
//! | round | a | b | then |
//! |---|---|---|---|
//! | 1 | lsn 4 | lsn 9 | again |
//! | 2 | lsn 5 | lsn 9 | `a` has changed: this round is the first of the next pair |
//! | 3 | lsn 5 | lsn 9, locked | a transaction may already be applied elsewhere: start over after a pause |
//! | 4 | lsn 5 | lsn 10 | again |
//! | 5 | lsn 5 | lsn 10 | consistent |
//!
//! One shard reads all its keys from one state. So if it has all keys, a round without locks is
//! enough.

use std::time::Duration;

use model::Backoff;

/// The maximum number of rounds of one `TransactGet`.
const MAX_ROUNDS: u32 = 24;

/// The state of a key in a round.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Seen {
    /// The LSN of the item. For an absent key, the LSN of the last change that may have removed it.
    pub lsn: u64,
    /// Whether a transaction is prepared on the key.
    pub locked: bool,
}

/// The result of a round.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verdict {
    /// The values of this round are a consistent state.
    Consistent,
    /// Another round is needed after this pause.
    Again(Duration),
    /// Too many rounds saw a change or a lock.
    Conflict,
}

/// The rounds of one `TransactGet` so far.
#[derive(Debug, Clone)]
pub struct Rounds {
    /// The LSNs of the last round, if it can be the first of a pair.
    first: Option<Vec<u64>>,
    is_one_shard: bool,
    made: u32,
    /// The number of rounds that saw a lock or a change.
    failed: u32,
    /// The pauses after such rounds.
    backoff: Backoff,
}

impl Rounds {
    /// Creates the state before the first round. The keys are in so many `shards`, and `backoff`
    /// gives the pauses after failed rounds.
    pub fn new(shards: usize, backoff: Backoff) -> Self {
        Self {
            first: None,
            is_one_shard: shards == 1,
            made: 0,
            failed: 0,
            backoff,
        }
    }

    /// Evaluates a complete round. The keys must always be in the same order.
    pub fn round(&mut self, seen: &[Seen]) -> Verdict {
        self.made += 1;
        let locked = seen.iter().any(|seen| seen.locked) && !mutant!(SecondRoundAcceptsLocks);
        let lsns: Vec<u64> = seen.iter().map(|seen| seen.lsn).collect();
        let same = self.first.as_ref() == Some(&lsns) || mutant!(SecondRoundSkipped);
        if (same || self.is_one_shard) && !locked
            || self.is_one_shard && mutant!(OneRoundDespiteLock)
        {
            return Verdict::Consistent;
        }
        let second = self.first.is_some();
        self.first = (!locked).then_some(lsns);
        if self.made >= MAX_ROUNDS {
            return Verdict::Conflict;
        }
        if !locked && !second {
            return Verdict::Again(Duration::ZERO);
        }
        self.failed += 1;
        Verdict::Again(self.backoff.after(self.failed - 1))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PAUSE: Backoff = Backoff::new(Duration::from_millis(1), Duration::from_millis(50));

    fn rounds() -> Rounds {
        Rounds::new(2, PAUSE)
    }

    fn free(lsns: &[u64]) -> Vec<Seen> {
        let seen = |&lsn| Seen { lsn, locked: false };
        lsns.iter().map(seen).collect()
    }

    fn locked(lsns: &[u64]) -> Vec<Seen> {
        let seen = |&lsn| Seen { lsn, locked: true };
        lsns.iter().map(seen).collect()
    }

    const AT_ONCE: Verdict = Verdict::Again(Duration::ZERO);

    fn after(millis: u64) -> Verdict {
        Verdict::Again(Duration::from_millis(millis))
    }

    fn one_round_is_never_enough() {
        assert_eq!(rounds().round(&free(&[4])), AT_ONCE);
    }

    fn a_lock_in_the_second_round_is_not_accepted() {
        let mut rounds = rounds();
        assert_eq!(rounds.round(&free(&[4, 9])), AT_ONCE);
        assert_eq!(rounds.round(&locked(&[4, 9])), after(1));
        assert_eq!(rounds.round(&free(&[4, 9])), AT_ONCE);
        assert_eq!(rounds.round(&free(&[4, 9])), Verdict::Consistent);
    }

    #[test]
    fn the_table_of_the_module_holds() {
        one_round_is_never_enough();
        a_lock_in_the_second_round_is_not_accepted();
        let mut rounds = rounds();
        assert_eq!(rounds.round(&free(&[4, 9])), AT_ONCE);
        assert_eq!(rounds.round(&free(&[5, 9])), after(1));
        let half = [free(&[5]), locked(&[9])].concat();
        assert_eq!(rounds.round(&half), after(2));
        assert_eq!(rounds.round(&free(&[5, 10])), AT_ONCE);
        assert_eq!(rounds.round(&free(&[5, 10])), Verdict::Consistent);
    }

    #[test]
    fn a_second_round_without_locks_is_the_first_of_the_next_try() {
        let mut rounds = rounds();
        assert_eq!(rounds.round(&free(&[1])), AT_ONCE);
        assert_eq!(rounds.round(&free(&[2])), after(1));
        assert_eq!(rounds.round(&free(&[2])), Verdict::Consistent);
    }

    #[test]
    fn in_one_shard_the_first_round_without_a_lock_counts() {
        let mut rounds = Rounds::new(1, PAUSE);
        assert_eq!(rounds.round(&locked(&[4, 9])), after(1));
        assert_eq!(rounds.round(&free(&[5, 9])), Verdict::Consistent);
    }

    #[test]
    fn a_reader_gives_up_after_a_bound_with_growing_pauses() {
        let mut rounds = rounds();
        let mut pauses = Vec::new();
        let end = loop {
            match rounds.round(&locked(&[1])) {
                Verdict::Again(pause) => pauses.push(pause.as_millis()),
                end => break end,
            }
        };
        assert_eq!(end, Verdict::Conflict);
        assert_eq!(pauses.len(), 23);
        assert_eq!(pauses[..8], [1, 2, 4, 8, 16, 32, 50, 50]);
    }

    #[cfg(feature = "mutants")]
    #[test]
    fn the_mutants_are_noticed() {
        use mutants::{Mutant, is_noticed};
        assert!(is_noticed(
            Mutant("SecondRoundSkipped"),
            one_round_is_never_enough
        ));
        let test = a_lock_in_the_second_round_is_not_accepted;
        assert!(is_noticed(Mutant("SecondRoundAcceptsLocks"), test));
        let test = in_one_shard_the_first_round_without_a_lock_counts;
        assert!(is_noticed(Mutant("OneRoundDespiteLock"), test));
    }
}
