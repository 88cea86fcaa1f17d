//! Scenario tests for nodes that stall, and for the shards that nobody writes.

use api::symptoms::STALLED_LEADER;
use model::NodeId;
use raft::Role;

use super::harness::{Harness, SHARD, get, put};
use crate::tuning::Tuning;
use crate::worker::probation::LONGEST_WAIT_PERIODS;
use crate::worker::{Input, Room};

const SECOND: usize = 20;
const NODES: [NodeId; 3] = [NodeId(1), NodeId(2), NodeId(3)];
const PREFERRED: NodeId = NODES[0];

/// The preferred leader leads all shards, and they have quiesced.
fn rested(shards: u32) -> Harness {
    let mut harness = Harness::with(3, shards, Some(PREFERRED));
    harness.end_trace();
    harness.persist_stores(true);
    harness.elect();
    harness.ticks(20 * SECOND);
    harness.settle_write(PREFERRED, "a", "1");
    harness.ticks(20 * SECOND);
    assert!(harness.is_quiesced(PREFERRED, SHARD));
    assert_eq!(led(&mut harness, PREFERRED), shards as usize);
    harness
}

fn led(harness: &mut Harness, node: NodeId) -> usize {
    let statuses = harness.statuses(node).into_iter();
    statuses.filter(|it| it.role == Some(Role::Leader)).count()
}

/// Stalls these nodes together, through no fault of their shards.
fn stall(harness: &mut Harness, nodes: &[NodeId], seconds: usize) {
    for (is_stalled, ticks) in [(true, seconds * SECOND), (false, SECOND / 2)] {
        for &node in nodes {
            harness.input(node, Input::OtherWorkerStalled(is_stalled));
        }
        harness.ticks(ticks);
    }
}

/// Each node is on probation for five minutes.
fn all_unsteady() -> Harness {
    let mut harness = rested(1);
    stall(&mut harness, &NODES, 40);
    harness.ticks(10 * SECOND);
    assert_eq!(harness.leader(), Some(PREFERRED));
    harness
}

/// For so many seconds, these logs sync at once after a rest, and then not for 900 ms. That is no stall.
fn throttle_logs(harness: &mut Harness, nodes: &[NodeId], seconds: usize) {
    const REST_TICKS: usize = 18;
    let mut rested = vec![REST_TICKS; nodes.len()];
    for _ in 0..seconds * SECOND {
        for &node in nodes {
            harness.hold_log(node, true);
        }
        harness.ticks(1);
        for (&node, rested) in nodes.iter().zip(&mut rested) {
            *rested += 1;
            if *rested >= REST_TICKS && harness.waits_for_log(node) {
                *rested = 0;
                harness.hold_log(node, false);
            }
        }
        harness.settle();
    }
    for &node in nodes {
        harness.hold_log(node, false);
    }
}

/// Reads for a second from the leader, whose applier hangs as long as it leads.
fn stall_reads_of_leader(harness: &mut Harness) {
    let leader = harness.leader().expect("a leader");
    harness.hold_applier(leader, true);
    harness.ask(leader, get("a"));
    for _ in 0..SECOND {
        harness.ticks(1);
        if harness.leader() != Some(leader) {
            harness.hold_applier(leader, false);
        }
    }
}

/// How often each node may try to lead within so many seconds, if each try stalls. The pause after a
/// try is its probation, which doubles, or else the longest wait of the leader.
fn most_tries(seconds: usize) -> u64 {
    let period = Tuning::default().preferred_leader_ticks as usize;
    let longest = period * LONGEST_WAIT_PERIODS as usize;
    let (mut tries, mut next_at, mut pause) = (0, 0, period);
    while next_at <= seconds * SECOND {
        tries += 1;
        next_at += pause;
        pause = longest.min(2 * pause);
    }
    tries
}

