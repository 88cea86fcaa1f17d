//! One client writes in transactions. The other one makes full exports, and links each to the next
//! by two incremental exports in each view.
//!
//! | property | meaning |
//! |---|---|
//! | `chain-equals-export` | a full export and its chain equal the next full export. Each `OldImage` is the item before it |
//! | `chains-compared` | the run has compared a chain with changes |

use std::collections::BTreeSet;
use std::time::Duration;

use futures::future::join_all;
use serde_json::{Value, json};
use tokio::time::sleep;

use super::{Items, SOURCE, User, difference, export_request, item};

/// With this day, the shortest period is a second.
pub(super) const DAY: Duration = Duration::from_secs(96);
/// The least time between two full exports. It has room for two periods.
const SHORTEST_CHAIN: Duration = Duration::from_secs(3);
/// A short period changes some of them several times, and others not at all.
const KEYS: u64 = 60;
const BOTH_IMAGES: &str = "NEW_AND_OLD_IMAGES";
const EQUALS: &str = "chain-equals-export";

fn key_of(item: &Value) -> String {
    item["p"]["S"].as_str().unwrap_or_default().to_owned()
}

/// Applies the lines of one incremental export.
fn apply(items: &mut Items, lines: &[Value], view: &str) -> Result<(), String> {
    let mut seen = BTreeSet::new();
    for line in lines {
        let key = key_of(&line["Keys"]);
        let old = match line.get("NewImage") {
            Some(new) => items.insert(key.clone(), new.clone()),
            None => items.remove(&key),
        };
        if line.get("OldImage") != old.as_ref().filter(|_| view == BOTH_IMAGES) {
            return Err(format!("{line} follows the item {}", json!(old)));
        }
        if view == BOTH_IMAGES && old.is_none() && line.get("NewImage").is_none() {
            return Err(format!("{line} has no image"));
        }
        if !seen.insert(key) {
            return Err(format!("{line} repeats its key"));
        }
    }
    Ok(())
}

impl User {
    /// The first full export then has items too.
    pub(super) async fn fill_source(&mut self) {
        let writes: Vec<_> = (0..KEYS).map(|it| self.random_write(it)).collect();
        self.retry("TransactWriteItems", &json!({"TransactItems": writes}))
            .await;
    }

    /// Outcomes don't matter, because the exports are compared with each other.
    pub(super) async fn transact(mut self) {
        while !self.worker.record.stopped() {
            let first = self.worker.rng.between(0, KEYS);
            let count = self.worker.rng.between(1, 3);
            let writes: Vec<_> = (first..first + count)
                .map(|it| self.random_write(it % KEYS))
                .collect();
            let _ = self
                .worker
                .call("TransactWriteItems", &json!({"TransactItems": writes}))
                .await;
            sleep(Duration::from_millis(self.worker.rng.around(100))).await;
        }
    }

    fn random_write(&mut self, key: u64) -> Value {
        self.worker.values += 1;
        let item = item(&key.to_string(), &format!("{:060}", self.worker.values));
        if self.worker.rng.chance(0.3) {
            json!({"Delete": {"TableName": SOURCE, "Key": {"p": item["p"]}}})
        } else {
            json!({"Put": {"TableName": SOURCE, "Item": item}})
        }
    }

    pub(super) async fn export_chains(self) {
        if self.compare_chains().await.unwrap_or(0) == 0 {
            self.worker.complain(
                "chains-compared",
                "no chain with changes was compared".to_owned(),
            );
        }
    }

    /// Returns how many lines the chains had.
    async fn compare_chains(&self) -> Option<usize> {
        let time_of = |begun: &Value| begun["ExportDescription"]["ExportTime"].as_f64();
        let mut last = self.begin(&export_request("0")).await;
        // The operator may choose only other tables.
        self.worker.split(SOURCE, 0, None, 3_000).await;
        let mut compared = 0;
        for round in 1..u64::MAX {
            sleep(SHORTEST_CHAIN).await;
            let next = self.begin(&export_request(&round.to_string())).await;
            let from = time_of(&last)?;
            let to = time_of(&next)?;
            let times = [from, from.midpoint(to), to];
            let views = [BOTH_IMAGES, "NEW_IMAGE"];
            let chains = join_all(views.map(|view| self.chain(&times, view))).await;
            let before = self.items_of(last).await?;
            let after = self.items_of(next.clone()).await?;
            for (view, chain) in views.into_iter().zip(chains) {
                let chain = chain?;
                let mut items: Items = before.iter().map(|it| (key_of(it), it.clone())).collect();
                let applied = chain
                    .iter()
                    .try_for_each(|lines| apply(&mut items, lines, view));
                if let Some(wrong) = applied.err().or_else(|| difference(after.clone(), &items)) {
                    self.worker
                        .complain(EQUALS, format!("{view} over {times:?}: {wrong}"));
                }
                compared += chain.iter().map(Vec::len).sum::<usize>();
            }
            self.say(|| format!("the chains up to round {round} had {compared} lines"));
            if self.worker.record.stopped() {
                break;
            }
            last = next;
        }
        Some(compared)
    }

    /// The lines of each period between these times.
    async fn chain(&self, times: &[f64], view: &str) -> Option<Vec<Vec<Value>>> {
        let links = times.windows(2).map(|period| async move {
            let mut request = export_request(&format!("{view}-{:.3}", period[0]));
            request["ExportType"] = "INCREMENTAL_EXPORT".into();
            request["IncrementalExportSpecification"] =
                json!({"ExportFromTime": period[0], "ExportToTime": period[1], "ExportViewType": view});
            self.lines_of(self.begin(&request).await).await
        });
        join_all(links).await.into_iter().collect()
    }

    async fn begin(&self, request: &Value) -> Value {
        self.retry("ExportTableToPointInTime", request).await
    }

    async fn items_of(&self, begun: Value) -> Option<Vec<Value>> {
        self.lines_of(begun).await.map(super::items_in)
    }

    /// Waits for the end of an export.
    async fn lines_of(&self, begun: Value) -> Option<Vec<Value>> {
        let job = self.end("Export", begun).await?;
        let lines = self.exported(&job).await;
        if lines.is_none() {
            self.worker
                .complain(EQUALS, format!("no files fit the manifests: {job}"));
        }
        lines
    }
}
