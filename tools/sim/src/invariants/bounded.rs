//! Memory and log stay within bounds, for any duration and any faults.
//!
//! A replica keeps an entry in memory only while it is needed. Once an entry is applied, durable
//! and held by every follower, the replica drops it when it applies its next entry.

use std::collections::BTreeMap;

use model::ShardId;
use raft::{Index, Replica, Role};

use super::{Disks, FoundLog, Invariant, Rest, Turn};
use crate::network::HostId;

/// The limits of a node.
#[derive(Debug, Clone, Copy)]
pub struct Bounds {
    /// The total size of the log files.
    pub log_bytes: u64,
    /// The size of the log data that is still needed.
    pub live_bytes: u64,
    /// The size of the entries in memory that wait for the disks.
    pub backlog_bytes: u64,
}

pub(super) struct Bounded {
    bounds: Bounds,
    seen: BTreeMap<(HostId, ShardId), Seen>,
}

/// A replica after its last turn.
struct Seen {
    process: u64,
    applied: Index,
    /// The last index that is no longer needed in memory.
    unneeded: Index,
}

impl Bounded {
    pub(super) fn new(bounds: Bounds) -> Self {
        Self {
            bounds,
            seen: BTreeMap::new(),
        }
    }
}

impl Invariant for Bounded {
    fn name(&self) -> &'static str {
        "bounded"
    }

    fn turned(&mut self, turn: &Turn<'_>) -> Result<(), String> {
        let replicas = turn.worker.replicas();
        let waits = replicas.map(|(_, replica)| replica.backlog_bytes());
        let (waits, most) = (waits.sum::<usize>() as u64, self.bounds.backlog_bytes);
        if waits > most {
            return Err(format!(
                "{waits} bytes of entries wait for the disks of {}, more than {most}",
                turn.node
            ));
        }
        for (shard, replica) in turn.worker.replicas() {
            let (applied, unneeded) = (replica.applied_index(), unneeded(replica));
            let first = replica.first_in_memory();
            let now = Seen {
                process: turn.process,
                applied,
                unneeded,
            };
            let Some(before) = self.seen.insert((turn.host, shard), now) else {
                continue;
            };
            let is_same = before.process == turn.process;
            // Only entries that were unneeded before and after the turn count, so that the order of
            // events within the turn doesn't matter.
            let unneeded = unneeded.min(before.unneeded);
            if is_same && before.applied < applied && first <= unneeded {
                return Err(format!(
                    "{} applies entry {applied} of shard {shard} and has those from {first} on in memory, \
                     which nobody needs up to {unneeded}",
                    turn.node
                ));
            }
        }
        Ok(())
    }

    fn disks(&mut self, disks: &Disks<'_>) -> Result<(), String> {
        let (bytes, most) = (disks.disk.named_bytes(), self.bounds.log_bytes);
        if bytes > most {
            let host = disks.host.0;
            return Err(format!(
                "the log of host {host} takes {bytes} bytes, more than {most}"
            ));
        }
        Ok(())
    }

    fn crashed(&mut self, disks: &Disks<'_>, log: &FoundLog) -> Result<(), String> {
        let (bytes, most) = (log.stats.live_bytes, self.bounds.live_bytes);
        if bytes > most {
            let host = disks.host.0;
            return Err(format!(
                "the log of host {host} needs {bytes} bytes, more than {most}"
            ));
        }
        Ok(())
    }

    fn at_rest(&mut self, rest: &Rest<'_>) -> Result<(), String> {
        let mut nodes = rest.nodes.iter();
        nodes.try_for_each(|(disks, log)| self.crashed(disks, log))
    }
}

/// The last index whose entry neither the replica nor any of its followers needs in memory.
fn unneeded(replica: &Replica) -> Index {
    let own = replica.applied_index().min(replica.persisted_index());
    if replica.role() != Role::Leader {
        return own;
    }
    let followers = replica.progress();
    let matched = followers.iter().map(|follower| follower.matched);
    matched.fold(own, Index::min)
}
