//! The HTTP listener for DynamoDB's protocol: its address, its limits and its headers.

use std::io::ErrorKind;
use std::net::TcpListener;
use std::time::Duration;

use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::support::{Cli, Directory, Http, Process, dev};

const MAX_BODY_BYTES: usize = 16 << 20;
const WITHIN: Duration = Duration::from_secs(60);

#[derive(Debug)]
struct Response {
    status: u16,
    head: String,
    body: String,
}

impl Response {
    /// Sends exactly this text, and then closes its side of the connection.
    async fn to(http: &Http, request: &str) -> Self {
        let mut response = String::new();
        let exchange = async {
            let mut stream = TcpStream::connect(&http.0).await?;
            stream.write_all(request.as_bytes()).await?;
            stream.shutdown().await?;
            stream.read_to_string(&mut response).await
        };
        timeout(WITHIN, exchange).await.unwrap().unwrap();
        let (head, body) = response.split_once("\r\n\r\n").unwrap();
        Self {
            status: head.split(' ').nth(1).unwrap().parse().unwrap(),
            head: head.to_owned(),
            body: body.to_owned(),
        }
    }

    fn header(&self, name: &str) -> &str {
        let mut headers = self.head.lines().filter_map(|line| line.split_once(": "));
        let found = headers.find(|(found, _)| *found == name);
        found.unwrap_or_else(|| panic!("no {name} in {self:?}")).1
    }

    /// Checks the status and the headers that SDKs read, and returns the body.
    #[track_caller]
    fn json(&self, status: u16) -> Value {
        assert_eq!(self.status, status, "{self:?}");
        assert_eq!(self.header("content-type"), "application/x-amz-json-1.0");
        let checksum = crc32fast::hash(self.body.as_bytes());
        assert_eq!(self.header("x-amz-crc32"), checksum.to_string());
        assert_eq!(self.header("x-amzn-requestid").len(), 52);
        serde_json::from_str(&self.body).unwrap()
    }
}

/// A valid request up to the header that says how long its body is.
fn head(operation: &str) -> String {
    format!(
        "POST / HTTP/1.1\r\nHost: localhost\r\nX-Amz-Target: DynamoDB_20120810.{operation}\r\n\
         Content-Type: application/x-amz-json-1.0\r\n"
    )
}

fn post(operation: &str, body: &str) -> String {
    let (head, length) = (head(operation), body.len());
    format!("{head}Content-Length: {length}\r\n\r\n{body}")
}

async fn a_body_has_at_most_16_mib(http: &Http) {
    let padded = |bytes: usize| format!("{{{}}}", " ".repeat(bytes - 2));
    for bytes in [MAX_BODY_BYTES - 1, MAX_BODY_BYTES] {
        let listed = Response::to(http, &post("ListTables", &padded(bytes))).await;
        assert_eq!(listed.json(200)["TableNames"], json!(["people"]));
    }
    let (head, bytes) = (head("ListTables"), MAX_BODY_BYTES + 1);
    let body = padded(bytes);
    for request in [
        // The server refuses it before the body arrives.
        format!("{head}Content-Length: {bytes}\r\n\r\n"),
        format!("{head}Transfer-Encoding: chunked\r\n\r\n{bytes:x}\r\n{body}\r\n0\r\n\r\n"),
    ] {
        assert_eq!(Response::to(http, &request).await.status, 413);
    }
}

async fn refused_requests_have_no_effect(http: &Http) {
    let key = json!({ "id": { "S": "refused" } });
    let put = json!({ "TableName": "people", "Item": key });
    let put = post("PutItem", &format!("{put} "));
    // The part that arrives is valid JSON.
    let truncated = Response::to(http, put.trim_end()).await.json(400);
    let repeated_by_sdks = "com.amazonaws.dynamodb.v20120810#ThrottlingException";
    assert_eq!(truncated["__type"], repeated_by_sdks);
    let text = put.replace("application/x-amz-json-1.0", "text/plain");
    assert_eq!(Response::to(http, &text).await.status, 404);
    for (valid, invalid, status, advice) in [
        (
            "Host: localhost",
            "Host: example.com",
            403,
            "--insecure-listen",
        ),
        (
            "Host:",
            "Origin: https://example.com\r\nHost:",
            403,
            "--access-keys",
        ),
        ("POST", "PUT", 405, "POST"),
    ] {
        let error = Response::to(http, &put.replace(valid, invalid))
            .await
            .json(status);
        assert!(
            error["message"].as_str().unwrap().contains(advice),
            "{error}"
        );
    }
    let get = json!({ "TableName": "people", "Key": key, "ConsistentRead": true });
    assert_eq!(http.call("GetItem", get.clone(), "").await, json!({}));
    assert_eq!(Response::to(http, &put).await.json(200), json!({}));
    assert_eq!(http.call("GetItem", get, "").await["Item"], key);
}

