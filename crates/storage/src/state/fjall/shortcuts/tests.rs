use std::collections::BTreeMap;

use bytes::Bytes;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use super::*;
use crate::state::{Batch, FjallOptions, FjallStore, StateStore};

fn range(start: u8, end: u8) -> KeyRange {
    vec![start]..vec![end]
}

fn with_gap(shortcuts: &mut Shortcuts, range: &KeyRange) {
    let watch = shortcuts.watch(range).unwrap();
    shortcuts.settle(range, watch, Some(0));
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
    for gap in shortcuts.by_start.values_mut() {
        gap.learnt -= JOIN_AFTER;
    }
    shortcuts.tidy();
    assert_eq!(shortcuts.by_start.len(), 1);
    for number in 0..MOST_SHORTCUTS as u32 + 64 {
        shortcuts.add_hot(&(number | 1 << 31).to_be_bytes());
        shortcuts.pieces(&range(0, 30), 0, false);
    }
    assert!(shortcuts.by_start.len() < MOST_SHORTCUTS);
    assert!(shortcuts.has_gap_at(&[5]), "it is in use");
}

/// Every step counts as slow, so the store learns all that it can. Views and scans are used after
/// further writes.
#[test]
fn scans_with_shortcuts_return_what_their_views_have() {
    for seed in 0..30 {
        let dir = tempfile::tempdir().unwrap();
        let options = FjallOptions {
            slow_step: Duration::ZERO,
            ..FjallOptions::small()
        };
        let store = FjallStore::open(dir.path(), &options).unwrap();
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
    use mutants::Mutant::{GapForOlderView, GapSurvivesPut, GapUnverified};
    for mutant in [GapForOlderView, GapSurvivesPut, GapUnverified] {
        let test = scans_with_shortcuts_return_what_their_views_have;
        assert!(mutants::is_noticed(mutant, test), "{mutant}");
    }
}
