//! For the benchmarks of this crate: finds the node for a key without sending anything, and times
//! the controller's plans. Not part of the public API.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use environment::Environment;
use futures::FutureExt as _;
use model::{Consistency, Key, NodeId, Operation, Read, ShardId, Table};
use tokio::time::Instant;

use crate::core::data_nodes::DataNodes;
use crate::core::data_nodes::choice::Needs;
use crate::core::directory::{Directory, Snapshot, TableEntry, nodes_of};
use crate::core::timing::Timing;
pub use crate::work::controller::repair::sample::time_plans;

pub struct Routing {
    directory: Directory,
    data_nodes: DataNodes,
}

impl Routing {
    /// A router that knows these tables and takes each shard's first replica for its leader. Call
    /// it within a Tokio runtime: it opens connections to the nodes. They don't make progress while
    /// the runtime is not running.
    pub fn new(tables: impl IntoIterator<Item = Table>) -> Self {
        let routing = Self {
            directory: Directory::new(),
            data_nodes: DataNodes::new(
                rpc::ConnectionPool::new(Environment::default().network, rpc::Timing::default()),
                environment::Scheduler::default(),
                &Timing::default(),
            ),
        };
        let mut snapshot = Snapshot::default();
        let mut members = BTreeSet::new();
        for value in tables {
            routing.know_leaders(&value);
            members.append(&mut nodes_of(&value));
            let entry = Arc::new(TableEntry { value, version: 0 });
            snapshot.set_table(entry.value.id, Some(entry));
        }
        let members = members.into_iter().map(|node| (node, "localhost:1"));
        routing.data_nodes.pool.set_members(members);
        routing.directory.publish(snapshot);
        routing
    }

    fn know_leaders(&self, table: &Table) {
        for (id, shard) in table.shard_ids() {
            self.data_nodes.leaders.remember(id, shard.nodes[0]);
        }
    }

    pub fn shard(&self, table: &str, key: &Key) -> Option<ShardId> {
        let entry = self.entry(table)?;
        entry.value.shard_of(key.hash()).map(|(id, _)| id)
    }

    /// The node that a get is sent to first.
    pub fn first(&self, table: &str, key: &Key, consistent: bool) -> Option<NodeId> {
        let entry = self.entry(table)?;
        let (shard, placed) = entry.value.shard_of(key.hash())?;
        let consistency = Consistency::strong_if(consistent);
        let key = key.clone();
        let get = Operation::Read(Read::Get { key, consistency });
        let order = (self.data_nodes).in_order(
            (shard, &placed.nodes),
            &get,
            Needs::AllWrites,
            Instant::now(),
        );
        Some(order.first()?.node)
    }

    fn entry(&self, table: &str) -> Option<Arc<TableEntry>> {
        let deadline = Instant::now() + Duration::from_secs(5);
        let found = self.directory.table_for_data(table, deadline);
        found.now_or_never()?.ok()
    }
}
