//! What repeated reads cost after many changes, counted in dead entries.

use std::collections::{BTreeSet, VecDeque};

use super::*;
use crate::state::LsmOptions;
use crate::state::lsm::GapLimits;
use crate::state::lsm::tests::{everything, put};

fn open() -> (LsmStore, TempDir) {
    let dir = quick_dir();
    let options = LsmOptions {
        gaps: GapLimits::default(),
        ..stepped()
    };
    (LsmStore::stepped(dir.path(), &options).unwrap(), dir)
}

fn rising(number: u32) -> Vec<u8> {
    [&[1], &number.to_be_bytes()[..]].concat()
}

fn scattered(number: u32) -> Vec<u8> {
    rising(xxhash_rust::xxh3::xxh3_64(&number.to_be_bytes()) as u32)
}

/// The dead entries that a page with so many items passes.
fn passed(store: &LsmStore, items: usize, is_backward: bool) -> u64 {
    let before = store.activity().dead_entries;
    let view = store.view();
    let page = view.page(&everything(), is_backward);
    assert_eq!(page.map(Result::unwrap).count(), items);
    store.activity().dead_entries - before
}

/// Items that end in the order in which they begin.
struct Jobs {
    key_of: fn(u32) -> Vec<u8>,
    begun: u32,
    open: VecDeque<Vec<u8>>,
}

impl Jobs {
    fn new(key_of: fn(u32) -> Vec<u8>) -> Self {
        Self {
            key_of,
            begun: 0,
            open: VecDeque::new(),
        }
    }

    /// Begins so many jobs, and then ends all but the `live` newest ones.
    fn change(&mut self, count: u32, live: usize) -> Vec<Batch> {
        let mut puts = Batch::new();
        for key in (self.begun..self.begun + count).map(self.key_of) {
            puts.put(key.clone(), "job");
            self.open.push_back(key);
        }
        self.begun += count;
        let mut deletions = Batch::new();
        for key in self.open.drain(..self.open.len().saturating_sub(live)) {
            deletions.delete(key);
        }
        vec![puts, deletions]
    }
}

#[test]
fn only_the_first_poll_pays_for_deleted_keys() {
    for (key_of, live, is_backward) in [
        (rising as fn(u32) -> Vec<u8>, 10, false),
        (rising, 10, true),
        (scattered, 10, true),
        (scattered, 100, false),
    ] {
        let (store, _dir) = open();
        let mut jobs = Jobs::new(key_of);
        store.write_all(jobs.change(5000, live)).unwrap();
        assert!(passed(&store, live, is_backward) >= 4900);
        for round in 0..40 {
            store.write_all(jobs.change(100, live)).unwrap();
            if round % 16 == 0 {
                store.flush();
            }
            // A read that learns passes its stretch twice.
            assert!(passed(&store, live, is_backward) <= 700);
            assert!(passed(&store, live, is_backward) < 200);
        }
        assert!(store.activity().shortcut_bytes < 200_000);
    }
}

#[test]
fn the_gaps_around_a_backlog_become_one_when_it_has_gone() {
    let (store, _dir) = open();
    let mut jobs = Jobs::new(scattered);
    store.write_all(jobs.change(7000, 1000)).unwrap();
    passed(&store, 1000, false);
    store.write_all(jobs.change(0, 0)).unwrap();
    passed(&store, 0, false);
    passed(&store, 0, false);
    let route = store
        .shared
        .shortcuts
        .read()
        .route(everything(), SeqNo::MAX, false);
    assert!(
        route.pieces.len() <= 2 && route.joints.is_empty(),
        "{route:?}"
    );
}

#[test]
fn a_gap_does_not_outlive_its_dead_entries_for_ever() {
    let (store, _dir) = open();
    let mut jobs = Jobs::new(scattered);
    store.write_all(jobs.change(300, 0)).unwrap();
    passed(&store, 0, false);
    store.write_all(jobs.change(50, 50)).unwrap();
    store.flush();
    store.settle();
    assert!(store.activity().shortcut_bytes > 0);
    for _ in 0..500 {
        passed(&store, 50, false);
    }
    assert_eq!(store.activity().shortcut_bytes, 0);
}

