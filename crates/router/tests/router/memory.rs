//! The router's memory is bounded, whatever clients send or leave unfinished.

use std::time::Duration;

use api::{Reason, v1};
use bytes::Bytes;
use h2::SendStream;
use h2::client::{ResponseFuture, SendRequest};
use http::Request;
use prost::Message;
use serde_json::json;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tonic::Code;

use crate::rights::{send, start_with};
use crate::support::cluster::{Client, Cluster};
use crate::support::{eventually, reason};

const MIB: usize = 1 << 20;
const SHORT: Duration = Duration::from_millis(500);

/// An HTTP/2 client that does not finish its requests.
struct Stranger {
    requests: SendRequest<Bytes>,
    open: Vec<SendStream<Bytes>>,
}

impl Stranger {
    async fn connect(client: &Client) -> Self {
        let stream = TcpStream::connect(client.router.address()).await.unwrap();
        let (requests, connection) = h2::client::handshake(stream).await.unwrap();
        tokio::spawn(connection);
        Self {
            requests: requests.ready().await.unwrap(),
            open: Vec::new(),
        }
    }

    /// Announces a message of this length, but sends only its beginning.
    fn begin(&mut self, method: &str, length: usize) -> ResponseFuture {
        let (answer, mut body) = self.call(method);
        let mut data = prefix(length);
        data.push(7);
        body.send_data(data.into(), false).unwrap();
        self.open.push(body);
        answer
    }

    /// Sends a complete request.
    fn ask(&mut self, method: &str, message: &impl Message) -> ResponseFuture {
        let (answer, mut body) = self.call(method);
        let mut data = prefix(message.encoded_len());
        message.encode(&mut data).unwrap();
        body.send_data(data.into(), true).unwrap();
        answer
    }

    fn call(&mut self, method: &str) -> (ResponseFuture, SendStream<Bytes>) {
        let request = Request::post(format!("http://x/minidynamo.v1.KeyValue/{method}"))
            .header("content-type", "application/grpc")
            .header("te", "trailers")
            .body(())
            .unwrap();
        self.requests.send_request(request, false).unwrap()
    }
}

fn prefix(length: usize) -> Vec<u8> {
    let mut prefix = vec![0];
    prefix.extend((length as u32).to_be_bytes());
    prefix
}

/// Whether a call was refused for lack of memory.
async fn is_refused(answer: ResponseFuture, within: Duration) -> bool {
    let waiting = tokio::time::timeout(within, answer);
    let Ok(answer) = waiting.await else {
        return false;
    };
    let answer = answer.unwrap();
    // If the stream was already open, the refusal comes in the trailers.
    let Some(status) = answer.headers().get("grpc-status") else {
        return false;
    };
    assert_eq!(Code::from_bytes(status.as_bytes()), Code::ResourceExhausted);
    true
}

#[tokio::test]
async fn half_sent_messages_take_no_more_than_their_connections_share() {
    let cluster = Cluster::start(3).await;
    let mut options = cluster.options();
    options.request_memory = 32 * MIB;
    let client = Client::start(options).await;
    client.create("people", 1).await.unwrap();
    for method in ["BatchPut", "Operate"] {
        let mut stranger = Stranger::connect(&client).await;
        // A connection's share is a quarter of the memory.
        let first = stranger.begin(method, 5 * MIB);
        let second = stranger.begin(method, 2 * MIB);
        assert!(
            !is_refused(first, SHORT).await && !is_refused(second, SHORT).await,
            "{method}"
        );
        let third = stranger.begin(method, 2 * MIB);
        if method == "BatchPut" {
            assert!(is_refused(third, 10 * SHORT).await);
        }
        client
            .put("people", "k", "others are served")
            .await
            .unwrap();
        client.get("people", "k").await.unwrap();
    }
}

fn get(key: &str) -> v1::GetRequest {
    v1::GetRequest {
        table: "people".to_owned(),
        key: key.to_owned().into(),
        consistent: true,
    }
}

