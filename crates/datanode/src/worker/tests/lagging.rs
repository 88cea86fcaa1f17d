//! Scenario tests for members that have missed more than a group's part of the log.

use std::sync::{Arc, mpsc};

use model::{NodeId, ShardId};
use raft::{Index, Term};

use super::ELECTION;
use super::harness::{BACKLOG_BYTES, Harness, SHARD, put};
use crate::wire::replica_id;
use crate::worker::{Input, PurgePoint};

const MIB: usize = 1 << 20;

/// Returns the leader, and a follower that is cut off.
fn with_absence(budget_mib: u64) -> (Harness, NodeId, NodeId) {
    let mut harness = Harness::new(3);
    harness.end_trace();
    harness.set_catch_up_bytes(budget_mib << 20);
    harness.persist_stores(true);
    let leader = harness.elect();
    let [away, _] = harness.others(leader);
    harness.cut(away);
    (harness, leader, away)
}

/// Writes so many MiB to so many different items, and lets the nodes purge.
fn write(harness: &mut Harness, leader: NodeId, mib: usize, items: usize) {
    let value = "v".repeat(MIB / 8);
    for number in 0..8 * mib {
        harness.settle_write(leader, &(number % items).to_string(), &value);
    }
    harness.ticks(ELECTION);
}

fn assert_got_only(harness: &mut Harness, away: NodeId, missed_mib: usize) {
    harness.ticks(ELECTION);
    assert_eq!(harness.snapshots_asked(), 0, "it needs a snapshot");
    assert!(harness.status(away).items >= 8 * missed_mib as u64);
    let bytes = harness.received_bytes(away);
    assert!(bytes < (missed_mib + 1) * MIB, "{bytes}");
}

fn report_installed(harness: &mut Harness, leader: NodeId, to: NodeId, index: u64) {
    let (shard, to, installed) = (SHARD, replica_id(to), Some(Index(index)));
    harness.input(
        leader,
        Input::SnapshotSent {
            shard,
            to,
            installed,
        },
    );
    harness.settle();
}

#[test]
fn any_leader_sends_only_what_was_missed_and_all_then_purge_it() {
    let (mut harness, old, away) = with_absence(64);
    write(&mut harness, old, 12, usize::MAX);
    harness.input(old, Input::HandOver);
    harness.ticks(10 * ELECTION);
    let new = harness.leader_but(old).unwrap();
    harness.heal();
    assert_got_only(&mut harness, away, 12);
    harness.ticks(ELECTION);
    for node in [old, new, away] {
        assert!(harness.status(node).first_index > 80, "{node}");
    }
}

#[test]
fn an_old_leader_with_entries_of_its_own_gets_the_others_once() {
    let (mut harness, old, _) = with_absence(64);
    harness.heal();
    harness.cut(old);
    for _ in 0..40 {
        harness.ask(old, put("lost", "1"));
        harness.settle();
    }
    harness.ticks(ELECTION);
    let second = harness.leader_but(old).unwrap();
    write(&mut harness, second, 12, usize::MAX);
    harness.input(second, Input::HandOver);
    harness.ticks(ELECTION);
    harness.heal();
    assert_got_only(&mut harness, old, 12);
}

#[test]
fn a_slow_follower_gets_each_entry_once_and_is_never_full() {
    for hold in [Harness::hold_applier, Harness::hold_log] {
        let (mut harness, leader, away) = with_absence(64);
        write(&mut harness, leader, 12, usize::MAX);
        harness.heal();
        for _ in 0..6 {
            hold(&mut harness, away, true);
            harness.ticks(15);
            assert!(harness.backlog(away) < BACKLOG_BYTES, "it is full");
            hold(&mut harness, away, false);
            harness.settle();
        }
        assert_got_only(&mut harness, away, 12);
    }
}

#[test]
fn no_log_is_kept_beyond_the_budget_or_the_size_of_the_shard_and_none_after_that() {
    for (budget_mib, items) in [(8, usize::MAX), (64, 40)] {
        let (mut harness, leader, away) = with_absence(budget_mib);
        for mib in [12, 3] {
            write(&mut harness, leader, mib, items);
            for node in harness.others(away) {
                let status = harness.status(node);
                assert!(status.first_index + 8 > status.last_index, "the log stays");
            }
        }
    }
}

#[test]
fn a_member_that_is_given_up_takes_no_other_with_it() {
    let mut harness = Harness::new(5);
    harness.end_trace();
    harness.set_catch_up_bytes(6 << 20);
    harness.persist_stores(true);
    let leader = harness.elect();
    let away = harness.others(leader);
    for node in away {
        harness.cut(node);
        write(&mut harness, leader, 4, usize::MAX);
    }
    let first = harness.status(leader).first_index;
    assert_eq!(
        away.map(|it| first <= harness.status(it).last_index + 1),
        [false, true]
    );
}

