//! An operation on its way through the node. Every operation gets exactly one answer.
//!
//! Operations arrive over a stream, from a router or forwarded by another node. The operation's
//! [`Reply`] travels with it: to the worker, with a Raft entry, to the applier. The part that has
//! the result answers. A reply that is dropped without an answer returns `OUTCOME_UNKNOWN`, so that
//! no caller waits for an operation that was lost.
//!
//! If the caller has gone, the node drops the operation unless it has started; see
//! [`Reply::is_cancelled`]. It answers such an operation, too.

use std::fmt;
use std::sync::Arc;

use api::{Error, Reason};
use futures::future::BoxFuture;
use model::{NodeId, Operation, Response, ShardId};
use raft::{Index, Voucher};

use crate::admission::Permit;

/// The shard's response, or why the shard could not be asked.
pub type ShardResult = Result<Response, Error>;

/// The destination of answers.
pub trait ReplySink: Send + Sync {
    /// Sends an answer. `leader` is the shard's leader, as far as is known. Must not block.
    fn answer(&self, correlation: u64, leader: Option<NodeId>, answer: ShardResult);

    /// The same for a command that the entry at this index has applied. Without the index, the
    /// router asks the leader for its own writes.
    fn answer_at(&self, correlation: u64, leader: Option<NodeId>, answer: ShardResult, _: Index) {
        self.answer(correlation, leader, answer);
    }

    /// Runs work that may take long, on a thread that may wait.
    fn run(&self, work: Box<dyn FnOnce() + Send>) {
        work();
    }

    /// Whether so many answers are waiting to be fetched that no large one should be added.
    fn is_full(&self) -> bool {
        false
    }

    /// Whether the caller has cancelled the operation. It must still be answered.
    fn is_cancelled(&self, _correlation: u64) -> bool {
        false
    }

    /// Completes when the caller cancels the operation.
    fn cancelled(&self, _correlation: u64) -> BoxFuture<'_, ()> {
        Box::pin(std::future::pending())
    }
}

/// The obligation to answer one operation.
pub struct Reply {
    sink: Option<Arc<dyn ReplySink>>,
    correlation: u64,
    write: bool,
    // Held as long as the operation is in flight.
    _permit: Option<Permit>,
}

impl Reply {
    /// Creates a reply that answers through `sink`. `write` determines the answer if the reply is
    /// lost.
    pub fn new(
        sink: Arc<dyn ReplySink>,
        correlation: u64,
        write: bool,
        permit: Option<Permit>,
    ) -> Self {
        Self {
            sink: Some(sink),
            correlation,
            write,
            _permit: permit,
        }
    }

    /// Whether many answers are already waiting for the caller to fetch them.
    pub fn is_crowded(&self) -> bool {
        self.sink.as_ref().is_some_and(|sink| sink.is_full())
    }

    /// Whether the caller has cancelled the operation, as far as is known. If so, the node need not
    /// start it.
    pub fn is_cancelled(&self) -> bool {
        let sink = self.sink.as_ref();
        sink.is_some_and(|sink| sink.is_cancelled(self.correlation))
    }

    /// Completes when the caller cancels the operation, which is rare.
    pub async fn cancelled(&self) {
        match &self.sink {
            Some(sink) => sink.cancelled(self.correlation).await,
            None => std::future::pending().await,
        }
    }

    pub fn answer(mut self, leader: Option<NodeId>, answer: ShardResult) {
        if let Some(sink) = self.sink.take() {
            sink.answer(self.correlation, leader, answer);
        }
    }

    /// See [`ReplySink::answer_at`].
    pub fn answer_at(mut self, leader: Option<NodeId>, answer: ShardResult, index: Index) {
        if let Some(sink) = self.sink.take() {
            sink.answer_at(self.correlation, leader, answer, index);
        }
    }

    /// Answers when `read` has returned, which may take long. Does not wait for it.
    pub fn answer_later(
        self,
        leader: Option<NodeId>,
        read: impl FnOnce() -> ShardResult + Send + 'static,
    ) {
        if let Some(sink) = self.sink.clone() {
            sink.run(Box::new(move || self.answer(leader, read())));
        }
    }

    pub fn fail(self, leader: Option<NodeId>, error: Error) {
        self.answer(leader, Err(error));
    }
}

impl Drop for Reply {
    fn drop(&mut self) {
        let Some(sink) = self.sink.take() else { return };
        let error = if self.write {
            Error::outcome_unknown("the node closed its replica of this shard")
        } else {
            Error::new(
                Reason::NoLeader,
                "the node closed its replica of this shard; retry",
            )
        };
        sink.answer(self.correlation, None, Err(error));
    }
}

impl fmt::Debug for Reply {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Reply({})", self.correlation)
    }
}

/// An operation on its way through the node.
#[derive(Debug)]
pub struct Request {
    pub shard: ShardId,
    pub operation: Operation,
    /// When the caller stops waiting, on the node's monotonic clock.
    pub deadline_millis: u64,
    /// Another node has forwarded the operation. It must not be forwarded again.
    pub forwarded: bool,
    pub shortcut: Option<Shortcut>,
    pub reply: Reply,
}

/// What can spare a consistent read the leader's round.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Shortcut {
    /// The caller only needs its own writes, which the log has up to this index.
    AtLeast(Index),
    /// The same for a busy key. The read does not wait for a replica that lacks the index.
    IfApplied(Index),
    /// A follower was in this term after the read began.
    Vouched(Voucher),
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use locks::Mutex;

    /// Collects answers for tests. The numbers in the second field are the ids of cancelled
    /// operations.
    #[derive(Default)]
    pub(crate) struct Collected(
        pub(crate) Mutex<Vec<(u64, ShardResult)>>,
        pub(crate) Mutex<Vec<u64>>,
    );

    impl ReplySink for Collected {
        fn answer(&self, correlation: u64, _: Option<NodeId>, answer: ShardResult) {
            self.0.lock().push((correlation, answer));
        }

        fn is_cancelled(&self, correlation: u64) -> bool {
            self.1.lock().contains(&correlation)
        }
    }

    #[test]
    fn a_reply_that_is_dropped_still_answers_once() {
        let sink = Arc::new(Collected::default());
        drop(Reply::new(sink.clone(), 1, true, None));
        drop(Reply::new(sink.clone(), 2, false, None));
        Reply::new(sink.clone(), 3, true, None).answer(None, Ok(Response::Item(None)));
        let answers = sink.0.lock();
        let reasons: Vec<_> = answers
            .iter()
            .map(|(c, answer)| (*c, answer.as_ref().err().map(|error| error.reason)))
            .collect();
        let expected = [
            (1, Some(Reason::OutcomeUnknown)),
            (2, Some(Reason::NoLeader)),
            (3, None),
        ];
        assert_eq!(reasons, expected);
    }
}
