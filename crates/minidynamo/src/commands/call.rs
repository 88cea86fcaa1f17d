//! The way in which commands call DynamoDB's operations, and Lambda's for triggers.
//!
//! A [`Failure`] of a call has the exception and the cause, so no command reads a message. The
//! client retries within its timeout. A long command can also [wait](Call::repeated_for) for a router
//! to return. After an unknown outcome, both repeat only what [`client::is_repeatable`] allows.
//! A command for many items [waits out](Call::waiting_out) a rate limit.

pub(super) mod batch;
pub(super) mod fallback;

use std::fmt::Display;
use std::time::Duration;

use bytes::Bytes;
use client::{Client, Reason};
pub(super) use dynamodb::OperationName as Operation;
use dynamodb::{Exception, item_file};
use environment::jittered;
use futures::future::BoxFuture;
use model::Backoff;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use tokio::time::{Instant, sleep};
pub(super) use triggers::Operation as TriggerOperation;

use super::Context;
use super::throttle::Throttle;
use crate::failure::Failure;

/// The pauses between the attempts of a call, before jitter.
pub(super) const BACKOFF: Backoff = Backoff::new(Duration::from_millis(20), Duration::from_secs(1));

/// An operation of either protocol.
pub(super) trait Named {
    fn name(self) -> &'static str;
}

impl Named for Operation {
    fn name(self) -> &'static str {
        self.name()
    }
}

impl Named for TriggerOperation {
    fn name(self) -> &'static str {
        self.name()
    }
}

/// A request that is ready to be sent. Awaiting it gives the response as a tree.
#[must_use]
pub(super) struct Call {
    client: Client,
    operation: &'static str,
    request: String,
    repeat_for: Duration,
    throttling: Throttling,
}

/// Who waits if the cluster throttles a call.
enum Throttling {
    /// The client, within its timeout.
    Client,
    /// The call, as long as the command makes progress.
    Call(Throttle),
    /// The caller. The call only notes how it has ended.
    Caller(Throttle),
}

impl Call {
    /// A call with the client's timeout. `request` is JSON, as a tree or as text.
    pub(super) fn new(client: &Client, operation: impl Named, request: &impl Display) -> Self {
        Self {
            client: client.clone(),
            operation: operation.name(),
            request: request.to_string(),
            repeat_for: Duration::ZERO,
            throttling: Throttling::Client,
        }
    }

    /// The same for the text of a request with items. If it is long, its numbers get exponents.
    pub(super) fn with_items(client: &Client, operation: Operation, request: String) -> Self {
        Self {
            client: client.clone(),
            operation: operation.name(),
            request: item_file::with_exponents(request.as_bytes()).unwrap_or(request),
            repeat_for: Duration::ZERO,
            throttling: Throttling::Client,
        }
    }

    /// A call with the timeout for administration.
    pub(super) fn admin(context: &Context, operation: impl Named, request: &impl Display) -> Self {
        let client = context.client.with_timeout(context.admin_timeout);
        Self::new(&client, operation, request)
    }

    /// Tries again while the cluster is unavailable or busy, as during a router's restart. `limit`
    /// counts from the first failure, so that a router that hangs does not use it up.
    pub(super) fn repeated_for(mut self, limit: Duration) -> Self {
        self.repeat_for = limit;
        self
    }

    /// Tries again while the cluster throttles it, as long as the command makes progress.
    pub(super) fn waiting_out(mut self, throttle: &Throttle) -> Self {
        self.client = self.client.without_overload_retries();
        self.throttling = Throttling::Call(throttle.clone());
        self
    }

    /// Fails at once if the cluster throttles it. For a caller that waits itself, because its next
    /// request differs.
    pub(super) fn noted_by(mut self, throttle: &Throttle) -> Self {
        self.client = self.client.without_overload_retries();
        self.throttling = Throttling::Caller(throttle.clone());
        self
    }

    /// Whether the same request may be sent again after this failure, and may then succeed.
    pub(super) fn may_repeat_after(&self, failure: &Failure) -> bool {
        if failure.is(Reason::OutcomeUnknown) {
            return client::is_repeatable(self.operation, &self.request)
                || mutant!(CommandRepeatsAnyWrite);
        }
        failure.is_temporary()
    }

    /// Returns the response as a type of the caller.
    pub(super) async fn parsed<T: DeserializeOwned>(self) -> Result<T, Failure> {
        parse(&self.send().await?)
    }

    /// Returns the response as it is. That of `TagResource` is empty, which is no JSON.
    pub(super) async fn send(&self) -> Result<Bytes, Failure> {
        self.repeat(|| self.attempt()).await
    }

    async fn attempt(&self) -> Result<Bytes, client::Error> {
        let send = || self.client.dynamodb(self.operation, &self.request);
        match &self.throttling {
            Throttling::Client => send().await,
            Throttling::Call(throttle) => throttle.wait_out(send).await,
            Throttling::Caller(throttle) => {
                let result = send().await;
                throttle.note(&result);
                result
            }
        }
    }

