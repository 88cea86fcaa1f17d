//! An operator's view of the cluster, and the commands for data nodes. Other modules call them
//! through the [`Database`](crate::database::Database).

pub(crate) mod drain_node;
pub(crate) mod forget_node;
pub(crate) mod list_nodes;
pub(crate) mod status;
