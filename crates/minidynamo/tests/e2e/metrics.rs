//! Prometheus finds in `/metrics` what the documents promise.

use std::time::{Duration, UNIX_EPOCH};

use api::v1::DynamodbRequest;
use futures::future::join_all;
use serde_json::json;

use crate::support::{
    Cluster, ClusterOptions, Directory, Http, Process, eventually, free_port, http_get, metrics_of,
};

const REFERENCE: &str = include_str!("../../../../docs/reference/metrics.md");
const DOCUMENTS: [&str; 6] = [
    REFERENCE,
    include_str!("../../../../config/alerts.yml"),
    include_str!("../../../../docs/operating/monitoring.md"),
    include_str!("../../../../docs/reference/reading-metrics.md"),
    include_str!("../../../../docs/reference/status.md"),
    include_str!("../../../../config/grafana-dashboard.json"),
];

/// Only a process with `--certs` has this metric, so the tests of security look for it.
pub(crate) const CERTIFICATE_EXPIRY: &str = "minidynamo_certificate_expiry_timestamp_seconds";

/// The value of a sample.
#[track_caller]
fn value(metrics: &str, sample: &str) -> u64 {
    let mut lines = metrics.lines();
    let value = lines.find_map(|line| line.strip_prefix(sample)?.strip_prefix(' '));
    let value = value.unwrap_or_else(|| panic!("no {sample} in {metrics}"));
    value.parse().unwrap()
}

/// The names of all metrics in a text.
fn names(text: &str) -> impl Iterator<Item = &str> {
    let starts = text.match_indices("minidynamo_");
    starts.map(|(start, _)| {
        let rest = &text[start..];
        let end = rest.find(|c: char| !c.is_ascii_lowercase() && c != '_');
        &rest[..end.unwrap_or(rest.len())]
    })
}

fn assert_reference_has_types_and_labels(metrics: &str) {
    for metric in metrics.split("# TYPE ").skip(1) {
        let (name, kind) = metric.lines().next().unwrap().split_once(' ').unwrap();
        let start = format!("| `{name}` | {kind} |");
        let row = REFERENCE.lines().find(|row| row.starts_with(&start));
        let row = row.expect(&start);
        for (label, _) in metric
            .split(['{', ','])
            .filter_map(|it| it.split_once("=\""))
        {
            let is_named = row.contains(&format!("`{label}`"));
            assert!(
                is_named || ["part", "le"].contains(&label),
                "{label}: {row}"
            );
        }
    }
}

