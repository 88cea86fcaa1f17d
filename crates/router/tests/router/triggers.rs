//! Triggers with functions in memory: their records, owners and health.

use std::sync::Arc;
use std::time::Duration;

use ::triggers::Outcome;
use api::v1::DynamodbRequest;
use async_trait::async_trait;
use backup::Store as _;
use bytes::Bytes;
use coordination::records::Record as _;
use coordination::tree::Node;
use coordination::{ANY_VERSION, registry};
use datanode::Tuning;
use futures::future::join_all;
use locks::{Mutex, watch};
use router::{Function, Functions, Options, TriggerHealth};
use serde_json::{Value, json};
use tokio::time::Instant;

use crate::support::cluster::{Client, Cluster};
use crate::support::flaky::Flaky;
use crate::support::refusing::Refusing;
use crate::support::{error, eventually};

const TABLE: &str = "things";
/// No test would outlast this time-out of a function.
const LONG: Duration = Duration::from_hours(1);
const STUCK: usize = 12;

#[derive(Clone, Copy, Default, PartialEq)]
enum Mode {
    #[default]
    Accept,
    Fail,
    Hang,
}

/// The function `work`, the destination `rescue`, and [`STUCK`] functions that never answer.
#[derive(Default)]
struct Fake {
    timeout: Duration,
    mode: watch::Sender<Mode>,
    calls: Mutex<Vec<Instant>>,
    /// The attribute `v` of the accepted records.
    accepted: Mutex<String>,
    reports: Mutex<Vec<Value>>,
    /// The sizes of the events that are never answered.
    stuck: Mutex<Vec<usize>>,
}

#[async_trait]
impl Functions for Fake {
    fn names(&self) -> Vec<String> {
        let stuck = (0..STUCK).map(|it| format!("stuck-{it}"));
        stuck.chain(["work", "rescue"].map(str::to_owned)).collect()
    }

    fn find(&self, name: &str) -> Option<Function> {
        let target = self.names().into_iter().find(|it| it == name)?;
        Some(Function {
            target,
            timeout: self.timeout,
            max_calls: 2,
            tables: Vec::new(),
        })
    }

    async fn invoke(&self, name: &str, event: Bytes, _: bool) -> Outcome {
        if name.starts_with("stuck") {
            self.stuck.lock().push(event.len());
            return std::future::pending().await;
        }
        let event: Value = serde_json::from_slice(&event).unwrap();
        if name == "rescue" {
            self.reports.lock().push(event);
            return Outcome::Success;
        }
        self.calls.lock().push(Instant::now());
        let mut mode = self.mode.subscribe();
        if *mode.wait_for(|it| *it != Mode::Hang).await.unwrap() == Mode::Fail {
            return Outcome::failed("it is broken");
        }
        let records = event["Records"].as_array().unwrap().iter();
        let values = records.map(|it| it["dynamodb"]["NewImage"]["v"]["S"].as_str().unwrap());
        self.accepted.lock().extend(values);
        Outcome::Success
    }
}

struct Stage {
    cluster: Cluster,
    /// It has no functions, and gets the requests.
    front: Client,
    fake: Arc<Fake>,
    bucket: Arc<Refusing>,
    stream: Value,
}

async fn attempt(router: &Client, operation: &str, request: Value) -> Result<Value, String> {
    let (operation, body) = (operation.to_owned(), request.to_string().into());
    match router
        .key_value()
        .dynamodb(DynamodbRequest { operation, body })
        .await
    {
        Ok(answer) => Ok(serde_json::from_slice(&answer.get_ref().body).unwrap_or_default()),
        Err(status) => Err(error(&status).message),
    }
}

