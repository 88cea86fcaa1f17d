//! The multiplexer's protocol for operations on a data node (`DataNode.Operate`).

use std::sync::Arc;
use std::time::Duration;

use api::internal::{Operation, OperationBatch, OperationResult, operation_result as result};
use api::{Error, Reason};
use environment::Memory;
use model::{Response, codec, limits};

use crate::Answer;
use crate::multiplexer::{Bounds, Protocol};

/// Size of an operation's message in a frame without its content, in bytes.
pub(crate) const OPERATION_FRAME_BYTES: usize = 32;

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
        if let Some(kept) = memory.keep(response.clone()) {
            *response = kept;
        } else {
            let error = no_room(Response::decode(response).ok().as_ref());
            result.kind = Some(result::Kind::Failure(error.into()));
        }
    }
}

/// The same for an answer that was never encoded.
pub(crate) fn count_answer(memory: &Arc<Memory>, answer: &mut Answer) {
    if let Ok(response) = &mut answer.result
        && keep(memory, response).is_none()
    {
        answer.result = Err(no_room(Some(response)));
    }
}

/// `None` if the memory has no room for the response.
fn keep(memory: &Arc<Memory>, response: &mut Response) -> Option<()> {
    match response {
        Response::Item(Some(item)) => item.value = memory.keep(std::mem::take(&mut item.value))?,
        Response::Page(page) => {
            let sizes = page
                .items
                .iter()
                .map(|(key, it)| key.bytes() + it.value.len());
            let bytes = sizes.sum();
            // The items of a page are dropped together, so the first one stands for all.
            if let Some((_, first)) = page.items.first_mut() {
                first.value = memory.keep_for(std::mem::take(&mut first.value), bytes)?;
            }
        }
        // Other large responses have values in many places. These become slices of one buffer.
        other if Memory::counts(codec::encoded_len(other)) => {
            *other = Response::decode(&memory.keep(other.encode())?).ok()?;
        }
        _ => {}
    }
    Some(())
}

/// The error in place of a response that does not fit into memory. `OVERLOADED` promises that nothing
/// was applied, so a write gets another one. The router then asks for its response again.
fn no_room(response: Option<&Response>) -> Error {
    let message = "the router has no free memory for the answer";
    match response {
        Some(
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
    use model::{Content, ItemState, Key, Page, VersionedValue, Written};

    use super::*;

    fn from_another_process(memory: &Arc<Memory>, response: Response) -> Answer {
        let mut results = [api::convert::result_message(1, None, Ok(response))];
        count_responses(memory, &mut results);
        let [result] = results;
        Answer::from(result)
    }

    fn from_this_process(memory: &Arc<Memory>, response: Response) -> Answer {
        let mut answer = Answer::new(Ok(response));
        count_answer(memory, &mut answer);
        answer
    }

    #[test]
    fn a_response_without_room_becomes_an_error() {
        let value = |bytes| VersionedValue {
            value: Bytes::from(vec![7; bytes]),
            version: 1,
        };
        let found = |bytes| Response::Item(Some(value(bytes)));
        let page = |items| {
            Response::Page(Page {
                items: vec![(Key::new("k".into()).unwrap(), value(1000)); items],
                ..Page::default()
            })
        };
        let item = ItemState {
            content: Some(Content::Value(vec![7; 10_000].into())),
            lsn: 1,
            locked: false,
        };
        let written = Response::Written(Written {
            version: 1,
            bytes: 30_000,
            image: Some(vec![7; 30_000].into()),
        });
        let cases = [
            (found(20_000), None),
            (found(30_000), Some(Reason::Overloaded)),
            (Response::Items(vec![item; 2]), None),
            (found(5), None),
            (page(10), None),
            (page(30), Some(Reason::Overloaded)),
            (written, Some(Reason::OutcomeUnknown)),
        ];
        for receive in [from_another_process, from_this_process] {
            let memory = Memory::new(100_000);
            let mut kept = Vec::new();
            for (response, refusal) in cases.clone() {
                let result = receive(&memory, response.clone()).result;
                let expected = refusal.map_or(Ok(&response), Err);
                assert_eq!(result.as_ref().map_err(|it| it.reason), expected);
                kept.push(result);
            }
            assert!((50_000..50_200).contains(&memory.used()));
            drop(kept);
            assert_eq!(memory.used(), 0);
        }
    }
}
