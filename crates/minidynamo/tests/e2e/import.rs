//! `--seed` and `import` of files and folders.

use std::fs;
use std::path::Path;
use std::time::Duration;

use serde_json::json;

use crate::support::{Cli, Directory, Http, Process, binary, eventually, root};

#[tokio::test(flavor = "multi_thread")]
async fn a_seed_fills_an_empty_database_and_the_later_of_two_items_stays() {
    let directory = Directory::of_this_test();
    let path = |name| directory.path().join(name).to_str().unwrap().to_owned();
    let (seed, rows, data) = (path("birds.json"), path("rows.csv"), path("data"));
    let definition = json!({ "Table": {
        "KeySchema": [{ "AttributeName": "ring", "KeyType": "HASH" }],
        "AttributeDefinitions": [{ "AttributeName": "ring", "AttributeType": "N" }],
    }});
    let items = (0..120).map(|seen| json!({ "ring": seen % 30, "seen": seen }));
    let lines = std::iter::once(definition).chain(items);
    let lines: Vec<_> = lines.map(|line| line.to_string()).collect();
    fs::write(&seed, lines.join("\n")).unwrap();
    fs::write(&rows, "ring;seen\n7;1\n7.0;2\n").unwrap();
    let flags = ["local", "-port", "0", "-dbPath", &data, "--seed", &seed];
    let mut local = Process::new(&directory, "local", flags);
    local.start().await;

    let cli = Cli::new(local.address());
    let import = ["import", "birds", &rows, "--format=csv", "--types=seen:N"];
    cli.ok(&[&import[..], &["--dry-run"]].concat()).await;
    let exported = cli.ok(&["export", "birds"]).await;
    for seen in 90..120 {
        assert!(exported.contains(&format!(r#""seen":{{"N":"{seen}"}}"#)));
    }
    let imported = cli.run(&import).await;
    assert_eq!(imported.stderr, "imported 2 items into birds\n");

    local.kill();
    local.start().await;
    let cli = Cli::new(local.address());
    let exported = cli.ok(&["export", "birds"]).await;
    assert!(exported.contains(r#""seen":{"N":"2"}"#), "{exported}");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_example_calls_its_handler_and_a_faulty_template_creates_nothing() {
    let directory = Directory::of_this_test();
    let example = root().join("examples/lambda").display().to_string();
    let binaries = Path::new(binary()).parent().unwrap().display();
    let flags = ["-port", "0", "--parameter", "Stage=qa"];
    let mut local = Process::new(&directory, "local", flags)
        .with_variable(
            "PATH",
            &format!("{binaries}:{}", std::env::var("PATH").unwrap()),
        )
        .with_variable("PYTHONDONTWRITEBYTECODE", "1");
    local.set_binary(&format!("{example}/start.py"));
    local.start().await;
    let http = Http(local.dynamodb_address().replace("http://", ""));
    let item = json!({"id": {"S": "1"}, "dish": {"S": "soup"}});
    http.call(
        "PutItem",
        json!({"TableName": "orders-qa", "Item": item}),
        "",
    )
    .await;
    eventually("the handler is called", Duration::from_secs(30), || async {
        let log = local.stderr();
        log.contains("order 1: cook soup").then_some(()).ok_or(log)
    })
    .await;

    let (cli, file) = (Cli::new(local.address()), directory.path().join("t.yaml"));
    let template = fs::read_to_string(format!("{example}/template.yaml")).unwrap();
    let import = async |old: &str, new: &str| {
        fs::write(&file, template.replace(old, new)).unwrap();
        cli.run(&["import", file.to_str().unwrap()]).await
    };
    // A missing stream or expiry would give a warning, and a second trigger a remark.
    let again = import("Default: dev", "Default: qa").await;
    assert_eq!(again.stderr, "imported 0 items into orders-qa\n");
    for (old, new) in [
        ("${Stage}", "${Typo}"),
        ("KEYS_ONLY", "SOME"),
        ("BatchSize: 10", "BatchSize: 0"),
    ] {
        let failed = import(old, new).await;
        assert!(failed.stderr.ends_with("; nothing was created\n"), "{new}");
        failed.assert_failed(2, "t.yaml, line ");
    }
    let tables = http.call("ListTables", json!({}), "").await;
    assert_eq!(tables["TableNames"], json!(["orders-qa"]));
    let other = import("Kitchen", "Bakery").await;
    assert_eq!(other.code, 0, "{}", other.stderr);
    assert!(other.stderr.contains("--function Bakery=URL"));
    let changed = import("NEW_IMAGE", "OLD_IMAGE").await;
    assert!(changed.stderr.contains("another StreamViewType"));
    let unfiltered = template.split("FilterCriteria").next().unwrap();
    let changed = import(
        &template,
        &unfiltered.replace("Default: dev", "Default: qa"),
    )
    .await;
    assert!(changed.stderr.contains("other settings: FilterCriteria"));
    local.terminate().await;
}
