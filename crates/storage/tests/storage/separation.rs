//! Why the state store keeps large values beside their keys (decision 57). If this test fails after
//! an update of fjall, try its separation of values again.

use fjall::{AbstractTree as _, Database, KeyspaceCreateOptions, KvSeparationOptions};

#[test]
fn fjall_drops_a_live_file_of_separated_values() {
    let dir = tempfile::tempdir().unwrap();
    let open = || {
        let database = Database::builder(dir.path()).open().unwrap();
        let separated = || {
            KeyspaceCreateOptions::default()
                .with_kv_separation(Some(KvSeparationOptions::default()))
        };
        let keyspace = database.keyspace("state", separated).unwrap();
        (database, keyspace)
    };
    // As the store does for a deleted table.
    let (database, keyspace) = open();
    keyspace.insert("deleted", vec![1; 10_000]).unwrap();
    keyspace.rotate_memtable_and_wait().unwrap();
    keyspace.insert("small", "value").unwrap();
    keyspace.rotate_memtable_and_wait().unwrap();
    keyspace.remove("deleted").unwrap();
    keyspace.tree.drop_range("d".."e").unwrap();
    assert_eq!(keyspace.tree.blob_file_count(), 0);
    drop((keyspace, database));
    // The next file gets the number of the dropped one, and inherits its count of dead bytes.
    let (_database, keyspace) = open();
    keyspace.insert("live", vec![2; 10_000]).unwrap();
    keyspace.rotate_memtable_and_wait().unwrap();
    assert_eq!(keyspace.tree.blob_file_count(), 1);
    keyspace.major_compact().unwrap();
    assert_eq!(keyspace.tree.blob_file_count(), 0, "the live value is kept");
    assert!(keyspace.contains_key("live").unwrap());
}
