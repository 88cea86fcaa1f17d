//! Scenario tests for quiesced groups.

use model::{NodeId, ShardId};
use raft::Role;

use super::ELECTION;
use super::harness::{Harness, SHARD, get, put};
use crate::tuning::Tuning;
use crate::worker::Input;
use model::Response;

/// The number of ticks until an unused group quiesces: the time until the last checkpoint, then the
/// quiesce time itself.
pub(super) fn idle() -> usize {
    let tuning = Tuning::default();
    let checkpoint = tuning.checkpoint_interval_millis / tuning.tick_millis;
    (checkpoint + 2 * tuning.quiesce_ticks) as usize
}

fn quiesced(write: bool) -> (Harness, NodeId) {
    let mut harness = Harness::new(3);
    let leader = harness.elect();
    if write {
        harness.settle_write(leader, "a", "1");
    }
    harness.ticks(idle());
    (harness, leader)
}

#[test]
fn a_group_that_nobody_uses_says_nothing_and_goes_on_when_it_is_asked() {
    for write in [false, true] {
        let (mut harness, leader) = quiesced(write);
        let said = harness.messages();
        harness.ticks(ELECTION);
        assert_eq!(harness.messages(), said, "only empty frames");
        assert!(harness.frames() > said, "the nodes say that they are there");
        assert_eq!(harness.leader(), Some(leader));
        harness.settle_write(leader, "b", "2");
        let read = harness.ask(leader, get("b"));
        harness.settle();
        assert_eq!(harness.value(read).as_deref(), Some(&b"2"[..]));
        assert!(harness.messages() > said);
    }
}

#[test]
fn a_write_through_a_follower_wakes_the_group() {
    let (mut harness, leader) = quiesced(true);
    let [follower, _] = harness.others(leader);
    let write = harness.ask(follower, put("b", "2"));
    harness.settle();
    assert!(matches!(
        harness.answer(write),
        Some(Ok(Response::Applied { .. }))
    ));
    harness.ticks(ELECTION);
    assert_eq!(harness.leader(), Some(leader), "nobody had to be elected");
}

#[test]
fn those_who_rest_elect_another_leader_when_its_node_falls_silent() {
    let (mut harness, leader) = quiesced(true);
    harness.pause(leader, true);
    let tuning = Tuning::default();
    // Its absence is noticed after one election timeout. The election timers expire within another
    // one.
    harness.ticks(3 * tuning.election_ticks as usize);
    let next = harness.leader_but(leader).expect("another one");
    harness.settle_write(next, "b", "2");
    harness.pause(leader, false);
    harness.ticks(ELECTION);
    assert_eq!(harness.status(leader).role, Some(Role::Follower));
}

#[test]
fn those_who_rest_elect_another_leader_when_its_node_has_another_process() {
    let (mut harness, leader) = quiesced(true);
    let [follower, other] = harness.others(leader);
    for node in [follower, other] {
        for incarnation in [7, 8] {
            harness.input(
                node,
                Input::Heard {
                    from: leader,
                    incarnation,
                },
            );
        }
    }
    harness.settle();
    let said = harness.messages();
    harness.ticks(2 * Tuning::default().election_ticks as usize);
    assert!(harness.messages() > said, "they are awake");
}

#[test]
fn a_leader_that_stopped_while_all_rested_is_replaced_once_somebody_asks() {
    let (mut harness, leader) = quiesced(true);
    harness.remove(leader);
    harness.ticks(ELECTION);
    let [follower, _] = harness.others(leader);
    let lost = harness.ask(follower, put("b", "2"));
    harness.ticks(2 * ELECTION);
    assert!(harness.answer(lost).is_some());
    let next = harness.leader_but(leader).expect("another one");
    harness.settle_write(next, "c", "3");
}

#[test]
fn a_group_moves_to_its_preferred_leader_before_it_quiesces() {
    for preferred_leader in 1..=3 {
        let mut harness = Harness::with(3, 1, Some(NodeId(preferred_leader)));
        harness.elect();
        harness.ticks(idle());
        let said = harness.messages();
        harness.ticks(ELECTION);
        assert_eq!(harness.messages(), said, "it rests");
        assert_eq!(harness.leader(), Some(NodeId(preferred_leader)));
    }
}

/// The messages of the busy group must not keep the other group from quiescing.
#[test]
fn a_group_rests_while_another_one_between_the_same_nodes_is_busy() {
    let mut harness = Harness::with(3, 2, None);
    let leader = harness.elect();
    let other = ShardId { number: 1, ..SHARD };
    let all = |harness: &Harness| (1..=3).all(|node| harness.is_quiesced(NodeId(node), other));
    for tick in 0..idle() + 20 * ELECTION {
        if tick >= idle() {
            assert!(all(&harness), "at tick {tick}");
        }
        let write = harness.ask(leader, put("a", "1"));
        harness.ticks(1);
        assert!(harness.answer(write).is_some());
    }
    assert!(!harness.is_quiesced(leader, SHARD));
}
