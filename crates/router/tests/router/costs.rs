//! The metrics that explain what requests have cost: items by table, and units by access key.

use router::{Demands, RouterService};
use serde_json::json;

use crate::rights::{send, start, start_with};
use crate::security::client;

/// The items that reads of the table `existing` have scanned, and returned.
fn items(router: &RouterService) -> [u64; 2] {
    let tables = router.metrics()().tables;
    let table = tables.iter().find(|it| it.table == "existing").unwrap();
    [table.scanned_items, table.returned_items]
}

/// Each label of an access key, with its read and write units.
pub fn units_by_key(router: &RouterService) -> Vec<String> {
    let keys = router.metrics()().access_keys;
    keys.iter()
        .map(|it| format!("{} {} {}", it.access_key, it.read_units, it.write_units))
        .collect()
}

#[tokio::test]
async fn reads_count_the_items_that_they_scan_and_return() {
    let (_cluster, router) = start().await;
    let key = |name: &str| json!({"key": {"B": name}});
    for (name, colour) in [("YQ==", "red"), ("Yg==", "blue"), ("Yw==", "blue")] {
        let item = json!({"key": {"B": name}, "colour": {"S": colour}});
        let put = json!({"TableName": "existing", "Item": item});
        send(&router, "writer", "PutItem", &put).await;
    }
    let red = json!({":red": {"S": "red"}});
    for (operation, request, expected) in [
        (
            "Scan",
            json!({"TableName": "existing", "FilterExpression": "colour = :red", "ExpressionAttributeValues": red}),
            [3, 1],
        ),
        (
            "Scan",
            json!({"TableName": "existing", "Select": "COUNT"}),
            [3, 3],
        ),
        (
            "Query",
            json!({
                "TableName": "existing", "KeyConditionExpression": "#key = :key",
                "FilterExpression": "attribute_exists(absent)",
                "ExpressionAttributeNames": {"#key": "key"},
                "ExpressionAttributeValues": {":key": {"B": "YQ=="}},
            }),
            [1, 0],
        ),
        (
            "ExecuteStatement",
            json!({"Statement": "SELECT * FROM existing WHERE colour = 'blue'"}),
            [3, 2],
        ),
        (
            "BatchGetItem",
            json!({"RequestItems": {"existing": {"Keys": [key("YQ=="), key("Yg=="), key("eg==")]}}}),
            [2, 2],
        ),
        // The router reads the item only for its size.
        (
            "TransactWriteItems",
            json!({
                "TransactItems": [{"Delete": {"TableName": "existing", "Key": key("YQ==")}}],
                "ReturnConsumedCapacity": "TOTAL",
            }),
            [0, 0],
        ),
    ] {
        let before = items(&router);
        let response = send(&router, "writer", operation, &request).await;
        assert_eq!(response.get("__type"), None, "{response}");
        let after = items(&router);
        let counted = [after[0] - before[0], after[1] - before[1]];
        assert_eq!(counted, expected, "{request}");
    }
}

#[tokio::test]
async fn units_count_for_the_valid_key_of_either_protocol() {
    let (_cluster, router) = start_with(|it| it.access.demands = Demands::KeysAndTls).await;
    let writer = client(&router, "writer");
    writer.put("existing", "a", vec![0; 2500]).await.unwrap();
    let scan = json!({"TableName": "existing", "ConsistentRead": true});
    for key in ["reader", "nobody"] {
        send(&router, key, "Scan", &scan).await;
    }
    let expected = ["(other) 0 0", "reader 1 0", "writer 0 3"];
    assert_eq!(units_by_key(&router), expected);
}
