//! `KeyValue.Dynamodb`: DynamoDB's protocol over gRPC, for the command line.
//!
//! An error has the details `exception` and `cause`, so that no client must read its message.

use std::sync::Arc;

use ::dynamodb::access::Right;
use ::dynamodb::json::Json;
use ::dynamodb::{Exception, OperationName, partiql};
use api::v1::{DynamodbRequest, DynamodbResponse};
use api::{Error, Reason};

use super::call::Accepted;
use crate::core::database::STANDBY;
use crate::core::visit::Operation;
use crate::front::dynamodb::error::{Failure, reason_of};
use crate::front::dynamodb::{Context, Service, failed};
use crate::work::backups::deletion::HELD_BY_BACKUP;
use crate::work::triggers::calls::{self, Action};

pub(super) async fn dynamodb(
    service: &Arc<Service>,
    request: DynamodbRequest,
    accepted: &mut Accepted,
) -> Result<DynamodbResponse, Error> {
    if let Some(operation) = ::triggers::Operation::from_name(&request.operation) {
        accepted.visit.operation = Operation::Lambda(operation.name());
        let (action, parameters) = (Action::Mapping(operation), serde_json::Map::new());
        let body = calls::execute(
            &service.database,
            &service.triggers,
            accepted.call(),
            action,
            parameters,
            &request.body,
        );
        let body = body.await.map_err(|error| of_lambda(&error, operation))?;
        return Ok(DynamodbResponse { body: body.into() });
    }
    let operation = OperationName::from_name(&request.operation);
    let operation = operation.map_err(|error| ours(error.into(), Right::Read))?;
    let json = Json::request(&request.body, Some(operation), |_| Ok(()));
    let json = json.map_err(|error| ours(error.into(), operation.right()))?;
    accepted.visit.operation = Operation::Dynamodb(operation);
    let context = Context::tunnelled(operation, accepted.call());
    let body = service.run(&json, &context).await;
    if let Err(failure) = &body {
        accepted.failed = Some(failed(failure, &json, operation, &accepted.visit));
    }
    let body = body.map_err(|failure| ours(failure, operation.right()));
    let body = body.map_err(|error| located(error, operation, &json))?;
    Ok(DynamodbResponse { body: body.into() })
}

/// Adds the place of a mistake in a statement: the details `start` and `end`, in characters.
fn located(error: Error, operation: OperationName, request: &Json<'_>) -> Error {
    let is_invalid_statement =
        operation == OperationName::ExecuteStatement && error.reason == Reason::InvalidRequest;
    match is_invalid_statement.then(|| partiql::error_place(request)) {
        Some(Some(place)) => error.with("start", place.start).with("end", place.end),
        _ => error,
    }
}

/// DynamoDB's protocol has only a few errors for the state of the cluster. The database's own error
/// says more: whether a write may have been applied, and whether a retry can help.
fn ours(failure: Failure, right: Right) -> Error {
    use Exception::{InternalServer, Throttling, TransactionInProgress};
    let exception = failure.error.exception.name();
    let of_database = failure.cause.as_deref().and_then(Error::cause);
    let code = failure.error.cause.or(of_database);
    let error = match (&failure.error.exception, failure.cause) {
        (InternalServer | Throttling | TransactionInProgress, Some(cause)) => *cause,
        (_, Some(cause)) if cause.metadata.contains_key(HELD_BY_BACKUP) => *cause,
        (_, Some(cause)) if cause.metadata.contains_key(STANDBY) => *cause,
        _ => named(failure.error, right),
    };
    error.with_exception(exception).with_cause(code)
}

/// An error of DynamoDB's protocol as one of ours.
fn named(error: ::dynamodb::Error, right: Right) -> Error {
    match reason_of(&error.exception) {
        _ if error.exception == Exception::InternalServer && right == Right::Read => {
            Error::new(Reason::NoQuorum, error.message)
        }
        Reason::OutcomeUnknown => Error::outcome_unknown(error.message),
        Reason::InvalidRequest => Error::invalid("body", error),
        reason => Error::new(reason, error.message),
    }
}

/// An error of Lambda's calls as one of ours.
fn of_lambda(error: &::triggers::Error, operation: ::triggers::Operation) -> Error {
    use ::triggers::Exception::{AccessDenied, ResourceConflict, Service, TooManyRequests};
    use ::triggers::Operation::{Get, List};
    let reason = match error.exception {
        AccessDenied => Reason::PermissionDenied,
        ResourceConflict => Reason::ConditionFailed,
        TooManyRequests => Reason::Overloaded,
        Service if matches!(operation, Get | List) => Reason::CoordinationUnavailable,
        Service => Reason::OutcomeUnknown,
        _ => Reason::InvalidRequest,
    };
    let name = error.exception.name();
    Error::new(reason, format!("{name}: {error}"))
        .with_exception(name)
        .with_cause(error.cause)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_has_its_exception_and_its_cause_as_details() {
        let cause = model::ErrorCause::StatementWithoutKey;
        let invalid = ::dynamodb::Error::validation("why").with_cause(cause);
        let passed = ours(invalid.into(), Right::Read);
        assert_eq!(passed.exception(), Some("ValidationException"));
        assert_eq!(passed.cause(), Some(cause));
        // For 0.7.0: its commands read the message.
        assert_eq!(passed.message, "body: ValidationException: why");

        let full = ours(Error::new(Reason::StorageFull, "why").into(), Right::Write);
        assert_eq!(full.exception(), Some("ThrottlingException"));
        assert_eq!(full.cause(), None);

        let refused = of_lambda(
            &::triggers::Error::no_function(),
            ::triggers::Operation::Create,
        );
        assert_eq!(refused.exception(), Some("InvalidParameterValueException"));
        assert_eq!(refused.cause(), Some(model::ErrorCause::FunctionNotFound));
    }

    #[test]
    fn a_missing_backup_key_leaves_no_doubt_but_a_delay_does() {
        use crate::work::backups::Error::{Delayed, NoWritingKey};
        for (error, reason) in [
            (NoWritingKey("why".to_owned()), Reason::InvalidRequest),
            (Delayed("why".to_owned()), Reason::OutcomeUnknown),
        ] {
            let failure = Failure::from(error);
            let for_sdks = ::dynamodb::Error::new(Exception::InternalServer, "why");
            assert_eq!(failure.error, for_sdks);
            let passed = ours(failure, Right::Admin);
            assert_eq!(passed.reason, reason);
            assert_eq!(passed.exception(), Some("InternalServerError"));
        }
    }

    #[test]
    fn errors_about_the_cluster_pass_unchanged() {
        use Reason::{Corruption, NoQuorum, Overloaded, StorageFull};
        let errors =
            [Corruption, NoQuorum, Overloaded, StorageFull].map(|it| Error::new(it, "why"));
        for error in errors.into_iter().chain([Error::outcome_unknown("why")]) {
            let passed = ours(error.clone().into(), Right::Write);
            assert_eq!(
                (passed.reason, passed.message),
                (error.reason, error.message)
            );
        }
    }
}
