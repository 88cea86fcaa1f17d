//! Transactions that meet a split.

use std::collections::BTreeSet;

use model::{Action, Condition, Decision, Participant, Timestamp, TransactionId, Write};

use super::*;
use crate::support::now_millis;

/// No recovery starts by itself.
fn patient(mut options: Options) -> Options {
    options.timing.transactions.sweep_interval = Duration::from_hours(1);
    options.timing.transactions.decide_timeout = DEADLINE;
    options
}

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

#[tokio::test]
async fn a_transaction_that_the_parent_has_not_answered_takes_effect_once() {
    let stage = stage_with(patient).await;
    let (client, relay) = (&stage.client, &stage.cluster.relay);
    for (shard, is_applied) in [(0, true), (1, false)] {
        let held = relay.record(|it| matches!(it, Command::TransactWrite { .. }), Fate::Hold);
        let meanwhile = async {
            eventually("the router makes a second attempt", async || {
                held.lock().len() > 1
            })
            .await;
            if is_applied {
                let (parent, command) = held.lock()[0].clone();
                stage.cluster.command(parent, command).await;
            }
            split(client, shard).await;
            stage.release();
        };
        let (result, ()) = tokio::join!(transact(client, inserts(&[shard])), meanwhile);
        result.unwrap();
        assert_eq!(count(client, shard).await, 2);
    }
}

#[tokio::test]
async fn a_decision_for_the_parent_goes_to_both_children() {
    let stage = stage_with(patient).await;
    let (client, relay) = (&stage.client, &stage.cluster.relay);
    let held = relay.record(decides, Fate::Hold);
    let meanwhile = async {
        eventually("it is decided", async || !held.lock().is_empty()).await;
        // A shard splits only while nothing is prepared in it.
        let (table, decision) = (stage.table, held.lock()[0].1.clone());
        stage
            .cluster
            .command(ShardId { table, number: 0 }, decision)
            .await;
        split(client, 0).await;
        relay.record(decides, Fate::Pass)
    };
    let (result, sent) = tokio::join!(transact(client, inserts(&[0, 1])), meanwhile);
    result.unwrap();
    stage.at_rest().await;
    let told: BTreeSet<_> = sent.lock().iter().map(|it| it.0.number).collect();
    assert!(told.is_superset(&[4096, 4097].into()), "{told:?}");
}

#[tokio::test]
async fn a_router_with_an_old_record_asks_each_child_about_its_own_keys() {
    let stage = stage_with(patient).await;
    let way = Flaky::new(&stage.cluster.store);
    let old = Client::start(patient(stage.cluster.options_through(&way))).await;
    assert_eq!(count(&old, 0).await, 0);
    way.mute();
    split(&stage.client, 0).await;
    let (table, transaction) = (stage.table, TransactionId(1));
    let [lower, upper] = halves(0).map(|key| model_key(&key));
    let prepare = Command::Prepare {
        transaction,
        timestamp: Timestamp::from_millis(now_millis()),
        writes: vec![Write::new(lower.clone(), Action::Delete, Condition::Always)],
        participants: [lower.clone(), upper.clone()]
            .map(|key| Participant { table, key })
            .into(),
        token: None,
    };
    stage
        .cluster
        .command(
            ShardId {
                table,
                number: 4096,
            },
            prepare,
        )
        .await;

    let sent = stage.cluster.relay.record(|_| true, Fate::Pass);
    eventually("it is examined", async || {
        let request = v1::TransactionRequest {
            id: transaction.to_string(),
            commit: None,
        };
        old.operator()
            .transaction(within(DEADLINE, request))
            .await
            .is_ok()
    })
    .await;
    let mut asked = BTreeSet::new();
    for (shard, command) in sent.lock().drain(..) {
        if let Command::GetTransactionStatus { keys, .. } = command
            && shard.number != 0
        {
            asked.insert((shard.number, keys));
        }
    }
    assert_eq!(asked, [(4096, vec![lower]), (4097, vec![upper])].into());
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

/// A mutant is active on one thread, so these tests run their routers on it.
#[cfg(feature = "mutants")]
#[test]
fn the_mutants_are_noticed() {
    use mutants::{Mutant, assert_noticed};
    let once = a_transaction_that_the_parent_has_not_answered_takes_effect_once;
    assert_noticed(Mutant("OneShardCommitDenied"), once, "was cancelled");
    let both = a_decision_for_the_parent_goes_to_both_children;
    assert_noticed(Mutant("DecidedByOneChild"), both, "{0, 1, 4096}");
    let own = a_router_with_an_old_record_asks_each_child_about_its_own_keys;
    assert_noticed(Mutant("StatusWithForeignKeys"), own, "left: {(4096");
}
