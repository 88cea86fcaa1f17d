//! Lets the log free space while too few writes arrive for that.
//!
//! Writes make the log release its old segments. This task does so while the node refuses puts, and
//! while an idle node has reached any other of its [limits](super::space). It is apart from the
//! check of free space, which must go on while the log hangs.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use storage::log::{Log, Reclaim};

use super::space::Watcher;
use crate::runtime::Runtime;

const INTERVAL: Duration = Duration::from_secs(1);

/// See the [module](self).
#[derive(Clone)]
pub(super) struct Reclaimer {
    pub(super) runtime: Arc<Runtime>,
    pub(super) space: Watcher,
}

impl Reclaimer {
    pub(super) async fn run(self) -> Infallible {
        loop {
            let syncs = self.syncs();
            tokio::time::sleep(INTERVAL).await;
            while self.is_due(syncs) && self.step().await {}
        }
    }

    fn syncs(&self) -> u64 {
        self.runtime.log_activity.lock().syncs
    }

    fn is_due(&self, earlier_syncs: u64) -> bool {
        let rooms = *self.space.room.lock();
        // A step may begin a segment. The log would fail without an inode for it.
        if !rooms.by_inodes.entries {
            return false;
        }
        let takes_puts = rooms.by_both().growth;
        !takes_puts || self.syncs() == earlier_syncs && self.space.is_limited()
    }

    /// Returns whether another step may achieve more.
    async fn step(&self) -> bool {
        match self.runtime.step_log(Log::reclaim).await {
            Some(Reclaim::Progress) => true,
            Some(Reclaim::NoRoom {
                missing_bytes,
                surplus_bytes,
            }) => self.space.lend_reserve(missing_bytes, surplus_bytes).await,
            Some(Reclaim::Done) | None => false,
        }
    }
}
