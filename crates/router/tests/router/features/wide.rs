//! Tables with many shards, and the load of an index.

use std::collections::BTreeSet;

use api::v1::{ScanRequest, TopRequest, TopRow};
use bytes::Bytes;

use super::*;

/// Pages have no time, so each ends as soon as it can.
async fn hurried() -> Things {
    let cluster = Cluster::start(3).await;
    let mut options = cluster.options();
    options.timing.page_time = Duration::ZERO;
    options.fresh_index_reads = true;
    let router = Client::start(options).await;
    Things { cluster, router }
}

/// The keys `p` of all pages, and the number of pages without items. `next` names the member of the
/// response that continues the read, and that of the request.
async fn pages(
    things: &Things,
    operation: &str,
    mut request: Value,
    next: [&str; 2],
) -> (Vec<String>, usize) {
    let (mut keys, mut empty) = (Vec::new(), 0);
    loop {
        let mut page = things.call(operation, request.clone()).await;
        let items = page["Items"].as_array().unwrap();
        empty += usize::from(items.is_empty());
        keys.extend(items.iter().map(|it| it["p"]["N"].as_str().unwrap().into()));
        request[next[1]] = page[next[0]].take();
        if request[next[1]].is_null() {
            keys.sort();
            return (keys, empty);
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_page_without_items_ends_with_a_key_that_continues_the_scan() {
    let things = hurried().await;
    let types = [("p", "N"), ("s", "B"), ("g", "N"), ("l", "S")];
    let types = types.map(|(name, kind)| json!({"AttributeName": name, "AttributeType": kind}));
    let more = json!({
        "Tags": [{"Key": "minidynamo:shards", "Value": "16"}],
        "AttributeDefinitions": types,
        "GlobalSecondaryIndexes": [index("global", "gl", "s", "ALL")],
        "LocalSecondaryIndexes": [index("local", "p", "l", "KEYS_ONLY")],
    });
    things.create(TABLE, "", &more).await;
    let keys = ["1", "2", "3"];
    for key in keys {
        let item = json!({"p": {"N": key}, "s": {"B": "AA=="}, "g": {"N": key}, "l": {"S": key}});
        things.call("PutItem", json!({"Item": item})).await;
    }
    things.cluster.until_applied().await;

    let by_key = ["LastEvaluatedKey", "ExclusiveStartKey"];
    let select = json!({"Statement": format!("SELECT * FROM {TABLE}")});
    for (operation, request, next) in [
        ("Scan", json!({}), by_key),
        ("Scan", json!({"IndexName": "local"}), by_key),
        ("Scan", json!({"IndexName": "global"}), by_key),
        ("ExecuteStatement", select, ["NextToken"; 2]),
    ] {
        eventually(&request.to_string(), async || {
            let (found, empty) = pages(&things, operation, request.clone(), next).await;
            found == keys && empty > 1
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn such_a_key_stays_in_its_segment_of_a_scan_by_grpc() {
    let things = hurried().await;
    things.router.create("plain", 16).await.unwrap();
    things.router.put("plain", "only", "1").await.unwrap();
    let (mut keys, mut made_up) = (Vec::new(), BTreeSet::new());
    for segment in 0..3 {
        let mut after = Bytes::new();
        loop {
            let request = ScanRequest {
                table: "plain".to_owned(),
                after,
                consistent: true,
                segment,
                total_segments: 3,
                ..ScanRequest::default()
            };
            let page = things.router.key_value().scan(request).await;
            let page = page.unwrap().into_inner();
            keys.extend(page.items.into_iter().map(|it| it.key));
            if page.next.is_empty() {
                break;
            }
            assert!(made_up.insert(page.next.clone()));
            after = page.next;
        }
    }
    assert_eq!(keys, ["only"]);
    assert!(made_up.len() > 5, "{made_up:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn top_shows_the_written_key_of_an_index_with_its_shard_and_leader() {
    let indexes = json!({"GlobalSecondaryIndexes": [index("by-day", "d", "", "ALL")]});
    let things = Things::start("d", indexes).await;
    let mut number = 0;
    eventually("top shows the index", async || {
        number += 1;
        things.put(&format!("p={number} s=1 d=monday")).await;
        let top = things.router.operator().top(TopRequest::default()).await;
        let top = top.unwrap().into_inner();
        let is_written = |it: &&TopRow| it.index == "by-day" && it.writes_per_second > 0.0;
        let keys = top.partition_keys.iter().filter(is_written);
        let shards: Vec<_> = top.shards.iter().filter(is_written).collect();
        let leads = |address: &str| top.nodes.iter().any(|it| it.address == address);
        keys.map(|it| &it.name).eq(["monday"])
            && matches!(shards[..], [only] if leads(&only.leader))
            && top.nodes.iter().all(|it| it.writes_per_second > 0.0)
    })
    .await;
}
