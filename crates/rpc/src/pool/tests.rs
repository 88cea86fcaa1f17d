//! Tests with a node that gives every operation the same answer, or none.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use api::internal::data_node_server::DataNode;
use api::internal::{self, OperationBatch, ResultBatch};
use environment::{Incoming, Socket};
use futures::future::BoxFuture;
use futures::stream::{self, BoxStream, StreamExt as _};
use model::limits::{MAX_MESSAGE_BYTES, MAX_REPORT_BYTES};
use model::{Consistency, Read, Response};
use tokio::time::timeout;
use tonic::service::interceptor::InterceptedService;
use tonic::{Request, Response as Reply, Streaming};

use super::*;
use crate::recipient::{OnlyFor, is_misdirected};
use crate::{Answer, Outcome, Waiting};

const NODE: NodeId = NodeId(1);
const SECONDS: Duration = Duration::from_secs(10);

/// How the node handles the next operations.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum Manner {
    #[default]
    Answers,
    IsSilent,
    EndsTheStream,
    /// Connections to the node are never established.
    IsOutOfReach,
    /// It takes connections, but no stream.
    Hangs,
    /// New connections reach another node.
    HasMoved,
}

/// Both the node and the network that leads to it.
#[derive(Debug, Clone, Default)]
struct Echo {
    manner: Arc<Mutex<Manner>>,
    /// The number of operations that arrived, and the addresses that were connected to.
    asked: Arc<AtomicUsize>,
    connected: Arc<Mutex<Vec<String>>>,
    /// The size of the text in its report.
    report_bytes: usize,
}

impl Network for Echo {
    fn connect(&self, address: &str) -> BoxFuture<'static, std::io::Result<Socket>> {
        self.connected.lock().push(address.to_owned());
        if *self.manner.lock() == Manner::IsOutOfReach {
            return Box::pin(std::future::pending());
        }
        let has_moved = *self.manner.lock() == Manner::HasMoved;
        let only_for = OnlyFor(if has_moved { NodeId(2) } else { NODE });
        let (near, far) = tokio::io::duplex(1 << 16);
        let incoming = stream::once(async { std::io::Result::Ok(Socket::new(far)) });
        let service = crate::server_of(Arc::new(self.clone()));
        let server = tonic::transport::Server::builder()
            .add_service(InterceptedService::new(service, only_for))
            .serve_with_incoming(incoming.chain(stream::pending()));
        tokio::spawn(server);
        Box::pin(async { Ok(Socket::new(near)) })
    }

    fn listen(&self, _: std::net::SocketAddr) -> BoxFuture<'static, std::io::Result<Incoming>> {
        Box::pin(std::future::pending())
    }
}

type Results<T> = Result<Reply<T>, Status>;

#[tonic::async_trait]
impl DataNode for Echo {
    type OperateStream = BoxStream<'static, Result<ResultBatch, Status>>;
    type WatchChangesStream = Streaming<internal::ChangeHints>;

