use lsm_tree::compaction::MoveDown;
use lsm_tree::config::CompressionPolicy;
use lsm_tree::{AbstractTree as _, Config, SequenceNumberCounter};
use tempfile::TempDir;

use super::*;
use crate::state::lsm::tests::{copy_blocks, everything, flip, put, quick_dir, stepped};
use crate::state::{LsmStore, StateStore as _};

/// A store with a manifest: three tables without compression in the last level, and one above.
fn older_store() -> TempDir {
    let (dir, counter) = (quick_dir(), SequenceNumberCounter::default);
    let config = Config::new(dir.path().join("keyspaces/1"), counter(), counter());
    let tree = config
        .data_block_compression_policy(CompressionPolicy::disabled())
        .open()
        .unwrap();
    for (seqno, key) in (0..).zip(["a", "b", "c", "b"]) {
        if seqno == 3 {
            tree.compact(Arc::new(MoveDown(0, 6)), 0).unwrap();
        }
        tree.insert(key, vec![seqno; 10_000], seqno.into());
        tree.flush_active_memtable(0).unwrap();
    }
    dir
}

fn firsts(dir: &TempDir) -> Result<Vec<u8>, StoreError> {
    let store = LsmStore::stepped(dir.path(), &stepped())?;
    store
        .view()
        .scan(&everything())
        .map(|it| Ok(it?.1[0]))
        .collect()
}

fn assert_refused(dir: &TempDir, name: &str) {
    let tables = || numbered(&dir.path().join("keyspaces/1/tables"), "").unwrap();
    let (before, found) = (tables(), firsts(dir));
    assert!(
        matches!(&found, Err(StoreError::Damaged(why)) if why.contains(name)),
        "{found:?}"
    );
    assert_eq!(tables(), before);
}

#[test]
fn a_bit_in_a_manifest_does_no_harm_or_is_refused() {
    for name in ["keyspaces/1/current", "keyspaces/1/v5"] {
        let (len, mut refused) = (older_store().path().join(name).metadata().unwrap().len(), 0);
        for at in 0..len {
            let dir = older_store();
            flip(&dir.path().join(name), at);
            if firsts(&dir).is_err() {
                assert_refused(&dir, "keyspaces/1/");
                flip(&dir.path().join(name), at);
                refused += 1;
            }
            assert_eq!(firsts(&dir).unwrap(), [0, 3, 2], "{name} {at}");
        }
        assert!((1..len).contains(&refused));
    }
}

#[test]
fn a_list_survives_a_bit_in_one_half_and_is_refused_with_more_damage() {
    let dir = older_store();
    let (list, expected) = (dir.path().join(list::NAME), firsts(&dir).unwrap());
    let intact = std::fs::read(&list).unwrap();
    let half = intact.len() as u64 / 2;
    // The middle of a half is padding.
    for at in (0..150).chain(half - 20..half) {
        for positions in [&[at][..], &[half + at], &[at, half + at]] {
            std::fs::write(&list, &intact).unwrap();
            for position in positions {
                flip(&list, *position);
            }
            if positions.len() == 2 {
                assert_refused(&dir, "list");
            } else {
                assert_eq!(firsts(&dir).unwrap(), expected);
                let mended = List::decode(&std::fs::read(&list).unwrap()).unwrap();
                assert_eq!(
                    (mended.is_damaged, mended.checks.soundness.found),
                    (false, 1)
                );
            }
        }
    }
}

#[test]
fn a_store_that_has_lost_the_earlier_of_two_journals_is_damaged() {
    let dir = quick_dir();
    let store = LsmStore::stepped(dir.path(), &stepped()).unwrap();
    store.write_table(put("a", "flushed"));
    store.write(put("b", "sealed")).unwrap();
    store.shared.seal().unwrap();
    store.write(put("c", "active")).unwrap();
    drop(store);
    std::fs::remove_file(journal::path(dir.path(), 1)).unwrap();
    assert_refused(&dir, "1.jnl");
}

