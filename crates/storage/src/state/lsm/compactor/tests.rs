//! A store on a disk whose free space the test sets.

use std::sync::atomic::AtomicU64;

use lsm_tree::compaction::MoveDown;
use lsm_tree::config::CompressionPolicy;
use lsm_tree::{Config, SequenceNumberCounter};
use tempfile::TempDir;

use super::super::disk_use;
use super::super::tests::{put, random_bytes, until};
use super::super::writer::STARVED_RUNS;
use super::*;
use crate::state::{Batch, LsmOptions, LsmStore, StateStore, delete_range};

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
    /// Has a store with three runs of 1 MiB above a table of that size. A fourth would cause a merge.
    fn new() -> Self {
        let (dir, capacity) = (
            tempfile::tempdir().unwrap(),
            Arc::new(AtomicU64::new(u64::MAX)),
        );
        let (tables, most) = (dir.path().join("keyspaces"), capacity.clone());
        let free = move || most.load(Relaxed).saturating_sub(disk_use(&tables).0);
        let options = LsmOptions {
            keep_free_bytes: KEPT,
            ..LsmOptions::default()
        };
        let store = LsmStore::open_with(dir.path(), &options, Box::new(free)).unwrap();
        // The tree moves the first table to the last level.
        store.write_table(table(0));
        until("the move", || store.runs() == 0);
        (1..=3).for_each(|number| store.write_table(table(number)));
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
        let all = self.store.view().scan(&(vec![0]..vec![255]));
        all.map(Result::unwrap).count()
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
fn a_merge_that_does_not_fit_leaves_no_files_and_waits_for_room() {
    let disk = Disk::new();
    let store = &disk.store;
    disk.leave(KEPT + 3 * MIB);
    store.write_table(table(4));
    until("the postponement", || {
        store.shared.writer.lock().merge_is_postponed
    });
    until("the unfinished tables to go", || disk.used() < 6 * MIB);
    store.persist().unwrap();
    assert_eq!(disk.count(), 5 * usize::from(KEYS));
    assert!(store.activity().backlog_bytes > 4 * MIB);

    disk.leave(KEPT + 6 * MIB);
    until("the merge", || store.runs() == 0);
    until("the old tables to go", || disk.used() < 6 * MIB);
    assert_eq!(disk.count(), 5 * usize::from(KEYS));
}

#[test]
fn a_merge_of_deleted_values_needs_room_only_for_the_rest() {
    let disk = Disk::new();
    disk.leave(KEPT + 2 * MIB);
    let mut batch = Batch::new();
    for key in 0..KEYS {
        (0..3).for_each(|table| batch.delete(vec![key, table]));
    }
    disk.store.write_table(batch);
    until("the space", || disk.used() < 2 * MIB);
    assert_eq!(disk.count(), usize::from(KEYS));
}

#[test]
fn a_store_is_starved_before_postponed_merges_block_its_writes() {
    let disk = Disk::new();
    let store = &disk.store;
    disk.leave(KEPT);
    while store.runs() < STARVED_RUNS {
        assert!(!store.is_starved());
        store.write_table(put(vec![1], "small"));
    }
    until("the starvation", || store.is_starved());
    disk.leave(KEPT + 6 * MIB);
    until("the merge", || !store.is_starved());
}

#[test]
fn a_flush_that_does_not_fit_waits_while_writes_go_on_until_the_store_is_starved() {
    let disk = Disk::new();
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
    disk.leave(2 * MIB);
    until("the flush", || !store.is_starved());
    assert_eq!(disk.count(), 5 * usize::from(KEYS) + 1);
}

#[test]
fn a_merge_gives_way_to_the_removal_of_tables_and_begins_again() {
    let disk = Disk::new();
    let (store, shared) = (&disk.store, &disk.store.shared);
    let merging = shared.merging.lock();
    store.write_table(table(4));
    shared.interruptions.fetch_add(1, Relaxed);
    drop(merging);
    assert_eq!(shared.merge(&mut 0).unwrap(), Some(Stop::Interrupted));
    assert_eq!(store.runs(), 4);
    shared.interruptions.fetch_sub(1, Relaxed);
    until("the merge", || store.runs() == 0);
    assert_eq!(disk.count(), 5 * usize::from(KEYS));
}

#[test]
fn runs_are_merged_early_once_scans_have_paid_for_it() {
    let dir = tempfile::tempdir().unwrap();
    let options = LsmOptions {
        least_memtable_bytes: 128 << 10,
        ..LsmOptions::small()
    };
    let store = LsmStore::open(dir.path(), &options).unwrap();
    store.write_table(table(0));
    until("the move", || store.runs() == 0);
    (0..8).for_each(|_| store.write_table(put(vec![1], "small")));
    store.shared.merge(&mut 0).unwrap();
    assert_eq!(store.runs(), 8);
    until("the merge", || {
        drop(store.view().scan(&(vec![0]..vec![255])));
        store.runs() == 0
    });
}

#[test]
fn merges_go_on_although_the_space_has_shrunk_below_the_size_of_the_tables() {
    let dir = tempfile::tempdir().unwrap();
    let counter = SequenceNumberCounter::default();
    let path = dir.path().join("keyspaces/1");
    let compressed = CompressionPolicy::all(CompressionType::Lz4);
    let config = Config::new(path, counter.clone(), SequenceNumberCounter::default());
    let tree = config
        .data_block_compression_policy(compressed)
        .open()
        .unwrap();
    // One table in each of the last two levels. Each has the size of 64 planned ones.
    for level in [6, 5] {
        for (key, value) in [table(0), table(1)].into_iter().flatten() {
            tree.insert(key, value.unwrap(), counter.next());
        }
        tree.flush_active_memtable(0).unwrap();
        tree.compact(Arc::new(MoveDown(0, level)), 0).unwrap();
    }
    drop(tree);
    let store = LsmStore::open(dir.path(), &LsmOptions::small()).unwrap();
    store.set_spare_space(0);
    (0..4).for_each(|_| store.write_table(put(vec![1], "small")));
    until("the merge", || store.runs() == 0);
}

#[test]
fn a_deleted_range_frees_its_part_of_shared_tables_without_further_writes() {
    let disk = Disk::new();
    delete_range(&disk.store, vec![8]..vec![KEYS], 10).unwrap();
    until("the space", || disk.used() < MIB);
    assert_eq!(disk.count(), 4 * 8);
}

#[test]
fn tables_without_compression_are_rewritten() {
    let dir = tempfile::tempdir().unwrap();
    let counter = SequenceNumberCounter::default;
    let config = Config::new(dir.path().join("keyspaces/1"), counter(), counter());
    let plain = config.data_block_compression_policy(CompressionPolicy::disabled());
    let tree = plain.open().unwrap();
    tree.insert("key", vec![7; 1 << 20], 5);
    tree.flush_active_memtable(0).unwrap();
    drop(tree);
    let store = LsmStore::open(dir.path(), &LsmOptions::default()).unwrap();
    until("the compression", || store.stats().disk_bytes < MIB / 4);
    assert_eq!(store.get(b"key").unwrap().unwrap(), vec![7; 1 << 20]);
}
