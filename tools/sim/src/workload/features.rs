//! A table with indexes, a stream and expiry. Clients use it through DynamoDB's protocol.
//!
//! | client | does |
//! |---|---|
//! | writers | put, update and delete items, also in transactions. Some items expire within seconds, others in half an hour |
//! | the owner | creates and deletes the index `passing` again and again, and reads it |
//! | a searcher | searches the vector index (see [`vectors`]) |
//! | a consumer | reads the stream, parents before their children, and builds its own copy of the table from it. It may ask for [`proofs`] |
//!
//! | property | meaning |
//! |---|---|
//! | `stream-is-exact` | each record begins with the item that the last one left, and changes it. In the end the copy equals the table |
//! | `never-expires-early` | the cluster deletes only items whose time has come |
//! | `expired-items-go` | in the end no expired item is left |
//! | `writes-go-on` | while only an index is unavailable, each single write succeeds in time |
//! | `index-shows-own-writes` | a read of a global index that did not give up waiting has the write that its router confirmed before |
//! | `index-has-old-items` | whenever the index `passing` answers, it has the items that are older than it |
//! | `index-equals-table` | in the end each index has exactly the entries of the table's items |

mod proofs;
mod vectors;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use client::Error;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::{Worker, Workload};
use crate::system::EPOCH_SECONDS;

const TABLE: &str = "things";
/// The shards of the table and of up to four index tables.
pub const SHARDS: u64 = 5 * 2;
/// How long the indexes, the stream and the expiry may take once nothing fails any more.
pub(super) const PATIENCE: Duration = Duration::from_secs(50);

/// A router waits for an index for at least this long, in microseconds. Of the caller's second, the
/// client and the router each keep a tenth, and a fifth of the rest is left for an eventual read.
const INDEX_WAIT: u64 = 600_000;

/// The number of items that are older than the index `passing`, and never change.
const OLD_ITEMS: u64 = 4;

/// Items by their keys.
type Items = BTreeMap<String, Value>;

fn key_of(item: &Value) -> String {
    format!("{}/{}", item["p"]["S"], item["s"]["S"])
}

fn expiry_of(item: &Value) -> Option<u64> {
    item["t"]["N"].as_str()?.parse().ok()
}

pub(super) fn definitions(names: &[&str]) -> Value {
    let definition = |name| json!({"AttributeName": name, "AttributeType": "S"});
    names.iter().map(definition).collect()
}

pub(super) fn key_schema(names: [&str; 2]) -> Value {
    let element = |(name, role)| json!({"AttributeName": name, "KeyType": role});
    names
        .into_iter()
        .zip(["HASH", "RANGE"])
        .map(element)
        .collect()
}

pub(super) fn index(name: &str, keys: [&str; 2], projection: &str) -> Value {
    json!({"IndexName": name, "KeySchema": key_schema(keys), "Projection": {"ProjectionType": projection}})
}

/// The consumer's copy of the table.
#[derive(Default)]
pub struct Replay {
    items: Items,
    /// For each shard of the stream: its last sequence number.
    read: BTreeMap<String, Value>,
    /// The shards that were read to their ends.
    ended: BTreeSet<String>,
    /// See [`Workload::early_expiry_seconds`].
    early_seconds: u64,
}

impl Worker {
    pub(super) async fn call(&self, operation: &str, request: &Value) -> Result<Value, Error> {
        let response = self
            .client
            .dynamodb(operation, &request.to_string())
            .await?;
        Ok(serde_json::from_slice(&response).unwrap_or_default())
    }

    async fn describe_things(&self) -> Value {
        let described = self
            .call("DescribeTable", &json!({"TableName": TABLE}))
            .await;
        described.unwrap_or_default()["Table"].take()
    }

    pub(super) fn true_seconds(&self) -> u64 {
        EPOCH_SECONDS + self.record.time.micros() / 1_000_000
    }

