//! Registering routers as alive.

use model::RouterId;

use super::Error;
use super::attempts::Attempts;
use crate::records::{Record as _, RouterRecord};
use crate::tree::Node;
use crate::{ANY_VERSION, Coordination, CreateMode};

/// Registers a router until its session ends. The router chooses a new random id for each session,
/// so an existing znode can only come from an earlier attempt of the same call.
pub async fn register_router(
    store: &dyn Coordination,
    id: RouterId,
    record: &RouterRecord,
) -> Result<(), Error> {
    let path = Node::Router(id).path();
    let mut attempts = Attempts::new();
    loop {
        let created = store.create(&path, record.encode(), CreateMode::Ephemeral);
        let Err(error) = created.await else {
            return Ok(());
        };
        attempts.look(store, error).await?;
        let znode = store.get(&path).await.map_err(|e| attempts.honest(e))?;
        if znode.is_some_and(|znode| znode.data == record.encode()) {
            return Ok(());
        }
    }
}

/// Replaces the record of a registered router. Only that router writes it.
pub async fn update_router(
    store: &dyn Coordination,
    id: RouterId,
    record: &RouterRecord,
) -> Result<(), crate::Error> {
    let path = Node::Router(id).path();
    store
        .set(&path, record.encode(), ANY_VERSION)
        .await
        .map(drop)
}
