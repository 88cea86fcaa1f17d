//! DynamoDB's protocol: executes its operations on the [`Database`].
//!
//! The crate `dynamodb` reads requests and writes responses. One file here per kind of operation
//! connects it to the database; [`server`] speaks HTTP.
//!
//! Some SDKs give up after a second. So the router does not return an error while a shard elects a
//! leader: its calls [wait for one](Call::waits_for_leader).
//!
//! This module only finds out which access key has signed a request. The database's
//! [gate](crate::database::gate) checks the key's rights when an operation opens a table.

mod backup;
mod batch;
mod compression;
mod cost;
pub(crate) mod error;
mod item;
mod job;
mod page;
mod partiql;
mod retries;
pub(crate) mod server;
pub(crate) mod sources;
mod stream;
mod table;
mod transaction;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ::dynamodb::access::{AccessKey, AccessKeys, Right};
use ::dynamodb::json::Json;
use ::dynamodb::signature::{SignedRequest, Verifier};
use ::dynamodb::{Error, Exception, OperationName, Region, constant, off};
use api::Reason;
use items::KeySchema;
use model::{TableName, Write};
use tokio::time::Instant;

use crate::database::Database;
use crate::database::call::{Call, Caller};
use crate::database::gate::OpenTable;
use error::Failure;
use retries::Retries;

/// See the [module](self).
pub(crate) struct Service {
    database: Arc<Database>,
    /// `None`: every access key is accepted.
    verifier: Option<Verifier>,
    retries: Retries,
}

/// What is known of a request besides its JSON.
pub(crate) struct Context<'a> {
    call: Call<'a>,
    /// The headers and the unpacked body. `None`: the request came through gRPC.
    http: Option<(&'a http::HeaderMap, &'a [u8])>,
    /// The region that the request was signed for.
    region: Region<'a>,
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
            region: Region::default(),
        }
    }
}

/// The tables of a request, with their schemas.
type Tables = BTreeMap<TableName, OpenTable>;

impl Service {
    pub(crate) fn new(database: Arc<Database>, access_keys: Option<Arc<AccessKeys>>) -> Self {
        Self {
            database,
            verifier: access_keys.map(Verifier::new),
            retries: Retries::default(),
        }
    }

    /// Executes a request and returns the body of the response. `sent` is the body before it was
    /// unpacked, which the signature covers.
    async fn execute(
        &self,
        head: &http::request::Parts,
        sent: &[u8],
        body: &[u8],
        deadline: Instant,
    ) -> Result<Vec<u8>, Error> {
        let request = Json::parse(body)?;
        let target = head.headers.get("x-amz-target");
        let target = target.and_then(|target| target.to_str().ok());
        let operation = OperationName::from_target(target.unwrap_or_default())?;
        let key = self.signer(head, sent)?;
        let context = Context {
            call: Call {
                caller: key.map_or(Caller::Trusted, |key| Caller::Key(key, operation)),
                deadline,
                waits_for_leader: true,
            },
            http: Some((&head.headers, body)),
            region: Region::of_request(&head.headers, head.uri.query().unwrap_or_default()),
        };
        let result = self.run(operation, &request, &context).await;
        result.map_err(|Failure { error, .. }| {
            if error.exception == Exception::AccessDenied {
                return error;
            }
            // An invalid request does not reach the gate, but a missing right comes first.
            let permitted = self.database.permit(context.call, None, operation.right());
            permitted
                .err()
                .map_or(error, |denied| Failure::from(denied).error)
        })
    }

    /// Executes an operation and returns the body of the response.
    pub(crate) async fn run(
        &self,
        operation: OperationName,
        request: &Json<'_>,
        context: &Context<'_>,
    ) -> Result<Vec<u8>, Failure> {
        let call = context.call;
        match operation {
            OperationName::GetItem => self.get(request, call).await,
            OperationName::PutItem | OperationName::UpdateItem | OperationName::DeleteItem => {
                self.write(operation, request, context).await
            }
            OperationName::Query | OperationName::Scan => self.page(operation, request, call).await,
            OperationName::BatchGetItem => self.batch_get(request, call).await,
            OperationName::BatchWriteItem => self.batch_write(request, call).await,
            OperationName::TransactGetItems => self.transact_get(request, call).await,
            OperationName::TransactWriteItems => self.transact_write(request, call).await,
            // In boxes, so that the futures of all other operations stay small.
            OperationName::ExecuteStatement => {
                Box::pin(self.execute_statement(request, context)).await
            }
            OperationName::BatchExecuteStatement => {
                Box::pin(self.execute_batch(request, context)).await
            }
            OperationName::ExecuteTransaction => {
                Box::pin(self.execute_transaction(request, call)).await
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
                let table = self.find(call, &name, Right::Read).await?;
                let table = table.ok_or_else(|| ::dynamodb::table::not_found(&name))?;
                Ok(off::describe(operation, request, &table.value)?.into())
            }
            OperationName::ListStreams => self.list_streams(request, context).await,
            OperationName::DescribeStream => self.describe_stream(request, call).await,
            OperationName::GetShardIterator => self.shard_iterator(request, call).await,
            OperationName::GetRecords => self.records(request, call).await,
            OperationName::DescribeLimits => Ok(constant::DESCRIBE_LIMITS.into()),
            OperationName::DescribeEndpoints => {
                let address = context.http.map(|(headers, _)| constant::address(headers));
                Ok(constant::describe_endpoints(address.as_deref().unwrap_or("localhost")).into())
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
            | OperationName::UpdateTimeToLive => self.administer(operation, request, context).await,
        }
    }

    /// The access key that has signed a request with this body. `None`: every key is accepted.
    fn signer(
        &self,
        head: &http::request::Parts,
        body: &[u8],
    ) -> Result<Option<&AccessKey>, Error> {
        let Some(verifier) = &self.verifier else {
            return Ok(None);
        };
        let signed = SignedRequest {
            method: head.method.as_str(),
            path: head.uri.path(),
            query: head.uri.query().unwrap_or_default(),
            headers: &head.headers,
            body,
        };
        let key = verifier.verify(&signed, self.database.now_millis() / 1000);
        if key.is_err() {
            server::count_refusal(self, Reason::Unauthenticated);
        }
        key.map(Some)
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
