//! DynamoDB's protocol: executes its operations on the [`Database`].
//!
//! The crate `dynamodb` reads requests and writes responses. One file here per kind of operation
//! connects it to the database; [`server`] speaks HTTP.
//!
//! Some SDKs give up after a second. So the router does not return an error while a shard elects a
//! leader: its calls [wait for one](Call::waits_for_leader).
//!
//! This module only finds out which access key has signed a request. The database's
//! [gate](crate::core::database::gate) checks the key's rights when an operation opens a table.

mod backup;
mod batch;
mod compression;
pub(crate) mod controls;
mod cost;
pub(crate) mod error;
pub(crate) mod grpc_port;
mod idle;
mod item;
mod job;
mod lambda;
mod other_services;
mod page;
mod partiql;
mod retries;
mod search;
pub(crate) mod server;
mod stream;
mod sts;
mod table;
mod transaction;
mod wakes;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ::dynamodb::access::Right;
use ::dynamodb::json::Json;
use ::dynamodb::signature::{self, SignedRequest};
use ::dynamodb::{Error, Exception, OperationName, Region, constant, off, permission};
use environment::Connection;
use items::KeySchema;
use model::{TableName, Write};
use tokio::time::Instant;

use crate::core::access::audit::Outcome;
use crate::core::access::keyring::Grant;
use crate::core::access::visit::{Operation, Visit};
use crate::core::database::Database;
use crate::core::database::call::{Call, Caller};
use crate::core::database::gate::OpenTable;
use crate::work::triggers::Triggers;
use controls::Controls;
use controls::traffic::{Attempt, Ending, Part};
use error::Failure;
use retries::Retries;

/// See the [module](self).
pub(crate) struct Service {
    pub(crate) database: Arc<Database>,
    pub(crate) triggers: Arc<Triggers>,
    retries: Retries,
    pub(crate) grpc_port: grpc_port::GrpcPort,
    /// Only for tests, and only at DynamoDB's port.
    pub(crate) controls: Option<Arc<Controls>>,
}

/// What is known of a request besides its JSON.
pub(crate) struct Context<'a> {
    call: Call<'a>,
    /// The headers and the unpacked body. `None`: the request came through gRPC.
    http: Option<(&'a http::HeaderMap, &'a [u8])>,
    is_encrypted: bool,
    /// The region that the request was signed for.
    region: Region<'a>,
    /// Only under the controls for tests.
    attempt: Option<&'a Attempt<'a>>,
}

