//! `GetItem`, `PutItem`, `UpdateItem`, `DeleteItem`.

use ::dynamodb::access::Right;
use ::dynamodb::json::Json;
use ::dynamodb::read::GetItem;
use ::dynamodb::write::WriteItem;
use ::dynamodb::{Error, OperationName, index};
use items::EncodedItem;
use model::{Consistency, Key, RequestId, Response, VersionedValue, Write, Written};
use tokio::time::Instant;

use super::controls::traffic::{Access, Attempt, Part};
use super::error::Failure;
use super::{Context, Service};
use crate::core::data_nodes::unexpected_response;
use crate::core::database::gate::OpenTable;

impl Service {
    pub(super) async fn get(
        &self,
        request: &Json<'_>,
        context: &Context<'_>,
    ) -> Result<Vec<u8>, Failure> {
        let call = context.call;
        let get = GetItem::parse(request)?;
        let table = self.table(call, &get.table, Right::Read).await?;
        let key = get.key(&table.value.settings.schema)?;
        context.admit([Part::item(&table.value, &key, Access::Get(get.consistency))])?;
        let item = self
            .get_one((context, 0), &table, &key, get.consistency)
            .await?;
        let response = || get.response(item.as_ref());
        Ok(self.database.encode(call, response).await)
    }

    /// Reads an item for the part of a request at this position. `None` if it does not exist.
    pub(super) async fn get_one(
        &self,
        (context, position): (&Context<'_>, usize),
        table: &OpenTable,
        key: &Key,
        consistency: Consistency,
    ) -> Result<Option<EncodedItem>, Failure> {
        let call = context.call;
        let item = self
            .database
            .get(call, table.reference(), key, consistency)
            .await?;
        Ok(found((context, position), (table, key, consistency), item))
    }

    pub(super) async fn write(
        &self,
        operation: OperationName,
        request: &Json<'_>,
        context: &Context<'_>,
    ) -> Result<Vec<u8>, Failure> {
        let call = context.call;
        let write = match operation {
            OperationName::PutItem => WriteItem::put(request),
            OperationName::DeleteItem => WriteItem::delete(request),
            _ => WriteItem::update(request),
        }?;
        let table = self.table(call, &write.table, Right::Write).await?;
        let planned = write.write(&table.value.settings.schema)?;
        let identity = self.identify(context)?;
        let writes = [(&table, &planned)];
        let costs = self.costs(call, &writes, write.wanted, false).await;
        let written = self.write_one(context, &table, &planned, identity).await?;
        Ok(write.response(written.as_ref(), costs.first()))
    }

    /// What identifies all attempts of a request that writes one item. Open the table first, so that
    /// refused requests use no memory.
    pub(super) fn identify(&self, context: &Context<'_>) -> Result<Option<RequestId>, Error> {
        let Some((headers, body)) = context.http else {
            return Ok(None);
        };
        let now_millis = self.database.now_millis();
        self.retries.identify_as(
            context.call.caller.tenant(),
            headers,
            body,
            Instant::now(),
            now_millis,
        )
    }

    /// Writes an item. Returns what the write asked for, if anything.
    pub(super) async fn write_one(
        &self,
        context: &Context<'_>,
        table: &OpenTable,
        write: &Write,
        mut identity: Option<RequestId>,
    ) -> Result<Option<Written>, Failure> {
        let call = context.call;
        let mut with_old = None;
        if let Some(attempt) = context.attempt {
            let admitted = attempt.admit_write(&table.value, write, identity);
            if let (Some(identity), Err(_)) = (identity, &admitted) {
                self.retries.not_applied(identity);
            }
            identity = admitted?;
            with_old = Some(Box::new(Attempt::with_old(write)));
        }
        let sent = with_old.as_deref().unwrap_or(write);
        let mut result = self
            .database
            .write(call, table.reference(), sent, identity)
            .await;
        if let Some(attempt) = context.attempt {
            result = attempt.has_written(&table.value, write, result);
        }
        if let Some(identity) = identity {
            result = self.retries.settle(identity, result, Instant::now());
        }
        let result = result.map_err(Failure::from);
        if let (Some(identity), Err(failure)) = (identity, &result) {
            self.retries.failed(identity, &failure.error);
        }
        written(table, write, result?)
    }
}

/// The item that the part of a request at this position has read, as the client gets it.
pub(super) fn found(
    (context, position): (&Context<'_>, usize),
    (table, key, consistency): (&OpenTable, &Key, Consistency),
    item: Option<VersionedValue>,
) -> Option<EncodedItem> {
    match context.attempt {
        Some(attempt) => attempt.has_read((&table.value, key, position), consistency, item),
        None => item.map(|item| EncodedItem::from_bytes(item.value)),
    }
}

/// What a write has asked for, if anything.
pub(super) fn written(
    table: &OpenTable,
    write: &Write,
    response: Response,
) -> Result<Option<Written>, Failure> {
    match response {
        Response::Written(written) => Ok(Some(written)),
        // An earlier attempt was applied, and its response had no item.
        Response::Applied { version } => Ok(write.returns.map(|_| Written {
            version,
            bytes: 0,
            image: None,
        })),
        Response::FailedFor(item) => {
            Err(Error::condition_failed(Some(EncodedItem::from_bytes(item))).into())
        }
        Response::UpdateFailed(error) => Err(index::objection(error, &table.value.features).into()),
        _ => Err(unexpected_response("write").into()),
    }
}
