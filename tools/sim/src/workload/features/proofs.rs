//! A consumer that asks for proofs that it has caught up.
//!
//! Transactions raise several counters together, and single writes raise one more. The consumer reads
//! the counters consistently, which shows all confirmed writes. It then reads the stream until each
//! open shard says `CaughtUp`.
//!
//! | property | meaning |
//! |---|---|
//! | `caught-up-has-all` | after a proof, the consumer's copy has the values from before it. If one counter showed a transaction, all have it |
//! | `proofs-come` | in the end a proof succeeds |

use std::time::Duration;

use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::{PATIENCE, Replay, TABLE, Worker, key_of};

/// The number of counters that transactions raise.
const JOINT: u64 = 6;
/// The pause between two writes, and between two proofs.
const PAUSE: Duration = Duration::from_millis(100);
/// The consumer gives a proof up after so many requests for one shard.
const MAX_PAGES: u32 = 30;

/// Counters with the same sort key change together.
fn counter(number: u64) -> Value {
    let group = if number < JOINT { "joint" } else { "single" };
    json!({"p": {"S": format!("counter-{number}")}, "s": {"S": group}})
}

fn value_of(item: &Value) -> Option<u64> {
    item["n"]["N"].as_str()?.parse().ok()
}

fn raise(number: u64) -> Value {
    json!({
        "TableName": TABLE,
        "Key": counter(number),
        "UpdateExpression": "ADD n :n",
        "ExpressionAttributeValues": {":n": {"N": "1"}},
    })
}

impl Worker {
    pub(super) async fn consume_with_proofs(&self, replay: &mut Replay) {
        let updates = (0..JOINT).map(|number| json!({"Update": raise(number)}));
        let joint = json!({"TransactItems": updates.collect::<Value>()});
        let single = raise(JOINT);
        futures::join!(
            self.keep_calling("TransactWriteItems", &joint),
            self.keep_calling("UpdateItem", &single),
            self.keep_proving(replay),
        );
    }

    async fn keep_calling(&self, operation: &str, request: &Value) {
        while !self.record.stopped() {
            let _ = self.call(operation, request).await;
            sleep(PAUSE).await;
        }
    }

    async fn keep_proving(&self, replay: &mut Replay) {
        let mut open = Vec::new();
        while !self.record.stopped() {
            self.check_proof(&mut open, replay).await;
            sleep(PAUSE).await;
        }
        let deadline = Instant::now() + PATIENCE;
        while self.check_proof(&mut open, replay).await.is_none() {
            if Instant::now() >= deadline {
                return self.complain("proofs-come", format!("{open:?} give no proof"));
            }
            sleep(PAUSE).await;
        }
    }

    /// `open` has the requests' members for the shards that the consumer reads. `None`: no proof.
    async fn check_proof(&self, open: &mut Vec<Value>, replay: &mut Replay) -> Option<()> {
        if open.is_empty() {
            let arn = self.describe_things().await["LatestStreamArn"].take();
            *open = self.stream_children(&json!({"StreamArn": arn})).await?;
        }
        let keys: Vec<_> = (0..=JOINT).map(counter).collect();
        let get = json!({"RequestItems": {TABLE: {"Keys": keys, "ConsistentRead": true}}});
        let before = self.call("BatchGetItem", &get).await.ok()?;
        let before = before["Responses"][TABLE].as_array()?;
        let mut proved = 0;
        while let Some(shard) = open.get(proved) {
            if self.prove_shard(shard, replay).await? {
                proved += 1;
            } else {
                let children = self.stream_children(shard).await?;
                open.splice(proved..=proved, children);
            }
        }
        for key in &keys {
            let group = before.iter().filter(|it| it["s"] == key["s"]);
            let least = group.filter_map(value_of).max();
            let found = replay.items.get(&key_of(key)).and_then(value_of);
            if found < least {
                let what = format!("the stream gives {found:?} for {key}, not {least:?}");
                self.complain("caught-up-has-all", what);
            }
        }
        Some(())
    }

    /// The children of a shard. Without a `ShardId`, the shards that have no parent.
    async fn stream_children(&self, parent: &Value) -> Option<Vec<Value>> {
        let (arn, id) = (&parent["StreamArn"], parent.get("ShardId"));
        let filter = id.map(|id| json!({"Type": "CHILD_SHARDS", "ShardId": id}));
        let request = json!({"StreamArn": arn, "ShardFilter": filter});
        let stream = self.call("DescribeStream", &request).await.ok()?;
        let shards = stream["StreamDescription"]["Shards"].as_array()?.iter();
        let children = shards.filter(|it| it.get("ParentShardId") == id);
        Some(
            children
                .map(|it| json!({"StreamArn": arn, "ShardId": it["ShardId"]}))
                .collect(),
        )
    }

    /// Reads a shard until it gives a proof (true) or ends (false).
    async fn prove_shard(&self, shard: &Value, replay: &mut Replay) -> Option<bool> {
        let (id, mut from) = (shard["ShardId"].as_str()?, shard.clone());
        let last = replay.read.get(id);
        from["ShardIteratorType"] = last
            .map_or("TRIM_HORIZON", |_| "AFTER_SEQUENCE_NUMBER")
            .into();
        from["SequenceNumber"] = json!(last);
        let mut request = self.call("GetShardIterator", &from).await.ok()?;
        request["ConsistentRead"] = true.into();
        for number in 1..=MAX_PAGES {
            // The first pages are small, so that a proof that comes too early leaves records out.
            request["Limit"] = (number * number).into();
            let Ok(mut page) = self.call("GetRecords", &request).await else {
                continue;
            };
            for record in page["Records"].as_array()? {
                self.replay(record, replay);
            }
            replay
                .read
                .insert(id.to_owned(), page["LastSequenceNumber"].take());
            if page["CaughtUp"] == true || page["NextShardIterator"].is_null() {
                return page["CaughtUp"].as_bool();
            }
            if page["Records"][0].is_null() {
                sleep(PAUSE).await;
            }
            request["ShardIterator"] = page["NextShardIterator"].take();
            request["Mark"] = page["Mark"].take();
        }
        None
    }
}
