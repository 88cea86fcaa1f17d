//! Reads of the coordination store that the registry does not offer.

use std::collections::BTreeMap;
use std::sync::Arc;

use coordination::Coordination;
use coordination::records::{BackupIdsRecord, MaintenanceRecord, decode_at};
use coordination::registry::{self, Error};
use coordination::tree::Node;
use futures::stream::{self, StreamExt as _};
use model::{CollectTree as _, TableId, TableName};
use tracing::error;

use super::snapshot::{Snapshot, TableEntry};

/// Concurrent reads. One connection sends them back to back, so that the reads share the latency of
/// the network.
pub(super) const CONCURRENT_READS: usize = 256;

/// A barrier: reads after it return everything that was confirmed to any client before it.
pub(crate) async fn sync(store: &dyn Coordination) -> Result<(), Error> {
    Ok(store.sync(&Node::Tables.path()).await?)
}

/// All table names in use, sorted.
pub(crate) async fn names(store: &dyn Coordination) -> Result<Vec<TableName>, Error> {
    let path = Node::Names.path();
    let names = store.children(&path).await?;
    let names = names.ok_or(Error::NotInitialised { path })?;
    let mut names: Vec<TableName> = names.iter().filter_map(|name| name.parse().ok()).collect();
    names.sort_unstable();
    Ok(names)
}

/// The existing tables among these names, and the names whose records are damaged. `known` only
/// provides ids. A table id is never reused, so a table that exists under its id still has its name.
/// This saves one of two reads per table.
pub(crate) async fn tables_of(
    store: &dyn Coordination,
    names: Vec<TableName>,
    known: &Snapshot,
) -> Result<(Vec<Arc<TableEntry>>, Vec<TableName>), Error> {
    let known = names.iter().filter_map(|name| known.by_name(name.as_str()));
    let ids: Vec<TableId> = known.map(|entry| entry.value.id).collect();
    let found = registry::read_each_table(store, ids).await?.into_iter();
    let found = found.filter_map(|record| record.ok().flatten());
    let mut found: BTreeMap<TableName, TableEntry> = found
        .map(|entry| (entry.value.name.clone(), entry))
        .collect_tree();
    let reads = names.into_iter().map(|name| {
        let found = found.remove(&name);
        async move {
            let record = match found {
                Some(entry) => Ok(Some(entry)),
                None => registry::find_table(store, &name).await,
            };
            (name, record)
        }
    });
    // `buffered` keeps the order of the names.
    let mut reads = stream::iter(reads).buffered(CONCURRENT_READS);
    let mut tables = Vec::new();
    let mut damaged = Vec::new();
    while let Some((name, record)) = reads.next().await {
        match record {
            Err(Error::Record(_)) => damaged.push(name),
            record => tables.extend(record?.map(Arc::new)),
        }
    }
    Ok((tables, damaged))
}

/// The cluster's further ids in the backup store, with the version of their znode.
pub(crate) async fn backup_ids(
    store: &dyn Coordination,
) -> Result<(BackupIdsRecord, Option<i32>), Error> {
    let Some(znode) = store.get(&Node::BackupIds.path()).await? else {
        return Ok((BackupIdsRecord::default(), None));
    };
    // An invalid record must not keep the router from reading the others.
    let record = decode_at(&Node::BackupIds, &znode.data).unwrap_or_else(|error| {
        error!(%error, "can't use a record in ZooKeeper");
        BackupIdsRecord::default()
    });
    Ok((record, Some(znode.stat.version)))
}

/// The hold of `ok-to-stop` and its version. A damaged one counts as none, so that the next one mends it.
pub(crate) async fn maintenance(
    store: &dyn Coordination,
) -> Result<(MaintenanceRecord, Option<i32>), coordination::Error> {
    let Some(znode) = store.get(&Node::Maintenance.path()).await? else {
        return Ok(Default::default());
    };
    let hold = coordination::records::decode_at(&Node::Maintenance, &znode.data);
    Ok((hold.unwrap_or_default(), Some(znode.stat.version)))
}
