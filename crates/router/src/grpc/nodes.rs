//! `Cluster.ListNodes`, `Cluster.DrainNode` and `Cluster.ForgetNode`.

use api::Error;
use api::v1::{
    DrainNodeRequest, DrainNodeResponse, ForgetNodeRequest, ForgetNodeResponse, ListNodesRequest,
    ListNodesResponse, NodeDescription, NodeStatus,
};
use tokio::time::Instant;

use super::ids;
use crate::cluster::list_nodes::NodeReport;
use crate::database::Database;

pub(crate) async fn list_nodes(
    database: &Database,
    _request: ListNodesRequest,
    deadline: Instant,
) -> Result<ListNodesResponse, Error> {
    let nodes = database.list_nodes(deadline).await?;
    let nodes = nodes.iter().map(|node| NodeDescription {
        status: Some(node_status(&node.report)),
        member: node.is_member,
        draining: node.report.member.draining,
        live_since_millis: node.live_since_millis,
        placed: node.placed,
        tombstones: node.tombstones,
    });
    Ok(ListNodesResponse {
        nodes: nodes.collect(),
    })
}

pub(super) fn node_status(node: &NodeReport) -> NodeStatus {
    let status = NodeStatus {
        id: node.member.id.to_string(),
        address: node.member.address.clone(),
        zone: node.member.zone.clone().unwrap_or_default(),
        live: node.is_live,
        reachable: node.answer.is_some(),
        ..NodeStatus::default()
    };
    let Some(answer) = &node.answer else {
        return status;
    };
    NodeStatus {
        replicas: answer.replica_count,
        leaders: answer.leader_count,
        items: answer.items,
        bytes: answer.bytes,
        quarantined: answer.quarantined,
        trouble: answer.trouble.clone(),
        ..status
    }
}

pub(crate) async fn drain_node(
    database: &Database,
    request: DrainNodeRequest,
    deadline: Instant,
) -> Result<DrainNodeResponse, Error> {
    let node = ids::node("node", &request.node)?;
    let replicas = database.drain_node(node, request.undo, deadline).await?;
    Ok(DrainNodeResponse { replicas })
}

pub(crate) async fn forget_node(
    database: &Database,
    request: ForgetNodeRequest,
    deadline: Instant,
) -> Result<ForgetNodeResponse, Error> {
    let node = ids::node("node", &request.node)?;
    let forgotten = database.forget_node(node, deadline).await?;
    Ok(ForgetNodeResponse {
        lost_replicas: forgotten.lost_replicas,
        tombstones: forgotten.tombstones,
        already: forgotten.already,
    })
}
