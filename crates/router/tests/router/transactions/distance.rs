//! Transactions of a router that is wrong about its distance to the shards.

use environment::{Clock as _, SystemClock};
use model::Command;

use super::{SHARDS, item, prepares, transact};
use crate::support::cluster::{Client, Cluster};
use crate::support::eventually;
use crate::support::relay::Fate;

#[tokio::test]
async fn a_timestamp_is_drawn_ahead_and_has_passed_when_its_transaction_is_confirmed() {
    let cluster = Cluster::start(3).await;
    cluster.relay.feign_distance();
    let client = Client::start(cluster.options()).await;
    client.create("people", SHARDS).await.unwrap();
    let sent = cluster.relay.record(prepares, Fate::Pass);
    let now = || SystemClock::default().now().wall_millis;
    for _ in 0..4 {
        eventually("a timestamp is ahead", async || {
            let begun = now();
            transact(&client, vec![item(0, "x"), item(1, "x")])
                .await
                .unwrap();
            let Some((_, Command::Prepare { timestamp, .. })) = sent.lock().pop() else {
                panic!("no prepare");
            };
            let is_ahead = timestamp.millis() >= begun + 500;
            assert!(
                !is_ahead || timestamp.millis() <= now(),
                "confirmed too early"
            );
            is_ahead
        })
        .await;
    }
}

#[cfg(feature = "mutants")]
#[test]
fn the_mutant_is_noticed() {
    let test = a_timestamp_is_drawn_ahead_and_has_passed_when_its_transaction_is_confirmed;
    mutants::assert_noticed(mutants::Mutant("CommitBeforeTimestamp"), test, "too early");
}
