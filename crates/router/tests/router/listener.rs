//! The HTTP server for DynamoDB's protocol.

use std::io::Write as _;

use flate2::Compression;
use flate2::write::GzEncoder;
use router::{DynamoDb, Options, RouterService};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use crate::support::cluster::Cluster;
use crate::support::eventually;
use crate::support::flaky::Flaky;

async fn start(mut options: Options) -> RouterService {
    options.dynamodb = Some(DynamoDb::new("127.0.0.1:0".parse().unwrap()));
    router::start(options).await.unwrap()
}

/// Sends a request, closes its side of the connection, and returns the whole response.
async fn send(router: &RouterService, request: &[u8]) -> String {
    let address = router.dynamodb_address().unwrap();
    let mut stream = TcpStream::connect(address).await.unwrap();
    stream.write_all(request).await.unwrap();
    stream.shutdown().await.unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).await.unwrap();
    response
}

async fn health_checks_get(router: &RouterService, status: &str) {
    for check in ["GET /", "HEAD /", "GET /health/ready"] {
        let request = format!("{check} HTTP/1.1\r\nHost: localhost\r\n\r\n");
        let response = send(router, request.as_bytes()).await;
        assert_eq!(response.split(' ').nth(1), Some(status), "{response}");
    }
}

#[tokio::test]
async fn health_checks_fail_until_the_router_is_ready() {
    let cluster = Cluster::start(3).await;
    let way = Flaky::new(&cluster.store);
    way.cut();
    let router = start(cluster.options_through(&way)).await;
    health_checks_get(&router, "503").await;
    way.mend();
    router.ready().await.unwrap();
    health_checks_get(&router, "200").await;
}

#[tokio::test]
async fn refusals_are_counted() {
    let cluster = Cluster::start(0).await;
    let router = start(cluster.options()).await;
    let foreign = "GET / HTTP/1.1\r\nHost: example.com\r\n\r\n";
    let cut_off = "POST / HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\n\
                   Content-Length: 2\r\n\r\n{";
    for request in [foreign, cut_off] {
        send(&router, request.as_bytes()).await;
    }
    let requests = router.metrics()().requests;
    let refused = requests.iter().find(|it| it.operation == "refused");
    let outcomes = &refused.unwrap().outcomes;
    for outcome in ["PERMISSION_DENIED", "OVERLOADED"] {
        assert!(outcomes.contains(&(outcome, 1)), "{outcomes:?}");
    }
}

#[tokio::test]
async fn a_compressed_request_is_executed() {
    let cluster = Cluster::start(0).await;
    let router = start(cluster.options()).await;
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    encoder.write_all(b"{}").unwrap();
    let body = encoder.finish().unwrap();
    let head = format!(
        "POST / HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\n\
         X-Amz-Target: DynamoDB_20120810.DescribeLimits\r\nContent-Encoding: gzip\r\n\
         Content-Length: {}\r\n\r\n",
        body.len()
    );
    let response = send(&router, &[head.into_bytes(), body].concat()).await;
    assert!(response.starts_with("HTTP/1.1 200 "), "{response}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_repeat_gets_the_first_result_although_its_shard_gives_none() {
    let mut cluster = Cluster::start(3).await;
    let router = start(cluster.options()).await;
    router.ready().await.unwrap();
    let call = async |operation: &str, body: &str| {
        let request = format!(
            "POST / HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\n\
             X-Amz-Target: DynamoDB_20120810.{operation}\r\n\
             amz-sdk-invocation-id: 01234567-89ab-cdef-0123-456789abcdef\r\n\
             Content-Length: {}\r\n\r\n{body}",
            body.len()
        );
        send(&router, request.as_bytes()).await
    };
    let create = r#"{"TableName": "counters", "BillingMode": "PAY_PER_REQUEST",
        "AttributeDefinitions": [{"AttributeName": "p", "AttributeType": "S"}],
        "KeySchema": [{"AttributeName": "p", "KeyType": "HASH"}]}"#;
    call("CreateTable", create).await;
    let add = r#"{"TableName": "counters", "Key": {"p": {"S": "a"}}, "ReturnValues": "UPDATED_NEW",
        "UpdateExpression": "ADD n :n", "ExpressionAttributeValues": {":n": {"N": "1"}}}"#;
    let first = r#"{"Attributes":{"n":{"N":"1"}}}"#;
    eventually("the table takes the write", async || {
        call("UpdateItem", add).await.ends_with(first)
    })
    .await;
    for node in &mut cluster.nodes {
        node.stop().await;
    }
    let repeated = call("UpdateItem", add).await;
    assert!(repeated.ends_with(first), "{repeated}");
}
