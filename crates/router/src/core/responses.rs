//! Counts each response once, whichever step has ended its request.
//!
//! A request can end early at many places: its signature, its JSON or its table may be wrong. None
//! of them counts. Each front end has one place that all its responses pass, and calls
//! [`Database::count_response`](crate::core::database::Database::count_response) there.
//!
//! The [metrics of requests](super::metrics) count finer steps, such as each item of a batch. A step
//! that fails says so in its request's [visit](super::visit). If no step has, a failed request counts
//! there as `refused`.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicU64, Ordering};

use api::Reason;

#[derive(Debug, Clone, Copy)]
pub(crate) enum Protocol {
    /// With the calls of Lambda and STS on its port.
    Dynamodb,
    Grpc,
}

impl Protocol {
    const NAMES: [&str; 2] = ["dynamodb", "grpc"];
}

/// Why a request has failed, in the classes for which CloudWatch has metrics.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Cause {
    Client,
    Condition,
    Conflict,
    Throttling,
    Server,
}

impl Cause {
    pub(crate) const NAMES: [&str; 5] = ["client", "condition", "conflict", "throttling", "server"];

    fn of(reason: Reason) -> Self {
        match reason {
            Reason::InvalidRequest
            | Reason::IdempotencyMismatch
            | Reason::TableNotFound
            | Reason::TableAlreadyExists
            | Reason::TableNotReady
            | Reason::TooFewNodes
            | Reason::Unauthenticated
            | Reason::PermissionDenied => Self::Client,
            Reason::ConditionFailed => Self::Condition,
            Reason::TransactionConflict | Reason::TransactionCancelled => Self::Conflict,
            Reason::Overloaded | Reason::StorageFull => Self::Throttling,
            Reason::NoQuorum
            | Reason::NoLeader
            | Reason::CoordinationUnavailable
            | Reason::ShardNotHosted
            | Reason::OutcomeUnknown
            | Reason::Corruption => Self::Server,
        }
    }

    /// The first refused item decides. Without one, the transaction has taken too long.
    fn of_cancellation(reasons: &str) -> Self {
        match reasons.split(',').find(|it| *it != "NONE") {
            Some(name) => Reason::from_name(name).map_or(Self::Conflict, Self::of),
            None => Self::Server,
        }
    }
}

/// The steps of one request that have failed, and were counted for that.
#[derive(Debug, Clone, Default)]
pub(crate) struct FailedSteps {
    pub(crate) any: bool,
    /// Clients can send any name, so these tables may not exist.
    pub(crate) tables: BTreeSet<String>,
}

/// What the metrics need to know about a response with an error.
#[derive(Debug, Clone, thiserror::Error)]
#[error("{reason}")]
pub(crate) struct Failed {
    pub(crate) reason: Reason,
    pub(crate) cause: Cause,
    pub(crate) steps: FailedSteps,
}

impl From<Reason> for Failed {
    fn from(reason: Reason) -> Self {
        Self {
            reason,
            cause: Cause::of(reason),
            steps: FailedSteps::default(),
        }
    }
}

impl From<&api::Error> for Failed {
    fn from(error: &api::Error) -> Self {
        let mut failed = Self::from(error.reason);
        if let Some(reasons) = error.metadata.get("reasons") {
            failed.cause = Cause::of_cancellation(reasons);
        }
        failed
    }
}

/// The number of responses with one protocol and outcome.
#[derive(Debug, Clone, Copy)]
pub struct ResponseMetrics {
    /// `dynamodb` or `grpc`.
    pub protocol: &'static str,
    /// `ok`, or the cause of the error.
    pub outcome: &'static str,
    /// Since the start.
    pub count: u64,
}

/// The place after those of the causes.
const OK: usize = Cause::NAMES.len();

#[derive(Debug, Default)]
pub(crate) struct Responses([[AtomicU64; OK + 1]; Protocol::NAMES.len()]);

impl Responses {
    /// `cause` is `None` for a success.
    pub(super) fn count(&self, protocol: Protocol, cause: Option<Cause>) {
        let outcome = cause.map_or(OK, |it| it as usize);
        self.0[protocol as usize][outcome].fetch_add(1, Ordering::Relaxed);
    }

    pub(crate) fn show(&self) -> Vec<ResponseMetrics> {
        let mut shown = Vec::new();
        for (protocol, counts) in Protocol::NAMES.into_iter().zip(&self.0) {
            let outcomes = Cause::NAMES.into_iter().chain(["ok"]);
            shown.extend(
                outcomes
                    .zip(counts)
                    .map(|(outcome, count)| ResponseMetrics {
                        protocol,
                        outcome,
                        count: count.load(Ordering::Relaxed),
                    }),
            );
        }
        shown
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_refused_item_is_the_cause_of_a_cancelled_transaction() {
        for (reasons, cause) in [
            (
                "NONE,CONDITION_FAILED,TRANSACTION_CONFLICT",
                Cause::Condition,
            ),
            ("TRANSACTION_CONFLICT", Cause::Conflict),
            ("TIMESTAMP_TOO_OLD", Cause::Conflict),
            ("INVALID_REQUEST", Cause::Client),
            ("NONE,NONE", Cause::Server),
        ] {
            let error = api::Error::new(Reason::TransactionCancelled, "why");
            let failed = Failed::from(&error.with("reasons", reasons));
            assert_eq!(failed.cause, cause, "{reasons}");
        }
    }
}
