//! `Tables.ListTables`.

use api::Error;
use api::v1::{self, ListTablesRequest, ListTablesResponse, TableSummary};
use model::Table;
use tokio::time::Instant;

use crate::database::Database;

pub(crate) async fn list_tables(
    database: &Database,
    request: ListTablesRequest,
    deadline: Instant,
) -> Result<ListTablesResponse, Error> {
    let limit = match request.limit as usize {
        0 => usize::MAX,
        limit => limit,
    };
    let page = database
        .list_tables(&request.after, limit, deadline)
        .await?;
    Ok(ListTablesResponse {
        tables: page
            .tables
            .iter()
            .map(|entry| summary(&entry.value))
            .collect(),
        next: page.next.map(String::from).unwrap_or_default(),
        outdated: page.outdated,
    })
}

pub(super) fn summary(table: &Table) -> TableSummary {
    TableSummary {
        name: table.name.to_string(),
        id: table.id.to_string(),
        state: v1::TableState::from(table.state).into(),
        shards: table.shards.len() as u32,
        replicas: table.replicas,
        created_at_millis: table.created_millis,
    }
}
