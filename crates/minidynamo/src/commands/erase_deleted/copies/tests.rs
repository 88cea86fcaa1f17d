use serde_json::json;

use super::*;

const DAY: u64 = 86_400_000;

fn scheduled(table: &str, end_day: u64) -> ArchiveEnd {
    ArchiveEnd {
        path: "PATH".to_owned(),
        kind: "backup".to_owned(),
        table: table.to_owned(),
        table_exists: true,
        name: "daily".to_owned(),
        arn: "ARN".to_owned(),
        cluster: "c1".to_owned(),
        own: true,
        end_millis: Some(end_day * DAY),
        freed_by: "deleting".to_owned(),
        ..ArchiveEnd::default()
    }
}

fn manual(table: &str) -> ArchiveEnd {
    ArchiveEnd {
        name: "monday".to_owned(),
        end_millis: None,
        stays: true,
        reason: "it was made on demand".to_owned(),
        ..scheduled(table, 0)
    }
}

fn paused_history(table: &str) -> ArchiveEnd {
    ArchiveEnd {
        kind: "history".to_owned(),
        name: String::new(),
        arn: String::new(),
        end_millis: None,
        reason: "it is\npaused".to_owned(),
        freed_by: "new-history".to_owned(),
        recovery_days: Some(7),
        ..scheduled(table, 0)
    }
}

fn copies(listed: Vec<ArchiveEnd>) -> Copies {
    Copies {
        before_millis: DAY,
        incomplete: None,
        archives: listed.into_iter().map(Archive::of).collect(),
    }
}

#[test]
fn the_text_has_a_line_for_each_table_and_commands_for_what_has_no_date() {
    let of_deleted = ArchiveEnd {
        table_exists: false,
        ..manual("people")
    };
    let of_other_cluster = ArchiveEnd {
        own: false,
        stays: false,
        ..manual("carts")
    };
    let listed = vec![
        of_other_cluster,
        scheduled("carts", 3),
        scheduled("orders", 30),
        scheduled("orders", 29),
        paused_history("orders"),
        of_deleted,
    ];
    let expected = "\
backups and histories that may have data which was deleted before 1970-01-02 00:00:00.000 UTC:
  deleted table people: 1 backup; without an end
  table orders: 2 backups and 1 history; 1 with an unknown end, 2 gone by 1970-01-31 00:00:00 UTC
  table carts: 1 backup; gone by 1970-01-04 00:00:00 UTC
  table carts of cluster c1: 1 backup; with an unknown end
backup monday of deleted table people has no end, because it was made on demand. To remove it: \
`minidynamo backup delete --path PATH`
a history of table orders has an unknown end, because it is paused. To remove it: \
`minidynamo backup disable orders && minidynamo backup enable --days 7 orders && \
minidynamo backup delete --path PATH`
`--output json` lists each one, with the commands that remove it
";
    assert_eq!(copies(listed).text(), expected);
}

#[test]
fn the_text_is_bounded_and_counts_what_it_leaves_out() {
    let mut listed = Vec::new();
    for table in (0..100).map(|it| format!("table{it}")) {
        listed.extend((1..=30).map(|day| scheduled(&table, day)));
        listed.push(manual(&table));
    }
    let copies = copies(listed);
    let text = copies.text();
    assert_eq!(text.lines().count(), MOST_TABLES + MOST_NAMED + 4, "{text}");
    let rest = "80 more tables: 2480 backups; 80 without an end, 2400 gone by 1970-01-31";
    assert!(text.contains(rest), "{text}");
    assert!(text.contains("and 90 more without a date"), "{text}");
    assert_eq!(json!(copies)["archives"].as_array().unwrap().len(), 3100);
}

#[test]
fn a_store_that_cannot_be_read_is_not_called_empty() {
    let none = copies(Vec::new()).text();
    assert!(none.starts_with("no backup or history has"), "{none}");
    for (listed, other) in [(vec![], ""), (vec![manual("people")], "other ")] {
        let mut copies = copies(listed);
        copies.incomplete = Some("it is away".to_owned());
        let text = copies.text();
        let end =
            format!("UNKNOWN which {other}backups and histories have deleted data: it is away\n");
        assert!(
            text.ends_with(&end) && !text.contains("no backup"),
            "{text}"
        );
        assert_eq!(json!(copies)["incomplete"], "it is away");
    }
}

#[test]
fn the_json_has_all_that_is_known_of_an_archive() {
    let archive = json!({
        "kind": "backup",
        "table": "people",
        "table_exists": true,
        "name": "monday",
        "arn": "ARN",
        "path": "PATH",
        "cluster": "c1",
        "own": true,
        "since_millis": 0,
        "end": "never",
        "end_millis": null,
        "reason": "it was made on demand",
        "commands": ["minidynamo backup delete --path PATH"],
    });
    assert_eq!(
        json!(copies(vec![manual("people")])),
        json!({ "before_millis": DAY, "incomplete": null, "archives": [archive] })
    );
}
