//! Reads of the coordination store that the registry does not offer.

use std::collections::BTreeMap;
use std::sync::Arc;

use coordination::Coordination;
use coordination::records::{BackupIdsRecord, MaintenanceRecord, decode_at};
use coordination::registry::{self, Error};
use coordination::tree::Node;
use futures::stream::{self, StreamExt as _, TryStreamExt as _};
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

/// The existing tables among these names. `known` only provides their ids. A table id is never
/// reused, so a table that exists under its id still has its name. This saves one of two reads per
/// table.
pub(crate) async fn tables_of(
    store: &dyn Coordination,
    names: Vec<TableName>,
    known: &Snapshot,
) -> Result<Vec<Arc<TableEntry>>, Error> {
    let known = names.iter().filter_map(|name| known.by_name(name.as_str()));
    let found = tables(store, known.map(|entry| entry.value.id).collect()).await?;
    let found = found
        .into_values()
        .map(|entry| (entry.value.name.clone(), entry));
    let found: BTreeMap<TableName, Arc<TableEntry>> = found.collect_tree();
    let found = &found;
    let reads = names.into_iter().map(|name| async move {
        match found.get(&name) {
            Some(entry) => Ok(Some(Arc::clone(entry))),
            None => Ok(usable(registry::find_table(store, &name).await)?.map(Arc::new)),
        }
    });
    // `buffered` keeps the order of the names.
    let reads = stream::iter(reads).buffered(CONCURRENT_READS);
    reads
        .try_filter_map(|entry| std::future::ready(Ok(entry)))
        .try_collect()
        .await
}

/// The existing tables among these ids.
pub(crate) async fn tables(
    store: &dyn Coordination,
    ids: Vec<TableId>,
) -> Result<BTreeMap<TableId, Arc<TableEntry>>, Error> {
    let found = registry::read_each_table(store, ids.iter().copied()).await?;
    let mut tables = BTreeMap::new();
    for (id, table) in ids.into_iter().zip(found) {
        let table = usable(table.map_err(Error::from))?;
        tables.extend(table.map(|entry| (id, Arc::new(entry))));
    }
    Ok(tables)
}

/// The cluster's further ids in the backup store, with the version of their znode.
pub(crate) async fn backup_ids(
    store: &dyn Coordination,
) -> Result<(BackupIdsRecord, Option<i32>), Error> {
    let Some(znode) = store.get(&Node::BackupIds.path()).await? else {
        return Ok((BackupIdsRecord::default(), None));
    };
    let record = decode_at(&Node::BackupIds, &znode.data).map_err(Error::from);
    Ok((
        usable(record.map(Some))?.unwrap_or_default(),
        Some(znode.stat.version),
    ))
}

/// Logs an invalid record and treats it as absent, so that it does not hide the others.
fn usable<R>(read: Result<Option<R>, Error>) -> Result<Option<R>, Error> {
    match read {
        Err(Error::Record(error)) => {
            error!(%error, "can't use a record in ZooKeeper");
            Ok(None)
        }
        read => read,
    }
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
