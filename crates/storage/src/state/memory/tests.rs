use super::*;

fn range(start: &str, end: &str) -> KeyRange {
    start.into()..end.into()
}

fn puts(keys: &str) -> Batch {
    let mut batch = Batch::new();
    for key in keys.bytes() {
        batch.put(vec![key], "value");
    }
    batch
}

fn persisted(keys: &str) -> MemoryStore {
    let store = MemoryStore::new();
    store.write(puts(keys)).unwrap();
    store.persist().unwrap();
    store
}

/// The keys of a scan, with `!` for an error.
fn read(scan: Scan) -> String {
    scan.map(|it| it.map_or('!', |(key, _)| key[0].into()))
        .collect()
}

#[test]
fn a_drop_frees_its_memory_once_no_view_and_no_crash_needs_it() {
    let (store, all) = (persisted("abcd"), range("a", "z"));
    let before = store.view();
    store.write_over(&[range("b", "d")], puts("c")).unwrap();
    store.persist().unwrap();
    assert_eq!(read(before.scan(&all)), "abcd");
    assert_eq!(read(store.view().scan(&all)), "acd");
    drop(before);
    store.persist().unwrap();
    assert_eq!(
        store.stats().disk_bytes,
        persisted("acd").stats().disk_bytes
    );
}

#[test]
fn a_hole_is_found_by_the_first_read_that_fails_and_ends_with_a_durable_drop() {
    let (store, all) = (persisted("abdef"), range("a", "z"));
    store.damage(range("b", "f"));
    store.write(puts("d")).unwrap();
    assert!([b"a", b"c", b"d"].iter().all(|key| store.get(*key).is_ok()));
    assert_eq!(read(store.ignoring_holes().view().scan(&all)), "abdef");
    assert_eq!(store.soundness().found, 0);

    assert!(store.get(b"b").is_err());
    assert_eq!(read(store.view().scan(&all)), "a!");
    assert_eq!(read(store.view().scan_back(&all)), "f!");
    let first = store.view().first_readable_key(&range("b", "z"));
    assert_eq!(first.unwrap().unwrap(), "d");

    let holes = || store.soundness().findings.remove(0).holes;
    store.drop_ranges(&[range("c", "e")]).unwrap();
    assert_eq!(holes(), [range("b", "c"), range("e", "f")]);
    store.crash();
    assert_eq!(holes(), [range("b", "f")]);
    store.drop_ranges(&holes()).unwrap();
    assert_eq!(read(store.view().scan(&all)), "af");
    assert_eq!(store.check_files(&all).unwrap(), []);
}
