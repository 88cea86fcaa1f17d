//! When a tree has a filter. The model also checks gets beside deletions, crashes and old views.

use super::super::pacing::MergePace;
use super::super::plan::{Kind, Merge};
use super::super::tests::{flip, put, quick_dir, stepped, until};
use super::super::{LsmOptions, LsmStore};
use super::*;
use crate::state::StateStore as _;

const KEYS_PER_RUN: usize = 50;

fn key(run: usize, number: usize) -> String {
    format!("key {number} of run {run}")
}

fn add_runs(store: &LsmStore, runs: std::ops::Range<usize>) {
    for run in runs {
        let puts = (0..KEYS_PER_RUN).map(|it| put(key(run, it), "value"));
        store.write_all(puts.collect()).unwrap();
        store.flush();
    }
}

/// How many keys of this run pass the filter of the newest tree.
fn passing(store: &LsmStore, run: usize) -> Option<usize> {
    let filter = store.shared.views.version().tree.first_filter.clone()?;
    let passes = |number: &usize| filter.may_have(Probe::new(key(run, *number).as_bytes()));
    Some((0..KEYS_PER_RUN).filter(passes).count())
}

fn roomy() -> LsmOptions {
    LsmOptions {
        recent_bytes: 1 << 20,
        ..stepped()
    }
}

#[test]
fn a_start_builds_the_filter_in_the_background() {
    let dir = quick_dir();
    add_runs(&LsmStore::stepped(dir.path(), &roomy()).unwrap(), 0..6);
    let mut store = LsmStore::stepped(dir.path(), &roomy()).unwrap();
    let items = store.shared.shares().items;
    assert!(store.shared.fill_filter());
    assert_eq!(passing(&store, 0), None);

    store.start("state-filter", Shared::run_filter).unwrap();
    until("the filter", || passing(&store, 0).is_some());
    assert_eq!(passing(&store, 5), Some(KEYS_PER_RUN));
    assert_eq!(passing(&store, 6), Some(0));
    let bytes = store.shared.first_filters.bytes();
    assert!(bytes > 0);
    assert_eq!(store.shared.shares().items, items - bytes);
}

#[test]
fn flushes_and_merges_keep_the_filter_without_reading_for_it() {
    let dir = quick_dir();
    let store = LsmStore::stepped(dir.path(), &roomy()).unwrap();
    let shared = &store.shared;
    add_runs(&store, 0..6);
    while shared.fill_filter() {}
    let merge = Merge {
        parts: (0..6).map(|run| (run, 0..1)).collect(),
        kind: Kind::NewLevel,
    };
    let merged = shared.write_merge(merge, u64::MAX, &MergePace::default());
    add_runs(&store, 6..8);
    let counts = || [0, 7].map(|run| passing(&store, run));
    assert_eq!(counts(), [Some(KEYS_PER_RUN); 2]);

    shared.install_merge(merged.unwrap()).unwrap();
    assert_eq!(counts(), [Some(0), Some(KEYS_PER_RUN)]);
    let rewrite = Merge::rewrite(1, 0);
    let pace = MergePace::default();
    shared.merge(Some(rewrite), u64::MAX, &pace).unwrap();
    assert_eq!(passing(&store, 6), Some(KEYS_PER_RUN));
    assert!(!shared.fill_filter());
}

#[test]
fn keys_beyond_the_budget_end_the_filter() {
    let dir = quick_dir();
    let store = LsmStore::stepped(dir.path(), &stepped()).unwrap();
    let shared = &store.shared;
    let fitting = 10;
    assert_eq!(shared.most_filtered_keys() as usize / KEYS_PER_RUN, fitting);
    add_runs(&store, 0..6);
    while shared.fill_filter() {}
    add_runs(&store, 6..fitting);
    assert_eq!(passing(&store, fitting - 1), Some(KEYS_PER_RUN));
    assert_eq!(shared.first_filters.bytes(), stepped().recent_bytes / 32);

    add_runs(&store, fitting..fitting + 1);
    assert!(!shared.fill_filter());
    assert_eq!(
        (passing(&store, 0), shared.first_filters.bytes()),
        (None, 0)
    );
}

fn build_beside_a_rewrite_and_a_bad_block() {
    let dir = quick_dir();
    let store = LsmStore::stepped(dir.path(), &roomy()).unwrap();
    let shared = &store.shared;
    let assert_found = || {
        for run in 0..6 {
            assert!(store.view().get(key(run, 0).as_bytes()).unwrap().is_some());
        }
    };
    add_runs(&store, 0..6);
    assert!(shared.fill_filter());
    assert_found();

    let rewrite = Merge::rewrite(3, 0);
    let pace = MergePace::default();
    shared.merge(Some(rewrite), u64::MAX, &pace).unwrap();
    for _ in 1..5 {
        shared.fill_filter();
    }
    let last = Arc::clone(&shared.views.version().tree.runs[5][0]);
    flip(last.path(), 50);
    while shared.fill_filter() {}
    flip(last.path(), 50);
    assert_found();

    assert!(shared.examine_suspects());
    shared.has_urgent_work.store(false, Relaxed);
    shared
        .merge(Some(Merge::rewrite(5, 0)), u64::MAX, &pace)
        .unwrap();
    while shared.fill_filter() {}
    assert_found();
    assert_eq!(passing(&store, 6), Some(0));
}

#[test]
fn no_key_is_hidden_while_the_filter_is_built() {
    build_beside_a_rewrite_and_a_bad_block();
}

#[cfg(feature = "mutants")]
#[test]
fn the_build_notices_each_broken_rule() {
    use mutants::{Mutant, is_noticed};
    for mutant in [
        Mutant("FilterSkipsError"),
        Mutant("FilterTrustsAnyMerge"),
        Mutant("IncompleteFilterUsed"),
    ] {
        let build = build_beside_a_rewrite_and_a_bad_block;
        assert!(is_noticed(mutant, build), "{mutant}");
    }
}

#[test]
fn a_merge_of_a_few_runs_keeps_the_filter_and_one_that_fails_gets_it_back() {
    let dir = quick_dir();
    let store = LsmStore::stepped(dir.path(), &roomy()).unwrap();
    let shared = &store.shared;
    let write = |runs: usize| {
        let merge = Merge {
            parts: (0..runs).map(|run| (run, 0..1)).collect(),
            kind: Kind::NewLevel,
        };
        shared.write_merge(merge, u64::MAX, &MergePace::default())
    };
    add_runs(&store, 0..6);
    while shared.fill_filter() {}
    write(2).unwrap();
    assert!(!shared.fill_filter());

    // As if the list with the merge's result had not fit on the disk.
    write(6).unwrap();
    shared.first_filters.for_tree(&Tree::default());
    add_runs(&store, 6..7);
    assert_eq!(passing(&store, 0), None);
    while shared.fill_filter() {}
    assert_eq!(passing(&store, 0), Some(KEYS_PER_RUN));
}
