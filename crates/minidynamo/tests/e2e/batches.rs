//! Batches while some shards have no majority.

use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use serde_json::{Value, json};

use crate::support::{ClusterOptions, Http, Shards as _, eventually};

const TIMEOUT: Duration = Duration::from_secs(60);

#[tokio::test(flavor = "multi_thread")]
async fn healthy_shards_answer_and_no_unprocessed_write_appears() {
    let cluster = ClusterOptions::new(4, 1).start().await;
    let table = cluster.tables(0).create("people", 8, 3).await.unwrap();
    let (http, ids) = (Http::of(&cluster.routers[0]), cluster.node_ids().await);
    let key = |name: &String| json!({"key": {"B": BASE64_STANDARD.encode(name)}});
    let get = async |keys: &Value| {
        let request = json!({"RequestItems": {"people": {"Keys": keys, "ConsistentRead": true}}});
        http.call("BatchGetItem", request, "").await
    };
    let names: Vec<_> = (0..100).map(|it| format!("key{it}")).collect();
    let keys: Value = names.iter().map(key).collect();
    let get_whole = || async {
        let read = get(&keys).await;
        (read["UnprocessedKeys"] == json!({}))
            .then(|| read.clone())
            .ok_or(read.to_string())
    };
    eventually("all shards serve", TIMEOUT, get_whole).await;
    let is_dead = |name: &&String| {
        let nodes = table.nodes_of(table.shard_of(name));
        nodes.iter().filter(|it| ids[it] < 2).count() == 2
    };
    let dead: Vec<_> = names.iter().filter(is_dead).map(key).collect();
    assert!((1..names.len()).contains(&dead.len()));

    for node in &cluster.nodes[..2] {
        node.pause();
    }
    let puts = names[..25]
        .iter()
        .map(|it| json!({"PutRequest": {"Item": key(it)}}));
    let request = json!({"RequestItems": {"people": puts.collect::<Value>()}});
    // The router has not noticed the pause yet, so it waits for the dead shards in each round.
    let (written, read) = tokio::join!(http.call("BatchWriteItem", request, ""), get(&keys));
    for node in &cluster.nodes[..2] {
        node.resume();
    }
    let left = read["UnprocessedKeys"]["people"]["Keys"]
        .as_array()
        .unwrap();
    assert!(dead.iter().all(|it| left.contains(it)), "{read}");
    // A slow election may leave out a healthy shard, but then with all its keys.
    for first in names[..40].iter().filter(|it| !left.contains(&key(it))) {
        let mut same = names
            .iter()
            .filter(|it| table.shard_of(it) == table.shard_of(first));
        assert!(same.all(|it| !left.contains(&key(it))), "{read}");
    }

    let read = eventually("all shards serve again", TIMEOUT, get_whole).await;
    let items = read["Responses"]["people"].as_array().unwrap();
    match written["UnprocessedItems"]["people"].as_array() {
        Some(left) => assert!(
            left.iter()
                .all(|it| !items.contains(&it["PutRequest"]["Item"])),
            "{written}"
        ),
        None => assert!(
            written.to_string().contains("InternalServerError"),
            "{written}"
        ),
    }
}
