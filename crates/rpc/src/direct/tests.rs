//! Tests with a node that answers eventual gets and vouches at once, and lets all other operations wait.

use std::time::Duration;

use api::internal::PeerFrame;
use futures::StreamExt as _;
use locks::Mutex;
use model::{Consistency, Key, NodeId, Response, ShardId, Voucher};

use super::*;
use crate::local::Answers;
use crate::multiplexer::Bounds;

const SECOND: Duration = Duration::from_secs(1);

#[derive(Default)]
struct Seen {
    answers: Option<Answers>,
    waiting: Vec<u64>,
    cancelled: Vec<u64>,
}

#[derive(Clone, Default)]
struct Node(Arc<Mutex<Seen>>);

impl LocalNode for Node {
    fn operate(&self, answers: Answers) -> Box<dyn LocalStream> {
        self.0.lock().answers = Some(answers);
        Box::new(self.clone())
    }

    fn raft(&self, _: PeerFrame) {}
}

impl LocalStream for Node {
    fn take(&self, _: Envelope, operations: &[Operation], _: u32, caller: &mut dyn Caller) {
        for operation in operations {
            if *operation == get(Consistency::Eventual) {
                caller.answer(absent());
            } else if *operation == Operation::Read(Read::Voucher) {
                let voucher = Voucher {
                    replica: 1,
                    term: 1,
                    node: NodeId(1),
                    incarnation: 1,
                };
                caller.answer(Answer::new(Ok(Response::Voucher(voucher))));
            } else if let Some(correlation) = caller.wait(operation) {
                self.0.lock().waiting.push(correlation);
            }
        }
    }

    fn cancel(&self, correlations: Vec<u64>) {
        self.0.lock().cancelled.extend(correlations);
    }
}

fn get(consistency: Consistency) -> Operation {
    let key = Key::new("k".into()).unwrap();
    Operation::Read(Read::Get { key, consistency })
}

fn absent() -> Answer {
    Answer::new(Ok(Response::Item(None)))
}

/// A stream on which one operation may wait.
fn open(node: &Node) -> Direct {
    let multiplexer = Multiplexer::new(Bounds {
        operations: 1,
        bytes: 1000,
    });
    Direct::open(node, Arc::new(multiplexer), None)
}

fn submit(direct: &Direct, consistency: Consistency, time: Duration) -> Attempt {
    let envelope = Envelope::to(ShardId::new(1, 0));
    let mut attempts = direct.submit(envelope, &[get(consistency)], Instant::now() + time);
    attempts.pop().unwrap()
}

/// The outcome of an attempt that ends during the call.
fn at_once(direct: &Direct, consistency: Consistency, time: Duration) -> Option<Outcome> {
    match submit(direct, consistency, time) {
        Attempt::Running(_) => None,
        Attempt::Ended(outcome) => Some(outcome),
    }
}

#[tokio::test(start_paused = true)]
async fn only_operations_that_wait_count_against_the_bounds() {
    let node = Node::default();
    let direct = open(&node);
    let waiting = submit(&direct, Consistency::Strong, SECOND);
    let overloaded = Outcome::NotSent(NotSent::Overloaded);
    assert_eq!(
        at_once(&direct, Consistency::Strong, SECOND),
        Some(overloaded)
    );
    let answered = Outcome::Answer(absent());
    assert_eq!(
        at_once(&direct, Consistency::Eventual, SECOND),
        Some(answered.clone())
    );
    let seen = std::mem::take(&mut *node.0.lock());
    assert_eq!(seen.waiting.len(), 1);
    seen.answers.unwrap()(seen.waiting[0], absent());
    assert_eq!(waiting.outcome_by(Instant::now()).await, answered);
    assert_eq!(direct.multiplexer.operations(), 0);
}

#[tokio::test(start_paused = true)]
async fn a_node_that_answers_from_memory_is_not_silent_unless_it_only_vouches() {
    let direct = open(&Node::default());
    let is_suspect = || direct.multiplexer.is_suspect(Instant::now(), SECOND);
    let _waiting = submit(&direct, Consistency::Strong, SECOND);
    tokio::time::advance(SECOND).await;
    let envelope = Envelope::to(ShardId::new(1, 0));
    let question = [Operation::Read(Read::Voucher)];
    let attempts = direct.submit(envelope, &question, Instant::now() + SECOND);
    assert!(matches!(attempts[0], Attempt::Ended(Outcome::Answer(_))));
    assert!(is_suspect());
    at_once(&direct, Consistency::Eventual, SECOND);
    assert!(!is_suspect());
}

#[tokio::test(start_paused = true)]
async fn the_node_hears_of_a_cancellation_and_gets_nothing_that_was_queued_for_a_connection() {
    let node = Node::default();
    let direct = open(&node);
    let mut outgoing = direct.multiplexer.outgoing();
    let message = api::internal::Operation::default();
    let queued = direct.multiplexer.submit(message, Instant::now() + SECOND);
    direct.take_frame(outgoing.next().await.unwrap());
    assert_eq!(
        queued.unwrap().await,
        Outcome::NotSent(NotSent::Unreachable)
    );

    drop(submit(&direct, Consistency::Strong, SECOND));
    direct.take_frame(outgoing.next().await.unwrap());
    let seen = node.0.lock();
    assert_eq!(seen.waiting.len(), 1);
    assert_eq!(seen.cancelled, seen.waiting);
}

#[test]
fn the_node_gets_nothing_after_the_deadline() {
    let direct = open(&Node::default());
    let late = at_once(&direct, Consistency::Eventual, Duration::ZERO);
    assert_eq!(late, Some(Outcome::NotSent(NotSent::TooLate)));
}
