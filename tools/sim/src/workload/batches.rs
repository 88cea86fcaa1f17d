//! `BatchWriteItem`, with keys that no other write has.
//!
//! This module checks one property, `batches-tell-the-truth`: the table has each write that a response
//! has confirmed, and none that it has called unprocessed.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde_json::{Value, json};
use tokio::time::sleep;

use super::Worker;
use super::features::definitions;

const TABLE: &str = "batched";
pub const SHARDS: u64 = 3;
const WRITES: u64 = 5;
const PAUSE: Duration = Duration::from_millis(200);
/// Shorter than most faults, so that some shards of a batch answer and others don't.
const TIMEOUT: Duration = Duration::from_millis(500);

/// The keys in a list, at this JSON pointer.
fn keys_in(list: &Value, pointer: &str) -> BTreeSet<u64> {
    let key = |it: &Value| it.pointer(pointer)?.as_str()?.parse().ok();
    list.as_array()
        .into_iter()
        .flatten()
        .filter_map(key)
        .collect()
}

impl Worker {
    pub async fn create_batched(&self) {
        let create = json!({
            "TableName": TABLE,
            "BillingMode": "PAY_PER_REQUEST",
            "Tags": [{"Key": "minidynamo:shards", "Value": SHARDS.to_string()}],
            "AttributeDefinitions": definitions(&["p"]),
            "KeySchema": [{"AttributeName": "p", "KeyType": "HASH"}],
        });
        while self.batched_keys().await.is_none() {
            let _ = self.call("CreateTable", &create).await;
            sleep(PAUSE).await;
        }
    }

    /// Writes until the run stops it. Returns whether each key with a known outcome was written.
    pub async fn write_batches(self) -> BTreeMap<u64, bool> {
        let (mut told, client) = (BTreeMap::new(), self.client.with_timeout(TIMEOUT));
        for batch in (0..u64::MAX).take_while(|_| !self.record.stopped()) {
            let keys = batch * WRITES..(batch + 1) * WRITES;
            let put = |key: u64| json!({"PutRequest": {"Item": {"p": {"S": key.to_string()}}}});
            let request =
                json!({"RequestItems": {TABLE: keys.clone().map(put).collect::<Value>()}});
            let sent = client.dynamodb_once("BatchWriteItem", request.to_string().into());
            if let Ok(response) = sent.await {
                let response: Value = serde_json::from_slice(&response).unwrap_or_default();
                let left = keys_in(&response["UnprocessedItems"][TABLE], "/PutRequest/Item/p/S");
                told.extend(keys.map(|it| (it, !left.contains(&it))));
            }
            sleep(PAUSE).await;
        }
        told
    }

    pub async fn audit_batches(&self, told: &BTreeMap<u64, bool>) {
        let found = loop {
            match self.batched_keys().await {
                Some(found) => break found,
                None => sleep(PAUSE).await,
            }
        };
        if let Some((key, written)) = told.iter().find(|it| found.contains(it.0) != *it.1) {
            let what = if *written {
                "was confirmed, but is missing"
            } else {
                "was unprocessed, but is there"
            };
            self.complain("batches-tell-the-truth", format!("the item {key} {what}"));
        }
    }

    async fn batched_keys(&self) -> Option<BTreeSet<u64>> {
        let mut scan = json!({"TableName": TABLE, "ConsistentRead": true});
        let mut keys = BTreeSet::new();
        loop {
            let page = self.call("Scan", &scan).await.ok()?;
            keys.extend(keys_in(&page["Items"], "/p/S"));
            match page.get("LastEvaluatedKey") {
                Some(last) => scan["ExclusiveStartKey"] = last.clone(),
                None => return Some(keys),
            }
        }
    }
}
