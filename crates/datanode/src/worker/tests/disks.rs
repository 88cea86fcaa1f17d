//! Scenario tests for disks that are slow or hang. The failure of one node's disk must not affect
//! the shard.

use api::Reason;
use model::NodeId;
use raft::Role;

use super::harness::{BACKLOG_BYTES, Harness, get, put};
use crate::tuning::Tuning;
use crate::worker::succession::ROUNDS;
use crate::worker::{Input, Room};
use model::Response;

/// A leader and a follower.
fn with_follower() -> (Harness, NodeId, NodeId) {
    let mut harness = Harness::new(3);
    let leader = harness.elect();
    let [follower, _] = harness.others(leader);
    (harness, leader, follower)
}

/// The leader notices its stall, and each round of its trial takes one tick.
fn ticks_to_hand_over() -> usize {
    (2 * Tuning::default().election_ticks + 3 + ROUNDS) as usize
}

/// Writes this many bytes through the leader, with one tick per write.
pub(super) fn write(harness: &mut Harness, leader: NodeId, bytes: usize) {
    let value = "v".repeat(200 * 1024);
    for number in 0..bytes / value.len() {
        harness.settle_write(leader, &format!("k{}", number % 7), &value);
        harness.ticks(1);
    }
}

#[test]
pub(super) fn a_follower_that_does_not_apply_stops_to_acknowledge_at_a_bound_and_catches_up_afterwards()
 {
    let (mut harness, leader, slow) = with_follower();
    harness.persist_stores(true);
    harness.hold_applier(slow, true);
    write(&mut harness, leader, 8 * BACKLOG_BYTES);
    let waits = harness.backlog(slow);
    assert!(waits < BACKLOG_BYTES + (1 << 20), "{waits}");
    assert_eq!(harness.leader(), Some(leader));
    assert!(harness.backlog(leader) < 1 << 20);
    harness.hold_applier(slow, false);
    harness.settle();
    assert!(harness.backlog(slow) < 1 << 20);
}

#[test]
fn a_follower_whose_log_hangs_holds_nothing_up_and_gets_no_more_than_it_takes() {
    let (mut harness, leader, slow) = with_follower();
    harness.hold_log(slow, true);
    write(&mut harness, leader, 8 * BACKLOG_BYTES);
    let waits = harness.backlog(slow);
    assert!(waits < BACKLOG_BYTES + (1 << 20), "{waits}");
    harness.hold_log(slow, false);
    harness.ticks(super::ELECTION);
    let last = harness.status(leader).last_index;
    assert_eq!(harness.status(slow).last_index, last);
}

#[test]
pub(super) fn a_leader_without_room_refuses_writes_and_goes_on_with_what_ends_something() {
    let mut harness = Harness::new(1);
    let leader = harness.elect();
    harness.hold_applier(leader, true);
    let value = "v".repeat(200 * 1024);
    let mut asked = Vec::new();
    for _ in 0..2 * BACKLOG_BYTES / value.len() {
        asked.push(harness.ask(leader, put("a", &value)));
        harness.settle();
    }
    assert_eq!(harness.reason(asked[0]), None);
    let last = asked[asked.len() - 1];
    assert_eq!(harness.reason(last), Some(Reason::Overloaded));
    let decided = harness.ask(leader, super::decide(1, harness.wall_millis(), false));
    harness.settle();
    assert_eq!(harness.reason(decided), None);
    harness.hold_applier(leader, false);
    let with_report = harness.ask(leader, put("a", "c"));
    harness.settle();
    assert!(matches!(harness.answer(with_report), Some(Ok(_))));
    assert!(matches!(
        harness.answer(decided),
        Some(Ok(Response::Applied { .. }))
    ));
    harness.settle_write(leader, "a", "b");
}

