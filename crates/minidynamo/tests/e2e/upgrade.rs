//! A version opens the data directories of the version before it, and works in a cluster with it.
//!
//! `upgrade/data.tar.gz` is such a directory. It was killed, not shut down, so the node also
//! replays its log. Before a release, write the next one with
//!
//! ```text
//! cargo test -p minidynamo --test e2e -- --ignored write_the_data_directory
//! ```
//!
//! `upgrade/dev-263a3af.tar.xz` has three nodes, and a table with indexes, a stream and expiry.
//! `upgrade/dev-1df121f6.tar.xz` has the same, and a backup and a history of that table.
//! `upgrade/dev-0331e01e.tar.xz` also has the table that [`grown`] describes.
//! `upgrade/dev-3e297d6a.tar.xz` also has compressed files in its stores, and the folder `keys`.

mod grown;
mod orders;

use std::path::Path;
use std::process::Command;
use std::time::{Duration, UNIX_EPOCH};

use dynamodb::signature::Signer;
use hyper::HeaderMap;
use serde_json::json;

use self::grown::Grown;
use self::orders::Orders;
use crate::replacing::{TABLE, all_work, load};
use crate::splits::split;
use crate::support::{
    BINARY, Cli, Cluster, ClusterOptions, Directory, Http, Process, Sample, create_until_there,
    eventually, node_id_in,
};

const WITHIN: Duration = Duration::from_secs(60);
const ARCHIVE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/e2e/upgrade/data.tar.gz");
/// Items with attributes, in the order of their keys.
const ORDERS: [&str; 3] = [
    r#"{"at":{"N":"-1500000000000000000000000000000"},"customer":{"S":"ada"},"paid":{"BOOL":true},"with":{"NULL":true}}"#,
    r#"{"at":{"N":"7"},"customer":{"S":"ada"},"photo":{"B":"AP8="},"sizes":{"NS":["1","20"]}}"#,
    r#"{"at":{"N":"8"},"customer":{"S":"ada"},"lines":{"L":[{"M":{"lamp":{"N":"2"}}},{"S":"ü"}]}}"#,
];

async fn start(directory: &Directory, data: &Path) -> (Process, Cli) {
    let anywhere = ["--listen", "--admin-listen", "--dynamodb-listen"];
    let anywhere = anywhere.iter().flat_map(|option| [option, "127.0.0.1:0"]);
    let arguments = ["dev", "--nodes", "1", "--data-dir", data.to_str().unwrap()];
    let mut dev = Process::new(directory, "dev", arguments.into_iter().chain(anywhere));
    dev.start().await;
    let cli = Cli::new(dev.address());
    (dev, cli)
}

