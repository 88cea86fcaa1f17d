use api::{Error, convert, internal};
use environment::Demand;
use model::{NodeId, Response};

/// The outcome of one attempt to run an operation on a data node.
pub type Outcome = crate::multiplexer::Outcome<Answer>;

/// A data node's answer to an operation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Answer {
    /// The shard's leader, as far as that node knows.
    pub leader: Option<NodeId>,
    /// The shard's response, or why the node could not get one.
    pub result: Result<Response, Error>,
    /// Which clients that node has.
    pub demand: Demand,
    /// The index of the entry that has applied a command. 0 if the node names none.
    pub index: u64,
}

impl Answer {
    /// An answer that has only a result.
    pub fn new(result: Result<Response, Error>) -> Self {
        Self {
            leader: None,
            result,
            demand: Demand::default(),
            index: 0,
        }
    }

    /// The message for another process.
    pub fn into_message(self, correlation: u64) -> internal::OperationResult {
        internal::OperationResult {
            demand: self.demand.0,
            index: self.index,
            ..convert::result_message(correlation, self.leader, self.result)
        }
    }
}

impl From<internal::OperationResult> for Answer {
    fn from(result: internal::OperationResult) -> Self {
        Self {
            leader: (result.leader != 0).then_some(NodeId(result.leader)),
            result: convert::answer(result.kind),
            demand: Demand(result.demand),
            index: result.index,
        }
    }
}