#[test]
fn a_store_with_an_outdated_list_or_without_one_is_damaged_and_keeps_its_tables() {
    let dir = older_store();
    let (store, list) = (
        LsmStore::stepped(dir.path(), &stepped()).unwrap(),
        dir.path().join(list::NAME),
    );
    let outdated = std::fs::read(&list).unwrap();
    store.write_table(put("d", "new"));
    store.settle();
    drop(store);
    std::fs::write(&list, outdated).unwrap();
    assert_refused(&dir, "is missing");
    std::fs::remove_file(list).unwrap();
    assert_refused(&dir, "list");
    std::fs::remove_dir_all(dir.path().join("keyspaces")).unwrap();
    assert_refused(&dir, "list");
}

#[test]
fn an_import_lists_its_first_journal() {
    let dir = older_store();
    let [first, next] = [7, 8].map(|it| journal::path(dir.path(), it));
    std::fs::write(&first, []).unwrap();
    firsts(&dir).unwrap();
    std::fs::rename(first, next).unwrap();
    assert_refused(&dir, "7.jnl");
}

#[test]
fn a_list_from_before_the_first_flush_is_refused() {
    let dir = quick_dir();
    let store = LsmStore::stepped(dir.path(), &stepped()).unwrap();
    let outdated = std::fs::read(dir.path().join(list::NAME)).unwrap();
    store.write_table(put("a", "flushed"));
    drop(store);
    std::fs::write(dir.path().join(list::NAME), outdated).unwrap();
    assert_refused(&dir, "0.jnl");
}

/// Such a table has no stamps, so only its index and its checksum tell a stale block from its own.
#[test]
fn neither_a_merge_nor_a_repair_believes_a_stale_block_in_an_older_table() {
    let dir = older_store();
    let store = LsmStore::stepped(dir.path(), &stepped()).unwrap();
    let tree = Arc::clone(&store.shared.views.version().tree);
    let (old, new) = (&tree.runs[0][1], &tree.runs[1][0]);
    copy_blocks(old, new);
    let first_range = new.keys.start.clone()..new.sections().next().unwrap().0.clone();
    for keys in [&first_range, &new.keys] {
        assert!(new.scan(keys).any(|it| it.is_err()));
    }
    assert!(store.shared.examine_suspects());
    store.settle();
    assert!(matches!(store.get(b"b"), Err(StoreError::Damaged(_))));
}

/// An id counts as used although no list names its table, and no file is left.
#[test]
fn no_start_uses_the_id_of_a_table_again() {
    let dir = quick_dir();
    let mut used = BTreeSet::new();
    for tables in [1, 0, 200, 1] {
        let store = LsmStore::stepped(dir.path(), &stepped()).unwrap();
        for _ in 0..tables {
            assert!(used.insert(store.shared.take_id().unwrap()));
        }
    }
}

#[test]
fn tables_without_compression_are_rewritten() {
    let dir = older_store();
    let store = LsmStore::stepped(dir.path(), &stepped()).unwrap();
    store.settle();
    assert!(store.activity().table_bytes < 2000);
    drop(store);
    assert_eq!(firsts(&dir).unwrap(), [0, 3, 2]);
}

#[cfg(feature = "mutants")]
#[test]
fn a_careless_start_is_noticed() {
    use mutants::{Mutant, is_noticed};
    assert!(is_noticed(
        Mutant("ManifestUnchecked"),
        a_bit_in_a_manifest_does_no_harm_or_is_refused
    ));
    let outdated = a_store_with_an_outdated_list_or_without_one_is_damaged_and_keeps_its_tables;
    assert!(is_noticed(Mutant("StartRemovesFirst"), outdated));
    let reused = no_start_uses_the_id_of_a_table_again;
    assert!(is_noticed(Mutant("TableIdUnreserved"), reused));
    let stale = neither_a_merge_nor_a_repair_believes_a_stale_block_in_an_older_table;
    assert!(is_noticed(Mutant("MergeIgnoresChecksum"), stale));
    assert!(is_noticed(Mutant("RangeIgnoresChecksum"), stale));
    assert!(is_noticed(Mutant("RepairTrustsScan"), stale));
}
