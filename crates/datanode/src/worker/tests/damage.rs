//! Scenario tests for damaged replicas.

use std::collections::BTreeSet;

use api::Reason;
use model::NodeId;

use super::harness::{Harness, LOG_BYTES, SHARD, get, put};
use super::members::{add, change};
use crate::tuning::Tuning;
use crate::worker::witness::{PATIENCE_MILLIS, PATIENCE_WITHOUT_HOLE_MILLIS};
use crate::worker::{Input, MemberChange};

const NODES: [NodeId; 3] = [NodeId(1), NodeId(2), NodeId(3)];

/// Lets the leadership go to the preferred leader, if it can. Returns the leader and its term.
fn settled(harness: &mut Harness) -> (NodeId, u64) {
    harness.ticks(3 * Tuning::default().preferred_leader_ticks as usize);
    let leader = harness.leader().unwrap();
    (leader, harness.status(leader).term)
}

#[test]
fn a_sound_replica_leads_and_without_one_the_leader_stays() {
    let mut harness = Harness::with(3, 1, Some(NODES[0]));
    assert_eq!(settled(&mut harness).0, NODES[0]);
    for node in [NODES[0], NODES[2]] {
        harness.input(node, Input::Unsound([SHARD].into()));
    }
    harness.ticks(8);
    assert_eq!(harness.leader(), Some(NODES[1]));
    let led = (NODES[1], harness.status(NODES[1]).term);
    harness.settle_write(NODES[1], "a", "1");
    assert_eq!(settled(&mut harness), led);

    harness.input(NODES[1], Input::Unsound([SHARD].into()));
    assert_eq!(settled(&mut harness), led);
    harness.input(NODES[0], Input::Unsound(BTreeSet::new()));
    assert_eq!(settled(&mut harness).0, NODES[0]);
}

#[test]
fn only_a_follower_stops_and_only_in_the_version_of_the_request() {
    let mut harness = Harness::new(3);
    let leader = harness.elect();
    let [late, current] = harness.others(leader);
    let raise = Input::ChangeMembers {
        shard: SHARD,
        change: MemberChange::Withdraw,
        version: 0,
        answer: Box::new(Result::unwrap),
    };
    harness.input(leader, raise);
    harness.settle();
    for (node, version) in [(leader, 1), (late, 0), (current, 1)] {
        let (shard, detail) = (SHARD, String::new());
        harness.input(
            node,
            Input::StopDamaged {
                shard,
                version,
                detail,
            },
        );
    }
    harness.settle();
    assert_eq!(harness.stopped(), [current]);
}

fn make_unreadable(harness: &mut Harness, node: NodeId) {
    let (shard, detail) = (SHARD, "a bad block".to_owned());
    harness.hold_applier(node, true);
    harness.input(node, Input::Unsound([SHARD].into()));
    harness.input(node, Input::Unreadable { shard, detail });
}

#[test]
fn witnesses_keep_a_majority_and_serve_nothing_until_their_patience_ends() {
    let mut harness = Harness::with(3, 1, Some(NODES[0]));
    assert_eq!(settled(&mut harness).0, NODES[0]);
    harness.persist_stores(true);
    make_unreadable(&mut harness, NODES[0]);
    make_unreadable(&mut harness, NODES[1]);
    let led = settled(&mut harness);
    assert_eq!(led.0, NODES[2]);
    harness.settle_write(NODES[2], "a", "1");

    let half = (PATIENCE_MILLIS / Tuning::default().tick_millis / 2) as usize;
    harness.ticks(half);
    assert_eq!(settled(&mut harness), led);
    let read = harness.ask(NODES[0], get("a"));
    harness.settle();
    assert_eq!(harness.reason(read), Some(Reason::Corruption));
    assert!(!harness.status(NODES[0]).behind, "the controller counts it");
    assert!(harness.hung().is_empty() && harness.stopped().is_empty());

    harness.ticks(half);
    assert_eq!(harness.stopped(), &NODES[..2]);
}

#[test]
fn a_witness_stops_before_its_entries_fill_the_memory() {
    let mut harness = Harness::new(3);
    let leader = harness.elect();
    let [witness, _] = harness.others(leader);
    make_unreadable(&mut harness, witness);
    let value = "v".repeat(LOG_BYTES as usize / 8);
    let writes = (1..40).find(|_| {
        harness.settle_write(leader, "a", &value);
        harness.ticks(1);
        harness.stopped() == [witness]
    });
    assert_eq!(writes, Some(32));
}

