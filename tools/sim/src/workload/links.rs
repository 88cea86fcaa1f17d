//! Watches a stream whose shards close by age.
//!
//! | property | meaning |
//! |---|---|
//! | `links-are-stable` | a list is sorted, with parents first. A link's start never changes, and neither does its end |
//! | `links-have-their-time` | the id of a link that was born by age is not in the future, unless its parent's is |
//! | `links-close` | in the end each link closes, also without writes |
//! | `links-equal-shards` | in the end the links together have the records of the whole shards, each once |

use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::Worker;
use super::features::PATIENCE;

pub const SHARD_AGE: Duration = Duration::from_secs(4);
const PAUSE: Duration = Duration::from_secs(1);

/// The time and the shard in an id.
fn parts(id: &Value) -> Option<(u64, &str)> {
    let (millis, shard) = id.as_str()?.strip_prefix("shardId-")?.split_once('-')?;
    Some((millis.parse().ok()?, shard))
}

fn is_open(link: &Value) -> bool {
    link["SequenceNumberRange"]["EndingSequenceNumber"].is_null()
}

impl Worker {
    /// The shards on all pages of a `DescribeStream`.
    pub(super) async fn stream_shards(&self, mut request: Value) -> Option<Vec<Value>> {
        let mut shards = Vec::new();
        loop {
            let mut page =
                self.call("DescribeStream", &request).await.ok()?["StreamDescription"].take();
            shards.append(page["Shards"].as_array_mut()?);
            request["ExclusiveStartShardId"] = page["LastEvaluatedShardId"].take();
            if request["ExclusiveStartShardId"].is_null() {
                return Some(shards);
            }
        }
    }

    /// The ARN of a table's stream, and its links or whole shards.
    async fn listed(&self, table: &str, whole: bool) -> Option<(Value, Vec<Value>)> {
        let table = json!({"TableName": table});
        let arn = self.call("DescribeTable", &table).await.ok()?["Table"]["LatestStreamArn"].take();
        let request = json!({"StreamArn": arn, "WholeShards": whole, "Limit": 15});
        Some((arn, self.stream_shards(request).await?))
    }

    pub async fn watch_links(self, table: &str) {
        let mut borders = BTreeMap::new();
        while !self.record.stopped() {
            let (mut before, (_, links)) =
                (None, self.listed(table, false).await.unwrap_or_default());
            for link in &links {
                let (id, parent) = (parts(&link["ShardId"]), parts(&link["ParentShardId"]));
                let mut range = link["SequenceNumberRange"]
                    .as_object()
                    .into_iter()
                    .flatten();
                let is_stable = range.all(|(name, number)| {
                    let known = borders.insert(format!("{id:?} {name}"), number.clone());
                    known.is_none_or(|it| it == *number)
                });
                if !is_stable || id <= before.max(parent) {
                    self.complain("links-are-stable", format!("{link} is wrong in {links:?}"));
                }
                if let Some((id, parent)) = id.zip(parent)
                    && id.1 == parent.1
                    && id.0 > (parent.0 + 1).max((self.true_seconds() + 120) * 1000)
                {
                    self.complain("links-have-their-time", format!("{link} is too late"));
                }
                before = id;
            }
            sleep(PAUSE).await;
        }
    }

    pub async fn audit_links(&self, table: &str) {
        let (deadline, mut earlier) = (Instant::now() + PATIENCE, None);
        loop {
            let (property, what) = match self.judge_links(table, &mut earlier).await {
                Some(Ok(())) => return,
                Some(Err(fault)) => fault,
                None => (
                    "serves-again",
                    format!("the stream of {table} can't be read"),
                ),
            };
            if Instant::now() >= deadline {
                return self.complain(property, what);
            }
            sleep(PAUSE).await;
        }
    }

    /// `earlier` is the first list of the audit.
    async fn judge_links(
        &self,
        table: &str,
        earlier: &mut Option<Vec<Value>>,
    ) -> Option<Result<(), (&'static str, String)>> {
        let (arn, links) = self.listed(table, false).await?;
        let earlier = earlier.get_or_insert_with(|| links.clone());
        if let Some(link) = links.iter().find(|it| is_open(it) && earlier.contains(it)) {
            return Some(Err(("links-close", format!("{link} stays open"))));
        }
        let joined = self.sequence_numbers(&arn, &links).await?;
        let whole = self
            .sequence_numbers(&arn, &self.listed(table, true).await?.1)
            .await?;
        Some(if joined == whole {
            Ok(())
        } else {
            Err((
                "links-equal-shards",
                format!("they have {joined:?}, not {whole:?}"),
            ))
        })
    }

    /// The sorted numbers of all records in these shards.
    async fn sequence_numbers(&self, arn: &Value, shards: &[Value]) -> Option<Vec<String>> {
        let mut numbers = Vec::new();
        for shard in shards {
            let from = json!({"StreamArn": arn, "ShardId": shard["ShardId"], "ShardIteratorType": "TRIM_HORIZON"});
            let mut request = self.call("GetShardIterator", &from).await.ok()?;
            while !request["ShardIterator"].is_null() {
                let page = self.call("GetRecords", &request).await.ok()?;
                let records = page["Records"].as_array()?;
                numbers.extend(
                    records
                        .iter()
                        .map(|it| it["dynamodb"]["SequenceNumber"].to_string()),
                );
                request["ShardIterator"] =
                    json!(records.first().and(page.get("NextShardIterator")));
            }
        }
        numbers.sort();
        Some(numbers)
    }
}
