//! `Cluster.Top`: this router asks all others for their load, and adds it to its own. The data nodes
//! add their work, and the writes to indexes.
//!
//! It asks routers with the caller's access key, so they need no rights at each other. It passes the
//! key on only over loopback, or if its connections are certain to use TLS, which ends at a member of
//! the cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ::dynamodb::access::Right;
use ::dynamodb::permission::Need;
use api::Error;
use api::v1::cluster_client::ClusterClient;
use api::v1::{TopNode, TopRequest, TopResponse, TopRow};
use coordination::registry;
use environment::join_all;
use model::CollectTree as _;
use model::address::is_loopback;
use tokio::time::{Instant, timeout_at};
use tonic::metadata::AsciiMetadataValue;
use tonic::{Code, Request};

use crate::core::access::Demands;
use crate::core::activity::nodes::{self, NodeWork, NodesReport};
use crate::core::activity::report::{Report, Row};
use crate::core::admin::Admin;
use crate::core::data_nodes::ask::{Purpose, Question};
use crate::core::database::Database;
use crate::core::database::call::Call;
use crate::core::visit::Visit;

pub(super) const KEY_HEADER: &str = "authorization";
const DEFAULT_ROWS: u32 = 10;
const MOST_ROWS: u32 = 100;

const NO_ROUTERS: &str = "Other routers are left out: ZooKeeper does not list them. See status.";
/// Only operators learn which ones.
const SOME_NODES: &str = "Some data nodes are left out, so writes to indexes may be missing.";

/// `key` is the caller's [`KEY_HEADER`].
pub(super) async fn top(
    database: &Database,
    request: TopRequest,
    key: Option<AsciiMetadataValue>,
    call: Call<'_>,
) -> Result<TopResponse, Error> {
    let admin = database.admin(call, None, Right::Read)?;
    let limit = match request.limit {
        0 => DEFAULT_ROWS,
        limit @ 1..=MOST_ROWS => limit,
        _ => return Err(Error::invalid("limit", format!("at most {MOST_ROWS}"))),
    };
    let mut all = own(database.activity.report());
    let mut leaders = Vec::new();
    if !request.only_this_router {
        let key = key.filter(|_| admin.options.access.demands == Demands::KeysAndTls);
        let others = Box::pin(add_others(&mut all, admin, key.as_ref(), call.deadline));
        let ((), mut report) = tokio::join!(others, Box::pin(ask_nodes(admin, call.deadline)));
        if call.caller.allows(Right::Operator, None) {
            all.nodes = busiest_nodes(&report.nodes, limit as usize);
            all.notices.append(&mut report.notices);
        } else if !report.notices.is_empty() {
            all.notices.push(SOME_NODES.to_owned());
        }
        for node in report.nodes {
            append(&mut all, own(node.indexes));
        }
        leaders = report.leaders;
    }
    for rows in lists(&mut all) {
        rows.retain(|row| may_see(database, call, row) || mutant!(TopUnchecked));
        *rows = busiest(std::mem::take(rows), limit as usize);
    }
    for row in &mut all.shards {
        let is_same =
            |it: &Row| (&it.table, &it.index, &it.name) == (&row.table, &row.index, &row.name);
        if let Some((_, leader)) = leaders.iter().find(|(shard, _)| is_same(shard)) {
            row.leader.clone_from(leader);
        }
    }
    Ok(all)
}

async fn ask_nodes(admin: &Admin, deadline: Instant) -> NodesReport {
    let known = Arc::clone(&admin.directory.snapshot());
    let left = deadline.saturating_duration_since(Instant::now());
    let question = Question::totals(None).with_keys();
    let question = question.within(admin.options.timing.describe_timeout.min(left / 2));
    let members = known.members.keys().copied().collect_tree();
    let answers = admin
        .data_nodes
        .ask(Purpose::Report(&known), &members, question);
    nodes::report(&known, &answers.await)
}

