//! An operator who splits shards of all tables, also of indexes and of tables that soon go.

use std::time::Duration;

use coordination::simulated::Ensemble;
use tokio::time::{sleep, timeout};

use super::Worker;
use crate::reports::Witness;
use crate::znodes::tables_of;

/// How long the operator waits for a split, in milliseconds.
const WAIT_MILLIS: u64 = 3_000;

/// Which shards split.
#[derive(Debug, Clone, Copy)]
pub struct Splits {
    /// The controller splits shards with more bytes. 0: never.
    pub bytes: u64,
    /// The tables that the operator splits. Empty: all.
    pub tables: &'static [&'static str],
    /// The operator rests while these tables have so many shards together.
    pub most_shards: usize,
    /// The operator's average pause, in milliseconds.
    pub pause_millis: u64,
}

impl Worker {
    /// Splits shards and checks the cluster's status, until the run stops it.
    pub async fn split_shards(self, splits: Splits, witness: Witness) {
        let client = self.client.clone();
        tokio::select! {
            biased;
            () = self.keep_splitting(splits, &witness.ensemble) => {}
            never = witness.check_status(&client) => match never {},
        }
    }

    async fn keep_splitting(mut self, splits: Splits, ensemble: &Ensemble) {
        while !self.record.stopped() {
            sleep(Duration::from_millis(
                self.rng.between(0, 2 * splits.pause_millis),
            ))
            .await;
            let mut tables = tables_of(&ensemble.tree()).unwrap_or_default();
            tables
                .retain(|it| splits.tables.is_empty() || splits.tables.contains(&it.name.as_str()));
            if tables.iter().map(|it| it.shards.len()).sum::<usize>() < splits.most_shards
                && let Some(table) = self.rng.pick(&tables)
                && let Some(shard) = table
                    .shard_of(model::KeyHash(self.rng.number()))
                    .map(|it| it.1)
            {
                let at = self.rng.between(shard.range.first, shard.range.last);
                let at = self.rng.chance(0.4).then_some(at);
                // The controller must finish or remove what the operator leaves.
                let millis = if self.rng.chance(0.05) {
                    self.rng.around(100)
                } else {
                    WAIT_MILLIS
                };
                self.split(table.name.as_str(), shard.number, at, millis)
                    .await;
            }
        }
    }

    /// Asks for a split, and leaves after `millis` at the latest.
    pub(super) async fn split(&self, table: &str, shard: u32, at: Option<u64>, millis: u64) {
        let say = |what: String| {
            let (trace, now) = (&self.record.trace, self.record.time.micros());
            trace.say(now, || format!("split of {table}/{shard}: {what}"));
        };
        say(format!("asked at {at:x?}"));
        let split = self.client.split_shard(table, shard, at);
        say(match timeout(Duration::from_millis(millis), split).await {
            Ok(Ok(done)) => format!("{done:?}"),
            Ok(Err(error)) => error.to_string(),
            Err(_) => "the caller leaves".to_owned(),
        });
    }
}
