//! Compares a replica's stored content with the running hash of what it has applied. That finds
//! lost and stale items, whether a disk, a merge or a repair has caused them.
//!
//! | result | consequence |
//! |---|---|
//! | a read fails | none: the store deals with that |
//! | they differ | the node records and reports a [`Mismatch`]. The replica serves on |
//! | they differ again, and a peer passes | the replica is *withdrawn*: it only votes, until the controller replaces it |
//! | they agree | a mismatch ends, and a withdrawn replica serves again |
//!
//! The check itself may have a bug, so it never withdraws all replicas. The peer's check begins
//! after the mismatch, and a peer with a mismatch of its own does not count. So the replica with the
//! latest mismatch finds no peer.

mod schedule;

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use api::internal::VerifyRequest;
use environment::Priority;
use futures::StreamExt as _;
use futures::future::{Either, select};
use futures::stream::FuturesUnordered;
use model::ShardId;
use storage::keys::{self, Key};
use storage::meta::{CheckRecord, Mismatch};
use storage::snapshot::{SnapshotError, Verified, Verifier};
use storage::state::{StateStore, StoreError};
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout};

use crate::runtime::Workers;
use crate::snapshot::SnapshotPace;
use crate::stalls::Check;
use crate::upkeep::Links;
use crate::worker::{ApplyJob, CheckResult};

/// A step reads at most so many bytes.
const STEP_BYTES: usize = 1 << 20;
/// After its own check, a replica waits for its peers this long, plus so many times as long as it took.
const PEER_TIMEOUT: Duration = Duration::from_secs(20);
const PEER_FACTOR: u32 = 10;

/// See the [module](self).
#[derive(Clone)]
pub(crate) struct ContentChecks {
    pub(crate) links: Arc<Links>,
    pub(crate) store: Arc<dyn StateStore>,
    pub(crate) workers: Workers,
}

/// An unreadable record counts as none. The replica then has a hole, or is checked again.
pub(crate) fn record_of(store: &dyn StateStore, shard: ShardId) -> Result<CheckRecord, StoreError> {
    let stored = match store.get(&Key::Check(shard).encode()) {
        Err(StoreError::Damaged(_)) => None,
        stored => stored?,
    };
    let record = stored.and_then(|it| CheckRecord::decode(&it).ok());
    Ok(record.unwrap_or_default())
}

impl ContentChecks {
    /// Checks a replica, and records the result. An error is no verdict.
    pub(crate) async fn check(
        &self,
        shard: ShardId,
        priority: Priority,
    ) -> Result<Verified, SnapshotError> {
        self.check_beside(shard, priority, None).await
    }

    /// Checks a replica for a peer with a mismatch. Returns its applied index if it passes.
    pub(crate) async fn check_for_peer(&self, shard: ShardId) -> Option<u64> {
        let is_candidate = || {
            self.links.readers.get(shard).is_some()
                && self.mismatch(shard).is_none()
                && !self.has_hole(shard)
        };
        is_candidate().then_some(())?;
        let verified = self.check(shard, Priority::Repair).await.ok()?;
        (verified.agrees() && is_candidate()).then_some(verified.applied_index)
    }

    /// Repeats a failed check, and withdraws the replica if a peer passes.
    async fn confirm(&self, shard: ShardId, mismatch: Mismatch) {
        let unconfirmed = Some(mismatch).filter(|it| !it.is_withdrawn);
        // After an error the mismatch stays, so it comes up again.
        let _ = self
            .check_beside(shard, Priority::Repair, unconfirmed)
            .await;
    }

