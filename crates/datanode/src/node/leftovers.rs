//! Removes keys that no replica uses: given-up copies for splits, and what a crash has left.
//!
//! Deleting a key writes a tombstone, which takes space until a compaction. So a node never does
//! that before it starts, nor on a full disk. It first discards whole files, which needs no space.
//! It deletes the remaining keys as background work.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use environment::Priority;
use model::ShardId;
use storage::keys::{self, Key, KeyRange};
use storage::meta::{ReplicaRecord, ReplicaState};
use storage::snapshot::{current_generation, generations, stored_shards};
use storage::state::{DELETE_CHUNK, RangeDeletion, StateStore, StateView, StoreError};
use tokio::sync::mpsc;
use tokio::time::sleep;

use super::recovery::Found;
use crate::device::Storage;
use crate::failure::Failed;
use crate::snapshot::Receiver;
use crate::upkeep::Links;
use crate::upkeep::board::Board;

/// The pause while the disk is full, or a snapshot arrives.
const RETRY: Duration = Duration::from_millis(500);
/// A slice of background work deletes one batch of keys for each so many of its bytes.
const BATCH_BYTES: usize = 16 << 10;
const SLICE_BYTES: usize = 256 << 10;

/// Keys that no replica uses.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Leftover {
    /// The generation of a child that a copy has written. No later copy uses it.
    Copy(ShardId, u32),
    /// Another generation of a running replica. Snapshots [avoid](Receiver::avoid) its number.
    Generation(ShardId, u32),
    /// All keys of a replica that is destroyed, or waits for its first snapshot.
    Replica(ShardId),
}

/// What an earlier process has left.
pub(super) fn find(
    view: &dyn StateView,
    replicas: &BTreeMap<ShardId, Found>,
) -> Result<Vec<Leftover>, StoreError> {
    let mut found = Vec::new();
    for shard in stored_shards(view)? {
        let replica = replicas.get(&shard);
        let is_unbuilt = replica.is_none_or(|it| it.record.state == ReplicaState::Building);
        let kind = match replica {
            Some(it) if has_no_state(&it.record) => {
                found.push(Leftover::Replica(shard));
                continue;
            }
            // A stopped replica keeps everything, because its pointer may be what is damaged.
            Some(it) if matches!(it.replica, Some(Ok(_))) => Leftover::Generation,
            _ if is_unbuilt && shard.parent().is_some() => Leftover::Copy,
            _ => continue,
        };
        // A shard that can't be read must not keep the others from starting.
        let (Ok(current), Ok(all)) = (current_generation(view, shard), generations(view, shard))
        else {
            tracing::warn!(%shard, "can't look for unused state of a replica");
            continue;
        };
        let others = all.into_iter();
        let others = others.filter(|it| Some(*it) != current && !mutant!(SplitCopyStays));
        found.extend(others.map(|generation| kind(shard, generation)));
    }
    Ok(found)
}

/// An expected replica keeps the state of its stopped predecessor for `recover-shard`.
fn has_no_state(record: &ReplicaRecord) -> bool {
    match record.state {
        ReplicaState::Destroyed => true,
        ReplicaState::Expected => record.condemned.is_none(),
        _ => false,
    }
}

impl Leftover {
    fn shard(self) -> ShardId {
        let (Self::Copy(shard, _) | Self::Generation(shard, _) | Self::Replica(shard)) = self;
        shard
    }

    /// Tells the parts of a starting node what they must know of this leftover.
    pub(super) fn announce(self, snapshots: &Receiver, board: &Board) {
        match self {
            Self::Copy(child, _) => board.lost_copies.lock().extend(child.parent()),
            Self::Generation(shard, number) => snapshots.avoid(shard, number),
            Self::Replica(_) => {}
        }
    }

    pub(super) fn keys(self) -> KeyRange {
        match self {
            Self::Copy(shard, number) | Self::Generation(shard, number) => {
                keys::generation(shard, number)
            }
            Self::Replica(shard) => keys::shard(shard),
        }
    }

    /// Whether a snapshot or a child has put the keys to use since they were found.
    fn is_in_use(self, view: &dyn StateView) -> Result<bool, StoreError> {
        Ok(match self {
            Self::Copy(shard, number) | Self::Generation(shard, number) => {
                current_generation(view, shard)? == Some(number)
            }
            Self::Replica(shard) => {
                let record = view.get(&Key::Replica(shard).encode())?;
                let record = record.and_then(|it| ReplicaRecord::decode(&it).ok());
                !record.is_some_and(|it| has_no_state(&it))
            }
        })
    }

