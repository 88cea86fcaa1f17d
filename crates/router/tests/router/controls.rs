//! The controls for the state: resets, snapshots, expiry, holds and `settle`. The cluster has three
//! data nodes and two routers, and each table has two shards.

use std::sync::Arc;
use std::time::Duration;

use ::triggers::Outcome;
use api::v1::DynamodbRequest;
use async_trait::async_trait;
use bytes::Bytes;
use locks::{Mutex, watch};
use router::{ControlSettings, Controls, DynamoDb, Function, Functions, RouterService};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use crate::support::cluster::Cluster;
use crate::support::{eventually, now_millis};

const TABLE: &str = "things";

#[derive(Clone, Copy, Default, PartialEq)]
enum Mode {
    #[default]
    Accept,
    Fail,
    Hang,
}

/// Every function. It notes the keys of the records that it accepts.
#[derive(Default)]
struct Fake {
    mode: watch::Sender<Mode>,
    calls: watch::Sender<usize>,
    keys: Mutex<Vec<String>>,
}

#[async_trait]
impl Functions for Fake {
    fn names(&self) -> Vec<String> {
        ["work", "other"].map(str::to_owned).into()
    }

    fn find(&self, name: &str) -> Option<Function> {
        Some(Function {
            target: name.to_owned(),
            timeout: Duration::from_hours(1),
            max_calls: 4,
            tables: Vec::new(),
        })
    }

    async fn invoke(&self, _: &str, event: Bytes, _: bool) -> Outcome {
        self.calls.send_modify(|it| *it += 1);
        let mut mode = self.mode.subscribe();
        if *mode.wait_for(|it| *it != Mode::Hang).await.unwrap() == Mode::Fail {
            return Outcome::failed("it is broken");
        }
        let event: Value = serde_json::from_slice(&event).unwrap();
        for record in event["Records"].as_array().unwrap() {
            let key = record["dynamodb"]["Keys"]["p"]["S"].as_str().unwrap();
            let is_expiry = record["userIdentity"].is_object();
            let mark = if is_expiry { " expired" } else { "" };
            self.keys.lock().push(format!("{key}{mark}"));
        }
        Outcome::Success
    }
}

struct Stage {
    routers: Vec<RouterService>,
    fake: Arc<Fake>,
    _cluster: Cluster,
}

impl Stage {
    /// The start has the table [`TABLE`] with the items `a` and `b`, an index, a stream and expiry.
    async fn start(rough: Option<u64>) -> Self {
        let controls = Controls::new(ControlSettings {
            may_reset: true,
            manual_expiry: true,
            rough,
            ..ControlSettings::default()
        });
        let cluster = Cluster::tuned(3, |it| it.hooks = Some(controls.node_hooks())).await;
        let (fake, mut routers) = (Arc::<Fake>::default(), Vec::new());
        for _ in 0..2 {
            let mut options = cluster.options();
            options.dynamodb = Some(DynamoDb {
                default_shards: Some(2),
                ..DynamoDb::new("127.0.0.1:0".parse().unwrap())
            });
            options.functions = Some(fake.clone());
            options.fresh_index_reads = true;
            let router = router::start_controlled(options, controls.clone()).await;
            routers.push(router.unwrap());
            routers.last().unwrap().ready().await.unwrap();
        }
        let stage = Self {
            routers,
            fake,
            _cluster: cluster,
        };
        stage.create(TABLE).await;
        let expiry = json!({"Enabled": true, "AttributeName": "until"});
        let expiry = json!({"TableName": TABLE, "TimeToLiveSpecification": expiry});
        stage.call("UpdateTimeToLive", expiry).await;
        stage.put("a b").await;
        controls.remember_start().await;
        stage
    }

    /// Goes through gRPC of the second router, which no fault reaches.
    async fn call(&self, operation: &str, request: Value) -> Value {
        let (operation, body) = (operation.to_owned(), request.to_string().into());
        let address = format!("http://{}", self.routers[1].address());
        let client = api::v1::key_value_client::KeyValueClient::connect(address).await;
        let request = DynamodbRequest { operation, body };
        let answer = client.unwrap().dynamodb(request).await.unwrap();
        serde_json::from_slice(&answer.get_ref().body).unwrap_or_default()
    }

