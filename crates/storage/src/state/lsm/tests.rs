use std::os::unix::fs::FileExt as _;

use rand::rngs::StdRng;
use rand::{Rng as _, SeedableRng as _};

use super::compactor::Compactor;
use super::debt::{LEAST_RATE, SLOW_RUNS};
use super::*;

/// Bytes that compression can't shorten.
pub(super) fn random_bytes(seed: u64, len: usize) -> Bytes {
    let mut bytes = vec![0; len];
    StdRng::seed_from_u64(seed).fill_bytes(&mut bytes);
    bytes.into()
}

pub(super) fn until(what: &str, holds: impl Fn() -> bool) {
    let deadline = Instant::now() + Duration::from_secs(60);
    while !holds() {
        assert!(Instant::now() < deadline, "waited in vain for {what}");
        std::thread::sleep(Duration::from_millis(2));
    }
}

pub(super) fn put(key: impl Into<Bytes>, value: impl Into<Bytes>) -> Batch {
    let mut batch = Batch::new();
    batch.put(key, value);
    batch
}

pub(super) fn everything() -> KeyRange {
    Vec::new()..vec![255]
}

/// In memory if there is room, because real syncs only cost time.
pub(super) fn quick_dir() -> tempfile::TempDir {
    let memory = Path::new("/dev/shm");
    let has_room = RealDisk.space(memory).is_ok_and(|it| it.free > 1 << 30);
    let dir = has_room.then(|| tempfile::tempdir_in(memory).ok());
    dir.flatten()
        .unwrap_or_else(|| tempfile::tempdir().unwrap())
}

pub(super) fn flip(path: &Path, at: u64) {
    let (file, mut byte) = (
        std::fs::File::options()
            .read(true)
            .write(true)
            .open(path)
            .unwrap(),
        [0],
    );
    file.read_exact_at(&mut byte, at).unwrap();
    file.write_all_at(&[byte[0] ^ 1 << (at % 8)], at).unwrap();
}

/// Overwrites the entries of a table with those of another one, which have the same length.
pub(super) fn copy_blocks(from: &format::Table, to: &format::Table) {
    assert_eq!(from.entry_bytes(), to.entry_bytes());
    let blocks = &std::fs::read(from.path()).unwrap()[..from.entry_bytes() as usize];
    let file = std::fs::File::options().write(true).open(to.path());
    file.unwrap().write_all_at(blocks, 0).unwrap();
}

/// For a store without threads. Nothing depends on time, and no cached block hides damage.
pub(super) fn stepped() -> LsmOptions {
    LsmOptions {
        cache_bytes: 0,
        least_memtable_bytes: 16 << 20,
        least_drop_bytes: 0,
        least_garbage_bytes: 1,
        garbage_delay: Duration::ZERO,
        gaps: GapLimits {
            dead_entries: u64::MAX,
            ..GapLimits::default()
        },
        ..LsmOptions::small()
    }
}

impl LsmStore {
    pub(super) fn stepped(dir: &Path, options: &LsmOptions) -> Result<Self, StoreError> {
        Self::without_threads(dir, options, Box::new(|| u64::MAX))
    }

    pub(super) fn flush(&self) {
        let shared = &self.shared;
        if self.threads.is_empty() {
            let sealed = shared.seal().unwrap();
            return shared
                .install_flush(&sealed, &shared.write_flush(&sealed).unwrap())
                .unwrap();
        }
        self.end_memtable();
        until("the flush", || shared.writer.lock().sealed_bytes == 0);
    }

    /// Does the work of the threads, until they have looked at each table and write no more.
    pub(super) fn settle(&self) {
        let (shared, mut compactor, mut idle) = (&self.shared, Compactor::default(), 0);
        for _ in 0..10_000 {
            let lists = shared.writer.lock().lists;
            compactor.round(shared).unwrap();
            if shared.writer.lock().is_due() {
                self.flush();
            }
            while shared.release() {}
            idle = if shared.writer.lock().lists == lists {
                idle + 1
            } else {
                0
            };
            if idle > shared.views.version().tree.tables().count() {
                return;
            }
        }
        unreachable!("an idle store keeps writing");
    }