async fn assert_expiry_is_counted(cluster: &Cluster) {
    let expires = UNIX_EPOCH.elapsed().unwrap().as_secs() - 3600;
    let item = format!(r#"{{"key":{{"B":"b2xk"}},"expires":{{"N":"{expires}"}}}}"#);
    eventually("an item expires", Duration::from_mins(1), || async {
        let put = DynamodbRequest {
            operation: "PutItem".to_owned(),
            body: format!(r#"{{"TableName":"people","Item":{item}}}"#).into(),
        };
        cluster.kv(0).raw().dynamodb(put).await.unwrap();
        let sample = r#"minidynamo_ttl_deleted_items_total{part="datanode"}"#;
        let nodes = join_all(cluster.nodes.iter().map(metrics_of)).await;
        nodes
            .iter()
            .any(|it| value(it, sample) > 0)
            .then_some(())
            .ok_or(sample)
    })
    .await;
}

/// The node has stored some items.
async fn assert_disk_use_is_counted(node: &Process) {
    let counters = [
        r#"minidynamo_disk_written_bytes_total{part="datanode",kind="log"}"#,
        r#"minidynamo_log_syncs_total{part="datanode"}"#,
        r#"minidynamo_store_received_bytes_total{part="datanode"}"#,
        r#"minidynamo_store_lookup_seconds_count{part="datanode"}"#,
    ];
    eventually("the disk is used", Duration::from_secs(10), || async {
        let metrics = metrics_of(node).await;
        let zero = counters.iter().find(|it| value(&metrics, it) == 0);
        zero.map_or(Ok(()), |counter| Err(*counter))
    })
    .await;
}

/// `router` has the metrics after the requests of the test below.
fn assert_requests_are_counted(router: &str) {
    for (sample, expected) in [
        (
            r#"requests_total{part="router",operation="put",outcome="ok"}"#,
            5,
        ),
        (
            r#"requests_total{part="router",operation="get",outcome="ok"}"#,
            2,
        ),
        (
            r#"requests_total{part="router",operation="get",outcome="TABLE_NOT_FOUND"}"#,
            1,
        ),
        (r#"request_seconds_count{part="router",operation="get"}"#, 3),
        (
            r#"table_requests_total{part="router",table="people",kind="write"}"#,
            5,
        ),
        (
            r#"table_request_seconds_count{part="router",table="people"}"#,
            7,
        ),
        (r#"table_failures_total{part="router",table="people"}"#, 0),
        (
            r#"table_errors_total{part="router",table="people",cause="client"}"#,
            0,
        ),
        (
            r#"table_capacity_units_total{part="router",table="people",kind="write"}"#,
            5,
        ),
        (
            r#"table_returned_items_total{part="router",table="people"}"#,
            2,
        ),
        (
            r#"responses_total{part="router",protocol="grpc",outcome="client"}"#,
            1,
        ),
        (r#"shards{part="router"}"#, 2),
        (r#"expected_replicas{part="router"}"#, 6),
        (
            concat!("build_info{version=\"", env!("CARGO_PKG_VERSION"), "\"}"),
            1,
        ),
        ("zookeeper_connected", 1),
        ("ready", 1),
        ("problem", 0),
    ] {
        let sample = format!("minidynamo_{sample}");
        assert_eq!(value(router, &sample), expected, "{sample}");
    }
    assert!(!router.contains("nobody"));
}

#[tokio::test(flavor = "multi_thread")]
async fn metrics_of_routers_and_data_nodes() {
    let mut cluster = ClusterOptions::new(3, 1).start().await;
    cluster.tables(0).create("people", 2, 3).await.unwrap();
    let kv = cluster.kv(0);
    for n in 0..5 {
        kv.put("people", format!("key{n}"), "value").await.unwrap();
    }
    cluster.assert_replicas_equal("people").await;
    kv.get("people", "key0").await.unwrap();
    kv.get("nobody", "key0").await.unwrap_err();
    let get = DynamodbRequest {
        operation: "GetItem".to_owned(),
        body: r#"{"TableName":"people","Key":{"key":{"B":"a2V5MA=="}}}"#.into(),
    };
    kv.raw().dynamodb(get).await.unwrap();

    let router = metrics_of(&cluster.routers[0]).await;
    assert_requests_are_counted(&router);

    let led = |node: &str| {
        let sample = r#"minidynamo_replicas{part="datanode",state="leader"}"#;
        value(node, sample)
    };
    let nodes = eventually("every shard leads", Duration::from_secs(10), || async {
        let nodes = join_all(cluster.nodes.iter().map(metrics_of)).await;
        let leaders: u64 = nodes.iter().map(|node| led(node)).sum();
        (leaders == 2).then_some(nodes).ok_or(leaders)
    });
    let nodes = nodes.await;
    let node = &nodes[0];
    assert_eq!(value(node, "minidynamo_zookeeper_connected"), 1);
    assert!(value(node, r#"minidynamo_raft_terms{part="datanode"}"#) >= 2);
    let free = value(node, r#"minidynamo_disk_free_bytes{part="datanode"}"#);
    let size = value(node, r#"minidynamo_disk_size_bytes{part="datanode"}"#);
    assert!(0 < free && free < size);

    assert_disk_use_is_counted(&cluster.nodes[0]).await;

    assert_expiry_is_counted(&cluster).await;

    let existing = router + node;
    assert_reference_has_types_and_labels(&existing);
    // The test in `roles/sync.rs` compares the metrics of `sync` with the manual.
    let documented = DOCUMENTS.into_iter().flat_map(names);
    for name in documented.filter(|name| !name.starts_with("minidynamo_sync_")) {
        let exists = names(&existing).any(|existing| existing == name);
        let needs_tls = name.ends_with("_certificate_expiry_timestamp_seconds");
        // The file system of the test may have no limit for them.
        let needs_inodes = name.ends_with("_inodes");
        assert!(exists || needs_tls || needs_inodes, "there is no {name}");
    }

    let follower = nodes.iter().position(|node| led(node) == 0).unwrap();
    cluster.nodes[follower].kill();
    eventually("a follower lags", Duration::from_secs(20), || async {
        for n in 0..10 {
            let _ = kv.put("people", format!("key{n}"), "other").await;
        }
        let running = cluster.nodes.iter().filter(|node| node.is_running());
        let nodes = join_all(running.map(metrics_of)).await;
        let sample = r#"minidynamo_follower_lag_entries{part="datanode"}"#;
        let lags: Vec<_> = nodes.iter().map(|node| value(node, sample)).collect();
        let lags_behind = lags.iter().any(|lag| *lag > 0);
        lags_behind.then_some(()).ok_or(format!("{lags:?}"))
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn metrics_of_dev_name_the_router_or_data_node() {
    let directory = Directory::of_this_test();
    let admin = format!("127.0.0.1:{}", free_port());
    let mut dev = Process::new(&directory, "dev", ["dev", "--routers=2"])
        .with_variable("MINIDYNAMO_LISTEN", "127.0.0.1:0")
        .with_variable("MINIDYNAMO_ADMIN_LISTEN", &admin)
        .with_variable("MINIDYNAMO_DYNAMODB_LISTEN", "127.0.0.1:0");
    dev.start().await;
    let metrics = http_get(admin, "/metrics").await.unwrap();
    for part in ["router 1", "router 2"] {
        let shards = format!("minidynamo_shards{{part=\"{part}\"}}");
        assert_eq!(value(&metrics, &shards), 0);
    }
    for part in ["data node 1", "data node 2", "data node 3"] {
        let items = format!("minidynamo_items{{part=\"{part}\"}}");
        assert_eq!(value(&metrics, &items), 0);
    }
    assert_eq!(metrics.matches("# TYPE minidynamo_items ").count(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_scan_over_deleted_items_is_counted_and_leaves_a_shortcut() {
    let cluster = ClusterOptions::new(3, 1).start().await;
    cluster.tables(0).create("jobs", 1, 3).await.unwrap();
    let http = Http::of(&cluster.routers[0]);
    let item = |name: String| json!({ "key": { "B": name } });
    // Four digits are valid Base64.
    for first in (1000..1500).step_by(25) {
        for (request, member) in [("PutRequest", "Item"), ("DeleteRequest", "Key")] {
            let write = |number: u32| json!({ request: { member: item(number.to_string()) } });
            let writes: Vec<_> = (first..first + 25).map(write).collect();
            eventually("the batch is written", Duration::from_secs(30), || async {
                let batch = json!({ "RequestItems": { "jobs": writes } });
                let response = http.call("BatchWriteItem", batch, "").await;
                let is_written = response["UnprocessedItems"] == json!({});
                is_written.then_some(()).ok_or(response)
            })
            .await;
        }
    }
    eventually("a node has a shortcut", Duration::from_secs(30), || async {
        let scan = json!({ "TableName": "jobs", "ConsistentRead": true });
        let page = http.call("Scan", scan, "").await;
        for node in &cluster.nodes {
            let metrics = metrics_of(node).await;
            let dead = value(
                &metrics,
                r#"minidynamo_store_dead_entries_total{part="datanode"}"#,
            );
            let bytes = value(
                &metrics,
                r#"minidynamo_store_shortcut_bytes{part="datanode"}"#,
            );
            if dead >= 500 && bytes > 0 && page["Count"] == 0 {
                return Ok(());
            }
        }
        Err(page)
    })
    .await;
}