    async fn repeat<F>(&self, attempt: impl Fn() -> F) -> Result<Bytes, Failure>
    where
        F: Future<Output = Result<Bytes, client::Error>>,
    {
        let mut first_failure = None;
        let mut backoff = BACKOFF;
        let mut is_in_doubt = false;
        loop {
            let failure = match attempt().await {
                Ok(response) => return Ok(response),
                Err(error) => failure_of(error),
            };
            is_in_doubt |= failure.is(Reason::OutcomeUnknown);
            let waited = first_failure.get_or_insert_with(Instant::now).elapsed();
            let has_waited_out =
                matches!(self.throttling, Throttling::Call(_)) && failure.is(Reason::Overloaded);
            if !self.may_repeat_after(&failure) || has_waited_out || waited >= self.repeat_for {
                return Err(if is_in_doubt {
                    in_doubt(failure)
                } else {
                    failure
                });
            }
            sleep(jittered(backoff.take())).await;
        }
    }
}

impl IntoFuture for Call {
    type Output = Result<Value, Failure>;
    type IntoFuture = BoxFuture<'static, Self::Output>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(self.parsed())
    }
}

fn failure_of(error: client::Error) -> Failure {
    let failure = Failure::from(fallback::with_codes(error));
    if failure.has_exception(Exception::UnknownOperation.name()) {
        return Failure {
            details: failure.details,
            ..too_old()
        };
    }
    failure
}

/// The last attempt's own reason would promise that nothing was written.
fn in_doubt(last: Failure) -> Failure {
    if last.is(Reason::OutcomeUnknown) {
        return last;
    }
    let message = format!("no confirmation arrived (last answer: {})", last.message);
    client::Error::from(api::Error::outcome_unknown(message)).into()
}

pub(super) fn too_old() -> Failure {
    Failure::new("the router is too old for this command: upgrade all routers")
}

/// Reads a response, or a part of one.
pub(super) fn parse<'a, T: Deserialize<'a>>(response: &'a [u8]) -> Result<T, Failure> {
    serde_json::from_slice(response).map_err(|error| unreadable(&error))
}

pub(super) fn unreadable(error: &impl std::fmt::Display) -> Failure {
    Failure::new(format!(
        "can't read the router's answer: {error}; use the command of its version"
    ))
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    fn refusal(reason: Reason) -> client::Error {
        api::Error::new(reason, "why").into()
    }

    /// The reason that a call reports and its attempts, if these fail first.
    fn outcome(operation: Operation, failures: &[Reason]) -> (Option<&'static str>, usize) {
        let mut builder = tokio::runtime::Builder::new_current_thread();
        builder.enable_time().build().unwrap().block_on(async {
            // It opens no connection, because the attempts below don't use it.
            let client = Client::connect(["http://127.0.0.1:1"]).unwrap();
            let call = Call::new(&client, operation, &"{}").repeated_for(Duration::MAX);
            let attempts = Cell::new(0);
            let attempt = || {
                let failure = failures.get(attempts.replace(attempts.get() + 1));
                std::future::ready(failure.map_or(Ok(Bytes::new()), |it| Err(refusal(*it))))
            };
            let result = call.repeat(attempt).await;
            (result.err().map(|it| it.reason), attempts.get())
        })
    }

    #[test]
    fn an_unknown_outcome_is_repeated_only_if_that_is_safe_and_is_never_denied() {
        use Operation::{CreateTable, EndChanges};
        use Reason::{InvalidRequest, NoQuorum, OutcomeUnknown};
        let unknown = Some("OUTCOME_UNKNOWN");
        for (operation, failures, expected) in [
            (CreateTable, &[NoQuorum][..], (None, 2)),
            (CreateTable, &[InvalidRequest], (Some("INVALID_REQUEST"), 1)),
            (CreateTable, &[OutcomeUnknown], (unknown, 1)),
            (EndChanges, &[OutcomeUnknown, NoQuorum], (None, 3)),
            (EndChanges, &[OutcomeUnknown, InvalidRequest], (unknown, 2)),
        ] {
            assert_eq!(
                outcome(operation, failures),
                expected,
                "{operation:?} {failures:?}"
            );
        }
    }

    #[test]
    fn the_mutant_is_noticed() {
        let test = an_unknown_outcome_is_repeated_only_if_that_is_safe_and_is_never_denied;
        assert!(mutants::is_noticed(
            mutants::Mutant("CommandRepeatsAnyWrite"),
            test
        ));
    }

    /// The client can't use the crate `dynamodb`, so it has the operations' names as texts.
    #[test]
    fn the_client_repeats_each_operation_that_only_reads() {
        use Operation::{
            BatchExecuteStatement, BatchWriteItem, EndChanges, ExecuteStatement,
            ExecuteTransaction, GetChanges,
        };
        for &operation in Operation::ALL {
            let expected = match operation {
                BatchExecuteStatement | ExecuteStatement | ExecuteTransaction => false,
                BatchWriteItem | EndChanges | GetChanges => true,
                _ => operation.right() == dynamodb::access::Right::Read,
            };
            assert_eq!(
                client::is_repeatable(operation.name(), "{}"),
                expected,
                "{operation:?}"
            );
        }
    }

    #[test]
    fn an_unknown_operation_asks_for_an_upgrade() {
        let error =
            api::Error::invalid("body", "any text").with_exception("UnknownOperationException");
        let message = failure_of(error.into()).message;
        assert!(message.contains("upgrade"), "{message}");
    }
}
