//! The table's vector index. A client searches it during the faults, so that replicas have codes
//! which later writes, snapshots and splits could leave stale.
//!
//! | property | meaning |
//! |---|---|
//! | `search-is-sound` | at any time, results are distinct, match the condition, and have exact scores, best first |
//! | `search-finds-nearest` | in the end each search equals a search of the table's items by hand |

use std::collections::BTreeSet;
use std::time::Duration;

use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::{PATIENCE, TABLE, key_of};
use crate::rng::Rng;
use crate::workload::Worker;

/// Small whole numbers, so that scores have no rounding errors.
type Vector = [i32; 3];

pub(super) fn index() -> Value {
    json!({
        "IndexName": "near",
        "VectorAttribute": {"AttributeName": "v"},
        "Dimensions": 3,
        "DistanceFunction": "DOT_PRODUCT",
        "SearchSchema": [{"AttributeName": "l", "SearchSchemaElementType": "INLINE_FILTER"}],
        "Projection": {"ProjectionType": "ALL"},
    })
}

pub(super) fn any_vector(rng: &mut Rng) -> Vector {
    std::array::from_fn(|_| i32::from(rng.between(0, 18) as u8) - 9)
}

pub(super) fn list(vector: Vector) -> Value {
    json!({"L": vector.map(|number| json!({"N": number.to_string()}))})
}

fn vector_of(item: &Value) -> Option<Vector> {
    let number = |at: usize| item["v"]["L"][at]["N"].as_str()?.parse().ok();
    Some([number(0)?, number(1)?, number(2)?])
}

#[derive(Debug)]
struct Search {
    vector: Vector,
    limit: usize,
    /// The value that the attribute `l` must have.
    l: Option<Value>,
}

impl Search {
    /// Six successive numbers give each limit with and without a condition.
    fn new(number: usize, rng: &mut Rng) -> Self {
        Self {
            vector: any_vector(rng),
            limit: [1, 3, 100][number % 3],
            l: (number % 2 == 1).then(|| json!({"S": rng.between(0, 2).to_string()})),
        }
    }

    /// `None` if the search must not find the item.
    fn score(&self, item: &Value) -> Option<i32> {
        let matches = self.l.as_ref().is_none_or(|l| item["l"] == *l);
        let pairs = vector_of(item)?.into_iter().zip(self.vector);
        matches.then(|| pairs.map(|(a, b)| a * b).sum())
    }

    fn is_sound(&self, results: &[Value]) -> bool {
        let keys: BTreeSet<_> = results.iter().map(|it| key_of(&it["Item"])).collect();
        let is_exact = |result: &Value| {
            let score = self.score(&result["Item"]).map(f64::from);
            score.is_some() && score == result["Score"].as_f64()
        };
        keys.len() == results.len()
            && results.len() <= self.limit
            && results.iter().all(is_exact)
            && results.is_sorted_by(|a, b| a["Score"].as_f64() >= b["Score"].as_f64())
    }

    /// Compares scores, because ties have no order.
    fn has_nearest(&self, results: &[Value], items: &[Value]) -> bool {
        let mut scores: Vec<_> = items.iter().filter_map(|it| self.score(it)).collect();
        scores.sort_unstable();
        let best = scores.into_iter().rev().take(self.limit);
        let entry = |item: &Value| (key_of(item), vector_of(item), item["l"].clone());
        let entries: Vec<_> = items.iter().map(entry).collect();
        let found = || results.iter().map(|result| &result["Item"]);
        found().filter_map(|it| self.score(it)).eq(best)
            && found().all(|it| entries.contains(&entry(it)))
    }
}

impl Worker {
    async fn search(&self, search: &Search) -> Result<Vec<Value>, client::Error> {
        let mut request = json!({
            "TableName": TABLE,
            "IndexName": "near",
            "SearchVector": list(search.vector)["L"],
            "TopK": search.limit,
            "ProjectionExpression": "p, s, l, v",
        });
        if let Some(l) = &search.l {
            request["SearchConditionExpression"] = "l = :l".into();
            request["ExpressionAttributeValues"] = json!({":l": l});
        }
        let answer = self.call("SearchVectors", &request).await?;
        let results = answer["SearchResults"].as_array();
        if !results.is_some_and(|it| search.is_sound(it)) {
            self.complain("search-is-sound", format!("{search:?} gives {answer}"));
        }
        Ok(results.cloned().unwrap_or_default())
    }

    /// Searches until the run stops it, with pauses of `millis` on average.
    pub async fn search_things(mut self, millis: u64) {
        let mut number = 0;
        while !self.record.stopped() {
            let search = Search::new(number, &mut self.rng);
            let _ = self.search(&search).await;
            number += 1;
            sleep(Duration::from_millis(self.rng.between(0, 2 * millis))).await;
        }
    }

    /// Compares before and after one more write, because a late crash may have dropped all codes.
    pub(super) async fn audit_searches(&self) {
        let name = json!({"S": "last"});
        let put = json!({"TableName": TABLE, "Item": {"p": name, "s": name, "v": list([1, 2, 3])}});
        if self.await_nearest().await && self.call("PutItem", &put).await.is_ok() {
            self.await_nearest().await;
        }
    }

    /// Returns false after a complaint.
    async fn await_nearest(&self) -> bool {
        let deadline = Instant::now() + PATIENCE;
        // Each attempt has the same searches, so that none passes by luck.
        let mut rng = Rng::new(self.record.time.micros(), "searches");
        let searches: Vec<_> = (0..6).map(|it| Search::new(it, &mut rng)).collect();
        while let Some(what) = self.wrong_search(&searches).await {
            if Instant::now() >= deadline {
                self.complain("search-finds-nearest", what);
                return false;
            }
            sleep(Duration::from_millis(500)).await;
        }
        true
    }

    async fn wrong_search(&self, searches: &[Search]) -> Option<String> {
        let Some(items) = self.scan_things(None).await else {
            return Some(format!("{TABLE} can't be read"));
        };
        for search in searches {
            match self.search(search).await {
                Ok(results) if search.has_nearest(&results, &items) => {}
                found => return Some(format!("{search:?} gives {found:?} of {items:?}")),
            }
        }
        None
    }
}
