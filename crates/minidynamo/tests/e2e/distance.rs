//! A router with one near data node. The other two answer through slow proxies.

use std::time::Duration;

use client::{Client, Consistency, Scan, TransactItem};
use zookeeper::testing::{Proxy, free_port};

use crate::support::{ClusterOptions, eventually};

const WITHIN: Duration = Duration::from_secs(60);
const KEYS: [&str; 6] = ["a", "b", "c", "d", "e", "f"];

#[tokio::test(flavor = "multi_thread")]
async fn reads_stay_at_the_near_node_and_see_what_distant_leaders_have_confirmed() {
    let (mut cluster, mut proxies) = (ClusterOptions::new(1, 1).prepare().await, Vec::new());
    for port in [free_port(), free_port()] {
        let proxy = Proxy::to(port).await;
        proxy.delay_answers(Duration::from_millis(20));
        cluster.add_node(&[
            &format!("--listen=127.0.0.1:{port}"),
            &format!("--advertise={}", proxy.hosts()),
        ]);
        proxies.push(proxy);
    }
    cluster.start_all().await;
    let client = Client::connect(cluster.router_addresses())
        .unwrap()
        .with_timeout(WITHIN);
    client.create_table("people", 3, 3).await.unwrap();
    let near_reads = async || cluster.direct(0).describe().await.unwrap().eventual_reads;
    eventually("the near node answers all reads", WITHIN, || async {
        let before = near_reads().await;
        for key in KEYS.repeat(5) {
            client
                .get("people", key, Consistency::Eventual)
                .await
                .unwrap();
        }
        let answered = near_reads().await - before;
        (answered >= 30).then_some(()).ok_or(answered)
    })
    .await;

    for key in KEYS {
        for consistency in [Consistency::Eventual, Consistency::Strong] {
            // Heartbeats overtake a value of this size.
            let version = client.put("people", key, vec![7; 100_000]).await.unwrap();
            let found = client.get("people", key, consistency).await.unwrap();
            assert_eq!(found.unwrap().version, version, "{consistency:?}");
        }
        let items = KEYS.map(|it| TransactItem::new("people", it, key));
        client.transact_put(items, None).await.unwrap();
        let page = client.scan("people", &Scan::default()).await.unwrap();
        let values: Vec<_> = page.items.into_iter().map(|it| it.1.value).collect();
        assert_eq!(values, [key; 6]);
    }
}
