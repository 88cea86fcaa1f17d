//! Restoring a table that data nodes have replicas of, but that the tree has lost.
//!
//! A restoration with a lost answer can't be applied after the table was deleted, because a
//! deletion increases the version of `/cluster`.

use model::{Table, TableId};

use super::Error;
use super::attempts::Attempts;
use super::reading::{is_removed, read_cluster, read_table, table_of};
use crate::records::{NameRecord, Record as _};
use crate::tree::Node;
use crate::{Coordination, CreateMode, MultiOp};

/// The result of a restoration. Each variant is certain.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Restoration {
    /// The table exists again, as requested.
    Restored,
    /// A table with this id exists already, but differs from the requested one.
    Listed,
    /// The name belongs to another table.
    NameTaken(TableId),
    /// The table was deleted.
    Removed,
    /// Nothing was written, and nothing will be: a table was removed since the version of
    /// `/cluster` was read. It may be this table, so the caller must ask the nodes again.
    ClusterMoved,
}

/// Restores a table under its original id. `cluster_version` must have been read before the nodes
/// reported their replicas.
pub async fn restore_table(
    store: &dyn Coordination,
    table: &Table,
    cluster_version: i32,
) -> Result<Restoration, Error> {
    let mut attempts = Attempts::new();
    loop {
        let Err(error) = store.multi(restoration(table, cluster_version)).await else {
            return Ok(Restoration::Restored);
        };
        attempts.look(store, error).await?;
        let obstacle = obstacle(store, table, cluster_version).await;
        if let Some(end) = obstacle.map_err(|error| attempts.honest_read(error))? {
            return Ok(end);
        }
    }
}

fn restoration(table: &Table, cluster_version: i32) -> Vec<MultiOp> {
    let record = NameRecord { table: table.id };
    let mut operations = Vec::new();
    if !mutant!(RelistUnfenced) {
        operations.push(MultiOp::check(Node::Cluster.path(), cluster_version));
        operations.extend(absent(&Node::Tombstones(table.id)));
    }
    operations.extend([
        MultiOp::create(
            Node::Name(table.name.clone()).path(),
            record.encode(),
            CreateMode::Persistent,
        ),
        MultiOp::create(
            Node::Table(table.id).path(),
            table.encode(),
            CreateMode::Persistent,
        ),
    ]);
    operations
}

/// What prevents the restoration, or shows that an earlier attempt succeeded.
async fn obstacle(
    store: &dyn Coordination,
    table: &Table,
    cluster_version: i32,
) -> Result<Option<Restoration>, Error> {
    if let Some(listed) = read_table(store, table.id).await? {
        let same = listed.value == *table;
        return Ok(Some(if same {
            Restoration::Restored
        } else {
            Restoration::Listed
        }));
    }
    if is_removed(store, table.id).await? {
        return Ok(Some(Restoration::Removed));
    }
    if let Some(owner) = table_of(store, &table.name).await? {
        return Ok(Some(Restoration::NameTaken(owner)));
    }
    let cluster = read_cluster(store).await?.ok_or_else(no_cluster)?;
    let moved = cluster.version != cluster_version;
    Ok(moved.then_some(Restoration::ClusterMoved))
}

/// Two operations that fail a `multi` if the znode exists.
pub(super) fn absent(node: &Node) -> [MultiOp; 2] {
    [
        MultiOp::create(node.path(), "", CreateMode::Persistent),
        MultiOp::delete(node.path(), 0),
    ]
}

fn no_cluster() -> Error {
    Error::NotInitialised {
        path: Node::Cluster.path(),
    }
}
