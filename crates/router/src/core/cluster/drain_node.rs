//! Moves a data node's replicas to other nodes, so that it can be removed.

use api::{Error, Reason};
use coordination::registry;
use model::NodeId;
use tokio::time::{Instant, timeout_at};

use super::list_nodes::{perhaps_placed, placed_on};
use crate::core::admin::Admin;
use crate::core::directory::unavailable;
use crate::core::tables::create::nodes;

/// Starts or ends draining a node. The controller moves the replicas. Refused if there are not
/// enough other nodes for them. Returns the number of replicas on the node.
pub(crate) async fn drain_node(
    admin: &Admin,
    node: NodeId,
    undo: bool,
    deadline: Instant,
) -> Result<u32, Error> {
    let session = admin.sessions.connected()?;
    let store = &*session.store;
    let drained = async {
        let tables = registry::read_tables(store).await.map_err(unavailable)?;
        let placed = tables.entries.values().filter_map(|table| {
            let count = placed_on(&table.value).get(&node).copied()?;
            Some((count, table.value.replicas))
        });
        let placed: Vec<(u32, u32)> = placed.collect();
        let needed = placed.iter().map(|(_, replicas)| *replicas).max();
        let check_others = async || {
            let Some(needed) = needed.filter(|_| !undo) else {
                return Ok(None);
            };
            let others = nodes(&session).await?.live;
            let others = others.iter().filter(|other| other.node != node).count() as u32;
            Ok::<_, Error>((others < needed).then(|| too_few(node, needed, others)))
        };
        if let Some(refusal) = check_others().await? {
            return Err(refusal);
        }
        let is_member = registry::drain_node(store, node, !undo).await;
        if !is_member.map_err(unavailable)? {
            let message = format!("there is no data node {node}: see list-nodes");
            return Err(Error::invalid("node", message));
        }
        // Another node may have been marked at the same time. The later of the two sees both marks.
        if let Some(refusal) = check_others().await? {
            let undone = registry::drain_node(store, node, false).await;
            undone.map_err(unavailable)?;
            return Err(refusal);
        }
        let known: u32 = placed.iter().map(|(count, _)| count).sum();
        Ok(known + perhaps_placed(&tables))
    };
    let drained = timeout_at(deadline, drained).await;
    drained.unwrap_or_else(|_| Err(unavailable("it did not answer in time; safe to repeat")))
}

fn too_few(node: NodeId, needed: u32, others: u32) -> Error {
    let message = format!(
        "the replicas of data node {node} need {needed} other live nodes that are not being drained, there are \
         {others}: add data nodes first"
    );
    Error::new(Reason::TooFewNodes, message)
}
