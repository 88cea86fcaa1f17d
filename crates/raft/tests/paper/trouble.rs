//! Followers that are full, that have lost entries, or that receive the state of a replaced leader.
//! Not covered by the paper.

use bytes::Bytes;
use raft::{Body, Fitness, Index, Replica, Restored, Term};

use crate::common::{
    ELECTION_TICKS, HEARTBEAT_TICKS, ack, append, entries, id, matched, message, sent_to,
};

use super::{appends, heartbeat, node, node_with, rejected, replicating, ticks};

fn says(fitness: Fitness) -> Body {
    Body::HeartbeatAck {
        read_sequence: 0,
        promise_millis: 0,
        applied: Index(1),
        fitness,
    }
}

#[test]
fn a_full_follower_confirms_no_entries_and_still_votes_and_learns_what_is_committed() {
    let mut node = node(1);
    node.answer(message(2, 1, 1, append((0, 0), entries(1, &[1, 1]), 1)));
    node.replica.set_fitness(Fitness::Full);
    let sent = node.answer(message(2, 1, 1, append((2, 1), entries(3, &[1]), 2)));
    let said = sent_to(&sent, 2);
    assert!(
        matches!(
            said[..],
            [Body::HeartbeatAck {
                fitness: Fitness::Full,
                ..
            }]
        ),
        "{said:?}"
    );
    assert_eq!(node.replica.last_index(), Index(2));
    node.answer(message(2, 1, 1, heartbeat(2)));
    assert_eq!(node.replica.committed(), Index(2));
    node.replica.set_fitness(Fitness::Leading);
    let sent = node.answer(message(2, 1, 1, append((2, 1), entries(3, &[1]), 2)));
    assert!(sent_to(&sent, 2).contains(&matched(3)));
}

#[test]
fn a_leader_sends_nothing_to_a_full_follower_until_it_has_room_and_commits_with_the_others() {
    let mut node = replicating();
    node.replica.propose(Bytes::from("a")).unwrap();
    node.settle();
    node.answer(message(3, 1, 1, says(Fitness::Full)));
    node.answer(message(2, 1, 1, matched(2)));
    for _ in 0..3 {
        node.replica.propose(Bytes::from("b")).unwrap();
        let sent = node.settle();
        assert_eq!(appends(&sent, 3), []);
        assert_eq!(appends(&sent, 2).len(), 1);
        ticks(&mut node, HEARTBEAT_TICKS);
        node.answer(message(3, 1, 1, says(Fitness::Full)));
        node.answer(message(2, 1, 1, ack(0)));
    }
    node.answer(message(2, 1, 1, matched(5)));
    assert_eq!(node.replica.committed(), Index(5));
    let sent = node.answer(message(3, 1, 1, says(Fitness::Following)));
    assert_eq!(appends(&sent, 3), [(1, vec![2, 3, 4, 5])]);
}

#[test]
fn a_follower_that_lost_what_it_had_confirmed_counts_for_nothing_and_is_fed_again() {
    let mut node = replicating();
    for _ in 0..4 {
        node.replica.propose(Bytes::from("x")).unwrap();
    }
    node.settle();
    node.answer(message(3, 1, 1, matched(5)));
    assert_eq!(node.replica.committed(), Index(5));
    // The follower's log now ends at 2.
    let mut lost = Vec::new();
    let mut fed = Vec::new();
    for _ in 0..4 * ELECTION_TICKS {
        node.replica.tick();
        node.answer(message(2, 1, 1, ack(0)));
        node.replica.step(message(3, 1, 1, rejected(5, (2, 1))));
        let effects = node.drain();
        lost.extend(effects.lost);
        fed.extend(appends(&effects.send, 3));
        node.settle();
        if !lost.is_empty() {
            break;
        }
    }
    assert_eq!(lost, [(id(3), Index(5))]);
    assert_eq!(fed.last(), Some(&(2, vec![3, 4, 5])));
    node.replica.propose(Bytes::from("y")).unwrap();
    node.settle();
    assert_eq!(node.replica.committed(), Index(5), "it doesn't count");
    node.answer(message(3, 1, 1, matched(6)));
    assert_eq!(node.replica.committed(), Index(6));
}

