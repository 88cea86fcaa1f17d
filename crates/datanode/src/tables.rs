//! The node's copy of the tables' records.

use std::collections::BTreeMap;
use std::sync::Arc;

use model::{Table, TableId};

/// The tables in ZooKeeper, as the node has last read them.
pub(crate) type Tables = Arc<TableMap>;
/// A record is shared until it changes.
pub(crate) type TableMap = BTreeMap<TableId, Arc<Table>>;
