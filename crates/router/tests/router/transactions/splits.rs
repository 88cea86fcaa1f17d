//! Transactions that meet a split.

use model::{Action, Condition, Decision, Participant, Timestamp, TransactionId, Write};

use super::*;
use crate::support::now_millis;

fn model_key(key: &str) -> Key {
    Key::new(key.to_owned().into()).unwrap()
}

/// A key for each child of this shard.
fn halves(shard: u32) -> [String; 2] {
    let mut keys = [0, 1].map(|number| key_of(shard, number));
    keys.sort_by_key(|key| model_key(key).hash().0);
    keys
}

async fn split(client: &Client, shard: u32) {
    let at = model_key(&halves(shard)[1]).hash().0;
    client.split("people", shard, at).await;
}

/// Items for all children of these shards. A second execution fails.
fn inserts(shards: &[u32]) -> Vec<v1::TransactPutItem> {
    let keys = shards.iter().flat_map(|&shard| halves(shard));
    keys.map(|key| {
        only_if_absent(v1::TransactPutItem {
            key: key.into(),
            ..item(0, "new")
        })
    })
    .collect()
}

async fn count(client: &Client, shard: u32) -> usize {
    let mut count = 0;
    for key in halves(shard) {
        count += usize::from(client.get("people", &key).await.unwrap().is_some());
    }
    count
}

#[tokio::test(flavor = "multi_thread")]
async fn a_router_with_an_old_record_plans_again() {
    let stage = stage().await;
    let way = Flaky::new(&stage.cluster.store);
    let old = Client::start(stage.cluster.options_through(&way)).await;
    way.mute();
    transact_with(&stage.client, inserts(&[0]), "token", DEADLINE)
        .await
        .unwrap();
    for shard in 0..SHARDS {
        split(&stage.client, shard).await;
    }
    transact_with(&old, inserts(&[0]), "token", DEADLINE)
        .await
        .unwrap();
    transact(&old, inserts(&[1, 2])).await.unwrap();
    let new = || Some("new".to_owned());
    assert_eq!(
        read(&old, &[0, 1, 2, 3]).await.unwrap(),
        [new(), new(), new(), None]
    );
    assert_eq!([count(&old, 1).await, count(&old, 2).await], [2, 2]);
    stage.at_rest().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_transaction_that_the_parent_has_not_answered_takes_effect_once() {
    let stage = stage().await;
    let other = stage.another().await;
    for (shard, first, applied) in [(0, Fate::LoseAnswer, 2), (1, Fate::Hold, 0)] {
        assert_eq!(count(&other, shard).await, 0);
        let is_sent = Arc::new(AtomicBool::new(false));
        let seen = Arc::clone(&is_sent);
        stage
            .cluster
            .relay
            .rule(move |_, operation| match operation {
                Operation::Command(it) if matches!(**it, Command::TransactWrite { .. }) => {
                    if seen.swap(true, Ordering::SeqCst) {
                        Fate::Hold
                    } else {
                        first
                    }
                }
                _ => Fate::Pass,
            });
        let meanwhile = async {
            eventually("the first attempt is made", async || {
                is_sent.load(Ordering::SeqCst) && count(&stage.client, shard).await == applied
            })
            .await;
            split(&stage.client, shard).await;
            stage.release();
        };
        let (result, ()) = tokio::join!(transact(&other, inserts(&[shard])), meanwhile);
        result.unwrap();
        assert_eq!(count(&other, shard).await, 2);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_recovery_with_an_old_record_commits_in_both_children() {
    let stage = stage().await;
    let other = stage.another().await;
    transact(&other, inserts(&[0])).await.unwrap();
    stage.way.mute();
    split(&other, 0).await;
    stage.cluster.relay.hold_all();
    let (table, [lower, upper]) = (stage.table, halves(0));
    let keys = [lower, upper, key(1)].map(|key| model_key(&key));
    let participants = keys.clone().map(|key| Participant { table, key });
    let (transaction, timestamp) = (TransactionId(1), Timestamp::from_millis(now_millis() + 1));
    for (number, key) in [4096, 4097, 1].into_iter().zip(keys) {
        let prepare = Command::Prepare {
            transaction,
            timestamp,
            writes: vec![Write::new(key, Action::Delete, Condition::Always)],
            participants: participants.to_vec(),
            token: None,
        };
        stage
            .cluster
            .command(ShardId { table, number }, prepare)
            .await;
    }
    let commit = Command::decide(transaction, timestamp, Decision::Committed);
    stage
        .cluster
        .command(ShardId { table, number: 1 }, commit)
        .await;
    stage.release();
    eventually("both items are deleted", async || {
        count(&other, 0).await == 0
    })
    .await;
    stage.at_rest().await;
}