#[test]
pub(super) fn a_leader_that_can_t_apply_hands_over_and_gets_nothing_back_before_it_has_applied_again()
 {
    let preferred_leader = NodeId(1);
    let mut harness = Harness::with(3, 1, Some(preferred_leader));
    harness.elect();
    harness.ticks(4 * Tuning::default().preferred_leader_ticks as usize);
    assert_eq!(harness.leader(), Some(preferred_leader));
    harness.hold_applier(preferred_leader, true);
    let lost = harness.ask(preferred_leader, put("a", "1"));
    let election = Tuning::default().election_ticks as usize;
    harness.ticks(ticks_to_hand_over());
    let next = harness
        .leader_but(preferred_leader)
        .expect("another one leads");
    assert_eq!(harness.answer(lost), None);
    harness.settle_write(next, "a", "2");
    // The preferred leader applies entries in bursts. So it never stalls, but it is never up to
    // date.
    for _ in 0..4 * Tuning::default().preferred_leader_ticks as usize / election {
        for _ in 0..2 * election - 2 {
            harness.settle_write(next, "a", "2");
            harness.ticks(1);
        }
        harness.hold_applier(preferred_leader, false);
        harness.settle();
        harness.hold_applier(preferred_leader, true);
    }
    assert_eq!(harness.leader(), Some(next));
    harness.hold_applier(preferred_leader, false);
    harness.ticks(2 * Tuning::default().preferred_leader_ticks as usize);
    assert_eq!(harness.status(preferred_leader).role, Some(Role::Leader));
    let read = harness.ask(preferred_leader, get("a"));
    harness.settle();
    assert_eq!(harness.value(read).as_deref(), Some(b"2".as_slice()));
}

#[test]
fn a_leader_whose_own_log_hangs_hands_over_too() {
    let (mut harness, leader, _) = with_follower();
    harness.hold_log(leader, true);
    harness.settle_write(leader, "a", "1");
    harness.ticks(ticks_to_hand_over());
    let next = harness.leader_but(leader).expect("another one leads");
    harness.settle_write(next, "a", "2");
}

#[test]
fn a_disk_that_hangs_is_reported_once_and_one_that_is_slow_or_a_process_that_was_paused_is_not() {
    let (mut harness, leader, hung) = with_follower();
    let tuning = Tuning::default();
    let limit = (crate::worker::disks::HUNG_MILLIS / tuning.tick_millis) as usize;
    harness.persist_stores(true);
    harness.hold_log(hung, true);
    harness.settle_write(leader, "a", "1");
    harness.ticks(limit - 1);
    harness.hold_log(hung, false);
    harness.settle();
    harness.pause(hung, true);
    harness.settle_write(leader, "a", "2");
    harness.ticks(2 * limit);
    harness.pause(hung, false);
    harness.ticks(limit / 2);
    assert_eq!(harness.hung(), []);
    harness.hold_applier(hung, true);
    harness.settle_write(leader, "a", "3");
    harness.ticks(3 * limit);
    assert_eq!(harness.hung(), [hung]);
}

#[test]
pub(super) fn a_replica_that_is_behind_refuses_eventual_reads_until_it_has_caught_up() {
    let (mut harness, leader, away) = with_follower();
    harness.settle_write(leader, "a", "old");
    harness.ticks(4);
    for node in [leader, away] {
        assert_eq!(harness.read_eventually(node, "a"), Ok(Some("old".into())));
    }
    // It does not hear from a leader.
    harness.cut(away);
    let silence = Tuning::default().behind_after_silence_millis / Tuning::default().tick_millis;
    harness.ticks(silence as usize + 2);
    harness.settle_write(leader, "a", "new");
    assert_eq!(harness.read_eventually(away, "a"), Ok(None));
    assert!(harness.status(away).behind && !harness.status(leader).behind);
    // It hears from a leader, but does not apply the entries that it gets.
    harness.hold_applier(away, true);
    harness.heal();
    harness.ticks(super::ELECTION);
    assert_eq!(harness.read_eventually(away, "a"), Ok(None));
    harness.hold_applier(away, false);
    harness.ticks(4);
    assert_eq!(harness.read_eventually(away, "a"), Ok(Some("new".into())));
}

