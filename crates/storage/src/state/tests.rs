use std::fs::OpenOptions;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use super::*;
use crate::testing::{LsmHost, MemoryHost};

mod memory_store {
    crate::state_store_suite!(super::MemoryHost::new);
}

mod lsm_store {
    crate::state_store_suite!(super::LsmHost::new);
}

fn put(key: impl Into<Bytes>, value: impl Into<Bytes>) -> Batch {
    let mut batch = Batch::new();
    batch.put(key, value);
    batch
}

fn open(dir: &Path) -> Result<LsmStore, StoreError> {
    LsmStore::open(dir, &LsmOptions::default())
}

#[test]
fn a_batch_tells_what_it_makes_of_a_key() {
    let mut batch = put("a", "1");
    batch.delete("b");
    assert_eq!(batch.get(b"a"), Some(Some(&Bytes::from("1"))));
    assert_eq!(batch.get(b"b"), Some(None));
    assert_eq!(batch.get(b"c"), None);
    let keys: Vec<_> = batch
        .iter()
        .map(|(key, value)| (key.clone(), value.is_some()))
        .collect();
    assert_eq!(keys, [(Bytes::from("a"), true), (Bytes::from("b"), false)]);
}

#[test]
fn a_crash_of_the_model_keeps_as_many_batches_as_it_is_told() {
    for keep in 0..=5 {
        let store = MemoryStore::new();
        store.write(put("k", "persisted")).unwrap();
        store.persist().unwrap();
        for n in 1..=4 {
            store.write(put("k", n.to_string())).unwrap();
        }
        let _view = store.view();
        assert_eq!(store.unpersisted_batches(), 4);
        store.crash_keeping(keep);
        let expected = match keep {
            0 => "persisted".to_owned(),
            n => n.min(4).to_string(),
        };
        assert_eq!(store.get(b"k").unwrap(), Some(Bytes::from(expected)));
        assert_eq!(store.unpersisted_batches(), 0);
    }
}

#[test]
fn the_model_keeps_no_version_that_nobody_can_see() {
    let store = MemoryStore::new();
    for n in 0..100 {
        store.write(put("k", vec![n; 100])).unwrap();
        store.persist().unwrap();
    }
    assert_eq!(store.stats().disk_bytes, 101);
    let mut batch = Batch::new();
    batch.delete("k");
    store.write(batch).unwrap();
    store.persist().unwrap();
    assert_eq!(store.stats().disk_bytes, 0);
}

#[test]
fn a_failed_persist_is_final() {
    let store = MemoryStore::new();
    store.write(put("a", "1")).unwrap();
    store.fail_next_persist("disk on fire");
    assert!(matches!(store.persist(), Err(StoreError::Io { .. })));
    assert!(matches!(store.persist(), Err(StoreError::Failed(why)) if why.contains("on fire")));
    assert!(matches!(
        store.write(put("b", "2")),
        Err(StoreError::Failed(_))
    ));
    assert!(store.get(b"a").unwrap().is_some(), "reads go on");
    store.crash();
    assert!(store.get(b"a").unwrap().is_none());
    store.write(put("b", "2")).unwrap();
}

#[test]
fn a_failed_write_has_no_effect_and_is_final() {
    let faults: [fn(&MemoryStore); 2] = [
        |store| store.fail_next_write("on fire"),
        |store| store.set_full(true),
    ];
    for fault in faults {
        let store = MemoryStore::new();
        store.write(put("a", "1")).unwrap();
        store.persist().unwrap();
        fault(&store);
        let failed = store.write(put("b", "2"));
        assert!(matches!(failed, Err(StoreError::Io { .. })));
        let refused = store.write(put("b", "2"));
        assert!(matches!(refused, Err(StoreError::Failed(_))));
        assert!(matches!(store.persist(), Err(StoreError::Failed(_))));
        store.crash();
        assert!(store.get(b"a").unwrap().is_some());
        assert!(store.get(b"b").unwrap().is_none());
        store.write(put("b", "2")).unwrap();
    }
}

#[test]
fn a_directory_has_one_store_at_a_time() {
    let dir = tempfile::tempdir().unwrap();
    let store = open(dir.path()).unwrap();
    let error = open(dir.path()).err().unwrap();
    assert!(matches!(&error, StoreError::Locked(path) if path == dir.path()));
    assert!(
        error.to_string().contains("in use by another process"),
        "{error}"
    );
    drop(store);
    open(dir.path()).unwrap();
}

#[test]
fn a_directory_that_cant_be_used_is_named() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("a file");
    std::fs::write(&file, "").unwrap();
    let error = open(&file.join("store")).err().unwrap();
    assert!(matches!(error, StoreError::Io { .. }), "{error}");
    assert!(
        error.to_string().contains(&file.display().to_string()),
        "{error}"
    );
}

