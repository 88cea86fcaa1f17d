//! Change logs: the hints that routers get of new changes, and their space.

use std::time::Duration;

use api::internal::WatchChangesRequest;
use model::{Command, Features, Schema, Stream, Upkeep, limits};
use tokio::time::{sleep, timeout};

use crate::support::{Cluster, PATIENCE, client, put};
use crate::within;

fn enable_stream() -> Command {
    let stream = Stream {
        id: 1,
        old_image: false,
        new_image: true,
        disabled: None,
        shard_age_millis: None,
    };
    Command::from(Upkeep::Configure(Schema {
        keys: items::KeySchema::plain(),
        features: Features {
            version: 1,
            streams: vec![stream],
            ..Features::default()
        },
        max_collection_bytes: limits::MAX_COLLECTION_BYTES,
    }))
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_reports_its_newest_change_until_it_shuts_down() {
    let mut cluster = Cluster::start(1).await;
    let shard = cluster.create_table("people", 1, 1).await.shard_of("a");
    let node = cluster.nodes()[0];
    cluster.operate(node, shard, enable_stream()).await.unwrap();

    let mut client = client(cluster.addresses_of(0).await.1.parse().unwrap()).await;
    let request = |node| WatchChangesRequest {
        node,
        tables: vec![shard.table.0],
    };
    let refused = client.watch_changes(request(!node.0)).await.unwrap_err();
    assert_eq!(refused.code(), tonic::Code::FailedPrecondition);

    let opened = client.watch_changes(request(node.0)).await;
    let mut messages = opened.unwrap().into_inner();
    let mut next = async || {
        let message = timeout(PATIENCE, messages.message()).await.unwrap();
        message.unwrap().map(|it| it.hints)
    };
    assert_eq!(next().await.unwrap()[0].last_change, 0);
    cluster.operate(node, shard, put("a", "1")).await.unwrap();
    while next().await.unwrap()[0].last_change != 1 {}

    cluster.end(0).await;
    while next().await.is_some() {}
}

#[tokio::test(flavor = "multi_thread")]
async fn a_follower_keeps_a_change_log_within_its_own_space() {
    const SPACE: u64 = 8_000;
    let mut cluster = Cluster::start(2).await;
    let mut options = cluster.options(2);
    options.tuning.change_log_bytes = SPACE;
    cluster.start_with(options).await;
    let table = cluster.create_table("people", 1, 3).await;
    let (node, shard) = (cluster.nodes()[0], table.shard_of("a"));
    cluster.operate(node, shard, enable_stream()).await.unwrap();
    cluster
        .operate(node, shard, put("a", &"1".repeat(20_000)))
        .await
        .unwrap();
    cluster.operate(node, shard, put("b", "1")).await.unwrap();
    within(async {
        while !(1..SPACE).contains(&cluster.metrics_of(0).await.change_log_bytes) {
            sleep(Duration::from_millis(20)).await;
        }
    })
    .await;
}