    async fn send(&self, name: &str, request: &Value) -> TcpStream {
        let body = request.to_string();
        let request = format!(
            "POST /_minidynamo/{name} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\
             Content-Type: application/json\r\nContent-Length: {}\r\n\r\n{body}",
            body.len()
        );
        let address = self.routers[0].dynamodb_address().unwrap();
        let mut stream = TcpStream::connect(address).await.unwrap();
        stream.write_all(request.as_bytes()).await.unwrap();
        stream
    }

    /// Returns the status and the body.
    async fn attempt(&self, name: &str, request: Value) -> (u16, String) {
        let (mut stream, mut answer) = (self.send(name, &request).await, String::new());
        stream.read_to_string(&mut answer).await.unwrap();
        let body = answer.split_once("\r\n\r\n").unwrap().1.to_owned();
        (answer.split(' ').nth(1).unwrap().parse().unwrap(), body)
    }

    async fn control(&self, name: &str, request: Value) -> String {
        let (status, body) = self.attempt(name, request).await;
        assert_eq!(status, 200, "{name}: {body}");
        body
    }

    async fn is_refused(&self, name: &str, request: Value, status: u16, part: &str) {
        let answer = self.attempt(name, request).await;
        assert!(answer.0 == status && answer.1.contains(part), "{answer:?}");
    }

    async fn settle(&self) {
        self.control("settle", json!({"timeout": 30})).await;
    }

    async fn create(&self, name: &str) {
        let key = |name| json!([{"AttributeName": name, "KeyType": "HASH"}]);
        let definitions = ["p", "g"].map(|it| json!({"AttributeName": it, "AttributeType": "S"}));
        let request = json!({
            "TableName": name,
            "BillingMode": "PAY_PER_REQUEST",
            "AttributeDefinitions": definitions,
            "KeySchema": key("p"),
            "GlobalSecondaryIndexes": [
                {"IndexName": "by-g", "KeySchema": key("g"), "Projection": {"ProjectionType": "ALL"}},
            ],
            "StreamSpecification": {"StreamEnabled": true, "StreamViewType": "KEYS_ONLY"},
            "DeletionProtectionEnabled": true,
        });
        self.call("CreateTable", request).await;
        eventually("the table is active", async || {
            !self.describe(name).await.to_string().contains("CREATING")
        })
        .await;
    }

    async fn describe(&self, name: &str) -> Value {
        self.call("DescribeTable", json!({"TableName": name})).await["Table"].take()
    }

    async fn put(&self, keys: &str) {
        for key in keys.split(' ') {
            let request = json!({"TableName": TABLE, "Item": item(key)});
            self.call("PutItem", request).await;
        }
    }

    /// The keys in the table, or in one of its indexes.
    async fn keys(&self, index: Option<&str>) -> String {
        let scan = json!({"TableName": TABLE, "IndexName": index});
        let page = self.call("Scan", scan).await;
        let items = page["Items"].as_array().unwrap().iter();
        sorted(items.map(|it| it["p"]["S"].as_str().unwrap().to_owned()))
    }

    async fn has(&self, keys: &str) {
        assert_eq!(self.keys(None).await, keys, "the items");
        assert_eq!(self.keys(Some("by-g")).await, keys, "the entries");
    }

    async fn add_trigger(&self, mut request: Value) -> Value {
        request["EventSourceArn"] = self.describe(TABLE).await["LatestStreamArn"].take();
        request["StartingPosition"] = "LATEST".into();
        self.call("CreateEventSourceMapping", request).await["UUID"].take()
    }

    /// The keys that the functions have accepted since the last call.
    fn delivered(&self) -> String {
        sorted(self.fake.keys.lock().drain(..))
    }
}

fn item(key: &str) -> Value {
    json!({"p": {"S": key}, "g": {"S": key}})
}

fn sorted(keys: impl Iterator<Item = String>) -> String {
    let mut keys: Vec<_> = keys.collect();
    keys.sort();
    keys.join(" ")
}

