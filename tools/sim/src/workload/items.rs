//! Items with attributes, in a table with a sort key. Clients use them through DynamoDB's protocol.
//!
//! ```text
//! p    s    n                      v
//! "0"  "3"  how often it was set   the last value
//! ```
//!
//! Each write does `ADD n :one SET v = :v`, and nothing deletes these items. The history has `n` as
//! their version, and `p/s` as their key. So its checkers need to know nothing about attributes.
//!
//! | operation | recorded as |
//! |---|---|
//! | `UpdateItem`, sometimes repeated | a put |
//! | `TransactWriteItems` on one partition key | a writing transaction |
//! | a consistent `Query` with one page | a reading transaction, because a page shows one state of its shard |
//! | other reads of pages | one get for each key, from the first page to the last |
//!
//! A transaction over several shards becomes visible shard by shard, also to pages. So the
//! transactions on this table have a single partition key.

use std::collections::BTreeMap;

use api::v1::{CreateTableRequest, KeyAttribute, TransactAction};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use bytes::Bytes;
use client::{Client, Condition, Error, TransactItem as Write};
use history::{Call, Outcome, Refusal, Response, Token};
use serde_json::{Map, Value, json};

use super::sdk::{self, Failure, Request};
use super::{Worker, Workload, asked_of};

/// The name of the table.
pub const TABLE: &str = "items";
/// The number of shards of the table.
const SHARDS: u32 = 2;
const PARTITIONS: u64 = 3;
/// How many items each partition key has.
const SORT_KEYS: u64 = 6;
/// The largest value, in bytes.
const VALUE_BYTES: u64 = 100;
/// More pages than any read needs.
const MOST_PAGES: u64 = 4 * PARTITIONS * SORT_KEYS;

/// What a read has found: keys, values and counts.
type Found = Vec<(Bytes, (Bytes, u64))>;

fn key(partition: u64, sort: u64) -> Bytes {
    Bytes::from(format!("{partition}/{sort}"))
}

/// Every key of the table, as the history names them.
pub(super) fn all_keys() -> impl Iterator<Item = Bytes> {
    (0..PARTITIONS).flat_map(|partition| (0..SORT_KEYS).map(move |sort| key(partition, sort)))
}

/// A write in DynamoDB's protocol: the name of the action, and its parameters. A put of a plain
/// value becomes an update of it.
pub(super) fn action_of(write: &Write) -> (&'static str, Value) {
    let key = String::from_utf8_lossy(&write.key);
    let counts = write.table == TABLE;
    let (key, partition_key, value) = match key.split_once('/').filter(|_| counts) {
        Some((p, s)) => (json!({"p": {"S": p}, "s": {"S": s}}), "p", "v"),
        None => (
            json!({"key": {"B": BASE64.encode(&write.key)}}),
            "key",
            "value",
        ),
    };
    let mut parameters = json!({"TableName": write.table, "Key": key});
    let (mut names, mut values) = (Map::new(), Map::new());
    let action = match write.action {
        TransactAction::Delete => "Delete",
        TransactAction::Check => "ConditionCheck",
        TransactAction::Put => {
            names.insert("#v".to_owned(), value.into());
            let text = String::from_utf8_lossy(&write.value);
            values.insert(":v".to_owned(), json!({"S": text}));
            if counts {
                values.insert(":one".to_owned(), json!({"N": "1"}));
            }
            let add = if counts { " ADD n :one" } else { "" };
            parameters["UpdateExpression"] = format!("SET #v = :v{add}").into();
            "Update"
        }
    };
    let condition = match write.condition {
        Condition::Always | Condition::Holds(_) => None,
        Condition::Exists => Some("attribute_exists(#k)"),
        Condition::NotExists => Some("attribute_not_exists(#k)"),
        Condition::VersionIs(count) => {
            values.insert(":n".to_owned(), json!({"N": count.to_string()}));
            Some("n = :n")
        }
    };
    if let Some(condition) = condition {
        parameters["ConditionExpression"] = condition.into();
        if condition.contains("#k") {
            names.insert("#k".to_owned(), partition_key.into());
        }
    }
    for (name, map) in [("Names", names), ("Values", values)] {
        if !map.is_empty() {
            parameters[format!("ExpressionAttribute{name}")] = map.into();
        }
    }
    (action, parameters)
}

fn count_of(item: &Value) -> Option<u64> {
    item["n"]["N"].as_str()?.parse().ok()
}

fn found(item: &Value) -> Option<(Bytes, (Bytes, u64))> {
    let text = |name: &str| item[name]["S"].as_str();
    let key = format!("{}/{}", text("p")?, text("s")?);
    let value = Bytes::copy_from_slice(text("v")?.as_bytes());
    Some((key.into(), (value, count_of(item)?)))
}