impl<'a> Context<'a> {
    /// For a request that came through gRPC.
    pub(crate) fn tunnelled(call: Call<'a>) -> Self {
        Self {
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

    /// Shows a valid request to the controls for tests, which may refuse it.
    fn admit<'p>(&self, parts: impl IntoIterator<Item = Part<'p>>) -> Result<(), Error> {
        let admit = |it: &Attempt<'_>| it.admit(&Vec::from_iter(parts));
        self.attempt.map_or(Ok(()), admit)
    }

    /// Fails if the controls leave this part of a batch unprocessed.
    fn check_part(&self, position: usize) -> Result<(), Error> {
        self.attempt.map_or(Ok(()), |it| it.check_part(position))
    }
}

/// The tables of a request, with their schemas.
type Tables = BTreeMap<TableName, OpenTable>;

impl Service {
    pub(crate) fn new(database: Arc<Database>, triggers: Arc<Triggers>) -> Self {
        Self {
            database,
            triggers,
            retries: Retries::default(),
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
    /// unpacked, which the signature covers.
    async fn execute(
        &self,
        peer: &Connection,
        head: &http::request::Parts,
        (sent, body): (&[u8], &[u8]),
        deadline: Instant,
        ending: &mut Ending,
    ) -> Result<Vec<u8>, Error> {
        let request = Json::parse(body)?;
        let operation = operation_of(head)?;
        let grant = self.signer(peer, head, sent)?;
        let options = &self.database.options;
        let visit = Visit::new(options, grant, peer.peer(), Operation::Dynamodb(operation))
            .since(deadline - server::TIMEOUT)
            .secure(peer.is_encrypted());
        let region = Region::of_request(&head.headers, head.uri.query().unwrap_or_default());
        let traffic = self.controls.as_ref().map(|it| &it.traffic);
        let attempt = traffic.map(|it| it.attempt(operation, (&request, body), region));
        let context = Context {
            call: Call {
                caller: Caller::Client(&visit),
                deadline,
                waits_for_leader: true,
            },
            http: Some((&head.headers, body)),
            is_encrypted: peer.is_encrypted(),
            region,
            attempt: attempt.as_deref(),
        };
        let result = self.run(operation, &request, &context).await;
        let result = result.map_err(|failure| self.denial_first(operation, context.call, failure));
        visit.end(match &result {
            Ok(_) => Outcome::Ok,
            Err(it) if it.error.exception == Exception::InternalServer => Outcome::Unknown,
            Err(_) => Outcome::Failed,
        });
        let mut result = result.map_err(|failure| failure.error);
        if let Some(attempt) = context.attempt {
            (result, *ending) = attempt.end(result);
        }
        result
    }

    /// An invalid request does not reach the gate, but a missing right comes first. Policies
    /// are asked only about valid requests.
    pub(crate) fn denial_first(
        &self,
        operation: OperationName,
        call: Call<'_>,
        failure: Failure,
    ) -> Failure {
        if failure.error.exception == Exception::AccessDenied || call.caller.has_policies() {
            return failure;
        }
        let permitted = self.database.permit(call, None, operation.right());
        permitted.err().map_or(failure, Failure::from)
    }

    /// Executes an operation and returns the body of the response.
    pub(crate) async fn run(
        &self,
        operation: OperationName,
        request: &Json<'_>,
        context: &Context<'_>,
    ) -> Result<Vec<u8>, Failure> {
        let call = context.call;
        if call.caller.has_policies() {
            Box::pin(self.judge(operation, request, call)).await?;
        }
        if let Some(attempt) = context.attempt {
            attempt.admit_change(&self.database, call)?;
        }
        match operation {
            OperationName::GetItem => self.get(request, context).await,
            OperationName::PutItem | OperationName::UpdateItem | OperationName::DeleteItem => {
                self.write(operation, request, context).await
            }
            // In boxes, so that the futures of a get and a put stay small.
            OperationName::Query | OperationName::Scan => {
                Box::pin(self.page(operation, request, context)).await
            }
            OperationName::BatchGetItem => Box::pin(self.batch_get(request, context)).await,
            OperationName::BatchWriteItem => Box::pin(self.batch_write(request, context)).await,
            OperationName::TransactGetItems => Box::pin(self.transact_get(request, context)).await,
            OperationName::TransactWriteItems => {
                Box::pin(self.transact_write(request, context)).await
            }
            OperationName::SearchVectors => Box::pin(self.search(request, context)).await,
            OperationName::ExecuteStatement => {
                Box::pin(self.execute_statement(request, context)).await
            }
            OperationName::BatchExecuteStatement => {
                Box::pin(self.execute_batch(request, context)).await
            }
            OperationName::ExecuteTransaction => {
                Box::pin(self.execute_transaction(request, context)).await
            }
            OperationName::CreateBackup
            | OperationName::DeleteBackup
            | OperationName::DescribeBackup
            | OperationName::DescribeContinuousBackups
            | OperationName::ListBackups
            | OperationName::RestoreTableFromBackup
            | OperationName::RestoreTableToPointInTime
            | OperationName::UpdateContinuousBackups => {
                let response = self.back_up(operation, request, context);
                Box::pin(backup::in_time(call.deadline, response)).await
            }
            OperationName::DescribeExport
            | OperationName::DescribeImport
            | OperationName::ExportTableToPointInTime
            | OperationName::ImportTable
            | OperationName::ListExports
            | OperationName::ListImports => {
                let response = self.job(operation, request, context);
                Box::pin(backup::in_time(call.deadline, response)).await
            }
            OperationName::DescribeContributorInsights
            | OperationName::DescribeKinesisStreamingDestination
            | OperationName::DescribeTableReplicaAutoScaling
            | OperationName::GetResourcePolicy => {
                let name = off::subject(operation, request)?;
                let table = Box::pin(self.find(call, &name, Right::Read)).await?;
                let table = table.ok_or_else(|| ::dynamodb::table::not_found(&name))?;
                Ok(off::describe(operation, request, &table.value)?.into())
            }
            OperationName::ListStreams => Box::pin(self.list_streams(request, context)).await,
            OperationName::DescribeStream => Box::pin(self.describe_stream(request, call)).await,
            OperationName::GetShardIterator => Box::pin(self.shard_iterator(request, call)).await,
            OperationName::GetRecords => Box::pin(self.records(request, call)).await,
            OperationName::DescribeLimits => Ok(constant::DESCRIBE_LIMITS.into()),
            OperationName::DescribeEndpoints => {
                let address = context.http.map(|(headers, _)| constant::address(headers));
                let address = address.as_deref().unwrap_or("localhost");
                // Without a scheme, SDKs use HTTPS.
                let bare = address
                    .strip_prefix("http://")
                    .filter(|_| context.is_encrypted);
                Ok(constant::describe_endpoints(bare.unwrap_or(address)).into())
            }
            OperationName::CreateTable
            | OperationName::DeleteTable
            | OperationName::DescribeTable
            | OperationName::DescribeTimeToLive
            | OperationName::ListTables
            | OperationName::ListTagsOfResource
            | OperationName::TagResource
            | OperationName::UntagResource
            | OperationName::UpdateTable
            | OperationName::UpdateTimeToLive => {
                Box::pin(self.administer(operation, request, context)).await
            }
        }
    }

    /// Asks the caller's policies about a whole request.
    async fn judge(
        &self,
        operation: OperationName,
        request: &Json<'_>,
        call: Call<'_>,
    ) -> Result<(), Failure> {
        let needs = permission::needs(operation, request, self.database.now_millis())?;
        if operation != OperationName::ExecuteTransaction {
            return Ok(self.database.judge(call, || Ok(needs)).await?);
        }
        let denials = self.database.denials(call, needs).await?;
        if denials.iter().any(Option::is_some) {
            return Err(permission::canceled(&denials).into());
        }
        Ok(())
    }

    /// The access key that has signed a request with this body. `None`: every key is accepted.
    fn signer(
        &self,
        peer: &Connection,
        head: &http::request::Parts,
        body: &[u8],
    ) -> Result<Option<Arc<Grant>>, Error> {
        let Some(keyring) = &self.database.options.access.keyring else {
            let controls = self.controls.as_ref();
            return controls.map_or(Ok(None), |it| it.role(&head.headers));
        };
        let signed = SignedRequest {
            method: head.method.as_str(),
            path: head.uri.path(),
            query: head.uri.query().unwrap_or_default(),
            headers: &head.headers,
            body,
        };
        let service = if lambda::is_addressed(&head.uri, &head.headers) {
            "lambda"
        } else if sts::is_addressed(&head.uri, &head.headers) {
            "sts"
        } else {
            "dynamodb"
        };
        let grant = keyring.signer(service, &signed, self.database.now_millis() / 1000);
        grant.map(Some).inspect_err(|_| self.turn_away(peer, head))
    }

    fn turn_away(&self, peer: &Connection, head: &http::request::Parts) {
        let operation = operation_of(head).map(OperationName::name).ok();
        let operation = operation.or_else(|| Some(lambda::route(head)?.0.name()));
        let operation = operation.unwrap_or_default();
        let id = signature::named_key(&head.headers);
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

    /// Opens a table for an operation on its items.
    async fn table(
        &self,
        call: Call<'_>,
        name: &TableName,
        right: Right,
    ) -> Result<OpenTable, Failure> {
        Ok(self.database.open(call, name.as_str(), right).await?)
    }

    /// Opens all tables of a request. Tables that don't exist are absent from the result.
    async fn tables(
        &self,
        call: Call<'_>,
        names: impl Iterator<Item = &TableName>,
        right: Right,
    ) -> Result<Tables, Failure> {
        let names: BTreeSet<_> = names.collect();
        // A refusal for any table comes before all other errors.
        for name in &names {
            self.database.permit(call, Some(name.as_str()), right)?;
        }
        let mut tables = Tables::new();
        for name in names {
            match self.table(call, name, right).await {
                Ok(table) => drop(tables.insert(name.clone(), table)),
                Err(failure) if failure.is_table_not_found() => {}
                Err(failure) => return Err(failure),
            }
        }
        Ok(tables)
    }
}

fn operation_of(head: &http::request::Parts) -> Result<OperationName, Error> {
    let target = head.headers.get(&server::TARGET);
    let target = target.and_then(|target| target.to_str().ok());
    OperationName::from_target(target.unwrap_or_default())
}

fn schema_of<'t>(tables: &'t Tables, name: &TableName) -> Option<&'t KeySchema> {
    let table = tables.get(name)?;
    Some(&table.value.settings.schema)
}

/// The writes of a request with their tables.
fn with_tables<'a>(
    tables: &'a Tables,
    writes: &'a [(&TableName, Write)],
) -> Vec<(&'a OpenTable, &'a Write)> {
    let writes = writes.iter();
    writes
        .filter_map(|(name, write)| Some((tables.get(*name)?, write)))
        .collect()
}
