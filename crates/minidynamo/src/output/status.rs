//! The output of `status`: the cluster's problems, routers, data nodes, zones, backups and triggers.

pub(super) mod backups;
pub(super) mod file_checks;
pub(super) mod zones;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use api::v1::{StatusResponse, TransactionCounters};

use super::diagnosis::{self, Problem, Severity};
use super::table::{self, Column, cell};
use super::{erasure, triggers, units};

/// A headline, each problem with its advice, the transaction counters, tables of processes, and the
/// details of the problems. `wide` shows everything.
pub fn cluster(status: &StatusResponse, wide: bool) -> String {
    cluster_with(status, 0, wide)
}

/// The same, if `internal` of the tables serve an index or an export.
pub(crate) fn cluster_with(status: &StatusResponse, internal: u32, wide: bool) -> String {
    let problems = diagnosis::problems(status);
    let health = if problems.iter().any(Problem::is_critical) {
        ""
    } else if status.shards == 0 {
        ", no shard yet"
    } else {
        ", every shard can serve"
    };
    let headline = format!(
        "{}cluster {}: {}, {}{health}\n",
        super::outdated(&status.outdated),
        status.cluster_id,
        tables(status, internal),
        units::count(status.shards, "shard"),
    );
    let mut parts = vec![headline + &summaries(&problems)];
    parts.extend(status.transactions.as_ref().map(|counters| {
        let (own, all) = transactions(counters, wide);
        // Without ZooKeeper the numbers of the other routers are unknown.
        if status.outdated.is_empty() {
            own + &all
        } else {
            own
        }
    }));
    if !status.routers.is_empty() {
        parts.push(routers(status));
    }
    parts.push(nodes(status, wide));
    let facts = releases(status) + &credentials(status) + &erasure::summary(&status.nodes);
    parts.extend(Some(facts).filter(|it| !it.is_empty()));
    parts.extend(zones::parts(status, wide));
    parts.extend(file_checks::table(&status.nodes, wide));
    parts.extend(
        status
            .backup_encryption
            .as_ref()
            .map(super::backup_keys::state),
    );
    parts.extend(backups::table(&status.backups));
    parts.extend(triggers::table(&status.triggers, wide));
    if !status.access_keys.is_empty() {
        parts.push(access_keys(status));
    }
    let details = problems.iter().flat_map(|it| &it.finding.details);
    let details: String = details.map(|line| line.clone() + "\n").collect();
    parts.extend(Some(history(status) + &details).filter(|it| !it.is_empty()));
    parts.join("\n")
}

/// Two lines for each problem. Mere notices stand only at the end.
fn summaries(problems: &[Problem]) -> String {
    let shown = problems
        .iter()
        .filter(|it| it.kind.severity != Severity::Info);
    let lines = shown.map(|it| format!("{}\n  {}\n", it.finding.summary, it.finding.advice));
    lines.collect::<Vec<_>>().concat()
}

/// What was wrong, and is no problem now.
fn history(status: &StatusResponse) -> String {
    let recovered = status
        .triggers
        .iter()
        .filter(|it| !triggers::is_failing(it));
    file_checks::repairs(&status.nodes) + &triggers::errors(recovered)
}

/// The number of tables. Those that are being created or deleted are also counted by state.
fn tables(status: &StatusResponse, internal: u32) -> String {
    let mut tables = units::count(status.tables.saturating_sub(internal), "table");
    if internal > 0 {
        tables = format!("{tables} and {}", units::count(internal, "internal table"));
    }
    match (status.creating_tables, status.deleting_tables) {
        (0, 0) => tables,
        (creating, 0) => format!("{tables} ({creating} creating)"),
        (0, deleting) => format!("{tables} ({deleting} deleting)"),
        (creating, deleting) => format!("{tables} ({creating} creating, {deleting} deleting)"),
    }
}

