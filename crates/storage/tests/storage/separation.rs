//! Why the state store keeps large values beside their keys (decision 57). If this test fails after
//! an update of `lsm-tree`, try its separation of values again.

use lsm_tree::{AbstractTree as _, Config, KvSeparationOptions, SeqNo, SequenceNumberCounter};

#[test]
fn the_tree_drops_a_live_file_of_separated_values() {
    let dir = tempfile::tempdir().unwrap();
    let seqno = SequenceNumberCounter::default();
    let open = || {
        let config = Config::new(dir.path(), seqno.clone(), SequenceNumberCounter::default());
        let separated = config.with_kv_separation(Some(KvSeparationOptions::default()));
        separated.open().unwrap()
    };
    // As the store does for a deleted table.
    let tree = open();
    for (key, bytes) in [("deleted", 10_000), ("small", 5)] {
        tree.insert(key, vec![1; bytes], seqno.next());
        tree.flush_active_memtable(0).unwrap();
    }
    tree.drop_range("d".."e").unwrap();
    assert_eq!(tree.blob_file_count(), 0);
    drop(tree);
    // The next file gets the number of the dropped one, and inherits its count of dead bytes.
    let tree = open();
    tree.insert("live", vec![2; 10_000], seqno.next());
    tree.flush_active_memtable(0).unwrap();
    assert_eq!(tree.blob_file_count(), 1);
    tree.major_compact(u64::MAX, 0).unwrap();
    assert_eq!(tree.blob_file_count(), 0, "the live value is kept");
    assert!(tree.contains_key("live", SeqNo::MAX).unwrap());
}
