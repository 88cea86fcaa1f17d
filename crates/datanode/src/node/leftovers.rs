//! Removes keys that no replica uses: given-up copies for splits, and what a crash has left.
//!
//! A drop is a small write, and a start must not depend on writes. So a start only finds the
//! leftovers, and the splitter drops them. On a full disk, the deleted reserve makes room for that.

use std::collections::{BTreeMap, BTreeSet};

use model::{CollectTree as _, ShardId};
use storage::keys::{self, Key};
use storage::meta::{ReplicaRecord, ReplicaState};
use storage::snapshot::{
    clean_generations, current_generation, destroy_shard, generations, stored_shards,
};
use storage::state::{StateStore, StoreError};

use super::recovery::Found;

/// What an earlier process has left.
#[derive(Default)]
pub(super) struct Leftovers {
    /// The shards that may have unused keys or holes.
    pub(super) shards: BTreeSet<ShardId>,
    /// The parents of those that are copies for a split.
    pub(super) lost_copies: Vec<ShardId>,
}

pub(super) fn find(
    store: &dyn StateStore,
    replicas: &BTreeMap<ShardId, Found>,
) -> Result<Leftovers, StoreError> {
    let (view, soundness) = (store.view(), store.soundness());
    let has_hole = |shard: &ShardId| soundness.hole_in(&keys::shard(*shard)).is_some();
    // A hole may hide all keys of a shard.
    let known = || replicas.keys().flat_map(|&it| it.children().chain([it]));
    let mut shards: BTreeSet<_> = known().filter(has_hole).collect_tree();
    // A shard that can't be read must not keep the others from starting.
    shards.extend(stored_shards(&*view).unwrap_or_else(|_| known().collect()));
    let mut found = Leftovers::default();
    for shard in shards {
        let replica = replicas.get(&shard);
        let is_unbuilt = replica.is_none_or(|it| it.record.state == ReplicaState::Building);
        let copy_of = shard.parent().filter(|_| is_unbuilt);
        // A stopped replica keeps everything, because its pointer may be what is damaged.
        let runs = replica.is_some_and(|it| matches!(it.replica, Some(Ok(_))));
        let has_others = || match (
            current_generation(&*view, shard),
            generations(&*view, shard),
        ) {
            (Ok(current), Ok(all)) => all != current.as_slice() || has_hole(&shard),
            _ => true,
        };
        if replica.is_some_and(|it| has_no_state(&it.record))
            || (runs || copy_of.is_some()) && has_others() && !mutant!(SplitCopyStays)
        {
            found.shards.insert(shard);
            found.lost_copies.extend(copy_of);
            if mutant!(CopyRemovedBeforeStart) {
                remove(store, shard)?;
            }
        }
    }
    Ok(found)
}

/// Drops the keys of a shard that are not in use now. Nothing may create a state of it meanwhile.
pub(super) fn remove(store: &dyn StateStore, shard: ShardId) -> Result<(), StoreError> {
    let record = store.get(&Key::Replica(shard).encode())?;
    if record.is_none_or(|it| ReplicaRecord::decode(&it).is_ok_and(|it| has_no_state(&it))) {
        destroy_shard(store, shard)
    } else {
        clean_generations(store, shard)
    }
}

/// An expected replica keeps the state of its stopped predecessor for `recover-shard`.
fn has_no_state(record: &ReplicaRecord) -> bool {
    match record.state {
        ReplicaState::Destroyed => true,
        ReplicaState::Expected => record.condemned.is_none(),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use model::NodeId;
    use shard::StateMachine;
    use storage::snapshot::select_generation;
    use storage::state::{Batch, MemoryStore};

    use super::*;
    use crate::node::recovery::tests::record;

    #[test]
    fn only_keys_without_a_replica_are_left_over_and_only_until_they_are_put_to_use() {
        use ReplicaState::{Building, Destroyed, Expected, Hosted};
        let (store, shard) = (MemoryStore::new(), |number| ShardId::new(1, number));
        let (mut batch, mut replicas) = (Batch::new(), BTreeMap::new());
        for (number, state) in [
            (0, Some(Destroyed)),
            (1, Some(Expected)),
            (2, Some(Hosted)),
            (3, None),
            (4096, None),
            (4097, Some(Building)),
        ] {
            let (shard, generation) = (shard(number), 7);
            batch.put(Key::Meta { shard, generation }.encode(), "part");
            if let Some(record) = state.map(record) {
                batch.put(Key::Replica(shard).encode(), record.encode());
                let replica = (record.state == Hosted).then(|| Err("stopped".to_owned()));
                replicas.insert(shard, Found { record, replica });
            }
        }
        StateMachine::create(Arc::new(store.clone()), shard(2), vec![NodeId(1)]).unwrap();
        store.write(batch).unwrap();
        store.damage(keys::shard(shard(0)));
        store.check_files(&keys::shard(shard(0))).unwrap();
        let found = find(&store, &replicas).unwrap();
        let expected = [0, 1, 4096, 4097].map(shard);
        assert_eq!(found.shards, expected.into());

        let mut batch = Batch::new();
        for (number, generation) in [(1, 7), (4096, 7), (4097, 8)] {
            batch.put(
                Key::Replica(shard(number)).encode(),
                record(Hosted).encode(),
            );
            select_generation(&mut batch, shard(number), generation);
        }
        store.write(batch).unwrap();
        let in_use = expected.map(|it| {
            remove(&store, it).unwrap();
            generations(&*store.view(), it).unwrap().contains(&7)
        });
        assert_eq!(in_use, [false, true, true, false]);
        assert!(!store.has_hole_in(&keys::shard(shard(0))));
    }
}
