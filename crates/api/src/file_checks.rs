//! Questions about a data node's report of its damaged files.

use std::collections::BTreeSet;

use model::ShardId;

use crate::v1::{DamagedFile, DamagedReplica, FileChecks, WrongReplica};

impl FileChecks {
    /// The findings that await their repair.
    pub fn unrepaired(&self) -> impl Iterator<Item = &DamagedFile> {
        self.findings.iter().filter(|it| it.repaired_at_millis == 0)
    }

    /// The shards whose replicas have a hole, or are withdrawn.
    pub fn damaged_shards(&self) -> BTreeSet<ShardId> {
        let withdrawn = self.wrong_replicas.iter().filter(|it| it.withdrawn);
        self.unrepaired()
            .flat_map(DamagedFile::damaged_shards)
            .chain(withdrawn.map(WrongReplica::shard_id))
            .collect()
    }

    /// What is wrong with a shard's replica, in one line.
    pub fn damage_in(&self, shard: ShardId) -> Option<String> {
        let hole = self
            .hole_in(shard)
            .map(|it| format!("the file {} is damaged: {}", it.file, it.detail));
        let wrong = self.wrong_replicas.iter().find(|it| it.shard_id() == shard);
        hole.or_else(|| Some(wrong?.detail.clone()))
    }

    /// The oldest finding with a hole in a shard's replica.
    pub fn hole_in(&self, shard: ShardId) -> Option<&DamagedFile> {
        self.unrepaired()
            .find(|file| file.damaged_shards().any(|it| it == shard))
    }
}

impl DamagedFile {
    fn damaged_shards(&self) -> impl Iterator<Item = ShardId> {
        let damaged = self.replicas.iter().filter(|it| !it.repaired);
        damaged.map(DamagedReplica::shard_id)
    }
}

impl DamagedReplica {
    /// Its table's id with its shard's number.
    pub fn shard_id(&self) -> ShardId {
        ShardId::new(self.table_id, self.shard)
    }
}

impl WrongReplica {
    /// Its table's id with its shard's number.
    pub fn shard_id(&self) -> ShardId {
        ShardId::new(self.table_id, self.shard)
    }
}
