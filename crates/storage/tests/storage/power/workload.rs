//! What the child process writes, and what a store must contain afterwards.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::mpsc;
use std::time::Duration;

use bytes::Bytes;
use rand::rngs::StdRng;
use rand::{Rng as _, RngExt as _, SeedableRng as _};
use storage::keys::KeyRange;
use storage::state::{Batch, LsmOptions, LsmStore, StateStore, StoreError};

use super::trace::mark;

/// The child's directory, its seed, its number of batches, and its mutant, if any.
pub(super) const ROOT: &str = "STORAGE_TEST_POWER_ROOT";
pub(super) const SEED: &str = "STORAGE_TEST_POWER_SEED";
pub(super) const BATCHES: &str = "STORAGE_TEST_POWER_BATCHES";
#[cfg(feature = "mutants")]
pub(super) const MUTANT: &str = "STORAGE_TEST_POWER_MUTANT";

/// The test harness writes at most this often before it runs the child. `strace` counts for each
/// thread, so it can only fail later writes.
pub(super) const HARNESS_WRITES: usize = 2;
/// The same for the files that the loader and the harness open.
pub(super) const HARNESS_OPENS: usize = 12;
/// This key has the number of the last batch.
const LAST: &[u8] = b"last";
/// Batches overwrite and delete this many keys.
const KEYS: u32 = 150;
/// This many batches fill a range that is dropped later.
const BATCHES_PER_RANGE: u64 = 9;

pub(super) type Contents = BTreeMap<Bytes, Bytes>;

/// A memtable holds about four batches, and a dropped range covers whole tables.
pub(super) fn open(root: &Path) -> Result<LsmStore, StoreError> {
    let options = LsmOptions {
        least_memtable_bytes: 12 << 10,
        most_table_bytes: 6 << 10,
        least_garbage_bytes: 1,
        garbage_delay: Duration::from_millis(20),
        ..LsmOptions::small()
    };
    LsmStore::open(&root.join("store"), &options)
}

pub(super) fn contents(store: &dyn StateStore) -> Contents {
    let scan = store.view().scan(&(vec![]..vec![255; 9]));
    scan.map(|entry| entry.expect("a scan fails")).collect()
}

fn last(value: Option<&Bytes>) -> u64 {
    value.map_or(0, |it| u64::from_be_bytes(it[..].try_into().unwrap()))
}

fn key(number: u32) -> String {
    format!("key {number}")
}

fn range(seed: u64, number: u64) -> KeyRange {
    let ending = |end| format!("range {seed} {number}{end}").into_bytes();
    ending('/')..ending('0')
}

/// The range that is dropped together with a batch.
fn dropped(seed: u64, number: u64) -> Option<KeyRange> {
    let old = (number / BATCHES_PER_RANGE).checked_sub(2)?;
    number
        .is_multiple_of(BATCHES_PER_RANGE)
        .then(|| range(seed, old))
}

/// It depends on the child's seed, so that a lost batch differs from the next one of its number.
fn batch(seed: u64, number: u64) -> Batch {
    let mut random = StdRng::seed_from_u64(seed ^ number);
    let mut batch = Batch::new();
    batch.put(LAST, number.to_be_bytes().to_vec());
    let mut put = |key: Vec<u8>, len: usize| {
        // Half of it can be compressed.
        let mut value = vec![7; random.random_range(0..len)];
        let half = value.len() / 2;
        random.fill_bytes(&mut value[..half]);
        batch.put(key, value);
        random.random_range(0..KEYS)
    };
    let mut in_range = range(seed, number / BATCHES_PER_RANGE).start;
    in_range.extend(number.to_be_bytes());
    let mut next = put(in_range, 3000);
    // Some batches are larger than a memtable.
    let large = if next == 0 { 40_000 } else { 300 };
    for len in [large, 300, 20] {
        next = put(key(next).into_bytes(), len);
    }
    batch.delete(key(next));
    batch
}

#[test]
#[ignore = "the child process of the tests of a loss of power"]
fn child() {
    let variable = |name| std::env::var(name).expect("only for the other tests");
    #[cfg(feature = "mutants")]
    mutants::activate(
        std::env::var(MUTANT)
            .ok()
            .map(|name| mutants::Mutant(name.leak())),
    );
    std::panic::set_hook(Box::new(|panic| mark(&format!("panic {panic}"))));
    std::thread::spawn(|| {
        std::thread::sleep(Duration::from_secs(120));
        mark("panic because the store is stuck");
        std::process::exit(1);
    });
    for _ in 0..HARNESS_WRITES {
        std::fs::write("/dev/null", "lets the store's first write fail").unwrap();
    }
    for _ in HARNESS_WRITES..HARNESS_OPENS {
        std::fs::File::open("/dev/null").unwrap();
    }
    let [seed, batches] = [SEED, BATCHES].map(|name| variable(name).parse().unwrap());
    let outcome = open(Path::new(&variable(ROOT))).and_then(|store| write(&store, seed, batches));
    if let Err(error) = outcome {
        mark(&format!("error {error}"));
    }
    // The harness would fail, if it can't write its report.
    std::process::exit(0);
}

