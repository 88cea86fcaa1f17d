//! Row 9 of the bugs known from other implementations: applied index and data must be in one atomic
//! write, tested with SIGKILL under load.
//!
//! A child process applies entries as fast as it can, and reports each entry that it has persisted.
//! The test kills it repeatedly, always on the same directory. Afterwards the store must have the
//! state of exactly one entry, and not of one before the last that was reported as persisted.

#![allow(clippy::print_stdout)]

use std::io::{BufRead, BufReader, Write};
use std::path::Path;
use std::process::{Child, Command, Stdio};

use bytes::Bytes;
use model::{Item, Key as ItemKey, Lsn, NodeId, ShardId, TableId, Timestamp};
use storage::keys::{self, Key};
use storage::meta::ShardMeta;
use storage::snapshot::{create_shard, load_meta, verify_shard};
use storage::state::{Batch, LsmOptions, LsmStore, StateStore};

const DIR: &str = "STORAGE_TEST_SIGKILL_DIR";
const SHARD: ShardId = ShardId {
    table: TableId(1),
    number: 0,
};
const ROUNDS: usize = 6;
/// How many persists the child reports before it is killed. The numbers vary, so that the moment
/// does too.
const PERSISTS: [usize; ROUNDS] = [1, 3, 2, 5, 1, 4];

#[test]
fn applied_index_and_data_are_one_atomic_write_sigkill_under_load() {
    let dir = tempfile::tempdir().unwrap();
    let mut before = 0;
    for persists in PERSISTS {
        let mut child = Running(start_child(dir.path()));
        let mut lines = BufReader::new(child.0.stdout.take().unwrap()).lines();
        // The child's test harness prints lines as well.
        let mut numbers = lines.by_ref().filter_map(|line| {
            let line = line.ok()?;
            line.strip_prefix("persisted ")?.parse::<u64>().ok()
        });
        let persisted = numbers
            .by_ref()
            .take(persists)
            .last()
            .expect("the child ended early");
        child.0.kill().unwrap();
        child.0.wait().unwrap();
        // Reports that were still in the pipe count too.
        let persisted = numbers.last().unwrap_or(persisted);
        let applied = check(dir.path());
        assert!(persisted > before, "the child did not go on from {before}");
        assert!(
            applied >= persisted,
            "{persisted} was persisted, {applied} is there"
        );
        before = applied;
    }
}

fn check(dir: &Path) -> u64 {
    let store = LsmStore::open(dir, &LsmOptions::small()).unwrap();
    let view = store.view();
    let verified = verify_shard(view.clone(), SHARD).unwrap();
    assert!(verified.agrees(), "{verified:?}");
    // Each entry writes its index into the items, so the newest item shows the entry that the data
    // belongs to.
    let newest = view
        .scan(&keys::items(SHARD, verified.generation))
        .map(|entry| {
            let (_, value) = entry.unwrap();
            Item::decode(&value).unwrap().lsn
        });
    assert_eq!(newest.max(), Some(Lsn(verified.applied_index)));
    verified.applied_index
}

fn start_child(dir: &Path) -> Child {
    Command::new(std::env::current_exe().unwrap())
        .args(["--exact", "sigkill::child", "--ignored", "--nocapture"])
        .env(DIR, dir)
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()
        .unwrap()
}

/// Kills the child if the test fails before doing so.
struct Running(Child);

impl Drop for Running {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

#[test]
#[ignore = "the child process of the test above"]
fn child() {
    let dir = std::env::var_os(DIR).expect("only for the test above");
    let store = LsmStore::open(Path::new(&dir), &LsmOptions::small()).unwrap();
    let (generation, mut meta) = load_meta(&*store.view(), SHARD)
        .unwrap()
        .unwrap_or_else(|| {
            let (mut batch, meta) = (Batch::new(), ShardMeta::new(vec![NodeId(1)]));
            let generation = create_shard(&mut batch, SHARD, &meta);
            store.write(batch).unwrap();
            (generation, meta)
        });
    loop {
        meta.applied_index += 1;
        let index = meta.applied_index;
        let mut batch = Batch::new();
        for n in 0..8 {
            let key =
                ItemKey::new(Bytes::from(format!("{}", (index * 31 + n * 97) % 700))).unwrap();
            let key = keys::item(SHARD, generation, &key);
            let item = Item {
                value: Some(Bytes::from(vec![index as u8; 300])),
                timestamp: Timestamp(index),
                lsn: Lsn(index),
                intent: None,
            };
            let new = item.encode();
            let earlier = batch.get(&key).map(Option::<&Bytes>::cloned);
            let old = earlier.unwrap_or_else(|| store.get(&key).unwrap());
            meta.replace_item(keys::item_part(&key), old.as_deref(), Some(&new));
            batch.put(key, new);
        }
        let shard = SHARD;
        batch.put(Key::Meta { shard, generation }.encode(), meta.encode());
        store.write(batch).unwrap();
        if index % 150 == 0 {
            store.persist().unwrap();
            println!("\npersisted {index}");
            std::io::stdout().flush().unwrap();
        }
    }
}
