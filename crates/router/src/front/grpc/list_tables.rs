//! `Tables.ListTables`.

use ::dynamodb::permission::Need;
use api::Error;
use api::v1::{self, ListTablesRequest, ListTablesResponse, TableSummary};
use model::Table;

use crate::core::database::Database;
use crate::core::database::call::Call;

pub(crate) async fn list_tables(
    database: &Database,
    request: ListTablesRequest,
    call: Call<'_>,
) -> Result<ListTablesResponse, Error> {
    let limit = match request.limit as usize {
        0 => usize::MAX,
        limit => limit,
    };
    database
        .judge(call, || Ok(vec![Need::of_list_tables()]))
        .await?;
    let mut page = database.list_tables(call, &request.after, limit).await?;
    if page.outdated.is_empty() && !page.held.is_empty() {
        "ZooKeeper has lost tables that may return, or has damaged records: see status"
            .clone_into(&mut page.outdated);
    }
    Ok(ListTablesResponse {
        tables: page
            .tables
            .iter()
            .map(|entry| summary(&entry.value))
            .collect(),
        next: page.next.map_or_default(String::from),
        outdated: page.outdated,
        held_names: page.held.into_iter().map(String::from).collect(),
        cluster_id: database
            .sessions
            .cluster()
            .map_or_default(ToString::to_string),
        backup_cluster_id: crate::work::backups::own_cluster(database.own_admin())
            .map_or_default(|id| id.to_string()),
        data_nodes: database.directory.snapshot().members.len() as u32,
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
