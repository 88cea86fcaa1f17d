//! Our errors as DynamoDB's.

use ::dynamodb::{Error, Exception};
use api::Reason;

use crate::core::responses::{Cause, Failed};

/// Why an operation has failed.
#[derive(Debug, Clone)]
pub(crate) struct Failure {
    /// What a client of DynamoDB's protocol gets.
    pub(crate) error: Error,
    /// The database's error, if the failure began there. The gRPC tunnel passes it on.
    pub(crate) cause: Option<Box<api::Error>>,
}

impl Failure {
    /// A failure of the database that the protocol reports as this exception.
    pub(super) fn reported_as(exception: Exception, cause: api::Error) -> Self {
        Self {
            error: Error::new(exception, cause.message.clone()),
            cause: Some(Box::new(cause)),
        }
    }

    /// The same failure, with another error for the client.
    pub(super) fn map(self, change: impl FnOnce(Error) -> Error) -> Self {
        Self {
            error: change(self.error),
            cause: self.cause,
        }
    }

    pub(super) fn is_table_not_found(&self) -> bool {
        self.error == Error::table_not_found()
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        Self { error, cause: None }
    }
}

impl From<api::Error> for Failure {
    fn from(cause: api::Error) -> Self {
        Self {
            error: translate(cause.clone()),
            cause: Some(Box::new(cause)),
        }
    }
}

impl From<&Error> for Failed {
    fn from(error: &Error) -> Self {
        let mut failed = Self::from(reason_of(&error.exception));
        match &error.exception {
            Exception::TransactionInProgress => failed.cause = Cause::Conflict,
            Exception::TransactionCanceled(reasons) => {
                let first = reasons.iter().map(|it| it.code).find(|it| *it != "None");
                failed.cause = first.map_or(Cause::Server, cause_of_cancellation);
            }
            _ => {}
        }
        failed
    }
}

fn cause_of_cancellation(code: &str) -> Cause {
    match code {
        "ConditionalCheckFailed" | "DuplicateItem" => Cause::Condition,
        "TransactionConflict" => Cause::Conflict,
        "ThrottlingError" | "ProvisionedThroughputExceeded" | "RequestLimitExceeded" => {
            Cause::Throttling
        }
        _ => Cause::Client,
    }
}

/// For the errors of other services on this port.
pub(super) fn reason_of_status(status: u16) -> Reason {
    match status {
        403 => Reason::PermissionDenied,
        429 => Reason::Overloaded,
        500.. => Reason::OutcomeUnknown,
        _ => Reason::InvalidRequest,
    }
}

/// The closest of our reasons.
pub(crate) fn reason_of(exception: &Exception) -> Reason {
    match exception {
        Exception::ResourceNotFound | Exception::TableNotFound => Reason::TableNotFound,
        Exception::ResourceInUse | Exception::TableAlreadyExists => Reason::TableAlreadyExists,
        Exception::TableInUse => Reason::TableNotReady,
        Exception::LimitExceeded => Reason::TooFewNodes,
        Exception::ConditionalCheckFailed { .. } | Exception::DuplicateItem => {
            Reason::ConditionFailed
        }
        Exception::TransactionConflict => Reason::TransactionConflict,
        Exception::TransactionCanceled(_) => Reason::TransactionCancelled,
        Exception::IdempotentParameterMismatch => Reason::IdempotencyMismatch,
        Exception::Throttling | Exception::Throttled(..) => Reason::Overloaded,
        Exception::AccessDenied => Reason::PermissionDenied,
        Exception::UnrecognizedClient
        | Exception::ExpiredToken
        | Exception::InvalidSignature
        | Exception::MissingAuthenticationToken
        | Exception::IncompleteSignature => Reason::Unauthenticated,
        Exception::InternalServer | Exception::TransactionInProgress => Reason::OutcomeUnknown,
        _ => Reason::InvalidRequest,
    }
}

/// The error for a client of DynamoDB's protocol. See "Errors" in docs/reference/dynamodb.md.
fn translate(error: api::Error) -> Error {
    let exception = match error.reason {
        Reason::InvalidRequest => Exception::Validation,
        Reason::IdempotencyMismatch => {
            let message = "Specified idempotent token was used with different request parameters \
                           within the idempotency window";
            return Error::new(Exception::IdempotentParameterMismatch, message);
        }
        Reason::TableNotFound | Reason::TableNotReady => return Error::table_not_found(),
        Reason::TableAlreadyExists => Exception::ResourceInUse,
        Reason::TooFewNodes => Exception::LimitExceeded,
        Reason::ConditionFailed => return Error::condition_failed(None),
        Reason::Overloaded | Reason::StorageFull => Exception::Throttling,
        Reason::TransactionConflict | Reason::TransactionCancelled => {
            return Error::transaction_conflict();
        }
        Reason::Unauthenticated | Reason::PermissionDenied => Exception::AccessDenied,
        Reason::NoQuorum
        | Reason::NoLeader
        | Reason::CoordinationUnavailable
        | Reason::ShardNotHosted
        | Reason::OutcomeUnknown
        | Reason::Corruption => Exception::InternalServer,
    };
    Error::new(exception, error.message)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// SDKs decide by the status and the type whether they retry.
    #[test]
    fn each_reason_has_its_status_and_type() {
        use Reason as R;
        for (reason, status, name) in [
            (R::NoLeader, 500, "InternalServerError"),
            (R::NoQuorum, 500, "InternalServerError"),
            (R::CoordinationUnavailable, 500, "InternalServerError"),
            (R::OutcomeUnknown, 500, "InternalServerError"),
            (R::ShardNotHosted, 500, "InternalServerError"),
            (R::Corruption, 500, "InternalServerError"),
            (R::Overloaded, 400, "ThrottlingException"),
            (R::StorageFull, 400, "ThrottlingException"),
            (R::TooFewNodes, 400, "LimitExceededException"),
            (R::TransactionConflict, 400, "TransactionConflictException"),
            (R::TransactionCancelled, 400, "TransactionConflictException"),
            (R::InvalidRequest, 400, "ValidationException"),
            (
                R::IdempotencyMismatch,
                400,
                "IdempotentParameterMismatchException",
            ),
            (R::TableNotFound, 400, "ResourceNotFoundException"),
            (R::TableNotReady, 400, "ResourceNotFoundException"),
            (R::TableAlreadyExists, 400, "ResourceInUseException"),
            (R::ConditionFailed, 400, "ConditionalCheckFailedException"),
            (R::Unauthenticated, 400, "AccessDeniedException"),
            (R::PermissionDenied, 400, "AccessDeniedException"),
        ] {
            let error = translate(api::Error::new(reason, "why"));
            let body = String::from_utf8(error.body()).unwrap();
            assert_eq!(error.status(), status, "{reason:?}");
            assert!(body.contains(&format!("#{name}\"")), "{reason:?}: {body}");
        }
    }
}
