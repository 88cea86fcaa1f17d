//! `migrate` copies the tables of the release 0bad24e, and leaves its directories unchanged.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use coordination::CreateMode;
use serde_json::json;

use crate::support::{
    Cli, ClusterOptions, Directory, Http, Output, Sample, binary, dev, eventually,
};

/// When each file and directory was last changed.
fn changes(path: &Path) -> BTreeMap<PathBuf, SystemTime> {
    let changed = fs::metadata(path).unwrap().modified().unwrap();
    let mut all = BTreeMap::from([(path.to_owned(), changed)]);
    for entry in fs::read_dir(path).into_iter().flatten() {
        all.extend(changes(&entry.unwrap().path()));
    }
    all
}

#[tokio::test(flavor = "multi_thread")]
async fn a_killed_cluster_of_format_1_is_migrated_with_all_its_writes() {
    let directory = Directory::of_this_test();
    let sample = Sample::of("0bad24e", &directory);
    let data = sample.data.to_str().unwrap();
    let nodes = [1, 2, 3].map(|number| format!("{data}/node-{number}"));
    let before = changes(&sample.data);

    let mut start = vec!["dev", "--data-dir", data];
    for option in ["--listen", "--admin-listen", "--dynamodb-listen"] {
        start.extend([option, "127.0.0.1:0"]);
    }
    Output::of(binary(), &start)
        .await
        .assert_failed(1, "minidynamo migrate");

    let mut dev = dev(&directory).with_variable("MINIDYNAMO_NODES", "1");
    dev.start().await;
    let cli = Cli::new(dev.address());
    let refused = async |directories: &[&str], code: i32, words: &str| {
        let output = cli.run(&[&["migrate"], directories].concat()).await;
        output.assert_failed(code, words);
    };
    refused(&[&nodes[0]], 1, "confirmed writes could be missing").await;
    refused(&[data, &nodes[0]], 1, "the same data node").await;
    refused(
        &[&format!("{data}/coordination")],
        1,
        "is no data directory",
    )
    .await;
    let lock = File::open(format!("{data}/node-2/lock")).unwrap();
    lock.lock().unwrap();
    refused(&[data], 1, "stop the old cluster").await;
    lock.unlock().unwrap();
    cli.ok(&["create-table", "people", "1"]).await;
    refused(&[data], 4, "table people exists already").await;
    cli.ok(&["delete-table", "people"]).await;

    let report = cli.ok(&["migrate", data]).await;
    let expected = "table accounts is migrated: items 95, shards 2\n\
                    table people is migrated: items 184, shards 4\n";
    assert_eq!(report, expected);
    sample.assert_plain_values(dev.address()).await;

    // `accounts` looks like an interrupted copy. `people` is complete, so it gets no more writes.
    let http = Http::of(&dev);
    let described = http
        .call("DescribeTable", json!({ "TableName": "accounts" }), "")
        .await;
    let mut request = json!({ "ResourceArn": described["Table"]["TableArn"] });
    let tags = http.call("ListTagsOfResource", request.clone(), "").await;
    let mut tags = tags["Tags"].as_array().unwrap().iter();
    let tag = tags
        .find(|tag| tag["Key"] == "migration")
        .unwrap()
        .to_string();
    request["Tags"] = format!("[{}]", tag.replace("complete", "begun"))
        .parse()
        .unwrap();
    http.call("TagResource", request, "").await;
    cli.ok(&["delete", "accounts", "account1"]).await;
    cli.ok(&["put", "accounts", "account2", "newer"]).await;
    cli.ok(&["delete", "people", "lender"]).await;
    // A majority of the nodes is enough.
    assert_eq!(cli.ok(&["migrate", &nodes[1], &nodes[2]]).await, expected);
    assert_eq!(cli.ok(&["get", "accounts", "account1"]).await, "5");
    assert_eq!(cli.ok(&["get", "accounts", "account2"]).await, "newer");
    assert_eq!(cli.run(&["get", "people", "lender"]).await.code, 3);
    assert_eq!(changes(&sample.data), before);
}

#[tokio::test(flavor = "multi_thread")]
async fn writes_that_only_the_logs_have_are_migrated() {
    let directory = Directory::of_this_test();
    let sample = Sample::of("0bad24e", &directory);
    // Without their journals, the stores lack most of `accounts`, all deletes and the transaction.
    for number in 1..=3 {
        File::create(sample.data.join(format!("node-{number}/store/0.jnl"))).unwrap();
    }
    let mut dev = dev(&directory).with_variable("MINIDYNAMO_NODES", "1");
    dev.start().await;
    let cli = Cli::new(dev.address());
    cli.ok(&["migrate", sample.data.to_str().unwrap()]).await;
    sample.assert_plain_values(dev.address()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_router_does_not_join_a_cluster_of_format_1() {
    let mut cluster = ClusterOptions::new(1, 0).start().await;
    let member = r#"{"format":1,"id":"0752436b33a941b2","address":"127.0.0.1:1","tenure":{"number":1,"incarnation":1}}"#;
    let session = cluster.session().await;
    let created = session.create(
        "/members/0752436b33a941b2",
        member.into(),
        CreateMode::Persistent,
    );
    created.await.unwrap();
    cluster.add_router(&[]);
    cluster.routers[0].spawn();
    let router = &cluster.routers[0];
    eventually("the router refuses", Duration::from_secs(30), || async {
        let refuses = router.stderr().contains("minidynamo migrate");
        refuses.then_some(()).ok_or(router.stderr())
    })
    .await;
    assert_eq!(
        session.children("/routers").await.unwrap(),
        Some(Vec::new())
    );
}
