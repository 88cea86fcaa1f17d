//! Forwards operations to the node that leads their shard.
//!
//! An operation is forwarded at most once. It is marked as forwarded, and the node that receives it
//! serves or refuses it. An operation that could not be sent was certainly not applied. One that
//! was sent but got no answer may have been. If the caller goes away in the meantime, the leader is
//! notified.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use api::Error;
use api::internal::operation;
use environment::{Clock, Network};
use model::{NodeId, Voucher};
use raft::Index;
use rpc::local::LocalNodes;
use rpc::{Attempt, ConnectionPool, Envelope, NotSent, Outcome, Timing};
use tokio::runtime::Handle;
use tokio::time::Instant;
use watchdog::tasks::spawn_owned_on;

use crate::admission::overloaded;
use crate::operation::{Reply, Request, ShardResult, Shortcut};
use crate::worker::no_leader;

/// Forwards operations. Clones share their connections.
#[derive(Clone)]
pub struct Forwarder {
    nodes: Arc<ConnectionPool>,
    clock: Arc<dyn Clock>,
    /// This node and its incarnation, for vouchers.
    process: (NodeId, u64),
}

impl Forwarder {
    /// Creates a forwarder without connections. It calls the `local` nodes directly.
    pub(crate) fn new(
        process: (NodeId, u64),
        clock: Arc<dyn Clock>,
        network: Arc<dyn Network>,
        local: LocalNodes,
    ) -> Self {
        Self {
            nodes: Arc::new(ConnectionPool::new(network, Timing::default()).with_local(local)),
            clock,
            process,
        }
    }

    /// The connections, for the node's own requests.
    pub(crate) fn pool(&self) -> Arc<ConnectionPool> {
        Arc::clone(&self.nodes)
    }

    /// Updates the connections to match these members. Must be called within a Tokio runtime.
    pub fn set_members(&self, members: &BTreeMap<NodeId, String>) {
        self.nodes.set_members(
            members
                .iter()
                .map(|(&node, address)| (node, address.as_str())),
        );
    }

    /// Forwards an operation to `to`, and returns the answer to the caller.
    pub fn forward(&self, runtime: &Handle, to: NodeId, request: Request) {
        let Request {
            shard,
            operation,
            deadline_millis,
            shortcut,
            reply,
            ..
        } = request;
        let write = operation.is_write();
        let left = deadline_millis.saturating_sub(self.clock.now().monotonic_millis);
        let deadline = Instant::now() + Duration::from_millis(left);
        let shortcut = match shortcut {
            Some(Shortcut::Vouched(voucher)) => Some(operation::Shortcut::from(Voucher {
                replica: voucher.replica.0,
                term: voucher.term.0,
                node: self.process.0,
                incarnation: self.process.1,
            })),
            Some(Shortcut::IfApplied(index)) => Some(operation::Shortcut::IfApplied(index.0)),
            Some(Shortcut::AtLeast(_)) | None => None,
        };
        let envelope = Envelope {
            shortcut,
            forwarded: true,
            ..Envelope::to(shard)
        };
        match self.nodes.submit(to, envelope, &operation, deadline) {
            Attempt::Ended(outcome) => pass_back(reply, to, write, outcome),
            attempt @ Attempt::Running(_) => {
                spawn_owned_on(runtime, async move {
                    // Dropping the attempt cancels the operation, and the leader is notified.
                    let outcome = tokio::select! {
                        biased;
                        outcome = attempt.outcome_by(deadline) => outcome,
                        () = reply.cancelled() => Outcome::Lost,
                    };
                    pass_back(reply, to, write, outcome);
                });
            }
        }
    }
}

fn pass_back(reply: Reply, to: NodeId, write: bool, outcome: Outcome) {
    let index = match &outcome {
        Outcome::Answer(answer) => Index(answer.index),
        Outcome::NotSent(_) | Outcome::Lost => Index(0),
    };
    let (leader, answer) = answer(to, write, outcome);
    reply.answer_at(leader, answer, index);
}

fn answer(to: NodeId, write: bool, outcome: Outcome) -> (Option<NodeId>, ShardResult) {
    match outcome {
        Outcome::Answer(answer) => (answer.leader, answer.result),
        Outcome::NotSent(refused) => (Some(to), Err(not_sent(refused))),
        Outcome::Lost if write => {
            let error = Error::outcome_unknown(
                "the write was sent to the shard's leader, which did not answer",
            );
            (None, Err(error))
        }
        Outcome::Lost => (None, Err(no_leader())),
    }
}

