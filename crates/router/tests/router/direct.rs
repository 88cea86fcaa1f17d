//! A router with a data node in its own process.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use api::v1::ReplicaState;
use model::{Operation, Read};

use crate::support::cluster::{Client, Cluster};
use crate::support::eventually;
use crate::support::relay::Fate;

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

/// Three nodes with one item. Returns the position of the leader, with a router in each process.
async fn servers() -> (Cluster, usize, Vec<Client>) {
    let cluster = Cluster::start(3).await;
    let mut clients = Vec::new();
    for node in &cluster.nodes {
        let mut options = cluster.options();
        // A busy machine must not pass for a silent follower.
        options.timing.eventual_attempt_timeout *= 4;
        node.share_process_with(&mut options);
        clients.push(Client::start(options).await);
    }
    clients[0].create("table", 1).await.unwrap();
    clients[0].put("table", "key", "value").await.unwrap();
    let leader = std::cell::Cell::new(None);
    eventually("the preferred replica leads", async || {
        let table = clients[0].describe("table", false).await.unwrap();
        let first = &table.shards[0].replicas[0];
        let mut nodes = cluster.nodes.iter();
        leader.set(nodes.position(|it| it.id.to_string() == first.node));
        first.state() == ReplicaState::Leader
    })
    .await;
    (cluster, leader.get().unwrap(), clients)
}

/// Reads the item, and returns whether a voucher has spared the round.
async fn is_vouched(cluster: &Cluster, leader: usize, client: &Client) -> bool {
    let before = cluster.nodes[leader].vouched_reads().await;
    assert_eq!(client.get("table", "key").await.unwrap().unwrap(), "value");
    cluster.nodes[leader].vouched_reads().await > before
}

/// From now on, counts the questions for vouchers that cross the network, and gives them this fate.
fn count_questions(cluster: &Cluster, fate: Fate) -> impl Fn() -> u64 + use<> {
    let questions = Arc::new(AtomicU64::new(0));
    let counted = Arc::clone(&questions);
    cluster.relay.rule(move |_, operation| match operation {
        Operation::Read(Read::Voucher) => {
            counted.fetch_add(1, Ordering::SeqCst);
            fate
        }
        _ => Fate::Pass,
    });
    move || questions.load(Ordering::SeqCst)
}

#[tokio::test]
async fn each_consistent_read_gets_a_new_voucher_and_only_the_leaders_process_sends_for_it() {
    let (cluster, leader, clients) = servers().await;
    let questions = count_questions(&cluster, Fate::Pass);
    for (place, client) in clients.iter().enumerate() {
        // The first read may only find the leader.
        is_vouched(&cluster, leader, client).await;
        for _ in 0..2 {
            eventually("a read is vouched for as expected", async || {
                let before = questions();
                let is_vouched = is_vouched(&cluster, leader, client).await;
                is_vouched && questions() - before == u64::from(place == leader)
            })
            .await;
        }
    }
}

/// A follower that is cut off, overloaded or hangs is silent. One of the last release refuses.
#[tokio::test]
async fn followers_that_give_no_voucher_leave_reads_to_the_round_and_are_avoided() {
    for fate in [Fate::Hold, Fate::Spoil] {
        let (cluster, leader, clients) = servers().await;
        let questions = count_questions(&cluster, fate);
        let client = &clients[leader];
        eventually("both followers were asked", async || {
            is_vouched(&cluster, leader, client).await;
            questions() >= 2
        })
        .await;
        eventually("a read sends no question", async || {
            let before = cluster.relay.operations();
            let is_vouched = is_vouched(&cluster, leader, client).await;
            !is_vouched && cluster.relay.operations() == before
        })
        .await;
    }
}