#[test]
fn a_stalled_node_gives_up_the_shards_that_nobody_writes() {
    let causes: [fn(&mut Harness); 4] = [
        |harness| {
            harness.hold_log(PREFERRED, true);
            harness.ask(PREFERRED, put("a", "2"));
        },
        |harness| {
            harness.hold_applier(PREFERRED, true);
            harness.ask(PREFERRED, put("a", "2"));
        },
        |harness| {
            harness.hold_applier(PREFERRED, true);
            harness.ask(PREFERRED, get("a"));
        },
        |harness| harness.input(PREFERRED, Input::OtherWorkerStalled(true)),
    ];
    for (number, cause) in causes.into_iter().enumerate() {
        let mut harness = rested(4);
        cause(&mut harness);
        harness.ticks(2 * SECOND);
        let counts = NODES.map(|node| led(&mut harness, node));
        assert_eq!((counts[0], counts[1] + counts[2]), (0, 4), "cause {number}");
    }
}

#[test]
fn reads_that_are_answered_are_no_stall() {
    let mut harness = rested(1);
    let term = harness.status(PREFERRED).term;
    for _ in 0..10 {
        harness.hold_applier(PREFERRED, true);
        harness.ask(PREFERRED, get("a"));
        harness.ticks(SECOND - 1);
        harness.hold_applier(PREFERRED, false);
    }
    harness.ticks(5 * SECOND);
    assert_eq!(harness.status(PREFERRED).term, term);
}

#[test]
fn a_node_that_stalls_again_and_again_gets_its_shards_back_only_after_its_probation() {
    let mut harness = rested(1);
    for _ in 0..3 {
        stall(&mut harness, &[PREFERRED], 12);
        harness.ticks(8 * SECOND);
        assert_eq!(led(&mut harness, PREFERRED), 0);
    }
    assert!(harness.trouble(PREFERRED).contains("the last choice"));
    let leader = harness.leader().unwrap();
    harness.settle_write(leader, "a", "2");
    harness.ticks(280 * SECOND);
    assert_eq!(harness.leader(), Some(leader));
    let last = harness.status(leader).last_index;
    assert_eq!(harness.status(PREFERRED).applied_index, last);

    harness.ticks(20 * SECOND);
    assert_eq!(harness.leader(), Some(PREFERRED));
    assert_eq!(harness.trouble(PREFERRED), "");
}

#[test]
fn a_node_on_probation_is_the_last_choice() {
    for unsteady in [NODES[1], NODES[2]] {
        let mut harness = rested(1);
        stall(&mut harness, &[unsteady], 40);
        stall(&mut harness, &[PREFERRED], 2);
        assert_eq!(led(&mut harness, PREFERRED), 0);
        assert_eq!(led(&mut harness, unsteady), 0);
    }
}

#[test]
fn a_node_on_probation_takes_over_from_a_stalled_full_or_damaged_leader() {
    let faults: [fn() -> Input; 3] = [
        || Input::OtherWorkerStalled(true),
        || {
            Input::Room(Room {
                growth: false,
                entries: true,
            })
        },
        || Input::Unsound([SHARD].into()),
    ];
    for (number, fault) in faults.into_iter().enumerate() {
        let mut harness = rested(1);
        stall(&mut harness, &NODES[1..], 40);
        harness.ask(PREFERRED, get("a"));
        harness.ticks(SECOND);
        harness.input(PREFERRED, fault());
        harness.ticks(SECOND);
        let next = harness.leader_but(PREFERRED);
        let next = next.unwrap_or_else(|| panic!("fault {number}"));
        harness.settle_write(next, "a", "2");
    }
}

#[test]
fn a_new_leader_that_stalls_hands_over_at_once_until_each_node_has_had_its_turn() {
    let mut harness = all_unsteady();
    for next in [NODES[1], NODES[2], NODES[0]] {
        stall_reads_of_leader(&mut harness);
        stall_reads_of_leader(&mut harness);
        assert_eq!(harness.leader(), Some(next));
    }
    for _ in 0..58 {
        stall_reads_of_leader(&mut harness);
        assert_eq!(harness.leader(), Some(NODES[0]));
    }
    harness.ticks(3 * SECOND);
    assert_eq!(harness.leader(), Some(NODES[1]));
}

