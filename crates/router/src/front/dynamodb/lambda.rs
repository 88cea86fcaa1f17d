//! Lambda's REST interface for triggers: finds the [call](crate::work::triggers::calls) that a method and
//! a path stand for.

use ::triggers::Operation::{Create, Delete, Get, List, Update};
use ::triggers::{Error, Exception};
use environment::Connection;
use percent_encoding::percent_decode_str;
use serde_json::{Map, Value};
use tokio::time::Instant;

use super::Service;
use super::error::reason_of_status;
use super::head::Head;
use crate::core::access::audit::Outcome;
use crate::core::database::call::{Call, Caller};
use crate::core::responses::Failed;
use crate::core::visit::{Operation, Visit};
use crate::work::triggers::calls::{self, Action};

const LIST_PARAMETERS: [&str; 4] = ["EventSourceArn", "FunctionName", "Marker", "MaxItems"];

const UNKNOWN: &str = "Of Lambda's calls, Mini-DynamoDB has only those for event source mappings";

/// An error, and its name for the header `x-amzn-ErrorType`.
pub(super) struct Refusal {
    pub(super) name: &'static str,
    pub(super) error: Error,
    pub(super) failed: Failed,
}

impl From<Error> for Refusal {
    fn from(error: Error) -> Self {
        Self {
            name: error.exception.name(),
            failed: reason_of_status(error.exception.status()).into(),
            error,
        }
    }
}

/// The port's own refusals have the same names in all of AWS's services.
impl From<::dynamodb::Error> for Refusal {
    fn from(error: ::dynamodb::Error) -> Self {
        let exception = match error.exception {
            ::dynamodb::Exception::Throttling => Exception::TooManyRequests,
            ::dynamodb::Exception::UnknownOperation => Exception::ResourceNotFound,
            _ => Exception::AccessDenied,
        };
        Self {
            name: error.exception.name(),
            failed: Failed::from(&error),
            error: Error::new(exception, error.message),
        }
    }
}

/// Whether a request is for Lambda. DynamoDB's operations work under any path.
pub(super) fn is_addressed(head: &Head<'_>) -> bool {
    let path = head.uri.path();
    (path.starts_with("/2015-03-31/") || path.starts_with("/2017-03-31/"))
        && !head.headers.target.is_present()
}

/// Whether a request asks for the list of triggers as if that were one of DynamoDB's operations.
/// `sync` does, because it speaks only that protocol.
pub(super) fn is_list_operation(head: &Head<'_>) -> bool {
    head.headers.target.bytes() == b"DynamoDB_20120810.ListEventSourceMappings"
}

/// The call that a request names, and the parameters in its path and query.
pub(super) fn route(head: &Head<'_>) -> Option<(Action, Map<String, Value>)> {
    let decode = |text: &str| Value::from(percent_decode_str(text).decode_utf8_lossy());
    let query = head.query().split('&');
    let query = query.filter_map(|parameter| parameter.split_once('='));
    let path: Vec<_> = head.uri.path().trim_matches('/').splitn(4, '/').collect();
    let mut parameters = Map::new();
    let action = match (head.method.as_str(), &path[..]) {
        ("POST", _) if is_list_operation(head) => Action::Mapping(List),
        _ if is_list_operation(head) => return None,
        ("POST", ["2015-03-31", "event-source-mappings"]) => Action::Mapping(Create),
        ("GET", ["2015-03-31", "event-source-mappings"]) => {
            let known = query.filter(|(name, _)| LIST_PARAMETERS.contains(name));
            parameters.extend(known.map(|(name, value)| (name.to_owned(), decode(value))));
            Action::Mapping(List)
        }
        (method, ["2015-03-31", "event-source-mappings", uuid]) => {
            parameters.insert("UUID".to_owned(), decode(uuid));
            Action::Mapping(match method {
                "GET" => Get,
                "PUT" => Update,
                "DELETE" => Delete,
                _ => return None,
            })
        }
        (method, ["2017-03-31", "tags", arn]) => {
            let keys = query.filter(|(name, _)| *name == "tagKeys");
            parameters.insert("TagKeys".to_owned(), keys.map(|it| decode(it.1)).collect());
            parameters.insert("Resource".to_owned(), decode(arn));
            match method {
                "GET" => Action::ListTags,
                "POST" => Action::Tag,
                "DELETE" => Action::Untag,
                _ => return None,
            }
        }
        _ => return None,
    };
    Some((action, parameters))
}

impl Service {
    /// Executes a request, and returns the status and the body of the response.
    pub(super) async fn lambda(
        &self,
        peer: &Connection,
        head: &Head<'_>,
        body: &[u8],
        deadline: Instant,
    ) -> Result<(u16, String), Refusal> {
        let unknown = || ::dynamodb::Error::new(::dynamodb::Exception::UnknownOperation, UNKNOWN);
        let (action, parameters) = route(head).ok_or_else(unknown)?;
        let signer = std::pin::pin!(async { self.signer(peer, head, body) });
        let grant = self.database.decoding(body.len(), signer).await?;
        let operation = Operation::Lambda(action.name());
        let visit = Visit::new(&self.database.options, grant, peer.peer(), operation)
            .secure(peer.is_encrypted());
        let call = Call {
            caller: Caller::Client(&visit),
            deadline,
            waits_for_leader: true,
            is_free: false,
            is_admitted: false,
        };
        let result = calls::execute(
            &self.database,
            &self.triggers,
            call,
            action,
            parameters,
            body,
        )
        .await;
        visit.end(match &result {
            Ok(_) => Outcome::Ok,
            Err(error) if error.exception == Exception::Service => Outcome::Unknown,
            Err(_) => Outcome::Failed,
        });
        let body = result.map_err(Refusal::from).map_err(|refusal| Refusal {
            failed: visit.with_failed_steps(refusal.failed),
            ..refusal
        })?;
        Ok((action.status(), body))
    }
}