#[test]
fn a_witness_without_a_hole_stops_soon() {
    let mut harness = Harness::new(3);
    let leader = harness.elect();
    let [witness, _] = harness.others(leader);
    make_unreadable(&mut harness, witness);
    harness.input(witness, Input::Unsound(BTreeSet::new()));
    harness.settle_write(leader, "a", "1");
    harness.ticks((PATIENCE_WITHOUT_HOLE_MILLIS / Tuning::default().tick_millis) as usize);
    assert_eq!(harness.stopped(), [witness]);
}

#[test]
fn a_witness_that_a_replacement_needs_outlasts_it_because_writers_wait() {
    let mut harness = Harness::new(3);
    let leader = harness.elect();
    let [witness, replaced] = harness.others(leader);
    harness.cut(replaced);
    make_unreadable(&mut harness, witness);
    change(&mut harness, add(replaced.0), 0).unwrap();
    harness.ticks(40);
    let value = "v".repeat(LOG_BYTES as usize / 8);
    let refusal = (0..40).find_map(|_| {
        let write = harness.ask(leader, put("a", &value));
        harness.ticks(1);
        harness.reason(write)
    });
    assert_eq!(refusal, Some(Reason::Overloaded));
    harness.ticks((PATIENCE_MILLIS / Tuning::default().tick_millis) as usize + 1);
    assert_eq!(harness.stopped(), []);
}

fn set_withdrawn(harness: &mut Harness, node: NodeId, is_withdrawn: bool) {
    harness.input(
        node,
        Input::Withdrawn {
            shard: SHARD,
            is_withdrawn,
        },
    );
}

#[test]
fn withdrawn_replicas_serve_nothing_and_pass_the_leadership_on_even_to_a_damaged_one() {
    let mut harness = Harness::with(3, 1, Some(NODES[0]));
    assert_eq!(settled(&mut harness).0, NODES[0]);
    harness.input(NODES[2], Input::Unsound([SHARD].into()));
    set_withdrawn(&mut harness, NODES[1], true);
    // The leader learns that no follower is fit, and the group quiesces.
    harness.settle_write(NODES[0], "a", "0");
    harness.ticks(507);
    assert!(harness.is_quiesced(NODES[0], SHARD));
    set_withdrawn(&mut harness, NODES[0], true);
    let reads = [NODES[0], NODES[1]].map(|it| harness.ask(it, get("a")));
    harness.settle();
    let reasons = reads.map(|it| harness.reason(it).unwrap());
    assert_eq!(reasons, [Reason::NoLeader, Reason::Corruption]);
    let led = settled(&mut harness);
    assert_eq!((led.0, settled(&mut harness)), (NODES[2], led));
    harness.settle_write(NODES[2], "a", "1");

    set_withdrawn(&mut harness, NODES[0], false);
    assert_eq!(settled(&mut harness).0, NODES[0]);
}

#[test]
fn withdrawn_replicas_neither_stop_for_their_hashes_nor_outvote_the_others() {
    for count in [1, 2] {
        let mut harness = Harness::new(3);
        let leader = harness.elect();
        let others = harness.others(leader);
        for (node, hash) in NODES.into_iter().zip(1..) {
            harness.report_content(leader, node, 1, hash);
        }
        assert!(harness.status(leader).no_quorum);
        for node in &others[..count] {
            harness.spoil_content(*node);
            set_withdrawn(&mut harness, *node, true);
        }
        harness.checkpoint(leader);
        assert_eq!(harness.stopped(), []);
        harness.settle_write(leader, "a", "1");
    }
}

#[cfg(feature = "mutants")]
#[test]
fn the_mutants_are_noticed() {
    use mutants::{Mutant, is_noticed};
    assert!(is_noticed(
        Mutant("WithdrawnReplicaCompares"),
        withdrawn_replicas_neither_stop_for_their_hashes_nor_outvote_the_others
    ));
    assert!(is_noticed(
        Mutant("WitnessOverrun"),
        a_witness_that_a_replacement_needs_outlasts_it_because_writers_wait
    ));
    assert!(is_noticed(
        Mutant("UnreadableReplicaStops"),
        witnesses_keep_a_majority_and_serve_nothing_until_their_patience_ends
    ));
    assert!(is_noticed(
        Mutant("DamagedLeaderStays"),
        a_sound_replica_leads_and_without_one_the_leader_stays
    ));
    assert!(is_noticed(
        Mutant("LateStopObeyed"),
        only_a_follower_stops_and_only_in_the_version_of_the_request
    ));
}
