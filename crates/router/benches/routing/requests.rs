//! Counts the allocations of whole requests, from the socket to the store and back.
//!
//! A router and a data node serve a table of one shard with one replica. divan counts only the
//! allocations of its own thread, so all their tasks and stages run on that thread. The client
//! builds its requests beforehand, and allocates nothing. The times say little, because the stages
//! poll for work and each write waits for the disk.

use std::io;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use coordination::embedded::Embedded;
use coordination::{Connect, registry};
use datanode::DataNodeService;
use divan::Bencher;
use environment::{Offload, Running, Stage, Step, Threads, Wait};
use router::{DynamoDb, RouterService};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::runtime::Builder;

/// Does nothing in the database, so it shows what all the others have in common.
#[divan::bench(sample_size = 20)]
fn describe_limits(bencher: Bencher<'_, '_>) {
    measure(bencher, "DescribeLimits", &json!({}));
}

#[divan::bench(sample_size = 20)]
fn get_item(bencher: Bencher<'_, '_>) {
    let get = json!({"TableName": "things", "Key": {"pk": {"S": "k0"}}});
    measure(bencher, "GetItem", &get);
}

#[divan::bench(sample_size = 20)]
fn query(bencher: Bencher<'_, '_>) {
    let query = json!({
        "TableName": "things",
        "KeyConditionExpression": "pk = :key",
        "ExpressionAttributeValues": {":key": {"S": "k0"}},
    });
    measure(bencher, "Query", &query);
}

#[divan::bench(sample_size = 20)]
fn put_item(bencher: Bencher<'_, '_>) {
    measure(bencher, "PutItem", &put());
}

#[divan::bench(sample_size = 4)]
fn batch_of_25_puts(bencher: Bencher<'_, '_>) {
    let puts = (0..25).map(|number| json!({"PutRequest": {"Item": item(number)}}));
    let puts: Vec<_> = puts.collect();
    let batch = json!({"RequestItems": {"things": puts}});
    measure(bencher, "BatchWriteItem", &batch);
}

fn put() -> Value {
    json!({"TableName": "things", "Item": item(0)})
}

/// An item of about 300 B.
fn item(number: u32) -> Value {
    json!({
        "pk": {"S": format!("k{number}")},
        "state": {"S": "delivered"},
        "count": {"N": "12"},
        "text": {"S": "x".repeat(270)},
    })
}

fn measure(bencher: Bencher<'_, '_>, operation: &str, body: &Value) {
    let directory = tempfile::tempdir().unwrap();
    let runtime = Builder::new_current_thread().enable_all().build().unwrap();
    let (router, node) = runtime.block_on(start(directory.path()));
    let mut client = runtime.block_on(Client::with_table(router.dynamodb_address().unwrap()));
    let requests = bencher.with_inputs(|| request(operation, body));
    requests.bench_local_refs(|request| {
        let response = runtime.block_on(client.send(request));
        assert!(response.starts_with(OK), "{response}");
    });
    drop(client);
    runtime.block_on(async {
        router.shutdown().await;
        node.shutdown().await;
    });
}

async fn start(directory: &Path) -> (RouterService, DataNodeService) {
    let listen = SocketAddr::from(([127, 0, 0, 1], 0));
    let store = Embedded::in_memory().unwrap();
    registry::initialise(&*store.session()).await.unwrap();
    let store: Arc<dyn Connect> = Arc::new(store);

    let mut of_node = datanode::Options::new(Arc::clone(&store), directory.join("node"), listen);
    of_node.min_free_bytes = Some(0);
    of_node.environment.threads = Arc::new(Tasks);
    of_node.environment.offload = Offload::Inline;
    let mut of_router = router::Options::new(store, listen);
    of_router.dynamodb = Some(DynamoDb {
        default_shards: Some(1),
        default_replicas: Some(1),
        ..DynamoDb::new(listen)
    });
    of_router.allow_single_replica = true;
    of_router.local_nodes = of_node.local_nodes.clone();
    of_router.environment = of_node.environment.clone();

    let node = datanode::start(of_node).await.unwrap();
    node.ready().await.unwrap();
    let router = router::start(of_router).await.unwrap();
    router.ready().await.unwrap();
    (router, node)
}

/// Runs each stage as a task.
#[derive(Debug)]
struct Tasks;

impl Threads for Tasks {
    fn start(&self, mut stage: Box<dyn Stage>) -> io::Result<Box<dyn Running>> {
        tokio::spawn(async move {
            while stage.step(Wait::Never) != Step::Ended {
                tokio::task::yield_now().await;
            }
        });
        Ok(Box::new(Self))
    }
}

impl Running for Tasks {
    /// The only thread can't wait for its own tasks. They end with the runtime.
    fn join(self: Box<Self>) {}
}

/// How a successful response begins.
const OK: &str = "HTTP/1.1 200 ";

/// A request with the headers of an SDK.
fn request(operation: &str, body: &Value) -> String {
    let (body, id) = (body.to_string(), rand::random::<u128>());
    format!(
        "POST / HTTP/1.1\r\n\
         Host: localhost:8000\r\n\
         Content-Type: application/x-amz-json-1.0\r\n\
         X-Amz-Target: DynamoDB_20120810.{operation}\r\n\
         X-Amz-Date: 20260101T000000Z\r\n\
         Authorization: AWS4-HMAC-SHA256 Credential=any/20260101/local/dynamodb/aws4_request, \
         SignedHeaders=host, Signature=0\r\n\
         amz-sdk-invocation-id: {id:032x}\r\n\
         amz-sdk-request: attempt=1\r\n\
         Content-Length: {}\r\n\r\n{body}",
        body.len()
    )
}

struct Client {
    stream: TcpStream,
    response: Vec<u8>,
}

impl Client {
    /// Connects, and creates the table with its first item.
    async fn with_table(address: SocketAddr) -> Self {
        let mut client = Self {
            stream: TcpStream::connect(address).await.unwrap(),
            response: Vec::with_capacity(64 << 10),
        };
        let table = json!({
            "TableName": "things",
            "BillingMode": "PAY_PER_REQUEST",
            "AttributeDefinitions": [{"AttributeName": "pk", "AttributeType": "S"}],
            "KeySchema": [{"AttributeName": "pk", "KeyType": "HASH"}],
        });
        for (operation, body) in [("CreateTable", table), ("PutItem", put())] {
            for attempt in 1..=100 {
                let response = client.send(&request(operation, &body)).await;
                if response.starts_with(OK) {
                    break;
                }
                assert!(attempt < 100, "{response}");
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
        }
        client
    }

    async fn send(&mut self, request: &str) -> &str {
        self.stream.write_all(request.as_bytes()).await.unwrap();
        self.response.clear();
        while missing_bytes(&self.response) != Some(0) {
            let read = self.stream.read_buf(&mut self.response).await.unwrap();
            assert!(read > 0, "the router has closed the connection");
        }
        str::from_utf8(&self.response).unwrap()
    }
}

/// How much of a response has not arrived yet. `None` while its head is incomplete.
fn missing_bytes(response: &[u8]) -> Option<usize> {
    let (head, body) = str::from_utf8(response).ok()?.split_once("\r\n\r\n")?;
    let mut lines = head.lines();
    let length = lines.find_map(|line| line.strip_prefix("content-length: "))?;
    length.parse::<usize>().ok()?.checked_sub(body.len())
}
