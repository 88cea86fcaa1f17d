//! A store without threads, on a disk whose free space the test sets.

use std::sync::atomic::AtomicU64;

use tempfile::TempDir;

use super::super::directory::disk_use;
use super::super::tests::{everything, put, quick_dir, random_bytes, stepped, until};
use super::super::writer::STARVED_RUNS;
use super::*;
use crate::state::{Batch, LsmOptions, LsmStore, StateStore};

const MIB: u64 = 1 << 20;
/// Each of these keys has a value of 16 KiB.
const KEYS: u8 = 64;
/// Merges leave this much, which flushes may use.
const KEPT: u64 = 2 * MIB;

struct Disk {
    store: LsmStore,
    dir: TempDir,
    /// The bytes that all tables together may take.
    capacity: Arc<AtomicU64>,
}

impl Disk {
    /// Has four runs of 1 MiB, so that a merge is due.
    fn new() -> Self {
        let (dir, capacity) = (quick_dir(), Arc::new(AtomicU64::new(u64::MAX)));
        let (tables, most) = (dir.path().join("keyspaces"), capacity.clone());
        let free = move || most.load(Relaxed).saturating_sub(disk_use(&tables).0);
        let options = LsmOptions {
            keep_free_bytes: KEPT,
            most_table_bytes: MIB / 2,
            ..stepped()
        };
        let store = LsmStore::without_threads(dir.path(), &options, Box::new(free)).unwrap();
        (0..4).for_each(|number| store.write_table(table(number)));
        Self {
            store,
            dir,
            capacity,
        }
    }

    fn used(&self) -> u64 {
        disk_use(&self.dir.path().join("keyspaces")).0
    }

    fn leave(&self, free: u64) {
        self.capacity.store(self.used() + free, Relaxed);
    }

    fn count(&self) -> usize {
        self.store
            .view()
            .scan(&everything())
            .map(Result::unwrap)
            .count()
    }

    /// Replaces or deletes so many of each eight values.
    fn change(&self, eighths: u8, len: Option<usize>) {
        let mut batch = Batch::new();
        for (key, _) in (0..4).flat_map(table).filter(|it| it.0[0] % 8 < eighths) {
            batch.insert(key, len.map(|it| vec![0; it].into()));
        }
        self.store.write(batch).unwrap();
    }
}

fn table(number: u8) -> Batch {
    let mut batch = Batch::new();
    for key in 0..KEYS {
        let seed = u16::from_be_bytes([key, number]).into();
        batch.put(vec![key, number], random_bytes(seed, 16 << 10));
    }
    batch
}

#[test]
fn a_merge_that_is_stopped_leaves_no_files_and_begins_again() {
    let disk = Disk::new();
    let (store, used) = (&disk.store, disk.used());
    let merge = Compactor::default().plan(&store.shared).merge;
    disk.leave(KEPT + MIB);
    assert!(matches!(
        store
            .shared
            .merge(merge.clone(), MIB, &MergePace::default()),
        Err(Stop::NoRoom)
    ));
    store.settle();
    assert_eq!(disk.used(), used);
    assert!(store.activity().backlog_bytes > 4 * MIB);

    disk.leave(KEPT + 5 * MIB);
    store.drop_ranges(&[vec![0]..vec![KEYS / 4 * 3]]).unwrap();
    store.set_spare_space(0);
    assert!(matches!(
        store.shared.merge(merge, MIB, &MergePace::default()),
        Err(Stop::Interrupted)
    ));
    store.settle();
    assert_eq!((store.runs(), disk.count()), (0, usize::from(KEYS)));
}

