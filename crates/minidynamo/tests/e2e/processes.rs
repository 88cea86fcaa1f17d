//! A process that can't start says why and changes nothing.

use std::fs;
use std::net::TcpListener;
use std::time::Duration;

use crate::support::{
    Cluster, ClusterOptions, Output, Process, binary, eventually, free_port, http_get,
};

/// Runs a data node that must fail to start, on free ports.
async fn datanode(zookeeper: &str, data_dir: &str, more: &[&str]) -> Output {
    let mut arguments = vec![
        "datanode",
        "--zookeeper",
        zookeeper,
        "--data-dir",
        data_dir,
        "--admin-listen=127.0.0.1:0",
    ];
    if !more.iter().any(|argument| argument.starts_with("--listen")) {
        arguments.push("--listen=127.0.0.1:0");
    }
    arguments.extend(more);
    Output::of(binary(), &arguments).await
}

/// Checks that the process failed, printed nothing on stdout, and that its last line on stderr
/// contains these words.
#[track_caller]
fn did_not_start(output: &Output, code: i32, words: &[&str]) {
    assert_eq!(output.code, code, "{output:?}");
    assert_eq!(output.stdout, "", "{output:?}");
    let last = output.stderr.lines().last().unwrap_or_default();
    for word in words {
        assert!(last.contains(word), "no {word:?} in {output:?}");
    }
}

async fn cluster_with_data() -> Cluster {
    let cluster = ClusterOptions::new(3, 1).start().await;
    cluster.tables(0).create("people", 2, 3).await.unwrap();
    for n in 0..20 {
        let key = format!("key{n}");
        cluster.kv(0).put("people", key, "value").await.unwrap();
    }
    cluster.assert_replicas_equal("people").await;
    cluster
}

