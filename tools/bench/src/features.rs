//! What indexes and streams cost, as ratios to a table without them on the same cluster.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures::future::{join_all, try_join_all};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep, sleep_until};

use crate::Failure;
use crate::dynamodb::Items;
use crate::options::Options;
use crate::points::Work;
use crate::systems::{Flags, Ours};

const CLIENTS: u32 = 64;
/// The number of items that the clients overwrite. Ten have the same key in the table and each
/// index.
const KEYS: u64 = 20_000;
const BACKFILL_ITEMS: u64 = 1_000_000;

struct Cluster {
    ours: Ours,
    clients: Vec<Items>,
    /// For all requests that are not part of the load.
    own: Items,
}

/// An item of 300 B, different each time.
fn item(number: u64) -> Value {
    let group = |index| json!({"S": format!("{index}{:07}", number / 10)});
    json!({
        "id": {"S": format!("user{:010}", number / 10)}, "at": {"N": (number % 10).to_string()},
        "a": group("a"), "b": group("b"), "c": group("c"),
        "notes": {"S": format!("{:0>245}", rand::random::<u64>())},
    })
}

fn index(key: &str) -> Value {
    json!({
        "IndexName": format!("by-{key}"),
        "KeySchema": [{"AttributeName": key, "KeyType": "HASH"}],
        "Projection": {"ProjectionType": "ALL"},
    })
}

fn text_attribute(name: &str) -> Value {
    json!({"AttributeName": name, "AttributeType": "S"})
}

/// A put that changes an item, but not its keys in the indexes.
fn put(table: &str) -> (&'static str, Value) {
    let item = item(rand::random_range(0..KEYS));
    ("PutItem", json!({"TableName": table, "Item": item}))
}

fn query(table: &str, key: &str, value: &Value) -> Value {
    json!({
        "TableName": table,
        "IndexName": (key != "id").then(|| format!("by-{key}")),
        "KeyConditionExpression": format!("{key} = :v"),
        "ExpressionAttributeValues": {":v": value},
    })
}

async fn call(client: &Items, operation: &str, request: &Value) -> Result<Value, Failure> {
    let response = client.call(operation, &request.to_string()).await;
    let response = response.map_err(Failure::to(operation))?;
    serde_json::from_slice(&response).map_err(Failure::to(operation))
}

/// The median and the range.
fn spread(mut values: Vec<f64>) -> String {
    values.sort_by(f64::total_cmp);
    let [least, median, most] = [0, values.len() / 2, values.len() - 1].map(|at| values[at]);
    format!("{median:.2} ({least:.2}–{most:.2})")
}

impl Cluster {
    async fn create(&self, table: &str, keys: &[&str], stream: bool) -> Result<(), Failure> {
        let names = keys.iter().copied().chain(["id"]).map(text_attribute);
        let at = json!({"AttributeName": "at", "AttributeType": "N"});
        let request = json!({
            "TableName": table,
            "BillingMode": "PAY_PER_REQUEST",
            "AttributeDefinitions": names.chain([at]).collect::<Value>(),
            "KeySchema": [{"AttributeName": "id", "KeyType": "HASH"}, {"AttributeName": "at", "KeyType": "RANGE"}],
            "GlobalSecondaryIndexes": (!keys.is_empty()).then(|| keys.iter().copied().map(index).collect::<Value>()),
            "StreamSpecification": stream.then(|| json!({"StreamEnabled": true, "StreamViewType": "NEW_AND_OLD_IMAGES"})),
        });
        call(&self.own, "CreateTable", &request).await?;
        self.until_active(table).await.map(drop)
    }

    async fn until_active(&self, table: &str) -> Result<Value, Failure> {
        loop {
            let described = call(&self.own, "DescribeTable", &json!({"TableName": table})).await?;
            if !described.to_string().contains("CREATING") {
                return Ok(described);
            }
            sleep(Duration::from_millis(200)).await;
        }
    }

    async fn fill(&self, table: &str, items: u64) -> Result<(), Failure> {
        let fill = async |(first, client): (u64, &Items)| {
            for batch in (first..items / 25).step_by(self.clients.len()) {
                let put = |number| json!({"PutRequest": {"Item": item(25 * batch + number)}});
                let mut puts = json!({ table: (0..25).map(put).collect::<Value>() });
                while puts != json!({}) {
                    let request = json!({ "RequestItems": puts });
                    match call(client, "BatchWriteItem", &request).await {
                        Ok(mut response) => puts = response["UnprocessedItems"].take(),
                        Err(failure) if failure.0.contains("Throttling") => {}
                        Err(failure) => return Err(failure),
                    }
                }
            }
            Ok(())
        };
        try_join_all((0..).zip(&self.clients).map(fill))
            .await
            .map(drop)
    }