fn tar(arguments: &[&str], data: &Path) {
    let mut tar = Command::new("tar");
    tar.args(arguments).arg(ARCHIVE).arg("-C").arg(data);
    let packs = arguments.contains(&"--create");
    let status = tar.args(packs.then_some(".")).status().unwrap();
    assert!(status.success());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_data_directory_of_the_version_before_is_opened() {
    let directory = Directory::of_this_test();
    let data = directory.path().join("data");
    std::fs::create_dir(&data).unwrap();
    tar(&["--extract", "--file"], &data);
    for value in ["Countess", "written by this version"] {
        let (dev, cli) = start(&directory, &data).await;
        assert_eq!(cli.ok(&["get", "people", "ada"]).await, value);
        assert_eq!(cli.run(&["get", "people", "bob"]).await.code, 3);
        let orders = cli.ok(&["export", "orders"]).await;
        let expected = ORDERS.map(|item| format!(r#"{{"Item":{item}}}"#));
        assert_eq!(orders.lines().collect::<Vec<_>>(), expected);
        let next = "written by this version";
        cli.ok(&["put", "people", "ada", next]).await;
        drop(dev);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn indexes_a_stream_and_expiry_of_the_version_before_go_on() {
    let directory = Directory::of_this_test();
    let sample = Sample::of("263a3af", &directory);
    open_and_write(&sample, crate::support::dev(&directory)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn backups_of_the_version_before_are_restored_and_its_histories_go_on() {
    let directory = Directory::of_this_test();
    let sample = Sample::of("1df121f6", &directory);
    let dev = open_and_write(&sample, crate::support::dev(&directory)).await;
    assert_restores(&sample, &dev).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn splits_vectors_a_trigger_and_a_sync_of_the_version_before_go_on() {
    let directory = Directory::of_this_test();
    let sample = Sample::of("0331e01e", &directory);
    let grown = Grown::of(&sample).await;
    let dev = open_and_write(&sample, grown.dev(&directory)).await;
    grown.check(&dev, &directory).await;
    assert_restores(&sample, &dev).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn compressed_files_keys_and_policies_of_the_version_before_go_on() {
    let directory = Directory::of_this_test();
    let sample = Sample::of("3e297d6a", &directory);
    let grown = Grown::of(&sample).await;
    let mut dev = open_and_write(&sample, grown.dev(&directory)).await;
    grown.check(&dev, &directory).await;
    assert_restores(&sample, &dev).await;

    dev.kill();
    let keys = directory.path().join("keys/keys.toml");
    dev.set_variable("MINIDYNAMO_ACCESS_KEYS", keys.to_str().unwrap());
    dev.start().await;
    sample.assert_plain_values(dev.address()).await;
    let http = Http::of(&dev);
    // `reports` may read. A policy gives `ada` the orders that her tag names, and denies deletes.
    for (id, operation, customer, number, expected) in [
        ("reports", "GetItem", "bob", "1", "price"),
        ("reports", "DeleteItem", "bob", "1", "AccessDenied"),
        ("ada", "GetItem", "ada", "0", "price"),
        ("ada", "GetItem", "bob", "1", "AccessDenied"),
        ("ada", "DeleteItem", "ada", "0", "AccessDenied"),
    ] {
        let key = json!({"customer": {"S": customer}, "number": {"N": number}});
        let request = json!({"TableName": "orders", "Key": key});
        let signer = Signer {
            id,
            secret: sample.expected["secrets"][id].as_str().unwrap(),
            token: None,
            region: "local",
        };
        let (mut headers, now) = (HeaderMap::new(), UNIX_EPOCH.elapsed().unwrap().as_secs());
        let (target, body) = (
            format!("DynamoDB_20120810.{operation}"),
            request.to_string(),
        );
        headers.insert("host", http.0.parse().unwrap());
        headers.insert("x-amz-target", target.parse().unwrap());
        signer
            .sign_post("/", &mut headers, body.as_bytes(), now)
            .unwrap();
        let line = |name| format!("{name}: {}\r\n", headers[name].to_str().unwrap());
        let lines = ["x-amz-date", "authorization"].map(line).concat();
        let answer = http.call(operation, request, &lines).await.to_string();
        assert!(answer.contains(expected), "{id} {operation}: {answer}");
    }
}

/// Restores a sample's backup, and the latest time of its history.
async fn assert_restores(sample: &Sample, dev: &Process) {
    let (cli, orders) = (Cli::new(dev.address()), Orders::at(dev.address()));
    let items = async |table: &str| {
        let scan = json!({ "TableName": table, "ConsistentRead": true });
        orders.call("Scan", scan).await["Items"].take()
    };
    for (source, target, expected) in [
        (
            "--backup=kept",
            "kept",
            &sample.expected["backups"]["kept"]["items"],
        ),
        ("orders", "latest", &items("orders").await),
    ] {
        cli.ok(&["restore", source, "--to", target]).await;
        let found = items(target).await;
        let (found, expected) = (found.as_array().unwrap(), expected.as_array().unwrap());
        assert_eq!(found.len(), expected.len(), "{target}");
        for item in expected {
            assert!(found.contains(item), "{target} lacks {item}");
        }
    }
    let listed = cli.ok(&["backup", "list"]).await;
    assert!(!listed.to_lowercase().contains("broken"), "{listed}");
    let store = format!("file://{}/backups", sample.data.display());
    cli.ok(&["backup", "verify", "--backup-store", &store])
        .await;
}

/// Checks a sample's data, and that its indexes, stream and expiry follow new writes.
async fn open_and_write(sample: &Sample, mut dev: Process) -> Process {
    dev.set_variable("MINIDYNAMO_DATA_DIR", sample.data.to_str().unwrap());
    dev.start().await;
    sample.assert_plain_values(dev.address()).await;
    let orders = Orders::at(dev.address());
    orders.assert_counts(58, 40, 42).await;
    orders.add(1).await;
    orders.assert_counts(59, 41, 43).await;
    // Records leave the stream after 24 hours, so any of the stored ones may be gone.
    let stored = sample.expected["tables"]["orders"]["records"]
        .as_array()
        .unwrap();
    for id in orders.other_records(1).await {
        assert!(stored.iter().any(|record| record[0] == id), "{id}");
    }
    assert_eq!(orders.describe().await["DeletionProtectionEnabled"], true);
    orders.assert_expires().await;
    dev
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "replaces the file that the other test reads"]
async fn write_the_data_directory() {
    let directory = Directory::of_this_test();
    // The data contains its path, which should not name this machine's folders.
    let data = Path::new("/tmp/minidynamo-upgrade");
    let (mut dev, cli) = start(&directory, data).await;
    cli.ok(&["create-table", "people", "1"]).await;
    cli.ok(&["put", "people", "ada", "Ada"]).await;
    cli.ok(&["put", "people", "bob", "Bob"]).await;
    let both = [
        "put", "people", "ada", "Countess", "delete", "people", "bob",
    ];
    cli.ok(&[&["transact-write"], &both[..]].concat()).await;
    let keys = ["--key", "customer:S", "--sort-key", "at:N"];
    cli.ok(&[&["create-table", "orders", "1"], &keys[..]].concat())
        .await;
    for item in ORDERS {
        cli.ok(&["put", "orders", "--item", item]).await;
    }
    dev.kill();
    // It only reserves space, and is created again.
    std::fs::remove_file(data.join("node-1/reserve")).unwrap();
    tar(&["--create", "--sparse", "--gzip", "--file"], data);
    std::fs::remove_dir_all(data).unwrap();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the last release, which scripts/upgrade builds"]
async fn a_cluster_is_upgraded_process_by_process_under_load() {
    let old = std::env::var("MINIDYNAMO_LAST_RELEASE").unwrap();
    for routers_first in [false, true] {
        let mut cluster = ClusterOptions::new(4, 2).prepare().await;
        for process in cluster.nodes.iter_mut().chain(&mut cluster.routers) {
            process.set_binary(&old);
        }
        cluster.start_all().await;
        create_until_there(&[cluster.tables(0)], TABLE, 8, WITHIN).await;
        let orders = Orders::at(cluster.routers[0].address());
        orders.create().await;
        orders.add(0).await;
        let mut workload = load(&cluster, 8, 200);
        for step in 0..6 {
            workload.reach(workload.confirmed() + 2000, WITHIN).await;
            let place = if routers_first { (step + 4) % 6 } else { step };
            let process = cluster
                .nodes
                .iter_mut()
                .chain(&mut cluster.routers)
                .nth(place)
                .unwrap();
            process.terminate().await;
            process.set_binary(BINARY);
            process.start().await;
            all_work(&cluster, "").await;
            cluster.assert_verified(TABLE).await;
            let orders = Orders::at(cluster.routers[0].address());
            orders.add(step + 1).await;
            orders.assert_counts(step + 2, step + 2, step + 2).await;
            assert!(orders.other_records(step + 2).await.is_empty());
            let cli = cluster.cli();
            cli.ok(&["create-table", "mixed", "4"]).await;
            cli.ok(&["transact-put", "mixed", "a", "1", TABLE, "b", "2"])
                .await;
            cli.ok(&["delete-table", "mixed"]).await;
            // Replicas of both versions take part in the split.
            split_one(&cluster, step + 1).await;
            if place == 1 {
                // Snapshots and changes of the members go from each version to the other.
                let drained = node_id_in(&cluster.data_dir(0)).to_string();
                cli.ok(&["drain-node", &drained]).await;
                all_work(&cluster, &drained).await;
            }
        }
        split_old_tables(&cluster, 7).await;
        workload.reach(workload.confirmed() + 2000, WITHIN).await;
        let confirmed = workload.confirmed();
        let history = workload.stop().await;
        eprintln!(
            "{confirmed} writes were confirmed, and these were not: {:?}",
            history.unconfirmed()
        );
        history.assert_kept(&cluster.kv(0)).await;
        assert!(
            !cluster
                .cli()
                .ok(&["status"])
                .await
                .contains("older version")
        );
    }
}

/// Splits a shard of the table under load.
async fn split_one(cluster: &Cluster, shard: usize) {
    let before = all_work(cluster, "").await.shards.len();
    split(&cluster.cli(), &[TABLE, &shard.to_string()]).await;
    eventually("the children are listed", WITHIN, || async {
        let now = all_work(cluster, "").await.shards.len();
        (now == before + 1).then_some(()).ok_or(now)
    })
    .await;
}

/// Splits the tables that the last release has created. `added` is the number of orders.
async fn split_old_tables(cluster: &Cluster, added: usize) {
    let (cli, orders) = (cluster.cli(), Orders::at(cluster.routers[0].address()));
    split_one(cluster, 0).await;
    // A shard with a single order has no hash that halves it.
    for (shard, at) in [
        ("0", "2aaaaaaaaaaaaaaa"),
        ("1", "8000000000000000"),
        ("2", "d555555555555555"),
    ] {
        split(&cli, &["orders", shard, "--at", at]).await;
    }
    let all = added + 12;
    for number in added..all {
        orders.add(number).await;
    }
    orders.assert_counts(all, all, all).await;
    assert!(orders.other_records(all).await.is_empty());
    orders.assert_expires().await;
    for table in [TABLE, "orders"] {
        cluster.assert_verified(table).await;
    }
}
