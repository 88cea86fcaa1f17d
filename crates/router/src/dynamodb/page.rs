//! `Query` and `Scan`.

use ::dynamodb::json::Json;
use ::dynamodb::page::ReadPage;
use ::dynamodb::{Error, OperationName, index};
use api::Reason;
use model::IndexSource;
use tokio::time::Instant;

use super::error::translate;
use super::{Service, patiently, reference};

impl Service {
    pub(super) async fn page(
        &self,
        operation: OperationName,
        request: &Json<'_>,
        deadline: Instant,
    ) -> Result<Vec<u8>, Error> {
        let read = match operation {
            OperationName::Query => ReadPage::query(request),
            _ => ReadPage::scan(request),
        }?;
        let mut table = self.table(&read.table, deadline).await?;
        let plan = match read.read(&table.value) {
            // This router may not have heard of the index yet, or that it is complete.
            Err(_) if request.get("IndexName").is_some() => {
                table = self.find(&read.table, deadline).await?.unwrap_or(table);
                read.read(&table.value)?
            }
            plan => plan?,
        };
        let page = || async {
            let (database, scan) = (&self.database, plan.scan.clone());
            match plan.index {
                Some((id, source)) => {
                    database
                        .scan_index(&table.value, id, source, scan, read.consistency, deadline)
                        .await
                }
                None => {
                    database
                        .scan(reference(&table), scan, read.consistency, deadline)
                        .await
                }
            }
        };
        let page = patiently(deadline, page)
            .await
            .map_err(|error| match plan.index {
                Some((_, IndexSource::Items)) if error.reason == Reason::TableNotFound => {
                    index::being_replaced()
                }
                _ => translate(error),
            })?;
        Ok(read.response(&table.value, &page))
    }
}
