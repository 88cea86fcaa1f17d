//! The names that routers hold for tables which the tree has lost.

use std::collections::BTreeMap;

use model::TableId;

use super::Error;
use super::attempts::Attempts;
use super::reading::{Versioned, read_all};
use crate::records::{HeldRecord, Record as _, decode_at};
use crate::tree::Node;
use crate::{Coordination, CreateMode, MultiOp};

/// Reads all records that are not damaged.
pub async fn read_held(
    store: &dyn Coordination,
) -> Result<BTreeMap<TableId, Versioned<HeldRecord>>, Error> {
    let table_of = |node: &Node| match node {
        Node::HeldName(table) => Some(*table),
        _ => None,
    };
    match read_all(store, &Node::HeldNames, table_of).await {
        Err(Error::NotInitialised { .. }) => Ok(BTreeMap::new()),
        listing => Ok(listing?.entries),
    }
}

/// Creates a record, replaces a damaged one, or marks one as freed. A freed name stays free.
pub async fn write_held(
    store: &dyn Coordination,
    table: TableId,
    record: &HeldRecord,
) -> Result<(), Error> {
    let mut attempts = Attempts::new();
    loop {
        let operations = missing_writes(store, &Node::HeldName(table), record).await;
        let operations = operations.map_err(|error| attempts.honest(error))?;
        if operations.is_empty() {
            return Ok(());
        }
        match store.multi(operations).await {
            Ok(_) => return Ok(()),
            Err(error) => attempts.look(store, error).await?,
        }
    }
}

async fn missing_writes(
    store: &dyn Coordination,
    node: &Node,
    record: &HeldRecord,
) -> Result<Vec<MultiOp>, crate::Error> {
    let mut operations = Vec::new();
    if let Some(znode) = store.get(&node.path()).await? {
        let found = decode_at::<HeldRecord>(node, &znode.data);
        if !found.is_ok_and(|found| found.freed || !record.freed) {
            operations.push(MultiOp::set(
                node.path(),
                record.encode(),
                znode.stat.version,
            ));
        }
        return Ok(operations);
    }
    let parent = Node::HeldNames.path();
    if store.get(&parent).await?.is_none() {
        operations.push(MultiOp::create(parent, "", CreateMode::Persistent));
    }
    operations.push(MultiOp::create(
        node.path(),
        record.encode(),
        CreateMode::Persistent,
    ));
    Ok(operations)
}

/// Removes a record, unless it has changed since it had this version.
pub async fn remove_held(
    store: &dyn Coordination,
    table: TableId,
    version: i32,
) -> Result<(), Error> {
    match store.delete(&Node::HeldName(table).path(), version).await {
        Ok(()) | Err(crate::Error::NoNode { .. } | crate::Error::BadVersion { .. }) => Ok(()),
        Err(error) => Err(error.into()),
    }
}
