//! A node's part in a split, without a router.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use api::internal::split_request::Step;
use api::internal::{Cut, Retire};
use datanode::Options;
use model::{Consistency, Operation, Read};
use storage::snapshot::stored_shards;
use storage::state::StateStore as _;

use crate::failures::Unreliable;
use crate::support::{Cluster, get, is_found, put};
use crate::within;

const CUT: Cut = Cut {
    at: 1 << 63,
    from: 0,
};
const POLL: Duration = Duration::from_millis(20);

#[tokio::test(flavor = "multi_thread")]
async fn children_take_over_without_the_coordination_store() {
    let cluster = Cluster::start_behind_switches(1).await;
    let mut table = cluster.create_table("people", 1, 1).await;
    let (node, parent) = (cluster.nodes()[0], table.shard_of("a"));
    cluster.cut_off().await;
    cluster
        .split_step(0, parent, Step::Copy(CUT))
        .await
        .unwrap();
    cluster.operate(node, parent, put("a", "1")).await.unwrap();
    let retire = Retire {
        cut: Some(CUT),
        version: 0,
        wait_millis: 500,
    };
    cluster
        .split_step(0, parent, Step::Retire(retire))
        .await
        .unwrap();

    table.table.split(parent.number, CUT.at);
    let read = || get("a", Consistency::Strong);
    within(async {
        while !is_found(
            &cluster.operate(node, table.shard_of("a"), read()).await,
            "1",
        ) {
            tokio::time::sleep(POLL).await;
        }
    })
    .await;
    for operation in [
        read(),
        get("a", Consistency::Any),
        Operation::Read(Read::Prepared),
        put("a", "2").into(),
    ] {
        let refused = cluster.operate(node, parent, operation).await.unwrap_err();
        assert_eq!(refused.moved_at(), Some(CUT.at));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_runs_short_of_space_gives_its_copy_up_and_serves_on() {
    let (mut cluster, storage) = (Cluster::start(0).await, Unreliable::default());
    let mut options = cluster.options(0);
    (options.storage, options.min_free_bytes) = (Arc::new(storage.clone()), Some(1 << 30));
    cluster.start_with(options).await;
    let (node, shard) = (
        cluster.nodes()[0],
        cluster.create_table("people", 1, 1).await.shard_of("a"),
    );
    cluster.operate(node, shard, put("a", "1")).await.unwrap();
    cluster.split_step(0, shard, Step::Copy(CUT)).await.unwrap();
    let stored = || stored_shards(&*storage.store.view()).unwrap();
    assert_eq!(stored().len(), 3);

    storage.is_short.store(true, Ordering::Relaxed);
    within(async {
        while stored() != [shard] {
            tokio::time::sleep(POLL).await;
        }
    })
    .await;
    let refused = cluster.split_step(0, shard, Step::Copy(CUT)).await;
    assert!(refused.unwrap_err().contains("too little free disk space"));
    cluster.operate(node, shard, put("a", "2")).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_starts_on_a_full_disk_and_removes_its_copy_once_it_has_space() {
    let (mut cluster, storage) = (Cluster::start(0).await, Unreliable::default());
    let options = Options {
        storage: Arc::new(storage.clone()),
        ..cluster.options(0)
    };
    cluster.start_with(options.clone()).await;
    let shard = cluster.create_table("people", 1, 1).await.shard_of("a");
    cluster
        .operate(cluster.nodes()[0], shard, put("a", "1"))
        .await
        .unwrap();
    cluster.split_step(0, shard, Step::Copy(CUT)).await.unwrap();
    cluster.end(0).await;

    let stored = || stored_shards(&*storage.store.view()).unwrap();
    storage.is_full.store(true, Ordering::Relaxed);
    cluster.start_with(options).await;
    assert_eq!(stored().len(), 3);
    storage.is_full.store(false, Ordering::Relaxed);
    within(async {
        while stored() != [shard] {
            tokio::time::sleep(POLL).await;
        }
    })
    .await;
}