#[tokio::test]
async fn answers_that_are_not_fetched_take_a_bounded_part_and_give_it_back() {
    let cluster = Cluster::start(3).await;
    let mut options = cluster.options();
    options.request_memory = 4 * MIB;
    let client = Client::start(options).await;
    client.create("people", 1).await.unwrap();
    let large = "x".repeat(400_000);
    client.put("people", "large", &large).await.unwrap();
    let mut strangers = Vec::new();
    for _ in 0..6 {
        let mut stranger = Stranger::connect(&client).await;
        // Each response is larger than the client's flow-control window.
        let answers: Vec<_> = (0..10)
            .map(|_| stranger.ask("Get", &get("large")))
            .collect();
        strangers.push((stranger, answers));
    }
    // These responses need 24 MB. Meanwhile other clients have no room for large values, but small
    // ones still work. The strangers ask again, because some of them found no room either.
    let mut other = client.key_value();
    eventually("a large value finds no room", async || {
        for (stranger, answers) in &mut strangers {
            answers.push(stranger.ask("Get", &get("large")));
        }
        let answer = other.get(get("large")).await;
        answer.is_err() && reason(answer) == Reason::Overloaded
    })
    .await;
    client.put("people", "small", "v").await.unwrap();
    let small = client.get("people", "small").await.unwrap();
    assert_eq!(small.as_deref(), Some("v"));
    drop(strangers);
    eventually("there is room again", async || {
        other.get(get("large")).await.is_ok()
    })
    .await;
}

#[tokio::test]
async fn tiny_values_are_limited_in_a_tree_but_not_in_an_item_that_is_put() {
    let (_cluster, router) = start_with(|it| it.request_memory = 4 * MIB).await;
    let list = json!({"L": vec![json!({"NULL": true}); 10_000]});
    let item = json!({"key": {"B": "YQ=="}, "list": list});
    let mut put = json!({"TableName": "existing", "Item": item});
    assert_eq!(send(&router, "admin", "PutItem", &put).await, json!({}));

    put["Unknown"] = list;
    let refusal = send(&router, "admin", "PutItem", &put).await.to_string();
    assert!(refusal.contains("ValidationException"), "{refusal}");
    assert!(refusal.contains("more values than the memory"), "{refusal}");
}

/// Writes frames itself, so that each cancellation arrives together with its call.
#[tokio::test]
async fn a_client_that_cancels_many_calls_keeps_its_connection() {
    const HEADERS: u8 = 1;
    const RST_STREAM: u8 = 3;
    const SETTINGS: u8 = 4;
    const PING: u8 = 6;
    const GOAWAY: u8 = 7;
    const END_HEADERS: u8 = 4;
    const CANCEL: u32 = 8;
    /// `POST http://x/` in HPACK.
    const REQUEST: &[u8] = b"\x83\x86\x84\x01\x01x";

    let mut frames = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".to_vec();
    let mut add = |kind: u8, flags: u8, stream: u32, payload: &[u8]| {
        frames.extend([0, 0, payload.len() as u8, kind, flags]);
        frames.extend(stream.to_be_bytes());
        frames.extend_from_slice(payload);
    };
    add(SETTINGS, 0, 0, &[]);
    for call in 0..500 {
        add(HEADERS, END_HEADERS, 2 * call + 1, REQUEST);
        add(RST_STREAM, 0, 2 * call + 1, &CANCEL.to_be_bytes());
    }
    add(PING, 0, 0, &[0; 8]);

    let cluster = Cluster::start(1).await;
    let client = cluster.router().await;
    let mut socket = TcpStream::connect(client.router.address()).await.unwrap();
    socket.write_all(&frames).await.unwrap();
    loop {
        let mut header = [0_u8; 9];
        socket.read_exact(&mut header).await.unwrap();
        let [_, high, low, kind, ..] = header;
        let mut payload = vec![0_u8; usize::from(u16::from_be_bytes([high, low]))];
        socket.read_exact(&mut payload).await.unwrap();
        assert_ne!(kind, GOAWAY, "{}", payload.escape_ascii());
        if kind == PING {
            break;
        }
    }
}
