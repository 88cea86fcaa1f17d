//! Deliberate faults (mutants) of the log that these tests must detect. Runs with the feature
//! `mutants`.

use mutants::{Mutant, assert_noticed, is_noticed};

use super::{crashes, damage, erasing, failures, reclaiming, stale};

#[test]
fn each_of_these_tests_fails_with_its_mutant() {
    let cases: &[(Mutant, fn())] = &[
        (
            Mutant("DamagedBatchSkipped"),
            damage::a_flipped_bit_anywhere_is_refused_or_without_effect,
        ),
        (
            Mutant("ChecksumSkipped"),
            damage::a_flipped_bit_anywhere_is_refused_or_without_effect,
        ),
        (
            Mutant("FailedSyncIgnored"),
            failures::known_bug_16_a_failed_write_or_sync_is_never_followed_by_business_as_usual,
        ),
        (
            Mutant("SegmentNamedBeforeSync"),
            crashes::a_power_cut_while_starting_leaves_either_end,
        ),
        (
            Mutant("ForeignRecordsSalvaged"),
            stale::a_batch_with_records_of_another_write_is_not_salvaged,
        ),
        (
            Mutant("ErasedSegmentReused"),
            erasing::no_file_keeps_a_purged_entry_whatever_is_written_between_the_steps,
        ),
        (
            Mutant("LogChangedBeforeCheck"),
            stale::a_damaged_newest_header_hides_no_missing_file,
        ),
    ];
    for &(mutant, test) in cases {
        assert!(is_noticed(mutant, test), "{mutant}");
    }
}

#[test]
fn random_logs_on_full_disks_show_each_of_these_mutants() {
    let test =
        reclaiming::a_log_on_a_full_disk_shrinks_once_it_gets_the_little_room_that_it_asks_for;
    assert_noticed(Mutant("IdleGroupPinsLog"), test, "it stays large");
    assert_noticed(Mutant("ReclaimIgnoresRoom"), test, "the log has failed");
}

#[test]
fn random_lost_writes_show_each_of_these_mutants() {
    for name in [
        "NoRoomForMark",
        "TornSegmentContinued",
        "SuccessorNotNoted",
        "CutSegmentTakenForTorn",
    ] {
        assert_noticed(Mutant(name), || stale::run(100), "silently wrong");
    }
}
