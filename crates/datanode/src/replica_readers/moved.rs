//! The answers of a shard that is being split, or was.

use std::collections::BTreeMap;

use api::{Error, Reason};
use model::{CollectTree as _, Command, Consistency, Cut, Operation, Read, ShardId};
use raft::Index;
use shard::{ReadHandle, Retired};

use super::{ReplicaReaders, behind};
use crate::operation::ShardResult;

impl ReplicaReaders {
    /// The split that a readable replica has applied.
    pub(crate) fn retired(&self, shard: ShardId) -> Option<Retired> {
        self.get(shard)?.retired()
    }

    /// All such replicas.
    pub(crate) fn all_retired(&self) -> BTreeMap<ShardId, Cut> {
        let shards = self.shared.maybe_retired.lock().clone().into_iter();
        let retired = shards.filter_map(|shard| Some((shard, self.retired(shard)?.cut)));
        retired.collect_tree()
    }

    /// Whether a shard's children run on this node, or are listed.
    pub(crate) fn has_children(&self, shard: ShardId) -> bool {
        let mut both = shard.children();
        both.any(|child| self.get(child).is_some()) || self.splits().listed_hash(shard).is_some()
    }

    /// Answers an operation if a split keeps it from its shard. The applier has the last word on
    /// those that pass. `now_millis` is the time on the monotonic clock.
    pub(crate) fn answer_for_split(
        &self,
        shard: ShardId,
        operation: &Operation,
        now_millis: u64,
    ) -> Option<ShardResult> {
        let reader = self.get(shard);
        let command = match operation {
            Operation::Read(Read::Prepared) if mutant!(RetiredParentReleasesCommits) => {
                return None;
            }
            Operation::Read(_) if mutant!(RetiredParentReads) && reader.is_some() => return None,
            Operation::Read(read) => return self.moved(shard, reader.as_ref(), read.consistency()),
            Operation::Command(command) => &**command,
        };
        let moved = self.moved(shard, reader.as_ref(), Consistency::Strong);
        match command {
            Command::Checkpoint { .. } if reader.is_some() => None,
            Command::Prepare { transaction, .. } if moved.is_none() => {
                let (draining, until) = (*self.splits().draining.read())?;
                let waits =
                    draining == shard && now_millis < until && !reader?.is_prepared(*transaction);
                waits.then(|| {
                    Err(Error::new(
                        Reason::NoLeader,
                        "the shard is being split; retry",
                    ))
                })
            }
            _ => moved,
        }
    }

    /// The answer of a shard that was split. Until the children run, it still has the newest data,
    /// so plain reads go on.
    pub(super) fn moved(
        &self,
        shard: ShardId,
        reader: Option<&ReadHandle>,
        consistency: Consistency,
    ) -> Option<ShardResult> {
        let Some(reader) = reader else {
            return Some(Err(Error::moved(self.splits().listed_hash(shard)?)));
        };
        let Retired { cut, index } = reader.retired()?;
        if consistency == Consistency::Strong || self.has_children(shard) {
            return Some(Err(Error::moved(cut.at)));
        }
        (consistency == Consistency::Eventual).then(|| Ok(behind(Index(index))))
    }
}