#[test]
fn a_replica_that_rests_or_is_quarantined_reads_as_it_should() {
    let mut harness = Harness::new(3);
    let leader = harness.elect();
    harness.settle_write(leader, "a", "1");
    harness.ticks(super::quiesced::idle());
    let [follower, _] = harness.others(leader);
    assert!(harness.is_quiesced(follower, super::harness::SHARD));
    harness.ticks(10 * super::ELECTION);
    assert_eq!(harness.read_eventually(follower, "a"), Ok(Some("1".into())));
    let quarantine = Input::Quarantine {
        shard: super::harness::SHARD,
        quarantined: true,
    };
    harness.input(follower, quarantine);
    harness.settle();
    let refused = harness.read_eventually(follower, "a");
    assert_eq!(refused, Err(Reason::ShardNotHosted));
}

#[test]
pub(super) fn a_snapshot_that_fails_is_sent_again_later_and_later_and_at_once_to_a_follower_that_returns()
 {
    let (mut harness, leader, away) = with_follower();
    harness.persist_stores(true);
    harness.cut(away);
    write(&mut harness, leader, 12 * 1024 * 1024);
    harness.ticks(50);
    assert!(harness.status(leader).first_index > harness.status(away).last_index + 1);
    harness.heal();
    harness.ticks(super::ELECTION);
    let leader = harness.leader().expect("a leader");
    let mut waits = Vec::new();
    for _ in 0..4 {
        let asked = harness.snapshots_asked();
        harness.fail_snapshot(leader, away);
        let waited = (1..1000).find(|_| {
            harness.ticks(1);
            harness.snapshots_asked() > asked
        });
        waits.push(waited.expect("it is tried again"));
    }
    assert!(waits.windows(2).all(|pair| pair[1] > pair[0]), "{waits:?}");
    let asked = harness.snapshots_asked();
    harness.cut(away);
    harness.ticks(super::ELECTION);
    harness.fail_snapshot(leader, away);
    harness.ticks(1000);
    assert_eq!(harness.snapshots_asked(), asked, "nobody is there");
    harness.heal();
    harness.ticks(super::ELECTION);
    assert!(harness.snapshots_asked() > asked);
    // No snapshot is sent to a disk that has no space for it. It is sent as soon as there is space.
    let full = Room {
        growth: false,
        entries: true,
    };
    harness.input(away, Input::Room(full));
    harness.ticks(super::ELECTION);
    let asked = harness.snapshots_asked();
    harness.fail_snapshot(leader, away);
    harness.ticks(1000);
    assert_eq!(harness.snapshots_asked(), asked, "there is no room");
    harness.input(away, Input::Room(Room::default()));
    harness.ticks(super::ELECTION);
    assert!(harness.snapshots_asked() > asked);
}

#[test]
pub(super) fn a_write_that_can_t_be_committed_any_more_is_answered_although_nobody_asks_for_anything()
 {
    let mut harness = Harness::new(3);
    let old = harness.elect();
    harness.cut(old);
    let lost: Vec<_> = (0..10)
        .map(|_| {
            let lost = harness.ask(old, put("a", "lost"));
            harness.settle();
            lost
        })
        .collect();
    harness.ticks(super::ELECTION / 2);
    harness.heal();
    // No other entries replace the last ones.
    harness.ticks(super::ELECTION / 2);
    for lost in lost {
        assert_eq!(harness.reason(lost), Some(Reason::NoLeader));
    }
}

/// The others have continued without it.
#[test]
pub(super) fn a_process_that_was_paused_answers_no_eventual_read_before_it_has_caught_up() {
    for leads in [false, true] {
        let (mut harness, leader, follower) = with_follower();
        harness.settle_write(leader, "a", "old");
        harness.ticks(4);
        let paused = if leads { leader } else { follower };
        harness.pause(paused, true);
        harness.ticks(10 * super::ELECTION);
        let next = harness.leader_but(paused).expect("a leader");
        harness.settle_write(next, "a", "new");
        assert_eq!(harness.read_eventually(paused, "a"), Ok(None));
        harness.pause(paused, false);
        assert_eq!(harness.read_eventually(paused, "a"), Ok(None));
        let found = (0..4 * super::ELECTION).find_map(|_| {
            harness.ticks(1);
            harness.read_eventually(paused, "a").unwrap()
        });
        assert_eq!(found.as_deref(), Some(b"new".as_slice()), "led: {leads}");
    }
}
