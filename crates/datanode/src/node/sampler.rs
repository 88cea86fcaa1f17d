//! Reads the counts of the log and the state store regularly, and publishes how the node uses its
//! disk.
//!
//! The store may wait for the disk before it answers. So this task asks it, and those who report
//! the figures never wait.

use std::convert::Infallible;
use std::sync::Arc;

use environment::{Clock, Offload};
use locks::{Mutex, watch};
use storage::state::StateStore;

use crate::disk_use::{DiskUse, INTERVAL, Limit, LogActivity, Meter, Sample};

/// See the [module](self).
#[derive(Clone)]
pub(super) struct Sampler {
    pub(super) store: Arc<dyn StateStore>,
    pub(super) log: Arc<Mutex<LogActivity>>,
    pub(super) clock: Arc<dyn Clock>,
    pub(super) offload: Offload,
    pub(super) disk_use: watch::Sender<Option<DiskUse>>,
}

impl Sampler {
    pub(super) async fn run(self) -> Infallible {
        let (mut meter, mut limits) = (Meter::default(), Vec::new());
        loop {
            let store = self.store.clone();
            if let Ok(store) = self.offload.run(move || store.activity()).await {
                let (millis, log) = (self.clock.now().monotonic_millis, *self.log.lock());
                let disk_use = meter.add(&Sample { millis, log, store });
                log_changes(&limits, &disk_use.limits);
                limits.clone_from(&disk_use.limits);
                self.store.set_slow_syncs(limits.contains(&Limit::Syncs));
                self.disk_use.send_replace(Some(disk_use));
            }
            tokio::time::sleep(INTERVAL).await;
        }
    }
}

fn log_changes(before: &[Limit], now: &[Limit]) {
    for limit in now.iter().filter(|limit| !before.contains(limit)) {
        tracing::warn!("the disk is the limit: {}", limit.advice());
    }
    if now.is_empty() && !before.is_empty() {
        tracing::info!("the disk is no longer the limit");
    }
}