    /// With `unconfirmed`, the peers check their replicas meanwhile.
    async fn check_beside(
        &self,
        shard: ShardId,
        priority: Priority,
        unconfirmed: Option<Mismatch>,
    ) -> Result<Verified, SnapshotError> {
        let before = unconfirmed.clone().or_else(|| self.mismatch(shard));
        let soundness = self.store.soundness();
        let reading = self.begin(shard).await?;
        let begun = Instant::now();
        let own = Box::pin(self.finish(reading, priority));
        let peers = Box::pin(async {
            let Some(it) = &unconfirmed else { return false };
            self.any_peer_passes(shard, it.index).await || mutant!(WithdrawnWithoutPeer)
        });
        let (verified, is_confirmed) = match select(peers, own).await {
            Either::Left((has_passed, own)) => (own.await?, has_passed),
            Either::Right((verified, peers)) => {
                let limit = PEER_TIMEOUT + begun.elapsed() * PEER_FACTOR;
                (verified?, timeout(limit, peers).await.unwrap_or(false))
            }
        };
        let mismatch = verified.difference().map(|detail| match before.clone() {
            Some(known) => Mismatch {
                is_withdrawn: known.is_withdrawn || is_confirmed,
                ..known
            },
            None => Mismatch {
                detail,
                found_millis: self.links.clock.now().wall_millis,
                index: verified.applied_index,
                is_withdrawn: false,
            },
        });
        let record = CheckRecord {
            files_checked_at: soundness.checked_at,
            found: soundness.found,
            findings: soundness.digest_in(&keys::shard(shard)),
            mismatch,
        };
        let generation = verified.generation;
        self.record(
            shard,
            CheckResult {
                generation,
                before,
                record,
            },
        )
        .await;
        Ok(verified)
    }

    /// A running replica also has its hash in memory, where no stale block can set it back.
    async fn begin(&self, shard: ShardId) -> Result<Verifier, SnapshotError> {
        let store = Arc::clone(&self.store);
        let running = self.workers.call(shard, move |it| {
            (store.view(), it.generation(), it.meta().clone())
        });
        let (running, store) = (running.await, Arc::clone(&self.store));
        self.read(move || match running {
            Some((view, generation, meta)) => {
                Ok(Verifier::against(&*view, shard, generation, meta)?)
            }
            None => Verifier::new(&*store.view(), shard),
        })
        .await
    }

    async fn finish(
        &self,
        mut verifier: Verifier,
        priority: Priority,
    ) -> Result<Verified, SnapshotError> {
        let (scheduler, mut pace) = (&self.links.scheduler, SnapshotPace::new());
        while !verifier.is_done() {
            let _slice = match priority {
                Priority::Repair => pace.slice(scheduler).await,
                Priority::Normal => Some(scheduler.background(priority).await),
            };
            let bytes = scheduler.slice_bytes(STEP_BYTES);
            verifier = self
                .read(move || Ok(verifier.step(bytes).map(|()| verifier)?))
                .await?;
            self.note_step(priority);
        }
        Ok(verifier.finish())
    }

    /// Shows that the checks with this priority have not [stalled](crate::stalls).
    fn note_step(&self, priority: Priority) {
        let check = match priority {
            Priority::Repair => Check::ContentAfterDamage,
            Priority::Normal => Check::Content,
        };
        self.links.readers.board().stalls.step(check);
    }

    /// A peer that has applied less may lack the very item on which the check goes wrong.
    async fn any_peer_passes(&self, shard: ShardId, index: u64) -> bool {
        let request = VerifyRequest {
            table: shard.table.0,
            shard: shard.number,
            verify_id: 0,
        };
        let nodes = self.links.place(shard).into_iter().flatten();
        let answers = nodes.filter(|it| *it != self.links.node).map(|node| {
            let verify = async move |mut client: rpc::Client| client.verify(request).await;
            self.links.pool.call(node, Duration::MAX, verify)
        });
        let mut answers: FuturesUnordered<_> = answers.collect();
        while let Some(answer) = answers.next().await {
            if answer.is_ok_and(|it| it.index >= index.max(1)) {
                return true;
            }
        }
        false
    }

    async fn record(&self, shard: ShardId, result: CheckResult) {
        let (answer, wait) = oneshot::channel();
        let answer = Box::new(move |()| answer.send(()).unwrap_or_default());
        let result = Box::new(result);
        self.workers.apply(
            shard,
            ApplyJob::Checked {
                shard,
                result,
                answer,
            },
        );
        let _ = wait.await;
        self.links
            .readers
            .board()
            .damage
            .content_checks
            .fetch_add(1, Ordering::Relaxed);
    }

    fn mismatch(&self, shard: ShardId) -> Option<Mismatch> {
        self.links.readers.board().damage.mismatch(shard)
    }

    fn has_hole(&self, shard: ShardId) -> bool {
        self.store
            .soundness()
            .hole_in(&keys::shard(shard))
            .is_some()
    }

    async fn read<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> Result<T, SnapshotError> + Send + 'static,
    ) -> Result<T, SnapshotError> {
        let done = self.links.offload.run(work).await;
        done.map_err(|error| StoreError::Failed(error.to_string()))?
    }
}