    pub(super) fn end_memtable(&self) {
        self.shared.writer.lock().end_memtable();
        self.shared.changed.notify_all();
        until("the next memtable", || self.shared.writer.lock().bytes == 0);
    }

    /// Writes a batch, and flushes it.
    pub(super) fn write_table(&self, batch: Batch) {
        self.write(batch).unwrap();
        self.flush();
    }

    pub(super) fn runs(&self) -> usize {
        self.shared.writer.lock().debt.runs
    }
}

fn open(dir: &Path) -> LsmStore {
    LsmStore::open(dir, &LsmOptions::default()).unwrap()
}

/// A snapshot is read for minutes, while the node writes gigabytes.
#[test]
fn a_scan_keeps_its_own_state_but_nothing_that_is_written_later() {
    let dir = tempfile::tempdir().unwrap();
    let store = open(dir.path());
    store.write_table(put("key", vec![1]));
    let scan = store.view().scan(&(vec![0]..vec![255]));
    store.write_table(put("key", vec![2]));
    let later = Arc::downgrade(&store.shared.views.version().active);
    (3..7).for_each(|value| store.write_table(put("key", vec![value])));
    until("the merge", || store.activity().compacted_bytes > 0);
    until("the memory", || later.strong_count() == 0);
    let found: Vec<_> = scan.map(Result::unwrap).collect();
    assert_eq!(found, [("key".into(), vec![1].into())]);
    let files = || std::fs::read_dir(&store.shared.folder.dir).unwrap().count();
    until("the files", || {
        files() == store.shared.views.version().tree.tables().count()
    });
}

#[test]
fn memtables_end_at_different_sizes_and_shrink_with_the_space_and_beside_old_ones() {
    let dir = tempfile::tempdir().unwrap();
    let options = LsmOptions {
        recent_bytes: 8 << 20,
        ..LsmOptions::small()
    };
    let store = LsmStore::open(dir.path(), &options).unwrap();
    let next = |bytes| {
        store.write_table(put("key", vec![0; bytes]));
        let writer = store.shared.writer.lock();
        (writer.target, writer.limit)
    };
    let sizes: Vec<_> = (0..8).map(|_| next(0)).collect();
    assert!(sizes.iter().all(|it| (2 << 20..3 << 20).contains(&it.0)));
    assert!(sizes.iter().any(|it| it.0.abs_diff(sizes[0].0) > 10_000));
    let scans = [(); 2].map(|()| {
        let scan = store.view().scan(&(vec![0]..vec![255]));
        next(2 << 20);
        scan
    });
    assert!(next(0).1 <= 2 << 20);
    drop(scans);
    until("the memory", || store.shared.writer.lock().limit > 2 << 20);
    store.write(put("key", vec![0; 1 << 20])).unwrap();
    store.set_spare_space(0);
    until("the flush", || store.stats().write_buffer_bytes == 0);
    assert_eq!(next(0).1, options.least_memtable_bytes);
}

#[test]
fn a_get_reads_little_although_the_filter_of_its_table_is_larger_than_the_cache() {
    let dir = tempfile::tempdir().unwrap();
    let options = LsmOptions {
        cache_bytes: 64 << 10,
        recent_bytes: 0,
        ..LsmOptions::default()
    };
    let store = LsmStore::open(dir.path(), &options).unwrap();
    let key = |number: u32| number.reverse_bits().to_be_bytes().to_vec();
    for table in 0..12 {
        let mut batch = Batch::new();
        (0..10_000).for_each(|number| batch.put(key(table * 10_000 + number), "value"));
        store.write_table(batch);
    }
    until("the merge", || store.runs() < 4);
    let bytes_read = || -> u64 {
        let io = std::fs::read_to_string("/proc/thread-self/io").unwrap();
        io.split_whitespace().nth(1).unwrap().parse().unwrap()
    };
    let before = bytes_read();
    for number in 0..100 {
        assert!(store.get(&key(number)).unwrap().is_some());
    }
    let each = (bytes_read() - before) / 100;
    assert!(each < 32 << 10, "{each} bytes for each get");
}