fn busiest_nodes(nodes: &[NodeWork], limit: usize) -> Vec<TopNode> {
    let rates = |node: &NodeWork| {
        let rate = |count: u64| count as f64 / node.indexes.seconds;
        TopNode {
            id: node.id.to_string(),
            address: node.address.clone(),
            reads_per_second: rate(node.load.reads),
            writes_per_second: rate(node.load.writes),
            bytes_per_second: rate(node.load.bytes),
            work_per_second: rate(node.load.work),
            times_mean: 0.0,
        }
    };
    let mut rows: Vec<_> = nodes.iter().map(rates).collect();
    let mean = rows.iter().map(|it| it.work_per_second).sum::<f64>() / rows.len() as f64;
    for row in rows.iter_mut().filter(|it| it.work_per_second > 0.0) {
        row.times_mean = row.work_per_second / mean;
    }
    rows.sort_by(|a, b| b.work_per_second.total_cmp(&a.work_per_second));
    rows.truncate(limit);
    rows
}

fn append(all: &mut TopResponse, mut other: TopResponse) {
    for (rows, more) in lists(all).into_iter().zip(lists(&mut other)) {
        rows.append(more);
    }
}

fn lists(top: &mut TopResponse) -> [&mut Vec<TopRow>; 5] {
    [
        &mut top.tables,
        &mut top.shards,
        &mut top.access_keys,
        &mut top.partition_keys,
        &mut top.tenants,
    ]
}

fn may_see(database: &Database, call: Call<'_>, row: &TopRow) -> bool {
    let caller = call.caller;
    if !row.role.is_empty() {
        caller.allows(Right::Operator, None)
    } else if row.table.is_empty() {
        let own = caller.visit().and_then(Visit::key_id);
        own == Some(row.name.as_str()) || caller.allows(Right::Operator, None)
    } else if caller.has_policies() {
        let need = row.table.parse().map(Need::of_all_items);
        need.is_ok_and(|it| database.policies_allow(call, &it))
    } else {
        caller.allows(Right::Read, Some(&row.table))
    }
}

fn own(report: Report) -> TopResponse {
    let rate = |count: u64| count as f64 / report.seconds;
    let convert = |Row {
                       table,
                       index,
                       name,
                       key_type,
                       role,
                       load,
                   }| TopRow {
        table,
        index,
        name,
        key_type,
        role,
        reads_per_second: rate(load.reads),
        writes_per_second: rate(load.writes),
        failures_per_second: rate(load.failures),
        bytes_per_second: rate(load.bytes),
        work_per_second: rate(load.work),
        mean_millis: load.micros as f64 / 1000.0 / (load.reads + load.writes).max(1) as f64,
        leader: String::new(),
    };
    let list = |rows: Vec<Row>| rows.into_iter().map(convert).collect();
    TopResponse {
        routers: 1,
        notices: Vec::new(),
        tables: list(report.tables),
        shards: list(report.shards),
        access_keys: list(report.access_keys),
        partition_keys: list(report.partition_keys),
        tenants: list(report.tenants),
        nodes: Vec::new(),
    }
}

async fn add_others(
    all: &mut TopResponse,
    admin: &Admin,
    key: Option<&AsciiMetadataValue>,
    deadline: Instant,
) {
    let soon = || deadline.min(Instant::now() + admin.options.timing.describe_timeout);
    let Ok(Some((own, others))) = timeout_at(soon(), routers(admin)).await else {
        all.notices.push(NO_ROUTERS.to_owned());
        return;
    };
    let mut addresses = BTreeSet::new();
    for address in others {
        if address == own || !addresses.insert(address.clone()) {
            all.notices.push(format!(
                "A second router at {address} is left out: it has just ended, or it is on another \
                 machine's loopback."
            ));
        }
    }
    let has_tls = admin.options.environment.network.protection().tls;
    let key_for = |address: &str| {
        key.filter(|_| has_tls || is_loopback(address) || mutant!(TopSendsKeyInPlaintext))
    };
    let mut calls = Vec::new();
    for address in &addresses {
        calls.push(timeout_at(soon(), ask(admin, address, key_for(address))));
    }
    let answers = join_all(calls).await;
    for (address, answer) in addresses.iter().zip(answers) {
        let why = match answer {
            Ok(Ok(other)) => {
                all.routers += 1;
                append(all, other);
                continue;
            }
            Ok(Err(Code::Unauthenticated)) if key_for(address).is_some() => {
                "it does not accept your access key"
            }
            Ok(Err(Code::Unauthenticated)) => "it demands an access key, so ask it instead",
            Ok(Err(Code::ResourceExhausted)) => "it is overloaded",
            Ok(Err(_)) => "it can't be reached",
            Err(_) => "it did not answer in time",
        };
        all.notices
            .push(format!("Router {address} is left out: {why}."));
    }
}

