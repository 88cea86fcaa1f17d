//! The generations of a shard: selects the current one and removes the others.

use model::ShardId;

use super::SnapshotError;
use crate::keys::{self, Key};
use crate::meta::ShardMeta;
use crate::state::{Batch, StateStore, StateView, StoreError};

/// The generation of a new shard.
pub const FIRST_GENERATION: u32 = 1;

/// Adds a new, empty shard with its first generation to a batch, and returns that generation's
/// number.
///
/// The store must not contain anything of this shard. A shard without items is complete: it can be
/// read, and a snapshot of it can be taken.
pub fn create_shard(batch: &mut Batch, shard: ShardId, meta: &ShardMeta) -> u32 {
    let generation = FIRST_GENERATION;
    select_generation(batch, shard, generation);
    batch.put(Key::Meta { shard, generation }.encode(), meta.encode());
    generation
}

/// Makes a generation the current one. It must be complete.
pub fn select_generation(batch: &mut Batch, shard: ShardId, generation: u32) {
    let pointer = generation.to_be_bytes().to_vec();
    batch.put(Key::Generation(shard).encode(), pointer);
}

/// Copies a shard's state to another shard, and removes what that one had. Returns false if there
/// is no state. The copy exists only once it is complete, and is durable when the store is
/// persisted.
pub fn copy_shard(store: &dyn StateStore, from: ShardId, to: ShardId) -> Result<bool, StoreError> {
    const BATCH_BYTES: usize = 256 << 10;
    let view = store.view();
    let Some((generation, _)) = load_meta(&*view, from)? else {
        return Ok(false);
    };
    let entries = view.scan(&keys::generation(from, generation));
    drop(view);
    destroy_shard(store, to)?;
    let prefix = keys::generation(to, FIRST_GENERATION).start;
    let (mut batch, mut bytes) = (Batch::new(), 0);
    for entry in entries {
        let (key, value) = entry?;
        bytes += key.len() + value.len();
        batch.put([&prefix, keys::generation_part(&key)].concat(), value);
        if bytes >= BATCH_BYTES {
            store.write_bulk(std::mem::take(&mut batch))?;
            bytes = 0;
        }
    }
    select_generation(&mut batch, to, FIRST_GENERATION);
    store.write(batch)?;
    Ok(true)
}

/// The number of a shard's current generation, or `None` if the store has no such shard.
pub fn current_generation(view: &dyn StateView, shard: ShardId) -> Result<Option<u32>, StoreError> {
    match view.get(&Key::Generation(shard).encode())? {
        None => Ok(None),
        Some(bytes) => match <[u8; 4]>::try_from(&bytes[..]) {
            Ok(number) => Ok(Some(u32::from_be_bytes(number))),
            Err(_) => Err(StoreError::Damaged(format!(
                "the pointer to the generation of shard {shard} has {} bytes",
                bytes.len()
            ))),
        },
    }
}

/// The number and the metadata of a shard's current generation, or `None` if the store has no such
/// shard.
///
/// Takes a view, because both must come from the same state. For a store, call
/// `load_meta(&*store.view(), shard)`.
pub fn load_meta(
    view: &dyn StateView,
    shard: ShardId,
) -> Result<Option<(u32, ShardMeta)>, StoreError> {
    let Some(generation) = current_generation(view, shard)? else {
        return Ok(None);
    };
    match meta_of(view, shard, generation)? {
        Some(meta) => Ok(Some((generation, meta))),
        None => Err(StoreError::Damaged(format!(
            "shard {shard} points to generation {generation}, which does not exist"
        ))),
    }
}

/// The metadata of a generation, current or not. `None` if the generation is incomplete.
pub fn meta_of(
    view: &dyn StateView,
    shard: ShardId,
    generation: u32,
) -> Result<Option<ShardMeta>, StoreError> {
    view.get(&Key::Meta { shard, generation }.encode())?
        .map(|bytes| ShardMeta::decode(&bytes))
        .transpose()
        .map_err(|error| StoreError::Damaged(format!("shard {shard}: {error}")))
}

/// Makes a completely received generation the current one: writes one batch and makes it durable.
///
/// When this returns, the switch is durable, and the log may be reset to the index and term of the
/// returned metadata. After an error or a crash in between, the shard has either its old generation
/// or the new one, and both are complete. Has no effect if the generation is already current.
pub fn switch_generation(
    store: &dyn StateStore,
    shard: ShardId,
    generation: u32,
) -> Result<ShardMeta, SnapshotError> {
    // The metadata is written last, so a generation that has it is complete.
    let meta =
        meta_of(&*store.view(), shard, generation)?.ok_or(SnapshotError::NoSuchShard(shard))?;
    let mut batch = Batch::new();
    select_generation(&mut batch, shard, generation);
    let pointer = (!mutant!(SwitchKeepsHole)).then(|| keys::pointer(shard));
    store.write_over(pointer.as_slice(), batch)?;
    if !mutant!(SnapshotSwitchNotDurable) {
        store.persist()?;
    }
    Ok(meta)
}

/// Removes all generations of a shard except the current one. It reads only the pointer.
///
/// Call it after a switch, and after a snapshot was given up. Don't call it while a snapshot is
/// being received. A shard without a current generation loses all its keys. The call can be
/// repeated after a crash.
pub fn clean_generations(store: &dyn StateStore, shard: ShardId) -> Result<(), StoreError> {
    let current = current_generation(&*store.view(), shard)?;
    match current {
        Some(current) => store.drop_ranges(&keys::other_generations(shard, current)),
        None => destroy_shard(store, shard),
    }
}

/// Removes everything that the store has of a shard, and reads nothing. The node's
/// [`ReplicaRecord`](crate::meta::ReplicaRecord) stays. It is durable when the store is persisted.
pub fn destroy_shard(store: &dyn StateStore, shard: ShardId) -> Result<(), StoreError> {
    store.drop_ranges(&[keys::shard(shard)])
}

/// All shards of which the store has any readable key, complete or not.
///
/// Takes a few reads per shard, not one per key.
pub fn stored_shards(view: &dyn StateView) -> Result<Vec<ShardId>, StoreError> {
    let mut shards = Vec::new();
    // Everything after the node's own keys.
    let mut range = keys::node().end..vec![0xff; ShardId::ENCODED_LEN + 1];
    while let Some(key) = view.first_readable_key(&range)? {
        let Some(prefix) = key.first_chunk() else {
            return Err(StoreError::Damaged("a stored key is too short".into()));
        };
        let shard = ShardId::from_bytes(*prefix);
        shards.push(shard);
        range.start = keys::shard(shard).end;
    }
    Ok(shards)
}

/// The numbers of all generations of a shard that have a readable key, in order, including the
/// current one.
pub fn generations(view: &dyn StateView, shard: ShardId) -> Result<Vec<u32>, StoreError> {
    let mut found = Vec::new();
    if let Some(current) = current_generation(view, shard)? {
        found.push(current);
    }
    let mut next = Some(0);
    while let Some(from) = next {
        let Some(key) = view.first_readable_key(&keys::generations_from(shard, from))? else {
            break;
        };
        let generation = keys::generation_of(&key)
            .ok_or_else(|| StoreError::Damaged(format!("shard {shard} has a cut key")))?;
        found.push(generation);
        next = generation.checked_add(1);
    }
    found.sort_unstable();
    found.dedup();
    Ok(found)
}

/// The number after `last`. Fails after a shard has received 2^32 snapshots.
pub(super) fn next_generation(last: u32) -> Result<u32, StoreError> {
    last.checked_add(1)
        .ok_or_else(|| StoreError::Failed("a shard has no generation numbers left".into()))
}
