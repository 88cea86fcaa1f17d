//! A table of counters, with a trigger for each of the [functions](crate::functions).
//!
//! Clients add to the counters, and sometimes change a trigger's settings. In the end each function
//! must have the last count of each key (`trigger-catches-up`).

use std::time::Duration;

use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::Worker;
use super::features::definitions;
use crate::functions::{
    DESTINATION, DROPPING, FILTERED, LATE, MAX_BATCH, PARTIAL, PREFIX, SimulatedFunctions,
    TRIGGERED, counter_of,
};

pub const TABLE: &str = "counters";
/// Covers a lost session, the wait of the next owner, and the pause after many failed calls.
const PATIENCE: Duration = Duration::from_secs(90);
/// The stream has this many shards after three splits.
const LATE_SHARDS: usize = 7;
const RETRY_PAUSE: Duration = Duration::from_millis(200);

fn mapping(function: &str, stream: &Value) -> Value {
    let pattern = json!({"dynamodb": {"Keys": {"p": {"S": [{"prefix": PREFIX}]}}}});
    let destination = format!("arn:aws:lambda:us-east-1:000000000000:function:{DESTINATION}");
    let mut mapping = match function {
        PARTIAL => json!({
            "FunctionResponseTypes": ["ReportBatchItemFailures"],
            "ParallelizationFactor": 3,
        }),
        FILTERED => json!({
            "FilterCriteria": {"Filters": [{"Pattern": pattern.to_string()}]},
            "MaximumBatchingWindowInSeconds": 1,
        }),
        DROPPING => json!({
            "MaximumRetryAttempts": 0,
            "BisectBatchOnFunctionError": true,
            "DestinationConfig": {"OnFailure": {"Destination": destination}},
        }),
        _ => json!({}),
    };
    let start = if function == PARTIAL {
        "LATEST"
    } else {
        "TRIM_HORIZON"
    };
    mapping["StartingPosition"] = start.into();
    mapping["BatchSize"] = MAX_BATCH.into();
    mapping["FunctionName"] = function.into();
    mapping["EventSourceArn"] = stream.clone();
    mapping
}

impl Worker {
    pub async fn create_counters(&self) {
        let create = json!({
            "TableName": TABLE,
            "BillingMode": "PAY_PER_REQUEST",
            "Tags": [{"Key": "minidynamo:shards", "Value": "1"}],
            "AttributeDefinitions": definitions(&["p"]),
            "KeySchema": [{"AttributeName": "p", "KeyType": "HASH"}],
            "StreamSpecification": {"StreamEnabled": true, "StreamViewType": "NEW_IMAGE"},
        });
        let mut table = Value::Null;
        while table["TableStatus"] != "ACTIVE" {
            let _ = self.call("CreateTable", &create).await;
            sleep(RETRY_PAUSE).await;
            let described = self
                .call("DescribeTable", &json!({"TableName": TABLE}))
                .await;
            table = described.unwrap_or_default()["Table"].take();
        }
        for function in TRIGGERED.into_iter().filter(|&it| it != LATE) {
            let mapping = mapping(function, &table["LatestStreamArn"]);
            // No fault has begun yet.
            if let Err(error) = self.call("CreateEventSourceMapping", &mapping).await {
                self.complain("setup", format!("{mapping}: {error}"));
            }
        }
    }

    /// Creates the trigger of [`LATE`], if the stream has so many shards. `None` if it may be missing.
    async fn create_late_trigger(&self, least_shards: usize) -> Option<()> {
        let list = json!({"FunctionName": LATE});
        let list = self.call("ListEventSourceMappings", &list).await.ok()?;
        if list["EventSourceMappings"][0].is_object() {
            return Some(());
        }
        let table = json!({"TableName": TABLE});
        let table = self.call("DescribeTable", &table).await.ok()?;
        let arn = &table["Table"]["LatestStreamArn"];
        let stream = self
            .call("DescribeStream", &json!({"StreamArn": arn}))
            .await
            .ok()?;
        stream["StreamDescription"]["Shards"]
            .as_array()
            .filter(|it| it.len() >= least_shards)?;
        let mapping = mapping(LATE, arn);
        self.call("CreateEventSourceMapping", &mapping)
            .await
            .ok()
            .map(drop)
    }

    /// Adds to counters until the run stops it.
    pub async fn count_up(mut self) {
        let mut late = None;
        while !self.record.stopped() {
            sleep(Duration::from_millis(self.rng.around(200))).await;
            if self.rng.chance(0.01) {
                self.change_trigger().await;
            }
            if late.is_none() && self.rng.chance(0.05) {
                late = self.create_late_trigger(LATE_SHARDS).await;
            }
            let prefix = if self.rng.chance(0.5) { PREFIX } else { "z" };
            let update = json!({
                "TableName": TABLE,
                "Key": {"p": {"S": format!("{prefix}{}", self.rng.between(0, 5))}},
                "UpdateExpression": "ADD n :one",
                "ExpressionAttributeValues": {":one": {"N": "1"}},
            });
            let _ = self.call("UpdateItem", &update).await;
        }
    }

    async fn change_trigger(&mut self) -> Option<Value> {
        let list = self
            .call("ListEventSourceMappings", &json!({}))
            .await
            .ok()?;
        let mapping = self.rng.pick(list["EventSourceMappings"].as_array()?)?;
        let update = json!({"UUID": mapping["UUID"], "BatchSize": self.rng.between(2, MAX_BATCH)});
        self.call("UpdateEventSourceMapping", &update).await.ok()
    }

    /// Waits until the triggers have caught up.
    pub async fn audit_triggers(&self, functions: &SimulatedFunctions) {
        functions.heal();
        let deadline = Instant::now() + PATIENCE;
        while let Some(what) = self.undelivered(functions).await {
            if Instant::now() >= deadline {
                let list = self.call("ListEventSourceMappings", &json!({})).await;
                let what = format!("{what}: {}", list.unwrap_or_default());
                return self.complain("trigger-catches-up", what);
            }
            self.create_late_trigger(1).await;
            sleep(Duration::from_secs(1)).await;
        }
    }

    async fn undelivered(&self, functions: &SimulatedFunctions) -> Option<String> {
        let mut scan = json!({"TableName": TABLE, "ConsistentRead": true});
        let mut counters = Vec::new();
        loop {
            let mut page = match self.call("Scan", &scan).await {
                Ok(page) => page,
                Err(error) => return Some(format!("{TABLE} can't be read: {error}")),
            };
            counters.extend(
                page["Items"]
                    .as_array()
                    .into_iter()
                    .flatten()
                    .filter_map(counter_of),
            );
            scan["ExclusiveStartKey"] = page["LastEvaluatedKey"].take();
            if scan["ExclusiveStartKey"].is_null() {
                break;
            }
        }
        if counters.is_empty() {
            return Some("no write has succeeded".to_owned());
        }
        counters
            .iter()
            .find_map(|(key, count)| functions.behind(key, *count))
    }
}
