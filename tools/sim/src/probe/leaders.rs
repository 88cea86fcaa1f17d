//! What the probes have seen of the leaders.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use datanode::worker::{ApplyJob, Outputs, Worker};
use locks::Mutex;
use model::{NodeId, ShardId};

use super::Vouched;
use crate::network::HostId;

/// The last elected leader of each shard, and what leaders have done. Clones share their state.
#[derive(Clone, Default)]
pub struct Leaders(Arc<Mutex<Seen>>);

/// A leader in a joint configuration.
#[derive(Debug, Clone, Copy)]
pub struct Joint {
    pub leader: HostId,
    /// The host of the voter that leaves. `None` if the group only grows.
    pub leaving: Option<HostId>,
}

#[derive(Default)]
struct Seen {
    hosts: BTreeMap<NodeId, HostId>,
    elected: BTreeMap<ShardId, (u64, HostId)>,
    /// The shards whose leadership has passed from one host to another.
    changed: BTreeSet<ShardId>,
    vouched: BTreeMap<Vouched, u64>,
    joint: Option<Joint>,
    lease_reads: BTreeMap<(HostId, ShardId), u64>,
    lease_reads_in_all: u64,
    snapshots: BTreeMap<HostId, u64>,
    proposed_split: Option<(HostId, ShardId)>,
}

impl Seen {
    fn note_leader(&mut self, host: HostId, shard: ShardId, leader: &raft::Replica) {
        let term = leader.term().0;
        if self.elected.get(&shard).is_none_or(|known| known.0 < term) {
            let former = self.elected.insert(shard, (term, host));
            if former.is_some_and(|it| it.1 != host) {
                self.changed.insert(shard);
            }
        }
        let members = leader.membership();
        if !members.outgoing.is_empty() {
            let mut outgoing = members.outgoing.iter();
            let leaving = outgoing.find(|it| !members.voters.contains(it));
            self.joint = Some(Joint {
                leader: host,
                leaving: leaving.and_then(|it| self.hosts.get(&NodeId(it.node)).copied()),
            });
        }
    }

    fn note_lease_reads(&mut self, place: (HostId, ShardId), count: u64) {
        let before = self.lease_reads.insert(place, count).unwrap_or(0);
        // A restarted process counts from 0 again.
        self.lease_reads_in_all += count.checked_sub(before).unwrap_or(count);
    }
}

impl Leaders {
    pub fn shards(&self) -> Vec<ShardId> {
        self.0.lock().elected.keys().copied().collect()
    }

    /// The latest leader of a shard, with its term.
    pub fn of(&self, shard: ShardId) -> Option<(u64, HostId)> {
        self.0.lock().elected.get(&shard).copied()
    }

    /// The number of shards of which a child has had a leader.
    pub fn splits(&self) -> u64 {
        let parents = self.shards().into_iter().filter_map(ShardId::parent);
        parents.collect::<BTreeSet<_>>().len() as u64
    }

    /// A leader that has proposed to split its shard since the last call.
    pub fn take_proposed_split(&self) -> Option<(HostId, ShardId)> {
        self.0.lock().proposed_split.take()
    }

    pub(super) fn note_proposed_split(&self, leader: HostId, shard: ShardId) {
        self.0.lock().proposed_split = Some((leader, shard));
    }

    /// A leader that was in a joint configuration since the last call.
    pub fn take_joint(&self) -> Option<Joint> {
        self.0.lock().joint.take()
    }

    /// Whether a shard's leadership has ever passed from one host to another.
    pub(super) fn has_changed(&self, shard: ShardId) -> bool {
        self.0.lock().changed.contains(&shard)
    }

    pub(super) fn host_of(&self, node: NodeId) -> Option<HostId> {
        self.0.lock().hosts.get(&node).copied()
    }

    /// How many vouchers of routers have met this case.
    pub fn vouched(&self, case: Vouched) -> u64 {
        self.0.lock().vouched.get(&case).copied().unwrap_or(0)
    }

    pub(super) fn note_vouched(&self, case: Vouched) {
        *self.0.lock().vouched.entry(case).or_default() += 1;
    }

    /// What vouchers have met, and the number of turns in which a leader answered reads because of its
    /// lease. It lists only what has happened.
    pub fn counts(&self) -> BTreeMap<&'static str, u64> {
        let seen = self.0.lock();
        let vouched = seen.vouched.iter();
        let mut counts: BTreeMap<_, _> =
            vouched.map(|(case, count)| (case.name(), *count)).collect();
        if seen.lease_reads_in_all > 0 {
            counts.insert("reads by a lease", seen.lease_reads_in_all);
        }
        counts
    }

    /// The number of whole snapshots that a node has got.
    pub fn snapshots_for(&self, host: HostId) -> u64 {
        self.0.lock().snapshots.get(&host).copied().unwrap_or(0)
    }

    pub(super) fn look(&self, host: HostId, worker: &Worker, outputs: &Outputs) {
        let mut seen = self.0.lock();
        seen.hosts.insert(worker.node(), host);
        for job in &outputs.apply {
            if matches!(job, ApplyJob::Install { .. }) {
                *seen.snapshots.entry(host).or_default() += 1;
            }
        }
        for (shard, replica) in worker.replicas() {
            if replica.role() == raft::Role::Leader {
                seen.note_leader(host, shard, replica);
            }
            if replica.lease_reads() > 0 {
                seen.note_lease_reads((host, shard), replica.lease_reads());
            }
        }
    }
}
