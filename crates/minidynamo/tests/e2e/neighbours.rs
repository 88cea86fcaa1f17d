//! A flood waits in its queue, while a light client and `status` are served.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use client::{Client, Consistency};
use futures::future::join_all;

use crate::support::{ClusterOptions, create_until_there, eventually, metrics_of};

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
