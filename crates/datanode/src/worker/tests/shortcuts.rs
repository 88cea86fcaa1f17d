//! Scenario tests for consistent reads without the leader's round.

use model::NodeId;
use raft::{Index, Term, Voucher};

use super::ELECTION;
use super::harness::{Harness, SHARD, get, put};
use crate::operation::Shortcut;
use crate::tuning::ReadMode;
use crate::wire::replica_id;
use crate::worker::Input;

/// A leader and its followers, which all have one item.
fn written() -> (Harness, NodeId, [NodeId; 2]) {
    let mut harness = Harness::new(3);
    let leader = harness.elect();
    harness.settle_write(leader, "a", "1");
    harness.ticks(4);
    let followers = harness.others(leader);
    (harness, leader, followers)
}

fn at_least(harness: &mut Harness, node: NodeId, index: u64) -> u64 {
    let read = harness.ask_with(node, get("a"), Shortcut::AtLeast(Index(index)));
    harness.settle();
    read
}

#[test]
fn a_forwarded_read_needs_no_round() {
    let (mut harness, _, [follower, _]) = written();
    let (before, read) = (harness.messages(), harness.ask(follower, get("a")));
    harness.settle();
    assert_eq!(harness.value(read).unwrap(), "1");
    assert_eq!(harness.messages(), before);
}

#[test]
fn a_published_voucher_spares_the_round_though_its_follower_is_cut_off_lags_or_hangs() {
    let faults: [fn(&mut Harness, NodeId); 3] = [
        Harness::cut,
        |harness, node| harness.hold_applier(node, true),
        |harness, node| harness.hold_log(node, true),
    ];
    for fault in faults {
        let (mut harness, leader, [follower, _]) = written();
        fault(&mut harness, follower);
        harness.settle_write(leader, "a", "2");
        let before = harness.messages();
        let voucher = harness.voucher(follower).unwrap();
        let read = harness.ask_with(leader, get("a"), Shortcut::Vouched(voucher));
        harness.settle();
        assert_eq!(harness.value(read).unwrap(), "2");
        assert_eq!(harness.messages(), before);
    }
}

#[test]
pub(super) fn a_replica_publishes_a_new_term_before_its_vote_is_durable() {
    let (mut harness, leader, followers) = written();
    let old = harness.voucher(leader).unwrap().term;
    harness.pause(leader, true);
    for node in followers {
        harness.hold_log(node, true);
    }
    harness.ticks(ELECTION);
    let terms = followers.map(|it| Term(harness.status(it).term));
    assert!(terms.iter().any(|term| *term > old));
    assert_eq!(followers.map(|it| harness.voucher(it).unwrap().term), terms);
}

#[test]
pub(super) fn a_replica_that_would_answer_no_heartbeat_has_no_voucher() {
    let shard = SHARD;
    let detail = "why".to_owned();
    let answer = Box::new(|()| {});
    let quarantined = true;
    for end in [
        Input::Quarantine { shard, quarantined },
        Input::ApplyFailed { shard, detail },
        Input::Remove { shard, answer },
    ] {
        let (mut harness, _, [follower, _]) = written();
        assert!(harness.voucher(follower).is_some());
        harness.input(follower, end);
        harness.settle();
        assert_eq!(harness.voucher(follower), None);
    }
}

#[test]
fn a_node_with_leases_publishes_no_voucher() {
    let mut harness = Harness::reading(ReadMode::Lease, 3, 1, None);
    let leader = harness.elect();
    assert_eq!(
        harness.others(leader).map(|it| harness.voucher(it)),
        [None; 2]
    );
}

#[test]
pub(super) fn a_late_voucher_serves_no_later_read_at_a_deposed_leader() {
    let (mut harness, leader, [follower, _]) = written();
    let (replica, term) = (replica_id(follower), Term(harness.status(follower).term));
    harness.pause(leader, true);
    harness.ticks(ELECTION);
    harness.settle_write(follower, "a", "2");
    let later = harness.ask(leader, get("a"));
    let earlier = harness.ask_with(
        leader,
        get("a"),
        Shortcut::Vouched(Voucher { replica, term }),
    );
    harness.pause(leader, false);
    harness.settle();
    assert_eq!(harness.value(earlier).unwrap(), "1");
    assert_eq!(harness.value(later), None);
}

#[test]
pub(super) fn a_follower_answers_by_itself_once_it_knows_that_the_index_is_committed() {
    let (mut harness, leader, [follower, other]) = written();
    for node in [leader, other] {
        harness.hold_log(node, true);
    }
    harness.ask(leader, put("a", "2"));
    harness.settle();
    let index = harness.status(follower).last_index;
    let read = at_least(&mut harness, follower, index);
    assert_eq!(harness.answer(read), None);
    harness.hold_applier(leader, true);
    harness.hold_log(other, false);
    harness.settle();
    assert_eq!(harness.value(read).unwrap(), "2");
}

#[test]
fn a_follower_that_lacks_the_index_asks_the_leader_after_a_moment() {
    let (mut harness, leader, [follower, _]) = written();
    harness.cut_link(leader, follower);
    harness.settle_write(leader, "a", "2");
    let index = harness.status(leader).last_index;
    let read = at_least(&mut harness, follower, index);
    harness.ticks(2);
    assert_eq!(harness.value(read).unwrap(), "2");
    let read = at_least(&mut harness, follower, index);
    harness.remove(follower);
    harness.ticks(2);
    assert_eq!(harness.reason(read), Some(api::Reason::ShardNotHosted));
}

#[test]
pub(super) fn a_follower_with_old_data_does_not_answer_for_any_index() {
    let (mut harness, _, [follower, _]) = written();
    harness.cut(follower);
    harness.ticks(2 * ELECTION);
    let read = at_least(&mut harness, follower, 0);
    assert_eq!(harness.reason(read), Some(api::Reason::NoQuorum));
}

#[test]
fn a_follower_that_lacks_the_index_passes_the_query_of_a_busy_key_on_at_once() {
    let (mut harness, leader, [follower, _]) = written();
    harness.cut_link(leader, follower);
    harness.settle_write(leader, "a", "2");
    let index = Index(harness.status(leader).last_index);
    let read = harness.ask_with(follower, get("a"), Shortcut::IfApplied(index));
    harness.settle();
    assert_eq!(harness.value(read).unwrap(), "2");
}

#[test]
fn the_queries_of_a_busy_key_make_a_busy_leader_announce_its_commits() {
    let (mut harness, leader, [follower, _]) = written();
    harness.ask_with(leader, get("a"), Shortcut::IfApplied(Index(0)));
    for value in ["2", "3"] {
        harness.ask(leader, put("a", value));
        harness.settle();
    }
    let index = Index(harness.status(leader).last_index);
    harness.pause(leader, true);
    let read = harness.ask_with(follower, get("a"), Shortcut::IfApplied(index));
    harness.settle();
    assert_eq!(harness.value(read).unwrap(), "3");
}