async fn nothing_is_lost(cluster: &Cluster) {
    for n in 0..20 {
        let kv = cluster.kv(0);
        let read = eventually("a consistent read", Duration::from_secs(10), || {
            kv.get("people", format!("key{n}"))
        });
        assert_eq!(read.await.as_deref(), Some("value"), "key{n}");
    }
    cluster.assert_verified("people").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_data_directory_of_another_cluster_is_refused() {
    let mut cluster = cluster_with_data().await;
    cluster.nodes[0].kill();
    let directory = cluster.data_dir(0);
    // The other cluster needs tables. Without them it would count as this cluster after a loss of
    // its tables.
    let other = cluster_with_data().await;
    let output = datanode(&other.connect_string(), directory.to_str().unwrap(), &[]).await;
    did_not_start(&output, 1, &["cluster"]);
    cluster.start_all().await;
    nothing_is_lost(&cluster).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_data_directory_in_use_is_refused() {
    let cluster = cluster_with_data().await;
    let directory = cluster.data_dir(0);
    let output = datanode(&cluster.connect_string(), directory.to_str().unwrap(), &[]).await;
    did_not_start(&output, 1, &["use", directory.to_str().unwrap()]);
    nothing_is_lost(&cluster).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_data_directory_of_another_format_is_refused() {
    let mut cluster = cluster_with_data().await;
    cluster.nodes[0].kill();
    let directory = cluster.data_dir(0);
    let identity = directory.join("identity.json");
    let own = fs::read_to_string(&identity).unwrap();
    for (content, words) in [
        (r#"{"format":99,"what":"nobody knows yet"}"#, "format 99"),
        (r#"{"format":1,"no"#, "damaged"),
    ] {
        fs::write(&identity, content).unwrap();
        let data_dir = directory.to_str().unwrap();
        let output = datanode(&cluster.connect_string(), data_dir, &[]).await;
        did_not_start(&output, 1, &[words, data_dir]);
    }
    fs::write(&identity, own).unwrap();
    cluster.start_all().await;
    nothing_is_lost(&cluster).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_emptied_data_directory_is_a_new_node() {
    let mut cluster = cluster_with_data().await;
    let old = cluster.direct(0).describe().await.unwrap().node;
    cluster.nodes[0].kill();
    fs::remove_dir_all(cluster.data_dir(0)).unwrap();
    cluster.nodes[0].start().await;
    let new = cluster.direct(0).describe().await.unwrap();
    assert_ne!(new.node, old);
    assert_eq!(new.replica_count, 0, "it has no part in the table");
    // The other two nodes have all data, and only they can vote.
    for n in 0..20 {
        let kv = cluster.kv(0);
        let key = format!("key{n}");
        let read = kv.get("people", key.as_str()).await.unwrap();
        assert_eq!(read.as_deref(), Some("value"));
        kv.put("people", key, "value").await.unwrap();
    }
    cluster.nodes[1].kill();
    let kv = cluster.kv(0);
    eventually(
        "one of three is no majority",
        Duration::from_secs(10),
        || async {
            match kv.put("people", "key", "value").await {
                Err(failure) if failure.reason() == Some(api::Reason::NoQuorum) => Ok(()),
                other => Err(format!("{other:?}")),
            }
        },
    )
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_data_directory_that_cannot_be_made_is_named() {
    let cluster = ClusterOptions::new(0, 0).prepare().await;
    let file = cluster.directory.path().join("file");
    fs::write(&file, "not a directory").unwrap();
    let below = file.join("data");
    let output = datanode(&cluster.connect_string(), below.to_str().unwrap(), &[]).await;
    did_not_start(&output, 1, &[below.to_str().unwrap()]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_port_in_use_is_named() {
    let cluster = ClusterOptions::new(0, 0).prepare().await;
    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = taken.local_addr().unwrap().to_string();
    let listen = format!("--listen={address}");
    let zookeeper = cluster.connect_string();
    let directory = cluster.data_dir(0);
    let output = datanode(&zookeeper, directory.to_str().unwrap(), &[&listen]).await;
    did_not_start(&output, 1, &[&address]);
    let admin = format!("--admin-listen={address}");
    for arguments in [
        [&*listen, "--admin-listen=127.0.0.1:0"],
        [&*admin, "--listen=127.0.0.1:0"],
    ] {
        let mut all = vec!["router", "--zookeeper", &zookeeper];
        all.extend(arguments);
        did_not_start(&Output::of(binary(), &all).await, 1, &[&address]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn health_tells_live_from_ready() {
    let options = ClusterOptions::new(1, 1).own_zookeeper();
    let mut cluster = options.prepare().await;
    cluster.zookeeper.kill();
    let zookeeper = format!("--zookeeper={}", cluster.connect_string());
    let data = format!("--data-dir={}", cluster.data_dir(0).display());
    // Start the data node first: it creates the cluster that the router finds.
    for role in ["datanode", "router"] {
        let admin = free_port();
        let listen = format!("--listen=127.0.0.1:{}", free_port());
        let admin_listen = format!("--admin-listen=127.0.0.1:{admin}");
        let mut arguments = vec![role, &zookeeper, &listen, &admin_listen];
        if role == "datanode" {
            arguments.push(&data);
        }
        let mut process = Process::new(&cluster.directory, role, arguments);
        process.spawn();
        becomes(admin, "/health/live", 200).await;
        becomes(admin, "/health/ready", 503).await;
        cluster.zookeeper.start_again().await;
        process.wait_ready().await;
        becomes(admin, "/health/ready", 200).await;
        becomes(admin, "/health/live", 200).await;
        becomes(admin, "/nothing/here", 404).await;
        process.terminate().await;
        cluster.zookeeper.kill();
    }
}

/// Waits for an HTTP status.
async fn becomes(port: u16, path: &str, status: u16) {
    let what = format!("{path} is {status}");
    eventually(&what, Duration::from_secs(15), || async {
        let answer = http_get(("127.0.0.1", port), path).await?;
        let right = answer.starts_with(&format!("HTTP/1.1 {status} "));
        right.then_some(()).ok_or(std::io::Error::other(answer))
    })
    .await;
}