/// Reads all pages of a `Query` or `Scan`.
async fn pages(client: &Client, operation: &str, mut request: Value) -> Result<Found, Error> {
    let mut items = Vec::new();
    for _ in 0..MOST_PAGES {
        let response = client.dynamodb(operation, &request.to_string()).await?;
        let page: Value = serde_json::from_slice(&response).unwrap_or_default();
        items.extend(
            page["Items"]
                .as_array()
                .into_iter()
                .flatten()
                .filter_map(found),
        );
        match page.get("LastEvaluatedKey") {
            Some(last) => request["ExclusiveStartKey"] = last.clone(),
            None => break,
        }
    }
    Ok(items)
}

fn scan(consistent: bool) -> Value {
    json!({"TableName": TABLE, "ConsistentRead": consistent})
}

impl Worker {
    pub async fn create_items(&self) -> Result<(), Error> {
        let attribute = |name: &str| {
            let (name, r#type) = (name.to_owned(), "S".to_owned());
            Some(KeyAttribute { name, r#type })
        };
        let created = self.client.create_table_with(CreateTableRequest {
            name: TABLE.to_owned(),
            shards: SHARDS,
            replicas: 3,
            partition_key: attribute("p"),
            sort_key: attribute("s"),
        });
        created.await.map(drop)
    }

    /// A random operation on the table.
    pub(super) async fn use_items(&mut self, workload: &Workload) {
        match self.rng.between(0, 99) {
            0 => self.search_large_item().await,
            1..50 => self.update(workload).await,
            50..70 => self.transact_items(workload).await,
            70..90 => self.query(workload).await,
            _ => {
                let mut request = scan(!self.rng.chance(workload.eventual));
                request["Limit"] = self.rng.between(1, 9).into();
                self.read_pages("Scan", request, all_keys().collect()).await;
            }
        }
    }

    fn any_item(&mut self, partition: u64, workload: &Workload) -> Write {
        let key = key(partition, self.rng.between(0, SORT_KEYS - 1));
        let condition = self.condition(workload, TABLE, &key);
        Write::new(TABLE, key, self.value(VALUE_BYTES)).on(condition)
    }

    /// Updates an item, sometimes twice with the same identity.
    async fn update(&mut self, workload: &Workload) {
        let partition = self.rng.between(0, PARTITIONS - 1);
        let write = self.any_item(partition, workload);
        let (_, mut body) = action_of(&write);
        let returns_old = self.rng.chance(0.3);
        body["ReturnValues"] = if returns_old {
            "ALL_OLD"
        } else {
            "UPDATED_NEW"
        }
        .into();
        let request = Request {
            operation: "UpdateItem",
            body: body.to_string(),
            id: u128::from(self.rng.number()) << 64 | u128::from(self.rng.number()),
        };
        let call = Call::Put {
            table: TABLE.to_owned(),
            key: write.key.clone(),
            value: write.value,
            condition: asked_of(&write.condition),
        };
        let token = self.record.begin(self.number, call);
        let first = self.sdk.write(&request, sdk::FIRST, &mut self.rng).await;
        let outcome = match &first {
            Ok(response) => {
                let count = count_of(&response["Attributes"]);
                let count = if returns_old {
                    Some(count.unwrap_or(0) + 1)
                } else {
                    count
                };
                let Some(version) = count else {
                    let what = format!("{body} was answered {response}");
                    return self.complain("updates-return-items", what);
                };
                self.seen.insert((TABLE.to_owned(), write.key), version);
                Outcome::Done(Response::Put { version })
            }
            Err(Failure::ConditionFailed) => Outcome::Refused(Refusal::ConditionFailed),
            Err(Failure::Refused) => Outcome::Refused(Refusal::Other),
            Err(Failure::Unknown) => Outcome::Unknown,
        };
        self.record.end(self.number, token, outcome);
        let certain = |result: &Result<Value, Failure>| {
            matches!(result, Ok(_) | Err(Failure::ConditionFailed))
        };
        if certain(&first) && self.rng.chance(0.2) {
            let again = self.sdk.write(&request, sdk::AGAIN, &mut self.rng).await;
            if certain(&again) && again != first {
                let what = format!("{body} was answered {first:?}, and then {again:?}");
                self.complain("repeated-updates", what);
            }
        }
    }

    /// Updates and checks some items of one partition key, all or none.
    async fn transact_items(&mut self, workload: &Workload) {
        let partition = self.rng.between(0, PARTITIONS - 1);
        let mut writes = BTreeMap::new();
        for _ in 0..self.rng.between(1, 4) {
            let write = self.any_item(partition, workload);
            let checks = write.condition != Condition::Always && self.rng.chance(0.5);
            let write = if checks {
                Write::check(write.table, write.key, write.condition)
            } else {
                write
            };
            writes.insert(write.key.clone(), write);
        }
        let token = self.token();
        let writes = writes.into_values().collect();
        let _ = self.transact_write(writes, Some(&token), true).await;
    }

    /// Reads a range of sort keys, in either direction.
    async fn query(&mut self, workload: &Workload) {
        let partition = self.rng.between(0, PARTITIONS - 1);
        let first = self.rng.between(0, SORT_KEYS - 1);
        let last = self.rng.between(first, SORT_KEYS - 1);
        let backward = self.rng.chance(0.5);
        let mut request = json!({
            "TableName": TABLE,
            "ConsistentRead": !self.rng.chance(workload.eventual),
            "ScanIndexForward": !backward,
            "KeyConditionExpression": "p = :p AND s BETWEEN :first AND :last",
            "ExpressionAttributeValues": {
                ":p": {"S": partition.to_string()},
                ":first": {"S": first.to_string()},
                ":last": {"S": last.to_string()},
            },
        });
        if self.rng.chance(0.5) {
            request["Limit"] = self.rng.between(1, SORT_KEYS).into();
        }
        let mut keys: Vec<_> = (first..=last).map(|sort| key(partition, sort)).collect();
        if backward {
            keys.reverse();
        }
        self.read_pages("Query", request, keys).await;
    }

    /// Reads pages that cover these keys. A query must return them in this order.
    async fn read_pages(&mut self, operation: &str, request: Value, keys: Vec<Bytes>) {
        let consistent = request["ConsistentRead"] == true;
        let at_once = operation == "Query" && consistent && request.get("Limit").is_none();
        let table = || TABLE.to_owned();
        let calls = if at_once {
            let keys = keys.iter().map(|key| (table(), key.clone()));
            vec![Call::TransactGet {
                keys: keys.collect(),
            }]
        } else {
            let get = |key: &Bytes| Call::Get {
                table: table(),
                key: key.clone(),
                consistent,
            };
            keys.iter().map(get).collect()
        };
        let calls = calls.into_iter();
        let tokens: Vec<Token> = calls
            .map(|call| self.record.begin(self.number, call))
            .collect();
        let Ok(found) = pages(&self.client, operation, request.clone()).await else {
            for token in tokens {
                let refused = Outcome::Refused(Refusal::Other);
                self.record.end(self.number, token, refused);
            }
            return;
        };
        let mut returned: Vec<_> = found.iter().map(|(key, _)| key).collect();
        let expected = keys.iter().filter(|key| returned.contains(key));
        let expected: Vec<_> = expected.collect();
        if operation == "Scan" {
            returned.sort();
        }
        if returned != expected {
            let what = format!("{request} returned {returned:?}");
            self.complain("pages-are-in-order", what);
        }
        let items: BTreeMap<_, _> = found.into_iter().collect();
        for (key, (_, count)) in &items {
            self.seen.insert((table(), key.clone()), *count);
        }
        let items: Vec<_> = keys.iter().map(|key| items.get(key).cloned()).collect();
        let responses = if at_once {
            vec![Response::TransactGet { items }]
        } else {
            let got = |item| match item {
                Some((value, version)) => Response::Got { value, version },
                None => Response::Missing,
            };
            items.into_iter().map(got).collect()
        };
        for (token, response) in tokens.into_iter().zip(responses) {
            self.record.end(self.number, token, Outcome::Done(response));
        }
    }

    /// Reads all items, with retries, and records the result as the final state.
    pub async fn read_all_items(&self) {
        let found: BTreeMap<_, _> = self.held_items().await.into_iter().collect();
        for key in all_keys() {
            let item = found.get(&key).cloned();
            self.keep_last(TABLE, key, item);
        }
    }

    async fn held_items(&self) -> Found {
        loop {
            match pages(&self.client, "Scan", scan(true)).await {
                Ok(found) => return found,
                Err(_) => tokio::time::sleep(std::time::Duration::from_millis(100)).await,
            }
        }
    }

    /// Compares eventual scans through every router with a consistent one, when nothing changes any
    /// more.
    pub async fn compare_items(&self) {
        let held = self.held_items().await;
        for (number, router) in self.each_router.iter().enumerate() {
            for _ in 0..6 {
                if let Ok(found) = pages(router, "Scan", scan(false)).await
                    && found != held
                    && self.held_items().await == held
                {
                    let what = format!(
                        "{TABLE} holds {held:?} at rest, and an eventual scan through router {number} finds {found:?}"
                    );
                    self.complain("eventual-reads-at-rest", what);
                }
            }
        }
    }
}
