//! A disk that is full or refuses writes does not end a process.

use std::time::Duration;

use crate::support::{Cluster, ClusterOptions, Output, eventually};

/// Mounts a file system at `$0` that has no room for any file.
const FULL: &str =
    "mkdir -p \"$0\" && mount -t tmpfs -o size=512m,nr_inodes=1 tmpfs \"$0\" && exec \"$@\"";

#[tokio::test(flavor = "multi_thread")]
async fn a_node_without_room_to_start_waits_for_it() {
    let mut cluster = ClusterOptions::new(1, 0).prepare().await;
    let dir = cluster.data_dir(0).display().to_string();
    let wrapper = ["unshare", "--mount", "sh", "-c", FULL, &dir];
    let trial = [&wrapper[..], &["true"]].concat();
    if Output::of_words(&trial).await.code != 0 {
        return crate::support::skip("it needs mount namespaces");
    }
    let mut node = cluster.nodes.remove(0).under(&wrapper);
    node.spawn();
    eventually("the node waits", Duration::from_secs(30), || async {
        let log = node.stderr();
        log.contains("can't start yet").then_some(()).ok_or(log)
    })
    .await;
    let id = node.id().to_string();
    let room = ["mount", "-N", &id, "-o", "remount,nr_inodes=1000", &dir];
    assert_eq!(Output::of_words(&room).await.code, 0);
    node.wait_ready().await;
}

/// Sets the soft limit for the size of files in all data nodes. Writes beyond it fail.
async fn limit_files(cluster: &Cluster, bytes: &str) {
    for node in &cluster.nodes {
        let (id, limit) = (node.id().to_string(), format!("--fsize={bytes}:"));
        let set = Output::of_words(&["prlimit", "--pid", &id, &limit]).await;
        assert_eq!(set.code, 0);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn nodes_whose_disks_refused_writes_open_their_stores_again() {
    let mut cluster = ClusterOptions::new(3, 1).prepare().await;
    // Otherwise a signal ends the process at the first write that fails.
    let wrapper = ["sh", "-c", "trap '' XFSZ && exec \"$@\"", "sh"];
    let nodes = cluster.nodes.drain(..).map(|node| node.under(&wrapper));
    cluster.nodes = nodes.collect();
    cluster.start_all().await;
    cluster.tables(0).create("people", 2, 3).await.unwrap();
    let kv = cluster.kv(0).within(Duration::from_secs(2));
    let patient = cluster.kv(0);
    patient.put("people", "ada", "lovelace").await.unwrap();

    limit_files(&cluster, "0").await;
    assert!(kv.put("people", "bob", "boole").await.is_err());
    limit_files(&cluster, "unlimited").await;

    eventually("puts succeed again", Duration::from_secs(30), || async {
        let put = kv.put("people", "bob", "boole").await;
        put.map_err(|failure| format!("{failure:?}"))
    })
    .await;
    assert!(patient.get("people", "ada").await.unwrap().is_some());
}
