//! The output of `top`.

use std::fmt::Write as _;

use api::v1::{TopNode, TopResponse, TopRow};

use super::table::{self, Column, cell};
use super::units;

/// Longer names lose their middle, because keys often differ only at one end.
const NAME_CHARACTERS: usize = 37;
/// Stands for a role's sessions without a tenant. No session tag can have this value.
const NO_TENANT: &str = "(none)";

/// A headline, the processes that are left out, and up to `most` rows of each list. `wide` shows all
/// columns and whole names.
pub fn lists(top: &TopResponse, most: usize, wide: bool) -> String {
    let is_idle = top.tables.is_empty() && top.access_keys.is_empty();
    let what = if is_idle {
        "no requests"
    } else {
        "requests a second"
    };
    let routers = units::count(top.routers, "router");
    let mut text = format!("{what} in the last 10 s, at {routers}\n");
    // Writing to a string can't fail.
    for notice in &top.notices {
        let _ = writeln!(text, "{notice}");
    }
    for (names, rows) in [
        (&["TABLE"][..], &top.tables),
        (&["ACCESS KEY"], &top.access_keys),
        (&["TENANT", "ROLE"], &top.tenants),
        (&["SHARD", "TABLE"], &top.shards),
        (&["PARTITION KEY", "TABLE"], &top.partition_keys),
    ] {
        if !rows.is_empty() {
            let _ = write!(
                text,
                "\n{}",
                list(names, &rows[..most.min(rows.len())], wide)
            );
        }
    }
    if top.nodes.iter().any(|it| it.work_per_second > 0.0) {
        let _ = write!(text, "\n{}", nodes(&top.nodes[..most.min(top.nodes.len())]));
    }
    text
}

fn nodes(rows: &[TopNode]) -> String {
    let mut columns = vec![Column::Text("DATA NODE")];
    columns.extend(["WORK", "READS", "WRITES", "DATA", "TIMES MEAN"].map(Column::Number));
    let mut shown = table::new(&columns);
    for row in rows {
        let cells = [
            one_line(&row.address, true),
            figure(row.work_per_second),
            figure(row.reads_per_second),
            figure(row.writes_per_second),
            units::bytes(row.bytes_per_second as u64),
            format!("{:.2}", row.times_mean),
        ];
        shown.add_row(cells.map(cell));
    }
    table::render(&shown)
}

