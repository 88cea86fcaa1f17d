//! A shard with items, and entries for it.

use std::sync::Arc;

use bytes::Bytes;
use datanode::worker::ApplyJob;
use model::{Action, Command, Condition, Key, NodeId, RequestId, ShardId, TableId, Write};
use raft::Entry;
use rand::rngs::SmallRng;
use rand::{RngExt as _, SeedableRng as _};
use shard::{StateMachine, testing};
use storage::state::{LsmOptions, LsmStore, MemoryStore, StateStore};
use tempfile::TempDir;

/// The number of items before a measurement, 20 MB in total. That is more than the store on disk
/// keeps in memory before it writes tables.
pub(crate) const ITEMS: u64 = 100_000;
/// In benchmarks of recent items, this many items are written or read: 2 MB.
const RECENT: u64 = 10_000;
/// The size of a value in bytes.
const VALUE: usize = 128;
/// The store is made durable after this many entries. A node does that every two seconds.
const PERSIST_EVERY: u64 = 4096;
/// The clock in the first entry. Each put is one millisecond later, so that the shard remembers the
/// full number of requests.
const START: u64 = 1_700_000_000_000;

/// A kind of store, with its own directory if it needs one.
pub(crate) trait Kind {
    fn open(directory: &TempDir) -> Arc<dyn StateStore>;
}

/// The in-memory model of the store. It shows the cost of everything except the store.
pub(crate) struct Memory;

/// The store of a data node, with its defaults.
pub(crate) struct Lsm;

impl Kind for Memory {
    fn open(_: &TempDir) -> Arc<dyn StateStore> {
        Arc::new(MemoryStore::new())
    }
}

impl Kind for Lsm {
    fn open(directory: &TempDir) -> Arc<dyn StateStore> {
        let options = LsmOptions::default();
        Arc::new(LsmStore::open(directory.path(), &options).unwrap())
    }
}

/// The keys that an entry puts.
#[derive(Clone, Copy)]
pub(crate) enum Keys {
    /// Keys that the shard does not have.
    New,
    /// Any of the first [`ITEMS`].
    Existing,
    /// Any of the last [`RECENT`] of them. They were written last, and are written again and again.
    Recent,
}

/// Generates the entries of one shard.
pub(crate) struct Source {
    shard: ShardId,
    next_index: u64,
    /// The number of puts so far.
    sequence: u64,
    /// The number of keys so far.
    keys: u64,
    value: Bytes,
    random: SmallRng,
}

/// A shard's state machine and its entries.
pub(crate) struct Shard {
    pub(crate) machine: StateMachine,
    pub(crate) source: Source,
    pub(crate) store: Arc<dyn StateStore>,
    _directory: TempDir,
}

/// A temporary directory next to the build, which is on a disk. The system's temporary directory
/// may be in memory.
pub(crate) fn directory() -> TempDir {
    tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap()
}

pub(crate) fn shard_id(number: u32) -> ShardId {
    let table = TableId(1);
    ShardId { table, number }
}

pub(crate) fn machine(store: &Arc<dyn StateStore>, shard: ShardId) -> StateMachine {
    let voters = [1, 2, 3].map(NodeId).to_vec();
    StateMachine::create(Arc::clone(store), shard, voters).unwrap()
}

/// A key of 16 bytes. Consecutive numbers are not adjacent in the store's order.
fn key(number: u64) -> Key {
    let scattered = number.wrapping_mul(0x9e37_79b9_7f4a_7c15);
    Key::new(format!("{scattered:016x}").into()).unwrap()
}

impl Source {
    pub(crate) fn new(shard: ShardId) -> Self {
        Self {
            shard,
            next_index: 1,
            sequence: 0,
            keys: 0,
            value: Bytes::from(vec![7; VALUE]),
            random: SmallRng::seed_from_u64(1),
        }
    }

    /// The next entry of the log, with this many puts.
    pub(crate) fn entry(&mut self, puts: usize, keys: Keys) -> Entry {
        let commands = (0..puts).map(|_| self.put(keys)).collect();
        let index = self.next_index;
        self.next_index += 1;
        testing::entry(index, START + self.sequence, commands)
    }

    /// A job for the applier with the next entry, which puts new keys. No caller waits for answers.
    pub(crate) fn job(&mut self, puts: usize) -> ApplyJob {
        ApplyJob::Entries {
            shard: self.shard,
            entries: vec![self.entry(puts, Keys::New)],
            replies: Vec::new(),
            leader: None,
        }
    }

    fn put(&mut self, keys: Keys) -> Command {
        self.sequence += 1;
        let request = RequestId {
            issued_millis: START + self.sequence,
            client: u64::from(self.shard.number),
            sequence: self.sequence,
        };
        let write = Write::new(
            self.key(keys),
            Action::Put(self.value.clone()),
            Condition::Always,
        );
        Command::Write { request, write }
    }

    pub(crate) fn key(&mut self, keys: Keys) -> Key {
        let number = match keys {
            Keys::New => {
                self.keys += 1;
                self.keys - 1
            }
            Keys::Existing => self.random.random_range(0..ITEMS),
            Keys::Recent => self.random.random_range(ITEMS - RECENT..ITEMS),
        };
        key(number)
    }
}

impl Shard {
    /// A shard with [`ITEMS`] items.
    pub(crate) fn new<K: Kind>() -> Self {
        let directory = directory();
        let store = K::open(&directory);
        let mut shard = Self {
            machine: machine(&store, shard_id(0)),
            source: Source::new(shard_id(0)),
            store,
            _directory: directory,
        };
        while shard.source.keys < ITEMS {
            let entry = shard.entry(100, Keys::New);
            shard.machine.apply(&[entry]).unwrap();
        }
        shard
    }

    pub(crate) fn entry(&mut self, puts: usize, keys: Keys) -> Entry {
        if self.source.next_index.is_multiple_of(PERSIST_EVERY) {
            self.store.persist().unwrap();
        }
        self.source.entry(puts, keys)
    }
}
