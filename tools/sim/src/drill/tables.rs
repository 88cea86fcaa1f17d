//! Creates the tables of drills, and turns their features on.
//!
//! An item has the key `p`, the index's key `g`, the value `v`, and perhaps the expiry `t`.

use client::Error;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::{Checked, SECOND, Script};

/// The table that gets the writes.
pub(super) const TABLE: &str = "busy";

impl Script {
    pub(super) async fn call_in(
        &self,
        region: usize,
        operation: &str,
        request: &Value,
    ) -> Result<Value, Error> {
        let request = request.to_string();
        let response = self.clients[region].dynamodb(operation, &request).await?;
        Ok(serde_json::from_slice(&response).unwrap_or_default())
    }

    /// Repeats a call until it succeeds.
    pub(super) async fn call(&self, operation: &str, request: &Value) -> Checked<Value> {
        let deadline = Instant::now() + 20 * SECOND;
        loop {
            match self.call_in(0, operation, request).await {
                Ok(response) => return Ok(response),
                Err(_) if Instant::now() < deadline => sleep(SECOND / 2).await,
                Err(error) => return Err(("work-ends", format!("{operation}: {error}"))),
            }
        }
    }

    /// Whether the table and its indexes are active.
    pub(super) async fn is_active(&self, table: &str) -> Checked<bool> {
        let request = json!({"TableName": table});
        let described = self.call("DescribeTable", &request).await?;
        let is_creating = described.to_string().contains("CREATING");
        Ok(described["Table"]["TableStatus"] == "ACTIVE" && !is_creating)
    }

    pub(super) async fn until_active(&self, table: &str) -> Checked {
        for _ in 0..60 {
            if self.is_active(table).await? {
                return Ok(());
            }
            sleep(SECOND / 2).await;
        }
        let seen = format!("the table {table} or its index is not active after 30 s");
        Err(("work-ends", seen))
    }

    pub(super) async fn create(&self, table: &str, shards: u32) -> Checked {
        let request = json!({
            "TableName": table,
            "BillingMode": "PAY_PER_REQUEST",
            "Tags": [{"Key": "minidynamo:shards", "Value": shards.to_string()}],
            "AttributeDefinitions": [{"AttributeName": "p", "AttributeType": "S"}],
            "KeySchema": [{"AttributeName": "p", "KeyType": "HASH"}],
        });
        self.call("CreateTable", &request).await?;
        self.until_active(table).await
    }

    /// Does not wait for the backfill.
    pub(super) async fn add_index(&self, table: &str) -> Checked {
        let request = json!({
            "TableName": table,
            "AttributeDefinitions": [{"AttributeName": "g", "AttributeType": "S"}],
            "GlobalSecondaryIndexUpdates": [{"Create": {
                "IndexName": "global",
                "KeySchema": [{"AttributeName": "g", "KeyType": "HASH"}],
                "Projection": {"ProjectionType": "ALL"},
            }}],
        });
        self.call("UpdateTable", &request).await.map(drop)
    }

    pub(super) async fn create_with_index(&self, table: &str, shards: u32) -> Checked {
        self.create(table, shards).await?;
        self.add_index(table).await?;
        self.until_active(table).await
    }

    pub(super) async fn enable_expiry(&self) -> Checked {
        let expiry = json!({"AttributeName": "t", "Enabled": true});
        let request = json!({"TableName": TABLE, "TimeToLiveSpecification": expiry});
        self.call("UpdateTimeToLive", &request).await.map(drop)
    }

    pub(super) async fn enable_archive(&self) -> Checked {
        let recovery = json!({"PointInTimeRecoveryEnabled": true});
        let request = json!({"TableName": TABLE, "PointInTimeRecoverySpecification": recovery});
        self.call("UpdateContinuousBackups", &request)
            .await
            .map(drop)
    }
}
