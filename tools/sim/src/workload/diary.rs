//! A table with a stream, whose reader reads every shard from its beginning again and again.
//!
//! | property | meaning |
//! |---|---|
//! | `stream-hides-nothing` | a page has every record between its first and its last one that the reader has ever seen in that shard |
//!
//! That holds even if the stream is cut, or a shard is recovered and loses writes.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde_json::{Value, json};
use tokio::time::sleep;

use super::Worker;
use super::features::definitions;

pub const TABLE: &str = "diary";
/// The shards with which the table begins.
pub const SHARDS: u64 = 2;
/// The number of keys, and of the writes before the first split.
const KEYS: u64 = 60;
const WRITE_PAUSE: Duration = Duration::from_millis(150);
const READ_PAUSE: Duration = Duration::from_secs(2);

/// The sequence numbers that were seen in each shard of the stream. All have the same length.
type Seen = BTreeMap<String, BTreeSet<String>>;

impl Worker {
    pub async fn create_diary(&self) {
        let create = json!({
            "TableName": TABLE,
            "BillingMode": "PAY_PER_REQUEST",
            "Tags": [{"Key": "minidynamo:shards", "Value": SHARDS.to_string()}],
            "AttributeDefinitions": definitions(&["p"]),
            "KeySchema": [{"AttributeName": "p", "KeyType": "HASH"}],
            "StreamSpecification": {"StreamEnabled": true, "StreamViewType": "NEW_IMAGE"},
        });
        for number in 0..KEYS {
            while !self.write_entry(number).await {
                let _ = self.call("CreateTable", &create).await;
                sleep(WRITE_PAUSE).await;
            }
        }
    }

    async fn write_entry(&self, number: u64) -> bool {
        let (key, text) = ((number % KEYS).to_string(), format!("{number:0100}"));
        let put = json!({"TableName": TABLE, "Item": {"p": {"S": key}, "text": {"S": text}}});
        self.call("PutItem", &put).await.is_ok()
    }

    /// Writes and reads until the run stops it.
    pub async fn keep_diary(self) {
        let write = async {
            for number in (KEYS..).take_while(|_| !self.record.stopped()) {
                self.write_entry(number).await;
                sleep(WRITE_PAUSE).await;
            }
        };
        let read = async {
            let mut seen = Seen::new();
            while !self.record.stopped() {
                self.read_diary(&mut seen).await;
                sleep(READ_PAUSE).await;
            }
            self.read_diary(&mut seen).await;
        };
        futures::join!(write, read);
    }

    async fn read_diary(&self, seen: &mut Seen) -> Option<()> {
        let table = json!({"TableName": TABLE});
        let table = self.call("DescribeTable", &table).await.ok()?;
        let stream = json!({"StreamArn": table["Table"]["LatestStreamArn"]});
        let described = self.call("DescribeStream", &stream).await.ok()?;
        for shard in described["StreamDescription"]["Shards"].as_array()? {
            let id = shard["ShardId"].as_str()?;
            let page = self
                .first_page(stream.clone(), id)
                .await
                .unwrap_or_default();
            let known = seen.entry(id.to_owned()).or_default();
            if let Some((first, last)) = page.first().zip(page.last())
                && let Some(hidden) = known
                    .iter()
                    .find(|&it| first < it && it < last && !page.contains(it))
            {
                let what = format!("{id} had the record {hidden}, and now has {page:?}");
                self.complain("stream-hides-nothing", what);
            }
            known.extend(page);
        }
        Some(())
    }

    /// The sequence numbers of a shard's oldest records.
    async fn first_page(&self, mut request: Value, shard: &str) -> Option<BTreeSet<String>> {
        request["ShardId"] = shard.into();
        request["ShardIteratorType"] = "TRIM_HORIZON".into();
        let iterator = self.call("GetShardIterator", &request).await.ok()?;
        let page = self.call("GetRecords", &iterator).await.ok()?;
        let number = |it: &Value| Some(it["dynamodb"]["SequenceNumber"].as_str()?.to_owned());
        page["Records"].as_array()?.iter().map(number).collect()
    }
}
