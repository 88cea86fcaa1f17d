//! Transactions through routers, with failures of shards, the ledger and other routers.

mod distance;
mod splits;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use api::{Error, Reason, v1};
use coordination::registry::list_transactions;
use coordination::tree::Node;
use environment::{Clock, Now, SystemClock};
use model::limits::{MAX_BATCH_BYTES, MAX_VALUE_BYTES};
use model::{Command, HashRange, Key, Operation, Read, ShardId, TableId};
use router::{Options, TransactionTiming};
use tonic::Status;

use crate::support::cluster::{Client, Cluster};
use crate::support::flaky::Flaky;
use crate::support::relay::Fate;
use crate::support::{LONGEST, answered, error, eventually, promptly, reason, within};

const DEADLINE: Duration = Duration::from_secs(10);
const SHARDS: u32 = 4;

fn millis(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

/// Short intervals for recovery.
fn hurried(options: Options) -> Options {
    let mut options = options;
    options.timing.transactions = TransactionTiming {
        decide_timeout: millis(300),
        backoff: (millis(10), millis(50)),
        takeover_jitter: millis(20),
        sweep_interval: millis(50),
        undecided_after: millis(200),
        entry_after: millis(300),
        pending_after: millis(3000),
        decided_after: millis(3000),
        ..TransactionTiming::default()
    };
    options
}

/// A key that belongs to this shard.
fn key(shard: u32) -> String {
    key_of(shard, 0)
}

fn key_of(shard: u32, number: usize) -> String {
    let range = HashRange::divide(SHARDS)[shard as usize];
    let keys = (0..).map(|n| format!("key {n}"));
    let hash = |key: &String| Key::new(key.clone().into_bytes().into()).unwrap().hash();
    keys.filter(|key| range.contains(hash(key)))
        .nth(number)
        .unwrap()
}

fn item(shard: u32, value: &str) -> v1::TransactPutItem {
    v1::TransactPutItem {
        table: "people".to_owned(),
        key: key(shard).into(),
        value: value.to_owned().into(),
        ..v1::TransactPutItem::default()
    }
}

fn only_if_absent(item: v1::TransactPutItem) -> v1::TransactPutItem {
    let kind = v1::condition::Kind::NotExists(v1::condition::NotExists {});
    let condition = Some(v1::Condition { kind: Some(kind) });
    v1::TransactPutItem { condition, ..item }
}

async fn transact(client: &Client, items: Vec<v1::TransactPutItem>) -> Result<(), Status> {
    transact_with(client, items, "", DEADLINE).await
}

async fn transact_with(
    client: &Client,
    items: Vec<v1::TransactPutItem>,
    token: &str,
    deadline: Duration,
) -> Result<(), Status> {
    let request = v1::TransactPutRequest {
        items,
        client_request_token: token.to_owned(),
    };
    let request = within(deadline, request);
    client.key_value().transact_put(request).await.map(drop)
}

async fn read(client: &Client, shards: &[u32]) -> Result<Vec<Option<String>>, Status> {
    read_within(client, shards, DEADLINE).await
}

async fn read_within(
    client: &Client,
    shards: &[u32],
    deadline: Duration,
) -> Result<Vec<Option<String>>, Status> {
    let keys = shards.iter().map(|&shard| v1::KeyOf {
        table: "people".to_owned(),
        key: key(shard).into(),
    });
    let request = v1::TransactGetRequest {
        keys: keys.collect(),
    };
    let get = async || {
        let request = within(deadline, request.clone());
        client.key_value().transact_get(request).await
    };
    let items = answered(get).await?.into_inner().items.into_iter();
    let text = |item: v1::GetResponse| {
        let value = String::from_utf8(item.value.to_vec()).unwrap();
        item.found.then_some(value)
    };
    Ok(items.map(text).collect())
}

fn reasons(result: Result<(), Status>) -> String {
    let error = error(&result.unwrap_err());
    assert_eq!(error.reason, Reason::TransactionCancelled, "{error}");
    error.metadata["reasons"].clone()
}

struct Stage {
    cluster: Cluster,
    way: Flaky,
    client: Client,
    table: TableId,
}

async fn stage() -> Stage {
    stage_with(hurried).await
}

async fn stage_with(timed: fn(Options) -> Options) -> Stage {
    let cluster = Cluster::start(3).await;
    let way = Flaky::new(&cluster.store);
    let options = timed(cluster.options_through(&way));
    let client = Client::start(options).await;
    let table = client.create("people", SHARDS).await.unwrap();
    Stage {
        cluster,
        way,
        client,
        table: table.summary.unwrap().id.parse().unwrap(),
    }
}

fn prepares(command: &Command) -> bool {
    matches!(command, Command::Prepare { .. })
}

fn decides(command: &Command) -> bool {
    matches!(
        command,
        Command::CommitTransaction { .. } | Command::CancelTransaction { .. }
    )
}

impl Stage {
    /// Starts another router.
    async fn another(&self) -> Client {
        let client = Client::start(hurried(self.cluster.options())).await;
        eventually("it knows the table", async || {
            client.get("people", "any").await.is_ok()
        })
        .await;
        client
    }

    /// Holds these commands back on their way to one shard. All others pass.
    fn hold(&self, table: TableId, number: u32, commands: fn(&Command) -> bool) {
        let held = ShardId { table, number };
        self.cluster
            .relay
            .rule(move |shard, operation| match operation {
                Operation::Command(command) if shard == held && commands(command) => Fate::Hold,
                _ => Fate::Pass,
            });
    }

    fn release(&self) {
        self.cluster.relay.pass_all();
    }

    /// Creates a table whose shard does not receive decisions, and an item for it.
    async fn another_table(&self) -> (TableId, v1::TransactPutItem) {
        let other = self.client.create("others", 1).await.unwrap();
        let other: TableId = other.summary.unwrap().id.parse().unwrap();
        self.hold(other, 0, decides);
        let elsewhere = v1::TransactPutItem {
            table: "others".to_owned(),
            ..item(0, "x")
        };
        (other, elsewhere)
    }

    async fn ledger(&self) -> usize {
        let store = self.cluster.store.session();
        list_transactions(&*store).await.unwrap().len()
    }

    async fn lose_ledger(&self) {
        let store = self.cluster.store.session();
        for id in list_transactions(&*store).await.unwrap() {
            let path = Node::Transaction(id).path();
            store
                .delete(&path, coordination::ANY_VERSION)
                .await
                .unwrap();
        }
    }

    /// The number of undecided transactions on shards.
    async fn prepared(&self) -> u64 {
        let nodes = self.cluster.describe_nodes(None).await;
        nodes.iter().map(|node| node.prepared_transactions).sum()
    }

    /// Waits until this shard has applied the transaction with these items.
    async fn applied(&self, shard: u32, value: &str) {
        eventually("it is applied", async || {
            let found = self.client.get("people", &key(shard)).await.unwrap();
            found.as_deref() == Some(value)
        })
        .await;
    }

    /// Waits until no transaction is in progress.
    async fn at_rest(&self) {
        eventually("nothing is left of transactions", async || {
            self.prepared().await == 0 && self.ledger().await == 0
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn all_items_are_written_over_all_shards_or_none_and_the_ledger_is_empty_again() {
    let stage = stage().await;
    let items: Vec<_> = (0..SHARDS).map(|shard| item(shard, "new")).collect();
    transact(&stage.client, items).await.unwrap();
    let new = Some("new".to_owned());
    let values = read(&stage.client, &[3, 0, 1, 2]).await.unwrap();
    assert_eq!(values, vec![new; 4]);
    let items = vec![
        item(0, "newer"),
        only_if_absent(item(2, "newer")),
        item(1, "newer"),
    ];
    let cancelled = transact(&stage.client, items).await;
    assert_eq!(reasons(cancelled), "NONE,CONDITION_FAILED,NONE");
    let after = read(&stage.client, &[3, 0, 1, 2]).await.unwrap();
    assert_eq!(after, values);
    stage.at_rest().await;
    let counters = stage.client.status().await.unwrap().transactions.unwrap();
    let counts = (counters.started, counters.committed, counters.in_doubt);
    assert_eq!(counts, (2, 1, 0));
    assert_eq!(counters.cancelled["CONDITION_FAILED"], 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn without_the_coordination_store_only_those_within_one_shard_go_on() {
    let stage = stage().await;
    stage.way.cut();
    let in_one = || {
        let other = v1::TransactPutItem {
            key: key_of(1, 1).into(),
            ..item(1, "x")
        };
        vec![only_if_absent(item(1, "x")), only_if_absent(other)]
    };
    // The answer is lost. The repeated operation is recognised by its request id.
    let is_lost = AtomicBool::new(false);
    stage.cluster.relay.rule(move |_, _| {
        if is_lost.swap(true, Ordering::SeqCst) {
            Fate::Pass
        } else {
            Fate::LoseAnswer
        }
    });
    transact(&stage.client, in_one()).await.unwrap();
    let cancelled = transact(&stage.client, in_one()).await;
    assert_eq!(reasons(cancelled), "CONDITION_FAILED,CONDITION_FAILED");
    let refused = transact(&stage.client, vec![item(0, "x"), item(1, "x")]).await;
    assert_eq!(reason(refused), Reason::CoordinationUnavailable);
    for _ in 0..2 {
        let with_token = transact_with(&stage.client, vec![item(0, "x")], "token", DEADLINE);
        with_token.await.unwrap();
    }
    assert_eq!(stage.prepared().await, 0);
    stage.way.mend();
    transact(&stage.client, vec![item(0, "x"), item(1, "x")])
        .await
        .unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn what_is_locked_is_refused_to_transactions_and_waited_for_by_puts() {
    let stage = stage().await;
    stage.hold(stage.table, 1, decides);
    let (client, items) = (&stage.client, vec![item(0, "one"), item(1, "one")]);
    let one = transact_with(client, items, "", millis(1000));
    let locked = key(1);
    let others = async {
        stage.applied(0, "one").await;
        let conflict = transact(client, vec![item(2, "two"), item(1, "two")]).await;
        assert_eq!(reasons(conflict), "NONE,TRANSACTION_CONFLICT");
        // The reason differs if the deadline passes while an attempt is on its way.
        eventually("a put waits for the lock", async || {
            let put = client.put_within("people", &locked, "two", millis(300));
            reason(put.await) == Reason::TransactionConflict
        })
        .await;
        // A plain get returns the applied state, a reading transaction waits.
        assert_eq!(client.get("people", &locked).await.unwrap(), None);
        eventually("a reading transaction waits for the lock", async || {
            let read = read_within(client, &[0, 1], millis(300));
            reason(read.await) == Reason::TransactionConflict
        })
        .await;
    };
    let (one, ()) = tokio::join!(one, others);
    let unknown = error(&one.unwrap_err());
    assert_eq!(unknown.reason, Reason::OutcomeUnknown);
    assert_eq!(unknown.metadata["transaction"], "committed");
    // The refused transaction also has an entry: its shards are told the decision, but its caller
    // does not wait for that.
    assert_eq!(
        stage.ledger().await,
        2,
        "entries stay until all have applied"
    );
    let put = client.put("people", &locked, "three");
    let read = read(client, &[0, 1]);
    let (put, read, ()) = tokio::join!(put, read, async {
        tokio::time::sleep(millis(50)).await;
        stage.release();
    });
    put.unwrap();
    assert_eq!(read.unwrap()[0], Some("one".to_owned()));
    stage.at_rest().await;
    assert_eq!(
        client.get("people", &key(1)).await.unwrap(),
        Some("three".to_owned())
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_shard_without_a_majority_is_named_and_nothing_is_left_behind() {
    let stage = stage().await;
    stage.cluster.peers.cut(true);
    eventually("both shards refuse", async || {
        let refuses = async |shard| {
            let got = stage.client.get("people", &key(shard)).await;
            got.is_err_and(|status| error(&status).reason == Reason::NoQuorum)
        };
        refuses(0).await && refuses(1).await
    })
    .await;
    let refused = transact(&stage.client, vec![item(0, "x"), item(1, "x")]).await;
    assert_eq!(reason(refused), Reason::NoQuorum);
    stage.at_rest().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_refused_transaction_does_not_wait_for_a_silent_shard() {
    let cluster = Cluster::start(3).await;
    // With the default intervals, no recovery cancels the transaction meanwhile.
    let client = cluster.router().await;
    client.create("people", SHARDS).await.unwrap();
    client.put("people", &key(0), "there").await.unwrap();
    cluster.relay.rule(|shard, _| match shard.number {
        1 => Fate::Hold,
        _ => Fate::Pass,
    });
    let items = vec![only_if_absent(item(0, "x")), item(1, "x"), item(2, "x")];
    let refused = promptly(transact_with(&client, items, "", LONGEST)).await;
    assert_eq!(reasons(refused), "CONDITION_FAILED,NONE,NONE");
    client.put("people", &key(2), "free").await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_transaction_between_the_reads_of_two_shards_is_seen_whole() {
    let stage = stage().await;
    let (client, relay) = (&stage.client, &stage.cluster.relay);
    let both = |value| vec![item(0, value), item(1, value)];
    transact(client, both("old")).await.unwrap();
    // Only the second round of reads names the version that it has seen.
    relay.rule(|shard, operation| match operation {
        Operation::Read(Read::TransactGet { keys }) if shard.number == 1 && keys[0].1 > 0 => {
            Fate::Hold
        }
        _ => Fate::Pass,
    });
    let before = relay.operations();
    let (values, ()) = tokio::join!(read(client, &[0, 1]), async {
        eventually("the second round is sent", async || {
            relay.operations() >= before + 4
        })
        .await;
        // This read of shard 0 comes after the transaction's read.
        stage.applied(0, "old").await;
        transact(client, both("new")).await.unwrap();
        stage.release();
    });
    assert_eq!(values.unwrap(), vec![Some("new".to_owned()); 2]);
}

/// A clock that is a few seconds ahead.
#[derive(Debug)]
struct Ahead(SystemClock);

impl Clock for Ahead {
    fn now(&self) -> Now {
        let mut now = self.0.now();
        now.wall_millis += 3000;
        now
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_timestamp_that_is_too_old_is_mended_without_the_caller() {
    let stage = stage().await;
    let mut options = hurried(stage.cluster.options());
    options.environment.clock = Arc::new(Ahead(SystemClock::default()));
    let ahead = Client::start(options).await;
    for (client, value) in [(&ahead, "x"), (&stage.client, "y")] {
        let items = vec![item(0, value), item(1, value)];
        transact(client, items).await.unwrap();
    }
    stage.applied(1, "y").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_same_token_takes_effect_once() {
    let stage = stage().await;
    let items = |value: &str| vec![item(0, value), item(1, value)];
    let client = &stage.client;
    transact_with(client, items("one"), "token", DEADLINE)
        .await
        .unwrap();
    client.put("people", &key(0), "later").await.unwrap();
    let other = stage.another().await;
    for client in [client, &other] {
        transact_with(client, items("one"), "token", DEADLINE)
            .await
            .unwrap();
        let mismatch = transact_with(client, items("two"), "token", DEADLINE).await;
        assert_eq!(reason(mismatch), Reason::IdempotencyMismatch);
    }
    let value = client.get("people", &key(0)).await.unwrap();
    assert_eq!(value, Some("later".to_owned()));

    // After a cancelled transaction its token is free again.
    let items = || vec![only_if_absent(item(0, "new"))];
    let cancelled = transact_with(client, items(), "other", DEADLINE).await;
    assert_eq!(reasons(cancelled), "CONDITION_FAILED");
    client.delete("people", &key(0)).await.unwrap();
    transact_with(client, items(), "other", DEADLINE)
        .await
        .unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn who_comes_with_a_token_that_is_on_its_way_waits_for_its_end() {
    repeated_while_a_shard_is_late().await;
}

/// A mutant is active on one thread, so the routers run on this one.
#[cfg(feature = "mutants")]
#[test]
fn wrong_answers_to_a_repeated_transaction_are_noticed() {
    use mutants::{Mutant, assert_noticed};
    let late = || {
        let mut runtime = tokio::runtime::Builder::new_current_thread();
        let runtime = runtime.enable_all().build().unwrap();
        runtime.block_on(repeated_while_a_shard_is_late());
    };
    assert_noticed(Mutant("RepeatConfirmedEarly"), late, CONFIRMED_EARLY);
    let silent = a_repeated_transaction_is_not_called_cancelled_unless_a_shard_has_answered;
    assert_noticed(
        Mutant("CancelledUnasked"),
        silent,
        "left: TransactionCancelled",
    );
}

#[tokio::test]
async fn a_repeated_transaction_is_not_called_cancelled_unless_a_shard_has_answered() {
    let stage = stage().await;
    let other = stage.another().await;
    let items = || vec![item(0, "x"), item(1, "x")];
    let first = transact_with(&stage.client, items(), "token", DEADLINE).await;
    first.unwrap();
    stage.at_rest().await;
    stage.cluster.relay.rule(|_, operation| match operation {
        Operation::Command(command) if prepares(command) => Fate::Hold,
        _ => Fate::Pass,
    });
    let second = transact_with(&other, items(), "token", millis(4000)).await;
    assert_eq!(reason(second), Reason::OutcomeUnknown);
}

#[tokio::test]
async fn the_outcome_of_a_token_stays_unknown_if_the_next_attempt_cannot_begin() {
    let stage = stage().await;
    let way = Flaky::new(&stage.cluster.store);
    let other = Client::start(hurried(stage.cluster.options_through(&way))).await;
    let items = || vec![item(0, "x"), item(1, "x")];
    let first = transact_with(&stage.client, items(), "token", DEADLINE).await;
    first.unwrap();
    stage.at_rest().await;
    stage
        .cluster
        .relay
        .rule(move |_, operation| match operation {
            Operation::Command(command) if prepares(command) => Fate::Hold,
            Operation::Command(command) if decides(command) => {
                way.cut();
                Fate::Pass
            }
            _ => Fate::Pass,
        });
    let second = transact_with(&other, items(), "token", millis(4000)).await;
    assert_eq!(reason(second), Reason::OutcomeUnknown);
}

#[tokio::test]
async fn a_router_that_is_paused_while_it_waits_for_a_token_does_not_call_the_request_invalid() {
    let stage = stage().await;
    let mut options = hurried(stage.cluster.options());
    options.timing.transactions.least = DEADLINE.saturating_sub(millis(3000));
    let other = Client::start(options).await;
    stage.cluster.relay.rule(|_, operation| match operation {
        Operation::Command(command) if decides(command) => Fate::Hold,
        _ => Fate::Pass,
    });
    let items = || vec![item(0, "x"), item(1, "x")];
    let first = transact_with(&stage.client, items(), "token", millis(2000)).await;
    assert_eq!(reason(first), Reason::OutcomeUnknown);
    let attempts = std::sync::Arc::new(locks::Mutex::new(std::collections::BTreeSet::new()));
    let seen = std::sync::Arc::clone(&attempts);
    stage.cluster.relay.rule(move |_, operation| {
        let Operation::Command(command) = operation else {
            return Fate::Pass;
        };
        if let Command::Prepare { transaction, .. } = **command {
            seen.lock().insert(transaction);
        }
        if decides(command) {
            Fate::Hold
        } else {
            Fate::Pass
        }
    });
    let second = transact_with(&other, items(), "token", DEADLINE);
    let (second, ()) = tokio::join!(second, async {
        eventually("it has met the token, and tries again", async || {
            attempts.lock().len() > 1
        })
        .await;
        // The router runs on this runtime. Afterwards it is too late for another attempt.
        tokio::time::pause();
        tokio::time::advance(millis(3100)).await;
        tokio::time::resume();
    });
    assert_eq!(reason(second), Reason::OutcomeUnknown);
}

/// On a busy machine the second call may give up before the token's shard answers. Then the third
/// one shows this fault.
const CONFIRMED_EARLY: &str = "confirmed before all shards have applied it";

async fn repeated_while_a_shard_is_late() {
    let stage = stage().await;
    let other = stage.another().await;
    // One of the two shards remembers the token, and the other one may be late.
    for (round, held) in [(1, 0), (2, 1)] {
        let items = || vec![item(0, "x"), item(1, "x")];
        let token = format!("token {round}");
        stage.hold(stage.table, held, decides);
        let first = transact_with(&stage.client, items(), &token, millis(1000)).await;
        assert_eq!(reason(first), Reason::OutcomeUnknown);
        // ZooKeeper may lose the transaction's entry, so its absence does not say that all is
        // applied.
        stage.lose_ledger().await;
        let second = transact_with(&other, items(), &token, millis(1000)).await;
        assert!(second.is_err(), "{CONFIRMED_EARLY}");
        assert_eq!(reason(second), Reason::OutcomeUnknown);
        let third = transact_with(&other, items(), &token, DEADLINE);
        let (third, ()) = tokio::join!(third, async {
            tokio::time::sleep(millis(50)).await;
            stage.release();
        });
        third.unwrap();
        for shard in [0, 1] {
            let get = v1::GetRequest {
                table: "people".to_owned(),
                key: key(shard).into(),
                consistent: true,
            };
            let found = other.key_value().get(within(DEADLINE, get)).await;
            let version = found.unwrap().into_inner().version;
            assert!(version >= round, "{CONFIRMED_EARLY}");
            assert_eq!(version, round, "written once in each round");
        }
        stage.at_rest().await;
    }
}

/// The router dies between prepare and decision.
#[tokio::test(flavor = "multi_thread")]
async fn what_a_fallen_router_has_prepared_is_cancelled_by_another() {
    let stage = stage().await;
    let other = stage.another().await;
    stage.hold(stage.table, 1, prepares);
    let items = || vec![item(0, "x"), item(1, "x")];
    let mut client = stage.client.key_value();
    let call = tokio::spawn(async move {
        let request = v1::TransactPutRequest {
            items: items(),
            client_request_token: "token".to_owned(),
        };
        client
            .transact_put(within(DEADLINE, request))
            .await
            .map(drop)
    });
    eventually("it is prepared", async || stage.prepared().await == 1).await;
    drop(stage.client.router);
    assert!(call.await.unwrap().is_err());
    stage.cluster.relay.pass_all();
    // The client sends it again. What the first attempt has locked is no conflict: it is waited
    // for.
    transact_with(&other, items(), "token", DEADLINE)
        .await
        .unwrap();
    eventually("the recovery is counted", async || {
        let counters = other.status().await.unwrap().transactions.unwrap();
        counters.recovered >= 1
    })
    .await;
}

/// The router dies after its decision, before a shard has heard of it.
#[tokio::test(flavor = "multi_thread")]
async fn what_a_fallen_router_has_committed_is_applied_by_another() {
    let stage = stage().await;
    let other = stage.another().await;
    stage.hold(stage.table, 1, decides);
    let items = vec![item(0, "x"), item(1, "x")];
    let unknown = transact_with(&stage.client, items, "", millis(2000)).await;
    assert_eq!(
        error(&unknown.unwrap_err()).metadata["transaction"],
        "committed"
    );
    drop(stage.client.router);
    stage.way.expire().await;
    eventually("one router is left", async || {
        other.status().await.unwrap().routers.len() == 1
    })
    .await;
    stage.cluster.relay.pass_all();
    eventually("the other has applied it", async || {
        let values = read(&other, &[0, 1]).await;
        values.is_ok_and(|values| values == vec![Some("x".to_owned()); 2])
    })
    .await;
}

/// The router's session ends between prepare and decision. The router registers again under a new
/// id and cancels the transaction, although a recovery could not ask one of the shards.
#[tokio::test(flavor = "multi_thread")]
async fn a_router_without_its_session_stops_and_does_not_know() {
    let stage = stage().await;
    stage.hold(stage.table, 1, |_| true);
    let call = transact(&stage.client, vec![item(0, "x"), item(1, "x")]);
    let (unknown, ()) = tokio::join!(call, async {
        eventually("it is prepared", async || stage.prepared().await == 1).await;
        stage.way.expire().await;
    });
    assert_eq!(reason(unknown), Reason::OutcomeUnknown);
    eventually("the item is free", async || stage.prepared().await == 0).await;
    stage.release();
    stage.at_rest().await;
    assert_eq!(read(&stage.client, &[0, 1]).await.unwrap(), [None, None]);
}

/// The ledger was restored from a backup that is older than the transaction, and a shard still
/// holds an intent.
#[tokio::test(flavor = "multi_thread")]
async fn an_intent_without_an_entry_is_decided_by_what_the_others_know() {
    let stage = stage().await;
    stage.hold(stage.table, 1, decides);
    let items = vec![item(0, "x"), item(1, "x")];
    let call = transact_with(&stage.client, items, "", millis(2000));
    let store = stage.cluster.store.session();
    let (unknown, ()) = tokio::join!(call, async {
        stage.applied(0, "x").await;
        for id in list_transactions(&*store).await.unwrap() {
            let entry = Node::Transaction(id).path();
            store.delete(&entry, -1).await.unwrap();
        }
    });
    assert_eq!(reason(unknown), Reason::OutcomeUnknown);
    stage.release();
    stage.applied(1, "x").await;
    stage.at_rest().await;
}

/// A participant's table is deleted while its shard does not receive the decision.
#[tokio::test(flavor = "multi_thread")]
async fn a_deleted_table_holds_no_transaction_up() {
    let stage = stage().await;
    let (_, elsewhere) = stage.another_table().await;
    let call = transact(&stage.client, vec![item(0, "x"), elsewhere]);
    let (done, ()) = tokio::join!(call, async {
        stage.applied(0, "x").await;
        stage.client.drop_table("others").await.unwrap();
        // Its replicas are gone.
        stage.release();
    });
    done.unwrap();
    eventually("the ledger is empty", async || stage.ledger().await == 0).await;
}

/// The record of a participant's table is missing, as after a restore of the coordination store.
/// Its replicas still exist and don't know the decision. If a router took this for a deletion, half
/// of the transaction would be lost.
#[tokio::test(flavor = "multi_thread")]
async fn a_table_that_is_not_listed_does_not_count_as_deleted() {
    let stage = stage().await;
    let (other, elsewhere) = stage.another_table().await;
    let items = vec![item(0, "x"), elsewhere];
    let call = transact_with(&stage.client, items, "", millis(2000));
    let store = stage.cluster.store.session();
    let paths = [Node::Table(other), Node::Name("others".parse().unwrap())].map(|n| n.path());
    let (unknown, lost) = tokio::join!(call, async {
        stage.applied(0, "x").await;
        let mut lost = Vec::new();
        for path in &paths {
            lost.push(store.get(path).await.unwrap().unwrap().data);
            store.delete(path, -1).await.unwrap();
        }
        lost
    });
    let unknown = error(&unknown.unwrap_err());
    assert_eq!(unknown.reason, Reason::OutcomeUnknown);
    assert_eq!(unknown.metadata["transaction"], "committed");
    assert_eq!(stage.ledger().await, 1, "what is not applied stays");
    // An operator lists the table again.
    for (path, data) in paths.iter().zip(lost) {
        let mode = coordination::CreateMode::Persistent;
        store.create(path, data, mode).await.unwrap();
    }
    stage.release();
    eventually("the ledger is empty", async || stage.ledger().await == 0).await;
    let found = stage.client.get("others", &key(0)).await.unwrap();
    assert_eq!(found, Some("x".to_owned()));
}

/// A caller that leaves before the ledger entry exists may repeat the transaction with another
/// router. So the first attempt must have no effect.
#[tokio::test(flavor = "multi_thread")]
async fn nothing_comes_of_a_transaction_whose_caller_hung_up_before_it_was_begun() {
    let stage = stage().await;
    stage.way.hold_writes(true);
    let before = stage.way.writes();
    let items = vec![item(0, "x"), item(1, "x")];
    let call = transact_with(&stage.client, items, "token", DEADLINE);
    let begun = eventually("its entry is on its way", async || {
        stage.way.writes() > before
    });
    tokio::select! {
        answer = call => panic!("{answer:?}"),
        () = begun => {}
    }
    // Later calls on this connection are processed after the end of that call.
    for _ in 0..20 {
        stage.client.get("people", "any").await.unwrap();
    }
    stage.way.hold_writes(false);
    // The entry is created, cancelled and removed.
    eventually("it is over", async || stage.way.writes() >= before + 3).await;
    stage.at_rest().await;
    assert_eq!(read(&stage.client, &[0, 1]).await.unwrap(), [None, None]);
}

#[tokio::test(flavor = "multi_thread")]
async fn what_is_outside_of_the_limits_is_refused_before_anything_is_begun() {
    let stage = stage().await;
    let client = &stage.client;
    let field = |result: Result<(), Status>| {
        let error: Error = error(&result.unwrap_err());
        assert_eq!(error.reason, Reason::InvalidRequest, "{error}");
        error.metadata["field"].clone()
    };
    assert_eq!(field(transact(client, vec![]).await), "items");
    assert_eq!(
        field(transact(client, vec![item(0, "x"); 101]).await),
        "items"
    );
    assert_eq!(
        field(transact(client, vec![item(0, "x"), item(0, "y")]).await),
        "items"
    );
    // Together with its key, the item has nearly the largest size.
    let length = MAX_VALUE_BYTES - 100;
    let large = |number: usize| v1::TransactPutItem {
        key: key_of(0, number).into(),
        value: vec![0; length].into(),
        ..item(0, "")
    };
    let many = (0..=MAX_BATCH_BYTES / length).map(large).collect();
    assert_eq!(field(transact(client, many).await), "items");
    let long = "x".repeat(37);
    let refused = transact_with(client, vec![item(0, "x")], &long, DEADLINE).await;
    assert_eq!(field(refused), "client_request_token");
    let hasty = vec![item(0, "x"), item(1, "x")];
    let refused = transact_with(client, hasty, "", millis(80)).await;
    assert_eq!(field(refused), "deadline");
    let absent = v1::TransactPutItem {
        table: "absent".to_owned(),
        ..item(0, "x")
    };
    let refused = transact(client, vec![item(1, "x"), absent]).await;
    assert_eq!(reason(refused), Reason::TableNotFound);
    let twice = read(client, &[0, 0]).await;
    assert_eq!(reason(twice), Reason::InvalidRequest);
    assert_eq!((stage.prepared().await, stage.ledger().await), (0, 0));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_commit_is_kept_only_for_its_own_late_shard_and_no_operator_can_cancel_it() {
    let stage = stage().await;
    stage.hold(stage.table, 1, decides);
    let late = transact_with(
        &stage.client,
        vec![item(0, "x"), item(1, "x")],
        "",
        millis(2000),
    );
    assert_eq!(reason(late.await), Reason::OutcomeUnknown);
    let session = stage.cluster.store.session();
    let ids = coordination::registry::list_transactions(&*session)
        .await
        .unwrap();
    let id = ids.first().unwrap().to_string();
    transact(&stage.client, vec![item(0, "y"), item(2, "y")])
        .await
        .unwrap();
    let keeping = async || {
        let nodes = stage.cluster.describe_nodes(None).await.into_iter();
        nodes
            .flat_map(|it| it.keeping_commits)
            .map(|it| it.shard)
            .collect::<Vec<_>>()
    };
    eventually("only the first commit is kept", async || {
        keeping().await == [0]
    })
    .await;

    let cancel = v1::TransactionRequest {
        id,
        commit: Some(false),
    };
    let refused = stage
        .client
        .operator()
        .transaction(within(DEADLINE, cancel))
        .await;
    assert_eq!(reason(refused), Reason::ConditionFailed);
    stage.cluster.relay.pass_all();
    eventually("no commit is kept", async || keeping().await.is_empty()).await;
}