#[test]
fn a_stalled_leader_with_a_full_disk_does_not_wait() {
    let mut harness = all_unsteady();
    for node in NODES {
        stall(&mut harness, &[node], 1);
    }
    stall(&mut harness, &[PREFERRED], 2);
    assert_eq!(harness.leader(), Some(PREFERRED));
    let room = Room {
        growth: false,
        entries: true,
    };
    harness.input(PREFERRED, Input::OtherWorkerStalled(true));
    harness.ticks(1);
    harness.input(PREFERRED, Input::Room(room));
    harness.ticks(SECOND);
    assert_eq!(led(&mut harness, PREFERRED), 0);
}

#[test]
fn each_failed_try_of_one_node_ends_at_once_although_the_others_are_on_probation() {
    let mut harness = rested(1);
    stall(&mut harness, &NODES[1..], 40);
    for _ in 0..3 {
        stall_reads_of_leader(&mut harness);
        stall_reads_of_leader(&mut harness);
        assert_eq!(led(&mut harness, PREFERRED), 0);
        let is_back = (0..30).any(|_| {
            harness.ticks(SECOND);
            harness.leader() == Some(PREFERRED)
        });
        assert!(is_back);
    }
}

#[test]
fn an_idle_shard_returns_only_once_the_slow_log_of_its_preferred_leader_has_recovered() {
    let mut harness = rested(1);
    stall(&mut harness, &[PREFERRED], 2);
    let term = harness.status(PREFERRED).term;
    throttle_logs(&mut harness, &[PREFERRED], 60);
    assert_eq!(harness.status(PREFERRED).term, term);
    assert_eq!(led(&mut harness, PREFERRED), 0);
    harness.ticks(7 * SECOND);
    assert_eq!(harness.leader(), Some(PREFERRED));
}

#[test]
fn a_node_on_probation_gets_a_snapshot() {
    let mut harness = rested(1);
    let away = NODES[1];
    stall(&mut harness, &[away], 40);
    harness.cut(away);
    super::disks::write(&mut harness, PREFERRED, 12 * 1024 * 1024);
    harness.ticks(50);
    harness.heal();
    harness.ticks(super::ELECTION);
    let asked = harness.snapshots_asked();
    harness.fail_snapshot(PREFERRED, away);
    harness.ticks(20 * SECOND);
    assert!(asked > 0 && harness.snapshots_asked() > asked);
}

#[test]
fn a_hung_log_moves_the_leadership_among_nodes_on_probation() {
    let mut harness = all_unsteady();
    harness.hold_log(PREFERRED, true);
    harness.ask(PREFERRED, put("a", "2"));
    harness.ticks(2 * SECOND);
    assert!(harness.leader_but(PREFERRED).is_some());
}

#[test]
fn leaders_do_not_circle_if_reads_stall_on_every_node() {
    let mut harness = rested(1);
    let first_term = harness.status(PREFERRED).term;
    for seconds in 1..=600 {
        stall_reads_of_leader(&mut harness);
        let moves = harness.status(PREFERRED).term - first_term;
        let most = NODES.len() as u64 * most_tries(seconds);
        assert!(moves <= most, "{moves} moves after {seconds} s");
    }
}

#[test]
fn an_idle_shard_keeps_its_leader_if_no_other_could_be_elected() {
    for hung in [&NODES[..], &NODES[..2]] {
        let mut harness = rested(1);
        for &node in hung {
            harness.hold_log(node, true);
        }
        stall(&mut harness, &[PREFERRED], 10);
        let read = harness.ask(PREFERRED, get("a"));
        harness.settle();
        assert_eq!(harness.value(read).as_deref(), Some(b"1".as_slice()));
        assert_eq!(harness.leader(), Some(PREFERRED));
    }
}