async fn health_checks_and_local_web_pages_are_served(http: &Http) {
    let health = Response::to(http, "GET / HTTP/1.1\r\nHost: localhost\r\n\r\n").await;
    assert_eq!((health.status, &*health.body), (200, "healthy: localhost "));
    let head = Response::to(http, "HEAD / HTTP/1.1\r\nHost: localhost\r\n\r\n").await;
    assert_eq!((head.status, &*head.body), (200, ""));
    let origin = "http://localhost:3000";
    let options = format!("OPTIONS / HTTP/1.1\r\nHost: localhost\r\nOrigin: {origin}\r\n\r\n");
    let preflight = Response::to(http, &options).await;
    assert_eq!(preflight.status, 200);
    let allowed = |what: &str| preflight.header(&format!("access-control-allow-{what}"));
    assert_eq!(allowed("origin"), origin);
    assert!(allowed("methods").contains("POST"));
    assert!(allowed("headers").contains("authorization"));
    let foreign = options.replace(origin, "https://example.com");
    assert_eq!(Response::to(http, &foreign).await.status, 403);
}

async fn a_failed_put_returns_the_item_on_request(http: &Http) {
    let item = |n: &str| json!({ "id": { "S": "ada" }, "n": { "N": n } });
    let mut put = json!({
        "TableName": "people",
        "Item": item("1"),
        "ConditionExpression": "attribute_not_exists(id)",
    });
    assert_eq!(http.call("PutItem", put.clone(), "").await, json!({}));
    put["Item"] = item("2");
    for (wanted, returned) in [("NONE", Value::Null), ("ALL_OLD", item("1"))] {
        put["ReturnValuesOnConditionCheckFailure"] = wanted.into();
        let request = post("PutItem", &put.to_string());
        let error = Response::to(http, &request).await.json(400);
        let failed = "com.amazonaws.dynamodb.v20120810#ConditionalCheckFailedException";
        assert_eq!(error["__type"], failed);
        assert_eq!(error["Item"], returned);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_listener_refuses_bad_requests_and_then_serves_good_ones() {
    let directory = Directory::of_this_test();
    let mut dev = dev(&directory).with_variable("MINIDYNAMO_NODES", "1");
    dev.start().await;
    let http = Http::of(&dev);
    http.create_table("people").await;
    a_body_has_at_most_16_mib(&http).await;
    refused_requests_have_no_effect(&http).await;
    health_checks_and_local_web_pages_are_served(&http).await;
    a_failed_put_returns_the_item_on_request(&http).await;
    dev.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_insecure_listener_serves_any_host_name_but_no_foreign_page() {
    let directory = Directory::of_this_test();
    let mut dev = dev(&directory).with_variable("MINIDYNAMO_INSECURE_LISTEN", "true");
    dev.start().await;
    let http = Http::of(&dev);
    let list = post("ListTables", "{}").replace("localhost", "dynamodb:8000");
    assert_eq!(
        Response::to(&http, &list).await.json(200)["TableNames"],
        json!([])
    );
    let from_page = list.replace("Host:", "Origin: http://dynamodb:8000\r\nHost:");
    Response::to(&http, &from_page).await.json(403);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_process_exits_if_the_address_that_it_was_given_is_taken() {
    let directory = Directory::of_this_test();
    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = taken.local_addr().unwrap().to_string();
    let mut dev = dev(&directory).with_variable("MINIDYNAMO_DYNAMODB_LISTEN", &address);
    dev.spawn();
    assert_eq!(dev.wait_end(WITHIN).await.code(), Some(1));
    let said = dev.stderr();
    assert!(said.contains(&address), "{said}");
    assert!(said.contains("choose another --dynamodb-listen"), "{said}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_process_warns_and_continues_if_the_default_address_is_taken() {
    let directory = Directory::of_this_test();
    let taken = TcpListener::bind("127.0.0.1:8000");
    if let Err(error) = &taken {
        assert_eq!(error.kind(), ErrorKind::AddrInUse);
    }
    let mut dev = Process::new(&directory, "dev", ["dev", "--nodes", "1"])
        .with_variable("MINIDYNAMO_LISTEN", "127.0.0.1:0")
        .with_variable("MINIDYNAMO_ADMIN_LISTEN", "127.0.0.1:0");
    dev.start().await;
    if !dev.dynamodb_addresses().is_empty() {
        // Another program had the address and has released it since.
        assert!(taken.is_err(), "{:?}", dev.dynamodb_addresses());
        return;
    }
    let status = Cli::new(dev.address()).ok(&["status"]).await;
    for said in [dev.stderr(), status] {
        let notice = "another program uses 127.0.0.1:8000";
        assert!(said.contains(notice), "{said}");
    }
    dev.terminate().await;
}
