//! The deliberate faults (mutants) that these tests detect. Runs with the feature `mutants`.

use mutants::{Mutant, is_noticed};

use super::{
    NOW, Replica, archives, attributes, commands, dump, entry, features, once, put, reads, request,
    splits, tokens, transactions,
};

#[test]
fn an_entry_is_one_batch_of_the_store() {
    let mut replica = Replica::new();
    replica.one(put("a", "1", request(NOW, 1)));
    replica.store.crash_keeping(1);
    replica.restart();
}

#[test]
fn the_grouping_of_entries_does_not_show() {
    let write = |index| put("a", "1", request(NOW, index));
    let log: Vec<_> = (1..=2)
        .map(|index| entry(index, NOW, vec![write(index)]))
        .collect();
    let (mut together, mut apart) = (Replica::new(), Replica::new());
    together.machine.apply(&log).unwrap();
    for entry in log.chunks(1) {
        apart.machine.apply(entry).unwrap();
    }
    assert_eq!(dump(&together.store), dump(&apart.store));
}

#[test]
#[allow(clippy::too_many_lines)] // A list of cases.
fn each_of_these_tests_fails_with_its_mutant() {
    let cases: &[(Mutant, fn())] = &[
        (
            Mutant("AppliedIndexApart"),
            an_entry_is_one_batch_of_the_store,
        ),
        (
            Mutant("ApplyDependsOnBatching"),
            the_grouping_of_entries_does_not_show,
        ),
        (
            Mutant("BackfillOutlivesSplit"),
            splits::only_the_upper_child_leaves_the_source_of_its_parent,
        ),
        (
            Mutant("RecordsOutliveSnapshot"),
            super::features::cursors_continue_from_a_snapshot,
        ),
        (
            Mutant("CodesOutliveSnapshot"),
            super::searches::a_snapshot_ends_the_codes,
        ),
        (
            Mutant("SearchTrustsFailedBounds"),
            super::searches::a_search_finds_the_nearest_although_the_bounds_of_a_group_fail,
        ),
        (
            Mutant("StaleCode"),
            super::searches::searches_agree_with_a_search_by_hand_with_any_room,
        ),
        (
            Mutant("BulkMissesOwnWrites"),
            archives::a_load_counts_an_item_once_wherever_its_earlier_write_is,
        ),
        (
            Mutant("BackwardIgnored"),
            attributes::a_query_returns_a_range_of_one_partition_in_both_directions,
        ),
        (
            Mutant("BudgetPerBatch"),
            attributes::an_entry_has_a_budget_that_does_not_depend_on_the_grouping_of_entries,
        ),
        (
            Mutant("CheckWithoutTimestamp"),
            attributes::a_committed_check_leaves_the_transactions_timestamp,
        ),
        (
            Mutant("OldEntryKeepsResponses"),
            attributes::an_entry_of_the_old_format_drops_responses_after_30_seconds,
        ),
        (
            Mutant("OldEntryHasNewRules"),
            tokens::a_token_shows_the_outcome_of_a_repeat_that_is_older_than_the_window,
        ),
        (
            Mutant("ResetAgesChanges"),
            features::a_reset_by_a_leader_that_is_behind_costs_no_records,
        ),
        (
            Mutant("OldEntryHasNewRules"),
            features::only_an_entry_of_the_new_format_corrects_future_dates,
        ),
        (
            Mutant("ResponseNotStored"),
            attributes::a_repeated_update_counts_once_and_returns_what_the_first_one_did,
        ),
        (
            Mutant("ResponsesNotInSnapshot"),
            attributes::a_follower_that_took_a_snapshot_gives_the_same_responses,
        ),
        (
            Mutant("TokenForgotten"),
            tokens::a_transaction_with_a_used_token_has_no_effect,
        ),
        (
            Mutant("TokensNotInSnapshot"),
            tokens::a_follower_that_took_a_snapshot_knows_the_tokens,
        ),
        (
            Mutant("AbsentWithoutLsn"),
            transactions::an_absent_key_that_was_there_between_two_rounds_has_another_lsn,
        ),
        (
            Mutant("CancelLeavesPlaceholder"),
            transactions::a_cancelled_transaction_leaves_no_trace,
        ),
        (
            Mutant("DecideWithoutWindow"),
            transactions::a_prepare_that_comes_after_its_cancellation_is_refused,
        ),
        (
            Mutant("IntentOverwritten"),
            transactions::nobody_writes_under_a_prepared_transaction,
        ),
        (
            Mutant("IntentOverwritten"),
            commands::a_key_with_an_intent_is_neither_written_nor_deleted,
        ),
        (
            Mutant("IntentsNotInSnapshot"),
            transactions::a_follower_that_took_a_snapshot_carries_out_the_decision,
        ),
        (
            Mutant("LatePrepareAccepted"),
            transactions::a_prepare_that_comes_after_its_commit_is_refused,
        ),
        (
            Mutant("OwnPrepareAConflict"),
            transactions::a_prepare_that_comes_again_is_no_conflict_with_itself,
        ),
        (
            Mutant("PrepareInPart"),
            transactions::an_objection_to_one_item_keeps_all_of_them_free,
        ),
        (
            Mutant("TimestampFallsOnDelete"),
            commands::a_keys_timestamp_never_falls_even_over_a_deletion_and_a_clock_that_goes_back,
        ),
        (
            Mutant("DeleteLeavesPlaceholder"),
            commands::the_example_in_the_documentation_holds,
        ),
        (
            Mutant("OldGenerationQueried"),
            reads::a_reader_that_only_misses_does_not_take_a_removed_generation_for_an_empty_shard,
        ),
        (
            Mutant("OldGenerationRead"),
            reads::after_a_reload_nothing_of_the_old_generation_is_read,
        ),
        (
            Mutant("RetryAppliedTwice"),
            once::a_delayed_first_attempt_cannot_land_after_a_later_write,
        ),
        (
            Mutant("RetryAppliedTwice"),
            transactions::a_transaction_in_one_shard_ends_once,
        ),
        (
            Mutant("LateDecisionForgotten"),
            transactions::a_decision_that_comes_late_is_not_denied_by_a_slower_clock,
        ),
        (
            Mutant("WindowFullOfFuture"),
            once::writes_from_the_future_keep_nobody_else_from_writing,
        ),
        (
            Mutant("FloorStaysInFuture"),
            once::a_shard_takes_writes_again_after_all_clocks_were_wrong,
        ),
        (
            Mutant("ClosedTimeForgotten"),
            archives::a_late_prepare_cannot_tear_the_backup_of_two_tables,
        ),
        (
            Mutant("RemovedArchiveReturns"),
            archives::an_archive_that_lacks_changes_is_broken,
        ),
        (
            Mutant("SealIgnored"),
            commands::a_sealed_shard_takes_no_write_but_still_says_what_it_applied,
        ),
        (
            Mutant("SnapshotForgetsRequests"),
            once::a_follower_that_took_a_snapshot_remembers_what_the_sender_remembered,
        ),
        (
            Mutant("SummaryOutlivesDelete"),
            commands::what_was_deleted_is_absent_to_the_next_put,
        ),
        (
            Mutant("VersionsRestart"),
            commands::a_version_is_never_used_again_for_a_key,
        ),
    ];
    for &(mutant, test) in cases {
        assert!(is_noticed(mutant, test), "{mutant}");
    }
}

