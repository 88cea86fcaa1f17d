use std::sync::Barrier;

use super::super::format::{Entry, Style};
use super::super::output::{Output, Settings};
use super::super::tests::{quick_dir, random_bytes, stepped, until};
use super::*;
use crate::state::{Batch, LsmOptions, LsmStore, StateStore as _};

/// Has four runs of one table, which overlap.
fn store(items: u64) -> (LsmStore, Vec<Arc<Table>>, tempfile::TempDir) {
    let dir = quick_dir();
    let store = LsmStore::stepped(dir.path(), &stepped()).unwrap();
    store.shared.has_threads.store(true, Relaxed);
    for run in 0..4 {
        let mut batch = Batch::new();
        for item in 0..items {
            batch.put(random_bytes(4 * item + run, 40), vec![run as u8; 5000]);
        }
        store.write_table(batch);
    }
    let tables = store
        .shared
        .views
        .version()
        .tree
        .tables()
        .cloned()
        .collect();
    (store, tables, dir)
}

#[test]
fn ranges_are_even_and_read_each_entry_once_past_the_cache() {
    let (store, tables, _dir) = store(2000);
    let (ranges, before) = (divide(&tables, 8), store.shared.folder.block_reads());
    let keys = |table: &Table, range: &Keys| -> Vec<_> {
        table.scan(range).map(|it| it.unwrap().key).collect()
    };
    for range in &ranges {
        let count: usize = tables.iter().map(|it| keys(it, &range.keys).len()).sum();
        // A cut can be off by one section of each table.
        assert!((700..1300).contains(&count), "{count}");
    }
    for table in &tables {
        assert!(
            ranges
                .iter()
                .flat_map(|it| keys(table, &it.keys))
                .eq(keys(table, &table.keys))
        );
    }
    assert_eq!(store.shared.folder.block_reads(), before);
}

#[test]
fn a_range_that_stops_or_panics_ends_the_others_and_no_file_stays() {
    let (store, tables, _dir) = store(200);
    let (shared, ranges) = (&*store.shared, divide(&tables, 3));
    assert_eq!(ranges.len(), 3);
    let settings = Settings {
        style: Style {
            is_first: false,
            is_marked: false,
            key_bytes: 40,
        },
        applied: 0,
        table_bytes: u64::MAX,
        keep_free_bytes: Some(0),
    };
    for (turn, panics) in [(0, false), (1, true), (2, false), (2, true)] {
        let all_at_once = Barrier::new(3);
        let outcome = shared.write_ranges(&ranges, |range, is_abandoned| {
            let mut output = Output::new(shared, settings);
            output.add(Entry::void(range.keys.start.clone())).unwrap();
            all_at_once.wait();
            let number = ranges.iter().position(|it| it.keys == range.keys).unwrap();
            match (number + turn) % 3 {
                0 => output.finish(),
                1 => {
                    until("the stop", || is_abandoned.load(Relaxed));
                    Err(Stop::Interrupted)
                }
                _ if panics => std::panic::resume_unwind(Box::new(())),
                _ => Err(Stop::NoRoom),
            }
        });
        assert!(matches!(
            (outcome, panics),
            (Err(Stop::NoRoom), false) | (Err(Stop::Failed(_)), true)
        ));
        assert_eq!(shared.folder.dir.read_dir().unwrap().count(), 4);
    }
}

#[test]
fn a_merge_is_divided_only_with_enough_bytes_descriptors_space_and_a_quick_log() {
    let dir = quick_dir();
    let options = LsmOptions {
        merge_threads: 8,
        least_range_bytes: 100,
        open_files: 256,
        ..stepped()
    };
    let store = LsmStore::stepped(dir.path(), &options).unwrap();
    store.write_table(super::super::tests::put("key", "value"));
    for (bytes, runs, spare_bytes, has_slow_syncs, ranges) in [
        (9000, 2, u64::MAX, false, 8),
        (350, 2, u64::MAX, false, 3),
        (50, 2, u64::MAX, false, 1),
        (9000, 30, u64::MAX, false, 4),
        (9000, 2, 0, false, 1),
        (9000, 2, u64::MAX, true, 1),
    ] {
        store.set_spare_space(spare_bytes);
        store.set_slow_syncs(has_slow_syncs);
        assert_eq!(store.shared.ranges_for(bytes, runs), ranges);
    }
}

#[cfg(feature = "mutants")]
#[test]
fn the_mutant_is_noticed() {
    let test = a_range_that_stops_or_panics_ends_the_others_and_no_file_stays;
    assert!(mutants::is_noticed(
        mutants::Mutant("FinishedRangeStays"),
        test
    ));
}
