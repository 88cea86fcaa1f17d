//! A router with a data node in its own process.

use crate::support::cluster::{Client, Cluster};
use crate::support::eventually;

#[tokio::test]
async fn its_own_node_serves_without_the_network_and_the_others_while_it_is_down() {
    let mut cluster = Cluster::start(3).await;
    let mut options = cluster.options();
    cluster.nodes[0].share_process_with(&mut options);
    let client = Client::start(options).await;
    client.create("table", 1).await.unwrap();
    for value in ["first", "after a restart"] {
        client.put("table", "key", value).await.unwrap();
        cluster.relay.hold_all();
        eventually("the own node has the value", async || {
            let sent = cluster.relay.operations();
            let read = client.get_eventual("table", "key").await;
            read.is_ok_and(|it| it.as_deref() == Some(value)) && cluster.relay.operations() == sent
        })
        .await;
        cluster.relay.pass_all();
        cluster.nodes[0].stop().await;
        assert_eq!(client.get("table", "key").await.unwrap().unwrap(), value);
        cluster.nodes[0].restart().await;
    }
}
