//! The clients of the tables. Each sends at a fixed rate, and none may see a failure.

use std::fmt::Display;
use std::time::Duration;

use client::Error;
use futures::future::try_join_all;
use futures::{FutureExt as _, StreamExt as _, TryStreamExt as _, stream};
use model::KeyHash;
use serde_json::{Value, json};
use tokio::time::{MissedTickBehavior, interval};

use super::Scale;
use crate::drill::{Checked, SECOND, Script};
use crate::rng::Rng;

/// So few that most shards are empty.
const SCANNED_ITEMS: u64 = 4;
/// The keys of one `BatchGetItem`.
const BATCH_KEYS: u64 = 40;
const SKEWED_KEYS: f64 = 10_000.0;
/// The requests of one client that may run at a time.
const AT_ONCE: usize = 16;

fn key(name: impl Display) -> Value {
    json!({"p": {"S": name.to_string()}})
}

/// Sends the next request after each pause, for ever.
async fn repeat<F: Future<Output = Checked>>(
    pause: Duration,
    at_once: usize,
    request: impl FnMut(u64) -> F,
) -> Checked {
    let mut schedule = interval(pause);
    schedule.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let ticks = stream::poll_fn(move |context| schedule.poll_tick(context).map(Some));
    let numbers = stream::iter(0..).zip(ticks).map(|(number, _)| number);
    let requests = numbers.map(request).buffer_unordered(at_once);
    requests.try_collect().await
}

impl Script {
    pub(super) async fn write_scanned_items(&self) -> Checked {
        for table in ["uniform", "scanned", "sparse"] {
            for name in self.scanned_keys() {
                let request = json!({"TableName": table, "Item": key(name)});
                self.call("PutItem", &request).await?;
            }
        }
        Ok(())
    }

    /// In ascending order.
    fn scanned_keys(&self) -> impl Iterator<Item = String> {
        (0..SCANNED_ITEMS).map(|number| format!("item-{}-{number}", self.seed))
    }

    /// Cuts right before each item, so that its shard's lower child is empty.
    pub(super) async fn split_beside_scans(&self, table: &str) -> Checked {
        let (client, failed) = (&self.clients[0], |it: Error| {
            ("requests-succeed", it.to_string())
        });
        let splits = async {
            for name in self.scanned_keys() {
                let hash = KeyHash::of(name.as_bytes()).0;
                let shards = client.describe_table(table).await.map_err(failed)?.shards;
                if let Some(shard) = shards.iter().find(|it| it.last_hash >= hash) {
                    let split = client.split_shard(table, shard.index, Some(hash));
                    split.await.map_err(failed)?;
                }
            }
            Ok(())
        };
        tokio::select! {
            biased;
            ended = repeat(SECOND / 100, AT_ONCE, |_| self.scan(table)) => ended,
            result = splits => result,
        }
    }

    /// Runs all clients until `work` ends, or one of them finds a violation.
    pub(super) async fn with_clients(
        &self,
        scale: Scale,
        work: impl Future<Output = Checked>,
    ) -> Checked {
        let mut rng = Rng::new(self.seed, "skewed keys");
        // Each of eight shards for a node would still be busy.
        let batches = (3 * scale.nodes / 2) as u32;
        let clients = [
            repeat(SECOND / batches, AT_ONCE, |it| self.read_any("uniform", it)).boxed(),
            repeat(2 * SECOND, AT_ONCE, |it| self.read_any("pinned", it)).boxed(),
            repeat(SECOND / scale.skewed_puts, AT_ONCE, move |_| {
                self.write_skewed(rng.number())
            })
            .boxed(),
            repeat(SECOND / 10, 1, |it| self.write_and_query(it)).boxed(),
            repeat(SECOND / 4, 1, |_| self.scan("uniform")).boxed(),
            repeat(SECOND / 8, 1, |_| self.scan("scanned")).boxed(),
            self.write_lightly(true).boxed(),
        ];
        tokio::select! {
            biased;
            ended = try_join_all(clients) => ended.map(drop),
            result = work => result,
        }
    }

    /// Here writes may fail.
    pub(super) async fn with_light_writes(&self, work: impl Future<Output = ()>) {
        tokio::select! {
            biased;
            _ = self.write_lightly(false) => {}
            () = work => {}
        }
    }

    async fn succeed(&self, router: usize, operation: &str, request: Value) -> Checked<Value> {
        let response = self.call_in(router, operation, &request).await;
        let table = &request["TableName"];
        response.map_err(|error| ("requests-succeed", format!("{operation} {table}: {error}")))
    }

    /// Three writes a second stay below the limit only if each counts once.
    async fn write_lightly(&self, must_succeed: bool) -> Checked {
        let write = |number| async move {
            let request = json!({"TableName": "written", "Item": key(number)});
            let result = self.succeed(0, "PutItem", request).await;
            if must_succeed {
                result.map(drop)
            } else {
                Ok(())
            }
        };
        repeat(SECOND / 3, 1, write).await
    }

    async fn read_any(&self, table: &str, batch: u64) -> Checked {
        let keys: Value = (0..BATCH_KEYS)
            .map(|it| key(batch * BATCH_KEYS + it))
            .collect();
        let request = json!({"RequestItems": {table: {"Keys": keys, "ConsistentRead": true}}});
        let response = self.succeed(0, "BatchGetItem", request).await?;
        match &response["UnprocessedKeys"][table] {
            Value::Null => Ok(()),
            left => Err(("requests-succeed", format!("not read in {table}: {left}"))),
        }
    }

    /// The logarithm of a key's rank is uniform, as with Zipf's exponent 1.
    async fn write_skewed(&self, random: u64) -> Checked {
        let mut item = key(SKEWED_KEYS.powf(random as f64 / u64::MAX as f64) as u64);
        item["g"] = json!({"S": "all"});
        item["v"] = json!({"S": format!("{random:020}").repeat(60)});
        let request = json!({"TableName": "skewed", "Item": item});
        self.succeed(0, "PutItem", request).await.map(drop)
    }

    async fn write_and_query(&self, number: u64) -> Checked {
        let mut item = key("hot");
        item["v"] = json!({"N": number.to_string()});
        let request = json!({"TableName": "one-key", "Item": item});
        self.succeed(0, "PutItem", request).await?;
        let query = || async {
            let request = json!({
                "TableName": "one-key",
                "KeyConditionExpression": "p = :p",
                "ExpressionAttributeValues": {":p": {"S": "hot"}},
            });
            let found = &self.succeed(0, "Query", request).await?["Items"][0];
            if *found == item {
                return Ok(());
            }
            Err(("own-writes-are-read", format!("{found} after {item}")))
        };
        try_join_all((0..7).map(|_| query())).await.map(drop)
    }

    /// Only scans use the second router, so they are its first requests to meet a split.
    async fn scan(&self, table: &str) -> Checked {
        let mut request = json!({"TableName": table, "ConsistentRead": true});
        let mut found = Vec::new();
        loop {
            let page = self.succeed(1, "Scan", request.clone()).await?;
            let items = page["Items"].as_array().into_iter().flatten();
            found.extend(items.filter_map(|it| it["p"]["S"].as_str().map(str::to_owned)));
            if page["LastEvaluatedKey"].is_null() {
                break;
            }
            request["ExclusiveStartKey"] = page["LastEvaluatedKey"].clone();
        }
        found.sort();
        if found.iter().cloned().eq(self.scanned_keys()) {
            return Ok(());
        }
        Err(("scans-are-whole", format!("`{table}` has {found:?}")))
    }
}
