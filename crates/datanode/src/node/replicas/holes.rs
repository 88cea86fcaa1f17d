//! Divides the store's holes among the replicas, and drops the rest.
//!
//! A hole lasts until all of it is dropped, also where it spans keys of no replica. The node must not
//! write there during the drop. A writer of a shard's keys has a record of it, a claim on it as a
//! child, or its turn for snapshots. Records and claims need the lock of [`Replicas`], which the
//! caller holds.

use std::collections::BTreeMap;

use api::v1::DamagedReplica;
use model::{CollectTree as _, ShardId};
use storage::keys::{self, KeyRange};
use storage::snapshot::clean_generations;
use storage::state::{Finding, Soundness, StoreError};

use super::Replicas;
use crate::snapshot::Receiver;

impl Replicas {
    /// When each replica was created, in milliseconds since the Unix epoch.
    pub(in crate::node) fn creation_times(&self) -> BTreeMap<ShardId, u64> {
        let held = self.held.iter();
        held.map(|(shard, it)| (*shard, it.record.created_millis))
            .collect_tree()
    }

    /// The replicas that a finding's holes overlap, whether they run or not.
    pub(in crate::node) fn hit_by(&self, finding: &Finding) -> Vec<DamagedReplica> {
        let held = self.held.iter();
        let hit = held.filter(|(shard, _)| finding.has_hole_in(&keys::shard(**shard)));
        let replicas = hit.map(|(shard, held)| DamagedReplica {
            table: held.record.table_name.to_string(),
            table_id: shard.table.0,
            shard: shard.number,
            repaired: false,
        });
        replicas.collect()
    }

    /// Drops the holes outside of all replicas, and the unused generations of damaged ones.
    pub(in crate::node) async fn drop_unused(
        &self,
        soundness: &Soundness,
        snapshots: &Receiver,
    ) -> Result<(), String> {
        let claimed = self.claimed.into_iter().flatten();
        let used = self
            .held
            .keys()
            .copied()
            .chain(claimed)
            .chain(snapshots.receiving());
        let hit: Vec<_> = used
            .filter(|&it| soundness.hole_in(&keys::shard(it)).is_some())
            .collect();
        let unused = unused(soundness, &hit);
        // A stopped replica keeps everything, because its pointer may be what is damaged.
        let running = hit
            .into_iter()
            .filter(|&it| self.hands.readers.get(it).is_some());
        let turns: Vec<_> = running
            .filter_map(|it| Some((it, snapshots.turn(it)?)))
            .collect();
        self.blocking(move |store| {
            store.drop_ranges(&unused)?;
            for (shard, _turn) in turns {
                match clean_generations(&*store, shard) {
                    // The pointer is in the hole.
                    Err(StoreError::Damaged(_)) => {}
                    cleaned => cleaned?,
                }
            }
            Ok(())
        })
        .await
    }
}

/// The parts of the holes that have keys neither of these shards nor of the node itself.
fn unused(soundness: &Soundness, shards: &[ShardId]) -> Vec<KeyRange> {
    let holes = soundness.findings.iter().flat_map(|it| it.holes.clone());
    let own = std::iter::once(keys::node());
    let used = own.chain(shards.iter().copied().map(keys::shard));
    keys::without(
        holes.collect(),
        used.filter(|_| !mutant!(HoleDropTakesUsedKeys)),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_keys_of_replicas_and_of_the_node_are_never_dropped() {
        let shards = [1, 3].map(|table| ShardId::new(table, 0));
        let hole = keys::replicas().start..keys::items(shards[1], 1).end;
        let mut soundness = Soundness::default();
        soundness.findings.push(Finding {
            holes: vec![hole],
            ..Finding::default()
        });
        let [first, second] = shards.map(keys::shard);
        let between = [keys::settings().end..first.start, first.end..second.start];
        assert_eq!(unused(&soundness, &shards), between);
    }

    #[cfg(feature = "mutants")]
    #[test]
    fn the_mutant_is_noticed() {
        assert!(mutants::is_noticed(
            mutants::Mutant("HoleDropTakesUsedKeys"),
            the_keys_of_replicas_and_of_the_node_are_never_dropped
        ));
    }
}
