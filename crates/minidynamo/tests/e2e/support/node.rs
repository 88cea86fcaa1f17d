//! A client of a single data node, which behaves like a router.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, SystemTime};

use api::internal::data_node_client::DataNodeClient;
use api::internal::{self, DescribeRequest, DescribeResponse, OperationBatch, OperationResult};
use api::{Error, convert};
use bytes::Bytes;
use items::{EncodedItem, Value};
use model::{
    Action, Command, Condition, Consistency, Key, Operation, Read, RequestId, Response, ShardId,
    VersionedValue, Write,
};
use tokio::task::JoinHandle;
use tonic::Request;
use tonic::transport::Channel;

use super::kv::channel;

static SEQUENCE: AtomicU64 = AtomicU64::new(1);

/// A client for a data node's internal service.
#[derive(Clone)]
pub(crate) struct Direct {
    client: DataNodeClient<Channel>,
}

/// A read in progress.
pub(crate) struct Asked(JoinHandle<Result<Option<String>, Error>>);

impl Asked {
    /// Checks that the result is this value, or an error that permits a retry.
    pub(crate) async fn assert_not_stale(self, value: &str) {
        match self.0.await.unwrap() {
            Ok(read) => assert_eq!(read.as_deref(), Some(value)),
            Err(error) => assert!(error.reason.is_retryable(), "{error}"),
        }
    }
}

impl Direct {
    pub(crate) fn new(address: &str) -> Self {
        Self {
            client: DataNodeClient::new(channel(address)).max_decoding_message_size(16 << 20),
        }
    }

    /// The node's description of its replicas.
    pub(crate) async fn describe(&self) -> Result<DescribeResponse, tonic::Status> {
        let mut request = Request::new(DescribeRequest::default());
        request.set_timeout(Duration::from_secs(5));
        let answer = self.client.clone().describe(request).await?;
        Ok(answer.into_inner())
    }

    /// The number of undecided transactions on the node.
    pub(crate) async fn undecided(&self) -> usize {
        let mut request = Request::new(DescribeRequest {
            undecided_after_millis: 1,
            ..DescribeRequest::default()
        });
        request.set_timeout(Duration::from_secs(5));
        let answer = self.client.clone().describe(request).await.unwrap();
        answer.into_inner().undecided.len()
    }

    /// Sends one operation on its own stream.
    pub(crate) async fn operate(
        &self,
        shard: ShardId,
        operation: Operation,
    ) -> Result<Response, Error> {
        let operation = internal::Operation {
            demand: 0,
            correlation: 7,
            table: shard.table.0,
            shard: shard.number,
            timeout_millis: 5_000,
            forwarded: false,
            shortcut: None,
            kind: Some(operation.into()),
        };
        let batch = OperationBatch {
            operations: vec![operation],
            cancelled: Vec::new(),
        };
        // Keep the stream open until the answer arrives, like a router.
        let (sender, receiver) = tokio::sync::mpsc::channel(1);
        sender.send(batch).await.unwrap();
        let stream = tokio_stream::wrappers::ReceiverStream::new(receiver);
        let exchange = async {
            let mut answers = self.client.clone().operate(stream).await?.into_inner();
            answers.message().await
        };
        let answer = tokio::time::timeout(Duration::from_secs(10), exchange).await;
        let answer = answer.expect("no answer within 10 s, the deadline being 5 s");
        let batch = answer.unwrap().expect("the node ended the stream");
        let [result] = <[OperationResult; 1]>::try_from(batch.results).unwrap();
        assert_eq!(result.correlation, 7);
        match convert::answer(result.kind)? {
            Response::Refused(refusal) => Err(refusal.into()),
            response => Ok(response),
        }
    }

    /// Writes an item and returns its version.
    pub(crate) async fn put(&self, shard: ShardId, key: &str, value: &str) -> Result<u64, Error> {
        let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH);
        let request = RequestId {
            client: u64::from(std::process::id()),
            sequence: SEQUENCE.fetch_add(1, Ordering::Relaxed),
            issued_millis: now.unwrap().as_millis() as u64,
        };
        let attributes = [("key", key.as_bytes()), ("value", value.as_bytes())];
        let item = EncodedItem::of_binary(&attributes).into_bytes();
        let write = Write::new(self::key(key), Action::Put(item), Condition::Always);
        let put = Command::Write { request, write };
        match self.operate(shard, put.into()).await? {
            Response::Applied { version } => Ok(version),
            other => panic!("a put was answered with {other:?}"),
        }
    }

    /// Starts a consistent read without waiting for it. A paused node will process it when it is
    /// resumed.
    pub(crate) fn ask(&self, shard: ShardId, key: &'static str) -> Asked {
        let direct = self.clone();
        Asked(tokio::spawn(
            async move { direct.get(shard, key, true).await },
        ))
    }

    /// Reads an item. With `consistent: false` the node's own replica answers.
    pub(crate) async fn get(
        &self,
        shard: ShardId,
        key: &str,
        consistent: bool,
    ) -> Result<Option<String>, Error> {
        let get = Read::Get {
            key: self::key(key),
            consistency: Consistency::strong_if(consistent),
        };
        match self.operate(shard, Operation::Read(get)).await? {
            Response::Item(item) => {
                let text = |item: VersionedValue| match EncodedItem::from_bytes(item.value)
                    .decode()
                    .remove("value")
                {
                    Some(Value::B(value)) => String::from_utf8(value.to_vec()).unwrap(),
                    other => panic!("an item has the value {other:?}"),
                };
                Ok(item.map(text))
            }
            other => panic!("a get was answered with {other:?}"),
        }
    }
}

fn key(key: &str) -> Key {
    Key::new(Bytes::copy_from_slice(key.as_bytes())).unwrap()
}
