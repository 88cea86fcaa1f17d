//! What the controller can do for a shard.

use model::Shard;

use crate::core::data_nodes::replicas::Change;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Step {
    /// Record this in ZooKeeper.
    Place(Shard),
    /// Change the members of the shard's group.
    Change(Change),
}
