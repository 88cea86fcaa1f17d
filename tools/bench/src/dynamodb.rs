//! DynamoDB's protocol as a load target, for Mini-DynamoDB and for an emulator.

pub(crate) mod dead;

use std::fmt::Write as _;
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use bytes::Bytes;
use load::{Item, Target};
use rand::distr::{Alphanumeric, SampleString as _};
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep, timeout};

use crate::http::{Connection, Endpoint};
use crate::points::{ITEM_BYTES, Work};
use crate::signature::uuid;

/// The number of items with the same partition key. They differ in the sort key.
const ITEMS_PER_PARTITION: u64 = 10;
/// The largest batch that DynamoDB accepts.
const BATCH_ITEMS: usize = 25;
/// How long a client waits for a response.
pub(crate) const DEADLINE: Duration = Duration::from_secs(20);
/// How long a client repeats a batch that fails, and the pause between its attempts.
const BATCH_DEADLINE: Duration = Duration::from_secs(60);
const BATCH_PAUSE: Duration = Duration::from_millis(50);

/// Items take their texts from random places in this one, so that compression gains little.
static TEXT: LazyLock<String> =
    LazyLock::new(|| Alphanumeric.sample_string(&mut rand::rng(), 4 << 20));

/// A client of a table, with a connection of its own.
#[derive(Debug, Clone)]
pub(crate) struct Items {
    /// What gets and puts stand for.
    work: Work,
    /// The number of different keys.
    keys: u64,
    connection: Arc<Mutex<Connection>>,
}

impl Items {
    /// The connection opens with the first request.
    pub(crate) fn new(endpoint: &Endpoint, work: Work, keys: u64) -> Self {
        let connection = Connection::new(endpoint.clone());
        Self {
            work,
            keys,
            connection: Arc::new(Mutex::new(connection)),
        }
    }

    /// Clients that are spread evenly over the endpoints.
    pub(crate) fn clients(endpoints: &[Endpoint], work: Work, keys: u64, count: u32) -> Vec<Self> {
        let endpoints = endpoints.iter().cycle().take(count as usize);
        endpoints.map(|one| Self::new(one, work, keys)).collect()
    }

    /// Opens the connection now, so that its handshake is no part of a run.
    pub(crate) async fn connect(&self) -> Result<(), String> {
        let mut connection = self.connection.lock().await;
        let opened = timeout(DEADLINE, connection.open()).await;
        let opened = opened.map_err(|_| "no response".to_owned())?;
        opened.map_err(|error| error.to_string())
    }

