//! Lists the deliberate faults that these tests detect. Runs with the feature `mutants`.

use mutants::{Mutant, is_noticed};
use raft::Index;

use super::*;

#[test]
fn what_was_applied_after_the_store_was_made_durable_stays() {
    let mut harness = Harness::new(3);
    let leader = harness.elect();
    let value = "v".repeat(100 * 1024);
    for i in 0..40 {
        harness.settle_write(leader, &format!("k{i}"), &value);
    }
    let points = vec![(harness::SHARD, Index(10))];
    harness.input(leader, Input::StoreDurable { points });
    harness.settle();
    let first = harness.status(leader).first_index;
    assert!(1 < first && first <= 11, "{first}");
}

#[test]
#[allow(clippy::too_many_lines)] // A list of cases.
fn each_of_these_tests_fails_with_its_mutant() {
    let cases: &[(Mutant, fn())] = &[
(Mutant("VoucherCoversOtherReads"), shortcuts::a_late_voucher_serves_no_later_read_at_a_deposed_leader),
(Mutant("TermPublishedLate"), shortcuts::a_replica_publishes_a_new_term_before_its_vote_is_durable),
(Mutant("AbsentReplicaVouches"), shortcuts::a_replica_that_would_answer_no_heartbeat_has_no_voucher),
(Mutant("LoggedCountsAsApplied"), shortcuts::a_follower_answers_by_itself_once_it_knows_that_the_index_is_committed),
(Mutant("OldReplicaHasOwnWrites"), shortcuts::a_follower_with_old_data_does_not_answer_for_any_index),
        (
            Mutant("MembersChangeAfterSplit"),
            members::no_member_changes_during_or_after_a_split,
        ),
        (
            Mutant("RetiredParentReleasesCommits"),
            members::a_split_shard_does_not_say_what_is_prepared,
        ),
        (
            Mutant("LevelUnchecked"),
            members::a_leader_uses_only_what_all_members_know,
        ),
        (
            Mutant("VersionRefreshed"),
            members::a_late_change_is_refused_after_a_withdrawal,
        ),
        (
            Mutant("LearnerOutrun"),
            members::writers_wait_for_a_learner_that_the_log_has_outrun_twice,
        ),
        (
            Mutant("AnswersByIndex"),
            a_leader_of_two_terms_does_not_mix_up_what_it_proposed_in_each,
        ),
        (
            Mutant("CompactionBeyondDurable"),
            what_was_applied_after_the_store_was_made_durable_stays,
        ),
        (
            Mutant("ConsistentReadAnywhere"),
            a_paused_leader_serves_nothing_stale_when_it_wakes,
        ),
        (
            Mutant("DeposedLeaderDenies"),
            without_a_majority_writes_and_consistent_reads_are_refused_at_once,
        ),
        (
            Mutant("FloorStaysInFuture"),
            a_shard_takes_writes_again_after_all_clocks_were_wrong,
        ),
        (
            Mutant("LeadershipToCondemned"),
            leadership_stays_away_from_wrong_contents,
        ),
        (
            Mutant("LogNeverCompacted"),
            the_log_is_purged_up_to_what_the_store_has_made_durable_and_no_further,
        ),
        (
            Mutant("ConsistentReadAnywhere"),
            a_reading_transaction_needs_a_leader_that_is_one,
        ),
        (
            Mutant("ReadWithoutRound"),
            a_reading_transaction_needs_a_leader_that_is_one,
        ),
        (
            Mutant("ReadWithoutRound"),
            a_paused_leader_serves_nothing_stale_when_it_wakes,
        ),
        (
            Mutant("FullFollowerAccepts"),
            disks::a_follower_that_does_not_apply_stops_to_acknowledge_at_a_bound_and_catches_up_afterwards,
        ),
        (
            Mutant("FullLeaderAccepts"),
            disks::a_leader_without_room_refuses_writes_and_goes_on_with_what_ends_something,
        ),
        (
            Mutant("UnfitLeaderStays"),
            disks::a_leader_that_can_t_apply_hands_over_and_gets_nothing_back_before_it_has_applied_again,
        ),
        (
            Mutant("HomeBeforeApplied"),
            disks::a_leader_that_can_t_apply_hands_over_and_gets_nothing_back_before_it_has_applied_again,
        ),
        (
            Mutant("FullDiskLeads"),
            space::a_leader_without_room_hands_over_to_a_follower_that_has_some_and_gets_nothing_back_before_it_has,
        ),
        (
            Mutant("SupersededWait"),
            disks::a_write_that_can_t_be_committed_any_more_is_answered_although_nobody_asks_for_anything,
        ),
        (
            Mutant("SnapshotAgainAtOnce"),
            disks::a_snapshot_that_fails_is_sent_again_later_and_later_and_at_once_to_a_follower_that_returns,
        ),
        (
            Mutant("BehindReplicaAnswers"),
            disks::a_replica_that_is_behind_refuses_eventual_reads_until_it_has_caught_up,
        ),
        (
            Mutant("PausedReplicaAnswers"),
            disks::a_process_that_was_paused_answers_no_eventual_read_before_it_has_caught_up,
        ),
        (
            Mutant("SealIgnored"),
            a_sealed_shard_refuses_writes_and_consistent_reads,
        ),
        (
            Mutant("ReturnUnnoticed"),
            quiesced::a_member_that_was_left_out_answers_nothing_old_and_wakes_the_group_when_it_returns,
        ),
        (
            Mutant("QuiesceWithSilentNode"),
            quiesced::a_quiesced_leader_steps_down_soon_after_it_has_lost_its_majority,
        ),
        (
            Mutant("LeaderUnwarned"),
            quiesced::one_broken_link_causes_no_election_in_an_idle_group,
        ),
        (
            Mutant("LeadershipNotRechecked"),
            quiesced::a_quiesced_leader_finds_out_that_it_was_replaced_by_the_member_that_it_left_out,
        ),
    ];
    for &(mutant, test) in cases {
        assert!(is_noticed(mutant, test), "{mutant}");
    }
}
