//! DynamoDB's protocol: executes its operations on the [`Database`].
//!
//! The crate `dynamodb` reads requests and writes responses. [`server`] speaks HTTP, and each
//! request then takes the same [`steps`].
//!
//! Some SDKs give up after a second. So the router does not return an error while a shard elects a
//! leader: its calls [wait for one](Call::waits_for_leader).
//!
//! This module only finds out which access key has signed a request. The database's
//! [gate](crate::core::database::gate) checks the key's rights when an operation opens a table.

mod backup;
mod compression;
mod contention;
pub(crate) mod controls;
pub(crate) mod error;
mod executor;
pub(crate) mod grpc_port;
mod head;
mod idle;
mod item;
mod job;
mod lambda;
mod other_services;
mod request_id;
mod retries;
pub(crate) mod server;
mod steps;
mod stream;
mod sts;
mod sync_id;
mod table;
mod table_names;
mod wakes;

use std::sync::Arc;

use ::dynamodb::json::Json;
use ::dynamodb::signature::{self, SignedRequest};
use ::dynamodb::{Error, Exception, OperationName, Region};
use environment::Connection;
use tokio::time::Instant;

use crate::core::access::audit::Outcome;
use crate::core::access::keyring::Grant;
use crate::core::activity::slow::HttpRequestId;
use crate::core::database::Database;
use crate::core::database::call::{Call, Caller};
use crate::core::responses::Failed;
use crate::core::visit::{Operation, Visit};
use crate::work::backups::Backups;
use crate::work::triggers::Triggers;
use controls::Controls;
use controls::traffic::{Attempt, Ending};
use error::Failure;
use head::{Head, Headers};
use retries::Retries;

/// See the [module](self).
pub(crate) struct Service {
    pub(crate) database: Arc<Database>,
    backups: Arc<Backups>,
    pub(crate) triggers: Arc<Triggers>,
    retries: Retries,
    contention: contention::Contention,
    link_lists: stream::links::RecentLists,
    pub(crate) grpc_port: grpc_port::GrpcPort,
    /// Only for tests, and only at DynamoDB's port.
    pub(crate) controls: Option<Arc<Controls>>,
}

/// What is known of a request besides its JSON.
pub(crate) struct Context<'a> {
    operation: OperationName,
    call: Call<'a>,
    /// The headers and the unpacked body. `None`: the request came through gRPC.
    http: Option<(&'a Headers<'a>, &'a [u8])>,
    is_encrypted: bool,
    /// The region that the request was signed for.
    region: Region<'a>,
    /// Only under the controls for tests.
    attempt: Option<&'a Attempt<'a>>,
}

impl<'a> Context<'a> {
    /// For a request that came through gRPC.
    pub(crate) fn tunnelled(operation: OperationName, call: Call<'a>) -> Self {
        Self {
            operation,
            call: Call {
                waits_for_leader: true,
                ..call
            },
            http: None,
            is_encrypted: false,
            region: Region::default(),
            attempt: None,
        }
    }
}

/// One request of HTTP/1, while it is executed.
struct Exchange {
    /// For the header `x-amzn-requestid`.
    id: HttpRequestId,
    ending: Ending,
    /// `None` after a success, and after an error that came before the operation began.
    failed: Option<Failed>,
}

impl Service {
    pub(crate) fn new(
        database: Arc<Database>,
        backups: Arc<Backups>,
        triggers: Arc<Triggers>,
    ) -> Self {
        Self {
            database,
            backups,
            triggers,
            retries: Retries::default(),
            contention: contention::Contention::default(),
            link_lists: stream::links::RecentLists::default(),
            grpc_port: grpc_port::GrpcPort::default(),
            controls: None,
        }
    }

    pub(crate) fn under(self, controls: Option<Arc<Controls>>) -> Arc<Self> {
        let service = Arc::new(Self { controls, ..self });
        if let Some(controls) = &service.controls {
            controls.attach(&service);
        }
        service
    }

