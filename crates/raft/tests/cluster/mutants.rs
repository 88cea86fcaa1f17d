//! Deliberate faults (mutants) in this crate. The invariants must detect each of them.
//!
//! `cargo test -p raft --features mutants mutants`

use std::panic::{AssertUnwindSafe, catch_unwind};

use mutants::Mutant;

use super::runs::{run, run_changing};
use super::{Fault, degraded, reads};

/// The maximum number of seeds until a mutant must be detected. Groups of 3 and 5 alternate.
const SEEDS: u64 = 300;
const STEPS: usize = 15_000;

/// Why a run fails. It may also panic, because the model's assumptions are violated.
fn reason(run: impl Fn() -> Option<String>) -> Option<String> {
    match catch_unwind(AssertUnwindSafe(run)) {
        Ok(reason) => reason,
        Err(panic) => {
            let text = panic.downcast_ref::<String>().cloned();
            let text = text.or_else(|| panic.downcast_ref::<&str>().map(|s| (*s).to_owned()));
            Some(text.unwrap_or_default())
        }
    }
}

fn is_caught(mutant: Mutant, run: impl Fn(u64) -> Option<String>) {
    let caught = mutants::with(mutant, || {
        (0..SEEDS).find_map(|seed| Some((seed, reason(|| run(seed))?)))
    });
    let (seed, reason) = caught.unwrap_or_else(|| panic!("{mutant} was not noticed"));
    let shown = reason.lines().next().unwrap_or_default();
    println!("{mutant}: seed {seed}: {shown:.200}");
}

/// Rare faults are found sooner from here on.
const LATER: u64 = 800;

fn same_members_later(seed: u64) -> Option<String> {
    same_members(seed + LATER)
}

fn same_members(seed: u64) -> Option<String> {
    run(3 + 2 * (seed % 2), seed, STEPS, Fault::None).err()
}

fn other_members(seed: u64) -> Option<String> {
    run_changing(seed, STEPS).err()
}

fn stale_read(seed: u64) -> Option<String> {
    let reason = reads::run(seed).err();
    reason.filter(|reason| reason.contains("Linearizable reads"))
}

fn standstill(seed: u64) -> Option<String> {
    let reason = degraded::run(seed).err();
    reason.filter(|reason| reason.contains("no progress"))
}

macro_rules! caught {
    ($run:ident: $($test:ident: $mutant:ident,)*) => {$(
        #[test]
        fn $test() {
            is_caught(Mutant(stringify!($mutant)), $run);
        }
    )*};
}

caught! { same_members:
    a_vote_before_its_sync: VoteBeforeSync,
    a_term_that_is_not_persisted: TermNotPersisted,
    an_append_of_a_past_term: StaleTermAppend,
    a_vote_for_an_older_log: VoteForOlderLog,
    two_votes_in_a_term: VoteTwice,
    a_term_that_is_forgotten_at_the_start: TermForgottenAtStart,
    a_commit_without_a_majority: CommitWithoutMajority,
    a_leader_that_counts_what_is_not_synced: LeaderCountsUnsynced,
    an_acknowledgement_before_the_sync: AppendAckBeforeSync,
    a_previous_term_that_is_not_checked: PreviousTermUnchecked,
    a_conflict_that_is_kept: ConflictKept,
    a_commit_index_beyond_the_match: CommitBeyondMatch,
    a_lost_append_that_is_not_resent: LostAppendNotResent,
    a_snapshot_that_keeps_the_log: SnapshotKeepsLog,
    a_read_without_a_round: ReadWithoutRound,
    a_read_before_the_own_term: ReadBeforeOwnTerm,
    an_echo_of_any_round: ReadEchoOfAnyRound,
}

caught! { stale_read:
    a_voucher_of_any_term: VoucherOfAnyTerm,
    a_voucher_before_the_own_term: VoucherBeforeOwnTerm,
    a_voucher_of_a_learner: LearnerVouches,
    a_voucher_without_a_quorum: AnyVoterVouches,
    an_old_echo_in_a_voucher_s_quorum: OldEchoVouches,
    an_expired_promise_in_a_voucher_s_quorum: ExpiredPromiseVouches,
    a_vouched_read_at_the_handed_index: VouchedAtHanded,
}

caught! { standstill:
    a_leader_that_waits_for_an_unfit_follower_to_apply: UnfitFollowerMustApply,
    a_damaged_follower_that_gets_no_entries: DamagedFollowerStarves,
}

caught! { same_members_later:
    a_commit_of_an_earlier_term: CommitOfEarlierTerm,
}

caught! { other_members:
    a_majority_of_the_new_voters_alone: NewVotersAlone,
    a_joint_configuration_that_is_left_before_it_is_applied: JointLeftUncommitted,
    a_configuration_in_force_only_when_applied: ConfigurationWhenApplied,
    a_configuration_that_survives_its_entry: CutKeepsConfiguration,
    a_learner_that_counts: LearnerCounts,
    a_learner_that_never_votes: LearnerNeverVotes,
    a_leader_that_is_not_heard_because_it_is_unknown: NonMemberUnheard,
    a_removal_that_is_not_committed: RemovedByUncommitted,
}
