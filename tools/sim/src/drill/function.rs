//! The function for the trigger of a drill. It accepts all records at once.

use std::collections::BTreeSet;

use async_trait::async_trait;
use bytes::Bytes;
use locks::Mutex;
use router::{Function, Functions};
use serde_json::Value;
use triggers::Outcome;

use super::SECOND;

pub(super) const NAME: &str = "collect";

#[derive(Default)]
pub(crate) struct Collector(Mutex<BTreeSet<String>>);

impl Collector {
    /// The number of different keys that it has got.
    pub(super) fn keys(&self) -> u64 {
        self.0.lock().len() as u64
    }
}

#[async_trait]
impl Functions for Collector {
    fn names(&self) -> Vec<String> {
        vec![NAME.to_owned()]
    }

    fn find(&self, name: &str) -> Option<Function> {
        (name == NAME).then(|| Function {
            target: NAME.to_owned(),
            timeout: SECOND,
            max_calls: 16,
            tables: Vec::new(),
        })
    }

    async fn invoke(&self, _: &str, event: Bytes, _: bool) -> Outcome {
        let event: Value = serde_json::from_slice(&event).unwrap_or_default();
        let records = event["Records"].as_array().into_iter().flatten();
        self.0
            .lock()
            .extend(records.map(|it| it["dynamodb"]["Keys"].to_string()));
        Outcome::Success
    }
}