    /// Creates the table, unless it exists. Returns whether it can be used.
    pub(crate) async fn create_table(&self, shards: Option<u32>) -> bool {
        let tags = shards.map_or_else(String::new, |shards| {
            format!(r#","Tags":[{{"Key":"minidynamo:shards","Value":"{shards}"}}]"#)
        });
        let request = format!(
            r#"{{"TableName":"items","BillingMode":"PAY_PER_REQUEST","AttributeDefinitions":[{{"AttributeName":"id","AttributeType":"S"}},{{"AttributeName":"at","AttributeType":"N"}}],"KeySchema":[{{"AttributeName":"id","KeyType":"HASH"}},{{"AttributeName":"at","KeyType":"RANGE"}}]{tags}}}"#
        );
        // An error means that the table exists, or that the server has not started yet.
        let _ = self.call("CreateTable", &request).await;
        let described = self.call("DescribeTable", r#"{"TableName":"items"}"#).await;
        described.is_ok_and(|table| String::from_utf8_lossy(&table).contains(r#""ACTIVE""#))
    }

    pub(crate) async fn call(&self, operation: &str, body: &str) -> Result<Vec<u8>, String> {
        let mut connection = self.connection.lock().await;
        let call = timeout(DEADLINE, connection.call(operation, body));
        call.await.map_err(|_| "no response".to_owned())?
    }

    /// The partition key and the sort key. Adjacent keys have different partition keys, so that
    /// transactions write to several shards.
    fn split(&self, key: &[u8]) -> (u64, u64) {
        let digits = key.iter().filter(|byte| byte.is_ascii_digit());
        let number = digits.fold(0, |number, digit| 10 * number + u64::from(digit - b'0'));
        let partitions = (self.keys / ITEMS_PER_PARTITION).max(1);
        (number % partitions, number / partitions)
    }

    /// The attributes of a key. `prefix` begins the partition key.
    fn key(&self, prefix: &str, number: &[u8]) -> String {
        let (id, at) = self.split(number);
        key(&format!("{prefix}{id:010}"), at)
    }

    fn item(&self, (key, value): &Item) -> String {
        item(self.key("user", key), value.len())
    }

    /// Sends a `BatchWriteItem` until all of it is done. `kind` is `PutRequest` or `DeleteRequest`,
    /// and `field` is where that has its attributes.
    async fn write_batch(
        &self,
        kind: &str,
        field: &str,
        attributes: impl IntoIterator<Item = String>,
    ) -> Result<(), String> {
        let write = |attributes| format!(r#"{{"{kind}":{{"{field}":{{{attributes}}}}}}}"#);
        let writes: Vec<_> = attributes.into_iter().map(write).collect();
        let request = format!(r#"{{"RequestItems":{{"items":[{}]}}}}"#, writes.join(","));
        let deadline = Instant::now() + BATCH_DEADLINE;
        loop {
            let error = match self.call("BatchWriteItem", &request).await {
                Ok(response) if response.ends_with(br#""UnprocessedItems":{}}"#) => return Ok(()),
                Ok(_) => "items stay unprocessed".to_owned(),
                Err(error) => error,
            };
            if Instant::now() >= deadline {
                return Err(error);
            }
            sleep(BATCH_PAUSE).await;
        }
    }
}

/// The attributes of a key.
pub(crate) fn key(id: &str, at: u64) -> String {
    format!(r#""id":{{"S":"{id}"}},"at":{{"N":"{at}"}}"#)
}

/// The attributes of an item of this size.
pub(crate) fn item(key: String, bytes: usize) -> String {
    let mut item = key + r#","visits":{"N":"0"}"#;
    let names = ["name", "street", "city", "notes"];
    // The other attributes and the names have 47 bytes.
    let length = bytes.saturating_sub(47) / names.len();
    for name in names {
        let text = &TEXT[rand::random_range(0..TEXT.len() - length)..][..length];
        // Writing to a string can't fail.
        let _ = write!(item, r#","{name}":{{"S":"{text}"}}"#);
    }
    item
}

fn put_request(item: &str) -> String {
    format!(r#"{{"TableName":"items","Item":{{{item}}}}}"#)
}

fn add_request(key: &str) -> String {
    format!(
        r#"{{"TableName":"items","Key":{{{key}}},"UpdateExpression":"ADD visits :one","ExpressionAttributeValues":{{":one":{{"N":"1"}}}}}}"#
    )
}

/// `more` has further fields, each after a comma.
fn key_request(key: &str, more: &str) -> String {
    format!(r#"{{"TableName":"items","Key":{{{key}}}{more}}}"#)
}

fn query_request(id: &str, more: &str) -> String {
    format!(
        r#"{{"TableName":"items","KeyConditionExpression":"id = :id","ExpressionAttributeValues":{{":id":{{"S":"{id}"}}}}{more}}}"#
    )
}

impl Target for Items {
    type Error = String;

    fn reason(error: &String) -> String {
        error.clone()
    }

    async fn get(&self, key: Bytes) -> Result<bool, String> {
        let (operation, request, items) = if let Some((id, items)) = dead::partition(self.work) {
            let more = format!(r#","ConsistentRead":true,"Limit":{items}"#);
            ("Query", query_request(id, &more), items)
        } else if self.work == Work::Query {
            let id = format!("user{:010}", self.split(&key).0);
            ("Query", query_request(&id, ""), ITEMS_PER_PARTITION)
        } else {
            let more = match self.work {
                Work::ConsistentGetItem => r#","ConsistentRead":true"#,
                _ => "",
            };
            ("GetItem", key_request(&self.key("user", &key), more), 1)
        };
        // As JSON, items are longer. A response without them is much shorter.
        match self.call(operation, &request).await?.len() {
            length if length > items as usize * ITEM_BYTES => Ok(true),
            _ => Err("items are missing".to_owned()),
        }
    }

    async fn put(&self, put: Item) -> Result<(), String> {
        let (operation, request) = match self.work {
            Work::AddToItem => ("UpdateItem", add_request(&self.key("user", &put.0))),
            Work::AddToOneItem => ("UpdateItem", add_request(&self.key("user", b"1"))),
            Work::PutAndDelete => {
                // In partitions of their own, so that reads still find all their items.
                let key = self.key("gone", &put.0);
                let item = item(key.clone(), put.1.len());
                self.call("PutItem", &put_request(&item)).await?;
                ("DeleteItem", key_request(&key, ""))
            }
            _ => ("PutItem", put_request(&self.item(&put))),
        };
        self.call(operation, &request).await.map(drop)
    }

    async fn transact_get(&self, _: Vec<Bytes>) -> Result<bool, String> {
        Err("transactions of reads are not compared".to_owned())
    }

    async fn transact_put(&self, items: Vec<Item>) -> Result<(), String> {
        let put = |item| format!(r#"{{"Put":{}}}"#, put_request(&self.item(item)));
        let puts = items.iter().map(put).collect::<Vec<_>>().join(",");
        // SDKs always send a token.
        let token = uuid();
        let request = format!(r#"{{"ClientRequestToken":"{token}","TransactItems":[{puts}]}}"#);
        self.call("TransactWriteItems", &request).await.map(drop)
    }

    async fn put_many(&self, items: Vec<Item>) -> Result<(), String> {
        for batch in items.chunks(BATCH_ITEMS) {
            let items: Vec<_> = batch.iter().map(|item| self.item(item)).collect();
            self.write_batch("PutRequest", "Item", items).await?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_are_spread_over_partitions_of_ten_items() {
        let items = Items::new(&Endpoint::plain(""), Work::Query, 1000);
        let key = |number: u64| items.split(format!("user{number:010}").as_bytes());
        assert_eq!((key(0), key(1), key(100)), ((0, 0), (1, 0), (0, 1)));
        assert_eq!(key(999), (99, 9));
    }

    #[test]
    fn an_item_has_its_size_and_is_json() {
        let items = Items::new(&Endpoint::plain(""), Work::PutItem, 1000);
        let item = (
            Bytes::from("user0000000012"),
            Bytes::from(vec![0; ITEM_BYTES]),
        );
        let json: serde_json::Value =
            serde_json::from_str(&put_request(&items.item(&item))).unwrap();
        let attributes = json["Item"].as_object().unwrap().iter();
        let size = attributes.map(|(name, value)| {
            let number = value["N"].as_str().map(|_| 2);
            name.len() + number.unwrap_or_else(|| value["S"].as_str().unwrap().len())
        });
        assert!(size.sum::<usize>().abs_diff(ITEM_BYTES) < 4);
    }
}