/// The addresses of this router and of the others.
async fn routers(admin: &Admin) -> Option<(String, Vec<String>)> {
    let session = admin.sessions.connected().ok()?;
    let mut routers = registry::read_routers(&*session.store).await.ok()?.entries;
    let own = routers.remove(&session.router)?.value.address;
    let others = routers.into_values().map(|it| it.value.address);
    Some((own, others.collect()))
}

async fn ask(
    admin: &Admin,
    address: &str,
    key: Option<&AsciiMetadataValue>,
) -> Result<TopResponse, Code> {
    let options = &admin.options;
    let channel = rpc::channel(
        &options.environment.network,
        address,
        &options.timing.connections,
    );
    let mut router = ClusterClient::new(channel.map_err(|_| Code::Unavailable)?);
    let mut request = Request::new(TopRequest {
        limit: MOST_ROWS,
        only_this_router: true,
    });
    if let Some(mut key) = key.cloned() {
        key.set_sensitive(true);
        request.metadata_mut().insert(KEY_HEADER, key);
    }
    let answer = router.top(request).await;
    Ok(answer.map_err(|status| status.code())?.into_inner())
}

/// Adds up the rows that name the same, and returns those with the most work.
fn busiest(rows: Vec<TopRow>, limit: usize) -> Vec<TopRow> {
    let mut sums = BTreeMap::<_, TopRow>::new();
    for row in rows {
        let name = [&row.table, &row.index, &row.name, &row.key_type, &row.role];
        sums.entry(name.map(String::clone))
            .and_modify(|sum| add(sum, &row))
            .or_insert(row);
    }
    let mut rows: Vec<_> = sums.into_values().collect();
    rows.sort_by(|a, b| b.work_per_second.total_cmp(&a.work_per_second));
    rows.truncate(limit);
    rows
}

fn add(sum: &mut TopRow, row: &TopRow) {
    // No router times the writes to an index.
    let requests = |row: &TopRow| match &*row.index {
        "" => row.reads_per_second + row.writes_per_second,
        _ => row.reads_per_second,
    };
    let millis = sum.mean_millis * requests(sum) + row.mean_millis * requests(row);
    sum.reads_per_second += row.reads_per_second;
    sum.writes_per_second += row.writes_per_second;
    sum.failures_per_second += row.failures_per_second;
    sum.bytes_per_second += row.bytes_per_second;
    sum.work_per_second += row.work_per_second;
    if requests(sum) > 0.0 {
        sum.mean_millis = millis / requests(sum);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_rows_of_routers_are_added_before_the_busiest_are_chosen() {
        let row = |(table, rate, mean_millis): (&str, f64, f64)| TopRow {
            table: table.to_owned(),
            reads_per_second: rate,
            work_per_second: rate,
            mean_millis,
            ..TopRow::default()
        };
        let rows = [
            ("a", 3.5, 1.0),
            ("b", 3.0, 1.0),
            ("c", 2.0, 1.0),
            ("b", 1.0, 5.0),
        ];
        let expected = [("b", 4.0, 2.0), ("a", 3.5, 1.0)];
        assert_eq!(busiest(rows.map(row).into(), 2), expected.map(row));
    }
}
