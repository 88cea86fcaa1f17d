//! The pages of metrics and alerts.
//!
//! No single process has all metrics, so their page comes from the source. `e2e/metrics.rs`
//! compares it with what real processes report.

use std::fmt::Write as _;
use std::process::Command;

use super::{check_page, markdown, read, row};
use crate::checkout::root;

const METRICS: &str = "\
Every process serves metrics for Prometheus at `/metrics` on its admin port. \
[Monitoring](../operating/monitoring.md) shows how to collect them, and [Alerts](alerts.md) says \
which values need an operator. The metrics of routers and data nodes also have the label `part`, \
which tells them apart within one process.
";

const ROUTERS: &str = "Routers

The label `operation` is `get`, `put`, `update`, `delete`, `query`, `scan`, `search`, \
`read_stream`, `transact_get`, `transact_write` or `refused`. [Errors](errors.md) lists the reasons \
that appear as `outcome`.

`refused` counts each error that no other operation has counted. Examples are a wrong signature, a \
missing permission, an invalid request, a missing table, and a failed `CreateTable`. The errors that \
[controls](controls.md) provoke count too.

`minidynamo_responses_total` leaves out health checks, controls, and operations that the client has \
cancelled. An error has one of these *causes*. For a cancelled transaction, the first refused item decides.

| cause | errors |
|---|---|
| `client` | an invalid request, a missing table or index, a wrong key, a missing permission |
| `condition` | a failed condition |
| `conflict` | a transaction was using the item |
| `throttling` | overload, a key's limit, a full disk |
| `server` | status 500: no leader or majority, no ZooKeeper, an unknown outcome |";

const TABLES: &str = "Tables

At each router, up to 100 tables have their own label. The rest share `table=\"(other)\"`. A table \
frees its label when it is deleted, or after 10 minutes without requests if another table needs one.

A missing table has no label. A failed transaction is an error of each of its tables. A call of gRPC \
with an invalid key or value is an error of none. The tables of a `TransactGetItems` share its units \
by their numbers of items.

The counts of scanned and returned items include batches and PartiQL, but no transactions or \
streams. An item that is read by its primary key counts as returned. A search scans each vector that \
it compares.";

const ACCESS_KEYS: &str = "Access keys

At each router, up to 100 access keys have their id as a label. The rest share \
`access_key=\"(other)\"`. A key frees its label after 10 minutes without requests, if another key \
needs one. All temporary keys of a role count as `role/NAME`. Requests without a key don't count.";

const TRIGGERS: &str = "Triggers

Every router reports these for all enabled triggers. The values are some seconds old.";

const STORE: &str = "Disk and cache

A data node appends a write to its Raft log. Then its store adds the write to a journal, and to a \
*memtable* in memory. A *flush* compresses a full memtable into sorted files, and *compaction* \
merges those files.";

const SYNC: &str = "Sync

[`minidynamo sync`](sync.md) serves these if it has `--admin-listen`. That port needs no key, and \
shows no items.";

/// Each section's heading and text, after the metric with which it begins in the source.
const SECTIONS: [(&str, &str); 12] = [
    ("ready", "Every process"),
    ("zookeeper_connected", "ZooKeeper sessions"),
    ("requests_total", ROUTERS),
    ("table_requests_total", TABLES),
    ("access_key_capacity_units_total", ACCESS_KEYS),
    ("scheduler_waiting_requests", "Queues of a router"),
    ("backup_lag_seconds", "Backups"),
    ("trigger_lag_seconds", TRIGGERS),
    ("quarantined_replicas", "Data nodes"),
    ("store_file_bytes", STORE),
    ("store_checked_timestamp_seconds", "Damaged files"),
    ("sync_lag_seconds", SYNC),
];

const ALERTS: &str = "\
Add that file to `rule_files` in Prometheus' configuration, and name the scrape job `minidynamo`, \
as in [Monitoring](../operating/monitoring.md). [Metrics](metrics.md) explains the values.

| `severity` | meaning |
|---|---|
| `critical` | Requests fail, or data is at risk. Page an operator. |
| `warning` | The cluster serves, but needs an operator within a day. |
| `info` | Look at it when you have time. |
";

