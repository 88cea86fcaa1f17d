//! `local` and `import` with a file of DynamoDB Local.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use rusqlite::Connection;
use serde_json::{Value, json};
use tokio::process::Command;

use crate::local::local;
use crate::support::{Directory, Http, Output, binary, eventually};

const SAMPLE: &str = include_str!("../../../transfer/src/dynamodb_local/sample.sql");
const WITHIN: Duration = Duration::from_secs(60);
const INVALID: &str = r#"INSERT INTO sessions VALUES ('b', '{"id":{"S":"b"},"tags":{"SS":[]}}')"#;
const REPEATED: &str = r#"INSERT INTO sessions VALUES
    ('x', '{"id":{"S":"z"},"v":{"N":"1"}}'), ('y', '{"id":{"S":"z"},"v":{"N":"2"}}')"#;

/// Writes the sample into a folder, and runs these statements on it.
fn write_file(folder: &Path, sql: &str) -> PathBuf {
    fs::create_dir_all(folder).unwrap();
    let path = folder.join("shared-local-instance.db");
    let file = Connection::open(&path).unwrap();
    file.execute_batch(SAMPLE).unwrap();
    file.execute_batch(sql).unwrap();
    path
}

fn entries(folder: &Path) -> String {
    let entries = fs::read_dir(folder).unwrap();
    let names = entries.map(|it| it.unwrap().file_name().into_string().unwrap());
    let mut names: Vec<_> = names.collect();
    names.sort();
    names.join(" ")
}

async fn count(http: &Http, mut request: Value) -> Value {
    request["Select"] = "COUNT".into();
    http.call("Scan", request, "").await["Count"].take()
}

async fn run(folder: &Path, arguments: &str) -> Output {
    let mut command = Command::new(binary());
    command.args(arguments.split(' ')).current_dir(folder);
    Output::of_command(command).await
}

