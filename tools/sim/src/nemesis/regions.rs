//! Faults of whole regions.

use super::{Nemesis, Undo, both_ways};
use crate::cluster::Cluster;
use crate::disks::Death;
use crate::fault::Kind;
use crate::network::HostId;

impl Nemesis {
    /// Hits the region of a node. Clients still reach its routers, if these run.
    pub(super) fn lose_region(&mut self, cluster: &mut Cluster, kind: Kind, node: HostId) -> bool {
        let (inside, outside): (Vec<_>, Vec<_>) =
            (cluster.servers().into_iter()).partition(|it| it.region() == node.region());
        let millis = self.rng.between(500, 12_000);
        if kind == Kind::PowerRegion {
            return self.down(cluster, &inside, Death::Power, millis, millis);
        }
        for host in inside {
            let pairs = both_ways(host, &outside);
            for &(from, to) in &pairs {
                cluster.network.cut(from, to, true);
            }
            self.until(cluster, millis, millis, Undo::Join(pairs));
            self.cut_coordination(cluster, host, millis, millis);
        }
        true
    }
}
