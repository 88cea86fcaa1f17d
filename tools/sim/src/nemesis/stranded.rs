//! Strands a leader: the others elect a new one, while it still believes that it leads and routers
//! still reach it. That tests vouchers.
//!
//! A leader that is merely cut off steps down at about the time of the election. So a stranded one's
//! clock is slow too, which must not matter, because no clock decides about a voucher.

use super::{Nemesis, Undo, both_ways};
use crate::cluster::Cluster;
use crate::fault::Kind;
use crate::network::HostId;
use crate::probe::Joint;

/// About how long a joint configuration lasts, in microseconds.
const JOINT: u64 = 12_000;

/// A fault that waits for a joint configuration.
pub(super) enum Ambush {
    Waits,
    Due { micros: u64, joint: Joint },
}

impl Nemesis {
    pub(super) fn strand_any_leader(&mut self, cluster: &mut Cluster) -> bool {
        let shards = cluster.leaders.shards();
        let Some(&shard) = self.rng.pick(&shards) else {
            return false;
        };
        let leader = cluster.leaders.of(shard);
        leader.is_some_and(|(_, leader)| self.strand(cluster, leader, None))
    }

    /// Strands the next leader that changes its voters, together with the voter that leaves.
    pub(super) fn watch_moves(&mut self, cluster: &mut Cluster) {
        let now = cluster.now_micros();
        match (&self.ambush, cluster.leaders.take_joint()) {
            (Some(Ambush::Waits), Some(joint)) => {
                let micros = now + self.rng.between(0, JOINT);
                self.ambush = Some(Ambush::Due { micros, joint });
            }
            (&Some(Ambush::Due { micros, joint }), _) if micros <= now => {
                if self.strand(cluster, joint.leader, joint.leaving) {
                    *self.counts.entry(Kind::StrandInMove.name()).or_default() += 1;
                }
                self.ambush = None;
            }
            _ => {}
        }
    }

    /// Returns false if another leader is stranded.
    pub(super) fn strand(
        &mut self,
        cluster: &mut Cluster,
        leader: HostId,
        companion: Option<HostId>,
    ) -> bool {
        let side: Vec<_> = [leader].into_iter().chain(companion).collect();
        if !cluster.is_running(leader) || !cluster.tamper.strand(&side) {
            return false;
        }
        cluster.say(|| format!("{side:?} are stranded"));
        let millis = self.rng.between(1_500, 3_500);
        self.until(cluster, millis, millis, Undo::Stranding);
        if let Some(host) = cluster.host(leader) {
            host.clock().set_rate(self.rng.between(100_000, 400_000));
        }
        self.until(cluster, millis, millis, Undo::Rate(leader));
        let mut others = cluster.nodes();
        others.retain(|host| !side.contains(host));
        // Otherwise only Raft's messages are lost, and routers get vouchers from both sides.
        if self.rng.chance(0.3) {
            let pairs = side.iter().flat_map(|&host| both_ways(host, &others));
            self.cut_for(cluster, pairs.collect(), millis);
        }
        // A follower then votes long before it applies anything of the new leader.
        if self.rng.chance(0.5) {
            let follower = self.any(&others);
            self.slow(cluster, Kind::SlowApply, follower);
        }
        true
    }
}