#[test]
fn followers_whose_logs_are_too_slow_for_an_election_do_not_take_over() {
    let mut harness = rested(1);
    let term = harness.status(PREFERRED).term;
    harness.input(PREFERRED, Input::OtherWorkerStalled(true));
    // Each sync takes 700 ms, which is no stall yet.
    let mut waited = [0; 3];
    for _ in 0..30 * SECOND {
        for (node, waited) in NODES.into_iter().zip(&mut waited) {
            *waited = if harness.waits_for_log(node) {
                *waited + 1
            } else {
                0
            };
            harness.hold_log(node, *waited < 14);
        }
        harness.ticks(1);
    }
    assert_eq!(harness.status(PREFERRED).term, term);
}

#[test]
fn followers_whose_logs_are_quick_only_after_a_rest_do_not_take_over() {
    let mut harness = rested(1);
    let term = harness.status(PREFERRED).term;
    harness.input(PREFERRED, Input::OtherWorkerStalled(true));
    throttle_logs(&mut harness, &NODES, 30);
    assert_eq!(harness.status(PREFERRED).term, term);
}

#[test]
fn a_follower_that_lags_counts_as_a_voter_for_the_successor() {
    let mut harness = rested(1);
    harness.cut(NODES[2]);
    super::disks::write(&mut harness, PREFERRED, 12 * 1024 * 1024);
    harness.ticks(50);
    // The snapshot that it needs never arrives.
    harness.heal();
    harness.ticks(super::ELECTION);
    harness.hold_log(PREFERRED, true);
    harness.ask(PREFERRED, put("a", "2"));
    harness.ticks(2 * SECOND);
    assert_eq!(harness.leader_but(PREFERRED), Some(NODES[1]));
}

#[test]
fn a_stalled_node_says_so_once_it_has_led_for_15_seconds() {
    let mut harness = Harness::new(1);
    let only = harness.elect();
    // A slow disk stalls with gaps.
    for seconds in 1..=20 {
        harness.input(only, Input::OtherWorkerStalled(seconds % 3 == 1));
        harness.ticks(SECOND);
        let says_so = harness.trouble(only).contains(STALLED_LEADER);
        assert_eq!(says_so, seconds >= 15, "after {seconds} s");
    }
    harness.ticks(5 * SECOND);
    assert!(!harness.trouble(only).contains(STALLED_LEADER));

    let mut harness = rested(1);
    harness.input(PREFERRED, Input::OtherWorkerStalled(true));
    harness.ticks(20 * SECOND);
    assert!(!harness.trouble(PREFERRED).contains(STALLED_LEADER));
}

#[cfg(feature = "mutants")]
#[test]
fn the_mutants_are_noticed() {
    use mutants::{Mutant, is_noticed};
    let gives_up = a_stalled_node_gives_up_the_shards_that_nobody_writes;
    let cases: [(Mutant, fn()); 8] = [
        (Mutant("StalledReadsUnnoticed"), gives_up),
        (Mutant("WorkerStallsAlone"), gives_up),
        (
            Mutant("SickLeadersCircle"),
            leaders_do_not_circle_if_reads_stall_on_every_node,
        ),
        (
            Mutant("FirstStallWaits"),
            a_new_leader_that_stalls_hands_over_at_once_until_each_node_has_had_its_turn,
        ),
        (
            Mutant("StalledNodeUnprobed"),
            an_idle_shard_returns_only_once_the_slow_log_of_its_preferred_leader_has_recovered,
        ),
        (
            Mutant("TrialOfOneRound"),
            followers_whose_logs_are_quick_only_after_a_rest_do_not_take_over,
        ),
        (
            Mutant("SuccessorUntried"),
            followers_whose_logs_are_too_slow_for_an_election_do_not_take_over,
        ),
        (
            Mutant("SuccessorWithoutVotes"),
            an_idle_shard_keeps_its_leader_if_no_other_could_be_elected,
        ),
    ];
    for (mutant, test) in cases {
        assert!(is_noticed(mutant, test), "{mutant}");
    }
}
