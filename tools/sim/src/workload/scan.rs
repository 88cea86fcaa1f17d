//! Scans, recorded as one read for each key: a page says what each key in its range holds, or that
//! there is no item.

use std::collections::BTreeMap;

use client::{Consistency, Scan};
use history::{Call, Outcome, Refusal, Response, Token};
use model::KeyHash;

use super::{Worker, Workload};

impl Worker {
    /// Reads a page that starts after a random key.
    pub(super) async fn scan(&mut self, workload: &Workload, table: &str, consistent: bool) {
        let after = self.any_key(workload);
        // In the order of a scan.
        let keys = workload.all_keys();
        let keys: BTreeMap<_, _> = keys
            .map(|key| (KeyHash::of(&key), key))
            .filter(|(hash, _)| *hash > KeyHash::of(&after))
            .collect();
        let scan = Scan {
            after: Some(after),
            limit: Some(self.rng.between(1, 8) as u32),
            consistency: Consistency::strong_if(consistent),
            ..Scan::default()
        };
        let tokens: Vec<Token> = keys
            .values()
            .map(|key| {
                let call = Call::Get {
                    table: table.to_owned(),
                    key: key.clone(),
                    consistent,
                };
                self.record.begin(self.number, call)
            })
            .collect();
        let page = self.client.scan(table, &scan).await.ok();
        for ((hash, key), token) in keys.iter().zip(tokens) {
            let refused = Outcome::Refused(Refusal::Other);
            let outcome = page.as_ref().map_or(refused.clone(), |page| {
                let found = page.items.iter().find(|(found, _)| found == key);
                let last = page.next.as_deref().map(KeyHash::of);
                match found {
                    Some((_, item)) => Outcome::Done(Response::Got {
                        value: item.value.clone(),
                        version: item.version,
                    }),
                    None if last.is_none_or(|last| *hash <= last) => {
                        Outcome::Done(Response::Missing)
                    }
                    None => refused,
                }
            });
            self.record.end(self.number, token, outcome);
        }
    }
}
