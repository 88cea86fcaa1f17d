use api::v1::{ListTablesResponse, TableState, TableSummary};
use dynamodb::access::{AccessKey, AccessKeys, Right, Tenancy};

use super::table::{self, Column, cell};
use super::units;

/// Whether the table serves an index or an export, as in [`model::Table::is_hidden`].
pub(crate) fn is_hidden(table: &TableSummary) -> bool {
    let start = table.name.strip_suffix(&table.id);
    start.is_some_and(|start| start.ends_with(".index-") || start.ends_with(".export-"))
}

/// One line per table.
pub fn tables(list: &ListTablesResponse) -> String {
    let mut shown = table::new(&[
        Column::Text("TABLE"),
        Column::Text("STATE"),
        Column::Number("SHARDS"),
        Column::Number("REPLICAS"),
        Column::Text("CREATED"),
    ]);
    for table in &list.tables {
        shown.add_row([
            cell(&table.name),
            cell(state(table.state())),
            cell(table.shards),
            cell(table.replicas),
            cell(units::time(table.created_at_millis)),
        ]);
    }
    super::outdated(&list.outdated) + &table::render(&shown)
}

/// One line per access key and role. The last four columns appear only if one of them has a value.
pub(crate) fn keys(keys: &AccessKeys) -> String {
    let roles = keys.roles().map(|role| &role.key);
    let all: Vec<_> = keys.iter().chain(roles).collect();
    let has_details = all
        .iter()
        .flat_map(|key| details(key))
        .any(|it| !it.is_empty());
    let mut columns = vec![
        Column::Text("KEY"),
        Column::Text("RIGHTS"),
        Column::Text("TABLES"),
        Column::Number("READ UNITS"),
        Column::Number("WRITE UNITS"),
    ];
    if has_details {
        columns.extend(["POLICIES", "TAGS", "EXPIRES", "TENANTS"].map(Column::Text));
    }
    let mut shown = table::new(&columns);
    for key in all {
        let [read, write] = key
            .limits()
            .map(|limit| limit.map_or_else(|| cell("-"), cell));
        let tables = match (key.rights(), key.tables()) {
            (None, _) => cell("-"),
            (_, None) => cell("*"),
            (_, Some(tables)) => cell(tables.join(",")),
        };
        let rights = cell(key.rights().map_or("-", Right::name));
        let mut row = vec![cell(key.id()), rights, tables, read, write];
        if has_details {
            row.extend(details(key).map(|it| if it.is_empty() { cell("-") } else { cell(it) }));
        }
        shown.add_row(row);
    }
    table::render(&shown)
}

/// A key's policies, tags and end, and a role's tenants.
fn details(key: &AccessKey) -> [String; 4] {
    let tags = key.tags().iter().map(|(name, it)| format!("{name}={it}"));
    let end = key.expires().map(|seconds| units::time(seconds * 1000));
    [
        key.policy_files().join(","),
        tags.collect::<Vec<_>>().join(","),
        end.unwrap_or_default(),
        key.tenancy().map_or_default(tenants),
    ]
}

/// Like `tag=shop,read=100`.
fn tenants(tenancy: &Tenancy) -> String {
    let mut parts = vec![format!("tag={}", tenancy.tag)];
    parts.extend(tenancy.read_units.map(|it| format!("read={it}")));
    parts.extend(tenancy.write_units.map(|it| format!("write={it}")));
    parts.join(",")
}

pub(super) fn state(state: TableState) -> &'static str {
    match state {
        TableState::Unspecified => "unknown",
        TableState::Creating => "creating",
        TableState::Available => "available",
        TableState::Deleting => "deleting",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_table_with_its_own_id_in_its_name_is_hidden() {
        for (name, expected) in [
            ("a.b.index-0f", true),
            ("1.export-0f", true),
            ("a.b.index-0e", false),
        ] {
            let table = TableSummary {
                name: name.to_owned(),
                id: "0f".to_owned(),
                ..TableSummary::default()
            };
            assert_eq!(is_hidden(&table), expected, "{name}");
        }
    }

    #[test]
    fn tables_stand_in_columns() {
        let table = |name: &str, state: TableState, shards| TableSummary {
            name: name.to_owned(),
            id: "00000000000000ab".to_owned(),
            state: state as i32,
            shards,
            replicas: 3,
            created_at_millis: 0,
        };
        let mut list = ListTablesResponse {
            tables: vec![
                table("people", TableState::Available, 12),
                table("old", TableState::Deleting, 4096),
            ],
            ..ListTablesResponse::default()
        };
        assert_eq!(
            tables(&list),
            "\
TABLE   STATE      SHARDS  REPLICAS  CREATED
people  available      12         3  1970-01-01 00:00:00 UTC
old     deleting     4096         3  1970-01-01 00:00:00 UTC
"
        );
        list.outdated = "no ZooKeeper".to_owned();
        let text = tables(&list);
        assert!(
            text.starts_with("OUTDATED, this is what the router remembers: no ZooKeeper\n\nTABLE "),
            "{text}"
        );
    }
}
