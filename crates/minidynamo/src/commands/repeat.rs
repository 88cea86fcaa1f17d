//! Calls the operations of `changes` and `undo`, which are all safe to repeat.

use std::time::Duration;

use bytes::Bytes;
use client::{Client, Reason};
use model::Backoff;
use serde::Deserialize;
use tokio::time::{Instant, sleep};

use super::backup::wait::TEMPORARY;
use crate::failure::Failure;

/// The pauses between the attempts of a call, before jitter.
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(20), Duration::from_secs(1));

/// Repeats a call while the cluster is unavailable or busy, or another write comes between.
/// `limit` counts from the first failure, so that a router that hangs does not use it up.
pub(super) async fn call(
    client: &Client,
    limit: Duration,
    operation: &str,
    request: &str,
) -> Result<Bytes, Failure> {
    let mut first_failure = None;
    let mut backoff = BACKOFF;
    loop {
        let failure = match client.dynamodb(operation, request).await {
            Ok(response) => return Ok(response),
            Err(error) => Failure::from(error),
        };
        let may_pass =
            TEMPORARY.contains(&failure.exit) || failure.reason == Reason::ConditionFailed.as_str();
        if !may_pass || first_failure.get_or_insert_with(Instant::now).elapsed() >= limit {
            return Err(explain(failure));
        }
        sleep(backoff.take().mul_f64(rand::random_range(0.5..1.0))).await;
    }
}

/// Replaces an old router's error for an unknown operation.
pub(super) fn explain(failure: Failure) -> Failure {
    if failure.message.contains("body: UnknownOperation") {
        return Failure::new("the router is too old for this command: upgrade all routers");
    }
    failure
}

pub(super) fn parse<'a, T: Deserialize<'a>>(response: &'a [u8]) -> Result<T, Failure> {
    serde_json::from_slice(response)
        .map_err(|error| Failure::new(format!("can't read the router's answer: {error}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unknown_operation_asks_for_an_upgrade() {
        let unknown = dynamodb::OperationName::from_name("Newer").unwrap_err();
        let error = client::Error::Service(api::Error::invalid("body", unknown));
        let message = explain(error.into()).message;
        assert!(message.contains("upgrade"), "{message}");
    }
}
