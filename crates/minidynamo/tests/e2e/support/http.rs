use std::io;
use std::time::Duration;

use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpStream, ToSocketAddrs};

use super::{Process, eventually};

/// Sends a GET request and returns the whole response.
pub(crate) async fn http_get(address: impl ToSocketAddrs, path: &str) -> io::Result<String> {
    let mut stream = TcpStream::connect(address).await?;
    let request = format!("GET {path} HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\r\n");
    stream.write_all(request.as_bytes()).await?;
    let mut response = String::new();
    stream.read_to_string(&mut response).await?;
    Ok(response)
}

/// The address of a process's admin HTTP server, from its log.
pub(crate) fn admin_address(process: &Process) -> String {
    let stderr = process.stderr();
    let address = stderr.split("admin HTTP listens on ").last();
    let url = address.unwrap().split_whitespace().next().unwrap();
    let (_, address) = url.split_once("://").unwrap();
    address.to_owned()
}

pub(crate) async fn metrics_of(process: &Process) -> String {
    http_get(admin_address(process), "/metrics").await.unwrap()
}

/// A client of DynamoDB's protocol without an SDK. It can lose responses.
pub(crate) struct Http(pub(crate) String);

impl Http {
    pub(crate) fn of(router: &Process) -> Self {
        let address = router.dynamodb_address();
        Self(address.trim_start_matches("http://").to_owned())
    }

    /// Sends an operation and does not wait for the response.
    pub(crate) async fn send(&self, operation: &str, request: &Value, headers: &str) -> TcpStream {
        let body = request.to_string();
        let mut stream = TcpStream::connect(&self.0).await.unwrap();
        let service = match operation {
            "DescribeStream" | "GetShardIterator" | "GetRecords" => "DynamoDBStreams",
            _ => "DynamoDB",
        };
        let head = format!(
            "POST / HTTP/1.1\r\nHost: {}\r\nX-Amz-Target: {service}_20120810.{operation}\r\n\
             Content-Type: application/x-amz-json-1.0\r\nContent-Length: {}\r\n\
             Connection: close\r\n{headers}\r\n",
            self.0,
            body.len()
        );
        stream.write_all((head + &body).as_bytes()).await.unwrap();
        stream
    }

    pub(crate) async fn call(&self, operation: &str, request: Value, headers: &str) -> Value {
        let mut stream = self.send(operation, &request, headers).await;
        let mut response = String::new();
        stream.read_to_string(&mut response).await.unwrap();
        let (_, body) = response.split_once("\r\n\r\n").unwrap();
        // Operations on tags return nothing.
        let body = if body.is_empty() { "null" } else { body };
        serde_json::from_str(body).unwrap_or_else(|error| panic!("{error}: {response}"))
    }

    /// Creates a table with the partition key `id` and waits until it is active.
    pub(crate) async fn create_table(&self, name: &str) {
        let request = json!({
            "TableName": name,
            "AttributeDefinitions": [{ "AttributeName": "id", "AttributeType": "S" }],
            "KeySchema": [{ "AttributeName": "id", "KeyType": "HASH" }],
            "BillingMode": "PAY_PER_REQUEST",
        });
        let created = self.call("CreateTable", request, "").await;
        assert_eq!(
            created["TableDescription"]["TableStatus"], "CREATING",
            "{created}"
        );
        eventually("the table is active", Duration::from_secs(30), || async {
            let request = json!({ "TableName": name });
            let described = self.call("DescribeTable", request, "").await;
            let active = described["Table"]["TableStatus"] == "ACTIVE";
            active.then_some(()).ok_or(described)
        })
        .await;
    }
}