#[tokio::test]
async fn a_reset_replaces_only_what_has_changed_and_forgets_tokens() {
    let stage = Stage::start(None).await;
    let stream = stage.describe(TABLE).await["LatestStreamArn"].take();
    // The keys are in both shards.
    let puts =
        ["c", "d", "e", "f", "g"].map(|it| json!({"Put": {"TableName": TABLE, "Item": item(it)}}));
    let transaction = json!({"TransactItems": puts, "ClientRequestToken": "same"});
    for _ in 0..2 {
        stage.call("TransactWriteItems", transaction.clone()).await;
        assert_eq!(stage.keys(None).await, "a b c d e f g", "the transaction");
        stage.control("reset", json!({})).await;
        stage.has("a b").await;
    }

    let table = stage.describe(TABLE).await;
    assert_eq!(table["LatestStreamArn"], stream);
    let described = stage
        .call("DescribeStream", json!({"StreamArn": stream}))
        .await;
    for shard in described["StreamDescription"]["Shards"].as_array().unwrap() {
        let from = json!({"StreamArn": stream, "ShardId": shard["ShardId"], "ShardIteratorType": "TRIM_HORIZON"});
        let iterator = stage.call("GetShardIterator", from).await;
        assert_eq!(
            stage.call("GetRecords", iterator).await["Records"],
            json!([])
        );
    }

    stage.create("later").await;
    stage.control("reset", json!({})).await;
    assert_eq!(stage.describe(TABLE).await["TableId"], table["TableId"]);
    let tables = stage.call("ListTables", json!({})).await;
    assert_eq!(tables["TableNames"], json!([TABLE]));

    let arn = json!({"ResourceArn": table["TableArn"]});
    let tag = json!({"ResourceArn": table["TableArn"], "Tags": [{"Key": "k", "Value": "v"}]});
    stage.call("TagResource", tag).await;
    stage.control("reset", json!({})).await;
    assert_eq!(
        stage.call("ListTagsOfResource", arn).await["Tags"],
        json!([])
    );
}

