//! An operator who deletes large items to free space. Their tables have streams with old images.
//!
//! This module checks one property, `deletes-go-on`: every delete succeeds. So the scenario must
//! have no fault but nearly full disks.

use std::time::Duration;

use serde_json::{Value, json};
use tokio::time::sleep;

use super::Worker;
use super::features::{definitions, index, key_schema};

/// The second table also has a global index.
const TABLES: [&str; 2] = ["purged", "purged-indexed"];
/// The shards of the tables and of the index table.
pub const SHARDS: u64 = 3;
const ITEM_BYTES: usize = 8 << 10;
const PAUSE: Duration = Duration::from_millis(200);

fn key(number: u64) -> Value {
    json!({"p": {"S": number.to_string()}, "s": {"S": "s"}})
}

impl Worker {
    async fn call_until_done(&self, operation: &str, request: &Value) {
        while self.call(operation, request).await.is_err() {
            sleep(PAUSE).await;
        }
    }

    /// Creates the tables. Their streams begin empty, as if the items were older than a day.
    pub async fn create_items_to_purge(&self, count: u64) {
        for table in TABLES {
            let mut create = json!({
                "TableName": table,
                "BillingMode": "PAY_PER_REQUEST",
                "Tags": [{"Key": "minidynamo:shards", "Value": "1"}],
                "AttributeDefinitions": definitions(&["p", "s"]),
                "KeySchema": key_schema(["p", "s"]),
            });
            if table == TABLES[1] {
                create["GlobalSecondaryIndexes"] =
                    json!([index("global", ["s", "p"], "KEYS_ONLY")]);
            }
            self.call_until_done("CreateTable", &create).await;
            for number in 0..count {
                let mut put = json!({"TableName": table, "Item": key(number)});
                put["Item"]["data"] = json!({"S": "x".repeat(ITEM_BYTES)});
                self.call_until_done("PutItem", &put).await;
            }
            let stream = json!({"StreamEnabled": true, "StreamViewType": "OLD_IMAGE"});
            let update = json!({"TableName": table, "StreamSpecification": stream});
            self.call_until_done("UpdateTable", &update).await;
        }
    }

    pub async fn purge(self, count: u64) {
        for number in 0..count {
            sleep(PAUSE).await;
            if self.record.stopped() {
                return;
            }
            for table in TABLES {
                let delete = json!({"TableName": table, "Key": key(number)});
                if let Err(error) = self.call("DeleteItem", &delete).await {
                    let what = format!("the delete of item {number} of {table}: {error}");
                    return self.complain("deletes-go-on", what);
                }
            }
        }
    }
}