/// Another thread persists meanwhile, as in a data node. It does so rarely, or it would hide a
/// missing sync of the store.
fn write(store: &LsmStore, seed: u64, batches: u64) -> Result<(), StoreError> {
    let first = last(store.get(LAST)?.as_ref());
    mark(&format!("opened {first}"));
    let mut random = StdRng::seed_from_u64(seed);
    std::thread::scope(|scope| {
        let (written, to_persist) = mpsc::channel();
        let persister = scope.spawn(move || {
            to_persist.iter().try_for_each(|number: u64| {
                store.persist()?;
                mark(&format!("persisted {number}"));
                Ok(())
            })
        });
        for number in first + 1..=first + batches {
            mark(&format!("writing {number}"));
            match dropped(seed, number) {
                Some(range) => store.write_over(&[range], batch(seed, number))?,
                None => store.write(batch(seed, number))?,
            }
            if random.random_range(0..batches.min(40)) == 0 && written.send(number).is_err() {
                break;
            }
        }
        drop(written);
        persister.join().unwrap()
    })
}

/// The states that a store may have after a crash.
#[derive(Clone)]
pub(super) struct Expected {
    persisted: Contents,
    /// The batches since then, of which a prefix may survive.
    later: Vec<(Option<KeyRange>, Batch)>,
}

impl Expected {
    pub(super) fn new(persisted: Contents) -> Self {
        Self {
            persisted,
            later: Vec::new(),
        }
    }

    /// Follows a mark of the child with this seed.
    pub(super) fn follow(&mut self, seed: u64, mark: &str) {
        let (what, number) = mark.split_once(' ').unwrap();
        let number = || number.parse().unwrap();
        match what {
            "opened" => self.later.truncate(self.later_up_to(number())),
            "writing" => self
                .later
                .push((dropped(seed, number()), batch(seed, number()))),
            "persisted" => {
                for batch in self.later.drain(..self.later_up_to(number())) {
                    apply(&mut self.persisted, &batch);
                }
            }
            _ => {}
        }
    }

    /// How many of the later batches a store has, whose last one has this number.
    fn later_up_to(&self, number: u64) -> usize {
        let persisted = last(self.persisted.get(LAST));
        assert!(
            number >= persisted,
            "no valid prefix: batch {persisted} was persisted, but {number} is the last"
        );
        let count = (number - persisted) as usize;
        assert!(
            count <= self.later.len(),
            "no valid prefix: batch {number} is back"
        );
        count
    }

    /// Checks that the store opens, has one of the states, accepts a write, and opens again.
    pub(super) fn check(&self, root: &Path) {
        let store = open(root).expect("no valid prefix: the store does not open");
        let number = last(store.get(LAST).unwrap().as_ref());
        let mut state = self.persisted.clone();
        for batch in &self.later[..self.later_up_to(number)] {
            apply(&mut state, batch);
        }
        Self::compare(&store, &state, "no valid prefix");
        let next = (None, batch(0, number + 1));
        apply(&mut state, &next);
        store.write(next.1).expect("the store refuses a write");
        store.persist().expect("the store does not persist");
        drop(store);
        let store = open(root).expect("the store does not open again");
        Self::compare(&store, &state, "changed by a write and a start");
    }

    fn compare(store: &LsmStore, state: &Contents, fault: &str) {
        let (found, number) = (contents(store), last(state.get(LAST)));
        for key in state.keys().chain(found.keys()) {
            let (expected, found) = (state.get(key), found.get(key));
            assert!(
                expected == found,
                "{fault}: after batch {number}, {key:?} has {:?} bytes, not the right {:?}",
                found.map(Bytes::len),
                expected.map(Bytes::len),
            );
        }
        // A get stops at the first version that it finds, so it can differ from a scan.
        for key in (0..KEYS).map(key) {
            let value = store.get(key.as_bytes()).unwrap();
            let is_right = value.as_ref() == state.get(key.as_bytes());
            assert!(is_right, "{fault}: a get of {key:?} differs from a scan");
        }
    }
}

fn apply(state: &mut Contents, (dropped, batch): &(Option<KeyRange>, Batch)) {
    if let Some(range) = dropped {
        state.retain(|key, _| !range.contains(&key.to_vec()));
    }
    for (key, value) in batch.iter() {
        match value {
            Some(value) => state.insert(key.clone(), value.clone()),
            None => state.remove(key),
        };
    }
}
