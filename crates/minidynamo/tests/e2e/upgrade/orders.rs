//! The table `orders`, which has a local index, a global index, a stream and expiry.

use std::time::{Duration, UNIX_EPOCH};

use client::Client;
use serde_json::{Value, json};

use crate::support::{eventually, stream_records};

const WITHIN: Duration = Duration::from_secs(60);

/// The table, as the routers of a client serve it.
pub(super) struct Orders(pub(super) Client);

impl Orders {
    pub(super) fn at(router: &str) -> Self {
        Self(Client::connect([router]).unwrap())
    }

    async fn try_call(&self, operation: &str, request: &Value) -> Result<Value, client::Error> {
        let response = self.0.dynamodb(operation, &request.to_string()).await?;
        Ok(serde_json::from_slice(&response).unwrap_or_default())
    }

    /// Repeats an operation until it succeeds, because a process may just have started.
    pub(super) async fn call(&self, operation: &str, request: Value) -> Value {
        eventually(operation, WITHIN, || self.try_call(operation, &request)).await
    }

    pub(super) async fn describe(&self) -> Value {
        let request = json!({ "TableName": "orders" });
        self.call("DescribeTable", request).await["Table"].take()
    }

    pub(super) async fn create(&self) {
        let keys = |partition: &str, sort: &str| {
            json!([
                { "AttributeName": partition, "KeyType": "HASH" },
                { "AttributeName": sort, "KeyType": "RANGE" },
            ])
        };
        let index = |name: &str, schema: Value| {
            let projection = json!({ "ProjectionType": "ALL" });
            json!([{ "IndexName": name, "KeySchema": schema, "Projection": projection }])
        };
        let types = [
            ("customer", "S"),
            ("number", "N"),
            ("day", "S"),
            ("state", "S"),
            ("price", "N"),
        ];
        let types =
            types.map(|(name, kind)| json!({ "AttributeName": name, "AttributeType": kind }));
        let request = json!({
            "TableName": "orders",
            "BillingMode": "PAY_PER_REQUEST",
            "AttributeDefinitions": types,
            "KeySchema": keys("customer", "number"),
            "LocalSecondaryIndexes": index("by-day", keys("customer", "day")),
            "GlobalSecondaryIndexes": index("by-state", keys("state", "price")),
            "StreamSpecification": { "StreamEnabled": true, "StreamViewType": "NEW_AND_OLD_IMAGES" },
            "Tags": [{ "Key": "minidynamo:shards", "Value": "3" }],
        });
        self.call("CreateTable", request).await;
        eventually("the table and its index are active", WITHIN, || async {
            let table = self.describe().await;
            let index = &table["GlobalSecondaryIndexes"][0];
            let active = table["TableStatus"] == "ACTIVE" && index["IndexStatus"] == "ACTIVE";
            active.then_some(()).ok_or(table)
        })
        .await;
        let expiry = json!({ "Enabled": true, "AttributeName": "expires" });
        let request = json!({ "TableName": "orders", "TimeToLiveSpecification": expiry });
        self.call("UpdateTimeToLive", request).await;
    }

    /// Writes an order that belongs into both indexes, and expires in the year 2100.
    pub(super) async fn add(&self, number: usize) {
        eventually("PutItem", WITHIN, || self.try_add(number)).await;
    }

    pub(super) async fn try_add(&self, number: usize) -> Result<Value, client::Error> {
        let item = json!({
            "customer": { "S": format!("customer {number}") },
            "number": { "N": number.to_string() },
            "day": { "S": "monday" },
            "state": { "S": "open" },
            "price": { "N": "1000" },
            "expires": { "N": "4102444800" },
        });
        let request = json!({ "TableName": "orders", "Item": item });
        self.try_call("PutItem", &request).await
    }

    /// The number of items on all pages of a scan.
    pub(super) async fn count(&self, mut scan: Value) -> usize {
        let mut count = 0;
        loop {
            let mut page = self.call("Scan", scan.clone()).await;
            count += page["Items"].as_array().unwrap().len();
            match page["LastEvaluatedKey"].take() {
                Value::Null => return count,
                key => scan["ExclusiveStartKey"] = key,
            }
        }
    }

    /// Waits until the table and its indexes have these numbers of items.
    pub(super) async fn assert_counts(&self, items: usize, by_day: usize, by_state: usize) {
        let sources = [
            (json!({ "TableName": "orders" }), items),
            (
                json!({ "TableName": "orders", "IndexName": "by-day" }),
                by_day,
            ),
            (
                json!({ "TableName": "orders", "IndexName": "by-state" }),
                by_state,
            ),
        ];
        for (request, count) in sources {
            eventually(&format!("{request} has {count} items"), WITHIN, || async {
                let found = self.count(request.clone()).await;
                (found == count).then_some(()).ok_or(found)
            })
            .await;
        }
    }

    /// Writes an order that has expired an hour ago, and waits until it is gone.
    pub(super) async fn assert_expires(&self) {
        let key = json!({ "customer": { "S": "late" }, "number": { "N": "0" } });
        let expired = UNIX_EPOCH.elapsed().unwrap().as_secs() - 3600;
        let mut item = key.clone();
        item["expires"] = json!({ "N": expired.to_string() });
        self.call("PutItem", json!({ "TableName": "orders", "Item": item }))
            .await;
        let request = json!({ "TableName": "orders", "Key": key, "ConsistentRead": true });
        eventually("the order expires", WITHIN, || async {
            let found = self.call("GetItem", request.clone()).await;
            found["Item"].is_null().then_some(()).ok_or(found)
        })
        .await;
    }

    /// Waits until the stream has the records of this many calls of [`Orders::add`]. Returns the
    /// ids of its other records.
    pub(super) async fn other_records(&self, added: usize) -> Vec<Value> {
        let is_added = |it: &Value| it["dynamodb"]["NewImage"]["day"]["S"] == "monday";
        eventually("the stream has the new orders", WITHIN, || async {
            let records = stream_records(&self.0, "orders").await?;
            let (new, old): (Vec<Value>, Vec<Value>) = records.into_iter().partition(is_added);
            if new.len() != added {
                return Err(format!("{} of {added}", new.len()));
            }
            Ok(old
                .iter()
                .map(|it| it["eventID"].clone())
                .collect::<Vec<_>>())
        })
        .await
    }
}
