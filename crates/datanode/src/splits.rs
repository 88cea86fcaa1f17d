//! What the parts of a node share about splits.
//!
//! `service/split` takes the requests of the router that drives a split. `node/splitter` copies and
//! starts the children, and `node/parents` finds out when a parent can go.

use std::collections::BTreeMap;

use api::internal::Extent;
use locks::{Mutex, RwLock, watch};
use model::split::is_within;
use model::{Cut, Fate, HashRange, NodeId, ShardId, Table};
use shard::Halving;
use storage::meta::ReplicaRecord;
use tokio::sync::Notify;
use tokio::time::Instant;

use crate::tables::Tables;

/// See the [module](self).
#[derive(Default)]
pub(crate) struct Splits {
    /// The tables in ZooKeeper, as the node has last read them.
    pub(crate) tables: watch::Sender<Tables>,
    /// A node copies one shard at a time.
    pub(crate) copy: watch::Sender<Option<Copying>>,
    /// Wakes the splitter.
    pub(crate) news: Notify,
    /// The searches for a hash that go on, and the long ones that found none.
    pub(crate) halvings: Mutex<BTreeMap<ShardId, Halving>>,
    /// The shard that refuses new prepares, and until when on the monotonic clock.
    pub(crate) draining: RwLock<Option<(ShardId, u64)>>,
    /// Held while a whole replica is seeded. Children could not start meanwhile.
    pub(crate) bulk_work: tokio::sync::Mutex<()>,
    /// The rows of the replicas when they were created.
    extents: RwLock<BTreeMap<ShardId, Extent>>,
}

/// Whether a node of a split shard belongs to this child, as far as the table's record tells. Repair
/// may have replaced it there.
pub(crate) fn has_place(table: Option<&Table>, child: u32, node: NodeId) -> bool {
    table.is_none_or(|table| {
        let mut rows = table
            .shards
            .iter()
            .filter(|row| is_within(row.number, child));
        table.fate(child) == Fate::Unlisted || rows.any(|row| row.nodes.contains(&node))
    })
}

/// The copy that the node should have.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Copying {
    pub(crate) shard: ShardId,
    pub(crate) cut: Cut,
    pub(crate) asked: Instant,
    pub(crate) is_complete: bool,
}

impl Copying {
    pub(crate) fn new(shard: ShardId, cut: Cut) -> Self {
        Self {
            shard,
            cut,
            asked: Instant::now(),
            is_complete: false,
        }
    }

    pub(crate) fn is(&self, shard: ShardId, cut: Cut) -> bool {
        self.shard == shard && self.cut == cut
    }
}

impl Splits {
    /// The cut for which a replica copies.
    pub(crate) fn cut_of(&self, shard: ShardId) -> Option<Cut> {
        self.copy
            .borrow()
            .filter(|it| it.shard == shard)
            .map(|it| it.cut)
    }

    pub(crate) fn end_copy(&self, shard: ShardId, cut: Cut) {
        self.copy
            .send_if_modified(|copy| copy.take_if(|it| it.is(shard, cut)).is_some());
        self.news.notify_one();
    }

    /// The hash at which a shard was split, if its table's record shows that.
    pub(crate) fn listed_hash(&self, shard: ShardId) -> Option<u64> {
        self.tables
            .borrow()
            .get(&shard.table)?
            .split_hash(shard.number)
    }

    pub(crate) fn add_replica(&self, shard: ShardId, record: &ReplicaRecord) {
        let extent = Extent {
            first_hash: record.hashes.0,
            last_hash: record.hashes.1,
            version: record.version,
            nodes: record.voters.iter().map(|node| node.0).collect(),
            changing: None,
        };
        self.extents.write().insert(shard, extent);
    }

    pub(crate) fn remove_replica(&self, shard: ShardId) {
        self.extents.write().remove(&shard);
        self.halvings.lock().remove(&shard);
    }

    pub(crate) fn extent(&self, shard: ShardId) -> Option<Extent> {
        self.extents.read().get(&shard).cloned()
    }

    pub(crate) fn hashes(&self, shard: ShardId) -> Option<HashRange> {
        let Extent {
            first_hash: first,
            last_hash: last,
            ..
        } = self.extent(shard)?;
        Some(HashRange { first, last })
    }
}
