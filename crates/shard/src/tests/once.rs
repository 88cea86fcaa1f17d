//! No write is applied twice, and none is applied after its deadline.

use model::limits;

use super::*;

const WINDOW: u64 = limits::REQUEST_WINDOW_MILLIS;

/// Row 12 of the checklist (TiDB #47060): the first attempt of a write is delayed, the second one
/// with the same id is applied, another client writes, and then the first attempt arrives.
#[test]
pub(super) fn a_delayed_first_attempt_cannot_land_after_a_later_write() {
    for delay in [0, 1, WINDOW, WINDOW + 1, 10 * WINDOW] {
        for restarted in [false, true] {
            let mut replica = Replica::new();
            let attempt = put("a", "mine", request(NOW, 1));
            assert_eq!(replica.one(attempt.clone()), written(1));
            replica.one(put("a", "later", request(NOW + 1, 2)));
            if restarted {
                replica.restart();
            }
            replica.now_millis = NOW + delay;
            let expected = if delay <= WINDOW { written(1) } else { EXPIRED };
            assert_eq!(replica.one(attempt), expected, "{delay} ms later");
            assert_eq!(replica.get("a"), Some(("later".into(), 2)));
        }
    }
}

#[test]
fn a_delayed_delete_cannot_land_after_a_later_write() {
    for absent_at_first in [false, true] {
        let mut replica = Replica::new();
        if !absent_at_first {
            replica.one(put("a", "old", request(NOW, 1)));
        }
        let attempt = delete("a", request(NOW, 2));
        assert_eq!(replica.one(attempt.clone()), APPLIED);
        replica.one(put("a", "later", request(NOW, 3)));
        assert_eq!(replica.one(attempt.clone()), APPLIED);
        assert_eq!(replica.get("a").unwrap().0, "later");
        replica.now_millis = NOW + WINDOW + 1;
        assert_eq!(replica.one(attempt), EXPIRED);
        assert_eq!(replica.get("a").unwrap().0, "later");
    }
}

#[test]
fn a_write_older_than_the_window_is_refused_though_nobody_has_seen_it() {
    let mut replica = Replica::new();
    assert_eq!(
        replica.one(put("a", "1", request(NOW - WINDOW - 1, 1))),
        EXPIRED
    );
    assert_eq!(replica.get("a"), None);
    assert_eq!(
        replica.one(put("a", "1", request(NOW - WINDOW, 1))),
        written(1)
    );
}

#[test]
pub(super) fn a_follower_that_took_a_snapshot_remembers_what_the_sender_remembered() {
    let mut sender = Replica::new();
    sender.one(put("a", "1", request(NOW, 1)));
    sender.one(put("a", "2", request(NOW, 2)));
    let mut follower = Replica::new();
    sender.send_snapshot(&follower.store);
    follower.machine.reload().unwrap();
    assert_eq!(follower.machine.window, sender.machine.window);
    assert_eq!(follower.one(put("a", "1", request(NOW, 1))), written(1));
    assert_eq!(follower.get("a"), Some(("2".into(), 2)));
    assert_eq!(follower.one(put("a", "3", request(NOW, 3))), written(3));
}

/// The leader's clock is two days ahead for one entry. Right after that, writes with correct clocks
/// are accepted again, and earlier writes are still not applied twice.
#[test]
fn a_clock_that_was_far_ahead_does_not_lock_the_shard() {
    let mut replica = Replica::new();
    replica.one(put("a", "1", request(NOW, 1)));
    replica.now_millis = NOW + 48 * 3600 * 1000;
    replica.one(Command::Checkpoint { verify_id: 0 });
    replica.now_millis = NOW + 10;
    assert_eq!(replica.one(put("a", "1", request(NOW, 1))), EXPIRED);
    assert_eq!(replica.one(put("a", "2", request(NOW + 5, 2))), written(2));
    assert_eq!(replica.one(put("a", "2", request(NOW + 5, 2))), written(2));
}

#[test]
fn beyond_its_bound_a_shard_forgets_the_oldest_issued_and_refuses_them() {
    let bounds = WindowBounds {
        entries: 3,
        ..WindowBounds::default()
    };
    let mut replica = Replica::with(bounds);
    replica.now_millis = NOW + 4;
    for (n, issued) in [(1, NOW + 1), (2, NOW + 4), (3, NOW + 2), (4, NOW + 3)] {
        assert_eq!(replica.one(put("a", "v", request(issued, n))), written(n));
    }
    assert_eq!(replica.machine.meta().request_floor_millis, NOW + 1);
    assert_eq!(replica.one(put("a", "v", request(NOW + 1, 1))), EXPIRED);
    assert_eq!(
        replica.one(put("a", "v", request(NOW + 1, 9))),
        EXPIRED,
        "it can't be known"
    );
    assert_eq!(replica.one(put("a", "v", request(NOW + 2, 3))), written(3));
    replica.restart();
    assert_eq!(replica.one(put("a", "v", request(NOW + 1, 1))), EXPIRED);
    assert_eq!(replica.one(put("a", "v", request(NOW + 2, 3))), written(3));
}

