//! A bank over two tables. Each account has a balance, and counts the transfers that touched it.

use std::fmt::Display;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::UNIX_EPOCH;

use client::Client;
use futures::future::join_all;
use locks::Mutex;
use serde_json::{Value, json};
use tokio::task::JoinSet;

use super::WITHIN;
use crate::support::{Cluster, eventually, now_and_then};

pub(super) const TABLES: [&str; 2] = ["checking", "savings"];
/// In each table. With so many, the accounts that a dead router has locked stop few transfers.
const ACCOUNTS: usize = 25;
const BALANCE: usize = 1000;
const TELLERS: usize = 3;

pub(super) fn now_millis() -> u64 {
    UNIX_EPOCH.elapsed().unwrap().as_millis() as u64
}

pub(super) struct Bank(Client);

impl Bank {
    pub(super) fn new(cluster: &Cluster) -> Self {
        let options = client::Options {
            data_timeout: WITHIN,
            ..client::Options::default()
        };
        Self(Client::with_options(cluster.router_addresses(), &options).unwrap())
    }

    async fn call(&self, operation: &str, request: &Value) -> Result<Value, String> {
        let answer = self.0.dynamodb(operation, &request.to_string()).await;
        let answer = answer.map_err(|error| format!("{operation} {request}: {error}"))?;
        Ok(serde_json::from_slice(&answer).unwrap())
    }

    pub(super) async fn ok(&self, operation: &str, request: &Value) -> Value {
        self.call(operation, request).await.unwrap()
    }

    /// Repeats a request until its answer is the wanted one.
    pub(super) async fn until(
        &self,
        operation: &str,
        request: &Value,
        is_wanted: impl Fn(&Value) -> bool,
    ) -> Value {
        eventually(operation, WITHIN, || async {
            let answer = self.call(operation, request).await?;
            if is_wanted(&answer) {
                Ok(answer)
            } else {
                Err(answer.to_string())
            }
        })
        .await
    }

    /// Repeats a request until the table exists, and waits until it serves.
    async fn create(&self, table: &str, operation: &str, request: &Value) {
        let describe = json!({ "TableName": table });
        eventually(operation, WITHIN, || async {
            match self.call("DescribeTable", &describe).await {
                Ok(exists) => Ok(exists),
                Err(_) => self.call(operation, request).await,
            }
        })
        .await;
        let is_active = |answer: &Value| answer["Table"]["TableStatus"] == "ACTIVE";
        self.until("DescribeTable", &describe, is_active).await;
    }

    /// Creates the tables and their accounts.
    pub(super) async fn open(&self) {
        for table in TABLES {
            let request = json!({
                "TableName": table,
                "AttributeDefinitions": [{ "AttributeName": "id", "AttributeType": "N" }],
                "KeySchema": [{ "AttributeName": "id", "KeyType": "HASH" }],
                "BillingMode": "PAY_PER_REQUEST",
            });
            self.create(table, "CreateTable", &request).await;
            let put = |id: usize| {
                let item =
                    json!({ "id": number(id), "balance": number(BALANCE), "moves": number(0) });
                json!({ "PutRequest": { "Item": item } })
            };
            let puts: Vec<_> = (0..ACCOUNTS).map(put).collect();
            let request = json!({ "RequestItems": { table: puts } });
            let is_done = |answer: &Value| answer["UnprocessedItems"][table].is_null();
            self.until("BatchWriteItem", &request, is_done).await;
        }
    }

    /// Restores both tables, checks that they sum up, and deletes them. Returns the number of
    /// transfers in them.
    pub(super) async fn audit(&self, restore: &str, requests: [Value; 2]) -> usize {
        let what = format!("{requests:?}");
        let tables = requests.map(|request| self.restored_accounts(restore, request));
        let accounts = join_all(tables).await.concat();
        let sum = |name: &str| -> i64 {
            let of = |account: &Value| account[name]["N"].as_str().unwrap().parse::<i64>().unwrap();
            accounts.iter().map(of).sum()
        };
        assert_eq!(accounts.len(), 2 * ACCOUNTS, "{what}");
        assert_eq!(sum("balance") as usize, 2 * ACCOUNTS * BALANCE, "{what}");
        assert_eq!(sum("moves") % 2, 0, "{what}");
        sum("moves") as usize / 2
    }

    async fn restored_accounts(&self, restore: &str, mut request: Value) -> Vec<Value> {
        let table = format!("restored-{}", rand::random::<u64>());
        request["TargetTableName"] = json!(table);
        self.create(&table, restore, &request).await;
        let scan = json!({ "TableName": table, "ConsistentRead": true });
        let page = self.until("Scan", &scan, |_| true).await;
        self.ok("DeleteTable", &json!({ "TableName": table })).await;
        page["Items"].as_array().unwrap().clone()
    }
}

fn number(value: impl Display) -> Value {
    json!({ "N": format!("{value}") })
}

/// Half of the transfers cross tables. With two shards in each, a quarter stays within one shard.
fn random_transfer() -> Value {
    let from = rand::random_range(0..2 * ACCOUNTS);
    let to = (from + rand::random_range(1..2 * ACCOUNTS)) % (2 * ACCOUNTS);
    let add = |account: usize, amount: i64| {
        json!({ "Update": {
            "TableName": TABLES[account / ACCOUNTS],
            "Key": { "id": number(account % ACCOUNTS) },
            "UpdateExpression": "ADD balance :amount, moves :one",
            "ExpressionAttributeValues": { ":amount": number(amount), ":one": number(1) },
        }})
    };
    let amount = rand::random_range(1..1000);
    json!({ "TransactItems": [add(from, -amount), add(to, amount)] })
}

/// Tellers that transfer through all routers until they are stopped.
pub(super) struct Transfers {
    /// When each transfer was confirmed.
    confirmed: Arc<Mutex<Vec<u64>>>,
    is_stopped: Arc<AtomicBool>,
    tellers: JoinSet<()>,
}

impl Transfers {
    pub(super) fn start(cluster: &Cluster) -> Self {
        let mut all = Self {
            confirmed: Arc::default(),
            is_stopped: Arc::default(),
            tellers: JoinSet::new(),
        };
        for router in cluster.router_addresses() {
            for _ in 0..TELLERS {
                let bank = Bank(Client::connect([router.clone()]).unwrap());
                let (confirmed, is_stopped) = (all.confirmed.clone(), all.is_stopped.clone());
                all.tellers.spawn(async move {
                    let mut ticks = now_and_then();
                    while !is_stopped.load(Ordering::Relaxed) {
                        ticks.tick().await;
                        let transfer = random_transfer();
                        if bank.call("TransactWriteItems", &transfer).await.is_ok() {
                            confirmed.lock().push(now_millis());
                        }
                    }
                });
            }
        }
        all
    }

    pub(super) fn count(&self) -> usize {
        self.confirmed.lock().len()
    }

    pub(super) async fn wait_for_more(&self) {
        let goal = self.count() + 50;
        eventually("transfers go on", WITHIN, || async {
            let count = self.count();
            (count >= goal).then_some(()).ok_or(count)
        })
        .await;
    }

    /// Returns the times at which the transfers were confirmed, in order.
    pub(super) async fn stop(self) -> Vec<u64> {
        self.is_stopped.store(true, Ordering::Relaxed);
        self.tellers.join_all().await;
        let mut confirmed = self.confirmed.lock().clone();
        confirmed.sort_unstable();
        confirmed
    }
}