impl Stage {
    async fn start(timeout: Duration, tune: fn(&mut Tuning)) -> Self {
        let cluster = Cluster::tuned(3, tune).await;
        let front = cluster.router().await;
        let fake = Arc::new(Fake {
            timeout,
            ..Fake::default()
        });
        let mut stage = Self {
            cluster,
            front,
            fake,
            bucket: Refusing::new(),
            stream: Value::Null,
        };
        let table = json!({
            "TableName": TABLE,
            "BillingMode": "PAY_PER_REQUEST",
            "Tags": [{"Key": "minidynamo:shards", "Value": "1"}],
            "AttributeDefinitions": [{"AttributeName": "p", "AttributeType": "S"}],
            "KeySchema": [{"AttributeName": "p", "KeyType": "HASH"}],
            "StreamSpecification": {"StreamEnabled": true, "StreamViewType": "NEW_IMAGE"},
        });
        stage.stream =
            stage.call("CreateTable", table).await["TableDescription"]["LatestStreamArn"].take();
        eventually("the table is active", async || {
            stage
                .call("DescribeTable", json!({"TableName": TABLE}))
                .await["Table"]["TableStatus"]
                == "ACTIVE"
        })
        .await;
        stage
    }

    async fn call(&self, operation: &str, request: Value) -> Value {
        attempt(&self.front, operation, request).await.unwrap()
    }

    async fn owner(&self) -> Client {
        self.owner_with(self.cluster.options()).await
    }

    async fn owner_with(&self, mut options: Options) -> Client {
        options.functions = Some(self.fake.clone());
        options
            .export_buckets
            .insert("dropped".to_owned(), self.bucket.clone());
        Client::start(options).await
    }

    /// Returns the UUID.
    async fn create(&self, router: &Client, mut request: Value) -> Result<Value, String> {
        let members = request.as_object_mut().unwrap();
        members.insert("EventSourceArn".to_owned(), self.stream.clone());
        members.entry("FunctionName").or_insert("work".into());
        members.entry("StartingPosition").or_insert("LATEST".into());
        Ok(attempt(router, "CreateEventSourceMapping", request).await?["UUID"].take())
    }

    /// Writes one item once for each letter.
    async fn put(&self, key: &str, values: &str) {
        for value in values.chars() {
            let item = json!({"p": {"S": key}, "v": {"S": value}});
            self.call("PutItem", json!({"TableName": TABLE, "Item": item}))
                .await;
        }
    }

    async fn until_accepted(&self, values: &str) {
        eventually(values, async || {
            self.fake.accepted.lock().len() >= values.len()
        })
        .await;
        assert_eq!(*self.fake.accepted.lock(), values);
    }

    async fn until(&self, what: &str, holds: impl Fn(&TriggerHealth) -> bool) {
        let metrics = self.front.router.metrics();
        eventually(what, async || metrics().triggers.iter().any(&holds)).await;
    }

