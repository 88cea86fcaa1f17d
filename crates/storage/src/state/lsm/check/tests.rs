use std::path::PathBuf;

use bytes::Bytes;
use tempfile::TempDir;

use super::*;
use crate::state::lsm::tests::{everything, flip, put, quick_dir, random_bytes, stepped, until};
use crate::state::{Batch, LsmOptions, LsmStore, StateStore};

const KEYS: u8 = 40;

/// The newer table deletes every fourth key, and replaces the others.
fn value(key: u8) -> Option<Bytes> {
    (!key.is_multiple_of(4)).then(|| random_bytes(key.into(), 1000))
}

/// A closed store with two tables, and the path of the newer one. A block has at most seven keys.
fn prepare() -> (TempDir, PathBuf) {
    let dir = quick_dir();
    let (store, mut old, mut new) = (open(&dir), Batch::new(), Batch::new());
    for key in 0..KEYS {
        old.put(vec![key], "old");
        new.insert(vec![key].into(), value(key));
    }
    store.write_table(old);
    store.write_table(new);
    (dir, store.shared.folder.path(1))
}

fn open(dir: &TempDir) -> LsmStore {
    LsmStore::stepped(dir.path(), &stepped()).unwrap()
}

/// The keys whose gets fail. All other gets are right.
fn unreadable(store: &LsmStore) -> Vec<u8> {
    let fails = |key: &u8| match store.get(&[*key]) {
        Err(StoreError::Damaged(why)) if why.contains("tables/1") => true,
        found => {
            assert_eq!(found.unwrap(), value(*key));
            false
        }
    };
    (0..KEYS).filter(fails).collect()
}

#[test]
fn a_bit_anywhere_in_a_table_costs_at_most_its_block_until_a_drop_ends_the_hole() {
    let (dir, path) = prepare();
    let (len, mut outcomes) = (path.metadata().unwrap().len(), [0; 3]);
    drop(dir);
    for at in (0..len - 1800)
        .step_by(1999)
        .chain((len - 1800..len).step_by(13))
    {
        let (dir, path) = prepare();
        flip(&path, at);
        let store = match LsmStore::stepped(dir.path(), &stepped()) {
            Err(StoreError::Damaged(why)) if why.contains("tables/1") => {
                flip(&path, at);
                assert_eq!(unreadable(&open(&dir)), []);
                outcomes[0] += 1;
                continue;
            }
            store => store.unwrap(),
        };
        assert!(unreadable(&store).len() <= 7);
        let found = store.check_files(&everything()).unwrap();
        assert_eq!((found.len(), &*found[0].file), (1, "keyspaces/1/tables/1"));
        (0..3).for_each(|_| store.write_table(put(vec![99], "later")));
        store.settle();
        assert!(store.runs() < 4, "merges go on");
        drop(store);

        let store = open(&dir);
        let (holes, lost) = (&store.soundness().findings[0].holes, unreadable(&store));
        assert_eq!(*holes, found[0].holes);
        assert!(lost.len() <= 7 && lost.iter().all(|key| holes[0].contains(&vec![*key])));
        outcomes[1 + holes.len()] += 1;
        if let [hole] = &holes[..] {
            let scan = |range| store.view().scan(&range).all(|it| it.is_ok());
            assert!(
                !scan(everything())
                    && scan(vec![]..hole.start.clone())
                    && scan(hole.end.clone()..vec![255])
            );
            assert!(
                store
                    .view()
                    .first_readable_key(&(hole.start.clone()..vec![255]))
                    .unwrap()
                    .is_some()
            );
            assert_eq!(store.get(&[lost[0], 1]).unwrap(), None);
            flip(&path, at);
            assert_eq!(unreadable(&store), [], "the block has recovered");
            store.drop_ranges(holes).unwrap();
            store.settle();
        }
        assert!(store.soundness().findings[0].repaired_at.is_some() && !path.exists());
    }
    assert!(outcomes.iter().all(|it| *it > 5), "{outcomes:?}");
}

/// Single deletions would leave the damage, which may fail reads again.
#[test]
fn the_removal_of_a_few_keys_ends_their_damage_also_while_the_block_can_be_read() {
    for merges_first in [false, true] {
        let (dir, path) = prepare();
        flip(&path, 10);
        let options = LsmOptions {
            least_drop_bytes: 1 << 20,
            ..stepped()
        };
        let store = LsmStore::stepped(dir.path(), &options).unwrap();
        let holes = store.check_files(&everything()).unwrap().remove(0).holes;
        let lost = unreadable(&store);
        if merges_first {
            (0..3).for_each(|_| store.write_table(put(vec![99], "later")));
            store.settle();
        }
        flip(&path, 10);
        store.drop_ranges(&holes).unwrap();
        flip(&path, 10);
        assert_eq!(store.soundness().hole_in(&everything()), None);
        assert!(!lost.is_empty() && lost.iter().all(|it| store.get(&[*it]).unwrap().is_none()));
        assert!(store.view().scan(&everything()).all(|it| it.is_ok()));
    }
}