#[test]
fn space_comes_back_without_further_writes_also_on_a_full_disk() {
    // The changed eighths and their new length, whether the disk is full, and the eighths that stay.
    for (changed, len, is_full, left) in [
        (8, None, false, 0),
        (7, None, false, 1),
        (2, None, false, 8),
        (4, Some(10), false, 4),
        (4, Some(16 << 10), false, 8),
        (4, None, true, 4),
        (2, None, true, 6),
        (2, Some(16 << 10), true, 6),
    ] {
        let disk = Disk::new();
        disk.store.settle();
        if is_full {
            disk.leave(KEPT);
            disk.store.set_spare_space(0);
        }
        disk.change(changed, len);
        let count = disk.count();
        disk.store.settle();
        let eighths = |bytes| (bytes + MIB / 4) / (MIB / 2);
        let dead = eighths(disk.store.activity().dead_bytes);
        assert_eq!(
            (eighths(disk.used()), dead),
            (left, left + u64::from(changed) - 8),
            "{changed} {len:?}"
        );
        assert_eq!(disk.count(), count);
        assert!(len.is_some() || disk.store.stats().journal_bytes == 0);
    }
}

#[test]
fn garbage_is_found_although_each_block_ends_with_a_live_key() {
    let dir = quick_dir();
    let store = LsmStore::stepped(dir.path(), &stepped()).unwrap();
    let (mut puts, mut deletes) = (Batch::new(), Batch::new());
    for key in 0..128 {
        puts.put(vec![key, 0], random_bytes(key.into(), 3000));
        puts.put(vec![key, 1], random_bytes(999, 2000));
        deletes.delete(vec![key, 0]);
    }
    store.write_table(puts);
    store.write_table(deletes);
    store.settle();
    assert!(store.activity().table_bytes < 128 * 2200);
}

#[test]
fn a_drop_frees_whole_tables_without_any_room_and_shared_ones_with_little() {
    let disk = Disk::new();
    disk.leave(0);
    disk.store.drop_ranges(&[vec![8]..vec![KEYS]]).unwrap();
    disk.store.settle();
    assert!(disk.used() < MIB * 6 / 10);
    assert_eq!(disk.count(), 4 * 8);
    assert_eq!(disk.store.shared.views.version().drops.open, []);
}

#[test]
fn many_drops_end_although_they_free_little() {
    let disk = Disk::new();
    let keys = (0..=MANY_DROPS as u16).map(|it| [[5, 9], it.to_be_bytes()].concat());
    keys.clone()
        .for_each(|key| disk.store.write(put(key, "small")).unwrap());
    disk.store.flush();
    disk.store.settle();
    let ranges: Vec<_> = keys
        .map(|key| key.clone()..[key, vec![0]].concat())
        .collect();
    disk.store.drop_ranges(&ranges).unwrap();
    assert!(disk.store.shared.views.version().drops.open.len() > MANY_DROPS);
    disk.store.settle();
    assert_eq!(disk.store.shared.views.version().drops.open, []);
}

#[test]
fn a_store_is_starved_before_postponed_merges_block_its_writes() {
    let disk = Disk::new();
    let store = &disk.store;
    disk.leave(KEPT);
    store.settle();
    while store.runs() < STARVED_RUNS {
        assert!(!store.is_starved());
        store.write_table(put(vec![store.runs() as u8], "small"));
    }
    assert!(store.is_starved());
    disk.leave(KEPT + MIB / 2);
    store.settle();
    assert_eq!((store.is_starved(), store.runs()), (false, 5));
}

#[test]
fn a_flush_that_does_not_fit_waits_while_writes_go_on_until_the_store_is_starved() {
    let mut disk = Disk::new();
    disk.store
        .start("state-flush", Shared::run_flushes)
        .unwrap();
    let store = &disk.store;
    disk.leave(MIB / 2);
    store.write(table(4)).unwrap();
    store.end_memtable();
    until("the postponement", || {
        store.shared.writer.lock().flush_is_postponed
    });
    assert!(!store.is_starved());
    store.write(put(vec![1], vec![0; 9 << 20])).unwrap();
    store.persist().unwrap();
    assert!(store.is_starved());
    store.drop_ranges(&[vec![8]..vec![KEYS]]).unwrap();
    until("the flush", || !store.is_starved());
    assert_eq!(disk.count(), 5 * 8 + 1);
}

