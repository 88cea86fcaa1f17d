//! Consistent reads in servers, whose routers get the vouchers of followers.

use std::time::Duration;

use futures::future::join_all;

use crate::support::{
    Cluster, ClusterOptions, Kv, Process, Tables, eventually, free_port, metrics_of,
};

const WITHIN: Duration = Duration::from_secs(20);

fn server(cluster: &Cluster, index: usize) -> Process {
    let arguments = [
        "server".to_owned(),
        format!("--zookeeper={}", cluster.connect_string()),
        format!("--data-dir={}", cluster.data_dir(index).display()),
        format!("--grpc-port={}", free_port()),
        format!("--datanode-port={}", free_port()),
        "--admin-listen=127.0.0.1:0".to_owned(),
        "--dynamodb-listen=127.0.0.1:0".to_owned(),
        "--min-free-space=256MiB".to_owned(),
    ];
    Process::new(&cluster.directory, &format!("server{index}"), arguments)
}

/// How many reads each server's leaders have served by a voucher.
async fn vouched_reads(servers: &[Process]) -> Vec<u64> {
    let sample = r#"minidynamo_vouched_reads_total{part="datanode"} "#;
    let count = |metrics: String| {
        let count = metrics.lines().find_map(|line| line.strip_prefix(sample));
        count.unwrap().parse().unwrap()
    };
    let metrics = join_all(servers.iter().map(metrics_of)).await;
    metrics.into_iter().map(count).collect()
}

/// Reads through one server until a voucher has spared the round. Returns the leader's position.
async fn until_vouched(servers: &[Process], kv: &Kv, expected: &str) -> usize {
    eventually("a read by a voucher", WITHIN, || async {
        let before = vouched_reads(servers).await;
        let value = kv.get("table", "key").await.map_err(|it| it.to_string())?;
        assert_eq!(value.as_deref(), Some(expected));
        let after = vouched_reads(servers).await;
        let leader = (0..servers.len()).find(|&it| after[it] > before[it]);
        leader.ok_or("it had a round".to_owned())
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn each_server_reads_by_vouchers_and_a_paused_leader_serves_nothing_stale() {
    let cluster = ClusterOptions::new(0, 0).prepare().await;
    let mut servers: Vec<_> = (0..3).map(|index| server(&cluster, index)).collect();
    join_all(servers.iter_mut().map(Process::start)).await;
    let kvs: Vec<_> = servers.iter().map(|it| Kv::new(it.address())).collect();
    let tables = Tables::new(servers[0].address());
    eventually("a table", WITHIN, || tables.create("table", 1, 3)).await;
    kvs[0].put("table", "key", "old").await.unwrap();
    let mut leader = 0;
    for kv in &kvs {
        leader = until_vouched(&servers, kv, "old").await;
    }

    servers[leader].pause();
    let other = &kvs[(leader + 1) % 3];
    eventually("a new leader", WITHIN, || other.put("table", "key", "new")).await;
    servers[leader].resume();
    until_vouched(&servers, &kvs[leader], "new").await;
}
