//! What a router says about nodes that are slow, silent, or behind a cut link.

use api::v1::{ListNodesRequest, OkToStopRequest, OkToStopResponse, ReplicaState};

use super::*;

impl Things {
    async fn may_first_node_stop(&self) -> OkToStopResponse {
        let request = OkToStopRequest {
            nodes: vec![self.cluster.nodes[0].address()],
            ..OkToStopRequest::default()
        };
        let answer = self.router.operator().ok_to_stop(request).await;
        answer.unwrap().into_inner()
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn all_reports_reach_a_node_behind_a_cut_link() {
    let cluster = Cluster::start(3).await;
    cluster.relay.refuse(cluster.nodes[0].address());
    let router = cluster.router().await;
    router.create(TABLE, 2).await.unwrap();
    eventually("all nodes answer", async || {
        let listed = router.operator().list_nodes(ListNodesRequest {}).await;
        let nodes = listed.unwrap().into_inner().nodes;
        let shards = router.describe(TABLE, false).await.unwrap().shards;
        let mut replicas = shards.iter().flat_map(|it| &it.replicas);
        nodes.into_iter().all(|it| it.status.unwrap().reachable)
            && replicas.all(|it| it.state() != ReplicaState::Unreachable)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn counting_items_does_not_wait_for_a_node_without_a_connection() {
    let mut things = Things::start("", json!({})).await;
    things.put("p=1 s=1").await;
    things.cluster.until_applied().await;
    let node = &things.cluster.nodes[0];
    things.cluster.relay.refuse(node.address());
    things.cluster.relay.hold_relayed_descriptions(node.id);
    let mut options = things.cluster.options();
    options.timing.describe_timeout = Duration::from_hours(1);
    things.router = Client::start(options).await;
    eventually("the other nodes' count is enough", async || {
        let table = tokio::time::timeout(Duration::from_secs(2), things.describe()).await;
        table.is_ok_and(|it| it["ItemCount"] == 1)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn slow_nodes_count_their_items_and_may_stop() {
    let things = Things::start("", json!({})).await;
    things.put("p=1 s=1").await;
    things.cluster.relay.describe_late();
    eventually("the node may stop", async || {
        let answer = things.may_first_node_stop().await;
        answer.ok && answer.warnings.is_empty()
    })
    .await;
    eventually("the item counts", async || {
        things.describe().await["ItemCount"] == 1
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_is_silent_only_if_no_relay_reaches_it() {
    let cluster = Cluster::start(3).await;
    let router = cluster.router().await;
    let things = Things { cluster, router };
    let node = &things.cluster.nodes[0];
    things.cluster.relay.hold_descriptions(node.address());
    eventually("the node must not stop", async || {
        let answer = things.may_first_node_stop().await;
        answer.reasons.concat().contains("still in ZooKeeper")
    })
    .await;
    things.cluster.relay.hold_relayed_descriptions(node.id);
    eventually("the node may stop", async || {
        let answer = things.may_first_node_stop().await;
        answer.ok && answer.warnings.concat().contains("unchecked")
    })
    .await;
}