#[test]
fn a_failed_read_or_the_slow_pass_finds_damage() {
    for seconds in [0, 1] {
        let (dir, path) = prepare();
        flip(&path, 10);
        let options = LsmOptions {
            check_every: Duration::from_secs(seconds),
            ..stepped()
        };
        let mut store = LsmStore::stepped(dir.path(), &options).unwrap();
        let created = store.soundness().checked_at;
        store.start("state-check", Shared::run_checks).unwrap();
        if seconds == 0 {
            store.get(&[0]).unwrap_err();
        } else {
            until("the end of the pass", || {
                store.soundness().checked_at > created
            });
        }
        until("the finding", || {
            store.soundness().hole_in(&everything()).is_some()
        });
        drop(store);
        let kept = open(&dir).soundness();
        assert!(kept.hole_in(&(vec![0]..vec![1])).is_some());
        assert_eq!((kept.found, kept.checked_at > created), (1, seconds > 0));
    }
}

#[test]
fn a_refused_read_is_damage_only_if_it_lasts_while_other_files_can_be_read() {
    let (dir, path) = prepare();
    let away = dir.path().join("away");
    let refuse = |unreadable_timeout| {
        let store = LsmStore::stepped(
            dir.path(),
            &LsmOptions {
                unreadable_timeout,
                ..stepped()
            },
        )
        .unwrap();
        std::fs::rename(&path, &away).unwrap();
        assert_eq!(store.get(&[1]).unwrap_err().fault(), Fault::Refused);
        store
    };
    let store = refuse(Duration::MAX);
    assert!(!store.shared.examine_suspects());
    std::fs::rename(&away, &path).unwrap();
    assert!(store.shared.examine_suspects());
    assert_eq!(store.soundness().found, 0);
    drop(store);

    let (store, list) = (refuse(Duration::ZERO), dir.path().join(list::NAME));
    std::fs::rename(&list, path.with_file_name("list")).unwrap();
    assert!(!store.shared.examine_suspects() && store.persist().is_err());
    std::fs::rename(path.with_file_name("list"), list).unwrap();
    std::fs::rename(&away, &path).unwrap();
    drop(store);

    let store = refuse(Duration::ZERO);
    assert!(store.shared.examine_suspects());
    assert_eq!(store.get(&[1]).unwrap_err().fault(), Fault::Damage);
}

#[test]
fn a_damaged_journal_and_a_damaged_list_are_replaced_from_memory() {
    let (dir, _) = prepare();
    let store = open(&dir);
    store.write(put("key", "value")).unwrap();
    drop(store);
    assert_eq!(open(&dir).check_files(&everything()).unwrap(), []);
    let (store, names) = (open(&dir), ["list", "2.jnl"]);
    for name in names {
        flip(&dir.path().join(name), 30);
    }
    let found = store.check_files(&everything()).unwrap();
    assert!(found.iter().map(|it| &it.file).eq(names), "{found:?}");
    store.settle();
    drop(store);
    let store = open(&dir);
    assert_eq!(store.check_files(&everything()).unwrap(), []);
    assert!(
        store
            .soundness()
            .findings
            .iter()
            .all(|it| it.repaired_at.is_some())
    );
    assert_eq!(store.get(b"key").unwrap().unwrap(), "value");
}

#[test]
fn a_list_whose_write_was_lost_is_replaced_from_memory() {
    let (dir, _) = prepare();
    let (store, list) = (open(&dir), dir.path().join(list::NAME));
    let stale = std::fs::read(&list).unwrap();
    store.write_table(put("key", "value"));
    std::fs::write(list, stale).unwrap();
    assert_eq!(store.check_files(&everything()).unwrap()[0].file, "list");
    drop(store);
    assert_eq!(open(&dir).get(b"key").unwrap().unwrap(), "value");
}

#[test]
fn a_hole_closes_while_its_file_is_right() {
    let (dir, path) = prepare();
    for _ in 0..2 {
        flip(&path, 10);
        let store = open(&dir);
        assert!(!unreadable(&store).is_empty() && store.shared.examine_suspects());
        store.settle();
        assert_eq!(store.check_files(&everything()).unwrap()[0].holes.len(), 1);
        let copy = dir.path().join("copy");
        std::fs::copy(&path, &copy).unwrap();
        flip(&copy, 10);
        std::fs::rename(copy, &path).unwrap();
        assert_eq!(store.check_files(&everything()).unwrap(), []);
        assert_eq!(unreadable(&store), []);
        drop(store);
        assert!(open(&dir).soundness().findings[0].repaired_at.is_some());
    }
}
