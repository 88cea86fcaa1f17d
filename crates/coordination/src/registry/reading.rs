//! Reading typed records from the tree.

use std::collections::{BTreeMap, BTreeSet};

use futures::{StreamExt as _, TryStreamExt as _, stream};
use model::{NodeId, RouterId, Table, TableId, TableName};

use super::Error;
use crate::records::{
    ClusterRecord, LiveNodeRecord, MemberRecord, NameRecord, Record, RecordError, RouterRecord,
    decode_at,
};
use crate::tree::{Node, UnknownPath};
use crate::{Coordination, Znode, path};

/// The maximum number of concurrent reads.
const PARALLEL_READS: usize = 64;

/// A record with the version that a conditional write expects.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Versioned<T> {
    /// The record.
    pub value: T,
    /// The version of its znode.
    pub version: i32,
}

/// All records of one kind.
///
/// They are read one by one, not as one consistent snapshot. To stay up to date, a caller watches
/// the parent first and reads afterwards.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Listing<K, T> {
    /// The readable records.
    pub entries: BTreeMap<K, Versioned<T>>,
    /// The unreadable records. The caller must not draw conclusions about what they describe.
    pub unreadable: Vec<RecordError>,
    /// Paths of znodes that don't belong to this system. They are left unchanged.
    pub foreign: Vec<String>,
}

impl<K, T> Listing<K, T> {
    /// Whether this znode exists but its content is unreadable.
    pub fn is_unreadable(&self, node: &Node) -> bool {
        let path = node.path();
        self.unreadable.iter().any(|error| error.path == path)
    }
}

/// Reads the cluster's record. `None` if the store was not initialised.
pub async fn read_cluster(
    store: &dyn Coordination,
) -> Result<Option<Versioned<ClusterRecord>>, Error> {
    read(store, &Node::Cluster).await
}

/// Reads a table.
pub async fn read_table(
    store: &dyn Coordination,
    table: TableId,
) -> Result<Option<Versioned<Table>>, Error> {
    read(store, &Node::Table(table)).await
}

/// Finds a table by its name.
pub async fn find_table(
    store: &dyn Coordination,
    name: &TableName,
) -> Result<Option<Versioned<Table>>, Error> {
    loop {
        let Some(table) = table_of(store, name).await? else {
            return Ok(None);
        };
        if let Some(table) = read_table(store, table).await? {
            return Ok(Some(table));
        }
        // The table was removed between the two reads. Name and table are removed together, so the
        // name is now gone or belongs to another table. If it still refers to this table, an
        // operator has deleted the table's znode by hand.
        if table_of(store, name).await? == Some(table) {
            return Ok(None);
        }
    }
}

/// Reads the id of the table with this name.
pub(super) async fn table_of(
    store: &dyn Coordination,
    name: &TableName,
) -> Result<Option<TableId>, Error> {
    let record: Option<Versioned<NameRecord>> = read(store, &Node::Name(name.clone())).await?;
    Ok(record.map(|record| record.value.table))
}

/// Reads these tables, in this order. For an unreadable table the result contains the error.
pub async fn read_each_table(
    store: &dyn Coordination,
    tables: impl IntoIterator<Item = TableId>,
) -> Result<Vec<Found<Table>>, Error> {
    let nodes: Vec<Node> = tables.into_iter().map(Node::Table).collect();
    read_each(store, &nodes).await
}

/// Reads all tables.
pub async fn read_tables(store: &dyn Coordination) -> Result<Listing<TableId, Table>, Error> {
    read_all(store, &Node::Tables, |node| match node {
        Node::Table(table) => Some(*table),
        _ => None,
    })
    .await
}

/// Reads all data nodes that have joined the cluster.
pub async fn read_members(
    store: &dyn Coordination,
) -> Result<Listing<NodeId, MemberRecord>, Error> {
    read_all(store, &Node::Members, |node| match node {
        Node::Member(id) => Some(*id),
        _ => None,
    })
    .await
}

/// Reads the data nodes that are alive.
pub async fn read_live_nodes(
    store: &dyn Coordination,
) -> Result<Listing<NodeId, LiveNodeRecord>, Error> {
    read_all(store, &Node::Nodes, |node| match node {
        Node::Live(id) => Some(*id),
        _ => None,
    })
    .await
}

/// Reads the routers that are alive.
pub async fn read_routers(
    store: &dyn Coordination,
) -> Result<Listing<RouterId, RouterRecord>, Error> {
    read_all(store, &Node::Routers, |node| match node {
        Node::Router(id) => Some(*id),
        _ => None,
    })
    .await
}

/// Reads the removed tables, each with the nodes that have not yet confirmed that they destroyed
/// their replicas.
pub async fn read_tombstones(
    store: &dyn Coordination,
) -> Result<BTreeMap<TableId, BTreeSet<NodeId>>, Error> {
    let tables = children(store, &Node::Deleted).await?;
    let tables = tables.into_iter().filter_map(|node| match node {
        Node::Tombstones(table) => Some(table),
        _ => None,
    });
    stream::iter(tables)
        .map(|table| async move { Ok((table, tombstones(store, table).await?)) })
        .buffer_unordered(PARALLEL_READS)
        .try_collect()
        .await
}