    /// Frees the files that have no other keys. Discarded keys may return after a crash.
    pub(super) fn discard(self, store: &dyn StateStore) -> Result<(), StoreError> {
        if self.is_in_use(&*store.view())? {
            return Ok(());
        }
        store.discard(&self.keys())
    }
}

/// Deletes the keys of leftovers whose files are discarded.
pub(super) struct Sweeper {
    pub(super) links: Arc<Links>,
    pub(super) store: Arc<dyn StateStore>,
    pub(super) storage: Arc<dyn Storage>,
    pub(super) dir: PathBuf,
    /// It waits while fewer bytes are free.
    pub(super) least_free_bytes: u64,
    pub(super) snapshots: Receiver,
    pub(super) failed: Failed,
}

impl Sweeper {
    pub(super) async fn run(
        self,
        mut left: Vec<Leftover>,
        mut more: mpsc::UnboundedReceiver<Leftover>,
    ) -> Infallible {
        loop {
            for leftover in std::mem::take(&mut left) {
                match self.delete(leftover).await {
                    Ok(true) => {}
                    Ok(false) => left.push(leftover),
                    Err(error) => {
                        let shard = leftover.shard();
                        tracing::warn!(%shard, error, "can't remove unused state; the next start tries again");
                    }
                }
            }
            if left.is_empty()
                && let Some(next) = more.recv().await
            {
                left.push(next);
            } else {
                sleep(RETRY).await;
            }
            left.extend(std::iter::from_fn(|| more.try_recv().ok()));
        }
    }

    /// Returns false if it must be tried again.
    async fn delete(&self, leftover: Leftover) -> Result<bool, String> {
        let Some(_no_snapshot) = self.snapshots.turn(leftover.shard()) else {
            return Ok(false);
        };
        let is_in_use = self.blocking(move |store| leftover.is_in_use(&*store.view()));
        if is_in_use.await? {
            return Ok(true);
        }
        let mut rest = Some(RangeDeletion::new(leftover.keys(), DELETE_CHUNK));
        while let Some(mut deletion) = rest {
            if !self.has_space().await {
                return Ok(false);
            }
            let slice = self.links.scheduler.background(Priority::Repair).await;
            let batches = slice.bytes(SLICE_BYTES).div_ceil(BATCH_BYTES);
            let step = self.blocking(move |store| {
                let mut goes_on = true;
                for _ in 0..batches {
                    goes_on = deletion.step(store)?;
                }
                Ok(goes_on.then_some(deletion))
            });
            rest = step.await?;
        }
        Ok(true)
    }

    /// If the free space is unknown, it assumes that there is enough.
    async fn has_space(&self) -> bool {
        let (storage, dir) = (Arc::clone(&self.storage), self.dir.clone());
        let space = self.links.offload.run(move || storage.space(&dir)).await;
        !matches!(space, Ok(Ok(it)) if it.free < self.least_free_bytes)
    }

    async fn blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce(&dyn StateStore) -> Result<T, StoreError> + Send + 'static,
    ) -> Result<T, String> {
        let store = Arc::clone(&self.store);
        let done = self.links.offload.run(move || work(&*store)).await;
        let done = done.map_err(|error| error.to_string())?;
        done.inspect_err(|error| self.failed.note(error))
            .map_err(|error| error.to_string())
    }
}

#[cfg(test)]
mod tests {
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
        let found = find(&*store.view(), &replicas).unwrap();
        let expected = [
            Leftover::Replica(shard(0)),
            Leftover::Replica(shard(1)),
            Leftover::Copy(shard(4096), 7),
            Leftover::Copy(shard(4097), 7),
        ];
        assert_eq!(found, expected);

        let mut batch = Batch::new();
        batch.put(Key::Replica(shard(1)).encode(), record(Hosted).encode());
        select_generation(&mut batch, shard(4096), 7);
        select_generation(&mut batch, shard(4097), 8);
        store.write(batch).unwrap();
        let in_use = expected.map(|it| it.is_in_use(&*store.view()).unwrap());
        assert_eq!(in_use, [false, true, true, false]);
    }
}
