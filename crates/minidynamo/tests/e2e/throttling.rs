//! The commands for many items wait for a key's rate limit, also beyond `--timeout`.

use std::fs;

use futures::future::join_all;
use serde_json::json;
use tokio::process::Command;

use crate::support::{Directory, Output, binary, dev};

/// Reading or writing one item takes a limited key's units of about 5 s.
const LIMITS: &str = "read_units = 18\nwrite_units = 70\n";
const ITEM_BYTES: usize = 380_000;
/// They fill more than one page.
const ITEMS: usize = 4;

/// Each command has a key and a table of its own, so that they run side by side.
const COMMANDS: [(&str, &[&str]); 7] = [
    ("printed", &["export", "printed"]),
    ("saved", &["export", "--to", "folder", "saved"]),
    ("scanned", &["scan", "scanned", "--consistent"]),
    (
        "selected",
        &["sql", "--consistent", "SELECT id FROM selected"],
    ),
    ("emptied", &["bulk", "DELETE FROM emptied", "--yes"]),
    (
        "imported",
        &["import", "imported", "./items.json", "--overwrite"],
    ),
    ("undone", &["undo", "undone", "deleted.jsonl", "--yes"]),
];

#[tokio::test(flavor = "multi_thread")]
async fn a_throttled_command_waits_and_says_so_once() {
    let directory = Directory::of_this_test();
    let path = |name: &str| directory.path().join(name);
    let key = |id: &str| format!("[[key]]\nid = '{id}'\nrights = 'admin'\nsecret = 'secret'\n");
    let limited = COMMANDS.map(|(id, _)| key(id) + LIMITS).concat();
    fs::write(path("keys.toml"), key("free") + &limited).unwrap();
    let item = |id: usize| {
        let item = json!({"id": {"N": id.to_string()}, "text": {"S": "x".repeat(ITEM_BYTES)}});
        json!({ "Item": item }).to_string()
    };
    let items: Vec<_> = (0..ITEMS).map(item).collect();
    fs::write(path("items.json"), items.join("\n")).unwrap();

    let keys = path("keys.toml");
    let mut dev = dev(&directory).with_variable("MINIDYNAMO_ACCESS_KEYS", keys.to_str().unwrap());
    dev.start().await;
    let router = dev.address().to_owned();
    let run = async |key: &str, arguments: &[&str]| {
        let mut command = Command::new(binary());
        command.args(["--router", &router]).args(arguments);
        command.current_dir(directory.path()).env_clear();
        command.env("MINIDYNAMO_KEY", format!("{key}:secret"));
        command.env("XDG_STATE_HOME", path("state"));
        let output = Output::of_command(command).await;
        assert_eq!(output.code, 0, "{arguments:?}: {}", output.stderr);
        output
    };
    for (table, _) in COMMANDS {
        run("free", &["create-table", table, "1", "3", "--key", "id:N"]).await;
        run("free", &["import", table, "./items.json"]).await;
    }
    let delete = [
        "bulk",
        "DELETE FROM undone",
        "--file",
        "deleted.jsonl",
        "--yes",
    ];
    run("free", &delete).await;

    let run = &run;
    let throttled = COMMANDS.map(|(key, arguments)| async move {
        let mut arguments = arguments.to_vec();
        arguments.extend(["--timeout", "4s"]);
        let output = run(key, &arguments).await;
        let remarks = output.stderr.matches("throttled, so this takes longer");
        assert_eq!(remarks.count(), 1, "{arguments:?}: {}", output.stderr);
        assert!(output.stderr.contains(&format!("access key {key} ")));
        output.stdout
    });
    let outputs = join_all(throttled).await;
    let [printed, saved, scanned, selected, ..] = outputs.as_slice() else {
        unreachable!();
    };
    assert_eq!(printed.lines().count(), ITEMS);
    assert_eq!(*saved, format!("table saved is exported: items {ITEMS}\n"));
    assert_eq!(scanned.lines().count(), ITEMS);
    assert_eq!(selected.lines().count(), 1 + ITEMS);
    for (table, items) in [("emptied", 0), ("undone", ITEMS)] {
        let exported = run("free", &["export", table]).await;
        assert_eq!(exported.stdout.lines().count(), items, "{table}");
    }
    dev.terminate().await;
}
