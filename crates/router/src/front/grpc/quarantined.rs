//! The deprecated calls `Cluster.ListQuarantined`, `KeepQuarantined` and `DropQuarantined`.
//!
//! The controller lists quarantined tables again by itself. So keeping a table means waiting for
//! that, and dropping one means deleting it afterwards.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use ::dynamodb::access::Right;
use api::v1::{
    DropQuarantinedRequest, DropQuarantinedResponse, KeepQuarantinedRequest,
    ListQuarantinedRequest, ListQuarantinedResponse, QuarantinedNode, QuarantinedTable,
    TableDescription,
};
use api::{Error, Reason};
use model::{CollectTree as _, NodeId, Table, TableId, split};
use tokio::time::{Instant, sleep};

use super::describe_table::description;
use crate::core::admin::Admin;
use crate::core::data_nodes::ask::{Purpose, Question};
use crate::core::database::Database;
use crate::core::database::call::Call;
use crate::core::directory::unavailable;
use crate::core::tables::Wait;
use crate::core::tables::quarantined::{Replicas, by_table, table_of};
use crate::work::backups::{BackupAdmin, Backups};
use crate::work::delete_table;

/// The pause between two checks whether a table is listed.
const POLL: Duration = Duration::from_millis(50);

pub(crate) async fn list_quarantined(
    database: &Database,
    _request: ListQuarantinedRequest,
    call: Call<'_>,
) -> Result<ListQuarantinedResponse, Error> {
    let admin = database.admin(call, None, Right::Operator)?;
    let known = Arc::clone(&admin.directory.snapshot());
    survey(admin, Purpose::Report(&known)).await
}

pub(crate) async fn keep_quarantined(
    database: &Database,
    request: KeepQuarantinedRequest,
    call: Call<'_>,
) -> Result<TableDescription, Error> {
    let id = parse_id(&request.table_id)?;
    let admin = database.admin(call, None, Right::Operator)?;
    let found = survey(admin, Purpose::Decision).await?;
    let table = await_listed(admin, id, &found, call.deadline).await?;
    if !request.name.is_empty() && request.name != table.name.as_str() {
        let message = format!(
            "table {id} is kept as {}, and can't get another name",
            table.name
        );
        return Err(Error::invalid("name", message));
    }
    let report = admin.describe_table(&table, false, call.deadline).await;
    Ok(description(&table, report, String::new()))
}

pub(crate) async fn drop_quarantined(
    database: &Database,
    backups: &Arc<Backups>,
    request: DropQuarantinedRequest,
    call: Call<'_>,
) -> Result<DropQuarantinedResponse, Error> {
    let id = parse_id(&request.table_id)?;
    if !request.node.is_empty() {
        let message =
            "a table can't be dropped on one node: drain that node, and empty its directory";
        return Err(Error::invalid("node", message));
    }
    let admin = database.admin(call, None, Right::Operator)?;
    let admin = &BackupAdmin::new(admin, backups);
    let found = survey(admin, Purpose::Decision).await?;
    let table = await_listed(admin, id, &found, call.deadline).await?;
    let Some(quarantined) = found
        .tables
        .into_iter()
        .find(|it| it.id == request.table_id)
    else {
        let message = format!("table {id} is listed as {}: use delete-table", table.name);
        return Err(Error::new(Reason::ConditionFailed, message));
    };
    delete_table::delete(admin, &table.name, Wait::UntilDone, call.deadline).await?;
    Ok(DropQuarantinedResponse {
        destroyed: quarantined.nodes.into_iter().map(|node| node.id).collect(),
        ..DropQuarantinedResponse::default()
    })
}

fn parse_id(text: &str) -> Result<TableId, Error> {
    text.parse()
        .map_err(|_| Error::invalid("table_id", "a table's id has 16 hexadecimal digits"))
}

/// Asks all members for their quarantined replicas of tables that are not listed.
async fn survey(admin: &Admin, purpose: Purpose<'_>) -> Result<ListQuarantinedResponse, Error> {
    if !admin.directory.snapshot().complete {
        return Err(unavailable("the tables are not read yet"));
    }
    let members: BTreeSet<NodeId> = admin
        .directory
        .snapshot()
        .members
        .keys()
        .copied()
        .collect_tree();
    let answers = admin
        .data_nodes
        .ask(purpose, &members, Question::replicas(None))
        .await;
    let silent = answers.iter().filter(|(_, answer)| answer.is_err());
    let lost = by_table(&answers)
        .into_iter()
        .filter(|(id, _)| listed(admin, *id).is_none());
    Ok(ListQuarantinedResponse {
        tables: lost
            .map(|(id, replicas)| summary(admin, id, &replicas))
            .collect(),
        silent: silent.map(|(node, _)| node.to_string()).collect(),
    })
}

fn summary(admin: &Admin, id: TableId, replicas: &Replicas) -> QuarantinedTable {
    let snapshot = admin.directory.snapshot();
    let mut nodes: BTreeMap<NodeId, QuarantinedNode> = BTreeMap::new();
    let mut largest: BTreeMap<u32, (u64, u64)> = BTreeMap::new();
    for (holder, replica) in replicas {
        let address = snapshot.members.get(holder).map(|it| it.address.clone());
        let node = nodes.entry(*holder).or_insert_with(|| QuarantinedNode {
            id: holder.to_string(),
            address: address.unwrap_or_default(),
            ..QuarantinedNode::default()
        });
        node.replicas += 1;
        node.items += replica.items;
        node.bytes += replica.bytes;
        let size = largest.entry(replica.shard).or_default();
        *size = (*size).max((replica.items, replica.bytes));
    }
    for parent in replicas
        .iter()
        .flat_map(|(_, it)| split::ancestors(it.shard))
    {
        largest.remove(&parent);
    }
    let first = replicas.first().map(|(_, replica)| replica);
    QuarantinedTable {
        id: id.to_string(),
        name: first.map_or_default(|it| it.table_name.clone()),
        shards: first
            .map_or(0, |it| it.table_shards)
            .max(largest.len() as u32),
        found_shards: largest.len() as u32,
        nodes: nodes.into_values().collect(),
        items: largest.values().map(|size| size.0).sum(),
        bytes: largest.values().map(|size| size.1).sum(),
        obstacle: table_of(id, replicas, &snapshot.live)
            .err()
            .unwrap_or_default(),
    }
}

fn listed(admin: &Admin, id: TableId) -> Option<Table> {
    let snapshot = admin.directory.snapshot();
    snapshot.by_id(id).map(|entry| entry.value.clone())
}

/// Waits until the table is listed. Fails at once if the survey shows that it won't be.
async fn await_listed(
    admin: &Admin,
    id: TableId,
    survey: &ListQuarantinedResponse,
    deadline: Instant,
) -> Result<Table, Error> {
    let shown = id.to_string();
    loop {
        if let Some(table) = listed(admin, id) {
            return Ok(table);
        }
        let Some(found) = survey.tables.iter().find(|it| it.id == shown) else {
            let message =
                format!("no data node that answers has a quarantined replica of table {id}");
            return Err(Error::new(Reason::TableNotFound, message));
        };
        if !found.obstacle.is_empty() {
            let message = format!("table {id} stays in quarantine: {}", found.obstacle);
            return Err(Error::new(Reason::ConditionFailed, message));
        }
        if Instant::now() + POLL >= deadline {
            return Err(unavailable(format!("table {id} is not listed again yet")));
        }
        sleep(POLL).await;
    }
}
