//! The definitions of the tables, from `dm` and `sm`.
//!
//! Releases of DynamoDB Local have added columns to `dm`, so they are found by name. The column
//! `TableInfo` has JSON:
//!
//! | member | content |
//! |---|---|
//! | `Attributes`, `GSIList`, `LSIList` | as in `CreateTable` |
//! | `GSIDescList` | as in `DescribeTable` |
//! | `SQLiteIndex` | the keys of each index that exists. The table's own have the empty name |
//! | `TimeToLiveAttributeName` | only if TTL is on |

use std::collections::BTreeMap;

use rusqlite::types::ValueRef;
use rusqlite::{Connection, Row};
use serde_json::{Value, json};

use crate::definition::{self, Definition, list};
use crate::error::quoted;
use crate::sqlite::explain;

/// Bounds the memory for definitions.
const MAX_TABLES: usize = 10_000;

pub(super) fn read(database: &Connection) -> Result<BTreeMap<String, Definition>, String> {
    let mut tables = BTreeMap::new();
    visit_rows(database, "SELECT * FROM dm", |row| {
        let name = text(row, "TableName").ok_or("it is damaged (a table has no name)")?;
        let definition = of_row(name, row).map_err(|problem| in_table(name, &problem))?;
        if tables.len() == MAX_TABLES {
            return Err(format!("it has more than {MAX_TABLES} tables"));
        }
        tables.insert(name.to_owned(), definition);
        Ok(())
    })?;
    let streams = "SELECT TableName, StreamInfo FROM sm WHERE StreamStatus = 'ENABLED'";
    visit_rows(database, streams, |row| {
        let name = text(row, "TableName").unwrap_or_default();
        if let Some(Definition { table, .. }) = tables.get_mut(name) {
            let info = tree(row, "StreamInfo").map_err(|problem| in_table(name, &problem))?;
            table["StreamSpecification"] =
                json!({"StreamEnabled": true, "StreamViewType": info["streamViewType"]});
        }
        Ok(())
    })?;
    Ok(tables)
}

/// The tables that have a column for items, but no row in `dm`.
pub(super) fn undefined_tables(database: &Connection) -> Result<Vec<String>, String> {
    let query = "SELECT name FROM sqlite_schema WHERE type = 'table' AND instr(sql, 'ObjectJSON') \
                 AND name COLLATE NOCASE NOT IN (SELECT TableName FROM dm)";
    let mut names = Vec::new();
    visit_rows(database, query, |row| {
        names.extend(text(row, "name").map(str::to_owned));
        Ok(())
    })?;
    Ok(names)
}

pub(super) fn visit_rows(
    database: &Connection,
    query: &str,
    mut visit: impl FnMut(&Row<'_>) -> Result<(), String>,
) -> Result<(), String> {
    let mut statement = database.prepare(query).map_err(|it| explain(&it))?;
    let mut rows = statement.query([]).map_err(|it| explain(&it))?;
    while let Some(row) = rows.next().map_err(|it| explain(&it))? {
        visit(row)?;
    }
    Ok(())
}

fn in_table(name: &str, problem: &str) -> String {
    format!("table {}: {problem}", quoted(name))
}

/// JSON is stored as a blob, and a name as text.
pub(super) fn text<'a>(row: &'a Row<'_>, column: &str) -> Option<&'a str> {
    str::from_utf8(row.get_ref(column).ok()?.as_bytes().ok()?).ok()
}

fn tree(row: &Row<'_>, column: &str) -> Result<Value, String> {
    definition::tree(text(row, column).ok_or_else(|| format!("its {column} is missing"))?)
}

fn number(row: &Row<'_>, column: &str) -> Option<i64> {
    match row.get_ref(column) {
        Ok(ValueRef::Integer(number)) => Some(number),
        _ => None,
    }
}

fn of_row(name: &str, row: &Row<'_>) -> Result<Definition, String> {
    let info = tree(row, "TableInfo")?;
    let key = |it: &Value| {
        let name = &it["DynamoDBAttribute"]["AttributeName"];
        json!({"AttributeName": name, "KeyType": it["KeyType"]})
    };
    let keys: Vec<_> = list(&info["SQLiteIndex"][""]).map(key).collect();
    if keys.is_empty() {
        return Err("its definition has no key".to_owned());
    }
    let global = indexes(&info, &["GSIDescList", "GSIList"]);
    let local = indexes(&info, &["LSIList"]);
    let of_indexes = global.iter().chain(&local);
    let used = of_indexes
        .flat_map(|it| list(&it["KeySchema"]))
        .chain(&keys);
    let is_used = |it: &&Value| {
        used.clone()
            .any(|key| key["AttributeName"] == it["AttributeName"])
    };
    let attributes: Vec<_> = list(&info["Attributes"]).filter(is_used).collect();
    let protection = "DeletionProtectionEnabled";
    let mut table = json!({
        "TableName": name,
        "AttributeDefinitions": attributes,
        "KeySchema": keys,
        "GlobalSecondaryIndexes": global,
        "LocalSecondaryIndexes": local,
        protection: number(row, protection) == Some(1) || text(row, protection) == Some("true"),
    });
    let (member, columns) = match number(row, "BillingMode") {
        None | Some(0) => (
            "ProvisionedThroughput",
            ["ReadCapacityUnits", "WriteCapacityUnits"],
        ),
        Some(1) => (
            "OnDemandThroughput",
            ["MaxReadRequestUnits", "MaxWriteRequestUnits"],
        ),
        Some(other) => return Err(format!("its billing mode {other} is unknown")),
    };
    for column in columns {
        table[member][column] = number(row, column).into();
    }
    Ok(Definition {
        table,
        expiry: info["TimeToLiveAttributeName"].as_str().map(str::to_owned),
        tags: Vec::new(),
    })
}

/// The indexes in these lists that still exist. The first list that has one counts.
fn indexes(info: &Value, lists: &[&str]) -> Vec<Value> {
    let mut found: Vec<Value> = Vec::new();
    for index in lists.iter().flat_map(|it| list(&info[it])) {
        if found.iter().all(|it| it["IndexName"] != index["IndexName"]) {
            found.push(index.clone());
        }
    }
    found.retain(|index| {
        let name = index["IndexName"].as_str().unwrap_or_default();
        index["IndexStatus"] != "DELETING" && !info["SQLiteIndex"][name].is_null()
    });
    found
}
