//! A full disk does not end a process.

use std::time::Duration;

use crate::support::{ClusterOptions, Output, eventually};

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
        return eprintln!("skipped: no mount namespaces here");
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
