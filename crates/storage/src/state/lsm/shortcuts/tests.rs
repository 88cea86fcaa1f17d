use std::collections::BTreeMap;

use bytes::Bytes;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use super::*;
use crate::state::lsm::tests::{put, quick_dir, stepped};
use crate::state::{Batch, LsmOptions, LsmStore, StateStore};

fn range(start: u8, end: u8) -> KeyRange {
    vec![start]..vec![end]
}

fn with_gap(shortcuts: &mut Shortcuts, range: &KeyRange) {
    let watch = shortcuts.watch(range).unwrap();
    shortcuts.settle(range, watch, Some(0));
}

fn join(shortcuts: &mut Shortcuts) {
    for gap in shortcuts.by_start.values_mut() {
        gap.learnt -= JOIN_AFTER;
    }
    shortcuts.tidy();
}

#[test]
fn a_run_of_puts_leaves_the_two_ends_of_a_gap() {
    let mut shortcuts = Shortcuts::default();
    with_gap(&mut shortcuts, &range(0, 100));
    for key in [50, 51, 52, 40] {
        shortcuts.put(&[key]);
    }
    let pieces = shortcuts.pieces(&range(0, 100), 0, false);
    assert_eq!(pieces, [Piece::Range(vec![40]..vec![52, 0])]);
}

#[test]
fn the_gaps_of_a_queue_are_joined_and_their_number_is_bounded() {
    let mut shortcuts = Shortcuts::default();
    for start in 0..20 {
        with_gap(&mut shortcuts, &range(start, start + 1));
    }
    assert_eq!(
        shortcuts.pieces(&range(0, 30), 0, true),
        [Piece::Range(range(20, 30))]
    );
    join(&mut shortcuts);
    assert_eq!(shortcuts.by_start.len(), 1);
    for number in 0..MOST_SHORTCUTS as u32 + 64 {
        shortcuts.add_hot(&(number | 1 << 31).to_be_bytes());
        shortcuts.pieces(&range(0, 30), 0, false);
    }
    assert!(shortcuts.by_start.len() < MOST_SHORTCUTS);
    assert!(shortcuts.has_gap_at(&[5]), "it is in use");
}

#[test]
fn a_joined_gap_holds_only_for_the_views_that_both_parts_hold_for() {
    for views in [[3, 7], [7, 3]] {
        let mut shortcuts = Shortcuts::default();
        for (part, view) in [range(0, 1), range(1, 2)].iter().zip(views) {
            let watch = shortcuts.watch(part).unwrap();
            shortcuts.settle(part, watch, Some(view));
        }
        join(&mut shortcuts);
        let pieces = |view| shortcuts.pieces(&range(0, 2), view, false);
        assert_eq!(pieces(6), [Piece::Range(range(0, 2))]);
        assert_eq!(pieces(7), []);
    }
}

#[test]
fn a_key_that_is_put_while_its_range_is_watched_stays_out_of_the_gap() {
    let dir = tempfile::tempdir().unwrap();
    let store = LsmStore::open(dir.path(), &LsmOptions::small()).unwrap();
    let (shortcuts, watched) = (&store.shared.shortcuts, range(0, 9));
    let watch = shortcuts.write().watch(&watched).unwrap();
    let mut batch = Batch::new();
    batch.put(vec![5], Bytes::new());
    store.write(batch).unwrap();
    shortcuts.write().settle(&watched, watch, Some(0));
    let keys: Vec<_> = store
        .view()
        .scan(&watched)
        .map(|it| it.unwrap().0)
        .collect();
    assert_eq!(keys, [vec![5]]);
}

