//! DynamoDB's protocol: executes its operations on the [`Database`].
//!
//! The crate `dynamodb` reads requests and writes responses. One file here per kind of operation
//! connects it to the database; [`server`] speaks HTTP.
//!
//! Some SDKs give up after a second. So the router does not return an error while a shard elects a
//! leader: it repeats the operation for up to [`PATIENCE`].

mod batch;
mod compression;
mod cost;
mod error;
mod item;
mod page;
mod retries;
pub(crate) mod server;
pub(crate) mod sources;
mod stream;
mod table;
mod transaction;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ::dynamodb::access::{AccessKey, AccessKeys};
use ::dynamodb::json::Json;
use ::dynamodb::operation::tables;
use ::dynamodb::signature::{SignedRequest, Verifier};
use ::dynamodb::{Error, OperationName, Region, constant};
use api::Reason;
use items::KeySchema;
use model::{RequestId, TableName, Write};
use tokio::time::{Instant, sleep};

use crate::database::Database;
use crate::directory::TableEntry;
use crate::table_ref::TableRef;
use error::translate;
use retries::Retries;

/// How long an operation is repeated while its shard can't serve it. An election takes about a
/// second.
const PATIENCE: Duration = Duration::from_secs(5);
/// The pause between two attempts.
const PAUSE: Duration = Duration::from_millis(50);

/// See the [module](self).
pub(crate) struct Service {
    database: Arc<Database>,
    /// `None`: every access key is accepted.
    verifier: Option<Verifier>,
    retries: Retries,
}

/// What is known of the client that has sent a request.
#[derive(Default)]
pub(crate) struct Caller<'a> {
    /// Identifies all attempts of the same write.
    identity: Option<RequestId>,
    /// `None`: the client may do everything.
    key: Option<&'a AccessKey>,
    /// `None`: the request came through gRPC.
    headers: Option<&'a http::HeaderMap>,
    /// The region that the request was signed for.
    region: Region<'a>,
}

/// The tables of a request, with their schemas.
type Tables = BTreeMap<TableName, Arc<TableEntry>>;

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
        let key = self.check_access(head, sent, operation, &request)?;
        let now_millis = self.database.now_millis();
        let identity = if operation.writes_one_item() {
            let now = Instant::now();
            self.retries
                .identify(&head.headers, body, now, now_millis)?
        } else {
            None
        };
        let caller = Caller {
            identity,
            key,
            headers: Some(&head.headers),
            region: Region::of_request(&head.headers, head.uri.query().unwrap_or_default()),
        };
        let result = self.run(operation, &request, caller, deadline).await;
        if let (Some(identity), Err(error)) = (identity, &result) {
            self.retries.failed(identity, error);
        }
        result
    }

    /// Executes an operation and returns the body of the response.
    pub(crate) async fn run(
        &self,
        operation: OperationName,
        request: &Json<'_>,
        caller: Caller<'_>,
        deadline: Instant,
    ) -> Result<Vec<u8>, Error> {
        match operation {
            OperationName::GetItem => self.get(request, deadline).await,
            OperationName::PutItem | OperationName::UpdateItem | OperationName::DeleteItem => {
                self.write(operation, request, caller.identity, deadline)
                    .await
            }
            OperationName::Query | OperationName::Scan => {
                self.page(operation, request, deadline).await
            }
            OperationName::BatchGetItem => self.batch_get(request, deadline).await,
            OperationName::BatchWriteItem => self.batch_write(request, deadline).await,
            OperationName::TransactGetItems => self.transact_get(request, deadline).await,
            OperationName::TransactWriteItems => self.transact_write(request, deadline).await,
            OperationName::ListStreams => self.list_streams(request, &caller, deadline).await,
            OperationName::DescribeStream => self.describe_stream(request, deadline).await,
            OperationName::GetShardIterator => self.shard_iterator(request, deadline).await,
            OperationName::GetRecords => self.records(request, deadline).await,
            OperationName::DescribeLimits => Ok(constant::DESCRIBE_LIMITS.into()),
            OperationName::DescribeEndpoints => {
                let address = caller.headers.map(constant::address);
                Ok(constant::describe_endpoints(address.as_deref().unwrap_or("localhost")).into())
            }
            OperationName::CreateTable
            | OperationName::DeleteTable
            | OperationName::DescribeContinuousBackups
            | OperationName::DescribeTable
            | OperationName::DescribeTimeToLive
            | OperationName::ListTables
            | OperationName::ListTagsOfResource
            | OperationName::TagResource
            | OperationName::UntagResource
            | OperationName::UpdateTable
            | OperationName::UpdateTimeToLive => {
                self.administer(operation, request, &caller, deadline).await
            }
        }
    }

    /// Checks the signature and the rights of the access key.
    fn check_access(
        &self,
        head: &http::request::Parts,
        body: &[u8],
        operation: OperationName,
        request: &Json<'_>,
    ) -> Result<Option<&AccessKey>, Error> {
        let Some(key) = self.signer(head, body)? else {
            return Ok(None);
        };
        let denied = |table: Option<&str>| {
            server::count_refusal(self, Reason::PermissionDenied);
            key.denied(operation.name(), table)
        };
        let tables = tables(request);
        if tables.is_empty() && !key.allows(operation.right(), None) {
            return Err(denied(None));
        }
        for table in tables {
            if !key.allows(operation.right(), Some(&table)) {
                return Err(denied(Some(&table)));
            }
        }
        Ok(Some(key))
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

    /// Looks up a table for an operation on its items.
    async fn table(&self, name: &TableName, deadline: Instant) -> Result<Arc<TableEntry>, Error> {
        let directory = &self.database.directory;
        let find = || directory.table_for_data(name.as_str(), deadline);
        patiently(deadline, find).await.map_err(translate)
    }

    /// Looks up all tables of a request. Tables that don't exist are absent from the result.
    async fn tables(
        &self,
        names: impl Iterator<Item = &TableName>,
        deadline: Instant,
    ) -> Result<Tables, Error> {
        let mut tables = Tables::new();
        for name in names {
            if tables.contains_key(name) {
                continue;
            }
            match self.table(name, deadline).await {
                Ok(table) => drop(tables.insert(name.clone(), table)),
                Err(error) if error == Error::table_not_found() => {}
                Err(error) => return Err(error),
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
) -> Vec<(&'a TableEntry, &'a Write)> {
    let writes = writes.iter();
    writes
        .filter_map(|(name, write)| Some((&**tables.get(*name)?, write)))
        .collect()
}

fn reference(table: &TableEntry) -> TableRef<'_> {
    TableRef {
        name: table.value.name.as_str(),
        schema: &table.value.settings.schema,
    }
}

/// Repeats an operation that was certainly not applied, because no replica can serve it at the
/// moment.
async fn patiently<T, F: Future<Output = Result<T, api::Error>>>(
    deadline: Instant,
    operation: impl Fn() -> F,
) -> Result<T, api::Error> {
    let give_up_at = deadline.min(Instant::now() + PATIENCE);
    loop {
        let result = operation().await;
        let passes = |error: &api::Error| {
            use Reason::{CoordinationUnavailable, NoLeader, NoQuorum, ShardNotHosted};
            matches!(
                error.reason,
                CoordinationUnavailable | NoLeader | NoQuorum | ShardNotHosted
            )
        };
        if !result.as_ref().is_err_and(passes) || Instant::now() + PAUSE > give_up_at {
            return result;
        }
        sleep(PAUSE).await;
    }
}
