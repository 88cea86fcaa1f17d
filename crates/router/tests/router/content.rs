//! Replicas that have lost items, although all their reads succeed.

use std::time::Duration;

use api::v1::{FileChecks, RecoverShardRequest, SplitShardRequest};
use model::{Key, ShardId};
use storage::keys;
use storage::snapshot::current_generation;
use storage::state::{Batch, StateStore as _};

use crate::support::cluster::{Client, Cluster};
use crate::support::{eventually, within};

/// By default the controller may pause for 30 s, and a failed replacement waits a minute.
async fn start_router(cluster: &Cluster) -> Client {
    let mut options = cluster.options();
    options.timing.replace_stopped_after = Duration::from_secs(5);
    Client::start(options).await
}

/// Creates a table with the items `kept` and `lost`, and takes the second from so many nodes.
/// Returns the batch that brings it back.
async fn lose_item(cluster: &Cluster, router: &Client, nodes: usize) -> Batch {
    let table = router.create("people", 1).await.unwrap().summary.unwrap();
    let shard = ShardId::new(u64::from_str_radix(&table.id, 16).unwrap(), 0);
    for key in ["kept", "lost"] {
        router.put("people", key, "value").await.unwrap();
    }
    cluster.until_created(shard).await;
    cluster.until_applied().await;
    let view = cluster.nodes[0].store.view();
    let generation = current_generation(&*view, shard).unwrap().unwrap();
    let key = keys::item(shard, generation, &Key::new("lost".into()).unwrap());
    let (mut loss, mut cure) = (Batch::new(), Batch::new());
    cure.put(key.clone(), view.get(&key).unwrap().unwrap());
    loss.delete(key);
    for node in &cluster.nodes[..nodes] {
        node.store.write(loss.clone()).unwrap();
    }
    cure
}

async fn reports(cluster: &Cluster) -> Vec<FileChecks> {
    let nodes = cluster.describe_nodes(None).await.into_iter();
    nodes.map(|it| it.file_checks.unwrap()).collect()
}

async fn is_verified(router: &Client) -> bool {
    let shards = router.describe("people", true).await.unwrap().shards;
    shards[0].verification.unwrap().equal
}

/// The first node has a withdrawn replica, and the third is down.
async fn with_withdrawn() -> (Cluster, Client) {
    let mut cluster = Cluster::start(3).await;
    let router = start_router(&cluster).await;
    lose_item(&cluster, &router, 1).await;
    // Its replacement must wait for this node.
    cluster.nodes[2].stop().await;
    eventually("it is withdrawn", async || {
        !is_verified(&router).await && reports(&cluster).await[0].damaged_shards().len() == 1
    })
    .await;
    (cluster, router)
}

#[tokio::test]
async fn a_withdrawn_last_replica_recovers_its_shard_only_on_request() {
    let (mut cluster, router) = with_withdrawn().await;
    cluster.nodes[1].stop().await;
    let from_node = cluster.nodes[0].id.to_string();
    let recover = async |accept_wrong_content| {
        let request = RecoverShardRequest {
            table: "people".to_owned(),
            shard: 0,
            from_node: from_node.clone(),
            accept_wrong_content,
        };
        router
            .operator()
            .recover_shard(within(router.deadline, request))
            .await
    };
    eventually("the refusal says why", async || {
        recover(false)
            .await
            .unwrap_err()
            .message()
            .contains("wrong content")
    })
    .await;
    assert_eq!(recover(true).await.unwrap().get_ref().items, 1);
    assert!(is_verified(&router).await);
}

#[tokio::test]
async fn a_wrong_replica_votes_but_serves_nothing_even_after_a_restart() {
    let (mut cluster, router) = with_withdrawn().await;
    router.put("people", "new", "value").await.unwrap();
    assert!(router.get("people", "lost").await.unwrap().is_some());

    for node in &mut cluster.nodes[..2] {
        node.stop().await;
    }
    cluster.nodes[0].restart().await;
    eventually("the router reaches it", async || {
        let shards = router.describe("people", false).await.unwrap().shards;
        shards[0].replicas.iter().any(|it| it.applied_index > 0)
    })
    .await;
    let read = router.get_eventual("people", "lost").await;
    assert!(read.is_err(), "it has answered");

    for node in &mut cluster.nodes[1..] {
        node.restart().await;
    }
    eventually("it is replaced", async || is_verified(&router).await).await;
}

#[tokio::test]
async fn wrong_replicas_serve_on_until_one_passes() {
    let cluster = Cluster::start(3).await;
    let router = start_router(&cluster).await;
    let cure = lose_item(&cluster, &router, 3).await;
    assert!(!is_verified(&router).await);
    eventually("each has asked its peers", async || {
        let reports = reports(&cluster).await;
        assert!(
            reports.iter().all(|it| it.damaged_shards().is_empty()),
            "one is withdrawn"
        );
        reports
            .iter()
            .all(|it| it.content_checks >= 3 && it.wrong_replicas.len() == 1)
    })
    .await;
    let split = SplitShardRequest {
        table: "people".to_owned(),
        shard: 0,
        at: Some(1 << 63),
    };
    eventually("the refusal of a split says why", async || {
        let request = within(router.deadline, split.clone());
        let refusal = router.operator().split_shard(request).await.unwrap_err();
        refusal.message().contains("damaged replica")
    })
    .await;
    assert!(router.get("people", "kept").await.unwrap().is_some());

    cluster.nodes[0].store.write(cure).unwrap();
    eventually("the others are replaced", async || {
        is_verified(&router).await
    })
    .await;
    assert!(router.get("people", "lost").await.unwrap().is_some());
}

#[cfg(feature = "mutants")]
mod noticed {
    use std::sync::Arc;

    use mutants::{Mutant, assert_noticed};
    use storage::state::{LsmOptions, LsmStore};

    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn a_node_whose_merges_drop_items_heals_without_an_operator() {
        let (mut cluster, dir) = (Cluster::start(3).await, tempfile::tempdir().unwrap());
        let options = LsmOptions {
            check_every: Duration::from_secs(1),
            ..LsmOptions::small()
        };
        let store = mutants::with(Mutant("MergeDropsItems"), || {
            LsmStore::open(dir.path(), &options)
        });
        let store = Arc::new(store.unwrap());
        cluster.nodes[0].restart_on(store.clone()).await;
        let (router, mut items) = (start_router(&cluster).await, 0);
        router.create("people", 1).await.unwrap();
        while store.activity().compacted_bytes == 0 {
            router
                .put("people", &items.to_string(), &"v".repeat(4000))
                .await
                .unwrap();
            items += 1;
        }
        eventually("it is found and replaced", async || {
            let node = cluster.describe_nodes(None).await.remove(0);
            let (checks, mut replicas) = (node.file_checks.unwrap(), node.replicas.iter());
            let is_new = replicas
                .any(|it| it.items == items && it.extent.as_ref().is_some_and(|it| it.version > 0));
            checks.wrong_found > 0 && checks.wrong_replicas.is_empty() && is_new
        })
        .await;
    }

    #[test]
    fn the_mutants_are_noticed() {
        let test = a_wrong_replica_votes_but_serves_nothing_even_after_a_restart;
        assert_noticed(Mutant("WithdrawnReplicaReads"), test, "it has answered");
        assert_noticed(Mutant("MismatchForgotten"), test, "it has answered");
        let test = wrong_replicas_serve_on_until_one_passes;
        assert_noticed(Mutant("WithdrawnWithoutPeer"), test, "one is withdrawn");
    }
}
