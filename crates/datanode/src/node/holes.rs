//! Follows the findings of the state store. Tells the workers which replicas are
//! [damaged or suspect](crate::damage), and drops the parts of holes that no replica uses.

mod report;

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use api::v1::FileChecks;
use model::ShardId;
use storage::state::{Soundness, StateStore};
use tokio::time::{Instant, sleep, timeout};

use super::replicas::SharedReplicas;
use crate::replica_readers::ReplicaReaders;
use crate::runtime::Workers;
use crate::snapshot::Receiver;
use crate::stalls::Check;
use crate::worker::Input;

/// The shortest and the longest pause between two looks.
const PAUSE: (Duration, Duration) = (Duration::from_millis(20), Duration::from_millis(500));
/// Longer than the store needs to confirm that an I/O error is damage.
const SUSPECT_FOR: Duration = Duration::from_secs(45);
/// How often holes that stay the same are searched for unused parts.
const DROP_EVERY: Duration = Duration::from_secs(5);

/// See the [module](self).
#[derive(Clone)]
pub(super) struct HoleWatcher {
    pub(super) store: Arc<dyn StateStore>,
    pub(super) replicas: SharedReplicas,
    pub(super) readers: ReplicaReaders,
    pub(super) workers: Workers,
    pub(super) snapshots: Receiver,
}

impl HoleWatcher {
    pub(super) async fn run(self) -> Infallible {
        let damage = &self.readers.board().damage;
        let (mut seen, mut seen_at) = (Soundness::default(), Instant::now());
        let mut checks = damage.report.lock().clone();
        let mut suspects = BTreeMap::<ShardId, Instant>::new();
        loop {
            let soundness = self.store.soundness();
            if *damage.soundness.borrow() != soundness {
                damage.soundness.send_replace(soundness.clone());
            }
            let is_due = checks.unrepaired().next().is_some() && seen_at.elapsed() >= DROP_EVERY;
            if (is_due || soundness != seen)
                && let Some(next) = self.examine(&soundness, &checks).await
            {
                (seen, seen_at, checks) = (soundness, Instant::now(), next);
            }
            report::set_content(&mut checks, damage, &self.readers.splits().tables.borrow());
            let failed = std::mem::take(&mut *damage.failed_reads.lock());
            suspects.extend(failed.into_iter().map(|shard| (shard, Instant::now())));
            let mut unsound = checks.damaged_shards();
            // A suspicion must not outlast the replacement that follows its confirmation.
            suspects
                .retain(|shard, since| since.elapsed() < SUSPECT_FOR && !unsound.contains(shard));
            unsound.extend(suspects.keys());
            if damage.set_unsound(&unsound) {
                self.workers.send_all(|| Input::Unsound(unsound.clone()));
            }
            if *damage.report.lock() != checks {
                self.readers.set_trouble("damage", report::trouble(&checks));
                damage.report.lock().clone_from(&checks);
            }
            self.readers.board().stalls.step(Check::Files);
            if timeout(PAUSE.1, damage.news.notified()).await.is_ok() {
                sleep(PAUSE.0).await;
            }
        }
    }

    /// Drops what is unused, and returns the next report. `None` while the replicas are busy with
    /// long work, which must not delay a suspicion.
    async fn examine(&self, soundness: &Soundness, before: &FileChecks) -> Option<FileChecks> {
        let replicas = timeout(PAUSE.1, self.replicas.lock()).await.ok()?;
        if let Err(error) = replicas.drop_unused(soundness, &self.snapshots).await {
            tracing::warn!(
                error,
                "can't drop the unused keys of a damaged file, retrying"
            );
        }
        Some(report::next(before, &self.store.soundness(), |it| {
            replicas.hit_by(it)
        }))
    }
}
