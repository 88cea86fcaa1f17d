//! The multiplexer's protocol for operations on a data node (`DataNode.Operate`).

use std::sync::Arc;
use std::time::Duration;

use api::internal::{Operation, OperationBatch, OperationResult, operation_result as result};
use api::{Error, Reason};
use environment::Memory;

use model::{Response, limits};

use crate::Answer;
use crate::multiplexer::{Bounds, Protocol};

/// Size of an operation's message in a frame without its content, in bytes.
const OPERATION_FRAME_BYTES: usize = 32;

/// Limits of the multiplexer to one data node.
pub(crate) const BOUNDS: Bounds = Bounds {
    operations: limits::MAX_NODE_OPERATIONS,
    bytes: limits::MAX_NODE_BYTES / 2,
};

/// The protocol of `DataNode.Operate`.
#[derive(Debug)]
pub enum Operate {}

impl Protocol for Operate {
    type Operation = Operation;
    type Frame = OperationBatch;
    type Result = OperationResult;
    type Answer = Answer;

    fn bytes(operation: &Operation) -> usize {
        OPERATION_FRAME_BYTES + operation.content_bytes()
    }

    fn stamp(operation: &mut Operation, correlation: u64, timeout_millis: u32) {
        operation.correlation = correlation;
        operation.timeout_millis = timeout_millis;
    }

    fn frame(operations: Vec<Operation>, cancelled: Vec<u64>) -> OperationBatch {
        OperationBatch {
            operations,
            cancelled,
        }
    }

    fn correlation(result: &OperationResult) -> u64 {
        result.correlation
    }

    fn answer(result: OperationResult) -> Answer {
        Answer::from(result)
    }
}

/// Counts the memory of the responses' values until the last reference to them is dropped.
pub(crate) fn count_responses(memory: &Arc<Memory>, results: &mut [OperationResult]) {
    for result in results {
        let Some(result::Kind::Response(response)) = &mut result.kind else {
            continue;
        };
        match memory.keep(response.clone()) {
            Some(kept) => *response = kept,
            None => result.kind = Some(result::Kind::Failure(no_room(result.clone()).into())),
        }
    }
}

/// The error in place of a response that does not fit into memory. `OVERLOADED` promises that nothing
/// was applied, so a write gets another one. The router then asks for its response again.
fn no_room(result: OperationResult) -> Error {
    let message = "the router has no free memory for the answer";
    match Answer::from(result).result {
        Ok(
            Response::Item(_)
            | Response::Items(_)
            | Response::Page(_)
            | Response::Changes(_)
            | Response::Links(_)
            | Response::Nearest { .. }
            | Response::FailedFor(_)
            | Response::Rejected(_),
        ) => Error::new(Reason::Overloaded, format!("{message}: try again later"))
            .retry_after(Duration::from_millis(100)),
        _ => Error::outcome_unknown(message),
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use model::{Content, ItemState, VersionedValue, Written};

    use super::*;

    #[test]
    fn a_response_without_room_becomes_an_error() {
        let memory = Memory::new(100_000);
        let found = |bytes| {
            let value = Bytes::from(vec![7; bytes]);
            Response::Item(Some(VersionedValue { value, version: 1 }))
        };
        let item = ItemState {
            content: Some(Content::Value(vec![7; 10_000].into())),
            lsn: 1,
            locked: false,
        };
        let responses = [
            found(20_000),
            found(30_000),
            Response::Items(vec![item; 2]),
            found(5),
            Response::Written(Written {
                version: 1,
                bytes: 30_000,
                image: Some(vec![7; 30_000].into()),
            }),
        ];
        let message = |response| api::convert::result_message(1, None, Ok(response));
        let mut results = responses.map(message);
        count_responses(&memory, &mut results);
        let answers = results.map(|result| Answer::from(result).result);
        assert!(answers[0].is_ok() && answers[2].is_ok() && answers[3].is_ok());
        let error = answers[1].clone().unwrap_err();
        assert_eq!(error.reason, Reason::Overloaded);
        let of_applied_write = answers[4].clone().unwrap_err();
        assert_eq!(of_applied_write.reason, Reason::OutcomeUnknown);
        assert!((40_000..40_100).contains(&memory.used()));
        drop(answers);
        assert_eq!(memory.used(), 0);
    }
}
