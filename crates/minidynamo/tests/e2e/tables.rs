//! Creates and deletes whole tables.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::support::{ClusterOptions, Shards, eventually};

#[tokio::test(flavor = "multi_thread")]
async fn replicas_are_spread_evenly_over_different_nodes() {
    let cluster = ClusterOptions::new(5, 1).start().await;
    let table = cluster.tables(0).create("people", 12, 3).await.unwrap();
    let mut held: BTreeMap<_, usize> = BTreeMap::new();
    for shard in table.all() {
        let nodes = table.nodes_of(shard);
        let different: BTreeSet<_> = nodes.iter().collect();
        assert_eq!((nodes.len(), different.len()), (3, 3), "{nodes:?}");
        for node in nodes {
            *held.entry(node).or_default() += 1;
        }
    }
    // 36 replicas on 5 nodes: each node gets 7 or 8.
    assert_eq!(held.len(), 5);
    assert!(held.values().all(|&count| count <= 8), "{held:?}");
    let kv = cluster.kv(0);
    for n in 0..60 {
        kv.put("people", format!("key{n}"), "value").await.unwrap();
    }
    cluster.assert_verified("people").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_was_down_destroys_its_replicas_when_it_returns() {
    let mut cluster = ClusterOptions::new(3, 2).start().await;
    cluster.tables(0).create("people", 4, 3).await.unwrap();
    for n in 0..40 {
        let key = format!("key{n}");
        cluster.kv(0).put("people", key, "old").await.unwrap();
    }
    cluster.nodes[0].kill();
    let kv = cluster.kv(0);
    eventually("the others lead", Duration::from_secs(10), || {
        kv.put("people", "key0", "old")
    })
    .await;
    cluster.tables(0).delete("people").await.unwrap();
    // Create the table again while the node with the old replicas is down.
    eventually(
        "the node counts as away",
        Duration::from_secs(20),
        || async {
            let status = cluster.tables(1).status().await;
            let status = status.map_err(|failure| failure.to_string())?;
            let live = status.nodes.iter().filter(|node| node.live).count();
            if live == 2 {
                Ok(())
            } else {
                Err(format!("{live} live nodes"))
            }
        },
    )
    .await;
    cluster.tables(1).create("people", 4, 3).await.unwrap();
    cluster.nodes[0].start().await;
    for n in 0..40 {
        for router in 0..2 {
            let kv = cluster.kv(router);
            let key = format!("key{n}");
            assert_eq!(kv.get("people", key.as_str()).await.unwrap(), None);
            assert_eq!(kv.get_eventual("people", key).await.unwrap(), None);
        }
    }
    cluster.tables(1).delete("people").await.unwrap();
    for node in 0..3 {
        let held = cluster.direct(node).describe().await.unwrap();
        assert_eq!(
            (held.replica_count, held.quarantined),
            (0, 0),
            "node {node}"
        );
    }
}
