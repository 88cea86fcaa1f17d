mod history;

use std::ops::Bound::{self, Included, Unbounded};

use model::{Key, Partition, ShardId};
use tempfile::TempDir;

use super::super::pacing::MergePace;
use super::*;
use crate::keys::Ordered;
use crate::state::lsm::plan::{Kind, Merge};
use crate::state::lsm::tests::{quick_dir, stepped};
use crate::state::{Batch, LsmStore, StateStore};

type Found = Result<Vec<Bytes>, StoreError>;

const RUNS: u8 = 6;
const PARTITIONS: u8 = 100;

/// Two lower levels and four runs, without a cache. Each partition has one entry, which fills a block.
fn prepare(ordered: &Ordered, sort: &Bytes) -> (LsmStore, TempDir) {
    let dir = quick_dir();
    let open = || LsmStore::stepped(dir.path(), &stepped()).unwrap();
    let store = open();
    for run in 0..RUNS {
        let mut batch = Batch::new();
        for number in 0..PARTITIONS {
            let (partition, sort) = (vec![run, number].into(), sort.clone());
            batch.put(ordered.at(&Key { partition, sort }), vec![0; 4096]);
        }
        store.write_table(batch);
    }
    for run in 0..2 {
        let merge = Merge {
            kind: Kind::NewLevel,
            ..Merge::rewrite(run, 0)
        };
        let merged = store
            .shared
            .write_merge(merge, u64::MAX, &MergePace::default())
            .unwrap();
        store.shared.install_merge(merged).unwrap();
    }
    drop(store);
    (open(), dir)
}

/// The blocks that a query for a partition of this run reads, and its seeks in the first level.
fn cost(store: &LsmStore, ordered: &Ordered, run: u8, sort: &Bound<Bytes>) -> [u64; 2] {
    let before = store.activity().block_misses;
    for number in 0..PARTITIONS {
        let (key, sort) = (vec![run, number].into(), (sort.clone(), sort.clone()));
        let (range, view) = (ordered.partition(&Partition { key, sort }), store.view());
        for scan in [view.scan(&range), view.scan_back(&range)] {
            assert_eq!(scan.flatten().count(), usize::from(run < RUNS));
        }
    }
    let sums = [
        store.activity().block_misses - before,
        store.shared.seeks.swap(0, Relaxed),
    ];
    sums.map(|it| (it / u64::from(PARTITIONS)).div_ceil(2))
}

#[test]
fn a_query_reads_one_block_of_entries_in_the_last_level_and_in_each_run_with_its_partition() {
    let shard = ShardId::new(1, 0);
    for ordered in [
        Ordered::items(shard, 1),
        Ordered::local_entries(shard, 1, 3),
    ] {
        let (store, _dir) = prepare(&ordered, &"sort".into());
        // It asks the middle level's filter twice. Each block of entries needs one of the index.
        for (run, expected) in [(0, [4, 0]), (3, [6, 1]), (RUNS, [4, 0])] {
            assert_eq!(cost(&store, &ordered, run, &Unbounded), expected, "{run}");
        }
    }
}

#[test]
fn a_query_for_a_whole_key_ends_at_its_newest_entry() {
    let ordered = Ordered::items(ShardId::new(1, 0), 1);
    for sort in [Bytes::new(), "sort".into()] {
        let (store, _dir) = prepare(&ordered, &sort);
        assert_eq!(cost(&store, &ordered, 3, &Included(sort)), [2, 0]);
    }
}

#[test]
fn opening_the_range_of_one_item_reads_no_file_in_any_level() {
    let ordered = Ordered::items(ShardId::new(1, 0), 1);
    let (store, _dir) = prepare(&ordered, &"sort".into());
    let key = ordered.at(&Key {
        partition: vec![1, 7].into(),
        sort: "sort".into(),
    });
    let view = LsmView::of(&store.shared, Reach::Files);
    let before = store.activity().block_misses;
    let piece = view.opener(false)(Piece::Key(key.into()).without_get());
    assert_eq!(store.activity().block_misses, before);
    assert_eq!(Pieces::new(&view, [piece].into_iter()).flatten().count(), 1);
}

#[test]
fn a_repeated_read_needs_no_file_in_any_level() {
    let ordered = Ordered::items(ShardId::new(1, 0), 1);
    let (store, dir) = prepare(&ordered, &"sort".into());
    drop(store);
    let options = crate::state::LsmOptions {
        cache_bytes: 64 << 20,
        ..stepped()
    };
    let store = LsmStore::stepped(dir.path(), &options).unwrap();
    let (plain, cached) = (store.view(), store.cached_view().unwrap());
    let assert_warms_up = |read: &dyn Fn(&dyn StateView) -> Found| {
        // An attempt asks only for the tops of the first table that lacks them.
        let mut attempts = (0..=RUNS).map(|_| (read(&*cached), read(&*plain).unwrap()));
        let (found, expected) = attempts.find(|it| it.0.is_ok()).unwrap();
        assert!(found.unwrap() == expected);
    };
    let assert_scans_warm_up = |range: KeyRange| {
        assert_warms_up(&|view| view.scan(&range).map(|it| Ok(it?.0)).collect());
        assert_warms_up(&|view| view.scan_back(&range).map(|it| Ok(it?.0)).collect());
    };
    for (run, number) in (0..=RUNS).flat_map(|run| (0..PARTITIONS).map(move |it| (run, it))) {
        let (key, sort) = (vec![run, number].into(), (Unbounded, Unbounded));
        let range = ordered.partition(&Partition { key, sort });
        let key = [&range.start[..], b"sort"].concat();
        assert_scans_warm_up(range);
        assert_warms_up(&|view| view.get(&key).map(Vec::from_iter));
    }
    for hashes in model::HashRange::divide(3) {
        assert_scans_warm_up(ordered.hashes(hashes));
    }
}

#[test]
fn a_cached_view_leaves_a_long_step_to_a_plain_one_and_then_uses_its_shortcut() {
    let dir = quick_dir();
    let options = crate::state::LsmOptions {
        gaps: crate::state::lsm::GapLimits::default(),
        ..stepped()
    };
    let store = LsmStore::stepped(dir.path(), &options).unwrap();
    let mut batch = Batch::new();
    (0..250).for_each(|it| batch.delete(vec![1, it]));
    store.write(batch).unwrap();
    let passes = |view: Arc<dyn StateView>| view.scan(&(vec![1]..vec![2])).all(|it| it.is_ok());
    assert!(!passes(store.cached_view().unwrap()));
    assert!(passes(store.view()));
    assert!(passes(store.cached_view().unwrap()));
}
