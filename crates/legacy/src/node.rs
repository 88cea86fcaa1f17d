//! The log and the state store of one data node. Their files and keys are the same as today.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use model::{NodeId, ShardId};
use storage::disk::RealDisk;
use storage::keys;
use storage::log::{Log, LogOptions, Read, RecoveredGroup};
use storage::state::{LsmOptions, LsmStore, StateStore};

use crate::Error;
use crate::records::{CommandBatch, Record as _, ReplicaRecord, ShardMeta};
use crate::shard::Shard;

/// Opening a log starts a new segment, which stays almost empty here.
const SEGMENT_BYTES: u64 = 4 << 20;
/// How much of a log is read at once.
const READ_BYTES: usize = 4 << 20;
/// The kind of the empty entry with which a leader begins.
const NO_OP: u8 = 0;

pub(crate) struct Node {
    pub(crate) id: NodeId,
    /// The replicas that the node has or had.
    pub(crate) records: Vec<(ShardId, ReplicaRecord)>,
    store: Arc<dyn StateStore>,
    log: Log,
    groups: BTreeMap<ShardId, RecoveredGroup>,
}

/// A replica whose store and log fit together.
pub(crate) struct Replica<'a> {
    node: &'a Node,
    shard: ShardId,
    generation: u32,
    pub(crate) meta: ShardMeta,
    /// Term and index of its last entry. The greater pair belongs to the more up-to-date log.
    pub(crate) end: (u64, u64),
}

impl Node {
    /// Opens a copy of the node's directory.
    pub(crate) fn open(id: NodeId, copy: &Path) -> Result<Self, Error> {
        let options = LogOptions {
            segment_bytes: SEGMENT_BYTES,
            ..LogOptions::default()
        };
        let (log, groups) = Log::open(Arc::new(RealDisk), &copy.join("log"), options)?;
        let store = LsmStore::open(&copy.join("store"), &LsmOptions::default())?;
        let mut records = Vec::new();
        for entry in store.view().scan(&keys::replicas()) {
            let (key, value) = entry?;
            let Ok(keys::Key::Replica(shard)) = keys::Key::decode(&key) else {
                return Err(Error("the key of a replica is damaged".to_owned()));
            };
            records.push((shard, ReplicaRecord::decode(&value)?));
        }
        if records.is_empty() && !groups.is_empty() {
            return Err(Error("its state store is lost".to_owned()));
        }
        Ok(Self {
            id,
            records,
            store: Arc::new(store),
            log,
            groups,
        })
    }

    /// Fails if the replica may have lost entries.
    pub(crate) fn replica(&self, shard: ShardId) -> Result<Replica<'_>, Error> {
        if let Some(damage) = self.log.damaged().get(&shard) {
            return Err(Error(damage.clone()));
        }
        let lacks = |part: &str| Error(format!("its {part} lacks the shard"));
        let group = self.groups.get(&shard).ok_or_else(|| lacks("log"))?;
        let pointer = self.store.get(&keys::Key::Generation(shard).encode())?;
        let pointer = pointer.and_then(|bytes| <[u8; 4]>::try_from(&bytes[..]).ok());
        let generation = u32::from_be_bytes(pointer.ok_or_else(|| lacks("store"))?);
        let meta = self
            .store
            .get(&keys::Key::Meta { shard, generation }.encode())?;
        let meta = ShardMeta::decode(&meta.ok_or_else(|| lacks("store"))?)?;
        let mut end = (meta.applied_term, meta.applied_index);
        if group.last_index > meta.applied_index {
            let Read::Entries { previous_term, .. } =
                self.log.reader().read(shard, meta.applied_index + 1, 1)?
            else {
                return Err(Error("its store is older than its log".to_owned()));
            };
            // Otherwise a snapshot has replaced this log.
            if previous_term == meta.applied_term {
                let term = group
                    .entries
                    .last()
                    .map_or(group.preceding_term, |it| it.term);
                end = (term, group.last_index);
            }
        }
        Ok(Replica {
            node: self,
            shard,
            generation,
            meta,
            end,
        })
    }
}

impl Replica<'_> {
    /// Applies the entries that the store lacks.
    pub(crate) fn replay(self, hashes: (u64, u64)) -> Result<Shard, Error> {
        let (reader, last) = (self.node.log.reader(), self.end.1);
        let mut applied = self.meta.applied_index;
        let store = Arc::clone(&self.node.store);
        let mut shard = Shard::open(store, self.shard, self.generation, hashes, self.meta)?;
        while applied < last {
            let entries = match reader.read(self.shard, applied + 1, READ_BYTES)? {
                Read::Entries { entries, .. } if !entries.is_empty() => entries,
                _ => return Err(Error(format!("the log lacks the entries after {applied}"))),
            };
            for entry in entries {
                if entry.kind != NO_OP {
                    shard.apply(CommandBatch::decode(&entry.payload)?)?;
                }
                applied = entry.index;
            }
        }
        Ok(shard)
    }
}
