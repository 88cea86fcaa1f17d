//! `GetItem`, `PutItem`, `UpdateItem`, `DeleteItem`.

use ::dynamodb::json::Json;
use ::dynamodb::read::GetItem;
use ::dynamodb::write::WriteItem;
use ::dynamodb::{Error, OperationName, index};
use items::EncodedItem;
use model::{RequestId, Response, Write, Written};
use tokio::time::Instant;

use super::error::translate;
use super::{Service, patiently, reference};
use crate::data_nodes::unexpected_response;
use crate::table_ref::TableRef;

impl Service {
    pub(super) async fn get(
        &self,
        request: &Json<'_>,
        deadline: Instant,
    ) -> Result<Vec<u8>, Error> {
        let get = GetItem::parse(request)?;
        let table = self.table(&get.table, deadline).await?;
        let key = get.key(&table.value.settings.schema)?;
        let read = || {
            let (table, key) = (reference(&table), key.clone());
            self.database.get(table, key, get.consistency, deadline)
        };
        let item = patiently(deadline, read).await.map_err(translate)?;
        let item = item.map(|item| EncodedItem::from_bytes(item.value));
        Ok(get.response(item.as_ref()))
    }

    pub(super) async fn write(
        &self,
        operation: OperationName,
        request: &Json<'_>,
        identity: Option<RequestId>,
        deadline: Instant,
    ) -> Result<Vec<u8>, Error> {
        let write = match operation {
            OperationName::PutItem => WriteItem::put(request),
            OperationName::DeleteItem => WriteItem::delete(request),
            _ => WriteItem::update(request),
        }?;
        let table = self.table(&write.table, deadline).await?;
        let planned = write.write(&table.value.settings.schema)?;
        index::check(&planned, &table.value.features)?;
        let writes = [(&*table, &planned)];
        let costs = self.costs(&writes, write.wanted, false, deadline).await;
        let written = self.write_one(reference(&table), planned, identity, deadline);
        Ok(write.response(written.await?.as_ref(), costs.first()))
    }

    /// Writes an item. Returns what the write asked for, if anything.
    pub(super) async fn write_one(
        &self,
        table: TableRef<'_>,
        write: Write,
        identity: Option<RequestId>,
        deadline: Instant,
    ) -> Result<Option<Written>, Error> {
        let asked = write.returns.is_some();
        let write = || {
            self.database
                .write(table, write.clone(), identity, deadline)
        };
        let mut result = patiently(deadline, write).await;
        if let Some(identity) = identity {
            result = self.retries.settle(identity, result, Instant::now());
        }
        match result.map_err(translate)? {
            Response::Written(written) => Ok(Some(written)),
            // An earlier attempt was applied, and its response had no item.
            Response::Applied { version } => Ok(asked.then_some(Written {
                version,
                bytes: 0,
                image: None,
            })),
            Response::FailedFor(item) => {
                Err(Error::condition_failed(Some(EncodedItem::from_bytes(item))))
            }
            Response::UpdateFailed(error) => Err(Error::update_failed(error)),
            _ => Err(translate(unexpected_response("write"))),
        }
    }
}