#[test]
fn an_idle_group_purges_its_log_when_new_groups_shrink_its_part() {
    let (mut harness, leader, follower) = with_absence(0);
    harness.heal();
    harness.settle_write(leader, "a", &"v".repeat(MIB / 4));
    write(&mut harness, leader, 1, 1);
    assert_eq!(harness.status(follower).first_index, 1);
    for number in 0..512 {
        let (shard, detail) = (ShardId::new(2, number), String::new());
        harness.input(follower, Input::AddStopped { shard, detail });
    }
    harness.ticks(ELECTION);
    assert!(harness.status(follower).first_index > 8, "the log stays");
}

/// Returns the index of the snapshot that the absent follower then needs.
fn begin_snapshot(harness: &mut Harness, leader: NodeId) -> u64 {
    write(harness, leader, 6, 1);
    harness.heal();
    harness.ticks(ELECTION);
    assert_eq!(harness.snapshots_asked(), 1);
    harness.status(leader).applied_index
}

#[test]
fn the_log_after_a_snapshot_stays_until_its_member_falls_silent() {
    let (mut harness, leader, away) = with_absence(64);
    let index = begin_snapshot(&mut harness, leader);
    write(&mut harness, leader, 12, 1);
    harness.cut(away);
    report_installed(&mut harness, leader, away, index);
    write(&mut harness, leader, 1, 1);
    assert!(
        harness.status(leader).first_index <= index + 1,
        "it is purged"
    );
    harness.ticks(2 * ELECTION);
    assert!(harness.status(leader).first_index > index + 1);
}

#[test]
fn an_outrun_voter_waits_longer_each_time_unless_the_majority_needs_it() {
    let (mut harness, leader, away) = with_absence(0);
    begin_snapshot(&mut harness, leader);
    let wait = |harness: &mut Harness| {
        let asked = harness.snapshots_asked();
        report_installed(harness, leader, away, 1);
        let ticks = (1..1000).find(|_| {
            harness.ask(leader, put("a", "1"));
            harness.ticks(1);
            harness.snapshots_asked() > asked
        });
        ticks.unwrap()
    };
    assert_eq!(harness.outrun(leader), "");
    let waits = [(); 4].map(|()| wait(&mut harness));
    assert_eq!(waits.map(|it| it / 20)[1..], [2, 4, 8]);
    assert!(harness.outrun(leader).contains("--catch-up-space"));
    let [_, third] = harness.others(leader);
    harness.cut(third);
    assert!(wait(&mut harness) < 20);
}

/// Has a node purge all that it has applied. Returns whether a member needs that, and whether the
/// log is empty then.
fn purge_for_erasure(harness: &mut Harness, node: NodeId) -> [bool; 2] {
    let status = harness.status(node);
    let point = PurgePoint {
        index: Index(status.applied_index),
        term: Term(status.term),
    };
    let (answer, needed) = mpsc::channel();
    let purge = Input::Purge {
        points: Arc::new([(SHARD, point)].into()),
        answer: Box::new(move |it| answer.send(it).unwrap()),
    };
    harness.input(node, purge);
    harness.settle();
    let is_empty = harness.status(node).first_index > status.applied_index;
    [needed.recv().unwrap() == [SHARD], is_empty]
}

#[test]
fn an_erasure_purges_a_short_log_but_nothing_that_a_member_or_a_restart_needs() {
    let (mut harness, leader, away) = with_absence(64);
    let [_, follower] = harness.others(leader);
    harness.settle_write(leader, "a", "1");
    harness.ticks(5 * ELECTION);
    for node in [leader, follower] {
        let found = purge_for_erasure(&mut harness, node);
        assert_eq!(found, [true, false], "the member loses its entries");
    }
    harness.heal();
    harness.ticks(5 * ELECTION);
    for node in [leader, follower, away] {
        assert_eq!(purge_for_erasure(&mut harness, node), [false, true]);
    }
    harness.persist_stores(false);
    harness.settle_write(leader, "b", "2");
    harness.ticks(5 * ELECTION);
    assert_eq!(purge_for_erasure(&mut harness, leader), [false, false]);
    assert_eq!(harness.snapshots_asked(), 0);
}

#[cfg(feature = "mutants")]
#[test]
fn the_mutants_are_noticed() {
    use mutants::{Mutant, assert_noticed};

    let test = an_erasure_purges_a_short_log_but_nothing_that_a_member_or_a_restart_needs;
    assert_noticed(Mutant("ErasureIgnoresMember"), test, "loses its entries");
    let test = any_leader_sends_only_what_was_missed_and_all_then_purge_it;
    assert_noticed(Mutant("OnlyLeaderKeepsLog"), test, "it needs a snapshot");
    let test = a_slow_follower_gets_each_entry_once_and_is_never_full;
    assert_noticed(Mutant("FetchesUnlimited"), test, "it is full");
    let test = no_log_is_kept_beyond_the_budget_or_the_size_of_the_shard_and_none_after_that;
    assert_noticed(Mutant("LogBudgetIgnored"), test, "the log stays");
    let test = an_idle_group_purges_its_log_when_new_groups_shrink_its_part;
    assert_noticed(Mutant("IdleGroupKeepsOldPart"), test, "the log stays");
    let test = the_log_after_a_snapshot_stays_until_its_member_falls_silent;
    assert_noticed(Mutant("PinEndsWithTransfer"), test, "it is purged");
}