#[test]
fn an_answer_that_is_late_is_not_taken_for_a_loss() {
    let mut node = replicating();
    node.replica.propose(Bytes::from("x")).unwrap();
    node.settle();
    node.answer(message(3, 1, 1, matched(2)));
    for _ in 0..4 * ELECTION_TICKS {
        node.replica.tick();
        node.replica.step(message(3, 1, 1, rejected(1, (0, 0))));
        assert_eq!(node.drain().lost, []);
        node.answer(message(3, 1, 1, matched(2)));
    }
}

#[test]
fn a_follower_that_hears_of_a_commit_which_it_has_not_asks_for_the_entries() {
    let mut node = node_with(&[1], 1, 0);
    let sent = node.answer(message(2, 1, 1, heartbeat(2)));
    assert!(sent_to(&sent, 2).contains(&rejected(2, (1, 1))));
    assert_eq!(node.replica.committed(), Index(0), "nor the one it has");
    assert_eq!(node.replica.latest_committed(), Index(2));
}

#[test]
fn the_state_of_a_deposed_leader_brings_the_term_of_its_last_entry() {
    let mut node = node(3);
    node.answer(message(1, 3, 5, heartbeat(0)));
    node.replica
        .accept_snapshot(id(1), Term(5), Index(40))
        .unwrap();
    let mut state = node.store.clone();
    (state.index, state.term) = (Index(40), Term(6));
    node.install(&state);
    node.settle();
    assert_eq!(node.disk.hard.term, Term(6));
    node.crash();
    node.restart(0);
    assert_eq!(node.replica.last_index(), Index(40));
}

#[test]
fn what_is_not_applied_or_not_durable_is_the_backlog() {
    let mut node = node(1);
    let three = entries(1, &[1, 1, 1]);
    let sizes: Vec<_> = three.iter().map(raft::Entry::size).collect();
    node.replica
        .step(message(2, 1, 1, append((0, 0), three, 2)));
    assert_eq!(node.replica.backlog_bytes(), sizes.iter().sum::<usize>());
    node.drain();
    node.apply(2);
    assert_eq!(node.replica.backlog_bytes(), sizes.iter().sum::<usize>());
    node.sync(1);
    assert_eq!(node.replica.backlog_bytes(), sizes[2]);
    let restored = Restored {
        entries: entries(1, &[1, 1, 1]),
        hard_state: node.disk.hard,
        applied: Index(1),
        applied_term: Term(1),
        ..Restored::default()
    };
    let restored = Replica::new(node.config.clone(), restored).unwrap();
    assert_eq!(restored.backlog_bytes(), sizes[1] + sizes[2]);
}

#[cfg(feature = "mutants")]
#[test]
fn a_state_that_leaves_the_term_as_it_was_is_noticed() {
    assert!(mutants::is_noticed(
        mutants::Mutant("SnapshotLeavesTerm"),
        the_state_of_a_deposed_leader_brings_the_term_of_its_last_entry
    ));
}

#[test]
fn a_repeated_probe_has_no_large_entries_which_follow_its_answer() {
    let mut node = replicating();
    for bytes in [2000, 1] {
        node.replica.propose(vec![7; bytes].into()).unwrap();
        node.settle();
    }
    let probe = appends(&node.answer(message(2, 1, 1, rejected(2, (1, 1)))), 2);
    assert!(
        matches!(&probe[..], [(1, entries)] if entries[0] == 2),
        "{probe:?}"
    );
    let sent = ticks(&mut node, HEARTBEAT_TICKS);
    assert_eq!(appends(&sent, 2), [(1, vec![])]);
    let sent = node.answer(message(2, 1, 1, matched(1)));
    assert_eq!(appends(&sent, 2)[0], probe[0]);
}

#[test]
fn a_follower_that_knows_of_later_commits_does_not_quiesce() {
    for (latest, quiesces) in [(1, true), (2, false)] {
        let mut node = node_with(&[1], 1, 1);
        let (committed, latest, read_sequence) = (Index(1), Index(latest), 0);
        node.answer(message(
            2,
            1,
            1,
            Body::Heartbeat {
                committed,
                read_sequence,
                latest,
                first_needed: Index(1),
            },
        ));
        let (last_index, last_term) = (Index(1), Term(1));
        node.answer(message(
            2,
            1,
            1,
            Body::Quiesce {
                last_index,
                last_term,
                first_needed: Index(1),
            },
        ));
        assert_eq!(node.replica.is_quiesced(), quiesces);
    }
}
