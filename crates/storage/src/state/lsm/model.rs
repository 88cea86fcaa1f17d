//! Compares a store with a map, under random batches, drops, crashes, [faults of the disk](faults),
//! [refused writes](refusals) and [sweeps]. A second test adds [polls].
//!
//! The store has no threads. The seed steps the start and the end of each flush and merge, and the
//! ranges of a merge take turns, so a failure repeats. `STORE_SEEDS=100..200` chooses other seeds.

mod faults;
mod polls;
mod refusals;
mod sweeps;

use std::collections::BTreeMap;
use std::ops::Bound;

use ::model::{Partition, ShardId};
use rand::rngs::StdRng;
use rand::seq::IteratorRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use tempfile::TempDir;

use super::compactor::Compactor;
use super::error::Stop;
use super::flush::Sealed;
use super::format::Table;
use super::merge::Merged;
use super::pacing::MergePace;
use super::plan::Merge;
use super::tests::{everything, quick_dir, random_bytes, stepped};
use super::*;
use crate::keys::{self, Derived, Key, Ordered};
use crate::state::Scan;

type Contents = BTreeMap<Bytes, Bytes>;

struct World {
    random: StdRng,
    /// The states that a crash may leave. The last is the present one.
    states: Vec<Contents>,
    views: Vec<(Arc<dyn StateView>, Contents)>,
    scans: Vec<(Scan, Vec<(Bytes, Bytes)>)>,
    flush: Option<(Sealed, Option<Vec<Arc<Table>>>)>,
    merge: Option<Merged>,
    compactor: Compactor,
    sweeping: sweeps::Sweeping,
    has_bad_disk: bool,
    /// The store restarts at the end of this step.
    must_restart: bool,
    /// Damaged tables, with their right content.
    spoilt: BTreeMap<PathBuf, Bytes>,
    /// What files have had, which a stale sector can bring back.
    remains: Vec<(PathBuf, Bytes)>,
    /// All states so far, each with the ranges that its write has dropped.
    history: Vec<(Contents, Vec<KeyRange>)>,
    /// Such values give blocks of equal lengths, which fit in a sector.
    has_uniform_values: bool,
    gaps: GapLimits,
    free: Arc<AtomicU64>,
    store: Option<LsmStore>,
    dir: TempDir,
}

/// Gives two partitions of items the same hash.
fn collided(mut key: Vec<u8>) -> Vec<u8> {
    let [one, other] = [251, 252].map(|it| {
        let (partition, sort) = (vec![it].into(), Bytes::new());
        ::model::Key { partition, sort }.hash().0.to_be_bytes()
    });
    if let Some(at) = key.windows(8).position(|it| it == one) {
        key[at..at + 8].copy_from_slice(&other);
    }
    key
}

impl World {
    fn new(seed: u64, gaps: GapLimits) -> Self {
        let mut world = Self {
            random: StdRng::seed_from_u64(seed),
            states: vec![Contents::new()],
            views: Vec::new(),
            scans: Vec::new(),
            flush: None,
            merge: None,
            compactor: Compactor::default(),
            sweeping: sweeps::Sweeping::default(),
            has_bad_disk: seed % 2 == 1,
            must_restart: false,
            spoilt: BTreeMap::new(),
            remains: Vec::new(),
            history: vec![Default::default()],
            has_uniform_values: seed % 4 == 3,
            gaps,
            free: Arc::new(AtomicU64::new(u64::MAX)),
            store: None,
            dir: quick_dir(),
        };
        world.restart();
        world
    }

    fn store(&self) -> &LsmStore {
        self.store.as_ref().unwrap()
    }

    fn now(&self) -> &Contents {
        self.states.last().unwrap()
    }

    fn shard(&mut self) -> (ShardId, u32) {
        (
            ShardId::new(1, self.random.random_range(0..3)),
            self.random.random_range(1..3),
        )
    }

    fn key(&mut self) -> Bytes {
        let ((shard, generation), index) = (self.shard(), self.random.random_range(0..4));
        match self.random.random_range(0..12) {
            0 => Key::Replica(shard).encode(),
            1 => Key::Generation(shard).encode(),
            2 => Key::Meta { shard, generation }.encode(),
            3 => Key::Requests {
                shard,
                generation,
                index,
            }
            .encode(),
            4 => Derived::Change(index).encode(shard, generation),
            _ => {
                let (ordered, partition) = self.partition();
                let key = ::model::Key {
                    partition,
                    sort: self.sort(),
                };
                let stored = collided(ordered.at(&key));
                // No real key is that of a marker, but the store takes any bytes.
                match keys::Marker::of_key(&stored) {
                    Some(marker) if self.random.random_ratio(1, 20) => marker.key().to_vec().into(),
                    _ => stored.into(),
                }
            }
        }
    }