/// The transactions of the router that answers, and the unfinished ones of all routers.
fn transactions(counters: &TransactionCounters, wide: bool) -> (String, String) {
    let mut reasons: Vec<_> = counters.cancelled.iter().collect();
    reasons.sort();
    let cancelled: u64 = counters.cancelled.values().sum();
    let reasons: Vec<_> = reasons
        .iter()
        .map(|(reason, many)| format!("{many} {reason}"))
        .collect();
    let because = if wide && cancelled > 0 {
        format!(" ({})", reasons.join(", "))
    } else {
        String::new()
    };
    let age = Duration::from_millis(counters.oldest_in_doubt_millis);
    let oldest = if counters.in_doubt > 0 {
        format!(", the oldest for {age:.1?}")
    } else {
        String::new()
    };
    let own = format!(
        "this router: {} started, {} committed, {cancelled} cancelled{because}, {} recovered\n",
        units::count(counters.started, "transaction"),
        counters.committed,
        counters.recovered,
    );
    let in_doubt = counters.in_doubt;
    let all = format!(
        "all routers: {} in doubt{oldest}\n",
        units::count(in_doubt, "transaction")
    );
    (own, all)
}

fn routers(status: &StatusResponse) -> String {
    let mut shown = table::new(&[
        Column::Text("ROUTER"),
        Column::Text("ADDRESS"),
        Column::Text("DYNAMODB"),
        Column::Text("ROLE"),
    ]);
    for router in &status.routers {
        shown.add_row([
            cell(&router.id),
            cell(&router.address),
            cell(&router.dynamodb_address),
            cell(if router.controller { "controller" } else { "" }),
        ]);
    }
    table::render(&shown)
}

/// One line for each release. Empty from a router that does not tell.
fn releases(status: &StatusResponse) -> String {
    let routers = status.routers.iter().map(|it| (&it.release, &it.address));
    let nodes = status.nodes.iter().filter(|it| it.reachable);
    let mut groups = BTreeMap::<&str, Vec<&str>>::new();
    for (release, address) in routers.chain(nodes.map(|it| (&it.release, &it.address))) {
        groups.entry(release).or_default().push(address);
    }
    let line = |(release, addresses): (&&str, &Vec<&str>)| match (*release, groups.len()) {
        ("", 1) => String::new(),
        (_, 1) => format!("all processes run release {release}\n"),
        ("", _) => format!("release 0.4.0 or older: {}\n", addresses.join(", ")),
        _ => format!("release {release}: {}\n", addresses.join(", ")),
    };
    groups.iter().map(line).collect()
}

fn credentials(status: &StatusResponse) -> String {
    let (expiry, revoked) = (
        status.zookeeper_certificate_expiry_millis,
        status.revoked_keys,
    );
    let lines = [
        (expiry > 0).then(|| {
            format!(
                "ZooKeeper's certificates are valid until {}\n",
                units::time(expiry)
            )
        }),
        (revoked > 0).then(|| {
            format!(
                "revoked everywhere: {}\n",
                units::count(revoked, "access key")
            )
        }),
    ];
    lines.into_iter().flatten().collect()
}

fn access_keys(status: &StatusResponse) -> String {
    let mut shown = table::new(&[Column::Text("ACCESS KEY"), Column::Text("LAST USED")]);
    for key in &status.access_keys {
        let used = match key.last_used_millis {
            0 => "not recorded".to_owned(),
            millis => units::time(millis),
        };
        shown.add_row([cell(&key.id), cell(used)]);
    }
    table::render(&shown)
}