#[test]
fn runs_are_merged_early_once_scans_have_paid_for_it() {
    let dir = quick_dir();
    let options = LsmOptions {
        least_memtable_bytes: 128 << 10,
        ..stepped()
    };
    let store = LsmStore::stepped(dir.path(), &options).unwrap();
    (0..4).for_each(|number| store.write_table(table(number)));
    store.settle();
    (0..8).for_each(|key| store.write_table(put(vec![key], "small")));
    store.settle();
    assert_eq!(store.runs(), 8);
    drop(store.view().scan(&everything()));
    store.settle();
    assert!(store.runs() <= 1);
}

#[test]
fn only_waiting_work_ends_the_pause_after_a_stopped_merge() {
    let disk = Disk::new();
    let shared = &disk.store.shared;
    assert!(shared.pause_merges().timed_out());
    shared.hurry(&shared.writer.lock(), false);
    assert!(!shared.pause_merges().timed_out());
}

#[test]
fn a_merge_rests_only_while_it_is_ahead_and_nothing_waits_but_it_is_never_stopped_for_that() {
    let events: [fn(&Disk); 7] = [
        |it| {
            it.store
                .write(put("key", vec![0; MIB as usize / 4]))
                .unwrap();
        },
        |it| it.store.write(table(4)).unwrap(),
        |it| {
            it.store
                .drop_ranges(&[vec![0]..vec![KEYS / 4 * 3]])
                .unwrap();
        },
        |it| it.store.wait_before_bulk(1),
        |it| it.store.set_spare_space(0),
        |it| (0..4).for_each(|_| it.store.write_table(put("key", "small"))),
        |it| {
            it.change(8, None);
            it.store.flush();
        },
    ];
    for (number, event) in events.into_iter().enumerate() {
        let (disk, mut compactor) = (Disk::new(), Compactor::default());
        let shared = &*disk.store.shared;
        let merge = compactor.plan(shared).merge;
        let pace = compactor.pace(shared, MIB);
        event(&disk);
        assert_eq!(pace.may_rest(shared, 0.5), number == 0, "{number}");
        shared.merge(merge, MIB, &pace).unwrap();
    }
}

#[test]
fn the_seeks_of_a_cached_view_count_only_if_no_other_view_repeats_them() {
    let Disk { store, .. } = &Disk::new();
    for (is_enough, seeks) in [(false, 0), (true, 4)] {
        let view = store.cached_view().unwrap();
        drop(view.scan(&everything()));
        if is_enough {
            view.was_enough();
        }
        drop(view);
        assert_eq!(store.shared.seeks.load(Relaxed), seeks);
    }
}

#[test]
fn surveys_hurry_on_a_slow_disk_only_after_a_removal_or_with_short_space() {
    let disk = Disk::new();
    let (tree, rest) = (
        &disk.store.shared.views.version().tree,
        Duration::from_secs(8),
    );
    for (removed, is_short, seconds) in [
        (None, false, 30),
        (None, true, 1),
        (Some(vec![1, 1].into()), false, 1),
    ] {
        let mut garbage = Garbage::default();
        garbage.follow(tree, removed.as_slice());
        let budget = Budget {
            is_short,
            room: 0,
            least_gain: 0,
            rest,
        };
        assert_eq!(garbage.longest_pause(budget).as_secs(), seconds);
    }
}

#[test]
fn seeks_pay_for_only_one_merge() {
    let (disk, mut compactor) = (Disk::new(), Compactor::default());
    disk.store.shared.seeks.store(MIB, Relaxed);
    compactor.round(&disk.store.shared).unwrap();
    (0..4).for_each(|number| disk.store.write_table(table(number)));
    assert!(!compactor.do_scans_suffer(&disk.store.shared));
}
