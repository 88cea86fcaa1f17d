//! The output of the deprecated commands for quarantined tables.

use api::v1::{
    DropQuarantinedResponse, ListQuarantinedResponse, QuarantinedNode, QuarantinedTable,
};
use serde::Serialize;

use super::table::{self, Column, cell};
use super::units;

/// A line for each table. Below, the reasons why tables stay in quarantine.
pub fn list(found: &ListQuarantinedResponse) -> String {
    let mut shown = table::new(&[
        Column::Text("TABLE ID"),
        Column::Text("NAME"),
        Column::Text("SHARDS"),
        Column::Number("ITEMS"),
        Column::Number("SIZE"),
        Column::Text("CAN BE KEPT"),
        Column::Text("REPLICAS ON"),
    ]);
    let mut obstacles = Vec::new();
    for one in &found.tables {
        let nodes = one.nodes.iter();
        let nodes: Vec<_> = nodes
            .map(|node| format!("{} ({})", node.id, node.replicas))
            .collect();
        shown.add_row([
            cell(&one.id),
            cell(&one.name),
            cell(format!("{} of {}", one.found_shards, one.shards)),
            cell(one.items),
            cell(units::bytes(one.bytes)),
            cell(if one.obstacle.is_empty() { "yes" } else { "NO" }),
            cell(nodes.join(", ")),
        ]);
        if !one.obstacle.is_empty() {
            obstacles.push(format!("\n{}: {}\n", one.id, one.obstacle));
        }
    }
    table::render(&shown) + &obstacles.concat()
}

#[derive(Serialize)]
struct TableJson<'a> {
    id: &'a str,
    name: &'a str,
    shards: u32,
    found_shards: u32,
    items: u64,
    bytes: u64,
    nodes: Vec<NodeJson<'a>>,
    #[serde(skip_serializing_if = "str::is_empty")]
    obstacle: &'a str,
}

#[derive(Serialize)]
struct NodeJson<'a> {
    id: &'a str,
    address: &'a str,
    replicas: u32,
    items: u64,
    bytes: u64,
}

/// The same as JSON. Only a table that stays in quarantine has the member `obstacle`.
pub fn list_json(found: &ListQuarantinedResponse) -> String {
    #[derive(Serialize)]
    struct Document<'a> {
        tables: Vec<TableJson<'a>>,
        silent_nodes: &'a [String],
    }
    let document = Document {
        tables: found.tables.iter().map(table_json).collect(),
        silent_nodes: &found.silent,
    };
    serde_json::to_string(&document).unwrap_or_default()
}

fn table_json(table: &QuarantinedTable) -> TableJson<'_> {
    TableJson {
        id: &table.id,
        name: &table.name,
        shards: table.shards,
        found_shards: table.found_shards,
        items: table.items,
        bytes: table.bytes,
        nodes: table.nodes.iter().map(node_json).collect(),
        obstacle: &table.obstacle,
    }
}

fn node_json(node: &QuarantinedNode) -> NodeJson<'_> {
    NodeJson {
        id: &node.id,
        address: &node.address,
        replicas: node.replicas,
        items: node.items,
        bytes: node.bytes,
    }
}

/// The nodes that had replicas of a dropped table, as JSON.
pub fn dropped_json(id: &str, dropped: &DropQuarantinedResponse) -> String {
    #[derive(Serialize)]
    struct Document<'a> {
        table_id: &'a str,
        destroyed: &'a [String],
        waiting: &'a [String],
        forgotten: &'a [String],
    }
    let document = Document {
        table_id: id,
        destroyed: &dropped.destroyed,
        waiting: &dropped.waiting,
        forgotten: &dropped.forgotten,
    };
    serde_json::to_string(&document).unwrap_or_default()
}