fn nodes(status: &StatusResponse, wide: bool) -> String {
    // Only the id tells a node from its predecessor at the same address.
    let addresses: BTreeSet<_> = status.nodes.iter().map(|node| &node.address).collect();
    let ids = wide || addresses.len() < status.nodes.len();
    let zones = status.nodes.iter().any(|node| !node.zone.is_empty());
    let mut columns = vec![Column::Text("DATA NODE")];
    if zones {
        columns.push(Column::Text("ZONE"));
    }
    columns.extend([
        Column::Text("STATE"),
        Column::Number("REPLICAS"),
        Column::Number("LEADERS"),
        Column::Number("ITEMS"),
        Column::Number("SIZE"),
    ]);
    if ids {
        columns.push(Column::Text("ID"));
    }
    let mut shown = table::new(&columns);
    for node in &status.nodes {
        let mut row = vec![cell(&node.address)];
        if zones {
            row.push(cell(&node.zone));
        }
        row.push(super::nodes::state(node));
        if node.reachable {
            row.extend([
                cell(node.replicas),
                cell(node.leaders),
                cell(node.items),
                cell(units::bytes(node.bytes)),
            ]);
        } else {
            // The node has replicas, but can't say what is in them.
            row.extend(["?"; 4].map(cell));
        }
        if ids {
            row.push(cell(&node.id));
        }
        shown.add_row(row);
    }
    table::render(&shown)
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use api::v1::{NodeStatus, RouterStatus, ShardProblem, TableBackups};

    pub(in crate::output) fn example() -> StatusResponse {
        let node = |id: &str, port: u16, live, reachable| NodeStatus {
            id: id.to_owned(),
            address: format!("127.0.0.1:{port}"),
            zone: String::new(),
            live,
            reachable,
            replicas: 12,
            leaders: 4,
            items: 100,
            bytes: 1536,
            ..NodeStatus::default()
        };
        StatusResponse {
            cluster_id: "00000000000000cc".to_owned(),
            routers: vec![RouterStatus {
                id: "00000000000000aa".to_owned(),
                address: "127.0.0.1:7400".to_owned(),
                controller: true,
                dynamodb_address: "127.0.0.1:8000".to_owned(),
                ..RouterStatus::default()
            }],
            nodes: vec![
                node("0000000000000001", 1, true, true),
                node("0000000000000002", 2, false, false),
            ],
            tables: 1,
            shards: 12,
            problems: vec![ShardProblem {
                table: "people".to_owned(),
                shard: 4,
                reason: "NO_QUORUM".to_owned(),
                detail: "1 of 3 replicas answers".to_owned(),
            }],
            creating_tables: 0,
            available_tables: 1,
            deleting_tables: 0,
            under_replicated_shards: 3,
            quarantined_replicas: 0,
            down_nodes: 1,
            transactions: Some(TransactionCounters {
                started: 10,
                committed: 6,
                cancelled: [("TRANSACTION_CONFLICT", 2), ("CONDITION_FAILED", 1)]
                    .map(|(reason, many)| (reason.to_owned(), many))
                    .into(),
                recovered: 1,
                in_doubt: 1,
                oldest_in_doubt_millis: 2500,
            }),
            ..StatusResponse::default()
        }
    }

    #[test]
    fn troubles_are_named_first_and_their_reasons_last() {
        let mut status = example();
        let again = ShardProblem {
            shard: 5,
            ..status.problems[0].clone()
        };
        status.problems.push(again);
        let text = cluster(&status, false);
        assert_eq!(
            text,
            "\
cluster 00000000000000cc: 1 table, 12 shards
2 shards CAN'T SERVE
  Bring back 127.0.0.1:2, or see docs/operating/failing-shards.md.
1 of 2 data nodes DOWN
  Bring back 127.0.0.1:2, or see docs/operating/failing-processes.md.
3 shards UNDER-REPLICATED
  Stop no further node. Lost replicas are replaced if a node has room.

this router: 10 transactions started, 6 committed, 3 cancelled, 1 recovered
all routers: 1 transaction in doubt, the oldest for 2.5s

ROUTER            ADDRESS         DYNAMODB        ROLE
00000000000000aa  127.0.0.1:7400  127.0.0.1:8000  controller

DATA NODE    STATE  REPLICAS  LEADERS  ITEMS     SIZE
127.0.0.1:1  up           12        4    100  1.5 KiB
127.0.0.1:2  DOWN          ?        ?      ?        ?

table people NO_QUORUM in shards 4-5: 1 of 3 replicas answers
"
        );
        assert!(text.lines().all(|line| line.len() <= 80));
        let text = cluster(&status, true);
        let reasons = "3 cancelled (1 CONDITION_FAILED, 2 TRANSACTION_CONFLICT)";
        assert!(text.contains(reasons), "{text}");
        assert!(text.contains("1.5 KiB  0000000000000001\n"), "{text}");
    }

    #[test]
    fn a_healthy_cluster_is_said_to_be_one() {
        let mut status = example();
        status.problems.clear();
        status.under_replicated_shards = 0;
        status.nodes.pop();
        status.nodes[0].zone = "east".to_owned();
        let text = cluster(&status, false);
        assert!(text.starts_with(
            "cluster 00000000000000cc: 1 table, 12 shards, every shard can serve\n\n"
        ));
        assert!(text.contains("ZONE") && text.contains("east"));
    }

    #[test]
    fn nodes_with_one_address_show_their_ids() {
        let mut status = example();
        status.nodes[1].address = status.nodes[0].address.clone();
        let text = cluster(&status, false);
        assert!(text.contains("?  0000000000000002\n"), "{text}");
    }

    #[test]
    fn a_node_in_trouble_says_why() {
        let mut status = example();
        status.nodes[0].trouble = "the disk is full".to_owned();
        status.nodes[0].quarantined = 2;
        status.quarantined_replicas = 2;
        let text = cluster(&status, false);
        assert!(text.contains("\n1 of 2 data nodes IN TROUBLE\n"), "{text}");
        let reasons = "\
data node 127.0.0.1:1: the disk is full
data node 127.0.0.1:1 has 2 replicas QUARANTINED
";
        assert!(text.ends_with(reasons), "{text}");
    }

    #[test]
    fn backups_show_their_age_their_work_and_their_troubles() {
        let of = |table: &str, recovery_days, restorable_millis, trouble: &str| TableBackups {
            table: table.to_owned(),
            recovery_days,
            restorable_millis,
            lag_millis: 754_900,
            router: "a:7400".to_owned(),
            trouble: trouble.to_owned(),
            ..TableBackups::default()
        };
        let mut status = example();
        status.problems.clear();
        status.backups = vec![
            of("new", 1, 0, "the store is full"),
            of("old", 35, 1_000, "the store is full"),
            of("restored", 0, 0, ""),
        ];
        (status.backups[1].running, status.backups[2].loading) = (2, true);
        let text = cluster(&status, false);
        assert!(text.contains("\n2 tables with BACKUP TROUBLE\n"), "{text}");
        let end = "
TABLE     RECOVERY PERIOD  RESTORABLE UNTIL  RUNNING            ROUTER
new       1 day            not yet           first copy         a:7400
old       35 days          12m 34s ago       2 backups          a:7400
restored  off                                restore or import  a:7400

tables new, old: the store is full
";
        assert!(text.ends_with(end), "{text}");
        let json = crate::output::json::status(&status);
        let end = r#"{"table":"restored","recovery_days":null,"restorable_millis":null,"lag_millis":null,"running":0,"loading":true,"trouble":null,"router":"a:7400"}],"#;
        assert!(json.contains(end), "{json}");
    }

    #[test]
    fn without_zookeeper_only_what_is_remembered_is_shown() {
        let mut status = example();
        status.outdated = "ZooKeeper can't be reached".to_owned();
        status.routers.clear();
        let text = cluster(&status, false);
        assert!(
            text.starts_with("OUTDATED, this is what the router remembers: ZooKeeper can't be reached\n\ncluster "),
            "{text}"
        );
        assert!(
            !text.contains("ROUTER ") && !text.contains("in doubt"),
            "{text}"
        );
    }

    #[test]
    fn where_nothing_is_cancelled_or_in_doubt_nothing_more_is_said_of_it() {
        let mut status = example();
        status.transactions = Some(TransactionCounters::default());
        let text = cluster(&status, true);
        assert!(
            text.contains(": 0 transactions started, 0 committed, 0 cancelled, 0 recovered\n"),
            "{text}"
        );
        assert!(text.contains(": 0 transactions in doubt\n"), "{text}");
        status.transactions.as_mut().unwrap().started = 1;
        let text = cluster(&status, true);
        assert!(text.contains(": 1 transaction started, "), "{text}");
        status.transactions = None;
        assert!(!cluster(&status, false).contains("transactions"));
    }

    #[test]
    fn tables_on_their_way_and_what_is_quarantined_show_at_the_top() {
        let mut status = example();
        (status.tables, status.creating_tables) = (4, 2);
        status.quarantined_replicas = 1;
        let text = cluster(&status, false);
        assert!(text.contains(": 4 tables (2 creating), 12"), "{text}");
        assert!(text.contains("\n1 replica QUARANTINED\n"), "{text}");
        status.deleting_tables = 1;
        let text = cluster(&status, false);
        assert!(text.contains("(2 creating, 1 deleting)"), "{text}");
    }
}
