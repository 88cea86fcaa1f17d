//! Creating a table atomically.

use model::{Table, TableId};

use super::Error;
use super::attempts::Attempts;
use super::reading::{read_cluster, table_of};
use crate::records::{NameRecord, Record as _};
use crate::tree::Node;
use crate::{Coordination, CreateMode, MultiOp};

/// The result of a table's creation. Each variant is certain.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Creation {
    /// The table exists.
    Created,
    /// The name belongs to another table.
    NameTaken(TableId),
    /// Nothing was created, and nothing will be: a table was removed since the version of
    /// `/cluster` was read. The caller starts over, with a new table id and the new version.
    ClusterMoved,
}

/// Creates a table under its name, in one `multi` that also checks the version of `/cluster`.
///
/// `cluster_version` comes from [`read_cluster`](super::read_cluster), which the caller must call
/// before it chooses the table's id. Each removal of a table increases that version. So a late
/// attempt can't recreate a table that a later attempt created and that was removed since.
pub async fn create_table(
    store: &dyn Coordination,
    table: &Table,
    cluster_version: i32,
) -> Result<Creation, Error> {
    create_with_indexes(store, table, &[], cluster_version).await
}

/// The same with the table's index tables, in the same `multi`. Their names contain their new ids,
/// so only the table's own name can be taken.
pub async fn create_with_indexes(
    store: &dyn Coordination,
    table: &Table,
    index_tables: &[Table],
    cluster_version: i32,
) -> Result<Creation, Error> {
    // Watches report the table first, so the controller takes no index table for an orphan.
    let tables = || std::iter::once(table).chain(index_tables);
    let mut attempts = Attempts::new();
    loop {
        let Err(error) = store.multi(operations(tables(), cluster_version)).await else {
            return Ok(Creation::Created);
        };
        attempts.look(store, error).await?;
        let owner = table_of(store, &table.name).await;
        match owner.map_err(|error| attempts.honest_read(error))? {
            Some(owner) if owner == table.id => return Ok(Creation::Created),
            Some(owner) => return Ok(Creation::NameTaken(owner)),
            None => {}
        }
        let cluster = read_cluster(store).await;
        let cluster = cluster.map_err(|error| attempts.honest_read(error))?;
        let cluster = cluster.ok_or_else(|| Error::NotInitialised {
            path: Node::Cluster.path(),
        })?;
        if cluster.version != cluster_version {
            return Ok(Creation::ClusterMoved);
        }
    }
}

fn operations<'a>(tables: impl Iterator<Item = &'a Table>, cluster_version: i32) -> Vec<MultiOp> {
    let create = |node: Node, data| MultiOp::create(node.path(), data, CreateMode::Persistent);
    let records = tables.flat_map(|table| {
        let name = NameRecord { table: table.id };
        [
            create(Node::Name(table.name.clone()), name.encode()),
            create(Node::Table(table.id), table.encode()),
        ]
    });
    let mut operations: Vec<_> = records.collect();
    if !mutant!(CreationUnfenced) {
        operations.insert(0, MultiOp::check(Node::Cluster.path(), cluster_version));
    }
    operations
}