    fn partition(&mut self) -> (Ordered, Bytes) {
        let (shard, generation) = self.shard();
        let (ordered, first) = if self.random.random_ratio(1, 4) {
            (Ordered::local_entries(shard, generation, 0), 254)
        } else {
            (Ordered::items(shard, generation), 251)
        };
        (ordered, vec![self.random.random_range(first..=255)].into())
    }

    fn sort(&mut self) -> Bytes {
        [&[][..], &[0], &[0, 0], &[255]][self.random.random_range(0..4)].into()
    }

    /// A range within one partition.
    fn query(&mut self) -> KeyRange {
        let (ordered, key) = self.partition();
        let mut bound = || match self.random.random_range(0..4) {
            0 => Bound::Included(self.sort()),
            1 => Bound::Excluded(self.sort()),
            _ => Bound::Unbounded,
        };
        let sort = (bound(), bound());
        let range = ordered.partition(&Partition { key, sort });
        collided(range.start)..collided(range.end)
    }

    fn range(&mut self) -> KeyRange {
        let (shard, generation) = self.shard();
        match self.random.random_range(0..5) {
            0 => keys::shard(shard),
            1 => self.key().to_vec()..self.key().to_vec(),
            2 => self.query(),
            _ => keys::generation(shard, generation),
        }
    }

    fn write(&mut self, drops: usize) {
        let ranges: Vec<_> = (0..drops).map(|_| self.range()).collect();
        let (mut next, mut batch) = (self.now().clone(), Batch::new());
        next.retain(|key, _| !ranges.iter().any(|it| it.contains(&key.to_vec())));
        for _ in 0..self.random.random_range(0..12) {
            let key = self.key();
            if self.random.random_ratio(1, 3) {
                next.remove(&key);
                batch.delete(key);
            } else {
                let value = if self.has_uniform_values {
                    random_bytes(self.random.random(), 8).repeat(150).into()
                } else {
                    random_bytes(self.random.random(), self.random.random_range(0..1200))
                };
                next.insert(key.clone(), value.clone());
                batch.put(key, value);
            }
        }
        // Unlike `write`, it never waits for a flush.
        self.store().write_over(&ranges, batch).unwrap();
        self.history.push((next.clone(), ranges));
        self.states.push(next);
        // Soon a list has the drops, and a start no longer takes them from the journal.
        if drops > 0 && self.random.random() {
            self.start_copy(false);
        }
    }

    fn step_flush(&mut self, shared: &Shared) {
        self.flush = match self.flush.take() {
            None => Some((shared.seal().unwrap(), None)),
            Some((sealed, None)) => {
                let tables = self.despite_refusals(shared, || shared.write_flush(&sealed));
                Some((sealed, tables))
            }
            Some((sealed, Some(tables))) => {
                let done = self.despite_refusals(shared, || shared.install_flush(&sealed, &tables));
                done.is_none().then_some((sealed, None))
            }
        };
    }

    fn step_merge(&mut self, shared: &Shared) {
        if let Some(merged) = self.merge.take() {
            self.despite_refusals(shared, || shared.install_merge(merged));
            return self.assert_order();
        }
        let merge = match self.random.random_range(0..10) {
            0 => {
                self.despite_refusals(shared, || shared.remove_hidden());
                None
            }
            1 | 2 => self.compactor.next_rewrite(shared),
            3 => {
                let version = shared.views.version();
                version
                    .tree
                    .places()
                    .choose(&mut self.random)
                    .map(|(run, at, _)| Merge::rewrite(run, at))
            }
            4 | 5 => self.any_group(shared),
            _ => self.compactor.plan(shared).merge,
        };
        if let Some(merge) = merge {
            let table_bytes = self.random.random_range(2000..20_000);
            let write = || shared.write_merge(merge, table_bytes, &MergePace::default());
            self.merge = self.despite_refusals(shared, write);
        }
    }

