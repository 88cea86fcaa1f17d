//! A table's home, and the zones in `status`.

use std::time::Duration;

use client::Client;
use serde_json::{Value, json};

use crate::splits::call;
use crate::support::{Cluster, ClusterOptions, eventually};

const WITHIN: Duration = Duration::from_secs(60);

/// Waits until `status` has these values at these paths.
async fn status_has(cluster: &Cluster, expected: &[(&str, u64)]) -> Value {
    eventually("the status", WITHIN, || async {
        let text = cluster.cli().ok(&["status", "--output", "json"]).await;
        let status: Value = serde_json::from_str(&text).unwrap();
        let has = |&(path, value): &(&str, u64)| status.pointer(path) == Some(&json!(value));
        expected.iter().all(has).then_some(status).ok_or(text)
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn the_home_leads_a_table_its_index_and_split_shards_and_can_leave_a_lost_zone() {
    let mut cluster = ClusterOptions::new(0, 1).prepare().await;
    for zone in ["--zone=a", "--zone=b", "--zone=c"] {
        cluster.add_node(&[zone]);
    }
    cluster.start_all().await;
    let client = Client::connect(cluster.router_addresses()).unwrap();
    let home = |zone| json!({"Key": "minidynamo:home", "Value": zone});
    let key = json!([{"AttributeName": "id", "KeyType": "HASH"}]);
    let table = json!({
        "TableName": "people",
        "BillingMode": "PAY_PER_REQUEST",
        "AttributeDefinitions": [{"AttributeName": "id", "AttributeType": "S"}],
        "KeySchema": key,
        "GlobalSecondaryIndexes": [{"IndexName": "ids", "KeySchema": key, "Projection": {"ProjectionType": "ALL"}}],
        "Tags": [{"Key": "minidynamo:shards", "Value": "2"}, home("a")],
    });
    let created = call(&client, "CreateTable", &table).await;
    let arn = &created["TableDescription"]["TableArn"];
    let tag = async |zone| {
        let request = json!({"ResourceArn": arn, "Tags": [home(zone)]}).to_string();
        eventually("the tag", WITHIN, || {
            client.dynamodb("TagResource", &request)
        })
        .await;
    };
    status_has(&cluster, &[("/zones/0/leaders", 4)]).await;

    cluster
        .cli()
        .ok(&["split-shard", "people", "0", "--at", "4000000000000000"])
        .await;
    status_has(&cluster, &[("/homes/0/led_at_home", 5)]).await;

    cluster.nodes[0].kill();
    tag("c").await;
    let moved = [("/zones/0/reachable_nodes", 0), ("/zones/2/leaders", 5)];
    let status = status_has(&cluster, &moved).await;
    let round_trips = status["zones"][2]["round_trip_micros"].as_object().unwrap();
    assert!(round_trips.keys().eq(["b"]), "{status}");

    tag("nowhere").await;
    status_has(&cluster, &[("/homes/0/without_voter", 5)]).await;
    let text = eventually("the node's session has ended", WITHIN, || async {
        let text = cluster.cli().ok(&["status"]).await;
        text.contains("Add nodes only in place of the lost zone")
            .then(|| text.clone())
            .ok_or(text)
    })
    .await;
    assert!(
        text.contains("\"nowhere\" of table people is no data node's zone"),
        "{text}"
    );
}
