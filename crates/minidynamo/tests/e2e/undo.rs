//! `changes`, `undo` and `bulk` survive kills, and overwrite no later write.

mod histories;
mod lossy;
mod plans;
mod shop;
mod stored;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::process::Stdio;
use std::time::Duration;

use client::Client;
use futures::{StreamExt as _, stream};
use serde_json::{Value, json};
use tokio::process::{Child, Command};
use tokio::time::timeout;

use self::lossy::Lossy;
use crate::support::{Cluster, ClusterOptions, Directory, Output, binary, eventually};

const WITHIN: Duration = Duration::from_secs(90);
const ITEMS: usize = 300;
/// With this much in each image, the changes fill several pages.
const PADDING: usize = 4000;

fn key(id: usize) -> Value {
    json!({ "id": { "N": id.to_string() } })
}

/// The state of an item before the bad writes, which insert some items.
fn good(id: usize) -> Option<&'static str> {
    (id % 10 != 1).then_some("good")
}

fn bad(id: usize) -> Option<&'static str> {
    (id % 10 != 2).then_some("bad")
}

async fn call(client: &Client, operation: &str, mut request: Value) -> Value {
    request["TableName"] = "orders".into();
    let request = request.to_string();
    let response = eventually(operation, WITHIN, || client.dynamodb(operation, &request)).await;
    serde_json::from_slice(&response).unwrap()
}

async fn write(client: &Client, id: usize, state: Option<&str>) {
    let mut item = key(id);
    if let Some(state) = state {
        item["state"] = json!({ "S": state });
        item["padding"] = json!({ "S": "x".repeat(PADDING) });
        call(client, "PutItem", json!({ "Item": item })).await;
    } else {
        call(client, "DeleteItem", json!({ "Key": item })).await;
    }
}

async fn state(client: &Client, id: usize) -> Option<String> {
    let found = call(
        client,
        "GetItem",
        json!({ "Key": key(id), "ConsistentRead": true }),
    )
    .await;
    found["Item"]["state"]["S"].as_str().map(str::to_owned)
}

async fn states(client: &Client) -> BTreeMap<usize, Option<String>> {
    let reads = stream::iter(0..ITEMS).map(async |id| (id, state(client, id).await));
    reads.buffer_unordered(16).collect().await
}

async fn wait_until_undone(client: &Client, id: usize) {
    eventually("an item is undone", WITHIN, || async {
        let found = state(client, id).await;
        (found.as_deref() == good(id))
            .then_some(())
            .ok_or(format!("{found:?}"))
    })
    .await;
}

fn spawn(directory: &Directory, routers: &[String], arguments: &[&str]) -> Child {
    command(directory, routers, arguments).spawn().unwrap()
}

fn command(directory: &Directory, routers: &[String], arguments: &[&str]) -> Command {
    let mut command = Command::new(binary());
    command
        .args(["--output=json", "--router", &routers.join(",")])
        .args(arguments);
    command
        .current_dir(directory.path())
        .env("XDG_STATE_HOME", directory.path())
        .kill_on_drop(true);
    command
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped());
    command
}

async fn finish(child: Child, code: i32) -> Value {
    let output = Output::from(
        timeout(WITHIN, child.wait_with_output())
            .await
            .unwrap()
            .unwrap(),
    );
    assert_eq!(output.code, code, "{output:?}");
    serde_json::from_str(&output.stdout).unwrap_or_default()
}

/// Three data nodes, and three routers with a backup store.
async fn start() -> Cluster {
    let mut cluster = ClusterOptions::new(3, 0)
        .session_timeout("3s")
        .prepare()
        .await;
    let store = cluster.directory.path().join("store");
    fs::create_dir(&store).unwrap();
    let store = format!("--backup-store=file://{}", store.display());
    for _ in 0..3 {
        cluster.add_router(&[&store, "--default-shards=2"]);
    }
    cluster.start_all().await;
    cluster
}

async fn create_table(client: &Client) {
    let table = json!({
        "KeySchema": [{ "AttributeName": "id", "KeyType": "HASH" }],
        "AttributeDefinitions": [{ "AttributeName": "id", "AttributeType": "N" }],
        "BillingMode": "PAY_PER_REQUEST",
    });
    call(client, "CreateTable", table).await;
}

/// Returns its first time.
async fn begin_history(cluster: &Cluster) -> String {
    let enabled = cluster.cli().ok(&["backup", "enable", "orders"]).await;
    let rest = enabled.split_once("from ").unwrap().1;
    rest.split_once(" on").unwrap().0.to_owned()
}

