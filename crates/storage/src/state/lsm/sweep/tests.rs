//! Sweeps of a store without threads. The [model](super::super::model) adds random ones.

use std::path::Path;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

use model::ShardId;

use super::super::tests::{flip, put, quick_dir, random_bytes, stepped};
use super::*;
use crate::keys::{self, Key};
use crate::state::{Batch, LsmOptions, LsmStore, StateStore as _};

const SHARD: ShardId = ShardId {
    table: model::TableId(1),
    number: 0,
};
const ITEMS: u64 = 200;

/// Random bytes, which compression leaves whole.
fn secret(number: u64, kind: u64) -> Bytes {
    random_bytes(number * 4 + kind, 24)
}

fn key(number: u64) -> Bytes {
    keys::item(SHARD, 1, &model::Key::new(secret(number, 0)).unwrap())
}

fn options() -> LsmOptions {
    LsmOptions {
        most_table_bytes: 8 << 10,
        ..stepped()
    }
}

/// Writes the items to several tables.
fn fill(store: &LsmStore) {
    let mut batch = Batch::new();
    for number in 0..ITEMS {
        batch.put(
            key(number),
            [secret(number, 1), random_bytes(number * 4 + 2, 200)].concat(),
        );
    }
    store.write_table(batch);
}

fn delete(store: &LsmStore, number: u64) {
    let mut batch = Batch::new();
    batch.delete(key(number));
    store.write(batch).unwrap();
}

fn has(dir: &Path, bytes: &[u8]) -> bool {
    dir.read_dir().unwrap().any(|entry| {
        let path = entry.unwrap().path();
        match std::fs::read(&path) {
            Ok(file) => file.windows(bytes.len()).any(|it| it == bytes),
            Err(_) => has(&path, bytes),
        }
    })
}

/// Takes steps and does the work of the threads, until the sweep ends or can't go on.
fn run(store: &LsmStore, sweep: &mut Sweep) -> SweepOutcome {
    loop {
        while store.shared.release() {}
        let step = store.shared.step_sweep(sweep.clone()).unwrap();
        *sweep = step.sweep;
        match step.outcome {
            SweepOutcome::Progress => {}
            SweepOutcome::Waits => store.flush(),
            SweepOutcome::FilesInUse if store.shared.release() => {}
            outcome => return outcome,
        }
    }
}

#[test]
fn old_values_and_deleted_keys_leave_all_files() {
    let dir = quick_dir();
    let store = LsmStore::stepped(dir.path(), &options()).unwrap();
    fill(&store);
    std::fs::write(dir.path().join(journal::CUT), secret(7, 1)).unwrap();
    delete(&store, 7);
    delete(&store, 8);
    store.write(put(key(9), "new")).unwrap();
    let mut dropped = key(10).to_vec()..key(10).to_vec();
    dropped.start.truncate(26);
    dropped.end = [&dropped.start[..], &[u8::MAX]].concat();
    store.drop_ranges(&[dropped]).unwrap();
    assert_eq!(run(&store, &mut Sweep::default()), SweepOutcome::Ended);
    for number in 6..12 {
        let found = [0, 1].map(|kind| has(dir.path(), &secret(number, kind)));
        let expected = match number {
            7 | 8 | 10 => [false, false],
            9 => [true, false],
            _ => [true, true],
        };
        assert_eq!(found, expected, "item {number}");
    }
}

#[test]
fn only_tables_with_old_data_are_rewritten_and_an_unchanged_store_is_hardly_read() {
    let dir = quick_dir();
    let store = LsmStore::stepped(dir.path(), &options()).unwrap();
    let meta = Key::Meta {
        shard: SHARD,
        generation: 1,
    };
    store.write(put(meta.encode(), "old")).unwrap();
    fill(&store);
    let mut sweep = Sweep::default();
    run(&store, &mut sweep);
    store.write(put(meta.encode(), "new")).unwrap();
    store.write(put(key(ITEMS), "added")).unwrap();
    let misses = store.activity().block_misses;
    run(&store, &mut sweep);
    assert_eq!(store.activity().compacted_bytes, 0);
    assert!(store.activity().block_misses - misses < 10);

    delete(&store, 7);
    run(&store, &mut sweep);
    assert!(!has(dir.path(), &secret(7, 1)));
    let activity = store.activity();
    assert!(activity.compacted_bytes < activity.table_bytes / 3);
}