#[test]
fn each_test_of_splits_fails_with_its_mutants() {
    let cases: &[(Mutant, fn())] = &[
        (
            Mutant("CopyKeepsOldKeys"),
            splits::the_keys_of_an_earlier_copy_do_not_enter_the_children,
        ),
        (
            Mutant("WriteNotRepeated"),
            splits::children_that_are_copied_under_writes_equal_those_that_are_built_later,
        ),
        (
            Mutant("NotedKeyOverwritten"),
            splits::children_that_are_copied_under_writes_equal_those_that_are_built_later,
        ),
        (
            Mutant("RetiredParentTrims"),
            splits::children_that_are_copied_under_writes_equal_those_that_are_built_later,
        ),
        (
            Mutant("LocalTotalsCopied"),
            splits::children_that_are_copied_under_writes_equal_those_that_are_built_later,
        ),
        (
            Mutant("SplitWhilePrepared"),
            splits::a_shard_splits_only_when_it_is_quiet_and_then_is_frozen,
        ),
        (
            Mutant("RetiredParentWrites"),
            splits::a_shard_splits_only_when_it_is_quiet_and_then_is_frozen,
        ),
        (
            Mutant("SnapshotSkipsChildren"),
            splits::a_shard_splits_only_when_it_is_quiet_and_then_is_frozen,
        ),
        (
            Mutant("ChildWithoutWindow"),
            splits::both_children_know_the_parents_requests_and_tokens,
        ),
        (
            Mutant("BadVectorAccepted"),
            features::a_shard_refuses_a_bad_vector_also_after_it_has_loaded_its_state,
        ),
        (
            Mutant("ChildWithoutTokens"),
            splits::both_children_know_the_parents_requests_and_tokens,
        ),
        (
            Mutant("StreamParentStaysOpen"),
            splits::the_parents_stream_ends_where_those_of_the_children_begin,
        ),
        (
            Mutant("OffsetForgotten"),
            splits::each_child_expects_what_the_cursors_of_its_source_count,
        ),
        (
            Mutant("CursorSumsCopied"),
            splits::each_child_expects_what_the_cursors_of_its_source_count,
        ),
        (
            Mutant("ParentChangesAsOwn"),
            splits::each_child_expects_what_the_cursors_of_its_source_count,
        ),
    ];
    for &(mutant, test) in cases {
        assert!(is_noticed(mutant, test), "{mutant}");
    }
}