/// Reads the removed tables for which this node has not yet confirmed that it destroyed its
/// replicas.
pub async fn tombstones_of(
    store: &dyn Coordination,
    node: NodeId,
) -> Result<BTreeSet<TableId>, Error> {
    let all = read_tombstones(store).await?;
    let of_node = all.into_iter().filter(|(_, nodes)| nodes.contains(&node));
    Ok(of_node.map(|(table, _)| table).collect())
}

/// Whether the tree records that the table was deleted. The record remains until all nodes have
/// destroyed their replicas.
pub async fn is_removed(store: &dyn Coordination, table: TableId) -> Result<bool, Error> {
    Ok(store.get(&Node::Tombstones(table).path()).await?.is_some())
}

/// The nodes with a tombstone below a removed table. Empty if the table is not there.
pub(super) async fn tombstones(
    store: &dyn Coordination,
    table: TableId,
) -> Result<BTreeSet<NodeId>, Error> {
    let nodes = store.children(&Node::Tombstones(table).path()).await?;
    let nodes = nodes.unwrap_or_default();
    Ok(nodes.iter().filter_map(|name| name.parse().ok()).collect())
}

/// Reads a record, if it exists.
pub(super) async fn read<T: Record>(
    store: &dyn Coordination,
    node: &Node,
) -> Result<Option<Versioned<T>>, Error> {
    let znode = store.get(&node.path()).await?;
    Ok(znode.map(|znode| versioned(node, &znode)).transpose()?)
}

/// The children that belong to this system.
pub(super) async fn children(store: &dyn Coordination, parent: &Node) -> Result<Vec<Node>, Error> {
    Ok(sorted_children(store, parent).await?.0)
}

/// The children that belong to this system, and the paths of the others.
async fn sorted_children(
    store: &dyn Coordination,
    parent: &Node,
) -> Result<(Vec<Node>, Vec<String>), Error> {
    let parent = parent.path();
    let names = store.children(&parent).await?;
    let names = names.ok_or_else(|| Error::NotInitialised {
        path: parent.clone(),
    })?;
    let mut ours = Vec::new();
    let mut foreign = Vec::new();
    for name in names {
        match Node::parse(&path::join(&parent, &name)) {
            Ok(node) => ours.push(node),
            Err(UnknownPath(path)) => foreign.push(path),
        }
    }
    Ok((ours, foreign))
}

pub(super) async fn read_all<K: Ord, T: Record>(
    store: &dyn Coordination,
    parent: &Node,
    key: fn(&Node) -> Option<K>,
) -> Result<Listing<K, T>, Error> {
    let (nodes, foreign) = sorted_children(store, parent).await?;
    if !foreign.is_empty() {
        tracing::warn!(?foreign, "ignoring unknown znodes");
    }
    let mut listing = Listing {
        entries: BTreeMap::new(),
        unreadable: Vec::new(),
        foreign,
    };
    let found = read_each(store, &nodes).await?;
    for (node, record) in nodes.iter().zip(found) {
        match (key(node), record) {
            (Some(key), Ok(Some(record))) => {
                listing.entries.insert(key, record);
            }
            // The znode was deleted since its name was read, or is of another kind.
            (None, _) | (_, Ok(None)) => {}
            (_, Err(error)) => {
                tracing::warn!(%error, "can't read a record, ignoring it");
                listing.unreadable.push(error);
            }
        }
    }
    Ok(listing)
}

/// A record, `None` if it does not exist, or the error if it is unreadable.
pub type Found<T> = Result<Option<Versioned<T>>, RecordError>;

/// Reads these records, in this order.
pub(super) async fn read_each<T: Record>(
    store: &dyn Coordination,
    nodes: &[Node],
) -> Result<Vec<Found<T>>, Error> {
    let paths: Vec<String> = nodes.iter().map(Node::path).collect();
    let znodes = store.get_all(&paths).await?;
    let records = nodes.iter().zip(znodes);
    let records =
        records.map(|(node, znode)| znode.map(|znode| versioned(node, &znode)).transpose());
    Ok(records.collect())
}

fn versioned<T: Record>(node: &Node, znode: &Znode) -> Result<Versioned<T>, RecordError> {
    Ok(Versioned {
        value: decode_at(node, &znode.data)?,
        version: znode.stat.version,
    })
}

/// Those nodes that are members. Their records may be unreadable.
pub(super) async fn members_of(
    store: &dyn Coordination,
    nodes: &BTreeSet<NodeId>,
) -> Result<BTreeSet<NodeId>, Error> {
    if nodes.is_empty() {
        return Ok(BTreeSet::new());
    }
    let members = children(store, &Node::Members).await?.into_iter();
    let members = members.filter_map(|member| match member {
        Node::Member(node) => Some(node),
        _ => None,
    });
    Ok(members.filter(|node| nodes.contains(node)).collect())
}
