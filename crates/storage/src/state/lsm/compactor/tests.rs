//! A store on a disk whose room for merges the test sets.

use std::sync::atomic::AtomicU64;
use std::time::Instant;

use tempfile::TempDir;

use super::super::STARVED_TABLES;
use super::*;
use crate::state::{Batch, LsmOptions, LsmStore, StateStore};

const MIB: u64 = 1 << 20;
/// Each of these keys has a value of 16 KiB.
const KEYS: u8 = 64;

struct Disk {
    dir: TempDir,
    /// The bytes that all tables together may take.
    capacity: Arc<AtomicU64>,
}

impl Disk {
    /// Has a store with three tables of 1 MiB, which overlap. A fourth would cause a merge.
    fn new() -> Self {
        let disk = Self {
            dir: tempfile::tempdir().unwrap(),
            capacity: Arc::new(AtomicU64::new(u64::MAX)),
        };
        let store = disk.open();
        assert!(store.compactor.is_none());
        // fjall moves the first table to the last level.
        put_table(&store, 0);
        until("the move", || waiting(&store) == 0);
        (1..=3).for_each(|table| put_table(&store, table));
        disk
    }

    fn open(&self) -> LsmStore {
        let (tables, capacity) = (self.dir.path().join("keyspaces"), self.capacity.clone());
        let room = move || {
            let capacity = capacity.load(Ordering::Relaxed);
            capacity.saturating_sub(disk_use(&tables).0)
        };
        LsmStore::open_with(self.dir.path(), &LsmOptions::default(), Arc::new(room)).unwrap()
    }

    fn used(&self) -> u64 {
        disk_use(&self.dir.path().join("keyspaces")).0
    }

    fn leave(&self, room: u64) {
        self.capacity.store(self.used() + room, Ordering::Relaxed);
    }
}

fn write_table(store: &LsmStore, batch: Batch) {
    store.write(batch).unwrap();
    store.keyspace.rotate_memtable_and_wait().unwrap();
}

fn put_table(store: &LsmStore, table: u8) {
    let mut batch = Batch::new();
    for key in 0..KEYS {
        batch.put(vec![key, table], vec![table; 16 << 10]);
    }
    write_table(store, batch);
}

fn waiting(store: &LsmStore) -> usize {
    store.keyspace.tree.l0_run_count()
}

fn has_postponed(store: &LsmStore) -> bool {
    store.compactor.as_ref().unwrap().has_postponed()
}

fn count(store: &LsmStore) -> usize {
    let all = store.view().scan(&(vec![0]..vec![255]));
    all.map(Result::unwrap).count()
}

fn until(what: &str, holds: impl Fn() -> bool) {
    let deadline = Instant::now() + Duration::from_secs(30);
    while !holds() {
        assert!(Instant::now() < deadline, "waited in vain for {what}");
        std::thread::sleep(Duration::from_millis(5));
    }
}

#[test]
fn a_merge_that_does_not_fit_fails_the_store_once_and_then_waits_for_room() {
    let disk = Disk::new();
    let store = disk.open();
    disk.leave(3 * MIB);
    put_table(&store, 4);
    until("the failure", || store.persist().is_err());
    assert!(disk.used() < disk.capacity.load(Ordering::Relaxed) + MIB / 2);
    drop(store);

    let store = disk.open();
    until("the postponement", || has_postponed(&store));
    assert!(disk.used() < 6 * MIB, "unfinished tables are left");
    store.persist().unwrap();
    assert_eq!(count(&store), 5 * usize::from(KEYS));

    disk.leave(6 * MIB);
    until("the merge", || waiting(&store) == 0);
    until("the old tables to go", || disk.used() < 6 * MIB);
    drop(store);

    disk.leave(100 * MIB);
    let store = disk.open();
    assert!(store.compactor.is_none());
    assert_eq!(count(&store), 5 * usize::from(KEYS));
    (5..9).for_each(|table| put_table(&store, table));
    until("a merge by fjall", || waiting(&store) == 0);
}

#[test]
fn a_merge_of_deleted_values_needs_room_only_for_the_rest() {
    let disk = Disk::new();
    disk.leave(2 * MIB);
    let store = disk.open();
    let mut batch = Batch::new();
    for key in 0..KEYS {
        (0..3).for_each(|table| batch.delete(vec![key, table]));
    }
    write_table(&store, batch);
    until("the space", || disk.used() < 2 * MIB);
    assert_eq!(count(&store), usize::from(KEYS));
}

#[test]
fn a_store_is_starved_before_postponed_merges_block_its_writes() {
    let disk = Disk::new();
    disk.leave(0);
    let store = disk.open();
    while waiting(&store) < STARVED_TABLES {
        assert!(!store.is_starved());
        let mut batch = Batch::new();
        batch.put(vec![1], "small");
        write_table(&store, batch);
    }
    until("the starvation", || store.is_starved());
    disk.leave(6 * MIB);
    until("the merge", || !store.is_starved());
}

#[test]
fn a_crash_while_the_settings_are_changed_leaves_a_store_that_merges() {
    let disk = Disk::new();
    strategy::switch_off(disk.dir.path()).unwrap();
    let store = disk.open();
    put_table(&store, 4);
    until("the merge", || waiting(&store) == 0);
    // The settings of an open store are left alone.
    strategy::switch_off(disk.dir.path()).unwrap();
    drop(store);
    assert!(disk.open().compactor.is_none());
}
