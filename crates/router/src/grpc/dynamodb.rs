//! `KeyValue.Dynamodb`: DynamoDB's protocol over gRPC, for the command line.

use std::sync::Arc;

use ::dynamodb::access::Right;
use ::dynamodb::json::Json;
use ::dynamodb::{Exception, OperationName};
use api::v1::{DynamodbRequest, DynamodbResponse};
use api::{Error, Reason};
use tokio::time::Instant;

use crate::dynamodb::{Caller, Service};

pub(crate) async fn dynamodb(
    service: &Arc<Service>,
    request: DynamodbRequest,
    deadline: Instant,
) -> Result<DynamodbResponse, Error> {
    let operation = OperationName::from_name(&request.operation);
    let operation = operation.map_err(|error| named(error, Right::Read))?;
    let named = |error| named(error, operation.right());
    let json = Json::parse(&request.body).map_err(named)?;
    let run = service.run(operation, &json, Caller::default(), deadline);
    let body = run.await.map_err(named)?;
    Ok(DynamodbResponse { body: body.into() })
}

/// An error of DynamoDB's protocol as one of ours.
fn named(error: ::dynamodb::Error, right: Right) -> Error {
    let reason = match error.exception {
        Exception::ResourceNotFound | Exception::TableNotFound => Reason::TableNotFound,
        Exception::ResourceInUse => Reason::TableAlreadyExists,
        Exception::LimitExceeded => Reason::TooFewNodes,
        Exception::ConditionalCheckFailed { .. } => Reason::ConditionFailed,
        Exception::TransactionConflict => Reason::TransactionConflict,
        Exception::TransactionCanceled(_) => Reason::TransactionCancelled,
        Exception::IdempotentParameterMismatch => Reason::IdempotencyMismatch,
        Exception::Throttling => Reason::Overloaded,
        Exception::InternalServer if right == Right::Read => Reason::NoQuorum,
        Exception::InternalServer | Exception::TransactionInProgress => {
            return Error::outcome_unknown(error.message);
        }
        _ => return Error::invalid("body", error),
    };
    Error::new(reason, error.message)
}