fn list(names: &[&'static str], rows: &[TopRow], wide: bool) -> String {
    let figures = ["WORK", "READS", "WRITES", "FAILED", "MEAN MS", "DATA"];
    // Two names leave less room.
    let count = if wide || names.len() == 1 { 6 } else { 5 };
    let mut columns: Vec<_> = names.iter().copied().map(Column::Text).collect();
    columns.extend(figures.into_iter().take(count).map(Column::Number));
    let has_leaders = rows.iter().any(|it| !it.leader.is_empty());
    columns.extend(has_leaders.then_some(Column::Text("LEADER")));
    let mut shown = table::new(&columns);
    for row in rows {
        let names = names_of(row).into_iter().filter(|it| !it.is_empty());
        let figures = [
            figure(row.work_per_second),
            figure(row.reads_per_second),
            figure(row.writes_per_second),
            figure(row.failures_per_second),
            figure(row.mean_millis),
            units::bytes(row.bytes_per_second as u64),
        ];
        let names = names.map(|name| one_line(&name, wide));
        let leader = has_leaders.then(|| match &*row.leader {
            "" => "-".to_owned(),
            address => one_line(address, true),
        });
        let cells = names.chain(figures.into_iter().take(count)).chain(leader);
        shown.add_row(cells.map(cell));
    }
    table::render(&shown)
}

/// A row's own name, and that of its table or role. What does not apply is empty.
fn names_of(row: &TopRow) -> [String; 2] {
    if !row.role.is_empty() {
        let tenant = match &*row.name {
            "" => NO_TENANT,
            value => value,
        };
        return [tenant.to_owned(), row.role.clone()];
    }
    let table = match &*row.index {
        "" => row.table.clone(),
        index => format!("{}/{index}", row.table),
    };
    [row.name.clone(), table]
}

fn figure(value: f64) -> String {
    let decimals = usize::from(value > 0.0 && value < 9.95);
    format!("{value:.decimals$}")
}

/// Escapes control characters also for a pipe, so that a key can't pose as another row.
fn one_line(name: &str, wide: bool) -> String {
    let mut shown = Vec::new();
    for character in name.chars() {
        if character.is_control() {
            shown.extend(character.escape_default());
        } else {
            shown.push(character);
        }
    }
    if !wide && shown.len() > NAME_CHARACTERS {
        let kept = NAME_CHARACTERS / 2;
        shown.splice(kept..shown.len() - kept, ['…']);
    }
    shown.into_iter().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shards_end_with_their_leaders_and_the_nodes_come_last() {
        let top = TopResponse {
            shards: vec![TopRow {
                table: "people".to_owned(),
                name: "3".to_owned(),
                leader: "a:7500".to_owned(),
                ..TopRow::default()
            }],
            nodes: vec![TopNode {
                address: "a:7500".to_owned(),
                work_per_second: 50.0,
                times_mean: 2.5,
                ..TopNode::default()
            }],
            ..TopResponse::default()
        };
        let text = lists(&top, 2, false);
        let words = |line: &str| line.split_whitespace().collect::<Vec<_>>().join(" ");
        let lines: Vec<_> = text.lines().map(words).collect();
        assert_eq!(lines[3], "3 people 0 0 0 0 0 a:7500");
        assert_eq!(lines[6], "a:7500 50 0 0 0 B 2.50");
    }

    #[test]
    fn a_tenant_stands_beside_its_role_in_one_line() {
        let row = |name: &str| TopRow {
            name: name.to_owned(),
            role: "app".to_owned(),
            ..TopRow::default()
        };
        let top = TopResponse {
            tenants: vec![row("a\n\x1b[0m"), row("")],
            ..TopResponse::default()
        };
        let text = lists(&top, 2, false);
        let names = |line: &str| {
            line.split_whitespace()
                .take(2)
                .collect::<Vec<_>>()
                .join(" ")
        };
        let lines: Vec<_> = text.lines().skip(2).map(names).collect();
        assert_eq!(lines, ["TENANT ROLE", r"a\n\u{1b}[0m app", "(none) app"]);
    }

    #[test]
    fn each_row_is_one_line_whatever_its_key() {
        let row = |index: &str, name: &str| TopRow {
            table: "people".to_owned(),
            index: index.to_owned(),
            name: name.to_owned(),
            reads_per_second: 1200.4,
            bytes_per_second: 2048.0,
            work_per_second: 1300.0,
            mean_millis: 0.31,
            ..TopRow::default()
        };
        let long = format!("a{}z", "ä".repeat(100));
        let top = TopResponse {
            routers: 2,
            notices: vec!["Router c:7400 is left out.".to_owned()],
            tables: vec![row("", "")],
            partition_keys: vec![
                row("by-age", "a\n\x1b[0m"),
                row("", &long),
                row("", "third"),
            ],
            ..TopResponse::default()
        };
        let text = lists(&top, 2, false);
        let words = |line: &str| line.split_whitespace().collect::<Vec<_>>().join(" ");
        let lines: Vec<_> = text.lines().map(words).collect();
        assert_eq!(lines.len(), 9, "{text}");
        assert_eq!(lines[1], top.notices[0]);
        assert_eq!(lines[4], "people 1300 1200 0 0 0.3 2.0 KiB");
        assert_eq!(lines[7], r"a\n\u{1b}[0m people/by-age 1300 1200 0 0 0.3");
        assert!(lines[8].starts_with(&format!("a{0}…{0}z ", "ä".repeat(17))));
        assert!(lists(&top, 2, true).contains(&long));
    }
}
