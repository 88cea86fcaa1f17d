//! Removes a data node that will never return.

use api::{Error, Reason};
use coordination::registry::{self, Error as RegistryError};
use model::NodeId;
use tokio::time::{Instant, timeout_at};

use super::list_nodes::{perhaps_placed, placed_on};
use crate::core::admin::Admin;
use crate::core::directory::{read, unavailable};
use crate::core::session::Session;

pub(crate) struct ForgottenNode {
    /// Number of replicas that tables have on the node.
    pub(crate) lost_replicas: u32,
    /// Number of deleted tables whose replicas the node destroys if it returns.
    pub(crate) tombstones: u32,
    /// Whether the node was forgotten before.
    pub(crate) already: bool,
}

/// Forgets a node that is not alive. Safe to repeat.
pub(crate) async fn forget_node(
    admin: &Admin,
    node: NodeId,
    deadline: Instant,
) -> Result<ForgottenNode, Error> {
    let session = admin.sessions.connected()?;
    match timeout_at(deadline, forget(&session, node)).await {
        Ok(done) => done,
        Err(_) => Err(Error::outcome_unknown(format_args!(
            "ZooKeeper did not confirm in time that data node {node} is forgotten"
        ))),
    }
}

async fn forget(session: &Session, node: NodeId) -> Result<ForgottenNode, Error> {
    let store = &*session.store;
    read::sync(store).await.map_err(unavailable)?;
    // Read this before the change: a failure afterwards would have to be reported as an unknown
    // outcome.
    let tables = registry::read_tables(store).await.map_err(unavailable)?;
    let placed = tables.entries.values().map(|table| &table.value);
    let lost = placed.filter_map(|table| placed_on(table).get(&node).copied());
    let lost_replicas: u32 = lost.sum();
    let forgotten = registry::forget_node(store, node).await;
    let forgotten = forgotten.map_err(|error| refused(node, error))?;
    let already = !forgotten.member;
    if already && lost_replicas == 0 {
        let message = format!(
            "there is no data node {node}, and no table has a place for one: see list-nodes"
        );
        return Err(Error::invalid("node", message));
    }
    Ok(ForgottenNode {
        lost_replicas: lost_replicas + perhaps_placed(&tables),
        tombstones: forgotten.tombstones.len() as u32,
        already,
    })
}

fn refused(node: NodeId, error: RegistryError) -> Error {
    match error {
        RegistryError::StillAlive { host, data_dir, .. } => Error::new(
            Reason::ConditionFailed,
            format!(
                "data node {node} is alive, on {host} with {data_dir}, so it can't be forgotten: \
                 stop it, and try again some seconds later, when its ZooKeeper session has ended"
            ),
        )
        .with("node", node),
        error if error.outcome_unknown() => Error::outcome_unknown(error),
        error => unavailable(error),
    }
}
