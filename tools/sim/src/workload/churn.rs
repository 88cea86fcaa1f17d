//! Creates and deletes tables. Each client has its own table names, so it always knows which
//! incarnation of a table it uses, and whether the table exists.
//!
//! ```text
//! create ├────┤ confirmed      → every router finds the table
//!               work
//! delete          ├────┤ confirmed     → no router serves the table any more
//! ```
//!
//! If an answer was lost, the client asks for the result. But the lost request may still be in
//! flight and take effect later, so the client then stops using that name.

use std::collections::BTreeMap;
use std::time::Duration;

use client::{Client, Consistency, Error, Reason, TransactItem};

use super::{Worker, Workload, key_of};

/// The number of keys in each table.
const KEYS: u64 = 4;

/// The parameters of a client that creates and deletes tables.
#[derive(Debug, Clone, Copy)]
pub struct Churn {
    /// The number of shards of each table.
    pub shards: u32,
    /// The number of names that the client uses in turn.
    pub names: u64,
    /// The share of tables that are deleted during their creation.
    pub races: f64,
    /// The share of the other tables that are deleted while transactions write to them and to
    /// permanent tables.
    pub transactions: f64,
}

/// Repeatedly creates a table, uses it and deletes it.
pub async fn churn(mut worker: Worker, what: Churn, workload: Workload) {
    let mut given_up = 0;
    for round in 0.. {
        if worker.record.stopped() {
            return;
        }
        let name = format!("churn-{}-{}", worker.number, given_up + round % what.names);
        let incarnation = format!("{name}#{round}");
        worker.incarnations = BTreeMap::from([(name.clone(), incarnation.clone())]);
        let mut certain = true;
        if worker.rng.chance(what.races) {
            certain = race(&mut worker, &name, what.shards).await;
        } else if create(&mut worker, &name, what.shards, &mut certain).await {
            if certain {
                found_everywhere(&worker, &name).await;
            }
            work(&mut worker, &name, &incarnation).await;
            if workload.splits.is_some() {
                begin_split(&mut worker, &name).await;
            }
            if worker.rng.chance(what.transactions) {
                certain &= delete_under_transactions(&mut worker, &name, &workload).await;
            } else if certain {
                read_all(&mut worker, &name, &incarnation).await;
            }
        } else {
            given_up += what.names;
            continue;
        }
        if delete(&mut worker, &name, &mut certain).await && certain {
            served_nowhere(&mut worker, &name).await;
        }
        if !certain {
            given_up += what.names;
        }
    }
}

/// Leaves a split at any of its steps, for the deletion to meet it. The pause leaves the nodes time
/// for other splits.
async fn begin_split(worker: &mut Worker, name: &str) {
    tokio::time::sleep(Duration::from_millis(worker.rng.between(0, 5_000))).await;
    let (at, millis) = (worker.rng.number(), worker.rng.between(20, 150));
    worker.split(name, 0, Some(at), millis).await;
}

async fn work(worker: &mut Worker, name: &str, incarnation: &str) {
    for number in 0..worker.rng.between(1, 12) {
        let key = key_of(number % KEYS);
        if worker.rng.chance(0.6) {
            let _ = worker.put(name, incarnation, key, 200).await;
        } else {
            let _ = worker.get(name, incarnation, key, true).await;
        }
    }
}

/// Deletes the table while transactions write to it and to permanent tables. In the permanent
/// tables, each transaction must be applied completely or not at all. Returns true if the deletion
/// has certainly ended.
async fn delete_under_transactions(worker: &mut Worker, name: &str, workload: &Workload) -> bool {
    let millis = worker.rng.between(0, 300);
    let transactions: Vec<_> = (0..12)
        .map(|_| both_sides(worker, name, workload))
        .collect();
    let worker = &*worker;
    let work = async {
        for items in transactions {
            let _ = worker.transact_put(items, None).await;
        }
    };
    let delete = async {
        tokio::time::sleep(Duration::from_millis(millis)).await;
        worker.client.delete_table(name).await.err()
    };
    let ((), failed) = futures::join!(work, delete);
    !failed.is_some_and(|error| is_doubtful(&error))
}

/// A transaction over a table that is being deleted and a permanent one.
fn both_sides(worker: &mut Worker, name: &str, workload: &Workload) -> Vec<TransactItem> {
    let goes = key_of(worker.rng.between(0, KEYS - 1));
    let mut items = vec![TransactItem::new(name, goes, worker.value(200))];
    if let Some(table) = worker.rng.pick(&workload.tables) {
        let table = table.name.clone();
        let stays = worker.any_key(workload);
        items.push(TransactItem::new(table, stays, worker.value(200)));
    }
    items
}