#[test]
fn a_stored_position_has_no_key_and_goes_on_after_a_restart() {
    let dir = quick_dir();
    let open = || LsmStore::stepped(dir.path(), &options()).unwrap();
    let mut store = open();
    fill(&store);
    (0..ITEMS).step_by(10).for_each(|it| delete(&store, it));
    let mut sweep = Sweep::default();
    loop {
        let step = store.shared.step_sweep(sweep).unwrap();
        match step.outcome {
            SweepOutcome::Ended => break,
            SweepOutcome::Waits => store.flush(),
            _ => {}
        }
        sweep = step.sweep;
        // A second step moves the cursor on from a shortened key.
        if matches!(sweep.stage, Stage::Pass { .. }) {
            sweep = store.shared.step_sweep(sweep).unwrap().sweep;
        }
        sweep = sweep.without_user_data();
        assert!(!matches!(&sweep.stage, Stage::Pass { from, .. } if from.len() > 26));
        drop(store);
        store = open();
    }
    for number in 0..ITEMS {
        assert_eq!(has(dir.path(), &secret(number, 0)), number % 10 > 0);
    }
}

#[test]
fn a_sweep_waits_for_room_and_for_readers() {
    let (dir, free) = (quick_dir(), Arc::new(AtomicU64::new(100)));
    let gauge = Arc::clone(&free);
    let gauge = Box::new(move || gauge.load(Relaxed));
    let store = LsmStore::without_threads(dir.path(), &options(), gauge).unwrap();
    fill(&store);
    let reader = store.view();
    delete(&store, 7);
    let mut sweep = Sweep::default();
    assert_eq!(run(&store, &mut sweep), SweepOutcome::NoRoom);
    free.store(u64::MAX, Relaxed);
    assert_eq!(run(&store, &mut sweep), SweepOutcome::FilesInUse);
    assert!(reader.get(&key(7)).unwrap().is_some());
    drop(reader);
    assert_eq!(run(&store, &mut sweep), SweepOutcome::Ended);
    assert!(!has(dir.path(), &secret(7, 1)));
}

#[test]
fn what_cant_be_read_does_not_count_as_erased() {
    let dir = quick_dir();
    let store = LsmStore::stepped(dir.path(), &options()).unwrap();
    fill(&store);
    let tree = Arc::clone(&store.shared.views.version().tree);
    flip(tree.runs[0][1].path(), 100);
    drop(tree);
    let mut sweep = Sweep::default();
    assert_eq!(run(&store, &mut sweep), SweepOutcome::Unreadable);
    assert!(store.shared.examine_suspects());
    store.settle();
    assert_eq!(run(&store, &mut sweep), SweepOutcome::EndedWithHole);
    assert_eq!((sweep.swept, store.holes().len()), (None, 1));

    store.drop_ranges(&[keys::shard(SHARD)]).unwrap();
    store.settle();
    assert_eq!(run(&store, &mut sweep), SweepOutcome::Ended);
    let is_left = |number| has(dir.path(), &secret(number, 0));
    assert!(!(0..ITEMS).any(is_left), "the finding has kept a key");
}

#[cfg(feature = "mutants")]
#[test]
fn the_mutants_are_noticed() {
    use mutants::{Mutant, is_noticed};

    let test = old_values_and_deleted_keys_leave_all_files;
    assert!(is_noticed(Mutant("SweepKeepsDeletions"), test));
    let test = a_sweep_waits_for_room_and_for_readers;
    assert!(is_noticed(Mutant("SweepLeavesFiles"), test));
}