/// Returns a time between the good writes and the bad ones.
async fn fill_and_spoil(cluster: &Cluster, client: &Client) -> String {
    create_table(client).await;
    stream::iter(0..ITEMS)
        .for_each_concurrent(16, |id| write(client, id, good(id)))
        .await;
    let from = begin_history(cluster).await;
    stream::iter(0..ITEMS)
        .for_each_concurrent(16, |id| write(client, id, bad(id)))
        .await;
    from
}

/// Returns the ids in the order of the lines.
async fn save_changes(cluster: &Cluster, routers: &[String], from: &str) -> Vec<usize> {
    let arguments = [
        "changes",
        "orders",
        "--from",
        from,
        "--until=now",
        "--file=bad.jsonl",
    ];
    finish(spawn(&cluster.directory, routers, &arguments), 0).await;
    let text = fs::read_to_string(cluster.directory.path().join("bad.jsonl")).unwrap();
    let count = format!(r#""LineCount":{{"N":"{ITEMS}"}}"#);
    assert!(text.lines().all(|line| line.contains(&count)));
    text.lines().map(id_in).collect()
}

/// The ids in a file that a result names.
fn ids_in(directory: &Directory, file: &Value) -> BTreeSet<usize> {
    let path = file.as_str().map(|it| directory.path().join(it));
    let text = path.map_or_default(|it| fs::read_to_string(it).unwrap());
    text.lines().map(id_in).collect()
}

fn id_in(line: &str) -> usize {
    let line: Value = serde_json::from_str(line).unwrap();
    line["Keys"]["id"]["N"].as_str().unwrap().parse().unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn undo_beside_writers_and_kills_keeps_later_writes_and_a_second_run_changes_nothing() {
    let mut cluster = start().await;
    let routers = cluster.router_addresses();
    let client = Client::connect(&routers[2..]).unwrap();
    let from = fill_and_spoil(&cluster, &client).await;
    let lossy = Lossy::start(&routers[..1], 1).await;
    let ids = save_changes(&cluster, &lossy.addresses, &from).await;
    assert_eq!(ids.len(), ITEMS);
    let undo = |cluster: &Cluster, more: &[&str]| {
        spawn(
            &cluster.directory,
            &routers,
            &[&["undo", "orders"], more].concat(),
        )
    };
    finish(undo(&cluster, &["bad.jsonl", "--whole-items"]), 2).await;
    finish(undo(&cluster, &["bad.jsonl", "--yes"]), 2).await;
    let whole = ["bad.jsonl", "--whole-items", "--yes"];

    // The writer stays close to the item that the command is about to undo.
    let later: Vec<_> = ids.chunks(5).map(|group| group[4]).collect();
    write(&client, ids[ITEMS - 1], Some("later")).await;
    let first = undo(&cluster, &[&whole[..], &["--rate=150"]].concat());
    let writer = async {
        for group in ids.chunks(5) {
            wait_until_undone(&client, group[0]).await;
            write(&client, group[4], Some("later")).await;
        }
    };
    let kills = async {
        wait_until_undone(&client, ids[50]).await;
        cluster.routers[0].kill();
        cluster.nodes[0].kill();
        wait_until_undone(&client, ids[150]).await;
        cluster.routers[1].kill();
    };
    let (first, (), ()) = tokio::join!(finish(first, 4), writer, kills);
    for (id, found) in states(&client).await {
        let expected = later.contains(&id).then_some("later").or(good(id));
        assert_eq!(found.as_deref(), expected, "item {id}");
    }

    // A client deletes an item that has come back.
    let deleted = (0..ITEMS)
        .find(|id| bad(*id).is_none() && !later.contains(id))
        .unwrap();
    write(&client, deleted, None).await;
    let after_first = states(&client).await;
    let second = finish(undo(&cluster, &whole), 4).await;
    assert_eq!(second["undone"], 0);
    // A later item has the padding of the bad one that the first run has deleted.
    let held_back = ids_in(&cluster.directory, &second["held_back_file"]);
    let others = held_back.iter().filter(|id| !later.contains(id));
    assert_eq!(Vec::from_iter(others), [&deleted]);
    assert_eq!(second["conflicts"], first["conflicts"]);
    assert_eq!(states(&client).await, after_first);

    let conflicts = second["conflicts_file"].as_str().unwrap();
    let overwritten = finish(undo(&cluster, &[conflicts, "--yes", "--overwrite"]), 0).await;
    assert_eq!(overwritten["undone"], first["conflicts"]);
    let anew = [&whole[..], &["--overwrite", "--ignore-journal"]].concat();
    finish(undo(&cluster, &anew), 0).await;
    for (id, found) in states(&client).await {
        assert_eq!(found.as_deref(), good(id), "item {id}");
    }
}