#[test]
fn a_get_of_a_warmed_item_counts_once() {
    let dir = quick_dir();
    let store = LsmStore::stepped(dir.path(), &stepped()).unwrap();
    let mut batch = Batch::cold();
    batch.put("key", "value");
    store.write(batch).unwrap();
    assert_eq!(store.get_cached(b"key"), None);
    for hits in 0..2 {
        store.warm(b"key");
        store.warm(b"absent");
        assert_eq!(store.get_cached(b"key").unwrap(), "value");
        assert_eq!(store.get_and_cache(b"key").unwrap().unwrap(), "value");
        let activity = store.activity();
        assert_eq!(
            (activity.item_hits, activity.lookups.iter().sum()),
            (hits, 1)
        );
    }
}

#[test]
fn tables_are_compressed_and_keys_that_were_read_ahead_are_cached() {
    let dir = tempfile::tempdir().unwrap();
    let options = LsmOptions {
        recent_everything: true,
        ..LsmOptions::default()
    };
    let store = LsmStore::open(dir.path(), &options).unwrap();
    let keys: Vec<Bytes> = (0..200).map(|it: u32| it.to_string().into()).collect();
    let mut batch = Batch::cold();
    for key in &keys {
        batch.put(key.clone(), "the same words ".repeat(50));
    }
    store.write_table(batch);
    assert_eq!(store.get_cached(&keys[0]), None);
    store.read_ahead(keys.clone());
    assert!(keys.iter().all(|key| store.get(key).unwrap().is_some()));
    let activity = store.activity();
    assert_eq!(
        (activity.item_hits, activity.lookups.iter().sum()),
        (200, 200)
    );
    assert_eq!(activity.flushed_plain_bytes, activity.received_bytes);
    assert!(
        activity.table_bytes < activity.received_bytes / 4,
        "{activity:?}"
    );
}

#[test]
fn writers_slow_down_while_merges_are_behind_and_bulk_writers_first() {
    let dir = tempfile::tempdir().unwrap();
    let store = LsmStore::stepped(dir.path(), &LsmOptions::default()).unwrap();
    while store.runs() < SLOW_RUNS / 4 * 3 {
        for (spare_bytes, is_behind) in [(0, store.runs() >= 6), (u64::MAX, false)] {
            store.set_spare_space(spare_bytes);
            assert_eq!(store.shared.writer.lock().is_behind(), is_behind);
        }
        store.write_table(put("key", "value"));
    }
    let begun = Instant::now();
    store.wait_before_bulk(LEAST_RATE as usize / 10);
    assert!(begun.elapsed() >= Duration::from_millis(100));
    assert_eq!(store.activity().stalled, Duration::ZERO);
    (store.runs()..SLOW_RUNS + 7).for_each(|_| store.write_table(put("key", "value")));
    let begun = Instant::now();
    store
        .write(put("key", vec![0; LEAST_RATE as usize / 7]))
        .unwrap();
    store.write(put("key", "value")).unwrap();
    assert!(begun.elapsed() >= Duration::from_millis(90));
    store.settle();
    assert!(!store.shared.writer.lock().is_behind());
}

#[test]
fn reads_and_writes_go_on_while_the_list_and_the_journal_are_synced() {
    let dir = tempfile::tempdir().unwrap();
    let store = open(dir.path());
    store.write_table(put("old", "value"));
    let _syncs = (store.shared.listing.lock(), store.shared.syncing.lock());
    store.write(put("new", "value")).unwrap();
    assert_eq!(store.view().scan(&everything()).count(), 2);
    store.drop_ranges(&[everything()]).unwrap();
    assert_eq!(store.get(b"old").unwrap(), None);
}

