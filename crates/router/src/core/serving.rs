//! Finds out whether this router is cut off, so that a balancer can give its clients to others.
//!
//! Only lost connections count. A lost ZooKeeper, overload and full disks hit all routers at once, and
//! taking them all away would help no client.
//!
//! A task checks regularly. If its last result is old, a health check does that itself.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use locks::Mutex;
use model::{CollectTree as _, NodeId};
use tokio::time::{Instant, sleep};

use crate::core::data_nodes::DataNodes;
use crate::core::directory::{Directory, Snapshot};
use crate::core::timing::Timing;

const CHECK_EVERY: Duration = Duration::from_millis(500);
const OLD_AFTER: Duration = Duration::from_secs(2);
const CUT_OFF_AFTER: Duration = Duration::from_secs(3);

pub(crate) const CUT_OFF: &str = "this router reaches no majority for most shards";

/// Makes the checks, and keeps the result of the last one.
pub(crate) struct Reach {
    directory: Arc<Directory>,
    data_nodes: Arc<DataNodes>,
    /// A node that is silent for longer counts as missing.
    patience: Duration,
    is_cut_off: AtomicBool,
    checked: Mutex<Instant>,
    /// When a check has last found that enough nodes answer.
    answered: Mutex<Instant>,
}

impl Reach {
    pub(super) fn new(
        directory: Arc<Directory>,
        data_nodes: Arc<DataNodes>,
        timing: &Timing,
    ) -> Self {
        Self {
            directory,
            data_nodes,
            patience: timing.connections.patience,
            is_cut_off: AtomicBool::new(false),
            checked: Mutex::new(Instant::now()),
            answered: Mutex::new(Instant::now()),
        }
    }

    /// Cheap enough for each response, but it may be old.
    pub(crate) fn was_cut_off(&self) -> bool {
        self.is_cut_off.load(Ordering::Relaxed)
    }

    /// Runs until it is dropped.
    pub(crate) async fn run(&self) {
        loop {
            sleep(CHECK_EVERY).await;
            self.check();
        }
    }

    pub(super) fn is_cut_off(&self) -> bool {
        let checked = *self.checked.lock();
        if checked.elapsed() >= OLD_AFTER {
            self.check();
        }
        self.was_cut_off()
    }

    fn check(&self) {
        let snapshot = self.directory.snapshot();
        let is_lost = |patience| {
            let members = snapshot.members.keys().copied();
            let missing = members.filter(|it| self.data_nodes.pool.is_suspect(*it, patience));
            lacks_most_shards(&snapshot, &missing.collect_tree())
        };
        // A silent connection takes seconds to fail, so the time counts from the last answer.
        if !is_lost(self.patience) {
            *self.answered.lock() = Instant::now();
        }
        let answered = *self.answered.lock();
        let is_cut_off = answered.elapsed() >= CUT_OFF_AFTER && is_lost(Duration::MAX);
        let was_cut_off = self.is_cut_off.swap(is_cut_off, Ordering::Relaxed);
        *self.checked.lock() = Instant::now();
        match (was_cut_off, is_cut_off) {
            (false, true) => tracing::warn!("{CUT_OFF}: /health/serving fails"),
            (true, false) => tracing::info!("/health/serving passes again"),
            _ => {}
        }
    }
}

fn lacks_most_shards(snapshot: &Snapshot, missing: &BTreeSet<NodeId>) -> bool {
    if missing.is_empty() {
        return false;
    }
    let shards = || snapshot.tables().flat_map(|it| &it.value.shards);
    let is_reached =
        |node: &&NodeId| snapshot.members.contains_key(node) && !missing.contains(node);
    let lost = shards().filter(|it| it.nodes.iter().filter(is_reached).count() < it.majority());
    2 * lost.count() > shards().count()
}
