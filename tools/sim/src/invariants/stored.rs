//! The items that a node has stored, by shard, read from its applied state.

use std::collections::BTreeMap;

use bytes::Bytes;
use model::{Item, ShardId};
use storage::keys::{self, Key};
use storage::meta::{ReplicaState, ShardMeta};
use storage::snapshot::load_meta;
use storage::state::{StateStore as _, StateView};

use super::Disks;
use super::found::records;
use crate::shadow::AnyError;

/// The whole state of a replica.
#[derive(PartialEq, Eq)]
pub(super) struct Contents {
    pub(super) meta: ShardMeta,
    /// The other records, by the parts of their keys that follow the generation.
    pub(super) records: BTreeMap<Vec<u8>, Bytes>,
}

impl Contents {
    pub(super) fn read(view: &dyn StateView, shard: ShardId) -> Result<Self, AnyError> {
        let (generation, meta) = load_meta(view, shard)?.ok_or("its state is missing")?;
        let mut records = BTreeMap::new();
        for entry in view.scan(&keys::contents(shard, generation)) {
            let (key, value) = entry?;
            records.insert(keys::generation_part(&key).to_vec(), value);
        }
        Ok(Self { meta, records })
    }
}

pub(super) struct StoredShard {
    pub(super) shard: ShardId,
    pub(super) meta: ShardMeta,
    pub(super) items: Vec<(Vec<u8>, Item)>,
}

/// The stored items of all replicas that a node hosts. Replicas that are being created or destroyed
/// are left out: they may be incomplete.
pub(super) fn stored(disks: &Disks<'_>) -> Result<Vec<StoredShard>, String> {
    let view = disks.store.view();
    let records = records(&*view)?.into_iter();
    let hosted = records.filter(|(_, state)| *state == ReplicaState::Hosted);
    let shards = hosted.map(|(shard, _)| {
        let read = read(&*view, shard);
        read.map_err(|error| format!("host {}, shard {shard}: {error}", disks.host.0))
    });
    shards.collect()
}

/// The partition key, with the sort key if there is one.
pub(crate) fn name_of(key: &model::Key) -> Vec<u8> {
    if key.sort.is_empty() {
        return key.partition.to_vec();
    }
    [&key.partition[..], b"/", &key.sort[..]].concat()
}

fn read(view: &dyn StateView, shard: ShardId) -> Result<StoredShard, String> {
    let loaded = load_meta(view, shard).map_err(|error| error.to_string())?;
    let (generation, meta) = loaded.ok_or("its state is missing")?;
    let mut items = Vec::new();
    for entry in view.scan(&keys::items(shard, generation)) {
        let (key, value) = entry.map_err(|error| error.to_string())?;
        let Ok(Key::Item { key, .. }) = Key::decode(&key) else {
            return Err("a key among the items is none".to_owned());
        };
        let item = Item::decode(&value).map_err(|error| error.to_string())?;
        items.push((name_of(&key), item));
    }
    Ok(StoredShard { shard, meta, items })
}