fn not_sent(refused: NotSent) -> Error {
    match refused {
        NotSent::Unreachable | NotSent::TooLate => no_leader(),
        NotSent::Overloaded => {
            overloaded("too many requests are being forwarded to the shard's leader")
        }
    }
}

#[cfg(test)]
mod tests {
    use std::net::SocketAddr;

    use api::{Reason, internal};
    use environment::{Incoming, Socket};
    use futures::future::BoxFuture;
    use model::{Command, Response, ShardId, TableId};
    use prost::Message as _;
    use tokio::sync::{Notify, mpsc};

    use super::*;
    use crate::operation::ReplySink;

    /// A caller that may go away.
    struct Caller {
        gone: Notify,
        answers: mpsc::UnboundedSender<ShardResult>,
    }

    impl ReplySink for Caller {
        fn answer(&self, _: u64, _: Option<NodeId>, answer: ShardResult) {
            let _ = self.answers.send(answer);
        }

        fn cancelled(&self, _: u64) -> BoxFuture<'_, ()> {
            Box::pin(self.gone.notified())
        }
    }

    /// A network that hands the far end of each connection to the test.
    #[derive(Debug)]
    struct Wire(mpsc::UnboundedSender<tokio::io::DuplexStream>);

    impl Network for Wire {
        fn connect(&self, _: &str) -> BoxFuture<'static, std::io::Result<Socket>> {
            let (near, far) = tokio::io::duplex(1 << 16);
            let _ = self.0.send(far);
            Box::pin(async { Ok(Socket::new(near)) })
        }

        fn listen(&self, _: SocketAddr) -> BoxFuture<'static, std::io::Result<Incoming>> {
            Box::pin(std::future::pending())
        }
    }

    #[tokio::test]
    async fn the_leader_hears_that_the_caller_of_a_forwarded_write_has_gone() {
        let clock = Arc::new(environment::SystemClock::default());
        let (wire, mut connections) = mpsc::unbounded_channel();
        let forwarder = Forwarder::new(
            (NodeId(2), 1),
            clock.clone(),
            Arc::new(Wire(wire)),
            LocalNodes::default(),
        );
        let leader = NodeId(1);
        forwarder.set_members(&BTreeMap::from([(leader, "leader:1".to_owned())]));
        let (answers, mut answered) = mpsc::unbounded_channel();
        let gone = Notify::new();
        let caller = Arc::new(Caller { gone, answers });
        let request = Request {
            shard: ShardId {
                table: TableId(1),
                number: 0,
            },
            operation: Command::Seal.into(),
            deadline_millis: clock.now().monotonic_millis + 60_000,
            forwarded: false,
            shortcut: None,
            reply: Reply::new(caller.clone(), 1, true, None),
        };
        forwarder.forward(&Handle::current(), leader, request);

        // The leader reads the stream and never answers.
        let socket = connections.recv().await.unwrap();
        let mut connection = h2::server::handshake(socket).await.unwrap();
        let (call, _response) = connection.accept().await.unwrap().unwrap();
        tokio::spawn(async move { while connection.accept().await.is_some() {} });
        let mut stream = call.into_body();
        let mut next_frame = async || {
            let data = tokio::time::timeout(Duration::from_secs(10), stream.data()).await;
            // gRPC puts five bytes before each message.
            let message = data.unwrap().unwrap().unwrap().slice(5..);
            internal::OperationBatch::decode(message).unwrap()
        };
        let sent = next_frame().await.operations[0].correlation;
        caller.gone.notify_one();
        assert_eq!(next_frame().await.cancelled, [sent]);
        let answer = answered.recv().await;
        assert!(
            matches!(&answer, Some(Err(error)) if error.reason == Reason::OutcomeUnknown),
            "it may be applied there: {answer:?}"
        );
    }

    #[test]
    fn the_caller_gets_the_answer_and_the_leader_that_the_other_node_named() {
        let leader = Some(NodeId(2));
        let refused = Error::new(Reason::NoQuorum, "alone").with("term", 5);
        for result in [Ok(Response::Applied { version: 4 }), Err(refused)] {
            let given = rpc::Answer {
                demand: environment::Demand::default(),
                index: 0,
                leader,
                result: result.clone(),
            };
            let returned = answer(NodeId(1), true, Outcome::Answer(given));
            assert_eq!(returned, (leader, result));
        }
    }
}
