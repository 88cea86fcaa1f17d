//! Removing a table, and the tombstones of nodes that have not yet destroyed their replicas.
//!
//! A forgotten node keeps its tombstones. If it returns after all, it destroys its replicas, and
//! the table is not restored from them.

use std::collections::{BTreeMap, BTreeSet};

use model::{NodeId, Table, TableId, TableState};

use super::Error;
use super::attempts::Attempts;
use super::reading::{
    Versioned, is_removed, members_of, read, read_cluster, read_table, tombstones,
};
use super::restoration::absent;
use crate::records::{DeletedRecord, NameRecord, Record as _};
use crate::tree::Node;
use crate::{ANY_VERSION, Coordination, CreateMode, MultiOp};

/// Removes a table that is being deleted or created.
///
/// One `multi` deletes the record and the name, and creates
/// a tombstone for each node that has not confirmed that it destroyed its replicas. It also writes
/// `/cluster` unchanged, to increase its version; see [`create_table`](super::create_table).
///
/// Fails with [`Error::NotForgotten`] and removes nothing if one of the `forgotten` nodes is a
/// member or alive at that moment.
///
/// Succeeds if the table is gone already. Fails with [`Error::Changed`] if the table has changed
/// since it was read.
pub async fn remove_table(
    store: &dyn Coordination,
    table: &Versioned<Table>,
    unconfirmed: &BTreeSet<NodeId>,
    forgotten: &BTreeSet<NodeId>,
) -> Result<(), Error> {
    if table.value.state == TableState::Available {
        return Err(Error::Backwards {
            from: table.value.state,
            to: TableState::Deleting,
        });
    }
    let mut attempts = Attempts::new();
    loop {
        let operations = removal(store, table, unconfirmed, forgotten).await;
        let operations = operations.map_err(|error| attempts.honest_read(error))?;
        let Err(error) = store.multi(operations).await else {
            return Ok(());
        };
        attempts.look(store, error).await?;
        let current = read_table(store, table.value.id).await;
        match current.map_err(|error| attempts.honest_read(error))? {
            None => return Ok(()),
            Some(current) if current.version == table.version => {}
            Some(_) => {
                return Err(Error::Changed {
                    table: table.value.id,
                });
            }
        }
    }
}

/// Builds the operations from the current state. The first one fails the `multi` if the table was
/// changed or removed.
async fn removal(
    store: &dyn Coordination,
    table: &Versioned<Table>,
    unconfirmed: &BTreeSet<NodeId>,
    forgotten: &BTreeSet<NodeId>,
) -> Result<Vec<MultiOp>, Error> {
    let Table { id, name, .. } = &table.value;
    if let Some(&node) = members_of(store, forgotten).await?.first() {
        return Err(Error::NotForgotten { node });
    }
    let cluster = read_cluster(store)
        .await?
        .ok_or_else(|| Error::NotInitialised {
            path: Node::Cluster.path(),
        })?;
    let mut operations = vec![MultiOp::delete(Node::Table(*id).path(), table.version)];
    if !mutant!(ClusterNotMoved) {
        let path = Node::Cluster.path();
        operations.push(MultiOp::set(path, cluster.value.encode(), cluster.version));
    }
    let name_node = Node::Name(name.clone());
    let holder: Option<Versioned<NameRecord>> = read(store, &name_node).await?;
    if let Some(holder) = holder.filter(|holder| holder.value.table == *id)
        && !mutant!(NameLeftBehind)
    {
        operations.push(MultiOp::delete(name_node.path(), holder.version));
    }
    if !unconfirmed.is_empty() && !is_removed(store, *id).await? {
        let (parent, record) = (
            Node::Tombstones(*id).path(),
            DeletedRecord {
                name: name.clone(),
                forgotten: Vec::new(),
            },
        );
        operations.push(MultiOp::create(
            parent,
            record.encode(),
            CreateMode::Persistent,
        ));
    }
    operations.extend(missing_tombstones(store, *id, unconfirmed).await?);
    for &node in forgotten {
        operations.extend(absent(&Node::Member(node)));
        operations.extend(absent(&Node::Live(node)));
    }
    Ok(operations)
}

/// Records that a node has destroyed all its replicas of a removed table. Deletes the node's
/// tombstone, and the parent with the last one. Succeeds if the tombstone is gone already.
pub async fn confirm_destroyed(
    store: &dyn Coordination,
    table: TableId,
    node: NodeId,
) -> Result<(), Error> {
    // Paths with ids are never reused, so a late delete finds nothing.
    delete_if_present(store, &Node::Tombstone(table, node)).await?;
    clear_parent(store, table).await
}

/// Deletes parents without tombstones, from the result of [`read_tombstones`]. Such a parent
/// remains if a process dies or loses its session between the two steps of [`confirm_destroyed`].
/// Its node has nothing left to confirm, so any process that finds it may delete it. A parent with
/// tombstones is never deleted.
///
/// [`read_tombstones`]: super::read_tombstones
pub async fn sweep_tombstones(
    store: &dyn Coordination,
    found: &BTreeMap<TableId, BTreeSet<NodeId>>,
) -> Result<(), Error> {
    for (table, _) in found.iter().filter(|(_, nodes)| nodes.is_empty()) {
        clear_parent(store, *table).await?;
    }
    Ok(())
}

/// Deletes a znode whose path is never reused, unless it has children.
async fn delete_if_present(store: &dyn Coordination, node: &Node) -> Result<(), Error> {
    let mut attempts = Attempts::new();
    loop {
        match store.delete(&node.path(), ANY_VERSION).await {
            Ok(()) | Err(crate::Error::NoNode { .. } | crate::Error::NotEmpty { .. }) => {
                return Ok(());
            }
            Err(error) => attempts.look(store, error).await?,
        }
    }
}

async fn missing_tombstones(
    store: &dyn Coordination,
    table: TableId,
    nodes: &BTreeSet<NodeId>,
) -> Result<Vec<MultiOp>, Error> {
    let missing = nodes - &tombstones(store, table).await?;
    let create = |node| {
        MultiOp::create(
            Node::Tombstone(table, node).path(),
            "",
            CreateMode::Persistent,
        )
    };
    Ok(missing.into_iter().map(create).collect())
}

/// Deletes the parent of a table's tombstones if none is left. Nodes that it lists as forgotten get
/// tombstones first.
async fn clear_parent(store: &dyn Coordination, table: TableId) -> Result<(), Error> {
    let parent = Node::Tombstones(table);
    let mut attempts = Attempts::new();
    loop {
        let mut found = match read::<DeletedRecord>(store, &parent).await {
            Ok(Some(found)) if !found.value.forgotten.is_empty() => found,
            Ok(_) | Err(Error::Record(_)) => return delete_if_present(store, &parent).await,
            Err(error) => return Err(error),
        };
        let forgotten = found.value.forgotten.drain(..).collect();
        let mut operations = missing_tombstones(store, table, &forgotten).await?;
        operations.push(MultiOp::set(
            parent.path(),
            found.value.encode(),
            found.version,
        ));
        if let Err(error) = store.multi(operations).await {
            attempts.look(store, error).await?;
        }
    }
}
