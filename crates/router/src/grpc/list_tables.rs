//! `Tables.ListTables`.

use api::Error;
use api::v1::{ListTablesRequest, ListTablesResponse};
use tokio::time::Instant;

use crate::database::Database;
use crate::tables::list::{list, summary};

pub(crate) async fn list_tables(
    database: &Database,
    request: ListTablesRequest,
    deadline: Instant,
) -> Result<ListTablesResponse, Error> {
    let limit = match request.limit as usize {
        0 => usize::MAX,
        limit => limit,
    };
    let page = list(database, &request.after, limit, deadline).await?;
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
