//! The applied index and the data agree: a store never shows an index without its data, or data
//! without its index. (etcd 3.5 violated this under load and served inconsistent data for months.)
//!
//! The check reads all data and compares it with the counts and the hash that were written in the
//! same batch as the applied index. A replica that is being created or destroyed may be incomplete.
//! Its record says so, and no code reads its data. All other replicas must be complete and
//! readable. Only the copy for a split has no record. A settled cluster has no such copy.

use std::collections::BTreeSet;

use model::ShardId;
use storage::meta::ReplicaState;
use storage::snapshot::{current_generation, generations, stored_shards, verify_shard};
use storage::state::{StateStore as _, StateView};

use super::found::records;
use super::{Disks, Invariant, Rest};

pub(super) struct AppliedWithData;

/// A child of which the store has keys outside its current generation.
pub(crate) fn copy_in(view: &dyn StateView) -> Option<ShardId> {
    let stored = stored_shards(view).unwrap_or_default().into_iter();
    stored.filter(|it| it.parent().is_some()).find(|&shard| {
        let current = current_generation(view, shard).ok().flatten();
        generations(view, shard).is_ok_and(|all| all.iter().any(|it| Some(*it) != current))
    })
}

impl Invariant for AppliedWithData {
    fn name(&self) -> &'static str {
        "applied-with-data"
    }

    fn at_rest(&mut self, rest: &Rest<'_>) -> Result<(), String> {
        for (disks, _) in rest.nodes {
            if let Some(shard) = copy_in(&*disks.store.view()) {
                return Err(format!(
                    "host {} keeps a copy for shard {shard}",
                    disks.host.0
                ));
            }
        }
        Ok(())
    }

    fn disks(&mut self, disks: &Disks<'_>) -> Result<(), String> {
        let view = disks.store.view();
        let records = records(&*view)?;
        let stored = stored_shards(&*view).map_err(|error| error.to_string())?;
        let hosted = records
            .iter()
            .filter(|(_, state)| **state == ReplicaState::Hosted);
        let there: BTreeSet<_> = hosted.map(|(shard, _)| *shard).chain(stored).collect();
        let is_copy = |shard: ShardId| {
            shard.parent().is_some_and(|it| records.contains_key(&it))
                && matches!(current_generation(&*view, shard), Ok(None))
        };
        for shard in there {
            match records.get(&shard) {
                Some(ReplicaState::Hosted) => {}
                Some(_) => continue,
                None if is_copy(shard) => continue,
                None => {
                    return Err(format!(
                        "host {} has something of shard {shard}, which it knows nothing of",
                        disks.host.0
                    ));
                }
            }
            let verified = verify_shard(view.clone(), shard).map_err(|error| {
                format!("host {} can't read shard {shard}: {error}", disks.host.0)
            })?;
            if !verified.agrees() {
                return Err(format!(
                    "on host {} shard {shard} at index {} holds {} items with hash {:?}, its meta says {} and {:?}",
                    disks.host.0,
                    verified.applied_index,
                    verified.items,
                    verified.content,
                    verified.stored.items,
                    verified.stored_content
                ));
            }
        }
        Ok(())
    }
}
