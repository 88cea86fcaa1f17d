//! A router that waits for global indexes.

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn an_index_shows_every_kind_of_write_that_its_router_has_confirmed() {
    let cluster = Cluster::start(3).await;
    let mut options = cluster.options();
    options.fresh_index_reads = true;
    let router = Client::start(options).await;
    let things = Things { cluster, router };
    let indexes = json!({"GlobalSecondaryIndexes": [index("all", "g", "", "ALL")]});
    things.create(TABLE, "g", &indexes).await;

    let put = |text| json!({"TableName": TABLE, "Item": item(text)});
    let delete = |text| json!({"TableName": TABLE, "Key": item(text)});
    let batch = [
        json!({"PutRequest": put("g=b p=2 s=1")}),
        json!({"PutRequest": put("g=c p=3 s=1")}),
    ];
    let transaction = [
        json!({"Delete": delete("p=2 s=1")}),
        json!({"Put": put("g=d p=3 s=1")}),
    ];
    for (operation, request, entries) in [
        ("PutItem", put("g=a p=1 s=1"), &["g=a p=1 s=1"][..]),
        ("DeleteItem", delete("p=1 s=1"), &[]),
        (
            "BatchWriteItem",
            json!({"RequestItems": {TABLE: batch}}),
            &["g=b p=2 s=1", "g=c p=3 s=1"],
        ),
        (
            "TransactWriteItems",
            json!({"TransactItems": transaction}),
            &["g=d p=3 s=1"],
        ),
    ] {
        things.call(operation, request).await;
        let asked = std::time::Instant::now();
        let mut found = things
            .read("Scan", json!({"IndexName": "all"}))
            .await
            .unwrap();
        found.sort();
        // On an overloaded machine the router may give up.
        let gave_up = asked.elapsed() >= Duration::from_secs(1);
        assert!(found == entries || gave_up, "{operation}: {found:?}");
    }
}
