//! Replicas run unless there is a reason not to. Without a disk fault, no replica may report that
//! it is broken, and no process may end by itself. A node that has lost its log must stop the
//! replicas that it had at that time, on every start, and no others.

use std::collections::{BTreeMap, BTreeSet};

use model::ShardId;
use raft::ReplicaId;

use super::{Invariant, Turn};
use crate::network::HostId;

#[derive(Default)]
pub(super) struct ReplicasRun {
    /// Replicas whose log was lost. They must not run, because they could vote twice in the same
    /// term.
    without_log: BTreeMap<(HostId, ShardId), Option<ReplicaId>>,
    /// The latest replica of each shard on each host.
    ids: BTreeMap<(HostId, ShardId), ReplicaId>,
}

impl Invariant for ReplicasRun {
    fn name(&self) -> &'static str {
        "replicas-run"
    }

    fn turned(&mut self, turn: &Turn<'_>) -> Result<(), String> {
        for (shard, replica) in turn.worker.replicas() {
            self.ids.insert((turn.host, shard), replica.id());
            if self.without_log.remove(&(turn.host, shard)) == Some(Some(replica.id())) {
                return Err(format!(
                    "{} runs its replica of shard {shard}, whose log was lost",
                    turn.node
                ));
            }
        }
        let is_lost = |shard: ShardId| self.without_log.contains_key(&(turn.host, shard));
        // Only a simulated hole and simulated wrong content give these words.
        let mut stopped =
            (turn.outputs.stopped.iter().chain(&turn.outputs.witnesses)).filter(|it| {
                !it.1.contains("a bad block")
                    && !it.1.contains("applied: a stored key ends too early")
            });
        match stopped.find(|(shard, _)| !is_lost(*shard)) {
            Some((shard, detail)) if !turn.disks_failed => Err(format!(
                "{} stops its replica of shard {shard}: {detail}",
                turn.node
            )),
            _ => Ok(()),
        }
    }

    fn ended(&mut self, host: HostId, reason: &str, disks_failed: bool) -> Result<(), String> {
        if reason == crate::host::STOPPED || disks_failed {
            return Ok(());
        }
        Err(format!("the process of host {} ends: {reason}", host.0))
    }

    fn log_lost(&mut self, host: HostId, shards: &BTreeSet<ShardId>) {
        let lost = shards.iter().map(|shard| (host, *shard));
        self.without_log
            .extend(lost.map(|place| (place, self.ids.get(&place).copied())));
    }
}
