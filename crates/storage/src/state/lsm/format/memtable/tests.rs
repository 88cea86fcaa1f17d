use std::sync::atomic::{AtomicBool, Ordering};

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use super::*;
use crate::keys::KeyRange;
use crate::state::lsm::tests::{everything, put};
use crate::state::{Batch, LsmOptions, LsmStore, StateStore as _, StateView};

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
fn a_replaced_revision_stays_only_if_a_reader_sees_it() {
    let dir = tempfile::tempdir().unwrap();
    let store = open(&dir);
    let write_often = || {
        for value in 0..100 {
            store.write(put("meta", vec![value])).unwrap();
        }
        let version = store.shared.views.version();
        let maps = version.active.maps.read();
        [maps.newest.len(), maps.replacing.len(), maps.kept.len()]
    };
    assert_eq!(write_often(), [1, 0, 0]);
    let view = store.view();
    assert_eq!(write_often(), [1, 0, 1]);
    drop(view);
    let scan = store.view().scan(&everything());
    assert_eq!(write_often(), [1, 0, 2]);
    drop(scan);
    assert_eq!(write_often(), [1, 0, 2]);
}

#[test]
fn no_reader_sees_a_part_of_a_batch() {
    let memtable = Arc::new(Memtable::default());
    let set = |key: &'static str, value: &'static str| (key.into(), Some(value.into()));
    let get = |key: &[u8], view| memtable.get(Probe::new(key), view)?.value;
    memtable.add(1, [set("a", "old")]);
    memtable.finish(|| None);
    memtable.add(2, [set("a", "between"), set("b", "new"), set("a", "new")]);
    for view in [2, SeqNo::MAX] {
        assert_eq!(
            [get(b"a", view), get(b"b", view)],
            [Some("old".into()), None]
        );
    }
    memtable.finish(|| Some(2));
    assert_eq!([get(b"a", 2), get(b"b", 2)], [Some("old".into()), None]);
    assert_eq!(get(b"a", 3), Some("new".into()));
    assert_eq!(memtable.bytes(), 2 * (4 + ENTRY_BYTES));
}

#[test]
fn views_keep_their_revisions_between_the_slices_of_a_large_batch() {
    let memtable = Arc::new(Memtable::default());
    let count = 3 * SLICE_KEYS;
    let write = |seqno: SeqNo| {
        let keys = (0..count).map(|it| Bytes::from(it.to_string()));
        memtable.add(seqno, keys.map(|key| (key, None)));
    };
    let check = |view: SeqNo| {
        let seen = Cursor::open(&memtable, .., view, false);
        let seqnos: Vec<_> = seen.map(|it| it.seqno).collect();
        assert_eq!(seqnos, vec![view - 1; count]);
    };
    write(1);
    memtable.finish(|| None);
    write(2);
    memtable.finish(|| Some(2));
    write(3);
    memtable.maps.write().unfinished = None;
    memtable.maps.write().settle_slice(Some(3));
    assert_eq!(memtable.maps.read().replacing.len(), count - SLICE_KEYS);
    (2..=4).for_each(check);
    memtable.finish(|| Some(3));
    assert!(memtable.maps.read().replacing.is_empty());
    (2..=4).for_each(check);
}

/// Writes go on between its chunks, and its view has ended.
#[test]
fn a_scan_keeps_its_state_in_both_directions() {
    let dir = tempfile::tempdir().unwrap();
    let store = open(&dir);
    let key = |number: u16| Bytes::copy_from_slice(&number.to_be_bytes());
    for is_backward in [false, true] {
        let (mut before, mut after) = (Batch::new(), Batch::new());
        for number in 0..600 {
            if number % 200 < 100 {
                before.put(key(number), "old");
            } else if is_backward {
                before.delete(key(number));
            }
            after.put(key(number), "new");
        }
        let mut expected: Vec<_> = before.keys(&everything()).cloned().collect();
        store.write(before).unwrap();
        let scan = if is_backward {
            expected.reverse();
            store.view().scan_back(&everything())
        } else {
            store.view().scan(&everything())
        };
        let mut found = Vec::new();
        for (key, value) in scan.map(Result::unwrap) {
            if found.len() % 100 == 0 {
                store.write(after.clone()).unwrap();
            }
            assert_eq!(value, "old");
            found.push(key);
        }
        assert_eq!(found, expected);
    }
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
fn readers_miss_nothing_beside_a_writer() {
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
fn lost_revisions_are_noticed() {
    use mutants::Mutant;
    let cases: [(Mutant, fn()); 3] = [
        (
            Mutant("ViewLosesReplaced"),
            gets_and_scans_return_what_their_views_have,
        ),
        (
            Mutant("ScanLosesReplaced"),
            a_scan_keeps_its_state_in_both_directions,
        ),
        (
            Mutant("UnfinishedWriteHidesReplaced"),
            no_reader_sees_a_part_of_a_batch,
        ),
    ];
    for (mutant, test) in cases {
        assert!(mutants::is_noticed(mutant, test), "{mutant}");
    }
}
