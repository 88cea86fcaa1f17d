//! A plain value has up to 409,600 bytes, whatever its key.

use std::fs::{self, File};

use client::{Client, Consistency};
use serde_json::{Value, json};
use tokio::process::Command;

use crate::support::{Cli, Directory, Http, binary, dev};

#[tokio::test(flavor = "multi_thread")]
async fn the_largest_value_survives_export_and_import_but_put_item_refuses_it() {
    let directory = Directory::of_this_test();
    let mut dev = dev(&directory).with_variable("MINIDYNAMO_NODES", "1");
    dev.start().await;
    let client = Client::connect([dev.address()]).unwrap();
    for table in ["people", "copy"] {
        client.create_table(table, 1, 1).await.unwrap();
    }
    let (key, value) = ("k".repeat(2048), vec![7_u8; 409_600]);
    client
        .put("people", key.clone(), value.clone())
        .await
        .unwrap();

    let exported = Cli::new(dev.address()).ok(&["export", "people"]).await;
    let file = directory.path().join("people.json");
    fs::write(&file, &exported).unwrap();
    let mut import = Command::new(binary());
    import.args(["--router", dev.address(), "import", "copy"]);
    let status = import.stdin(File::open(&file).unwrap()).status().await;
    assert!(status.unwrap().success());
    let copied = client.get("copy", key.clone(), Consistency::Strong).await;
    assert_eq!(copied.unwrap().unwrap().value, value);

    let cli = Cli::new(dev.address());
    let import = ["import", "copy", file.to_str().unwrap()];
    cli.ok(&import).await;
    client.put("copy", key.clone(), "newer").await.unwrap();
    let stored = async || {
        let found = client.get("copy", key.clone(), Consistency::Strong).await;
        found.unwrap().unwrap().value
    };
    let refused = cli.run(&import).await;
    refused.assert_failed(4, "--overwrite to replace such items, or --keep-existing");
    let kept = cli.run(&[&import[..], &["--keep-existing"]].concat()).await;
    assert!(
        kept.stderr
            .contains("0 items into copy, and skipped 1 item")
    );
    assert_eq!(stored().await, "newer");
    cli.ok(&[&import[..], &["--overwrite"]].concat()).await;
    assert_eq!(stored().await, value);

    let mut request: Value = serde_json::from_str(&exported).unwrap();
    request["TableName"] = json!("copy");
    let refused = Http::of(&dev).call("PutItem", request, "").await;
    assert!(
        refused.to_string().contains("Item size has exceeded"),
        "{refused}"
    );
}
