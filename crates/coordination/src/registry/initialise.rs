//! Agreeing on one cluster id and one tree. Every data node does this first; routers wait for it.

use std::collections::BTreeSet;

use model::ClusterId;

use super::Error;
use super::attempts::Attempts;
use super::reading::read_cluster;
use crate::records::{ClusterRecord, FORMAT, Record as _};
use crate::tree::Node;
use crate::{Coordination, CreateMode, MultiOp, path};

/// Creates the missing parts of the tree and returns the cluster's id. An empty store gets a new
/// id.
pub async fn initialise(store: &dyn Coordination) -> Result<ClusterId, Error> {
    initialise_as(store, None).await
}

/// Like [`initialise`], for a data node that already belongs to a cluster: an empty store gets that
/// cluster's id.
///
/// Any number of processes may call this concurrently. One of them creates `/cluster` with its id,
/// together with all parent znodes, in one `multi`. The `multi`s of the others fail because of
/// that, and they read the id. This function can be called again after any error.
pub async fn initialise_as(
    store: &dyn Coordination,
    own: Option<ClusterId>,
) -> Result<ClusterId, Error> {
    let drawn = own.unwrap_or_else(|| ClusterId(rand::random()));
    let mut attempts = Attempts::new();
    loop {
        let cluster = read_cluster(store)
            .await
            .map_err(|e| attempts.honest_read(e))?;
        let missing = missing_parents(store)
            .await
            .map_err(|e| attempts.honest(e))?;
        if let (Some(cluster), true) = (&cluster, missing.is_empty()) {
            return Ok(cluster.value.cluster_id);
        }
        let mut operations = missing;
        if cluster.is_none() {
            let record = ClusterRecord {
                cluster_id: drawn,
                new: own.is_none(),
                format: FORMAT,
            };
            operations.push(create(&Node::Cluster, record.encode()));
        }
        // The result does not matter: the next iteration reads the current state.
        if let Err(error) = store.multi(operations).await {
            attempts.look(store, error).await?;
        }
    }
}

/// Restores the id of an older cluster if a data node without data has initialised the store with a
/// new id and no table was created since. Returns true if the store has the older id now.
pub async fn replace_new_cluster(store: &dyn Coordination, own: ClusterId) -> Result<bool, Error> {
    let mut attempts = Attempts::new();
    loop {
        let found = read_cluster(store).await;
        let Some(found) = found.map_err(|error| attempts.honest_read(error))? else {
            return Ok(false);
        };
        if found.value.cluster_id == own {
            return Ok(true);
        }
        let tables = store.children(&Node::Tables.path()).await;
        let tables = tables.map_err(|error| attempts.honest(error))?;
        if !found.value.new || tables.is_some_and(|tables| !tables.is_empty()) {
            return Ok(false);
        }
        let record = ClusterRecord {
            cluster_id: own,
            new: false,
            ..found.value
        };
        let path = Node::Cluster.path();
        match store.set(&path, record.encode(), found.version).await {
            Ok(_) => return Ok(true),
            Err(error) => attempts.look(store, error).await?,
        }
    }
}

fn create(node: &Node, data: bytes::Bytes) -> MultiOp {
    MultiOp::create(node.path(), data, CreateMode::Persistent)
}

/// The operations that create the missing parent znodes.
async fn missing_parents(store: &dyn Coordination) -> Result<Vec<MultiOp>, crate::Error> {
    let mut present = BTreeSet::new();
    for parent in [path::ROOT.to_owned(), Node::Transactions.path()] {
        let names = store.children(&parent).await?.unwrap_or_default();
        present.extend(names.iter().map(|name| path::join(&parent, name)));
    }
    let missing = Node::parents().filter(|parent| !present.contains(&parent.path()));
    Ok(missing
        .map(|parent| create(&parent, bytes::Bytes::new()))
        .collect())
}
