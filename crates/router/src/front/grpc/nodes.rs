//! `Cluster.ListNodes`, `Cluster.DrainNode`, `Cluster.ForgetNode` and `Cluster.EraseDeleted`.

use ::dynamodb::access::Right;
use api::Error;
use api::v1::{
    DrainNodeRequest, DrainNodeResponse, EraseDeletedRequest, EraseDeletedResponse,
    ForgetNodeRequest, ForgetNodeResponse, ListNodesRequest, ListNodesResponse, NodeDescription,
    NodeStatus,
};

use environment::join_all;

use super::ids;
use crate::core::cluster;
use crate::core::cluster::list_nodes::NodeReport;
use crate::core::database::Database;
use crate::core::database::call::Call;

pub(crate) async fn list_nodes(
    database: &Database,
    _request: ListNodesRequest,
    call: Call<'_>,
) -> Result<ListNodesResponse, Error> {
    let admin = database.admin(call, None, Right::Operator)?;
    let nodes = cluster::list_nodes::list_nodes(admin, call.deadline).await?;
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
        draining: node.member.draining,
        ..NodeStatus::default()
    };
    let Some(answer) = &node.answer else {
        return status;
    };
    NodeStatus {
        replicas: answer.replica_count,
        leaders: answer.leader_count,
        items: answer.items,
        release: answer.release.clone(),
        bytes: answer.bytes,
        quarantined: answer.quarantined,
        trouble: answer.trouble.clone(),
        symptoms: Some(answer.symptoms()),
        disk_size_bytes: answer.disk.map_or(0, |disk| disk.size_bytes),
        disk_free_bytes: answer.disk.map_or(0, |disk| disk.free_bytes),
        inodes: answer.disk.and_then(|disk| disk.inodes),
        storage: answer.storage.clone(),
        file_checks: answer.file_checks.clone(),
        erasure: answer.erasure.clone(),
        zookeeper_distance_millis: answer.zookeeper_distance_millis,
        ..status
    }
}

pub(crate) async fn drain_node(
    database: &Database,
    request: DrainNodeRequest,
    call: Call<'_>,
) -> Result<DrainNodeResponse, Error> {
    let node = ids::node("node", &request.node)?;
    let admin = database.admin(call, None, Right::Operator)?;
    let replicas =
        cluster::drain_node::drain_node(admin, node, request.undo, call.deadline).await?;
    Ok(DrainNodeResponse { replicas })
}

pub(crate) async fn forget_node(
    database: &Database,
    request: ForgetNodeRequest,
    call: Call<'_>,
) -> Result<ForgetNodeResponse, Error> {
    let node = ids::node("node", &request.node)?;
    let admin = database.admin(call, None, Right::Operator)?;
    let forgotten = cluster::forget_node::forget_node(admin, node, call.deadline).await?;
    Ok(ForgetNodeResponse {
        lost_replicas: forgotten.lost_replicas,
        tombstones: forgotten.tombstones,
        already: forgotten.already,
    })
}

pub(crate) async fn erase_deleted(
    database: &Database,
    request: EraseDeletedRequest,
    call: Call<'_>,
) -> Result<EraseDeletedResponse, Error> {
    let admin = database.admin(call, None, Right::Operator)?;
    let nodes = request.nodes.iter().map(|it| ids::node("nodes", it));
    let nodes = nodes.collect::<Result<Vec<_>, _>>()?;
    let now_millis = admin.now_millis();
    let before_millis = request.before_millis.unwrap_or(now_millis);
    if before_millis > now_millis && !request.is_present {
        let message = "that time has not come yet by the router's clock: give an earlier one";
        return Err(Error::invalid("before_millis", message));
    }
    let before_millis = before_millis.min(now_millis);
    let ask = async |node| {
        let asked = admin
            .data_nodes
            .erase(node, before_millis, request.is_present);
        Some((node.to_string(), asked.await?))
    };
    let answers = join_all(nodes.into_iter().map(ask)).await;
    Ok(EraseDeletedResponse {
        before_millis,
        wanted_millis: answers.into_iter().flatten().collect(),
    })
}
