//! `Query` and `Scan`.

use ::dynamodb::access::Right;
use ::dynamodb::json::Json;
use ::dynamodb::page::ReadPage;
use ::dynamodb::{OperationName, index};
use api::Reason;
use model::{Consistency, IndexSource, Page, Scan, TableId};

use super::controls::traffic::{Access, Part};
use super::error::Failure;
use super::{Context, Service};
use crate::core::database::call::Call;
use crate::core::database::gate::OpenTable;

impl Service {
    pub(super) async fn page(
        &self,
        operation: OperationName,
        request: &Json<'_>,
        context: &Context<'_>,
    ) -> Result<Vec<u8>, Failure> {
        let call = context.call;
        let read = match operation {
            OperationName::Query => ReadPage::query(request),
            _ => ReadPage::scan(request),
        }?;
        let is_unchecked = mutant!(IndexUnchecked) && request.get("IndexName").is_some();
        let call = if is_unchecked {
            Call::trusted(call.deadline)
        } else {
            call
        };
        let mut table = self.table(call, &read.table, Right::Read).await?;
        let plan = match read.read(&table.value) {
            // This router may not have heard of the index yet, or that it is complete.
            Err(_) if request.get("IndexName").is_some() => {
                table = self.latest(call, table).await?;
                read.read(&table.value)?
            }
            plan => plan?,
        };
        let (table, plan, read) = (&table, &plan, &read);
        let page = if let Some(attempt) = context.attempt {
            let part = Part::many(&table.value, read.index(), Access::Page(read.consistency));
            let read_up_to = |limit: u32| async move {
                let mut scan = plan.scan.clone();
                scan.limit = scan.limit.min(limit);
                let page = self.read_page(call, table, plan.index, &scan, read.consistency);
                let page = page.await?;
                let usage = read.usage(&table.value, &page);
                Ok((page, usage))
            };
            Box::pin(attempt.page(part, read_up_to)).await?
        } else {
            let page = self.read_page(call, table, plan.index, &plan.scan, read.consistency);
            page.await?
        };
        let response = || read.response(&table.value, &page);
        Ok(self.database.encode(call, response).await)
    }

    /// Reads a page of a table, or of one of its indexes.
    pub(super) async fn read_page(
        &self,
        call: Call<'_>,
        table: &OpenTable,
        index: Option<(TableId, IndexSource)>,
        scan: &Scan,
        consistency: Consistency,
    ) -> Result<Page, Failure> {
        let database = &self.database;
        let page = match index {
            Some(index) => {
                database
                    .scan_index(call, table, index, scan, consistency)
                    .await
            }
            None => {
                database
                    .scan(call, table.reference(), scan, consistency)
                    .await
            }
        };
        page.map_err(|error| match index {
            Some((_, IndexSource::Items)) if error.reason == Reason::TableNotFound => {
                index::being_replaced().into()
            }
            _ => error.into(),
        })
    }
}
