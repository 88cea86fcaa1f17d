//! Faults that a leader does not notice. They test leases.
//!
//! A leader that learns of a later term steps down. Random faults alone therefore hardly ever show
//! whether an outdated leader still serves reads.

use super::{Nemesis, Undo, both_ways};
use crate::cluster::Cluster;
use crate::disks::Death;
use crate::network::HostId;

/// A node that is to restart without the leader noticing.
#[derive(Debug, Clone, Copy)]
pub(super) struct Restart {
    node: HostId,
    leader: HostId,
}

impl Nemesis {
    /// Delays all messages to a node and pauses it. When the node continues, it first receives the
    /// delayed messages of one other node. Those of the remaining nodes arrive later.
    pub(super) fn pause_behind_cut(&mut self, cluster: &Cluster, node: HostId) -> bool {
        let before = self.rng.between(0, 200);
        let pause = self.rng.between(400, 1_600);
        let after = self.rng.between(100, 1_500);
        let mut others = cluster.nodes();
        others.retain(|other| *other != node);
        let heard = self.any(&others);
        for &other in &others {
            cluster.network.cut(other, node, true);
            let millis = if other == heard {
                before + self.rng.between(0, pause)
            } else {
                before + pause + after
            };
            self.until(cluster, millis, millis, Undo::Join(vec![(other, node)]));
        }
        self.until(cluster, before, before, Undo::Pause(node, pause));
        cluster.is_running(node)
    }

    pub(super) fn stop_behind_cut(&mut self, cluster: &mut Cluster, node: HostId) -> bool {
        let millis = self.rng.between(100, 1_000);
        self.deafen(cluster, node, millis);
        cluster.ask_to_end(node);
        cluster.is_running(node)
    }

    /// First, the other node must have missed the leader's heartbeats for so long that it wants to
    /// start an election.
    pub(super) fn restart_behind_cut(&mut self, cluster: &Cluster) -> bool {
        let shards = cluster.leaders.shards();
        let leader = self.rng.pick(&shards).copied();
        let leader = leader.and_then(|shard| cluster.leaders.of(shard));
        let Some((_, leader)) = leader else {
            return false;
        };
        let mut others = cluster.nodes();
        others.retain(|other| *other != leader);
        let other = self.any(&others);
        others.retain(|third| *third != other);
        let node = self.any(&others);
        let millis = self.rng.between(400, 1_200);
        let pairs = both_ways(leader, &[other]);
        for &(from, to) in &pairs {
            cluster.network.cut(from, to, true);
        }
        self.until(
            cluster,
            millis,
            millis,
            Undo::Restart(Restart { node, leader }),
        );
        self.until(cluster, millis + 1_000, millis + 1_000, Undo::Join(pairs));
        true
    }

    pub(super) fn restart_now(&mut self, cluster: &mut Cluster, Restart { node, leader }: Restart) {
        self.deafen(cluster, leader, 1_000);
        self.down(cluster, &[node], Death::Process, 4, 40);
    }

    /// The node receives nothing from other nodes for `millis`, but they still receive its
    /// messages.
    fn deafen(&mut self, cluster: &Cluster, node: HostId, millis: u64) {
        let mut pairs = both_ways(node, &cluster.nodes());
        pairs.retain(|(_, to)| *to == node);
        for &(from, to) in &pairs {
            cluster.network.cut(from, to, true);
        }
        self.until(cluster, millis, millis, Undo::Join(pairs));
    }
}
