//! The tables that are backed up, and the clients that change them.

use std::time::Duration;

use client::Error;
use serde_json::{Value, json};
use tokio::time::sleep;

use super::User;
use crate::workload::features::{definitions, index};

/// The tables with accounts and notes.
pub const BANK: [&str; 2] = ["checking", "savings"];
/// A table that is idle for longer than its recovery period.
pub(super) const QUIET: &str = "quiet";
/// The number of accounts in each table, and of notes.
const KEYS: u64 = 8;

fn text(text: impl Into<String>) -> Value {
    json!({"S": text.into()})
}

impl User {
    /// Returns whether the table serves.
    pub(super) async fn create(&self, table: &str, shards: u32) -> bool {
        let create = json!({
            "TableName": table,
            "BillingMode": "PAY_PER_REQUEST",
            "Tags": [{"Key": "minidynamo:shards", "Value": shards.to_string()}],
            "AttributeDefinitions": definitions(&["p"]),
            "KeySchema": [{"AttributeName": "p", "KeyType": "HASH"}],
        });
        let _ = self.call("CreateTable", &create).await;
        let described = self.describe(table).await;
        described.is_ok_and(|it| it["TableStatus"] == "ACTIVE")
    }

    pub(super) async fn describe(&self, table: &str) -> Result<Value, Error> {
        let request = json!({"TableName": table});
        Ok(self.call("DescribeTable", &request).await?["Table"].take())
    }

    pub(super) async fn open_bank(&self) {
        let pause = || sleep(Duration::from_millis(200));
        for (table, shards) in [(BANK[0], 3), (BANK[1], 2), (QUIET, 1)] {
            while !self.create(table, shards).await {
                pause().await;
            }
            // Only a copy has this item.
            let put = json!({"TableName": table, "Item": {"p": text("old"), "g": text("old")}});
            while self.call("PutItem", &put).await.is_err() {
                pause().await;
            }
        }
        let expiry = json!({"AttributeName": "t", "Enabled": true});
        let request = json!({"TableName": BANK[1], "TimeToLiveSpecification": expiry});
        let _ = self.call("UpdateTimeToLive", &request).await;
        // The second table of the bank begins its archive under load.
        for table in [BANK[0], QUIET] {
            while !self.set_recovery(table, true).await {
                pause().await;
            }
        }
    }

    /// A value that no other write has.
    fn stamp(&mut self) -> Value {
        self.worker.values += 1;
        text(format!("{}-{}", self.worker.number, self.worker.values))
    }

    fn any_table(&mut self) -> &'static str {
        BANK[self.worker.rng.between(0, 1) as usize]
    }

    fn any_key(&mut self, kind: &str) -> Value {
        text(format!("{kind}-{}", self.worker.rng.between(1, KEYS)))
    }

    fn booking(&mut self, amount: i64) -> Value {
        json!({"Update": {
            "TableName": self.any_table(),
            "Key": {"p": self.any_key("account")},
            "UpdateExpression": "ADD balance :amount SET g = :stamp",
            "ExpressionAttributeValues": {":amount": {"N": amount.to_string()}, ":stamp": self.stamp()},
        }})
    }

    /// The parameters of a put.
    pub(super) fn note(&mut self, table: &str) -> Value {
        let mut item = json!({"p": self.any_key("note"), "g": self.stamp()});
        if self.worker.rng.chance(0.5) {
            let seconds = self.worker.record.time.wall_millis() / 1000;
            item["t"] = json!({"N": seconds.to_string()});
        }
        json!({"TableName": table, "Item": item})
    }

    pub(super) async fn tell(mut self) {
        while self.rest(1).await {
            let table = self.any_table();
            let delete = json!({"TableName": table, "Key": {"p": self.any_key("note")}});
            let (operation, request) = match self.worker.rng.between(0, 9) {
                0 => ("DeleteItem", delete),
                1 | 2 => ("PutItem", self.note(table)),
                choice => {
                    let amount = self.worker.rng.between(1, 100).cast_signed();
                    let mut actions = vec![self.booking(-amount), self.booking(amount)];
                    match choice {
                        3 => actions.push(json!({"Delete": delete})),
                        4 => actions.push(json!({"Put": self.note(table)})),
                        _ => {}
                    }
                    ("TransactWriteItems", json!({"TransactItems": actions}))
                }
            };
            let _ = self.worker.call(operation, &request).await;
        }
    }

    pub(super) async fn own(mut self) {
        let update = |table: &str, change: Value| {
            json!({
                "TableName": table,
                "AttributeDefinitions": definitions(&["g", "p"]),
                "GlobalSecondaryIndexUpdates": [change],
            })
        };
        let create = json!({"Create": index("passing", ["g", "p"], "KEYS_ONLY")});
        let delete = json!({"Delete": {"IndexName": "passing"}});
        let mut is_on = false;
        while self.rest(20).await {
            if !is_on && self.worker.rng.chance(0.6) {
                is_on = self.set_recovery(BANK[1], true).await;
                continue;
            }
            let table = self.any_table();
            match self.worker.rng.between(0, 9) {
                0 | 1 => {
                    self.set_recovery(BANK[1], false).await;
                    is_on = false;
                }
                2 => {
                    let note = self.note(QUIET);
                    let _ = self.call("PutItem", &note).await;
                }
                3..=6 => {
                    let _ = self
                        .call("UpdateTable", &update(table, delete.clone()))
                        .await;
                }
                // The backfill runs while the backup does.
                _ => {
                    let request = update(table, create.clone());
                    let _ = futures::join!(
                        self.back_up(table, &[]),
                        self.call("UpdateTable", &request)
                    );
                }
            }
        }
    }
}
