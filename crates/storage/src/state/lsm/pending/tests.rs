use std::sync::atomic::{AtomicBool, Ordering};

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use super::*;
use crate::state::lsm::tests::put;
use crate::state::{LsmOptions, LsmStore, StateStore as _, StateView};

/// A store without a cache of items, which would answer the gets.
fn open(dir: &tempfile::TempDir) -> LsmStore {
    let options = LsmOptions {
        recent_everything: false,
        least_memtable_bytes: 16 << 20,
        ..LsmOptions::small()
    };
    LsmStore::open(dir.path(), &options).unwrap()
}

fn contents(view: &dyn StateView, range: &KeyRange) -> BTreeMap<Bytes, Bytes> {
    view.scan(range).map(Result::unwrap).collect()
}

#[test]
fn replaced_operations_never_reach_the_memtable_and_few_are_pending() {
    let dir = tempfile::tempdir().unwrap();
    let store = open(&dir);
    let counts = || {
        let in_memtable = store.shared.views.version().active.len();
        (store.shared.pending.0.read().len(), in_memtable)
    };
    for value in 0..100 {
        store.write(put("meta", vec![value])).unwrap();
    }
    assert_eq!(counts(), (1, 0));
    assert_eq!(contents(&*store.view(), &(vec![0]..vec![1])).len(), 0);
    assert_eq!(counts(), (1, 0), "the scan had another range");
    for key in 0..100 {
        store.write(put(vec![key], "value")).unwrap();
        let (pending, in_memtable) = counts();
        assert!(pending <= store.shared.options.pending_keys);
        assert_eq!(pending + in_memtable, usize::from(key) + 2);
    }
}

#[test]
fn a_flush_takes_the_pending_operations_of_its_journal() {
    let dir = tempfile::tempdir().unwrap();
    open(&dir).write_table(put("key", "value"));
    assert_eq!(open(&dir).get(b"key").unwrap(), Some("value".into()));
}

/// Batches of all sizes change few keys, while some views stay open for a while.
#[test]
fn gets_and_scans_return_what_their_views_have() {
    let dir = tempfile::tempdir().unwrap();
    let (store, mut rng) = (open(&dir), StdRng::seed_from_u64(1));
    let (mut model, mut views) = (BTreeMap::new(), Vec::new());
    let any_key = |rng: &mut StdRng| Bytes::from(vec![rng.random_range(0..40)]);
    for step in 0..3000_u32 {
        let mut batches = vec![Batch::new(), Batch::new()];
        for number in 0..rng.random_range(0..11_usize) {
            let (key, batch) = (any_key(&mut rng), &mut batches[usize::from(number > 2)]);
            if rng.random_bool(0.7) {
                let value = Bytes::from(format!("{step} {number}"));
                batch.put(key.clone(), value.clone());
                model.insert(key, value);
            } else {
                model.remove(&key);
                batch.delete(key);
            }
        }
        store.write_all(batches).unwrap();
        let key = any_key(&mut rng);
        assert_eq!(store.get(&key).unwrap().as_ref(), model.get(&key));
        views.retain(|_| rng.random_bool(0.7));
        if rng.random_bool(0.3) {
            views.push((store.view(), model.clone()));
        }
        if step % 1000 == 500 {
            store.write_table(put([99].to_vec(), "last"));
        }
        for (view, had) in &views {
            assert_eq!(view.get(&key).unwrap().as_ref(), had.get(&key), "{step}");
            let range = key.to_vec()..vec![key[0] + 3];
            let mut expected = had.clone();
            expected.retain(|key, _| range.contains(&key.to_vec()));
            assert_eq!(contents(&**view, &range), expected, "{step}");
        }
    }
}

/// Each batch sets a counter, and one of many other keys to the same number.
#[test]
fn readers_miss_nothing_while_operations_move() {
    let dir = tempfile::tempdir().unwrap();
    let (store, is_done) = (open(&dir), AtomicBool::new(false));
    let number = |value: Option<Bytes>| value.map(|it| u16::from_be_bytes([it[0], it[1]]));
    let other = |count: u16| vec![1, count.to_be_bytes()[1]];
    let read = || {
        while !is_done.load(Ordering::Relaxed) {
            let view = store.view();
            let Some(count) = number(view.get(&[0]).unwrap()) else {
                continue;
            };
            let key = other(count);
            assert!(number(store.get(&key).unwrap()) >= Some(count));
            assert_eq!(number(view.get(&key).unwrap()), Some(count));
            let scanned = contents(&*view, &(vec![0]..vec![1])).into_values().next();
            assert_eq!(number(scanned), Some(count));
        }
    };
    std::thread::scope(|scope| {
        let _readers = [scope.spawn(read), scope.spawn(read)];
        let written = (0..10_000_u16).try_for_each(|count| {
            let mut batch = put(vec![0], count.to_be_bytes().to_vec());
            batch.put(other(count), count.to_be_bytes().to_vec());
            store.write(batch)
        });
        is_done.store(true, Ordering::Relaxed);
        written.unwrap();
    });
}

#[cfg(feature = "mutants")]
#[test]
fn lost_operations_are_noticed() {
    use mutants::Mutant;
    let reads = gets_and_scans_return_what_their_views_have;
    let cases: [(Mutant, fn()); 3] = [
        (Mutant("ViewLosesReplaced"), reads),
        (Mutant("ScanMissesPending"), reads),
        (
            Mutant("FlushMissesPending"),
            a_flush_takes_the_pending_operations_of_its_journal,
        ),
    ];
    for (mutant, test) in cases {
        assert!(mutants::is_noticed(mutant, test), "{mutant}");
    }
}
