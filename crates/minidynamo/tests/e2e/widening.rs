//! A table from three nodes comes to use a larger cluster, by its load or by `split-shard --to`.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use api::v1::TableDescription;
use client::Client;
use serde_json::{Value, json};

use crate::splits::call;
use crate::support::{
    Cluster, ClusterOptions, Scale, create_until_there, eventually, now_and_then, stream_records,
};

const TABLE: &str = "busy";
const COUNTERS: usize = 100;
const WITHIN: Duration = Duration::from_secs(120);

fn key(number: usize) -> Value {
    json!({ "id": { "S": number.to_string() } })
}

async fn create_with_stream(client: &Client) {
    let request = json!({
        "TableName": TABLE,
        "BillingMode": "PAY_PER_REQUEST",
        "AttributeDefinitions": [{ "AttributeName": "id", "AttributeType": "S" }],
        "KeySchema": [{ "AttributeName": "id", "KeyType": "HASH" }],
        "StreamSpecification": { "StreamEnabled": true, "StreamViewType": "NEW_IMAGE" },
    });
    call(client, "CreateTable", &request).await;
    let request = json!({ "TableName": TABLE, "Key": key(0), "ConsistentRead": true });
    call(client, "GetItem", &request).await;
}

/// Counts up the counters in turn, and reads any keys. No request may fail. Returns the number of writes.
async fn use_table(client: &Client, nodes: usize, is_done: &AtomicBool) -> usize {
    let (mut ticks, mut writes) = (now_and_then(), 0);
    while !is_done.load(Ordering::Relaxed) {
        ticks.tick().await;
        let update = json!({
            "TableName": TABLE,
            "Key": key(writes % COUNTERS),
            "UpdateExpression": "ADD changes :one",
            "ExpressionAttributeValues": { ":one": { "N": "1" } },
        });
        let update = update.to_string();
        client.dynamodb("UpdateItem", &update).await.unwrap();
        writes += 1;
        let keys: Value = (0..4 * nodes).map(|it| key(100 * writes + it)).collect();
        let read = json!({ "RequestItems": { TABLE: { "Keys": keys, "ConsistentRead": true } } });
        let read = read.to_string();
        client.dynamodb("BatchGetItem", &read).await.unwrap();
    }
    writes
}

/// The largest share of the hashes that one node leads.
fn largest_share(table: &TableDescription) -> f64 {
    let mut shares = BTreeMap::<_, f64>::new();
    for shard in &table.shards {
        let share = (shard.last_hash - shard.first_hash) as f64 / u64::MAX as f64;
        *shares.entry(&shard.leader).or_default() += share;
    }
    shares.into_values().fold(0.0, f64::max)
}

async fn until_spread(cluster: &Cluster, nodes: usize, within: Duration) {
    let tables = cluster.tables(0);
    eventually("the table uses all nodes", within, || async {
        let table = tables.describe(TABLE, false).await;
        let table = table.map_err(|it| it.to_string())?;
        let (shards, skew) = (table.shards.len(), largest_share(&table) * nodes as f64);
        assert!(shards <= 8 * nodes, "{table:?}");
        let seen = format!("{shards} shards, and a node leads {skew:.2} times the mean");
        let is_spread = shards >= 4 * nodes && skew <= 1.3;
        is_spread.then(|| eprintln!("{seen}")).ok_or(seen)
    })
    .await;
}

async fn assert_stream_has(client: &Client, writes: usize) {
    eventually("the stream has all writes", WITHIN, || async {
        let (records, mut counters) = (stream_records(client, TABLE).await?, BTreeMap::new());
        for record in &records {
            let item = &record["dynamodb"]["NewImage"];
            let count = counters.entry(item["id"].to_string()).or_insert(0);
            *count += 1;
            assert_eq!(item["changes"]["N"], count.to_string(), "{record}");
        }
        let seen = format!("{} records of {writes} writes", records.len());
        (records.len() == writes).then_some(()).ok_or(seen)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_busy_table_widens_over_new_nodes_and_loses_nothing() {
    let scale = Scale::from_environment();
    let nodes = scale.count(4, 24);
    let mut cluster = ClusterOptions::new(3, 0).prepare().await;
    // With `--replace-after`, the controller also balances sooner.
    cluster.add_router(&[
        "--split-load=1",
        "--split-load-after=2s",
        "--replace-after=1s",
    ]);
    cluster.start_all().await;
    let client = Client::connect(cluster.router_addresses()).unwrap();
    create_with_stream(&client).await;

    let is_done = AtomicBool::new(false);
    let grow = async {
        let cli = cluster.cli();
        eventually("status names the busy shards", WITHIN, || async {
            let status = cli.run(&["status"]).await.stdout;
            status.contains("add nodes").then_some(()).ok_or(status)
        })
        .await;
        for _ in 3..nodes {
            cluster.add_node(&["--cache-memory=64MiB"]);
        }
        cluster.start_all().await;
        until_spread(&cluster, nodes, scale.seconds(180, 1200)).await;
        is_done.store(true, Ordering::Relaxed);
    };
    let ((), writes) = tokio::join!(grow, use_table(&client, nodes, &is_done));
    assert_stream_has(&client, writes).await;
    let top = cluster.cli().ok(&["top"]).await;
    assert!(top.contains("LEADER") && top.contains("DATA NODE"), "{top}");
    cluster.assert_replicas_equal(TABLE).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn split_shard_to_ends_at_its_number_also_if_it_runs_twice_at_once() {
    let cluster = ClusterOptions::new(3, 1).start().await;
    create_until_there(&[cluster.tables(0)], TABLE, 2, WITHIN).await;
    let cli = cluster.cli();
    cli.ok(&["put", TABLE, "ada", "Ada"]).await;
    let widen = || cli.ok(&["split-shard", TABLE, "--to", "6"]);
    for printed in <[_; 2]>::from(tokio::join!(widen(), widen())) {
        assert!(printed.contains("has 6 shards"), "{printed}");
    }
    assert_eq!(widen().await, "table busy has 6 shards, and had 6\n");
    let table = cluster.tables(0).describe(TABLE, false).await.unwrap();
    let eighths = table.shards.iter().map(|it| it.first_hash >> 61);
    assert!(eighths.eq([0, 1, 2, 3, 4, 6]), "{table:?}");
    assert_eq!(cli.ok(&["get", TABLE, "ada"]).await, "Ada");
}