#[test]
fn long_keys_take_little_memory() {
    let dir = quick_dir();
    let options = LsmOptions {
        least_range_bytes: LsmOptions::default().least_range_bytes,
        ..stepped()
    };
    let store = LsmStore::stepped(dir.path(), &options).unwrap();
    for table in 0..4 {
        let mut batch = Batch::new();
        (0..1000).for_each(|key| batch.put(random_bytes(4 * key + table, 1000), "value"));
        store.write_table(batch);
    }
    store.settle();
    assert!(
        (1..store.activity().table_bytes / 400).contains(&store.shared.pinned_bytes.load(Relaxed))
    );
}

#[test]
fn a_write_that_waits_for_a_failed_flush_fails() {
    let dir = tempfile::tempdir().unwrap();
    let store = LsmStore::open(dir.path(), &LsmOptions::small()).unwrap();
    let full = || put("key", vec![0; 100 << 10]);
    // The flush can't write the list, once it gets the lock.
    std::fs::create_dir(dir.path().join("list.new")).unwrap();
    let flushing = store.shared.listing.lock();
    (0..2).for_each(|_| store.write(full()).unwrap());
    std::thread::scope(|scope| {
        let writer = scope.spawn(|| store.write(full()));
        until("the wait", || !store.activity().stalled.is_zero());
        drop(flushing);
        assert!(matches!(writer.join().unwrap(), Err(StoreError::Failed(_))));
    });
}

#[test]
fn a_failed_persist_is_final() {
    let dir = tempfile::tempdir().unwrap();
    let store = open(dir.path());
    store.write(put("a", "1")).unwrap();
    store.persist().unwrap();
    let swap = |file| std::mem::replace(&mut store.shared.writer.lock().journal.file, file);
    let good = swap(Arc::new(std::fs::File::open(dir.path()).unwrap()));
    store.write(put("b", "2")).unwrap();
    assert!(matches!(store.persist(), Err(StoreError::Io { .. })));
    swap(good);
    assert!(matches!(store.persist(), Err(StoreError::Failed(_))));
    assert!(matches!(
        store.write(put("c", "3")),
        Err(StoreError::Failed(_))
    ));
    assert!(store.get(b"a").unwrap().is_some(), "reads go on");
    drop(store);
    assert!(open(dir.path()).get(b"a").unwrap().is_some());
}

#[test]
fn a_stale_block_is_noticed_although_it_has_the_right_length_and_last_entry() {
    let dir = quick_dir();
    let store = LsmStore::stepped(dir.path(), &stepped()).unwrap();
    for value in ["old", "new"] {
        store.write_table(put("key", value));
    }
    let tree = Arc::clone(&store.shared.views.version().tree);
    copy_blocks(&tree.runs[0][0], &tree.runs[1][0]);
    assert!(matches!(
        store.view().get(b"key"),
        Err(StoreError::Damaged(_))
    ));
}

#[test]
fn a_wrong_tree_fails_the_store_and_costs_no_file() {
    let changes: [fn(&mut Tree); 3] = [
        |tree| tree.runs[0].clear(),
        |tree| tree.runs.push(tree.runs[0].clone()),
        |tree| tree.runs = vec![tree.runs.concat()],
    ];
    let dir = quick_dir();
    let open = || LsmStore::stepped(dir.path(), &stepped()).unwrap();
    for key in ["b", "a"] {
        open().write_table(put(key, "value"));
    }
    for change in changes {
        let store = open();
        assert!(store.shared.commit(&[], &[], change).is_err() && store.persist().is_err());
        drop(store);
        assert_eq!(open().view().scan(&everything()).flatten().count(), 2);
    }
}

#[cfg(feature = "mutants")]
#[test]
fn the_mutants_are_noticed() {
    use mutants::{Mutant, is_noticed};
    let stale = a_stale_block_is_noticed_although_it_has_the_right_length_and_last_entry;
    assert!(is_noticed(Mutant("BlocksUnstamped"), stale));
    assert!(is_noticed(
        Mutant("TreeUnchecked"),
        a_wrong_tree_fails_the_store_and_costs_no_file
    ));
}
