//! Scenario tests for a node whose wall clock is wrong.

use api::Reason;
use model::NodeId;

use super::harness::{Harness, put};
use crate::tuning::Tuning;
use crate::worker::Input;

#[test]
fn a_node_with_a_wrong_clock_does_not_lead_until_the_clock_is_right() {
    let preferred_leader = NodeId(1);
    let wait = 4 * Tuning::default().preferred_leader_ticks as usize;
    let mut harness = Harness::with(3, 1, Some(preferred_leader));
    harness.elect();
    harness.ticks(wait);
    assert_eq!(harness.leader(), Some(preferred_leader));
    harness.input(preferred_leader, Input::WrongClock(true));
    let early = harness.ask(preferred_leader, put("a", "0"));
    harness.settle();
    assert_eq!(harness.reason(early), Some(Reason::NoLeader));
    harness.ticks(4);
    let next = harness
        .leader_but(preferred_leader)
        .expect("another one leads");
    harness.settle_write(next, "a", "1");
    harness.ticks(wait);
    assert_eq!(harness.leader(), Some(next));
    harness.input(preferred_leader, Input::WrongClock(false));
    harness.ticks(wait);
    assert_eq!(harness.leader(), Some(preferred_leader));
}

#[test]
fn a_leader_with_a_wrong_clock_serves_if_no_other_node_can() {
    let mut harness = Harness::new(1);
    let leader = harness.elect();
    harness.input(leader, Input::WrongClock(true));
    harness.ticks(4);
    harness.settle_write(leader, "a", "1");
}