fn metrics() -> String {
    let source = ["", "/disk_use", "/file_checks"]
        .map(|file| read(&format!("crates/minidynamo/src/roles/metrics{file}.rs")))
        .concat();
    let head = "| metric | type | meaning |\n|---|---|---|\n";
    let mut sections = SECTIONS.map(|(_, text)| format!("\n## {text}\n\n{head}"));
    let mut section = 0;
    for (start, prefix) in source.match_indices("\"minidynamo_") {
        let mut strings = source[start + prefix.len()..].split('"').step_by(2);
        let name = strings.next().unwrap();
        let help = strings.find(|it| it.contains(' ')).unwrap();
        let help: String = help.split("\\\n").map(str::trim_start).collect();
        let kind = match source[..start].trim_end() {
            call if call.ends_with("histogram(") => "histogram",
            _ if name.ends_with("_total") => "counter",
            _ => "gauge",
        };
        section = SECTIONS
            .iter()
            .position(|it| it.0 == name)
            .unwrap_or(section);
        sections[section] += &row(&[&format!("minidynamo_{name}"), kind, &help]);
    }
    METRICS.to_owned() + &sections.concat()
}

#[test]
fn the_page_of_metrics_is_current() {
    check_page(
        "metrics.md",
        "Metrics",
        "the metrics' help texts",
        &metrics(),
    );
}

#[test]
fn the_page_of_alerts_is_current() {
    let mut body = ALERTS.to_owned();
    for rule in read("config/alerts.yml").split("- alert: ").skip(1) {
        let field = |key: &str| {
            let mut fields = rule.lines().filter_map(|it| it.trim().split_once(": "));
            fields
                .find(|it| it.0 == key)
                .map(|it| it.1.trim_matches('"'))
        };
        let name = rule.lines().next().unwrap();
        let [summary, expr, advice] =
            ["summary", "expr", "description"].map(|it| field(it).expect(it));
        let severity = field("labels").and_then(|it| it.strip_prefix("{severity: "));
        let severity = severity.expect(name).trim_end_matches('}');
        let when = field("for").map_or("at once".to_owned(), |it| format!("after {it}"));
        let more = field("manual").map(|it| format!(" See {it}."));
        let advice = markdown(&format!("{advice}{}", more.unwrap_or_default()));
        writeln!(body, "\n## {summary}\n\n{advice}\n").unwrap();
        writeln!(body, "`{name}` ({severity}) fires {when} if `{expr}`.").unwrap();
    }
    let source = "[the rules for Prometheus](../../config/alerts.yml)";
    check_page("alerts.md", "Alerts", source, &body);
}

#[test]
fn the_alerts_name_only_metrics_that_exist() {
    let (rules, metrics) = (read("config/alerts.yml"), metrics());
    let words = rules.split(|it: char| !it.is_alphanumeric() && it != '_');
    for name in words.filter(|it| it.starts_with("minidynamo_")) {
        let cell = format!("| `{}` |", name.trim_end_matches("_bucket"));
        assert!(metrics.contains(&cell), "there is no {name}");
    }
}

#[test]
fn every_alert_has_a_test() {
    let cases = read("deploy/tests/alerts.yml");
    for rule in read("config/alerts.yml").split("- alert: ").skip(1) {
        let name = rule.lines().next().unwrap();
        let label = format!("cluster=\"{}\"", name.trim_start_matches("Minidynamo"));
        assert!(cases.contains(&label), "no series has {label}");
    }
}

#[test]
fn promtool_accepts_the_alerts() {
    let promtool = root().join("target/programs/promtool/bin/promtool");
    if !promtool.exists() {
        return skip::because("it needs promtool, which scripts/test installs");
    }
    for arguments in [
        ["check", "rules", "config/alerts.yml"],
        ["test", "rules", "deploy/tests/alerts.yml"],
    ] {
        let mut command = Command::new(&promtool);
        command.args(arguments).current_dir(root());
        let output = command.output().unwrap();
        assert!(output.status.success(), "{output:?}");
    }
}