#[tokio::test(flavor = "multi_thread")]
async fn the_file_is_copied_once_and_later_writes_stay() {
    let directory = Directory::of_this_test();
    let folder = directory.path().join("project");
    let file = write_file(&folder.join("data"), "");
    let before = fs::read(&file).unwrap();
    let mut local = local(&directory, &folder, "-port 0 -dbPath data");
    local.start().await;
    let copied = "copied table orders with 2 items from data/shared-local-instance.db";
    assert!(local.stderr().contains(copied), "{}", local.stderr());

    let http = Http::of(&local);
    let orders = json!({"TableName": "orders"});
    for index in ["by-buyer", "by-day"] {
        let request = json!({"TableName": "orders", "IndexName": index});
        assert_eq!(count(&http, request).await, 1, "{index}");
    }
    let expiry = http.call("DescribeTimeToLive", json!({"TableName": "sessions"}), "");
    assert_eq!(
        expiry.await["TimeToLiveDescription"]["AttributeName"],
        "until"
    );
    let key = json!({"shop": {"S": "north"}, "number": {"N": "1"}});
    http.call("DeleteItem", json!({"TableName": "orders", "Key": key}), "")
        .await;
    let table = http.call("DescribeTable", orders.clone(), "").await;
    let mut stream = json!({"StreamArn": table["Table"]["LatestStreamArn"]});
    let shards = http.call("DescribeStream", stream.clone(), "").await;
    stream["ShardId"] = shards["StreamDescription"]["Shards"][0]["ShardId"].clone();
    stream["ShardIteratorType"] = "TRIM_HORIZON".into();
    let iterator = http.call("GetShardIterator", stream, "").await;
    let first = eventually("the stream has a record", WITHIN, || async {
        let mut page = http.call("GetRecords", iterator.clone(), "").await;
        page["Records"].get_mut(0).map(Value::take).ok_or(page)
    });
    assert_eq!(first.await["eventName"], "REMOVE");

    local.kill();
    local.start().await;
    assert!(fs::read(&file).unwrap() == before);
    assert!(!local.stderr().contains("has changed"));
    local.kill();
    let changed = Connection::open(&file).unwrap();
    changed.execute_batch("DELETE FROM sessions").unwrap();
    local.start().await;
    assert!(local.stderr().contains("has changed since it was copied"));
    assert_eq!(count(&Http::of(&local), orders).await, 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_start_that_is_killed_during_or_after_the_copy_loses_no_item() {
    let directory = Directory::of_this_test();
    let folder = directory.path().join("project");
    let data = folder.join("data");
    write_file(
        &data,
        r#"WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 4999)
           INSERT INTO sessions SELECT i, '{"id":{"S":"' || i || '"}}' FROM n"#,
    );
    let mut local = local(&directory, &folder, "-port 0 -dbPath data");
    local.spawn();
    let has_begun = || async {
        let paths = ["minidynamo-copy.part/node-1", "node-1"];
        let found = paths.iter().any(|it| data.join(it).exists());
        found.then_some(()).ok_or("no data node")
    };
    eventually("the copy has begun", WITHIN, has_begun).await;
    local.kill();
    local.start().await;
    local.kill();

    // As after a kill between two renames.
    fs::create_dir(data.join("minidynamo-copy")).unwrap();
    for name in ["coordination", "minidynamo-copy.json"] {
        fs::rename(data.join(name), data.join("minidynamo-copy").join(name)).unwrap();
    }
    local.start().await;
    let sessions = json!({"TableName": "sessions"});
    assert_eq!(count(&Http::of(&local), sessions).await, 5000);
    let expected = "coordination minidynamo-copy.json node-1 shared-local-instance.db";
    assert_eq!(entries(&data), expected);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_locked_file_or_a_bad_item_stops_the_start_and_leaves_nothing() {
    let directory = Directory::of_this_test();
    let folder = directory.path().join("project");
    let file = write_file(&folder.join("data"), REPEATED);
    let writer = Connection::open(file).unwrap();
    for (sql, cause) in [
        ("BEGIN IMMEDIATE", "stop DynamoDB Local"),
        ("ROLLBACK", "add --skip-invalid-items to keep the last"),
        (INVALID, "DynamoDB would refuse this item"),
    ] {
        writer.execute_batch(sql).unwrap();
        let output = run(&folder, "local -port 0 -dbPath data").await;
        assert!(
            output.code != 0 && output.stderr.contains(cause),
            "{}",
            output.stderr
        );
        assert_eq!(entries(&folder.join("data")), "shared-local-instance.db");
    }
    let mut local = local(
        &directory,
        &folder,
        "-port 0 -dbPath data --skip-invalid-items",
    );
    local.start().await;
    assert!(local.stderr().contains(r#"{"id":{"S":"b"}} is left out"#));
    assert_eq!(
        count(&Http::of(&local), json!({"TableName": "sessions"})).await,
        2
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn without_a_path_a_bad_file_is_only_a_warning_and_import_reads_it() {
    let directory = Directory::of_this_test();
    let folder = directory.path().join("project");
    write_file(&folder, INVALID);
    let mut local = local(&directory, &folder, "-port 0");
    local.start().await;
    assert!(local.stderr().contains("nothing was copied"));
    let http = Http::of(&local);
    let import = format!("--router {} import", local.address());
    for (arguments, code, tables) in [
        ("./shared-local-instance.db", 2, json!([])),
        (
            "sessions shared-local-instance.db --skip-invalid-items",
            0,
            json!(["sessions"]),
        ),
        (
            "./shared-local-instance.db --skip-invalid-items",
            0,
            json!(["orders", "sessions"]),
        ),
    ] {
        let output = run(&folder, &format!("{import} {arguments}")).await;
        assert_eq!(output.code, code, "{}", output.stderr);
        assert_eq!(
            http.call("ListTables", json!({}), "").await["TableNames"],
            tables
        );
    }
    // The index of `orders` is there now, and refuses one of its items.
    let again = format!("{import} orders shared-local-instance.db");
    for (flag, code) in [("", 2), (" --skip-invalid-items", 0)] {
        let output = run(&folder, &format!("{again}{flag}")).await;
        assert_eq!(output.code, code, "{}", output.stderr);
        assert!(output.stderr.contains("does not fit the existing table"));
    }
    assert_eq!(count(&http, json!({"TableName": "orders"})).await, 2);
}