    pub async fn create_things(&self) {
        let create = json!({
            "TableName": TABLE,
            "BillingMode": "PAY_PER_REQUEST",
            "Tags": [{"Key": "minidynamo:shards", "Value": "2"}],
            "AttributeDefinitions": definitions(&["p", "s", "g", "l"]),
            "KeySchema": key_schema(["p", "s"]),
            "LocalSecondaryIndexes": [index("local", ["p", "l"], "ALL")],
            "GlobalSecondaryIndexes": [index("global", ["g", "s"], "ALL")],
            "VectorIndexes": [vectors::index()],
            "StreamSpecification": {"StreamEnabled": true, "StreamViewType": "NEW_AND_OLD_IMAGES"},
        });
        let expiry = json!({"AttributeName": "t", "Enabled": true});
        let request = json!({"TableName": TABLE, "TimeToLiveSpecification": expiry});
        while self.call("UpdateTimeToLive", &request).await.is_err() {
            let _ = self.call("CreateTable", &create).await;
            sleep(Duration::from_millis(200)).await;
        }
        for number in 0..OLD_ITEMS {
            let (name, old) = (json!({"S": format!("old-{number}")}), json!({"S": "old"}));
            let put =
                json!({"TableName": TABLE, "Item": {"p": name, "s": old, "g": old, "l": old}});
            while self.call("PutItem", &put).await.is_err() {
                sleep(Duration::from_millis(200)).await;
            }
        }
    }

    /// A random write: the name of the action, and its parameters.
    fn change_of_thing(&mut self) -> (&'static str, Value) {
        let mut text = |most| json!({"S": self.rng.between(0, most).to_string()});
        let (key, g, l) = (json!({"p": text(5), "s": text(3)}), text(3), text(2));
        let seconds = *self.rng.pick(&[0, 3, 8, 1800, 1800]).unwrap_or(&0);
        let t = json!({"N": (self.true_seconds() + seconds).to_string()});
        let v = vectors::list(vectors::any_vector(&mut self.rng));
        let update = |expression: &str, value: Value| {
            let values = json!({":v": value});
            (
                "Update",
                json!({"UpdateExpression": expression, "ExpressionAttributeValues": values}),
            )
        };
        let (action, mut parameters) = match self.rng.between(0, 9) {
            0 => ("Delete", json!({})),
            // Often the item that is there already.
            1 | 2 => return ("Put", json!({"TableName": TABLE, "Item": key})),
            3 => update("SET l = :v REMOVE g", l),
            4 => update("SET l = :v", l),
            5 => update("SET g = :v", g),
            6 | 7 => {
                let (action, mut parameters) = update("SET g = :v, v = :w", g);
                parameters["ExpressionAttributeValues"][":w"] = v;
                (action, parameters)
            }
            _ => update("SET t = :v", t),
        };
        parameters["TableName"] = TABLE.into();
        parameters["Key"] = key;
        (action, parameters)
    }

    pub async fn write_things(mut self, workload: &Workload) {
        while !self.record.stopped() {
            sleep(Duration::from_millis(
                self.rng.around(workload.thing_millis),
            ))
            .await;
            if self.rng.chance(workload.index_lookups) {
                self.put_and_look_up().await;
                continue;
            }
            let (action, parameters) = self.change_of_thing();
            if self.rng.chance(0.2) {
                let (other, its) = self.change_of_thing();
                let actions = json!({"TransactItems": [{action: parameters}, {other: its}]});
                let _ = self.call("TransactWriteItems", &actions).await;
                continue;
            }
            let asked = self.record.time.micros();
            let written = self.call(&format!("{action}Item"), &parameters).await;
            let micros = self.record.time.micros() - asked;
            let misses = |longest| micros > longest || written.is_err();
            if workload.longest_write.is_some_and(misses) {
                let what = format!("{action}Item took {} ms: {written:?}", micros / 1000);
                return self.complain("writes-go-on", what);
            }
        }
    }

