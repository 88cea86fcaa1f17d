//! The log and the metrics explain an expensive read afterwards.

use std::time::Duration;

use serde_json::{Value, json};

use crate::support::{Directory, Http, dev, eventually, metrics_of};

const WITHIN: Duration = Duration::from_secs(30);

/// The table `orders`, with a local, a global and a vector index.
fn definition() -> Value {
    let key = |name: &str, role: &str| json!({"AttributeName": name, "KeyType": role});
    let text = |name: &str| json!({"AttributeName": name, "AttributeType": "S"});
    let all = json!({"ProjectionType": "ALL"});
    json!({
        "TableName": "orders",
        "BillingMode": "PAY_PER_REQUEST",
        "AttributeDefinitions": [text("shop"), text("id"), text("city")],
        "KeySchema": [key("shop", "HASH"), key("id", "RANGE")],
        "LocalSecondaryIndexes": [
            {"IndexName": "in-shop", "KeySchema": [key("shop", "HASH"), key("city", "RANGE")], "Projection": all},
        ],
        "GlobalSecondaryIndexes": [
            {"IndexName": "by-city", "KeySchema": [key("city", "HASH")], "Projection": all},
        ],
        "VectorIndexes": [{
            "IndexName": "near", "VectorAttribute": {"AttributeName": "place"}, "Dimensions": 2,
            "DistanceFunction": "EUCLIDEAN", "Projection": all,
        }],
    })
}

fn place(number: u32) -> Value {
    json!([{"N": number.to_string()}, {"N": "0"}])
}

/// Each read's operation, its index, its request, and how many of five items it returns.
fn reads() -> [(&'static str, &'static str, Value, u32); 3] {
    let scan = json!({
        "TableName": "orders", "IndexName": "by-city", "FilterExpression": "attribute_exists(absent)",
    });
    let select = json!({"Statement": r#"SELECT * FROM "orders"."in-shop" WHERE id = '1'"#});
    let search =
        json!({"TableName": "orders", "IndexName": "near", "SearchVector": place(0), "TopK": 2});
    [
        ("Scan", "by-city", scan, 0),
        ("ExecuteStatement", "in-shop", select, 1),
        ("SearchVectors", "near", search, 2),
    ]
}

#[tokio::test(flavor = "multi_thread")]
async fn a_slow_read_logs_its_index_and_counts_its_items() {
    let directory = Directory::of_this_test();
    let mut dev = dev(&directory)
        .with_variable("MINIDYNAMO_SLOW_REQUESTS", "0.01ms")
        .with_variable("MINIDYNAMO_LOG_LEVEL", "info");
    dev.start().await;
    let http = Http::of(&dev);
    let created = http.call("CreateTable", definition(), "").await;
    assert!(created["TableDescription"].is_object(), "{created}");
    for number in 0..5 {
        let item = json!({
            "shop": {"S": "a"}, "id": {"S": number.to_string()}, "city": {"S": "Oslo"},
            "place": {"L": place(number)},
        });
        eventually("the item is put", WITHIN, || async {
            let put = json!({"TableName": "orders", "Item": item});
            let response = http.call("PutItem", put, "").await;
            (response == json!({})).then_some(()).ok_or(response)
        })
        .await;
    }

    // Indexes lag, and only some slow requests in a second get a line.
    for (operation, index, request, returned) in reads() {
        let start = format!(r#"operation="{operation}" table="orders" index="{index}" "#);
        let counts = format!(" scanned_items=5 returned_items={returned} ");
        eventually(&start, WITHIN, || async {
            let response = http.call(operation, request.clone(), "").await;
            let log = dev.stderr();
            let is_logged = log
                .lines()
                .any(|it| it.contains(&start) && it.contains(&counts));
            is_logged.then_some(()).ok_or(response)
        })
        .await;
    }

    let metrics = metrics_of(&dev).await;
    let count = |name: &str| -> u64 {
        let is_sample = |it: &&str| it.starts_with(name) && it.contains(r#"table="orders""#);
        let sample = metrics.lines().find(is_sample).expect(name);
        sample.rsplit(' ').next().unwrap().parse().unwrap()
    };
    let returned = count("minidynamo_table_returned_items_total");
    let discarded = count("minidynamo_table_scanned_items_total") - returned;
    assert!(returned >= 3 && discarded >= 12, "{metrics}");
}
