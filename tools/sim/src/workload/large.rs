//! One large item, and conditions that search it often. A few of them use up the budget of a log
//! entry, and the shard refuses the others. All replicas must refuse the same ones, however they
//! group the entries.
//!
//! The conditions never hold, so the item stays as it is.

use client::Client;
use serde_json::{Value, json};

use super::Worker;

/// The name of the table.
const TABLE: &str = "large";
/// The item has a list with 2 to the power of this many short elements.
const DOUBLINGS: usize = 14;
/// How often a condition searches the list. This is about half of the work that an entry may cause.
const SEARCHES: usize = 140;
/// How many conditions are evaluated at the same time.
const CROWD: usize = 8;

/// An update of the item. `more` has its expressions and their values.
async fn update(client: &Client, more: Value) -> bool {
    let mut request = json!({"TableName": TABLE, "Key": {"key": {"B": "eA=="}}});
    if let (Some(request), Value::Object(more)) = (request.as_object_mut(), more) {
        request.extend(more);
    }
    let request = request.to_string();
    client.dynamodb("UpdateItem", &request).await.is_ok()
}

impl Worker {
    /// Creates the item. The log entries that let it grow are small.
    pub async fn create_large_item(&self) {
        let first = json!({
            "UpdateExpression": "SET parts = :parts",
            "ExpressionAttributeValues": {":parts": {"L": [{"S": "x"}]}},
        });
        let doubled = json!({"UpdateExpression": "SET parts = list_append(parts, parts)"});
        let pause = || tokio::time::sleep(std::time::Duration::from_millis(200));
        while self.client.create_table(TABLE, 1, 3).await.is_err() {
            pause().await;
        }
        while !update(&self.client, first.clone()).await {
            pause().await;
        }
        for _ in 0..DOUBLINGS {
            // If a response is lost, the item is larger or smaller, which does not matter.
            update(&self.client, doubled.clone()).await;
        }
    }

    /// Evaluates several expensive conditions at the same time.
    pub(super) async fn search_large_item(&self) {
        let condition = vec!["contains(parts, :absent)"; SEARCHES].join(" OR ");
        let update = || {
            let more = json!({
                "UpdateExpression": "SET seen = :absent",
                "ConditionExpression": condition,
                "ExpressionAttributeValues": {":absent": {"S": "y"}},
            });
            update(&self.client, more)
        };
        let held = futures::future::join_all((0..CROWD).map(|_| update())).await;
        if held.contains(&true) {
            let what = "a list contains an element that was never in it".to_owned();
            self.complain("conditions-hold", what);
        }
    }
}
