//! How the controls for tests reach the data nodes of their own process.

use std::fmt::Debug;
use std::time::Duration;

use futures::future::BoxFuture;
use model::{NodeId, ShardId};

/// Tells the version of a replica's last write. `None` if the node does not serve the shard.
pub type LastWrites = Box<dyn Fn(ShardId) -> Option<u64> + Send + Sync>;

/// What a data node asks the controls. Only `local` and `dev` give their nodes hooks.
pub trait TestHooks: Debug + Send + Sync {
    /// Called whenever a node starts.
    fn add_node(&self, node: NodeId, last_writes: LastWrites);

    /// Returns when an index may get the changes that were logged before the call.
    fn before_index_writes(&self) -> BoxFuture<'_, ()>;

    /// How long an item stays after a search has found it expired. `None`: nodes don't search.
    fn expiry_delay(&self) -> Option<Duration>;
}
