//! The JSON document of `top`.

use api::v1::{TopNode, TopResponse, TopRow};
use serde::Serialize;

use super::render;

#[derive(Serialize)]
struct Document<'a> {
    routers: u32,
    notices: &'a [String],
    tables: Vec<Row<'a>>,
    access_keys: Vec<Row<'a>>,
    shards: Vec<Row<'a>>,
    partition_keys: Vec<Row<'a>>,
    nodes: Vec<Node<'a>>,
    tenants: Vec<Row<'a>>,
}

#[derive(Serialize)]
struct Node<'a> {
    id: &'a str,
    address: &'a str,
    work_per_second: f64,
    reads_per_second: f64,
    writes_per_second: f64,
    bytes_per_second: f64,
    times_mean: f64,
}

#[derive(Serialize)]
struct Row<'a> {
    #[serde(skip_serializing_if = "str::is_empty")]
    table: &'a str,
    #[serde(skip_serializing_if = "str::is_empty")]
    index: &'a str,
    #[serde(skip_serializing_if = "str::is_empty")]
    role: &'a str,
    #[serde(flatten)]
    name: Option<Name<'a>>,
    #[serde(skip_serializing_if = "str::is_empty")]
    key_type: &'a str,
    work_per_second: f64,
    reads_per_second: f64,
    writes_per_second: f64,
    failures_per_second: f64,
    bytes_per_second: f64,
    mean_millis: f64,
    #[serde(skip_serializing_if = "str::is_empty")]
    leader: &'a str,
}

#[derive(Serialize)]
#[serde(rename_all = "snake_case")]
enum Name<'a> {
    AccessKey(&'a str),
    Shard(u32),
    PartitionKey(&'a str),
    Tenant(&'a str),
}

/// The busiest tables, access keys, shards, partition keys, data nodes and tenants.
pub fn top(top: &TopResponse) -> String {
    render(&Document {
        routers: top.routers,
        notices: &top.notices,
        tables: list(&top.tables, |_| None),
        access_keys: list(&top.access_keys, |id| Some(Name::AccessKey(id))),
        shards: list(&top.shards, |number| number.parse().ok().map(Name::Shard)),
        partition_keys: list(&top.partition_keys, |key| Some(Name::PartitionKey(key))),
        nodes: top.nodes.iter().map(node).collect(),
        tenants: list(&top.tenants, |value| Some(Name::Tenant(value))),
    })
}

fn round(value: f64) -> f64 {
    (value * 1000.0).round() / 1000.0
}

fn node(row: &TopNode) -> Node<'_> {
    Node {
        id: &row.id,
        address: &row.address,
        work_per_second: round(row.work_per_second),
        reads_per_second: round(row.reads_per_second),
        writes_per_second: round(row.writes_per_second),
        bytes_per_second: round(row.bytes_per_second),
        times_mean: round(row.times_mean),
    }
}

fn list<'a>(rows: &'a [TopRow], name: fn(&'a str) -> Option<Name<'a>>) -> Vec<Row<'a>> {
    let rows = rows.iter().map(|row| Row {
        table: &row.table,
        index: &row.index,
        role: &row.role,
        name: name(&row.name),
        key_type: &row.key_type,
        work_per_second: round(row.work_per_second),
        reads_per_second: round(row.reads_per_second),
        writes_per_second: round(row.writes_per_second),
        failures_per_second: round(row.failures_per_second),
        bytes_per_second: round(row.bytes_per_second),
        mean_millis: round(row.mean_millis),
        leader: &row.leader,
    });
    rows.collect()
}
