//! Has the replicas purge their logs for a round.

use std::sync::Arc;
use std::time::Duration;

use model::ShardId;
use tokio::time::{Instant, sleep};

use super::Eraser;
use crate::erasure::Reason;
use crate::worker::PurgePoints;

const POLL: Duration = Duration::from_millis(50);
/// A member that keeps up has the entries by then, and a heartbeat has said so.
const MEMBERS_TIMEOUT: Duration = Duration::from_secs(2);
/// The state store has made the entries durable by then.
const STORE_TIMEOUT: Duration = Duration::from_mins(1);

impl Eraser {
    /// Returns when the log has the purges. The result has the replicas that keep their entries.
    pub(super) async fn purge(&self, mut points: PurgePoints) -> Vec<(ShardId, Reason)> {
        let begun = Instant::now();
        let mut kept = Vec::new();
        loop {
            let log = &self.space.log;
            points.retain(|&shard, point| log.purged(shard).is_some_and(|it| it < point.index.0));
            if points.is_empty() {
                return kept;
            }
            if begun.elapsed() >= STORE_TIMEOUT {
                kept.extend(points.into_keys().map(|it| (it, Reason::Replica)));
                return kept;
            }
            let needed = self.workers.purge(&Arc::new(points.clone())).await;
            if begun.elapsed() >= MEMBERS_TIMEOUT {
                for shard in needed {
                    points.remove(&shard);
                    kept.push((shard, Reason::LaggingMember));
                }
            }
            sleep(POLL).await;
        }
    }
}
