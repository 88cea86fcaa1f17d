//! Indexes, streams, expiry and backups, through DynamoDB's protocol.

mod asking;
mod backups;
mod batches;
mod creation;
mod deployment;
mod expiry;
mod fresh_indexes;
pub(crate) mod held_names;
mod indexes;
mod insert;
mod repairs;
mod replace;
mod searches;
mod splits;
mod standby;
mod streams;
mod sync;
mod wide;

use std::time::Duration;

use api::v1::DynamodbRequest;
use datanode::Tuning;
use serde_json::{Value, json};

use crate::support::cluster::{Client, Cluster};
use crate::support::{error, eventually};

const TABLE: &str = "things";

/// A cluster with the table [`TABLE`], whose key is `p`, `s`.
struct Things {
    cluster: Cluster,
    router: Client,
}

/// An item whose attributes are texts: `"p=1 s=2"`.
fn item(text: &str) -> Value {
    let attributes = text.split(' ').filter_map(|pair| pair.split_once('='));
    attributes
        .map(|(name, value)| (name, json!({"S": value})))
        .collect()
}

/// The inverse of [`item`].
fn text(item: &Value) -> String {
    let attributes = item.as_object().into_iter().flatten();
    let pairs =
        attributes.map(|(name, value)| format!("{name}={}", value["S"].as_str().unwrap_or("?")));
    pairs.collect::<Vec<_>>().join(" ")
}

/// Each letter is an attribute. `projection` is a type, or the one attribute to include.
fn index(name: &str, partition: &str, sort: &str, projection: &str) -> Value {
    let keys = partition.chars().map(|name| (name, "HASH"));
    let keys = keys.chain(sort.chars().map(|name| (name, "RANGE")));
    let keys: Value = keys
        .map(|(name, role)| json!({"AttributeName": name, "KeyType": role}))
        .collect();
    let projection = match projection {
        "ALL" | "KEYS_ONLY" => json!({"ProjectionType": projection}),
        name => json!({"ProjectionType": "INCLUDE", "NonKeyAttributes": [name]}),
    };
    json!({"IndexName": name, "KeySchema": keys, "Projection": projection})
}

fn definitions(names: &str) -> Value {
    names
        .chars()
        .map(|name| json!({"AttributeName": name, "AttributeType": "S"}))
        .collect()
}

fn merged(mut request: Value, more: &Value) -> Value {
    for (name, value) in more.as_object().unwrap() {
        request[name] = value.clone();
    }
    request
}

impl Things {
    /// `keys` are the key attributes of the indexes, and `more` are members of `CreateTable`.
    async fn start(keys: &str, more: Value) -> Self {
        Self::tuned(keys, more, |_| {}).await
    }

    async fn tuned(keys: &str, more: Value, tune: fn(&mut Tuning)) -> Self {
        let cluster = Cluster::tuned(3, tune).await;
        let mut options = cluster.options();
        options.timing.relist_after = Duration::from_millis(100);
        let router = Client::start(options).await;
        let things = Self { cluster, router };
        things.create(TABLE, keys, &more).await;
        things
    }

    async fn create(&self, name: &str, keys: &str, more: &Value) {
        let request = json!({
            "TableName": name,
            "BillingMode": "PAY_PER_REQUEST",
            "Tags": [{"Key": "minidynamo:shards", "Value": "2"}],
            "AttributeDefinitions": definitions(&format!("ps{keys}")),
            "KeySchema": index("", "p", "s", "ALL")["KeySchema"],
        });
        self.call("CreateTable", merged(request, more)).await;
        self.until_active(name).await;
    }

    async fn until_active(&self, name: &str) {
        eventually("the table and its indexes are active", async || {
            let table = self
                .call("DescribeTable", json!({"TableName": name}))
                .await
                .to_string();
            !table.contains("CREATING") && !table.contains("UPDATING")
        })
        .await;
    }

    /// The request is about [`TABLE`] unless it names another table.
    async fn attempt(&self, operation: &str, request: Value) -> Result<Value, String> {
        let request = DynamodbRequest {
            operation: operation.to_owned(),
            body: merged(json!({"TableName": TABLE}), &request)
                .to_string()
                .into(),
        };
        let client = self.router.key_value();
        let mut client = client.max_decoding_message_size(model::limits::MAX_MESSAGE_BYTES);
        match client.dynamodb(request).await {
            Ok(response) if response.get_ref().body.is_empty() => Ok(Value::Null),
            Ok(response) => Ok(serde_json::from_slice(&response.into_inner().body).unwrap()),
            Err(status) => Err(error(&status).message),
        }
    }

    async fn call(&self, operation: &str, request: Value) -> Value {
        self.attempt(operation, request).await.unwrap()
    }

    async fn refuses(&self, operation: &str, request: Value, problem: &str) {
        let error = self.attempt(operation, request).await.unwrap_err();
        assert!(error.contains(problem), "{error}");
    }

    async fn describe(&self) -> Value {
        self.call("DescribeTable", json!({})).await["Table"].take()
    }

    async fn put(&self, text: &str) {
        self.call("PutItem", json!({"Item": item(text)})).await;
    }

    async fn change_index(&self, keys: &str, change: Value) -> Value {
        let request = json!({"AttributeDefinitions": definitions(keys), "GlobalSecondaryIndexUpdates": [change]});
        self.call("UpdateTable", request).await["TableDescription"].take()
    }

    /// The items of all pages of a `Query` or `Scan`.
    async fn read(&self, operation: &str, mut request: Value) -> Result<Vec<String>, String> {
        let mut items = Vec::new();
        loop {
            let mut page = self.attempt(operation, request.clone()).await?;
            items.extend(page["Items"].as_array().unwrap().iter().map(text));
            request["ExclusiveStartKey"] = page["LastEvaluatedKey"].take();
            if request["ExclusiveStartKey"].is_null() {
                return Ok(items);
            }
        }
    }

    /// Waits until all replicas of an index have these entries, which are sorted.
    async fn until_index(&self, name: &str, entries: &[impl AsRef<str>]) {
        self.until_scanned(name, entries).await;
        self.cluster.until_applied().await;
    }

    /// Waits until one scan of an index returns these entries.
    async fn until_scanned(&self, name: &str, entries: &[impl AsRef<str>]) {
        eventually("the index has its entries", async || {
            let found = self
                .read("Scan", json!({"IndexName": name, "Limit": 3}))
                .await;
            found.is_ok_and(|mut found| {
                found.sort();
                found.iter().eq(entries.iter().map(AsRef::as_ref))
            })
        })
        .await;
    }
}