#[cfg(feature = "mutants")]
#[test]
fn a_reset_that_keeps_something_is_noticed() {
    let test = a_reset_replaces_only_what_has_changed_and_forgets_tokens;
    mutants::assert_noticed(mutants::Mutant("ResetKeepsChangedItems"), test, "the items");
    mutants::assert_noticed(
        mutants::Mutant("ResetKeepsTokens"),
        test,
        "idempotent token",
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_snapshot_brings_back_its_items_and_triggers_but_no_calls() {
    let stage = Stage::start(None).await;
    let kept = stage.add_trigger(json!({"FunctionName": "work"})).await;
    stage.put("c").await;
    stage.control("snapshot", json!({"name": "one"})).await;
    stage.control("hold", json!({"what": "triggers"})).await;
    assert_eq!(stage.delivered(), "c");
    stage.put("d").await;
    stage
        .is_refused("settle", json!({}), 409, "triggers are held")
        .await;
    stage
        .call("DeleteEventSourceMapping", json!({"UUID": kept}))
        .await;
    stage.add_trigger(json!({"FunctionName": "other"})).await;
    stage.put("e").await;

    let triggers = async || {
        let mut all = stage.call("ListEventSourceMappings", json!({})).await;
        let all = all["EventSourceMappings"]
            .as_array_mut()
            .unwrap()
            .iter_mut();
        all.map(|it| it["UUID"].take()).collect::<Value>()
    };
    stage.control("reset", json!({"to": "one"})).await;
    stage.has("a b c").await;
    assert_eq!(triggers().await, json!([kept]));
    stage.put("f").await;
    stage.settle().await;
    assert_eq!(stage.delivered(), "f");
    stage.has("a b c f").await;

    stage
        .is_refused("reset", json!({"to": "two"}), 400, "no snapshot `two`")
        .await;
    stage.control("reset", json!({})).await;
    stage.has("a b").await;
    assert_eq!(triggers().await, json!([]));

    for number in 1..100 {
        stage
            .control("snapshot", json!({"name": number.to_string()}))
            .await;
    }
    stage
        .is_refused("snapshot", json!({"name": "more"}), 400, "100 snapshots")
        .await;
    stage.control("snapshot", json!({"name": "one"})).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_hanging_function_stops_a_reset_and_a_lost_client_does_not() {
    let stage = Stage::start(None).await;
    stage.add_trigger(json!({"FunctionName": "work"})).await;
    stage.fake.mode.send_replace(Mode::Hang);
    stage.put("c").await;
    stage
        .fake
        .calls
        .subscribe()
        .wait_for(|it| *it > 0)
        .await
        .unwrap();
    stage
        .is_refused("settle", json!({"timeout": 0.1}), 408, "still waits")
        .await;
    // Whichever comes second waits in vain for the first one, or else for the function.
    let reset = || stage.is_refused("reset", json!({}), 409, "reset");
    tokio::join!(reset(), reset());
    assert_eq!(stage.keys(None).await, "a b c");

    stage.fake.mode.send_replace(Mode::Accept);
    stage.settle().await;
    let connection = stage.send("reset", &json!({})).await;
    eventually("the reset has begun", async || {
        let all = stage.call("ListEventSourceMappings", json!({})).await;
        let tables = stage.call("ListTables", json!({})).await;
        tables["TableNames"] == json!([]) || all["EventSourceMappings"] == json!([])
    })
    .await;
    drop(connection);
    eventually("the reset has ended", async || {
        stage.attempt("expire", json!({})).await.0 == 200
    })
    .await;
    stage.has("a b").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn settle_ends_windows_and_reports_a_failure_while_it_lasts() {
    let stage = Stage::start(None).await;
    let trigger = json!({"FunctionName": "work", "MaximumBatchingWindowInSeconds": 300});
    stage.add_trigger(trigger).await;
    stage.fake.mode.send_replace(Mode::Fail);
    stage.put("c").await;
    for _ in 0..2 {
        stage
            .is_refused("settle", json!({"timeout": 30}), 409, "it is broken")
            .await;
    }
    stage.fake.mode.send_replace(Mode::Accept);
    // A call that has just failed may still be on its way.
    stage.attempt("settle", json!({"timeout": 30})).await;
    stage.settle().await;
    assert_eq!(stage.delivered(), "c");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_held_index_shows_only_earlier_writes_and_a_backfill_goes_on() {
    let stage = Stage::start(None).await;
    stage.control("reset", json!({})).await;
    stage.put("c").await;
    stage.control("hold", json!({"what": "indexes"})).await;
    stage.put("d").await;
    let index = json!({
        "IndexName": "new",
        "KeySchema": [{"AttributeName": "g", "KeyType": "HASH"}],
        "Projection": {"ProjectionType": "KEYS_ONLY"},
    });
    let update = json!({
        "TableName": TABLE,
        "AttributeDefinitions": [{"AttributeName": "g", "AttributeType": "S"}],
        "GlobalSecondaryIndexUpdates": [{"Create": index}],
    });
    stage.call("UpdateTable", update).await;
    eventually("the new index is active", async || {
        !stage.describe(TABLE).await.to_string().contains("CREATING")
    })
    .await;
    assert_eq!(stage.keys(Some("new")).await, "a b c d");
    assert_eq!(stage.keys(Some("by-g")).await, "a b c");
    stage
        .is_refused("settle", json!({}), 409, "indexes are held")
        .await;
    stage.control("release", json!({"what": "indexes"})).await;
    stage.has("a b c d").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn expire_takes_the_given_time_but_counts_five_years_from_the_real_one() {
    const YEAR: u64 = 365 * 24 * 3600;
    let stage = Stage::start(None).await;
    let now = now_millis() / 1000;
    let times = [
        ("ancient", now - 6 * YEAR),
        ("past", now - 60),
        ("soon", now + 3600),
        ("far", now + 20 * YEAR),
        ("farther", now + 30 * YEAR),
    ];
    for (key, until) in times {
        let mut item = item(key);
        item["until"] = json!({"N": until.to_string()});
        stage
            .call("PutItem", json!({"TableName": TABLE, "Item": item}))
            .await;
    }
    stage.add_trigger(json!({"FunctionName": "work"})).await;
    assert_eq!(stage.control("expire", json!({})).await, r#"{"expired":1}"#);
    let later = json!({"at": now + 30 * YEAR});
    assert_eq!(stage.control("expire", later).await, r#"{"expired":2}"#);
    stage.has("a ancient b farther").await;
    stage.settle().await;
    assert_eq!(stage.delivered(), "far expired past expired soon expired");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rough_seed_repeats_the_same_batches_after_a_reset() {
    let stage = Stage::start(Some(7)).await;
    stage.add_trigger(json!({"FunctionName": "work"})).await;
    stage.control("snapshot", json!({"name": "one"})).await;
    let mut runs = Vec::new();
    for _ in 0..2 {
        stage.control("reset", json!({"to": "one"})).await;
        for key in "c d e f g h i j k l".split(' ') {
            stage.put(key).await;
            stage.settle().await;
        }
        stage.has("a b c d e f g h i j k l").await;
        runs.push(stage.delivered());
    }
    assert_eq!(runs[0], runs[1]);
    assert!((11..20).contains(&runs[0].split(' ').count()), "{runs:?}");
}
