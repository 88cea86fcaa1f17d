//! DynamoDB's protocol as a load target, for Mini-DynamoDB and for an emulator.

use std::fmt::Write as _;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use load::{Item, Target};
use tokio::sync::Mutex;
use tokio::time::timeout;

use crate::http::{Connection, Endpoint};
use crate::points::{ITEM_BYTES, Work};
use crate::signature::uuid;

/// The number of items with the same partition key. They differ in the sort key.
const ITEMS_PER_PARTITION: u64 = 10;
/// The largest batch that DynamoDB accepts.
const BATCH_ITEMS: usize = 25;
/// How long a client waits for a response.
const DEADLINE: Duration = Duration::from_secs(20);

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

    /// Creates the table, unless it exists. Returns whether it can be used.
    pub(crate) async fn create_table(&self, shards: u32) -> bool {
        let request = format!(
            r#"{{"TableName":"items","BillingMode":"PAY_PER_REQUEST","AttributeDefinitions":[{{"AttributeName":"id","AttributeType":"S"}},{{"AttributeName":"at","AttributeType":"N"}}],"KeySchema":[{{"AttributeName":"id","KeyType":"HASH"}},{{"AttributeName":"at","KeyType":"RANGE"}}],"Tags":[{{"Key":"minidynamo:shards","Value":"{shards}"}}]}}"#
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

    fn key(&self, key: &[u8]) -> String {
        let (id, at) = self.split(key);
        format!(r#""id":{{"S":"user{id:010}"}},"at":{{"N":"{at}"}}"#)
    }

    /// The attributes of an item of this size.
    fn item(&self, (key, value): &Item) -> String {
        let mut item = self.key(key);
        item.push_str(r#","visits":{"N":"0"}"#);
        let names = ["name", "street", "city", "notes"];
        // The other attributes and the names have 47 bytes.
        let text = "x".repeat(value.len().saturating_sub(47) / names.len());
        for name in names {
            // Writing to a string can't fail.
            let _ = write!(item, r#","{name}":{{"S":"{text}"}}"#);
        }
        item
    }

    fn put_request(&self, item: &Item) -> String {
        format!(r#"{{"TableName":"items","Item":{{{}}}}}"#, self.item(item))
    }
}

impl Target for Items {
    type Error = String;

    fn reason(error: &String) -> String {
        error.clone()
    }

    async fn get(&self, key: Bytes) -> Result<bool, String> {
        let (operation, request, items) = if self.work == Work::Query {
            let (id, _) = self.split(&key);
            let request = format!(
                r#"{{"TableName":"items","KeyConditionExpression":"id = :id","ExpressionAttributeValues":{{":id":{{"S":"user{id:010}"}}}}}}"#
            );
            ("Query", request, ITEMS_PER_PARTITION)
        } else {
            let consistent = match self.work {
                Work::ConsistentGetItem => r#","ConsistentRead":true"#,
                _ => "",
            };
            let request = format!(
                r#"{{"TableName":"items","Key":{{{}}}{consistent}}}"#,
                self.key(&key)
            );
            ("GetItem", request, 1)
        };
        // As JSON, items are longer. A response without them is much shorter.
        match self.call(operation, &request).await?.len() {
            length if length > items as usize * ITEM_BYTES => Ok(true),
            _ => Err("items are missing".to_owned()),
        }
    }

    async fn put(&self, item: Item) -> Result<(), String> {
        let key = match self.work {
            Work::AddToItem => &item.0[..],
            Work::AddToOneItem => b"1",
            _ => {
                return self
                    .call("PutItem", &self.put_request(&item))
                    .await
                    .map(drop);
            }
        };
        let request = format!(
            r#"{{"TableName":"items","Key":{{{}}},"UpdateExpression":"ADD visits :one","ExpressionAttributeValues":{{":one":{{"N":"1"}}}}}}"#,
            self.key(key)
        );
        self.call("UpdateItem", &request).await.map(drop)
    }

    async fn transact_get(&self, _: Vec<Bytes>) -> Result<bool, String> {
        Err("transactions of reads are not compared".to_owned())
    }

    async fn transact_put(&self, items: Vec<Item>) -> Result<(), String> {
        let puts = items
            .iter()
            .map(|item| format!(r#"{{"Put":{}}}"#, self.put_request(item)));
        let puts = puts.collect::<Vec<_>>().join(",");
        // SDKs always send a token.
        let token = uuid();
        let request = format!(r#"{{"ClientRequestToken":"{token}","TransactItems":[{puts}]}}"#);
        self.call("TransactWriteItems", &request).await.map(drop)
    }

    async fn put_many(&self, items: Vec<Item>) -> Result<(), String> {
        for batch in items.chunks(BATCH_ITEMS) {
            let put = |item| format!(r#"{{"PutRequest":{{"Item":{{{}}}}}}}"#, self.item(item));
            let puts = batch.iter().map(put).collect::<Vec<_>>().join(",");
            let request = format!(r#"{{"RequestItems":{{"items":[{puts}]}}}}"#);
            let response = self.call("BatchWriteItem", &request).await?;
            if !response.ends_with(br#""UnprocessedItems":{}}"#) {
                return Err(String::from_utf8_lossy(&response).into_owned());
            }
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
        let json: serde_json::Value = serde_json::from_str(&items.put_request(&item)).unwrap();
        let attributes = json["Item"].as_object().unwrap().iter();
        let size = attributes.map(|(name, value)| {
            let number = value["N"].as_str().map(|_| 2);
            name.len() + number.unwrap_or_else(|| value["S"].as_str().unwrap().len())
        });
        assert!(size.sum::<usize>().abs_diff(ITEM_BYTES) < 4);
    }
}
