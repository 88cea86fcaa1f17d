//! The anomalies of the literature (Adya's thesis; Berenson et al., SIGMOD 1995; Cerone et al.,
//! CONCUR 2015; Bailis et al., SIGMOD 2014). Each test is a script that would trigger the anomaly.

use model::{CancellationReason, Condition};
use txn::coordinator::{Conclusion, Vote};

use crate::model::{Transaction, World, read, transact, write, write_if};

/// Two transactions write the same two keys; their writes must not mix.
#[test]
fn dirty_write() {
    let mut world = World::new(2);
    let mut one = Transaction::begin(&mut world, &[write(0, "x", 1), write(1, "y", 1)]);
    one.prepare_all(&mut world);
    // The other transaction finds a lock on the first shard that it reaches. So does a plain put.
    let two = transact(&mut world, &[write(0, "x", 2), write(1, "y", 2)]);
    assert_eq!(two, Conclusion::Cancelled);
    assert_eq!(
        world.put(1, "y", 3),
        Err(CancellationReason::TransactionConflict)
    );
    assert_eq!(
        world.delete(0, "x"),
        Err(CancellationReason::TransactionConflict)
    );
    one.run(&mut world);
    assert_eq!(one.answer, Some(Conclusion::Committed));
    assert_eq!((world.get(0, "x"), world.get(1, "y")), (Some(1), Some(1)));
}

/// Two transactions reach the shards in opposite orders. At least one fails, and neither waits
/// forever.
#[test]
fn opposite_orders_don_t_wait_for_each_other() {
    let mut world = World::new(2);
    let writes = |value| [write(0, "x", value), write(1, "y", value)];
    let mut one = Transaction::begin(&mut world, &writes(1));
    let mut two = Transaction::begin(&mut world, &writes(2));
    for transaction in [&mut one, &mut two] {
        transaction.carry_out(&mut world, |e| {
            matches!(e, txn::coordinator::Effect::Create(_))
        });
        transaction.carry_out(&mut world, |e| *e == txn::coordinator::Effect::Stamp);
    }
    one.prepare(&mut world, 0);
    two.prepare(&mut world, 1);
    one.prepare(&mut world, 1);
    two.prepare(&mut world, 0);
    one.run(&mut world);
    two.run(&mut world);
    assert_eq!(one.answer, Some(Conclusion::Cancelled));
    assert_eq!(two.answer, Some(Conclusion::Cancelled));
    assert!(!world.is_locked(0, "x") && !world.is_locked(1, "y"));
    assert_eq!((world.get(0, "x"), world.get(1, "y")), (None, None));
}

/// Two increments, each conditional on the value that it read. One of them must fail.
#[test]
fn lost_update() {
    let mut world = World::new(2);
    world.put(0, "x", 10).unwrap();
    let version = world.version(0, "x");
    let increment = |other| {
        let condition = Condition::VersionIs(version);
        [write_if(0, "x", 11, condition), write(1, other, 1)]
    };
    let mut one = Transaction::begin(&mut world, &increment("one"));
    one.prepare_all(&mut world);
    let two = transact(&mut world, &increment("two"));
    assert_eq!(two, Conclusion::Cancelled);
    one.run(&mut world);
    assert_eq!(one.answer, Some(Conclusion::Committed));
    // A later attempt fails because the version has changed.
    let mut three = Transaction::begin(&mut world, &increment("three"));
    three.run(&mut world);
    assert_eq!(three.answer, Some(Conclusion::Cancelled));
    let refused = Vote::Rejected(vec![Some(CancellationReason::ConditionFailed)]);
    assert!(three.coordinator.votes().any(|vote| *vote == refused));
    assert_eq!(world.get(0, "x"), Some(11));
}

/// A reader sees `x` before a transaction and `y` after it.
fn read_skew() {
    let mut world = World::new(2);
    transact(&mut world, &[write(0, "x", 50), write(1, "y", 50)]);
    let sum = read(&mut world, &[(0, "x"), (1, "y")], |world, round, read| {
        if (round, read) == (0, 0) {
            let moved = transact(world, &[write(0, "x", 0), write(1, "y", 100)]);
            assert_eq!(moved, Conclusion::Committed);
        }
    });
    assert_eq!(sum, Some(vec![Some(0), Some(100)]));
}

/// During the whole read, a transaction is applied on one shard but not yet on the other.
fn fractured_read() {
    let mut world = World::new(2);
    transact(&mut world, &[write(0, "x", 50), write(1, "y", 50)]);
    let mut moved = Transaction::begin(&mut world, &[write(0, "x", 0), write(1, "y", 100)]);
    moved.prepare_all(&mut world);
    moved.write(&mut world);
    moved.apply(&mut world, 0);
    let keys = [(0, "x"), (1, "y")];
    assert_eq!(read(&mut world, &keys, |_, _, _| {}), None);
    moved.run(&mut world);
    let after = read(&mut world, &keys, |_, _, _| {});
    assert_eq!(after, Some(vec![Some(0), Some(100)]));
}