#[test]
fn blocks_of_forgotten_requests_go_from_the_store() {
    let mut replica = Replica::new();
    let count = 3 * window::DROPPED_BLOCKS_PER_ENTRY;
    for n in 0..count as u64 {
        replica.one(put("a", "v", request(NOW + n, n)));
    }
    let stored = |replica: &Replica| {
        let range = keys::requests(SHARD, replica.machine.generation());
        let view = replica.store.view();
        view.scan(&range).count()
    };
    assert_eq!(stored(&replica), count);
    replica.now_millis = NOW + 2 * WINDOW;
    // An entry without a write deletes as many blocks as any other.
    for left in [2, 1, 0] {
        replica.one(Command::Checkpoint { verify_id: 0 });
        assert_eq!(stored(&replica), left * window::DROPPED_BLOCKS_PER_ENTRY);
        replica.restart();
    }
    assert!(replica.machine.window.is_empty());
    assert_eq!(replica.machine.window.blocks(), 0);
}

#[test]
fn a_refused_write_is_not_remembered() {
    let mut replica = Replica::new();
    let before = replica.machine.window.clone();
    replica.one(put("a", "1", request(NOW - WINDOW - 1, 1)));
    replica.one(Command::Seal);
    replica.one(put("a", "1", request(NOW, 1)));
    assert_eq!(replica.machine.window, before);
}

/// A client whose clock is ahead fills its part of the window. Writes of other clients are still
/// accepted.
#[test]
pub(super) fn writes_from_the_future_keep_nobody_else_from_writing() {
    let bounds = WindowBounds {
        entries: 8,
        ..WindowBounds::default()
    };
    let mut replica = Replica::with(bounds);
    let ahead = NOW + limits::MAX_CLOCK_AHEAD_MILLIS;
    let from_future = |n| put("a", "v", request(ahead, n));
    let outcomes: Vec<_> = (0..20).map(|n| replica.one(from_future(n))).collect();
    let taken = [written(1), written(2), written(3), written(4)];
    assert_eq!(outcomes[..4], taken);
    assert!(outcomes[4..].iter().all(|outcome| *outcome == AHEAD));
    for n in 0..20 {
        replica.now_millis += 1;
        let (now, id) = (replica.now_millis, 100 + n);
        assert_eq!(replica.one(put("b", "v", request(now, id))), written(5 + n));
        assert_eq!(replica.one(put("b", "v", request(now, id))), written(5 + n));
    }
    assert_eq!(replica.one(from_future(0)), written(1), "still remembered");
    replica.now_millis = ahead;
    assert_eq!(
        replica.one(from_future(4)),
        written(25),
        "its time has come"
    );
}

/// All clocks are a year ahead for some minutes. After that the shard accepts writes again, and
/// applies none twice.
#[test]
pub(super) fn a_shard_takes_writes_again_after_all_clocks_were_wrong() {
    const YEAR: u64 = 365 * 24 * 3600 * 1000;
    let mut replica = Replica::new();
    let before = put("a", "before", request(NOW, 1));
    assert_eq!(replica.one(before.clone()), written(1));
    for minute in 0..4 {
        replica.now_millis = NOW + YEAR + minute * 60_000;
        let wrong = put("a", "wrong", request(replica.now_millis, 2 + minute));
        assert_eq!(replica.one(wrong), written(2 + minute));
    }
    replica.one(delete("b", request(replica.now_millis, 9)));
    replica.now_millis = NOW + 400_000;
    let after = put("a", "after", request(replica.now_millis, 10));
    assert_eq!(replica.one(after.clone()), EXPIRED);
    assert_eq!(replica.one(Command::ResetClock), APPLIED);
    assert_eq!(replica.one(after.clone()), written(6));
    assert_eq!(replica.one(after), written(6), "a repetition");
    assert_eq!(replica.one(before), EXPIRED, "a late copy");
    assert_eq!(replica.get("a"), Some(("after".into(), 6)));
    replica.restart();
    // Timestamps are current again: neither written nor deleted items block transactions.
    let now = at(replica.now_millis + 1, 0);
    let both = || puts(&[("a", "1"), ("b", "1"), ("c", "1")]);
    assert_eq!(replica.one(prepare(7, now, both())), Response::Prepared);
    assert_eq!(replica.one(decide(7, now, true)), written(7));
    assert_eq!(replica.item("a").unwrap().timestamp, now);
}

/// A leader whose clock is minutes ahead is followed by one with the correct time. Writes with
/// correct times stay remembered.
#[test]
fn a_reset_forgets_nothing_of_the_present() {
    let mut replica = Replica::new();
    replica.now_millis = NOW + 500_000;
    replica.one(put("a", "ahead", request(replica.now_millis, 1)));
    replica.now_millis = NOW + 200_000;
    let present = put("a", "present", request(replica.now_millis + 30_000, 2));
    assert_eq!(replica.one(present.clone()), written(2));
    replica.one(Command::ResetClock);
    assert_eq!(replica.machine.meta().clock_millis, replica.now_millis);
    replica.restart();
    assert_eq!(replica.one(present), written(2));
    assert_eq!(replica.machine.window.len(), 1);
}

#[test]
fn a_clock_that_is_right_is_not_reset() {
    let mut replica = Replica::new();
    replica.one(put("a", "1", request(NOW, 1)));
    replica.now_millis = NOW - limits::MAX_CLOCK_AHEAD_MILLIS;
    replica.one(Command::ResetClock);
    assert_eq!(replica.machine.meta().clock_reset, None);
}