    /// The tables of a run ascend, and newer entries are in later runs.
    fn assert_order(&self) {
        let mut newest = BTreeMap::new();
        for run in &self.store().shared.views.version().tree.runs {
            assert!(run.is_sorted_by(|one, next| one.keys.end <= next.keys.start));
            let intact = run
                .iter()
                .filter(|table| !self.spoilt.contains_key(table.path()));
            for entry in intact.flat_map(|it| it.scan(&it.keys)).map(Result::unwrap) {
                assert!(newest.insert(entry.key, entry.seqno) < Some(entry.seqno));
            }
        }
    }

    fn sync(&mut self) {
        self.store().persist().unwrap();
        self.states.drain(..self.states.len() - 1);
    }

    /// A failed store loses what its journal has not written out.
    fn restart(&mut self) {
        (
            self.views,
            self.scans,
            self.flush,
            self.merge,
            self.compactor,
        ) = Default::default();
        if let Some(store) = self.store.take() {
            store.shared.fail(StoreError::Failed("killed".into()));
        }
        let options = LsmOptions {
            least_memtable_bytes: 1 << 10,
            most_memtable_bytes: self.random.random_range(1..12) << 10,
            // Small tables can move down in groups.
            most_table_bytes: if self.random.random_ratio(1, 4) {
                1 << 10
            } else {
                16 << 10
            },
            // A cache would hide the bad blocks.
            cache_bytes: if self.has_bad_disk { 0 } else { 1 << 20 },
            merge_threads: [1, 3, 3, 8][self.history.len() % 4],
            least_drop_bytes: self.random.random_range(0..2) * 8000,
            gaps: self.gaps,
            ..stepped()
        };
        self.recover_blocks();
        let free = Arc::clone(&self.free);
        let store = LsmStore::without_threads(
            self.dir.path(),
            &options,
            Box::new(move || free.load(Relaxed)),
        );
        self.store = Some(store.unwrap());
        let found: Contents = self
            .store()
            .view()
            .scan(&everything())
            .map(Result::unwrap)
            .collect();
        assert!(self.states.contains(&found), "a crash has left no prefix");
        self.states = vec![found];
        self.resume_sweep();
    }

    fn assert_right<T: PartialEq>(&self, found: Result<T, StoreError>, expected: &T) {
        match found {
            Err(StoreError::Damaged(_)) if self.has_bad_disk => {}
            found => assert!(found.unwrap() == *expected, "a read is wrong"),
        }
    }

    /// Each read fails or is right. A plain one then fills the cache.
    fn read_from_memory(&mut self) {
        let (key, ranges) = (self.key(), [self.range(), self.query()]);
        let (store, view) = (self.store(), self.store().cached_view().unwrap());
        let misses = store.activity().block_misses;
        for found in [view.get(&key), store.get_at_once(&key)].iter().flatten() {
            assert!(found.as_ref() == self.now().get(&key), "a get is wrong");
        }
        for range in &ranges {
            let had = self.now().clone().into_iter();
            let mut expected: Vec<_> = had.filter(|it| keys::contains(range, &it.0)).collect();
            for scan in [view.scan(range), view.scan_back(range)] {
                let mut rest = expected.iter();
                let ended =
                    { scan }.try_for_each(|it| it.map(|it| assert!(rest.next() == Some(&it))));
                assert!(ended.is_err() || rest.next().is_none(), "a scan ends early");
                expected.reverse();
            }
        }
        assert_eq!(store.activity().block_misses, misses);
        store.view().scan(&ranges[0]).for_each(drop);
    }

    fn read(&mut self) {
        self.read_from_memory();
        self.views.push((self.store().view(), self.now().clone()));
        let (view, had) = self.views[self.random.random_range(0..self.views.len())].clone();
        self.views.retain(|_| self.random.random_ratio(4, 5));
        for _ in 0..8 {
            let key = self.key();
            self.assert_right(
                self.store().get_and_cache(&key),
                &self.now().get(&key).cloned(),
            );
            self.assert_right(view.get(&key), &had.get(&key).cloned());
        }
        for range in [self.range(), self.query(), self.query(), self.query()] {
            let expected = had.iter().filter(|it| keys::contains(&range, it.0));
            let expected = expected.map(|(key, value)| (key.clone(), value.clone()));
            self.scans.push(if self.random.random() {
                (view.scan(&range), expected.collect())
            } else {
                (view.scan_back(&range), expected.rev().collect())
            });
        }
        let due: Vec<_> = self
            .scans
            .extract_if(.., |_| self.random.random_ratio(1, 4))
            .collect();
        for (scan, expected) in due {
            let found: Vec<_> = scan.collect();
            assert!(
                found.iter().flatten().zip(&expected).all(|it| it.0 == it.1),
                "a scan is wrong"
            );
            self.assert_right(found.into_iter().collect(), &expected);
        }
    }

