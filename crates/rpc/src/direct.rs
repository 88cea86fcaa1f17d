//! The sender's half of a stream to a data node in this process.
//!
//! The node gets the operations as they are, on the caller's thread. It answers most reads from
//! memory during that call. Only an operation that must wait enters the multiplexer, which limits,
//! cancels and ends it like one that another process has got.

use std::sync::Arc;

use api::internal::OperationBatch;
use environment::Memory;
use model::{Operation, Read};
use tokio::time::Instant;

use crate::local::{Caller, LocalNode, LocalStream};
use crate::multiplexer::{Multiplexer, millis_left};
use crate::operate::{OPERATION_FRAME_BYTES, Operate, count_answer};
use crate::{Answer, Attempt, Envelope, Few, NotSent, Outcome};

/// See the [module](self).
pub(crate) struct Direct {
    stream: Box<dyn LocalStream>,
    multiplexer: Arc<Multiplexer<Operate>>,
    /// Counts the memory of the values in the node's answers.
    memory: Option<Arc<Memory>>,
}

impl Direct {
    /// Must be called within a runtime.
    pub(crate) fn open(
        node: &dyn LocalNode,
        multiplexer: Arc<Multiplexer<Operate>>,
        memory: Option<Arc<Memory>>,
    ) -> Self {
        let answers = {
            let multiplexer = Arc::clone(&multiplexer);
            let memory = memory.clone();
            move |correlation, answer| {
                multiplexer.end(correlation, outcome(memory.as_ref(), answer));
            }
        };
        Self {
            stream: node.operate(Box::new(answers)),
            multiplexer,
            memory,
        }
    }

    pub(crate) fn submit(
        &self,
        envelope: Envelope,
        operations: &[Operation],
        deadline: Instant,
    ) -> Few<Attempt> {
        let now = Instant::now();
        let Some(timeout_millis) = millis_left(deadline, now) else {
            let refuse = |_| Attempt::not_sent(NotSent::TooLate);
            return operations.iter().map(refuse).collect();
        };
        let mut submitted = Submitted {
            direct: self,
            now,
            attempts: Few::with_capacity(operations.len()),
            has_answered: false,
        };
        self.stream
            .take(envelope, operations, timeout_millis, &mut submitted);
        // A node answers this even while its disk or its workers hang.
        let is_for_voucher = matches!(operations, [Operation::Read(Read::Voucher)]);
        if submitted.has_answered && !is_for_voucher {
            self.multiplexer.note_sign_of_life();
        }
        submitted.attempts
    }

    /// Passes the multiplexer's cancellations on. Its frames have operations only if those were
    /// queued just before this stream opened. Their senders try again.
    pub(crate) fn take_frame(&self, frame: OperationBatch) {
        self.stream.cancel(frame.cancelled);
        for operation in frame.operations {
            let outcome = Outcome::NotSent(NotSent::Unreachable);
            self.multiplexer.end(operation.correlation, outcome);
        }
    }
}

impl std::fmt::Debug for Direct {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Direct")
    }
}

fn outcome(memory: Option<&Arc<Memory>>, mut answer: Answer) -> Outcome {
    if let Some(memory) = memory {
        count_answer(memory, &mut answer);
    }
    Outcome::Answer(answer)
}

/// Collects the attempts of one call.
struct Submitted<'a> {
    direct: &'a Direct,
    now: Instant,
    attempts: Few<Attempt>,
    /// The node has answered an operation during the call.
    has_answered: bool,
}

impl Caller for Submitted<'_> {
    fn answer(&mut self, answer: Answer) {
        self.has_answered = true;
        let outcome = outcome(self.direct.memory.as_ref(), answer);
        self.attempts.push(Attempt::Ended(outcome));
    }

    fn wait(&mut self, operation: &Operation) -> Option<u64> {
        let bytes = OPERATION_FRAME_BYTES + operation.encoded_len();
        let waiting = self.direct.multiplexer.begin(bytes, self.now);
        let correlation = waiting.as_ref().ok().map(crate::Waiting::correlation);
        self.attempts.push(waiting.into());
        correlation
    }
}

#[cfg(test)]
mod tests;