    async fn until_error(&self, part: &str) {
        self.until(part, |it| {
            it.last_error.as_ref().is_some_and(|it| it.contains(part))
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn one_of_concurrent_creations_wins_and_latest_begins_at_its_answer() {
    let stage = Stage::start(LONG, |_| {}).await;
    let routers = [stage.owner().await, stage.owner().await];
    stage.put("k", "a").await;
    let create = |router| stage.create(router, json!({"Enabled": false}));
    let answers = join_all(routers.iter().cycle().take(6).map(create)).await;
    let uuid = answers.iter().flatten().next().unwrap();
    let errors = answers.iter().filter_map(|it| it.as_ref().err());
    assert_eq!(
        errors
            .filter(|it| it.contains(uuid.as_str().unwrap()))
            .count(),
        5,
        "{answers:?}"
    );

    stage.put("k", "b").await;
    stage
        .call(
            "UpdateEventSourceMapping",
            json!({"UUID": uuid, "Enabled": true}),
        )
        .await;
    stage.until_accepted("b").await;
    stage.call("DeleteTable", json!({"TableName": TABLE})).await;
    stage.until_error("was deleted").await;
    stage
        .call("DeleteEventSourceMapping", json!({"UUID": uuid}))
        .await;
    let metrics = stage.front.router.metrics();
    eventually("it is gone", async || metrics().triggers.is_empty()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_trigger_waits_for_a_table_whose_znode_is_damaged() {
    let stage = Stage::start(LONG, |_| {}).await;
    let owner = stage.owner().await;
    stage.create(&owner, json!({})).await.unwrap();
    stage.put("k", "a").await;
    stage.until_accepted("a").await;

    let store = stage.cluster.store.session();
    let name = TABLE.parse().unwrap();
    let table = registry::find_table(&*store, &name).await.unwrap().unwrap();
    let path = Node::Table(table.value.id).path();
    let damage = store.set(&path, "garbage".into(), ANY_VERSION);
    damage.await.unwrap();
    stage.until_error("it waits for its table").await;

    let repair = store.set(&path, table.value.encode(), ANY_VERSION);
    repair.await.unwrap();
    stage.put("k", "b").await;
    stage.until_accepted("ab").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_trigger_follows_splits_to_the_end_of_its_stream() {
    let stage = Stage::start(LONG, |_| {}).await;
    let owner = stage.owner().await;
    stage.put("k", "abc").await;
    stage.front.split(TABLE, 0, 1).await;
    stage.put("k", "de").await;
    let settings = json!({"StartingPosition": "TRIM_HORIZON", "BatchSize": 1});
    stage.create(&owner, settings).await.unwrap();
    stage.until_accepted("abcde").await;
    stage.front.split(TABLE, 4097, 2).await;
    stage.put("k", "f").await;
    let disable = json!({"TableName": TABLE, "StreamSpecification": {"StreamEnabled": false}});
    stage.call("UpdateTable", disable).await;
    stage.until_error("no more records").await;
    stage.until_accepted("abcdef").await;
    stage
        .until("it has missed nothing, and shows its end", |it| {
            it.gaps == 0 && it.is_failing
        })
        .await;
    let list = stage.call("ListEventSourceMappings", json!({})).await;
    assert!(list.to_string().contains("PROBLEM"), "{list}");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_update_and_a_clean_stop_wait_for_the_call_and_repeat_nothing() {
    let stage = Stage::start(LONG, |_| {}).await;
    let owner = stage.owner().await;
    let uuid = stage.create(&owner, json!({})).await.unwrap();
    stage.fake.mode.send_replace(Mode::Hang);
    stage.put("k", "ab").await;
    eventually("a call hangs", async || !stage.fake.calls.lock().is_empty()).await;
    stage
        .call(
            "UpdateEventSourceMapping",
            json!({"UUID": uuid, "BatchSize": 5}),
        )
        .await;
    assert_eq!(stage.fake.calls.lock().len(), 1);
    stage.fake.mode.send_replace(Mode::Accept);
    stage.until_accepted("ab").await;

    owner.router.shutdown().await;
    stage.put("k", "c").await;
    stage.until_error("has no address").await;
    stage
        .until("the lag grows", |it| it.is_failing && it.lag.as_secs() >= 1)
        .await;
    let _next = stage.owner().await;
    stage.until_accepted("abc").await;
    stage
        .until("it has caught up", |it| !it.is_failing && it.lag.is_zero())
        .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_successor_of_a_lost_session_waits_for_the_time_out_and_skips_nothing() {
    let stage = Stage::start(Duration::from_secs(1), |_| {}).await;
    let way = Flaky::new(&stage.cluster.store);
    let owner = stage.owner_with(stage.cluster.options_through(&way)).await;
    stage.create(&owner, json!({})).await.unwrap();
    stage.fake.mode.send_replace(Mode::Fail);
    stage.put("k", "a").await;
    stage.until_error("it is broken").await;

    way.cut();
    let _next = stage.owner().await;
    let lost = Instant::now();
    stage.fake.calls.lock().clear();
    stage.fake.mode.send_replace(Mode::Accept);
    way.expire().await;
    stage.put("k", "b").await;
    eventually("it goes on", async || {
        stage.fake.accepted.lock().contains('b')
    })
    .await;
    assert_eq!(*stage.fake.accepted.lock(), "ab");
    assert!(stage.fake.calls.lock()[0] >= lost + stage.fake.timeout);
}

#[tokio::test(flavor = "multi_thread")]
async fn stuck_triggers_share_one_budget_and_hold_up_no_other() {
    let stage = Stage::start(LONG, |_| {}).await;
    let mut options = stage.cluster.options();
    options.request_memory = 8 << 20;
    let owner = stage.owner_with(options).await;
    let values = "abcdefghijklmnopqrstuvwxyz";
    for value in values.chars() {
        let item = json!({"p": {"S": "k"}, "v": {"S": value}, "fill": {"S": "x".repeat(30_000)}});
        stage
            .call("PutItem", json!({"TableName": TABLE, "Item": item}))
            .await;
    }
    for name in (0..STUCK)
        .map(|it| format!("stuck-{it}"))
        .chain(["work".to_owned()])
    {
        let request = json!({"FunctionName": name, "StartingPosition": "TRIM_HORIZON"});
        stage.create(&owner, request).await.unwrap();
    }
    stage.until_accepted(values).await;
    eventually("all are stuck", async || {
        stage.fake.stuck.lock().len() == STUCK
    })
    .await;
    assert!(stage.fake.stuck.lock().iter().sum::<usize>() <= 4 << 20);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_target_gets_no_more_calls_than_its_limit() {
    let stage = Stage::start(LONG, |_| {}).await;
    let owner = stage.owner().await;
    stage
        .create(&owner, json!({"ParallelizationFactor": 10}))
        .await
        .unwrap();
    stage.fake.mode.send_replace(Mode::Hang);
    for key in 0..20 {
        stage.put(&key.to_string(), "a").await;
    }
    eventually("calls hang", async || stage.fake.calls.lock().len() >= 2).await;
    stage
        .until("the lag grows", |it| it.lag.as_secs() >= 1)
        .await;
    assert_eq!(stage.fake.calls.lock().len(), 2);
    stage.fake.mode.send_replace(Mode::Accept);
    stage.until_accepted(&"a".repeat(20)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_batch_is_dropped_only_when_its_destination_has_the_report() {
    let stage = Stage::start(LONG, |_| {}).await;
    let owner = stage.owner().await;
    let to = |arn: &str| json!({"MaximumRetryAttempts": 0, "DestinationConfig": {"OnFailure": {"Destination": arn}}});
    let refusal = stage.create(&owner, to("arn:aws:s3:::other")).await;
    assert!(refusal.unwrap_err().contains("--export-buckets"));
    let uuid = stage
        .create(&owner, to("arn:aws:s3:::dropped"))
        .await
        .unwrap();
    stage.fake.mode.send_replace(Mode::Fail);
    stage.bucket.refuse(Some("aws/lambda"));
    stage.put("k", "a").await;
    stage.until_error("the destination").await;
    stage.bucket.refuse(None);
    stage
        .until("it is dropped", |it| it.dropped_batches == 1)
        .await;
    assert_eq!(
        stage
            .bucket
            .find("aws/lambda/", None)
            .await
            .unwrap()
            .files
            .len(),
        1
    );

    let mut update = to("arn:aws:lambda:us-east-1:000000000000:function:rescue");
    (update["UUID"], update["Enabled"]) = (uuid.clone(), false.into());
    stage.call("UpdateEventSourceMapping", update).await;
    stage
        .until("it is released", |it| it.router.is_none())
        .await;
    stage.put("k", "bc").await;
    stage
        .call(
            "UpdateEventSourceMapping",
            json!({"UUID": uuid, "Enabled": true}),
        )
        .await;
    stage
        .until("the next is dropped", |it| it.dropped_batches == 2)
        .await;
    assert_eq!(
        stage.fake.reports.lock()[0]["DDBStreamBatchInfo"]["batchSize"],
        2
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn records_that_were_trimmed_before_the_first_read_are_a_gap() {
    let stage = Stage::start(LONG, |tuning| tuning.stream_millis = 1).await;
    let owner = stage.owner().await;
    let settings = json!({"StartingPosition": "TRIM_HORIZON", "Enabled": false});
    let uuid = stage.create(&owner, settings).await.unwrap();
    let oldest = async || {
        let mut stream = stage
            .call("DescribeStream", json!({"StreamArn": stage.stream}))
            .await;
        stream["StreamDescription"]["Shards"][0]["SequenceNumberRange"].take()
    };
    let before = oldest().await;
    stage.put("k", "a").await;
    eventually("it is trimmed", async || oldest().await != before).await;
    stage
        .call(
            "UpdateEventSourceMapping",
            json!({"UUID": uuid, "Enabled": true}),
        )
        .await;
    stage
        .until("it has passed the gap", |it| {
            it.gaps == 1 && it.lag.is_zero()
        })
        .await;
    stage.until_error("left the stream").await;
}
