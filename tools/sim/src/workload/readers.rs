//! Clients that only read consistently, each through one router.
//!
//! A write that fails at a deposed leader shows its router the new one. A router with only such
//! clients asks the old leader for as long as that answers, so a wrong answer reaches the history.

use std::time::Duration;

use super::{Worker, Workload};

/// The average pause between two reads, in milliseconds.
const THINK_MILLIS: u64 = 25;

impl Worker {
    /// Reads through the router at this place until the run stops it.
    pub async fn read_through(mut self, router: usize, workload: &Workload) {
        self.client = self.each_router[router].clone();
        while !self.record.stopped() {
            tokio::time::sleep(Duration::from_millis(self.rng.around(THINK_MILLIS))).await;
            let Some(table) = self.rng.pick(&workload.tables) else {
                return;
            };
            let key = self.any_key(workload);
            let _ = self.get(&table.name, &table.name, key, true).await;
        }
    }
}