    /// Puts a new item and queries the global index for it, through the same router.
    async fn put_and_look_up(&self) -> Option<()> {
        let router = self.each_router.first()?;
        let name = json!({"S": format!("new-{}-{}", self.number, self.record.time.micros())});
        let put = json!({"TableName": TABLE, "Item": {"p": name, "s": name, "g": name}});
        router.dynamodb("PutItem", &put.to_string()).await.ok()?;
        let query = json!({
            "TableName": TABLE,
            "IndexName": "global",
            "KeyConditionExpression": "g = :g",
            "ExpressionAttributeValues": {":g": name},
        });
        let asked = self.record.time.micros();
        let page = router.dynamodb("Query", &query.to_string()).await.ok()?;
        let page: Value = serde_json::from_slice(&page).ok()?;
        if page["Count"] != 1 && self.record.time.micros() - asked < INDEX_WAIT {
            self.complain("index-shows-own-writes", format!("{name} is not in {page}"));
        }
        Some(())
    }

    /// Queries the index `passing` for the items that only its backfill can have brought.
    async fn look_up_old_things(&self) -> Option<()> {
        let query = json!({
            "TableName": TABLE,
            "IndexName": "passing",
            "KeyConditionExpression": "l = :l",
            "ExpressionAttributeValues": {":l": {"S": "old"}},
        });
        let page = self.call("Query", &query).await.ok()?;
        if page["Count"] != OLD_ITEMS {
            self.complain("index-has-old-items", format!("the index has only {page}"));
        }
        Some(())
    }

    /// Leaves the index `passing` in place.
    pub async fn own_things(mut self) {
        let update = |change: Value| {
            json!({
                "TableName": TABLE,
                "AttributeDefinitions": definitions(&["g", "l"]),
                "GlobalSecondaryIndexUpdates": [change],
            })
        };
        let create = update(json!({"Create": index("passing", ["l", "g"], "KEYS_ONLY")}));
        let delete = update(json!({"Delete": {"IndexName": "passing"}}));
        while !self.record.stopped() {
            let until = Instant::now() + Duration::from_millis(self.rng.around(8_000));
            while Instant::now() < until {
                self.look_up_old_things().await;
                sleep(Duration::from_millis(self.rng.around(400))).await;
            }
            let _ = self.call("UpdateTable", &delete).await;
            sleep(Duration::from_millis(self.rng.around(500))).await;
            let _ = self.call("UpdateTable", &create).await;
        }
    }

    pub async fn consume_things(mut self, workload: &Workload) -> Replay {
        let mut replay = Replay {
            early_seconds: workload.early_expiry_seconds,
            ..Replay::default()
        };
        if workload.proofs {
            self.consume_with_proofs(&mut replay).await;
            return replay;
        }
        while !self.record.stopped() {
            sleep(Duration::from_millis(self.rng.around(1_500))).await;
            self.read_stream(&mut replay).await;
        }
        replay
    }

    /// Reads a page of each shard whose parent has ended. Each failure ends the round.
    async fn read_stream(&self, replay: &mut Replay) -> Option<()> {
        let arn = self.describe_things().await["LatestStreamArn"].take();
        for shard in self.stream_shards(json!({"StreamArn": arn})).await? {
            let id = shard["ShardId"].as_str()?;
            let parent = shard["ParentShardId"].as_str();
            if replay.ended.contains(id) || parent.is_some_and(|it| !replay.ended.contains(it)) {
                continue;
            }
            let last = replay.read.get(id);
            let from = last.map_or("TRIM_HORIZON", |_| "AFTER_SEQUENCE_NUMBER");
            let from = json!({"StreamArn": arn, "ShardId": id, "ShardIteratorType": from, "SequenceNumber": last});
            let iterator = self.call("GetShardIterator", &from).await.ok()?;
            let page = self.call("GetRecords", &iterator).await.ok()?;
            for record in page["Records"].as_array()? {
                self.replay(record, replay);
                replay
                    .read
                    .insert(id.to_owned(), record["dynamodb"]["SequenceNumber"].clone());
            }
            if page["NextShardIterator"].is_null() {
                replay.ended.insert(id.to_owned());
            }
        }
        Some(())
    }

