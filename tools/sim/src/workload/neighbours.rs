//! A flood of puts on one table, and a light client on another. Meanwhile a third table gets an
//! index, and the replicas of a drained node are replaced. The flood lasts until both are done.
//!
//! | property | meaning |
//! |---|---|
//! | `light-stays-quick` | each get, put and `status` of the light client succeeds within [`LONGEST`], and half of each kind within [`USUAL`] |
//! | `transactions-are-decided` | its transactions, which also write to the flooded table, are decided, and most commit |
//! | `background-advances` | the backfill and the repair end within [`BACKGROUND`] |
//! | `flood-advances` | the flood never waits longer than [`STALL`] for its next success |
//! | `flood-is-throttled` | some of its puts are refused. Otherwise the run has not filled the queues |
//! | `refused-is-not-applied` | the flooded table has every confirmed put, and no refused one |

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use client::{Consistency, Error, Reason, Scan, TransactItem};
use futures::future::join_all;
use serde_json::json;
use tokio::time::{Instant, sleep, timeout};

use super::features::{definitions, index, key_schema};
use super::{Worker, Workload};
use crate::rng::Rng;

const FLOODED: &str = "flooded";
const INDEXED: &str = "indexed";
/// The flood's concurrent puts. The router needs about a second for so many.
const SENDERS: u64 = 150;
/// Enough for the backfill to need rests.
const INDEXED_ITEMS: u64 = 90;
/// A leader may move meanwhile. A request that a queue refuses takes longer, even if its retry
/// succeeds.
const LONGEST: Duration = Duration::from_secs(1);
/// Far less than the flood waits.
const USUAL: Duration = Duration::from_millis(100);
const STALL: Duration = Duration::from_secs(2);
const BACKGROUND: Duration = Duration::from_secs(25);
/// Background work begins when all nodes have heard of the flood.
const HEAD_START: Duration = Duration::from_secs(2);
const PAUSE: Duration = Duration::from_millis(100);

/// A put of the flood. No other has its key.
struct Sent {
    key: Bytes,
    result: Result<u64, Error>,
    ended: Instant,
}

impl Worker {
    /// This client floods and starts the background work.
    pub async fn crowd(mut self, mut light: Self, workload: &Workload) {
        if let Err(error) = self.create_neighbours().await {
            return self.complain("setup", error.to_string());
        }
        let (begun, is_over) = (Instant::now(), AtomicBool::new(false));
        let rngs: Vec<_> = (0..SENDERS).map(|it| (it, self.rng.split())).collect();
        let senders = rngs
            .into_iter()
            .map(|(sender, rng)| self.flood(sender, rng, &is_over));
        let senders = join_all(senders);
        let background = async {
            sleep(HEAD_START).await;
            futures::join!(
                self.expect_end("the backfill", self.backfill()),
                self.expect_end("the repair", self.repair())
            );
            is_over.store(true, Ordering::Relaxed);
        };
        let (sent, ..) = futures::join!(senders, background, light.stay_light(workload, &is_over));
        let sent: Vec<_> = sent.into_iter().flatten().collect();
        self.check_progress(begun, &sent);
        if let Err(error) = self.check_outcomes(&sent).await {
            self.complain("serves-again", format!("a scan after the flood: {error}"));
        }
    }

    async fn create_neighbours(&self) -> Result<(), Error> {
        self.client.create_table(FLOODED, 2, 3).await?;
        let create = json!({
            "TableName": INDEXED,
            "BillingMode": "PAY_PER_REQUEST",
            "Tags": [{"Key": "minidynamo:shards", "Value": "1"}],
            "AttributeDefinitions": definitions(&["p", "s"]),
            "KeySchema": key_schema(["p", "s"]),
        });
        self.call("CreateTable", &create).await?;
        for number in 0..INDEXED_ITEMS {
            let name = json!({"S": number.to_string()});
            let put = json!({"TableName": INDEXED, "Item": {"p": name, "s": name}});
            while self.call("PutItem", &put).await.is_err() {
                sleep(PAUSE).await;
            }
        }
        Ok(())
    }

    async fn flood(&self, sender: u64, mut rng: Rng, is_over: &AtomicBool) -> Vec<Sent> {
        let mut sent = Vec::new();
        while !is_over.load(Ordering::Relaxed) {
            let key = Bytes::from(format!("{sender}-{}", sent.len()));
            // Some puts give up in the queue, and some just as their turn comes.
            let client = self
                .client
                .with_timeout(Duration::from_millis(rng.between(200, 2_000)));
            let result = client.put(FLOODED, key.clone(), "flood").await;
            let (ended, has_failed) = (Instant::now(), result.is_err());
            sent.push(Sent { key, result, ended });
            if has_failed {
                sleep(PAUSE).await;
            }
        }
        sent
    }

