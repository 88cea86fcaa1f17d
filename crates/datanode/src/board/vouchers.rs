//! The terms of this node's replicas, which routers take as vouchers without a turn of a worker.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};

use locks::RwLock;
use model::ShardId;
use raft::Voucher;

/// See the [module](self).
#[derive(Default)]
pub(crate) struct Vouchers {
    published: RwLock<BTreeMap<ShardId, Voucher>>,
    /// The reads that this node's leaders have served by the vouchers of others.
    reads: AtomicU64,
}

impl Vouchers {
    /// Takes a worker's [changes](crate::worker::Outputs::vouchers).
    pub(crate) fn publish(&self, changes: Vec<(ShardId, Option<Voucher>)>) {
        for (shard, voucher) in changes {
            let mut published = self.published.write();
            match voucher {
                Some(voucher) => published.insert(shard, voucher),
                None => published.remove(&shard),
            };
        }
    }

    /// The voucher for reads that have begun by now. `None` if no replica of the shard vouches here.
    pub(crate) fn get(&self, shard: ShardId) -> Option<Voucher> {
        self.published.read().get(&shard).copied()
    }

    pub(crate) fn count_reads(&self, count: u64) {
        if count > 0 {
            self.reads.fetch_add(count, Ordering::Relaxed);
        }
    }

    pub(crate) fn reads(&self) -> u64 {
        self.reads.load(Ordering::Relaxed)
    }
}