#[test]
fn a_scan_learns_from_many_dead_entries_and_from_large_ones() {
    let dir = quick_dir();
    let options = LsmOptions {
        long_step: 20,
        pending_keys: 0,
        ..stepped()
    };
    let store = LsmStore::stepped(dir.path(), &options).unwrap();
    for (first, keys, bytes) in [(1, 2, 1), (3, 10, 1), (5, 1, 30_000), (7, 20, 1)] {
        let mut deletions = Batch::new();
        for key in 0..keys {
            store.write(put(vec![first, key], vec![0; bytes])).unwrap();
            store.write(put(vec![first + 1], vec![0; bytes])).unwrap();
            deletions.delete(vec![first, key]);
        }
        if first == 7 {
            store.drop_ranges(&[range(7, 8)]).unwrap();
        } else {
            store.write(deletions).unwrap();
        }
    }
    assert_eq!(store.view().scan(&range(0, 9)).count(), 4);
    let shortcuts = store.shared.shortcuts.read();
    let learnt = shortcuts
        .by_start
        .iter()
        .map(|(start, it)| (start[0], it.kind == Kind::Hot));
    assert_eq!(
        learnt.collect::<Vec<_>>(),
        [(2, false), (4, false), (6, false), (8, true)]
    );
}

/// Every step counts as long, so the store learns all that it can. Views and scans are used after
/// further writes.
#[test]
fn scans_with_shortcuts_return_what_their_views_have() {
    for seed in 0..30 {
        let dir = tempfile::tempdir().unwrap();
        let options = LsmOptions {
            long_step: 0,
            ..LsmOptions::small()
        };
        let store = LsmStore::open(dir.path(), &options).unwrap();
        let mut rng = StdRng::seed_from_u64(seed);
        let mut model = BTreeMap::<Vec<u8>, Bytes>::new();
        let (mut views, mut scans) = (Vec::new(), Vec::new());
        for step in 0..150_u8 {
            let mut batch = Batch::new();
            for _ in 0..rng.random_range(0..4) {
                let key = vec![rng.random_range(0..20); rng.random_range(1..3)];
                if rng.random_bool(0.3) {
                    let value = Bytes::from(vec![step]);
                    batch.put(key.clone(), value.clone());
                    model.insert(key, value);
                } else {
                    model.remove(&key);
                    batch.delete(key);
                }
            }
            store.write(batch).unwrap();
            views.push((store.view(), model.clone()));
            let (view, had) = &views[views.len() - 1 - rng.random_range(0..views.len().min(9))];
            let range = range(rng.random_range(0..12), rng.random_range(8..21));
            let expected = had.iter().filter(|(key, _)| range.contains(*key));
            let mut expected: Vec<_> = expected
                .map(|(key, it)| (Bytes::from(key.clone()), it.clone()))
                .collect();
            let scan = if rng.random() {
                expected.reverse();
                view.scan_back(&range)
            } else {
                view.scan(&range)
            };
            scans.push((scan, expected));
            if scans.len() > 2 {
                let (scan, expected) = scans.swap_remove(rng.random_range(0..3));
                assert_eq!(
                    scan.map(Result::unwrap).collect::<Vec<_>>(),
                    expected,
                    "{seed} {step}"
                );
            }
        }
        let shortcuts = store.shared.shortcuts.read();
        assert!(
            shortcuts
                .by_start
                .values()
                .any(|it| matches!(it.kind, Kind::Gap(_)))
        );
        assert!(shortcuts.by_start.values().any(|it| it.kind == Kind::Hot));
    }
}

#[cfg(feature = "mutants")]
#[test]
fn gaps_that_hide_keys_are_noticed() {
    use mutants::Mutant;
    let scans = scans_with_shortcuts_return_what_their_views_have;
    let cases: [(Mutant, fn()); 5] = [
        (Mutant("GapForOlderView"), scans),
        (Mutant("GapSurvivesPut"), scans),
        (Mutant("GapUnverified"), scans),
        (
            Mutant("WatchedRangeSurvivesPut"),
            a_key_that_is_put_while_its_range_is_watched_stays_out_of_the_gap,
        ),
        (
            Mutant("JoinedGapTakesOlderView"),
            a_joined_gap_holds_only_for_the_views_that_both_parts_hold_for,
        ),
    ];
    for (mutant, test) in cases {
        assert!(mutants::is_noticed(mutant, test), "{mutant}");
    }
}