    /// Sends requests while `meanwhile` runs, at most `rate` a second. Returns its result, the
    /// requests a second, and the servers' CPU time for each.
    async fn load<T>(
        &self,
        request: impl Fn() -> (&'static str, Value),
        rate: Option<f64>,
        meanwhile: impl Future<Output = Result<T, Failure>>,
    ) -> Result<(T, f64, f64), Failure> {
        let cpu = || {
            let times =
                load::process::cpu(&self.ours.pids()).map_err(Failure::to("read CPU times"));
            times.map(|times| times.iter().sum::<Duration>().as_secs_f64())
        };
        let (begun, cpu_before, done) = (Instant::now(), cpu()?, AtomicBool::new(false));
        let gap = rate.map(|rate| Duration::from_secs_f64(f64::from(CLIENTS) / rate));
        let work = async |(number, client): (u32, &Items)| {
            let mut count = 0;
            while !done.load(Ordering::Relaxed) {
                if let Some(gap) = gap {
                    sleep_until(begun + gap * count + gap * number / CLIENTS).await;
                }
                let (operation, body) = request();
                let response = client.call(operation, &body.to_string()).await;
                response.map_err(Failure::to(operation))?;
                count += 1;
            }
            Ok::<_, Failure>(count)
        };
        let meanwhile = async {
            let result = meanwhile.await;
            done.store(true, Ordering::Relaxed);
            result
        };
        let (counts, result) =
            tokio::try_join!(try_join_all((0..).zip(&self.clients).map(work)), meanwhile)?;
        let (count, seconds) = (
            f64::from(counts.iter().sum::<u32>()),
            begun.elapsed().as_secs_f64(),
        );
        // The work on the last changes counts too.
        sleep(Duration::from_secs(1)).await;
        Ok((result, count / seconds, (cpu()? - cpu_before) / count))
    }

    /// The times from confirmed puts until queries of the index show them, in milliseconds, sorted.
    async fn lags(&self, table: &str, duration: Duration) -> Result<Vec<f64>, Failure> {
        let (end, mut lags) = (Instant::now() + duration, Vec::new());
        while Instant::now() < end {
            let mut item = item(KEYS + rand::random_range(0..KEYS));
            item["a"] = json!({"S": format!("probe{}", rand::random::<u64>())});
            call(
                &self.own,
                "PutItem",
                &json!({"TableName": table, "Item": item}),
            )
            .await?;
            let (written, query) = (Instant::now(), query(table, "a", &item["a"]));
            while call(&self.own, "Query", &query).await?["Count"] == 0 {
                sleep(Duration::from_millis(1)).await;
            }
            lags.push(written.elapsed().as_secs_f64() * 1000.0);
        }
        lags.sort_by(f64::total_cmp);
        Ok(lags)
    }

    /// Reads all shards of a table's stream for a while. Returns the number of records that were
    /// still waiting at the end.
    async fn consume(&self, table: &str, duration: Duration) -> Result<usize, Failure> {
        let arn = self.until_active(table).await?["Table"]["LatestStreamArn"].take();
        let stream = call(&self.own, "DescribeStream", &json!({"StreamArn": arn})).await?;
        let end = Instant::now() + duration;
        let consume = async |shard: &Value| {
            let client = Items::new(self.ours.dynamodb(), Work::Query, KEYS);
            let from = json!({"StreamArn": arn, "ShardId": shard["ShardId"], "ShardIteratorType": "LATEST"});
            let mut iterator =
                call(&client, "GetShardIterator", &from).await?["ShardIterator"].take();
            let mut waiting = 0;
            loop {
                let is_over = Instant::now() >= end;
                let mut page =
                    call(&client, "GetRecords", &json!({"ShardIterator": iterator})).await?;
                iterator = page["NextShardIterator"].take();
                let count = page["Records"].as_array().map_or(0, Vec::len);
                waiting += if is_over { count } else { 0 };
                match (count < 500, is_over) {
                    (true, true) => return Ok::<_, Failure>(waiting),
                    (true, false) => sleep(Duration::from_millis(100)).await,
                    _ => {}
                }
            }
        };
        let shards = stream["StreamDescription"]["Shards"]
            .as_array()
            .into_iter()
            .flatten();
        join_all(shards.map(consume)).await.into_iter().sum()
    }
}

/// Measures on a cluster of its own, and returns the rows of the report.
///
/// # Errors
///
/// If a process ends or a request fails.
pub async fn run(options: &Options) -> Result<String, Failure> {
    let directory =
        tempfile::tempdir_in(&options.directory).map_err(Failure::to("make a directory"))?;
    let ours = Ours::start(
        &options.places.minidynamo,
        directory.path(),
        1,
        Flags::default(),
    )
    .await?;
    let cluster = Cluster {
        clients: Items::clients(&[ours.dynamodb().clone()], Work::PutItem, KEYS, CLIENTS),
        own: Items::new(ours.dynamodb(), Work::PutItem, KEYS),
        ours,
    };
    for (table, keys) in [
        ("none", &[][..]),
        ("one", &["a"]),
        ("three", &["a", "b", "c"]),
        ("stream", &[]),
    ] {
        cluster.create(table, keys, table == "stream").await?;
        cluster.fill(table, KEYS).await?;
    }
    let wait = async || {
        sleep(options.duration).await;
        Ok(())
    };
    let queries = |key: &'static str| {
        move || {
            (
                "Query",
                query("one", key, &item(rand::random_range(0..KEYS))[key]),
            )
        }
    };
    let mut rows = [
        "PutItem with one global index: CPU against none",
        "PutItem with three global indexes: CPU against none",
        "Query of 10 on an index: CPU against the table",
        "lag of one index at half of the peak: p50 in ms",
        "lag of one index at half of the peak: p99 in ms",
        "lag of one index at the peak: p99 in ms",
        "PutItem with a stream and its consumer: throughput against none",
        "the consumer is behind at the end by the puts of so many seconds",
    ]
    .map(|name| (name, Vec::new()));
    for round in 1..=options.rounds {
        eprintln!("indexes and streams, round {round}");
        let ((), plain_rate, plain) = cluster.load(|| put("none"), None, wait()).await?;
        let ((), peak, one) = cluster.load(|| put("one"), None, wait()).await?;
        let ((), _, three) = cluster.load(|| put("three"), None, wait()).await?;
        let ((), _, of_table) = cluster.load(queries("id"), None, wait()).await?;
        let ((), _, of_index) = cluster.load(queries("a"), None, wait()).await?;
        let lags = || cluster.lags("one", options.duration);
        let (half, ..) = cluster
            .load(|| put("one"), Some(peak / 2.0), lags())
            .await?;
        let (full, ..) = cluster.load(|| put("one"), None, lags()).await?;
        let consumer = cluster.consume("stream", options.duration);
        let (waiting, rate, _) = cluster.load(|| put("stream"), None, consumer).await?;
        let percentile = |lags: &[f64], percent: usize| lags[lags.len() * percent / 100];
        let values = [
            one / plain,
            three / plain,
            of_index / of_table,
            percentile(&half, 50),
            percentile(&half, 99),
            percentile(&full, 99),
            rate / plain_rate,
            waiting as f64 / rate,
        ];
        for ((_, row), value) in rows.iter_mut().zip(values) {
            row.push(value);
        }
    }
    let rows = rows
        .map(|(name, values)| format!("{name:<70} {}\n", spread(values)))
        .concat();
    Ok(rows + &backfill(cluster, wait()).await?)
}