    /// Executes a request and returns the body of the response. `sent` is the body before it was
    /// unpacked, which the signature covers. `reserve` is for [`Json::request`].
    async fn execute(
        &self,
        peer: &Arc<Connection>,
        head: &Head<'_>,
        (sent, body): (&[u8], &[u8]),
        reserve: impl FnMut(usize) -> Result<(), Error>,
        arrived: Instant,
        exchange: &mut Exchange,
    ) -> Result<Vec<u8>, Error> {
        // DynamoDB reports bad JSON before a bad signature, but not a missing body.
        if body.is_empty() {
            self.signer(peer, head, sent)?;
        }
        let operation = operation_of(head);
        let request = Json::request(body, operation.as_ref().ok().copied(), reserve)?;
        let operation = operation?;
        let grant = self.signer(peer, head, sent)?;
        let options = &self.database.options;
        let asked = Operation::Dynamodb(operation);
        let mut visit =
            Visit::since(arrived, options, grant, peer.peer(), asked).secure(peer.is_encrypted());
        visit.attach(peer, &exchange.id, retries::is_retry(&head.headers));
        let region = Region::of_request(head.headers.authorization.text(), head.query());
        let controls = self.controls.as_ref();
        let attempt =
            controls.map(|it| it.attempt(&self.database, operation, (&request, body), region));
        let context = Context {
            operation,
            call: Call {
                caller: Caller::Client(&visit),
                deadline: arrived + server::TIMEOUT,
                waits_for_leader: true,
                is_free: false,
                is_admitted: false,
            },
            http: Some((&head.headers, body)),
            is_encrypted: peer.is_encrypted(),
            region,
            attempt: attempt.as_deref(),
        };
        let mut result = self.run(&request, &context).await;
        visit.end(match &result {
            Ok(_) => Outcome::Ok,
            Err(it) if it.error.exception == Exception::InternalServer => Outcome::Unknown,
            Err(_) => Outcome::Failed,
        });
        if let Some(attempt) = context.attempt {
            let (shown, ending) = attempt.end(result.map_err(|failure| failure.error));
            if let Some(reason) = ending.provoked_error {
                self.database.count_refusal(&visit, None, reason);
            }
            result = shown.map_err(Failure::from);
            exchange.ending = ending;
        }
        result.map_err(|failure| {
            exchange.failed = Some(failed(&failure, &request, operation, &visit));
            failure.error
        })
    }

    /// The access key that has signed a request with this body. `None`: every key is accepted.
    fn signer(
        &self,
        peer: &Connection,
        head: &Head<'_>,
        body: &[u8],
    ) -> Result<Option<Arc<Grant>>, Error> {
        let Some(keyring) = &self.database.options.access.keyring else {
            let controls = self.controls.as_ref();
            return controls.map_or(Ok(None), |it| it.role(head.headers.authorization.text()));
        };
        let known = self.database.knows_revocations();
        known.map_err(|it| Error::new(::dynamodb::Exception::InternalServer, it.to_string()))?;
        let signed = SignedRequest {
            method: head.method.as_str(),
            path: head.uri.path(),
            query: head.query(),
            headers: head.headers.all,
            body,
        };
        let service = if lambda::is_addressed(head) {
            "lambda"
        } else if sts::is_addressed(head) {
            "sts"
        } else {
            "dynamodb"
        };
        let grant = keyring.signer(service, &signed, self.database.now_millis() / 1000);
        grant.map(Some).inspect_err(|_| self.turn_away(peer, head))
    }

    fn turn_away(&self, peer: &Connection, head: &Head<'_>) {
        let operation = operation_of(head).map(OperationName::name).ok();
        let operation = operation.or_else(|| Some(lambda::route(head)?.0.name()));
        let operation = operation.unwrap_or_default();
        let id = signature::named_key(head.headers.all);
        self.database.turn_away(peer.peer(), operation, id);
    }

    /// Waits while a test resets the server. The next reset waits until the result is dropped.
    async fn enter(&self) -> Option<tokio::sync::RwLockReadGuard<'_, ()>> {
        Some(self.controls.as_ref()?.traffic.enter().await)
    }

    /// Whether clients need an access key.
    fn has_keys(&self) -> bool {
        self.database.options.access.keyring.is_some()
    }
}

/// How the metrics count the failure of an operation.
pub(crate) fn failed(
    failure: &Failure,
    request: &Json<'_>,
    operation: OperationName,
    visit: &Visit,
) -> Failed {
    let mut failed = visit.with_failed_steps(Failed::from(&failure.error));
    if let Some(cause) = &failure.cause {
        failed.reason = cause.reason;
    }
    // Tools describe every table, and would use up the labels.
    if failed.steps.tables.is_empty() && operation.is_on_items() {
        failed.steps.tables = table_names::named(operation, request).into_iter().collect();
    }
    failed
}

fn operation_of(head: &Head<'_>) -> Result<OperationName, Error> {
    let target = head.headers.target.text();
    OperationName::from_target(target.unwrap_or_default())
}
