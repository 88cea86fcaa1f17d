//! `SearchVectors`.

use ::dynamodb::access::Right;
use ::dynamodb::index;
use ::dynamodb::json::Json;
use ::dynamodb::search::SearchVectors;
use api::Reason;

use super::controls::traffic::{Access, Part};
use super::error::Failure;
use super::{Context, Service};

impl Service {
    pub(super) async fn search(
        &self,
        request: &Json<'_>,
        context: &Context<'_>,
    ) -> Result<Vec<u8>, Failure> {
        let call = context.call;
        let read = SearchVectors::parse(request)?;
        let mut table = self.table(call, &read.table, Right::Read).await?;
        let mut plan = read.plan(&table.value);
        // This router may not have heard of the index yet, or that it is complete.
        if plan.is_err() {
            table = self.latest(call, table).await?;
            plan = read.plan(&table.value);
        }
        let (entries, search) = plan?;
        let index = request.get("IndexName").and_then(|it| it.as_str().ok());
        context.admit([Part::many(&table.value, index, Access::Search)])?;
        let hits = self.database.search(call, &table, entries, &search).await;
        let hits = hits.map_err(|error| match error.reason {
            Reason::TableNotFound => Failure::from(index::being_replaced()),
            _ => error.into(),
        })?;
        if let Some(attempt) = context.attempt {
            attempt.has_found(hits.len());
        }
        let response = || read.response(&search, &hits);
        Ok(self.database.encode(call, response).await)
    }
}
