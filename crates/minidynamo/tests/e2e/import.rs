//! `--seed` and `import` of files and folders.

use std::fs;

use serde_json::json;

use crate::support::{Cli, Directory, Machine, Process};

#[tokio::test(flavor = "multi_thread")]
async fn a_seed_fills_an_empty_database_and_the_later_of_two_items_stays() {
    let _machine = Machine::shared().await;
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