/// Reads every key before the table is deleted, and records the results as the final state. No
/// other client uses the table. Keys without an answer before the run stops the clients are left
/// out.
async fn read_all(worker: &mut Worker, name: &str, incarnation: &str) {
    for key in (0..KEYS).map(key_of) {
        while !worker.record.stopped() {
            if let Ok(found) = worker.get(name, incarnation, key.clone(), true).await {
                worker.keep_last(incarnation, key, found);
                break;
            }
            pause(worker).await;
        }
    }
}

/// Checks that every router finds a table whose creation was confirmed. The table need not be able
/// to serve requests now.
async fn found_everywhere(worker: &Worker, name: &str) {
    let asked = worker.each_router.iter();
    let asked = asked.map(|client| client.get(name, key_of(0), Consistency::Strong));
    for (router, answer) in futures::future::join_all(asked)
        .await
        .into_iter()
        .enumerate()
    {
        if let Err(error) = answer
            && error.reason() == Some(Reason::TableNotFound)
        {
            let what =
                format!("the creation of {name} was confirmed, and router {router} says: {error}");
            worker.record.complain("tables-as-confirmed", what);
        }
    }
}

/// Checks that no router serves a table whose deletion was confirmed.
async fn served_nowhere(worker: &mut Worker, name: &str) {
    let value = worker.value(20);
    let asked = worker
        .each_router
        .iter()
        .map(|client| use_it(client, name, value.clone()));
    for (router, served) in futures::future::join_all(asked)
        .await
        .into_iter()
        .enumerate()
    {
        if served {
            let what = format!(
                "the deletion of {name} was confirmed, and router {router} still serves it"
            );
            worker.record.complain("tables-as-confirmed", what);
        }
    }
}

async fn use_it(client: &Client, name: &str, value: bytes::Bytes) -> bool {
    let (put, got) = futures::join!(
        client.put(name, key_of(0), value),
        client.get(name, key_of(0), Consistency::Strong)
    );
    put.is_ok() || got.is_ok()
}

/// Creates the table, with retries. Sets `certain` to false if an answer was lost.
async fn create(worker: &mut Worker, name: &str, shards: u32, certain: &mut bool) -> bool {
    while !worker.record.stopped() {
        match worker.client.create_table(name, shards, 3).await {
            Ok(_) => return true,
            Err(error) => {
                let now = worker.record.time.micros();
                worker
                    .record
                    .trace
                    .say(now, || format!("{name} is not created: {error}"));
                // The creation whose answer was lost may have succeeded completely or partly: start
                // over.
                if is_doubtful(&error) || error.reason() == Some(Reason::TableAlreadyExists) {
                    *certain = false;
                    delete(worker, name, certain).await;
                }
            }
        }
        pause(worker).await;
    }
    false
}

/// Creates the table and deletes it meanwhile. Returns true if both have certainly ended.
async fn race(worker: &mut Worker, name: &str, shards: u32) -> bool {
    let millis = worker.rng.between(0, 2_000);
    let (client, other) = (&worker.client, worker.rng.pick(&worker.each_router));
    let later = async {
        tokio::time::sleep(Duration::from_millis(millis)).await;
        match other {
            Some(other) => other.delete_table(name).await.err(),
            None => None,
        }
    };
    let (created, deleted) = futures::join!(client.create_table(name, shards, 3), later);
    let errors = created.err().into_iter().chain(deleted);
    !errors.into_iter().any(|error| is_doubtful(&error))
}

/// Deletes the table and checks that it is gone.
async fn delete(worker: &mut Worker, name: &str, certain: &mut bool) -> bool {
    while !worker.record.stopped() {
        match worker.client.delete_table(name).await {
            Ok(()) => return true,
            Err(error) if error.reason() == Some(Reason::TableNotFound) => return true,
            Err(error) => {
                *certain &= !is_doubtful(&error);
                let now = worker.record.time.micros();
                worker
                    .record
                    .trace
                    .say(now, || format!("{name} is not deleted: {error}"));
            }
        }
        pause(worker).await;
    }
    false
}

/// Whether the request may still take effect.
fn is_doubtful(error: &Error) -> bool {
    !error.certainly_not_applied()
}

async fn pause(worker: &mut Worker) {
    let millis = worker.rng.between(100, 1000);
    tokio::time::sleep(Duration::from_millis(millis)).await;
}
