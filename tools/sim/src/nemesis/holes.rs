//! Bad blocks in the state stores. A read finds them, or a check some seconds later.

use model::{HashRange, ShardId, Table};
use storage::keys::{self, Key, Ordered};
use storage::meta::{CheckRecord, ReplicaRecord, ReplicaState};
use storage::snapshot::load_meta;
use storage::state::StateStore as _;

use super::{Nemesis, Undo};
use crate::cluster::Cluster;
use crate::fault::Kind;
use crate::network::HostId;
use crate::znodes::tables_of;

impl Nemesis {
    /// Hits only a shard whose earlier holes are repaired.
    pub(super) fn make_holes(&mut self, cluster: &Cluster, kind: Kind) -> Option<()> {
        let tables = tables_of(&cluster.ensemble.tree()).ok()?;
        let shards: Vec<_> = tables.iter().flat_map(Table::shard_ids).collect();
        let &(id, shard) = self.rng.pick(&shards)?;
        let mut replicas =
            sound_replicas(cluster, id).filter(|it| it.len() == shard.nodes.len())?;
        let first = self.rng.between(0, replicas.len() as u64 - 1);
        replicas.rotate_left(first as usize);
        if kind == Kind::WrongContent {
            return self.falsify(cluster, id, &replicas);
        }
        let kind = if replicas.len() == 1 {
            Kind::HolesInAll
        } else {
            kind
        };
        match kind {
            Kind::HoleInOne => replicas.truncate(1),
            Kind::HolesInTwo => replicas.truncate(2),
            _ => {}
        }
        for (node, generation) in replicas {
            let first =
                shard.range.first + self.rng.number() % (shard.range.last - shard.range.first);
            let mut hole = Ordered::items(id, generation).hashes(HashRange { first, last: first });
            if kind == Kind::HolesInTwo {
                // A replica can't start without its other records, and two such are no majority.
                hole = Ordered::items(id, generation).hashes(HashRange {
                    first,
                    ..shard.range
                });
            } else if kind == Kind::HoleInOne {
                // It reaches into keys of no shard, and may have the pointer.
                hole.end = [&keys::shard(id).end[..], &[1]].concat();
                if self.rng.chance(0.3) {
                    hole.start = keys::shard(id).start;
                }
            }
            cluster.disks(node)?.store().damage(hole);
            self.until(cluster, 0, 5_000, Undo::CheckFiles(node, id));
            if kind == Kind::HolesInAll {
                self.until(cluster, 8_000, 12_000, Undo::Mend(node, id));
            }
        }
        if kind != Kind::HolesInAll && self.rng.chance(0.5) {
            self.doomed_repair = Some(id);
        }
        Some(())
    }

    fn falsify(
        &mut self,
        cluster: &Cluster,
        id: ShardId,
        replicas: &[(HostId, u32)],
    ) -> Option<()> {
        let count = self.rng.between(1, replicas.len() as u64) as usize;
        for &(node, generation) in &replicas[..count] {
            cluster
                .disks(node)?
                .store()
                .falsify(keys::contents(id, generation));
            if count == replicas.len() {
                self.until(cluster, 4_000, 12_000, Undo::Mend(node, id));
            }
        }
        if self.rng.chance(0.5) {
            self.doomed_repair = Some(id);
        }
        Some(())
    }

    pub(super) fn watch_repair(&mut self, cluster: &Cluster) {
        let has_begun = |shard: &mut ShardId| {
            let mut nodes = cluster.nodes().into_iter();
            nodes.any(|node| state(cluster, node, *shard) == Some(ReplicaState::Expected))
        };
        if let Some(shard) = self.doomed_repair.take_if(has_begun)
            && let Some((_, leader)) = cluster.leaders.of(shard)
        {
            self.until(cluster, 0, 30, Undo::Kill(leader));
            *self.counts.entry("leader killed in a repair").or_default() += 1;
        }
    }
}

fn state(cluster: &Cluster, node: HostId, shard: ShardId) -> Option<ReplicaState> {
    let record = cluster
        .disks(node)?
        .store()
        .get(&Key::Replica(shard).encode());
    Some(ReplicaRecord::decode(&record.ok()??).ok()?.state)
}

/// The nodes and generations of a shard's replicas. `None` if one is damaged, or is being replaced.
fn sound_replicas(cluster: &Cluster, id: ShardId) -> Option<Vec<(HostId, u32)>> {
    let nodes = cluster.nodes().into_iter();
    let hosts = nodes.filter(|&node| state(cluster, node, id) == Some(ReplicaState::Hosted));
    let replicas = hosts.map(|node| {
        let store = cluster.disks(node)?.store();
        let (generation, meta) = load_meta(&*store.view(), id).ok()??;
        let is_stable = shard::membership(id, &meta).ok()?.is_stable();
        let check = store.get(&Key::Check(id).encode()).ok()?;
        let mismatch = check.and_then(|it| CheckRecord::decode(&it).ok()?.mismatch);
        (is_stable && mismatch.is_none() && !store.has_hole_in(&keys::shard(id)))
            .then_some((node, generation))
    });
    replicas.collect()
}