#[test]
fn stats_show_what_is_on_disk() {
    let dir = tempfile::tempdir().unwrap();
    let store = open(dir.path()).unwrap();
    store.write(put("a", vec![1; 300_000])).unwrap();
    store.persist().unwrap();
    let stats = store.stats();
    assert!(
        stats.journal_bytes >= 300_000 && stats.journal_bytes < 10_000_000,
        "{stats:?}"
    );
    assert!(stats.disk_bytes >= stats.journal_bytes && stats.write_buffer_bytes >= 300_000);
}

/// The size of a batch of [`batches_after`] in the journal: start, two operations of 530 bytes
/// each, end.
const BATCH: u64 = 13 + 2 * 530 + 13;

/// The journal of a closed store, and the end of its written data.
fn journal(dir: &Path) -> (PathBuf, u64) {
    let paths = std::fs::read_dir(dir)
        .unwrap()
        .map(|entry| entry.unwrap().path());
    let path = paths
        .filter(|path| path.extension().is_some_and(|e| e == "jnl"))
        .max()
        .unwrap();
    let end = path.metadata().unwrap().len();
    assert_eq!(end, 30 * BATCH);
    (path, end)
}

/// Writes batches 1 to 30 of two keys each, closes the store, and runs `damage` on the journal.
/// Checks that the remaining batches are complete and form a prefix, and returns their number.
fn batches_after(damage: impl Fn(&std::fs::File, u64)) -> Result<u64, StoreError> {
    let dir = tempfile::tempdir().unwrap();
    let store = open(dir.path()).unwrap();
    for n in 1..=30u64 {
        let mut batch = Batch::new();
        batch.put([b"a", &n.to_be_bytes()[..]].concat(), vec![1; 500]);
        batch.put([b"b", &n.to_be_bytes()[..]].concat(), vec![2; 500]);
        store.write(batch).unwrap();
    }
    drop(store);
    let (path, end) = journal(dir.path());
    damage(&OpenOptions::new().write(true).open(path).unwrap(), end);
    let store = open(dir.path())?;
    let view = store.view();
    let keys = |prefix: u8| -> Vec<u64> {
        let entries = view.scan(&(vec![prefix]..vec![prefix + 1]));
        let key = |entry: Result<(Bytes, Bytes), StoreError>| entry.unwrap().0;
        entries
            .map(|e| u64::from_be_bytes(key(e)[1..].try_into().unwrap()))
            .collect()
    };
    let whole = keys(b'a');
    assert_eq!(whole, keys(b'b'));
    assert_eq!(whole, (1..=whole.len() as u64).collect::<Vec<_>>());
    // The store accepts writes again.
    store.write(put("c", "")).unwrap();
    store.persist().unwrap();
    drop((view, store));
    assert!(open(dir.path())?.get(b"c")?.is_some());
    Ok(whole.len() as u64)
}

#[test]
fn a_journal_that_ends_anywhere_gives_the_batches_before_its_end() {
    assert_eq!(batches_after(|_, _| ()).unwrap(), 30);
    // Truncate the last batch, byte by byte within its end record, then one in the middle.
    for short in [1, 4, 5, 13, 14, 600, 10_000] {
        let zeros = |journal: &std::fs::File, end: u64| {
            journal.set_len(end - short).unwrap();
            journal.set_len(end + 5_000).unwrap();
        };
        let whole = batches_after(zeros).unwrap();
        let cut_off = |journal: &std::fs::File, end: u64| journal.set_len(end - short).unwrap();
        assert_eq!(batches_after(cut_off).unwrap(), whole);
        assert_eq!(whole, 30 - short.div_ceil(BATCH), "{short} bytes cut off");
    }
}

#[test]
fn a_hole_in_the_end_of_a_journal_gives_the_batches_before_the_hole() {
    for hole in [600, 1_100, 5_000, 20_000] {
        let whole = batches_after(|journal, end| {
            journal.write_all_at(&[0; 512], end - hole - 200).unwrap();
        });
        let expected = 30 - (hole + 200).div_ceil(BATCH);
        assert_eq!(
            whole.unwrap(),
            expected,
            "a hole {hole} bytes before the end"
        );
    }
}

#[test]
fn a_flipped_bit_in_a_journal_is_never_served() {
    for back in [
        3,
        9,
        700,
        BATCH,
        BATCH - 5,
        2 * BATCH - 12,
        20_000,
        30 * BATCH - 1,
    ] {
        let whole = batches_after(|journal, end| {
            let mut byte = [0];
            let path = format!("/proc/self/fd/{}", std::os::fd::AsRawFd::as_raw_fd(journal));
            std::fs::File::open(path)
                .unwrap()
                .read_exact_at(&mut byte, end - back)
                .unwrap();
            journal.write_all_at(&[byte[0] ^ 4], end - back).unwrap();
        });
        // The damaged batch and all later ones are missing.
        assert_eq!(
            whole.unwrap(),
            30 - back.div_ceil(BATCH),
            "a bit {back} bytes before the end"
        );
    }
}
