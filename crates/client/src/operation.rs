//! Sends one operation to a router, over the connection's [stream](crate::stream) or as a separate
//! call.
//!
//! Both have the same semantics. The stream costs much less on both sides when several operations
//! are in flight, so it is used if it is open. Otherwise the operation is a call.

use api::v1;
use api::v1::operation::Kind as OperationKind;
use api::v1::operation_result::Kind as ResultKind;
use model::limits::MAX_ENTRY_BYTES;
use rpc::multiplexer::{NotSent, Outcome, Protocol as _};
use tonic::Code;

use crate::retry::{Attempt, repeat};
use crate::retry_policy::{Failure, Kind};
use crate::stream::Operate;
use crate::{Client, Error};

/// A larger operation is sent as a separate call.
const LARGE_BYTES: usize = MAX_ENTRY_BYTES;

impl Client {
    /// Sends an operation and extracts its result from the answer.
    pub(crate) async fn operate<T>(
        &self,
        kind: Kind,
        question: OperationKind,
        pick: impl FnOnce(ResultKind) -> Option<T>,
    ) -> Result<T, Error> {
        let timeout = self.data_timeout();
        let send = |attempt: Attempt| attempt.carry(question.clone());
        let answered = repeat(self, kind, timeout, send).await?;
        pick(answered.answer).ok_or_else(|| {
            let message = "the answer does not match the request";
            malformed(kind, message, &self.routers().addresses())
        })
    }
}

/// The error for an invalid answer from a router.
pub(crate) fn malformed(kind: Kind, message: impl Into<String>, routers: &str) -> Error {
    let message = message.into();
    match kind {
        Kind::Read => Error::Foreign {
            router: routers.to_owned(),
            code: Code::Internal,
            message,
        },
        Kind::Write | Kind::Once => api::Error::outcome_unknown(message).into(),
    }
}

impl Attempt {
    /// Sends an operation and waits for its answer.
    async fn carry(self, question: OperationKind) -> Result<ResultKind, Failure> {
        let Some(multiplexer) = self.connection.multiplexer(|| self.key_value()) else {
            return self.call(question).await;
        };
        let operation = v1::Operation {
            kind: Some(question.clone()),
            ..v1::Operation::default()
        };
        // A large operation would delay the others on the stream, and one that exceeds the limit
        // for messages would end the stream.
        if Operate::bytes(&operation) > LARGE_BYTES {
            return self.call(question).await;
        }
        let outcome = match multiplexer.submit(operation, self.until) {
            Ok(waiting) => waiting.await,
            Err(refusal) => Outcome::NotSent(refusal),
        };
        match outcome {
            Outcome::Answer(answer) => answer.map_err(Failure::Service),
            Outcome::Lost => Err(Failure::Lost(format!(
                "{}: the connection closed before the answer arrived",
                self.address
            ))),
            Outcome::NotSent(NotSent::TooLate) => Err(Failure::NotBegun(format!(
                "{}: the deadline passed before the request was sent",
                self.address
            ))),
            // The stream has ended or is full.
            Outcome::NotSent(NotSent::Unreachable | NotSent::Overloaded) => {
                self.call(question).await
            }
        }
    }

    async fn call(self, question: OperationKind) -> Result<ResultKind, Failure> {
        // The router may have started to shut down since the connection was chosen.
        if self.connection.is_closed() {
            let cause = format!("{}: the connection is being closed", self.address);
            return Err(Failure::NotBegun(cause));
        }
        let mut stub = self.key_value();
        macro_rules! call {
            ($call:ident($message:ident) -> $answer:ident) => {
                stub.$call(self.request($message))
                    .await
                    .map(|answer| ResultKind::$answer(answer.into_inner()))
            };
        }
        let answer = match question {
            OperationKind::Get(message) => call!(get(message) -> Get),
            OperationKind::Put(message) => call!(put(message) -> Put),
            OperationKind::Delete(message) => call!(delete(message) -> Delete),
            OperationKind::TransactPut(message) => call!(transact_put(message) -> TransactPut),
            OperationKind::TransactGet(message) => call!(transact_get(message) -> TransactGet),
        };
        answer.map_err(|status| Failure::of(&status, &self.address.to_string()))
    }
}