/// A whole transaction runs between the rounds of a read, except that one shard has not applied it
/// yet.
fn a_lock_in_the_second_round() {
    let mut world = World::new(2);
    transact(&mut world, &[write(0, "x", 50), write(1, "y", 50)]);
    let mut moved = None;
    let keys = [(1, "y"), (0, "x")];
    let state = read(&mut world, &keys, |world, round, read| {
        match (round, read) {
            // After the second round has read `y`, which is still unlocked: prepare, decide, and
            // apply to `y` alone.
            (1, 0) => {
                let mut new = Transaction::begin(world, &[write(0, "x", 0), write(1, "y", 100)]);
                new.prepare_all(world);
                new.write(world);
                new.apply(world, 1);
                // A client that sees this value and continues from there …
                assert_eq!(world.get(1, "y"), Some(100));
                moved = Some(new);
            }
            (2, 1) => moved.as_mut().unwrap().run(world),
            _ => {}
        }
    });
    // … must not be contradicted by an older state, nor by a mixed one.
    assert_eq!(state, Some(vec![Some(100), Some(0)]));
}

#[test]
fn reads_show_one_state() {
    read_skew();
    fractured_read();
    a_lock_in_the_second_round();
}

/// Each of two transactions takes one doctor off call and must leave at least one on call.
#[test]
fn write_skew() {
    let mut world = World::new(2);
    transact(&mut world, &[write(0, "alice", 1), write(1, "bob", 1)]);
    let (alice, bob) = (world.version(0, "alice"), world.version(1, "bob"));
    // A value that a decision depends on must be part of the transaction. So the transaction writes
    // it unchanged, on the condition that it has not changed.
    let alice_leaves = [
        write(0, "alice", 0),
        write_if(1, "bob", 1, Condition::VersionIs(bob)),
    ];
    let bob_leaves = [
        write_if(0, "alice", 1, Condition::VersionIs(alice)),
        write(1, "bob", 0),
    ];
    let mut one = Transaction::begin(&mut world, &alice_leaves);
    one.prepare_all(&mut world);
    assert_eq!(transact(&mut world, &bob_leaves), Conclusion::Cancelled);
    one.run(&mut world);
    assert_eq!(transact(&mut world, &bob_leaves), Conclusion::Cancelled);
    let on_call = (world.get(0, "alice"), world.get(1, "bob"));
    assert_eq!(on_call, (Some(0), Some(1)));
}

/// Two clients write different keys and two others read both. The readers must not see the two
/// writes in different orders.
#[test]
fn long_fork() {
    let mut world = World::new(2);
    transact(&mut world, &[write(0, "x", 0), write(1, "y", 0)]);
    let keys = [(0, "x"), (1, "y")];
    let mut other = None;
    // While the first reader is between its two keys, `x` is written, another reader reads both
    // keys, and then `y` is written.
    let one = read(&mut world, &keys, |world, round, at| {
        if (round, at) == (0, 0) {
            world.put(0, "x", 1).unwrap();
            other = read(world, &keys, |_, _, _| {});
            world.put(1, "y", 1).unwrap();
        }
    });
    assert_eq!(other, Some(vec![Some(1), Some(0)]));
    // The first reader must not return the new `y` with the old `x`.
    assert_eq!(one, Some(vec![Some(1), Some(1)]));
}

/// A key that is absent before and after, but existed in between.
#[test]
fn an_absent_key_that_came_and_went_is_noticed() {
    let mut world = World::new(2);
    world.put(1, "y", 1).unwrap();
    let keys = [(0, "x"), (1, "y")];
    let mut rounds = 0;
    let state = read(&mut world, &keys, |world, round, at| {
        rounds = round;
        if (round, at) == (0, 1) {
            world.put(0, "x", 1).unwrap();
            world.delete(0, "x").unwrap();
        }
    });
    assert_eq!(state, Some(vec![None, Some(1)]));
    assert_eq!(rounds, 2, "the second round does not agree with the first");
}

#[cfg(feature = "mutants")]
#[test]
fn the_mutants_are_noticed() {
    use mutants::{Mutant, is_noticed};
    assert!(is_noticed(Mutant("SecondRoundSkipped"), read_skew));
    assert!(is_noticed(
        Mutant("SecondRoundAcceptsLocks"),
        fractured_read
    ));
}
