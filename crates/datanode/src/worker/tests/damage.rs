//! Scenario tests for damaged replicas.

use std::collections::BTreeSet;

use model::NodeId;

use super::harness::{Harness, SHARD};
use crate::tuning::Tuning;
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

#[cfg(feature = "mutants")]
#[test]
fn the_mutants_are_noticed() {
    use mutants::{Mutant, is_noticed};
    assert!(is_noticed(
        Mutant::DamagedLeaderStays,
        a_sound_replica_leads_and_without_one_the_leader_stays
    ));
    assert!(is_noticed(
        Mutant::LateStopObeyed,
        only_a_follower_stops_and_only_in_the_version_of_the_request
    ));
}
