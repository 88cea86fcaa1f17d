//! A flood waits in its queue, while a light client and `status` are served. Those of its clients
//! that leave make room for the others.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use client::{Client, Consistency};
use futures::future::join_all;
use serde_json::json;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use crate::support::{
    ClusterOptions, Directory, Http, create_until_there, dev, eventually, metrics_of,
};

const WITHIN: Duration = Duration::from_secs(60);

#[tokio::test(flavor = "multi_thread")]
async fn a_flood_queues_and_loses_nothing_while_a_light_client_is_served() {
    let cluster = ClusterOptions::new(3, 1).start().await;
    for table in ["light", "heavy"] {
        create_until_there(&[cluster.tables(0)], table, 1, WITHIN).await;
    }
    let connect = || Client::connect(cluster.router_addresses()).unwrap();
    let (light, heavy, is_over) = (connect(), connect(), AtomicBool::new(false));
    let flood = async |writer: usize| {
        let (mut applied, mut round) = (BTreeMap::new(), 0);
        while !is_over.load(Ordering::Relaxed) {
            round += 1;
            let key = format!("{writer}-{round}");
            match heavy.put("heavy", key.clone(), vec![0; 10_000]).await {
                Ok(_) => drop(applied.insert(key, true)),
                Err(error) if error.certainly_not_applied() => drop(applied.insert(key, false)),
                Err(_) => {}
            }
        }
        applied
    };
    let beside = async {
        eventually(
            "the light client is served while the flood waits",
            WITHIN,
            || async {
                light
                    .put("light", "key", "value")
                    .await
                    .map_err(|it| it.to_string())?;
                let metrics = metrics_of(&cluster.routers[0]).await;
                let mut waiting = metrics
                    .lines()
                    .filter(|it| it.starts_with("minidynamo_scheduler_waiting"));
                waiting
                    .any(|it| !it.ends_with(" 0"))
                    .then_some(())
                    .ok_or("nothing waits".to_owned())
            },
        )
        .await;
        cluster.cli().ok(&["status", "--check"]).await;
        is_over.store(true, Ordering::Relaxed);
    };
    let (writers, ()) = tokio::join!(join_all((0..200).map(flood)), beside);
    for (key, is_applied) in writers.iter().filter_map(BTreeMap::last_key_value) {
        let found = heavy
            .get("heavy", key.clone(), Consistency::Strong)
            .await
            .unwrap();
        assert_eq!(found.is_some(), *is_applied, "{key}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn under_overload_only_clients_that_leave_are_throttled_and_their_writes_have_no_effect() {
    let directory = Directory::of_this_test();
    // A larger machine would let all requests in at once.
    let status = std::fs::read_to_string("/proc/self/status").unwrap();
    let cores = status.split_once("Cpus_allowed_list:").unwrap().1.trim();
    let core = cores.split(['-', ',', '\n']).next().unwrap();
    let mut dev = dev(&directory)
        .under(&["taskset", "-c", core])
        .with_variable("MINIDYNAMO_NODES", "1");
    dev.start().await;
    let http = Http::of(&dev);
    http.create_table("counters").await;
    let key = json!({"id": {"S": "large"}});
    let item =
        json!({"id": key["id"], "n": {"N": "0"}, "v": {"L": vec![json!({"N": "2"}); 20_000]}});
    let add = json!({
        "TableName": "counters",
        "Key": key,
        "UpdateExpression": "ADD n :n",
        "ExpressionAttributeValues": {":n": {"N": "1"}},
    });
    let get = json!({"TableName": "counters", "Key": key, "ConsistentRead": true});
    let put = json!({"TableName": "counters", "Item": item});
    assert_eq!(http.call("PutItem", put, "").await, json!({}));
    let [applied, unknown, searches] = [0, 0, 1].map(AtomicUsize::new);
    eventually(
        "a round throttles only clients that leave",
        WITHIN,
        || async {
            let (mut add, count) = (add.clone(), searches.load(Ordering::Relaxed));
            add["ConditionExpression"] = vec!["NOT contains(v, :n)"; count].join(" AND ").into();
            let streams = join_all((0..200).map(|_| http.send("UpdateItem", &add, ""))).await;
            let answered = locks::watch::Sender::new(0);
            let is_throttled = async |(number, mut stream): (usize, tokio::net::TcpStream)| {
                let (leaves, mut response) = (number % 4 != 0, String::new());
                let (mut reader, mut writer) = stream.split();
                let read = async {
                    reader.read_to_string(&mut response).await.unwrap();
                    answered.send_modify(|it| *it += 1);
                };
                let leave = async {
                    answered
                        .subscribe()
                        .wait_for(|it| *it >= 100)
                        .await
                        .unwrap();
                    if leaves {
                        // The server may have closed the connection already.
                        let _ = writer.shutdown().await;
                    }
                };
                tokio::join!(read, leave);
                assert!(response.starts_with("HTTP/1.1 "), "{response}");
                applied.fetch_add(
                    response.starts_with("HTTP/1.1 200").into(),
                    Ordering::Relaxed,
                );
                unknown.fetch_add(response.starts_with("HTTP/1.1 5").into(), Ordering::Relaxed);
                response.contains("ThrottlingException").then_some(leaves)
            };
            let throttled = join_all(streams.into_iter().enumerate().map(is_throttled)).await;
            if throttled.iter().all(Option::is_none) {
                // The machine is so fast that each write must cost more.
                searches.store((2 * count).min(64), Ordering::Relaxed);
            }
            let is_right = throttled.contains(&Some(true)) && !throttled.contains(&Some(false));
            is_right.then_some(()).ok_or(format!("{throttled:?}"))
        },
    )
    .await;
    let found = http.call("GetItem", get, "").await;
    let count: usize = found["Item"]["n"]["N"].as_str().unwrap().parse().unwrap();
    let (applied, unknown) = (applied.into_inner(), unknown.into_inner());
    assert!(
        (applied..=applied + unknown).contains(&count),
        "{count} for {applied}"
    );
}