    async fn stay_light(&mut self, workload: &Workload, is_over: &AtomicBool) {
        let Some(table) = workload.tables.first().map(|it| it.name.as_str()) else {
            return;
        };
        let mut times = BTreeMap::<&str, Vec<Duration>>::new();
        let (mut committed, mut cancelled) = (0, 0);
        while !is_over.load(Ordering::Relaxed) {
            for kind in ["put", "get", "status"] {
                let (key, asked) = (self.any_key(workload), Instant::now());
                let result = match kind {
                    "put" => self.put(table, table, key, 20).await,
                    "get" => self.get(table, table, key, true).await.map(drop),
                    _ => self.client.status().await.map(drop),
                };
                let took = asked.elapsed();
                if result.is_err() || took > LONGEST {
                    let what = format!("a {kind} took {took:?}: {result:?}");
                    return self.complain("light-stays-quick", what);
                }
                times.entry(kind).or_default().push(took);
                sleep(PAUSE).await;
            }
            let writes = [table, FLOODED]
                .map(|it| TransactItem::new(it, self.any_key(workload), self.value(20)));
            match self.transact_put(writes.into(), None).await {
                Ok(_) => committed += 1,
                Err(error) if error.reason() == Some(Reason::TransactionCancelled) => {
                    cancelled += 1;
                }
                Err(error) => return self.complain("transactions-are-decided", error.to_string()),
            }
        }
        for (kind, times) in times {
            if 2 * times.iter().filter(|it| **it > USUAL).count() > times.len() {
                self.complain(
                    "light-stays-quick",
                    format!("a {kind} is usually slow: {times:?}"),
                );
            }
        }
        if committed <= cancelled {
            let what = format!("{committed} were committed, and {cancelled} cancelled");
            self.complain("transactions-are-decided", what);
        }
    }

    async fn expect_end(&self, name: &str, work: impl Future<Output = Result<(), Error>>) {
        let what = match timeout(BACKGROUND, work).await {
            Ok(Ok(())) => return,
            Ok(Err(error)) => format!("{name} has failed: {error}"),
            Err(_) => format!("{name} has not ended within {BACKGROUND:?}"),
        };
        self.complain("background-advances", what);
    }

    async fn backfill(&self) -> Result<(), Error> {
        let update = json!({
            "TableName": INDEXED,
            "AttributeDefinitions": definitions(&["p", "s"]),
            "GlobalSecondaryIndexUpdates": [{"Create": index("inverse", ["s", "p"], "ALL")}],
        });
        self.call("UpdateTable", &update).await?;
        // An index refuses reads until it is complete.
        let scan = json!({"TableName": INDEXED, "IndexName": "inverse", "Select": "COUNT"});
        let page = loop {
            match self.call("Scan", &scan).await {
                Ok(page) => break page,
                Err(_) => sleep(5 * PAUSE).await,
            }
        };
        if page["Count"] != INDEXED_ITEMS {
            self.complain("index-has-old-items", format!("the index has only {page}"));
        }
        Ok(())
    }

    /// The controller treats a drained node as lost, but no client has to wait for an election.
    async fn repair(&self) -> Result<(), Error> {
        let mut nodes = self.client.list_nodes().await?;
        let fullest = nodes.iter().max_by_key(|node| node.placed);
        let id = fullest
            .and_then(|node| node.status.clone())
            .unwrap_or_default()
            .id;
        self.client.drain_node(&id, false).await?;
        while !nodes.iter().any(|node| node.draining && node.placed == 0) {
            sleep(5 * PAUSE).await;
            nodes = self.client.list_nodes().await?;
        }
        Ok(())
    }

    fn check_progress(&self, begun: Instant, sent: &[Sent]) {
        let successes = sent
            .iter()
            .filter(|it| it.result.is_ok())
            .map(|it| it.ended);
        let last = sent.iter().map(|it| it.ended).max();
        let mut times: Vec<_> = successes.chain([begun]).chain(last).collect();
        times.sort_unstable();
        let mut gaps = times.windows(2).map(|pair| pair[1] - pair[0]);
        if let Some(gap) = gaps.find(|gap| *gap > STALL) {
            self.complain("flood-advances", format!("no put succeeded for {gap:?}"));
        }
        let mut errors = sent.iter().filter_map(|it| it.result.as_ref().err());
        if !errors.any(|error| error.reason() == Some(Reason::Overloaded)) {
            self.complain(
                "flood-is-throttled",
                format!("none of {} puts was refused", sent.len()),
            );
        }
    }

    async fn check_outcomes(&self, sent: &[Sent]) -> Result<(), Error> {
        let mut scan = Scan {
            consistency: Consistency::Strong,
            ..Scan::default()
        };
        let mut found = BTreeSet::new();
        loop {
            let page = self.client.scan(FLOODED, &scan).await?;
            found.extend(page.items.into_iter().map(|(key, _)| key));
            scan.after = page.next;
            if scan.after.is_none() {
                break;
            }
        }
        for Sent { key, result, .. } in sent {
            let what = match (result, found.contains(key)) {
                (Ok(_), false) => format!("{key:?} was confirmed, and is missing"),
                (Err(error), true) if error.certainly_not_applied() => {
                    format!("{key:?} exists, and was refused: {error}")
                }
                _ => continue,
            };
            self.complain("refused-is-not-applied", what);
        }
        Ok(())
    }
}