/// The row of a backfill. The throughput without it is measured until `wait` ends.
async fn backfill(
    mut cluster: Cluster,
    wait: impl Future<Output = Result<(), Failure>>,
) -> Result<String, Failure> {
    eprintln!("writing {BACKFILL_ITEMS} items for a backfill");
    cluster.fill("none", BACKFILL_ITEMS).await?;
    // The server has closed the idle connection by now.
    cluster.own = Items::new(cluster.ours.dynamodb(), Work::PutItem, KEYS);
    let ((), before, _) = cluster.load(|| put("none"), None, wait).await?;
    let backfill = async {
        let request = json!({
            "TableName": "none",
            "AttributeDefinitions": [text_attribute("a")],
            "GlobalSecondaryIndexUpdates": [{"Create": index("a")}],
        });
        let begun = Instant::now();
        call(&cluster.own, "UpdateTable", &request).await?;
        let table = cluster.until_active("none").await?["Table"].take();
        Ok((
            begun.elapsed(),
            table["GlobalSecondaryIndexes"][0]["ItemCount"].clone(),
        ))
    };
    let ((took, entries), during, _) = cluster.load(|| put("none"), None, backfill).await?;
    Ok(format!(
        "backfill of {entries} items under full load: {:.0} s, with {:.2} of the throughput before\n",
        took.as_secs_f64(),
        during / before
    ))
}
