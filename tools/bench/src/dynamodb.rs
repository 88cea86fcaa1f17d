//! DynamoDB's protocol as a load target, for Mini-DynamoDB and for an emulator.
//!
//! Requests have the headers that AWS's SDKs send, in their real size. The signature is invented,
//! because both servers accept any.

use std::fmt::Write as _;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use load::{Item, Target};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::sync::Mutex;
use tokio::time::timeout;

use crate::points::{ITEM_BYTES, Work};

/// The number of items with the same partition key. They differ in the sort key.
const ITEMS_PER_PARTITION: u64 = 10;
/// The largest batch that DynamoDB accepts.
const BATCH_ITEMS: usize = 25;
/// How long a client waits for a response.
const DEADLINE: Duration = Duration::from_secs(20);
/// What the longest response needs: ten items as JSON, and headers.
const BUFFER_BYTES: usize = 8 << 10;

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
    pub(crate) fn new(address: &str, work: Work, keys: u64) -> Self {
        let connection = Connection {
            address: address.to_owned(),
            stream: None,
        };
        Self {
            work,
            keys,
            connection: Arc::new(Mutex::new(connection)),
        }
    }

    pub(crate) fn clients(address: &str, work: Work, keys: u64, count: u32) -> Vec<Self> {
        (0..count).map(|_| Self::new(address, work, keys)).collect()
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

/// An HTTP/1.1 connection. It costs the machine as little as possible, because the servers run on
/// the same one.
#[derive(Debug)]
struct Connection {
    address: String,
    /// `None` before the first request and after an error.
    stream: Option<TcpStream>,
}

impl Connection {
    /// Sends a request and returns the body of the response. Any status except 200 is an error.
    async fn call(&mut self, operation: &str, body: &str) -> Result<Vec<u8>, String> {
        let to_text = |error: std::io::Error| error.kind().to_string();
        let mut stream = if let Some(stream) = self.stream.take() {
            stream
        } else {
            let stream = TcpStream::connect(&self.address).await.map_err(to_text)?;
            stream.set_nodelay(true).map_err(to_text)?;
            stream
        };
        let request = request(&self.address, operation, body);
        stream
            .write_all(request.as_bytes())
            .await
            .map_err(to_text)?;
        let mut received = Vec::with_capacity(BUFFER_BYTES);
        loop {
            let count = stream.read_buf(&mut received).await.map_err(to_text)?;
            if count == 0 {
                return Err("the connection was closed".to_owned());
            }
            if let Some((is_success, start)) = response(&received) {
                self.stream = Some(stream);
                let body = received.split_off(start);
                return if is_success {
                    Ok(body)
                } else {
                    Err(exception(&body))
                };
            }
        }
    }
}

/// A request as AWS's SDK for JavaScript sends it.
fn request(host: &str, operation: &str, body: &str) -> String {
    let streams = ["DescribeStream", "GetShardIterator", "GetRecords"];
    let service = if streams.contains(&operation) {
        "DynamoDBStreams"
    } else {
        "DynamoDB"
    };
    format!(
        "POST / HTTP/1.1\r\n\
         content-type: application/x-amz-json-1.0\r\n\
         x-amz-target: {service}_20120810.{operation}\r\n\
         x-amz-user-agent: aws-sdk-js/3.940.0\r\n\
         user-agent: aws-sdk-js/3.940.0 ua/2.1 os/linux#6.1.0 lang/js md/nodejs#20.19.2 api/dynamodb#3.940.0 m/E,N\r\n\
         host: {host}\r\n\
         amz-sdk-invocation-id: {}\r\n\
         amz-sdk-request: attempt=1; max=3\r\n\
         x-amz-date: 20261221T120000Z\r\n\
         x-amz-content-sha256: e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855\r\n\
         authorization: AWS4-HMAC-SHA256 Credential=AKIAIOSFODNN7EXAMPLE/20261221/eu-west-1/dynamodb/aws4_request, \
         SignedHeaders=amz-sdk-invocation-id;amz-sdk-request;content-length;content-type;host;x-amz-content-sha256;x-amz-date;x-amz-target;x-amz-user-agent, \
         Signature=fe5f80f77d5fa3beca038a248ff027d0445342fe2855ddc963176630326f1024\r\n\
         connection: keep-alive\r\n\
         content-length: {}\r\n\r\n{body}",
        uuid(),
        body.len()
    )
}

fn uuid() -> String {
    let digits = format!("{:032x}", rand::random::<u128>());
    let parts = [0..8, 8..12, 12..16, 16..20, 20..32].map(|part| &digits[part]);
    parts.join("-")
}

/// Whether a response has status 200, and the start of its body. `None` until all of it has
/// arrived.
fn response(received: &[u8]) -> Option<(bool, usize)> {
    let head = received.windows(4).position(|end| end == b"\r\n\r\n")?;
    let text = str::from_utf8(&received[..head]).ok()?;
    let mut lines = text.lines();
    let is_success = lines.next()?.split(' ').nth(1)? == "200";
    let length = lines.find_map(|line| {
        let (name, value) = line.split_once(':')?;
        let is_length = name.eq_ignore_ascii_case("content-length");
        is_length.then(|| value.trim().parse::<usize>().ok())?
    })?;
    (received.len() >= head + 4 + length).then_some((is_success, head + 4))
}

/// The exception's name, or the whole body if there is none.
fn exception(body: &[u8]) -> String {
    let text = String::from_utf8_lossy(body);
    let (_, name) = text.split_once('#').unwrap_or_default();
    match name.split_once('"') {
        Some((name, _)) => name.to_owned(),
        None => text.into_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_are_spread_over_partitions_of_ten_items() {
        let items = Items::new("", Work::Query, 1000);
        let key = |number: u64| items.split(format!("user{number:010}").as_bytes());
        assert_eq!((key(0), key(1), key(100)), ((0, 0), (1, 0), (0, 1)));
        assert_eq!(key(999), (99, 9));
    }

    #[test]
    fn an_item_has_its_size_and_is_json() {
        let items = Items::new("", Work::PutItem, 1000);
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

    #[test]
    fn a_response_is_read_once_it_is_complete() {
        let whole = b"HTTP/1.1 400 Bad Request\r\nContent-Length: 3\r\nx: y\r\n\r\nabc";
        assert_eq!(response(whole), Some((false, whole.len() - 3)));
        assert_eq!(response(&whole[..whole.len() - 1]), None);
        assert_eq!(response(&whole[..30]), None);
        let body = br#"{"__type":"com.amazonaws.dynamodb.v20120810#ThrottlingException"}"#;
        assert_eq!(exception(body), "ThrottlingException");
        assert_eq!(exception(b"x"), "x");
    }
}
