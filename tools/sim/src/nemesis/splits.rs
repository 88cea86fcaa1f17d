//! Faults that wait for a split. Its last steps take milliseconds, so random faults rarely hit them.
//!
//! ```text
//! copy ───── proposed ── retired ── children start ── they elect ── listed
//!            ├──────────────── the fault begins ───────────────┤
//! ```

use model::ShardId;

use super::{Nemesis, Undo, both_ways};
use crate::cluster::Cluster;
use crate::disks::Death;
use crate::fault::Kind;
use crate::network::HostId;

/// About how long it takes from the proposal until the children serve, in microseconds.
const START: u64 = 60_000;

/// With so many free bytes a node follows its leaders, but builds no children.
const TOO_LITTLE_FOR_COPIES: u64 = 400_000;

/// A fault that waits for a split.
pub(super) struct Waiting {
    kind: Kind,
    /// When it begins, the leader and its shard.
    due: Option<(u64, HostId, ShardId)>,
}

impl Nemesis {
    /// Does nothing if another fault waits.
    pub(super) fn wait_for_split(&mut self, kind: Kind) {
        self.waiting.get_or_insert(Waiting { kind, due: None });
    }

    /// Starts the waiting fault if it is due.
    pub(super) fn watch_splits(&mut self, cluster: &mut Cluster) {
        let (now, proposed) = (cluster.now_micros(), cluster.leaders.take_proposed_split());
        let Some(waiting) = &mut self.waiting else {
            return;
        };
        let kind = waiting.kind;
        if let Some((leader, shard)) = proposed {
            let delay = match kind {
                Kind::PowerInSplit | Kind::RecoverInSplit | Kind::StrandInSplit => {
                    self.rng.between(0, START)
                }
                _ => 0,
            };
            waiting.due.get_or_insert((now + delay, leader, shard));
        }
        if let Some((_, leader, shard)) = waiting.due.take_if(|due| due.0 <= now)
            && self.hit_split(cluster, kind, leader, shard)
        {
            cluster.say(|| format!("fault: {} (shard {shard})", kind.name()));
            *self.counts.entry(kind.name()).or_default() += 1;
            self.waiting = None;
        }
    }

    /// Returns false if the fault must wait for another split.
    fn hit_split(
        &mut self,
        cluster: &mut Cluster,
        kind: Kind,
        leader: HostId,
        shard: ShardId,
    ) -> bool {
        let mut hosts = cluster.hosts_of(shard);
        if matches!(kind, Kind::NodeMissesSplit | Kind::FullDiskInSplit) {
            hosts.retain(|host| *host != leader);
        }
        let Some(&one) = self.rng.pick(&hosts) else {
            return false;
        };
        match (kind, self.rng.chance(0.5)) {
            (Kind::PowerInSplit, true) => self.down(cluster, &hosts, Death::Power, 100, 1_500),
            (Kind::PowerInSplit, false) => self.down(cluster, &[one], Death::Power, 100, 1_500),
            (Kind::NodeMissesSplit, true) => self.down(cluster, &[one], Death::Power, 500, 12_000),
            (Kind::NodeMissesSplit, false) => self.cut(cluster, both_ways(one, &cluster.nodes())),
            (Kind::FullDiskInSplit, is_full) => {
                match cluster.disks(one) {
                    Some(disks) if is_full => disks.fill_store(),
                    Some(disks) => disks.nearly_fill(TOO_LITTLE_FOR_COPIES),
                    None => {}
                }
                self.until(cluster, 3_000, 6_000, Undo::Space(one));
                self.down(cluster, &[one], Death::Process, 500, 2_000)
            }
            (Kind::StrandInSplit, _) => self.strand(cluster, leader, None),
            (Kind::RoutersDieInSplit, _) => {
                let routers = cluster.routers();
                self.down(cluster, &routers, Death::Process, 10, 1_000)
            }
            (Kind::RecoverInSplit, restores) => {
                hosts.retain(|host| *host != one);
                cluster.recover_in_split(shard, restores)
                    && self.down(cluster, &hosts, Death::Process, 12_000, 16_000)
            }
            _ => {
                cluster.ensemble.outage(true);
                self.until(cluster, 500, 8_000, Undo::Servers);
                true
            }
        }
    }
}