    fn step(&mut self) {
        let choice = self.random.random_range(0..100);
        if choice == 0 {
            return self.restart();
        }
        let shared = Arc::clone(&self.store().shared);
        shared.has_urgent_work.store(false, Relaxed);
        match choice {
            1 => self.write(1),
            2 if self.random.random() => self.write(3),
            3 => self.sync(),
            4 | 5 => self
                .free
                .store(self.random.random_range(10_000..200_000), Relaxed),
            6 | 7 | 72 if self.has_bad_disk => self.spoil(&shared),
            73 if self.has_bad_disk => self.check_files(&shared),
            74..77 => self.start_copy(true),
            8 => self.recover_blocks(),
            9..14 => assert!(shared.examine_suspects()),
            14..34 => self.step_flush(&shared),
            34..58 => self.step_merge(&shared),
            58..72 => self.read(),
            _ => self.write(0),
        }
        if choice % 5 == 4 && !self.must_restart {
            self.step_sweep(&shared);
        }
        if choice % 4 == 0 {
            shared.fill_filter();
        }
        if self.random.random_ratio(1, 8) {
            self.note_remains();
        }
        while shared.release() {}
        drop(shared);
        if std::mem::take(&mut self.must_restart) {
            self.restart();
        }
    }

    /// Without keys, no file, drop or hole is left.
    fn end(mut self) {
        self.free.store(u64::MAX, Relaxed);
        self.restart();
        let store = self.store();
        store.drop_ranges(&[everything()]).unwrap();
        store.flush();
        store.settle();
        assert_eq!(store.shared.folder.dir.read_dir().unwrap().count(), 0);
        assert_eq!(store.shared.views.version().drops.open, []);
        assert!(
            store
                .soundness()
                .findings
                .iter()
                .all(|it| it.repaired_at.is_some())
        );
    }
}

#[allow(clippy::print_stdout)]
fn run(seeds: std::ops::Range<u64>) {
    for seed in seeds {
        println!("seed {seed}");
        let mut world = World::new(seed, stepped().gaps);
        (0..1000).for_each(|_| world.step());
        world.end();
    }
}

fn seeds() -> std::ops::Range<u64> {
    let seeds = std::env::var("STORE_SEEDS").unwrap_or_else(|_| "0..12".into());
    let (from, to) = seeds
        .split_once("..")
        .expect("STORE_SEEDS needs a range, such as 100..200");
    from.parse().unwrap()..to.parse().unwrap()
}

#[test]
fn a_store_has_what_a_map_has() {
    run(seeds());
}

#[cfg(feature = "mutants")]
#[test]
fn the_model_notices_each_broken_rule() {
    use mutants::Mutant;
    for mutant in [
        Mutant("BoundaryKeyLost"),
        Mutant("DeletionGoesEarly"),
        Mutant("DeletionGoesInHole"),
        Mutant("DeletionUnmarked"),
        Mutant("DropEndsEarly"),
        Mutant("EmptySortKeySkipped"),
        Mutant("FailedRangeIgnored"),
        Mutant("FilterLacksDeletions"),
        Mutant("ForeignBlockBelieved"),
        Mutant("HoleNotAsked"),
        Mutant("JournalGapIgnored"),
        Mutant("JournalRemovedWithoutList"),
        Mutant("LastPartitionSkipped"),
        Mutant("MarkerForWideRange"),
        Mutant("MergeSkipsError"),
        Mutant("MovedTableRemoved"),
        Mutant("NewestRunsGoDown"),
        Mutant("NumbersIgnoreList"),
        Mutant("ReplayKeepsFirstRange"),
        Mutant("RewriteTrustsMemtable"),
        Mutant("RewriteUncoversValue"),
        Mutant("StaleHalfWins"),
        Mutant("StartRemovesBeforeReplay"),
        Mutant("TableRemovedUnderScan"),
        Mutant("TablesRemovedWithoutList"),
        Mutant("UncachedBlockSkipped"),
        Mutant("UnmarkedTableSkipped"),
        Mutant("UnreadableMarkerSkips"),
        Mutant("ViewReadsLatestVersion"),
    ] {
        assert!(mutants::is_noticed(mutant, || run(0..100)), "{mutant}");
    }
}