    fn replay(&self, record: &Value, replay: &mut Replay) {
        let change = &record["dynamodb"];
        let (key, old, new) = (
            key_of(&change["Keys"]),
            change.get("OldImage"),
            change.get("NewImage"),
        );
        let known = replay.items.remove(&key);
        replay.items.extend(new.map(|new| (key, new.clone())));
        if known.as_ref() != old || old == new {
            self.complain(
                "stream-is-exact",
                format!("after {known:?} the stream has {record}"),
            );
        }
        let has_expired = old
            .and_then(expiry_of)
            .is_some_and(|t| t <= self.true_seconds() + replay.early_seconds);
        if record.get("userIdentity").is_some() && !has_expired {
            let what = format!("at {} the stream has {record}", self.true_seconds());
            self.complain("never-expires-early", what);
        }
    }

    /// All items of the table, or all entries of an index.
    async fn scan_things(&self, index: Option<&str>) -> Option<Vec<Value>> {
        let mut scan = json!({"TableName": TABLE, "IndexName": index, "Limit": 7});
        scan["ConsistentRead"] = index.is_none().into();
        let mut items = Vec::new();
        loop {
            let mut page = self.call("Scan", &scan).await.ok()?;
            items.append(page["Items"].as_array_mut()?);
            scan["ExclusiveStartKey"] = page["LastEvaluatedKey"].take();
            if scan["ExclusiveStartKey"].is_null() {
                return Some(items);
            }
        }
    }

    /// Waits until the stream, the indexes and the expiry have caught up.
    pub async fn audit_things(&self, mut replay: Replay) {
        let deadline = Instant::now() + PATIENCE;
        while let Some((property, what)) = self.unlike_things(&mut replay).await {
            if Instant::now() >= deadline {
                return self.complain(property, what);
            }
            sleep(Duration::from_millis(500)).await;
        }
        self.audit_searches().await;
    }

    async fn unlike_things(&self, replay: &mut Replay) -> Option<(&'static str, String)> {
        self.read_stream(replay).await;
        let Some(items) = self.scan_things(None).await else {
            return Some(("serves-again", format!("{TABLE} can't be read")));
        };
        let table: Items = items
            .iter()
            .map(|item| (key_of(item), item.clone()))
            .collect();
        if table != replay.items {
            let what = format!(
                "the table has {table:?}, the stream gives {:?}",
                replay.items
            );
            return Some(("stream-is-exact", what));
        }
        let is_due = |item: &&Value| expiry_of(item).is_some_and(|t| t < self.true_seconds() + 60);
        if let Some(item) = items.iter().find(is_due) {
            return Some(("expired-items-go", format!("{item} is still there")));
        }
        let global = self.describe_things().await["GlobalSecondaryIndexes"].to_string();
        for (name, keys) in [
            ("local", &["l"][..]),
            ("global", &["g"]),
            ("passing", &["g", "l"]),
        ] {
            if name == "passing" && !global.contains(name) {
                continue;
            }
            let entry = |item: &Value| match name {
                "passing" => {
                    json!({"g": item["g"], "l": item["l"], "p": item["p"], "s": item["s"]})
                }
                _ => item.clone(),
            };
            let has_keys = |item: &&Value| keys.iter().all(|key| item.get(key).is_some());
            let expected = items
                .iter()
                .filter(has_keys)
                .map(|item| entry(item).to_string());
            let expected: BTreeSet<_> = expected.collect();
            let found = self.scan_things(Some(name)).await;
            let is_equal = found.as_ref().is_some_and(|found| {
                found.len() == expected.len()
                    && found.iter().all(|it| expected.contains(&it.to_string()))
            });
            if !is_equal {
                return Some((
                    "index-equals-table",
                    format!("{name} has {found:?}, not {expected:?}"),
                ));
            }
        }
        None
    }
}