    async fn operate(
        &self,
        request: Request<Streaming<OperationBatch>>,
    ) -> Results<Self::OperateStream> {
        while *self.manner.lock() == Manner::Hangs {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        let node = self.clone();
        let answers = request.into_inner().filter_map(move |batch| {
            let operations = batch.map_or_default(|batch| batch.operations);
            node.asked.fetch_add(operations.len(), Ordering::SeqCst);
            let answer = |operation: &internal::Operation| {
                let answer = Ok(Response::Item(None));
                api::convert::result_message(operation.correlation, None, answer)
            };
            let answers = match *node.manner.lock() {
                Manner::Answers | Manner::HasMoved => Some(Ok(ResultBatch {
                    results: operations.iter().map(answer).collect(),
                })),
                Manner::IsSilent | Manner::IsOutOfReach | Manner::Hangs => None,
                Manner::EndsTheStream => Some(Err(Status::unavailable("as told"))),
            };
            std::future::ready(answers)
        });
        Ok(Reply::new(answers.boxed()))
    }

    async fn watch_changes(
        &self,
        _: Request<internal::WatchChangesRequest>,
    ) -> Results<Self::WatchChangesStream> {
        Err(Status::unimplemented("watch_changes"))
    }

    async fn raft(&self, _: Request<Streaming<internal::PeerFrame>>) -> Results<internal::PeerEnd> {
        Err(Status::unimplemented("raft"))
    }

    async fn snapshot(
        &self,
        _: Request<Streaming<internal::SnapshotFrame>>,
    ) -> Results<internal::SnapshotAnswer> {
        Err(Status::unimplemented("snapshot"))
    }

    async fn describe(
        &self,
        _: Request<internal::DescribeRequest>,
    ) -> Results<internal::DescribeResponse> {
        Ok(Reply::new(internal::DescribeResponse {
            trouble: "x".repeat(self.report_bytes),
            ..internal::DescribeResponse::default()
        }))
    }

    async fn verify(
        &self,
        _: Request<internal::VerifyRequest>,
    ) -> Results<internal::VerifyResponse> {
        Err(Status::unimplemented("verify"))
    }

    async fn erase(&self, _: Request<internal::EraseRequest>) -> Results<internal::EraseResponse> {
        Err(Status::unimplemented("erase"))
    }

    async fn destroy(
        &self,
        _: Request<internal::DestroyRequest>,
    ) -> Results<internal::DestroyResponse> {
        Err(Status::unimplemented("destroy"))
    }

    async fn expect(
        &self,
        _: Request<internal::ExpectRequest>,
    ) -> Results<internal::ExpectResponse> {
        Err(Status::unimplemented("expect"))
    }

    async fn change_members(
        &self,
        _: Request<internal::ChangeMembersRequest>,
    ) -> Results<internal::ChangeMembersResponse> {
        Err(Status::unimplemented("change_members"))
    }

    async fn split(&self, _: Request<internal::SplitRequest>) -> Results<internal::SplitResponse> {
        Err(Status::unimplemented("split"))
    }

    async fn stored(
        &self,
        _: Request<internal::StoredRequest>,
    ) -> Results<internal::StoredResponse> {
        Err(Status::unimplemented("stored"))
    }
}

fn nodes(node: Echo) -> ConnectionPool {
    let timing = Timing {
        reconnect: (Duration::from_millis(5), Duration::from_millis(20)),
        ..Timing::default()
    };
    let nodes = ConnectionPool::new(Arc::new(node), timing);
    nodes.set_members([(NODE, "here:1")].into_iter());
    nodes
}

fn submit(nodes: &ConnectionPool) -> Result<Waiting, NotSent> {
    let get = Read::Get {
        key: model::Key::new("k".into()).unwrap(),
        consistency: Consistency::Strong,
    };
    let envelope = Envelope::to(model::ShardId::new(1, 0));
    let deadline = Instant::now() + SECONDS;
    match nodes.submit(NODE, envelope, &Operation::Read(get), deadline) {
        Attempt::Running(waiting) => Ok(waiting),
        Attempt::Ended(Outcome::NotSent(reason)) => Err(reason),
        Attempt::Ended(outcome) => panic!("{outcome:?}"),
    }
}

async fn outcome(nodes: &ConnectionPool) -> Outcome {
    match submit(nodes) {
        Ok(outcome) => timeout(SECONDS, outcome).await.unwrap(),
        Err(reason) => Outcome::NotSent(reason),
    }
}

async fn until(mut holds: impl AsyncFnMut() -> bool) {
    let holds = async {
        while !holds().await {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
    };
    timeout(SECONDS, holds).await.unwrap();
}

async fn is_answered(nodes: &ConnectionPool) -> bool {
    matches!(outcome(nodes).await, Outcome::Answer(_))
}

#[tokio::test]
async fn an_operation_is_answered_over_the_connection_that_is_made_for_it() {
    let answer = Answer {
        demand: environment::Demand::default(),
        index: 0,
        leader: None,
        result: Ok(Response::Item(None)),
    };
    let nodes = nodes(Echo::default());
    assert_eq!(outcome(&nodes).await, Outcome::Answer(answer));
}

#[tokio::test]
async fn a_stream_that_ends_instead_of_an_answer_means_lost_and_is_made_again() {
    let node = Echo::default();
    let nodes = nodes(node.clone());
    assert!(is_answered(&nodes).await);
    *node.manner.lock() = Manner::EndsTheStream;
    assert_eq!(outcome(&nodes).await, Outcome::Lost);
    *node.manner.lock() = Manner::Answers;
    until(async || is_answered(&nodes).await).await;
}

#[tokio::test]
async fn a_node_is_found_where_it_has_moved_to_and_gets_nothing_once_it_is_no_member() {
    let node = Echo::default();
    let nodes = nodes(node.clone());
    assert!(is_answered(&nodes).await);
    nodes.set_members([(NODE, "there:2")].into_iter());
    until(async || node.connected.lock().last().unwrap() == "there:2").await;
    until(async || is_answered(&nodes).await).await;
    *node.manner.lock() = Manner::IsSilent;
    let before = node.asked.load(Ordering::SeqCst);
    let waiting = submit(&nodes).unwrap();
    until(async || node.asked.load(Ordering::SeqCst) > before).await;
    nodes.set_members(std::iter::empty());
    assert_eq!(timeout(SECONDS, waiting).await, Ok(Outcome::Lost));
    assert_eq!(submit(&nodes).map(drop), Err(NotSent::Unreachable));
}

#[tokio::test(start_paused = true)]
async fn what_no_connection_comes_about_for_was_certainly_not_sent_and_the_node_is_tried_again() {
    let node = Echo::default();
    *node.manner.lock() = Manner::IsOutOfReach;
    let begin = Instant::now();
    let nodes = nodes(node.clone());
    let unreachable = Outcome::NotSent(NotSent::Unreachable);
    assert_eq!(outcome(&nodes).await, unreachable);
    assert!(begin.elapsed() < Timing::default().connect_timeout * 2);
    assert!(nodes.is_suspect(NODE, Timing::default().patience));
    // The node is known to be unreachable, so the pool refuses without waiting.
    assert_eq!(submit(&nodes).map(drop), Err(NotSent::Unreachable));
    until(async || node.connected.lock().len() > 1).await;
}

#[tokio::test]
async fn after_a_stream_has_ended_a_node_is_suspect_until_it_accepts_the_next() {
    let node = Echo::default();
    let nodes = nodes(node.clone());
    assert!(is_answered(&nodes).await);
    *node.manner.lock() = Manner::Hangs;
    nodes.set_members([(NODE, "there:2")].into_iter());
    until(async || node.connected.lock().len() > 1 && submit(&nodes).is_ok()).await;
    assert!(nodes.is_suspect(NODE, Duration::MAX));
    *node.manner.lock() = Manner::Answers;
    until(async || !nodes.is_suspect(NODE, Duration::MAX)).await;
}

#[tokio::test]
async fn another_node_at_the_address_gets_no_operation() {
    let node = Echo::default();
    *node.manner.lock() = Manner::HasMoved;
    let nodes = nodes(node.clone());
    assert!(!is_answered(&nodes).await);
    assert_eq!(node.asked.load(Ordering::SeqCst), 0);
    *node.manner.lock() = Manner::Answers;
    until(async || is_answered(&nodes).await).await;
}

#[tokio::test]
async fn a_client_connects_again_only_after_it_has_reached_another_node() {
    let node = Echo::default();
    let network: Arc<dyn Network> = Arc::new(node.clone());
    let client = crate::client_for(NODE, &network, "here:1", &Timing::default()).unwrap();
    for (manner, connections) in [
        (Manner::HasMoved, 1),
        (Manner::Answers, 2),
        (Manner::Answers, 2),
    ] {
        *node.manner.lock() = manner;
        let request = internal::DestroyRequest::default();
        let status = client.clone().destroy(request).await.unwrap_err();
        assert_eq!(is_misdirected(&status), manner == Manner::HasMoved);
        assert_eq!(node.connected.lock().len(), connections);
    }
}

#[cfg(feature = "mutants")]
#[test]
fn a_node_that_answers_for_another_is_noticed() {
    assert!(mutants::is_noticed(
        mutants::Mutant("AnswersForAnotherNode"),
        a_client_connects_again_only_after_it_has_reached_another_node
    ));
}

#[tokio::test]
async fn a_node_s_report_may_be_larger_than_other_messages_up_to_its_own_limit() {
    for (report_bytes, expected) in [
        (MAX_MESSAGE_BYTES + 1, Ok(MAX_MESSAGE_BYTES + 1)),
        (MAX_REPORT_BYTES - 16, Ok(MAX_REPORT_BYTES - 16)),
        (MAX_REPORT_BYTES + 1, Err(tonic::Code::OutOfRange)),
    ] {
        let node: Arc<dyn Network> = Arc::new(Echo {
            report_bytes,
            ..Echo::default()
        });
        let mut client = crate::client_for(NODE, &node, "here:1", &Timing::default()).unwrap();
        let report = client.describe(internal::DescribeRequest::default()).await;
        let bytes = report.map(|it| it.get_ref().trouble.len());
        assert_eq!(bytes.map_err(|it| it.code()), expected);
    }
}