#[test]
fn marked_keys_dont_stay_for_ever_when_the_writes_stop() {
    let (store, _dir) = open();
    let mut jobs = Jobs::new(scattered);
    store.write_all(jobs.change(1000, 0)).unwrap();
    passed(&store, 0, false);
    store.write_all(jobs.change(200, 200)).unwrap();
    let keeps_the_marks = store.view();
    store.write_all(jobs.change(0, 0)).unwrap();
    drop(keeps_the_marks);
    assert!(store.activity().shortcut_bytes > 20_000);
    for _ in 0..500 {
        passed(&store, 0, false);
    }
    assert!(store.activity().shortcut_bytes < 5_000);
}

#[test]
fn opening_a_scan_reads_no_file_although_a_gap_has_live_keys() {
    let (store, _dir) = open();
    let mut jobs = Jobs::new(scattered);
    store.write_all(jobs.change(1000, 0)).unwrap();
    passed(&store, 0, false);
    store.write_all(jobs.change(20, 20)).unwrap();
    store.flush();
    let before = store.activity().block_misses;
    let scan = store.view().scan(&everything());
    assert_eq!(store.activity().block_misses, before);
    assert_eq!(scan.map(Result::unwrap).count(), 20);
    assert!(store.activity().block_misses > before);
}

#[test]
fn a_scan_without_a_view_skips_the_deletions_behind_some_live_keys() {
    let (store, _dir) = open();
    store.write_all(Jobs::new(rising).change(1000, 30)).unwrap();
    passed(&store, 30, true);
    let before = store.activity().dead_entries;
    assert_eq!(store.view().scan_back(&everything()).count(), 30);
    assert_eq!(store.activity().dead_entries, before);
}

#[test]
fn old_versions_cost_little_in_the_memtable_and_in_many_runs() {
    for flushes in [false, true] {
        let (store, _dir) = open();
        for _ in 0..12 {
            let renewals = (0..200).map(|it| put(scattered(it), "lease"));
            store.write_all(renewals.collect()).unwrap();
            if flushes {
                store.flush();
            }
        }
        assert_eq!(passed(&store, 200, false) > 200, flushes);
        assert!(passed(&store, 200, false) <= 200);
        assert!(passed(&store, 200, true) <= 200);
    }
}

#[test]
fn a_scan_learns_from_a_large_deleted_item_and_from_dropped_ones() {
    let (store, _dir) = open();
    let mut deletion = Batch::new();
    deletion.delete(rising(0));
    store.write_table(put(rising(0), vec![0; 300_000]));
    store.write(deletion).unwrap();
    assert_eq!([passed(&store, 0, false), passed(&store, 0, false)], [4, 0]);
    store.write_all(Jobs::new(rising).change(300, 300)).unwrap();
    store.drop_ranges(&[everything()]).unwrap();
    assert!(passed(&store, 0, false) >= 300);
    assert_eq!(passed(&store, 0, false), 0);
}

/// The model has no threads, so only here do writes meet a second pass.
#[test]
fn pages_are_right_while_other_threads_write_and_learn() {
    const LIST: &[u8] = &[255];
    let dir = quick_dir();
    let options = LsmOptions {
        gaps: GapLimits {
            dead_entries: 6,
            live_keys: 3,
            pieces: 3,
            bytes: 12_000,
        },
        ..LsmOptions::small()
    };
    let store = LsmStore::open(dir.path(), &options).unwrap();
    let poll = |is_backward| {
        for _ in 0..300 {
            let view = store.view();
            let page = view.page(&everything(), is_backward);
            let keys: Vec<_> = page.map(|it| it.unwrap().0).collect();
            let keys: Vec<_> = format::directed(keys.into_iter(), is_backward).collect();
            assert_eq!(keys.concat(), view.get(LIST).unwrap().unwrap_or_default());
        }
    };
    // Each write also stores the list of the keys that it leaves.
    let mut jobs = Jobs::new(|it| scattered(it % 200));
    let mut write = || {
        let mut batches = jobs.change(2, 12);
        let live: BTreeSet<_> = jobs.open.iter().cloned().collect();
        batches.push(put(LIST, Vec::from_iter(live).concat()));
        store.write_all(batches).unwrap();
    };
    (0..100).for_each(|_| write());
    std::thread::scope(|scope| {
        let readers = [false, true].map(|it| scope.spawn(move || poll(it)));
        while readers.iter().any(|it| !it.is_finished()) {
            write();
        }
    });
}
