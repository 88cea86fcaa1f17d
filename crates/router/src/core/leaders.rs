//! The last known leader of each shard.
//!
//! This is only a hint. If it is wrong, the request takes one more hop, because every replica
//! forwards requests to the leader.

use locks::RwLock;
use model::{NodeId, ShardId};
use rustc_hash::FxHashMap;

/// Number of partitions of the map, each with its own lock. A power of two.
const PARTS: usize = 16;

#[derive(Debug, Default)]
pub(crate) struct Leaders {
    parts: [RwLock<FxHashMap<ShardId, NodeId>>; PARTS],
}

impl Leaders {
    pub(crate) fn get(&self, shard: ShardId) -> Option<NodeId> {
        self.part(shard).read().get(&shard).copied()
    }

    pub(crate) fn remember(&self, shard: ShardId, leader: NodeId) {
        if self.get(shard) != Some(leader) {
            self.part(shard).write().insert(shard, leader);
        }
    }

    /// Forgets this leader. If another leader was learned meanwhile, that one stays.
    pub(crate) fn forget(&self, shard: ShardId, leader: NodeId) {
        if self.get(shard) == Some(leader) {
            let mut part = self.part(shard).write();
            if part.get(&shard) == Some(&leader) {
                part.remove(&shard);
            }
        }
    }

    /// Forgets the shards that no longer exist.
    pub(crate) fn retain(&self, exists: impl Fn(ShardId) -> bool) {
        for part in &self.parts {
            part.write().retain(|&shard, _| exists(shard));
        }
    }

    fn part(&self, shard: ShardId) -> &RwLock<FxHashMap<ShardId, NodeId>> {
        let hash = shard.table.0 ^ u64::from(shard.number);
        &self.parts[hash as usize % PARTS]
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use model::TableId;

    const SHARD: ShardId = ShardId {
        table: TableId(7),
        number: 3,
    };

    #[test]
    fn a_leader_is_forgotten_only_by_who_saw_it_fail() {
        let leaders = Leaders::default();
        leaders.remember(SHARD, NodeId(1));
        leaders.remember(SHARD, NodeId(2));
        leaders.forget(SHARD, NodeId(1));
        assert_eq!(leaders.get(SHARD), Some(NodeId(2)));
        leaders.forget(SHARD, NodeId(2));
        assert_eq!(leaders.get(SHARD), None);
    }

    #[test]
    fn the_shards_of_a_dropped_table_go() {
        let leaders = Leaders::default();
        leaders.remember(SHARD, NodeId(1));
        leaders.retain(|shard| shard.table != SHARD.table);
        assert_eq!(leaders.get(SHARD), None);
    }
}
