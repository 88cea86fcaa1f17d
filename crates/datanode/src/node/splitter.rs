//! Copies a replica into its children, and starts them once it is retired.
//!
//! The splitter does one thing at a time, and never waits for the coordination store. A retired
//! replica comes before a requested copy, because its children may lack a majority.
//!
//! It also removes [`leftovers`], because it knows when no copy writes to them.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use api::internal::Disk;
use environment::Priority;
use locks::watch;
use model::{Cut, ShardId};
use shard::StateMachine;
use storage::Fault;
use storage::snapshot::FIRST_GENERATION;
use storage::state::StateStore;
use tokio::time::{Instant, timeout};
use watchdog::tasks::surviving;

use super::leftovers;
use super::replicas::SharedReplicas;
use crate::failure::{Failed, Failure};
use crate::runtime::Workers;
use crate::snapshot::Receiver;
use crate::splits::Copying;
use crate::upkeep::Links;

/// How often the splitter looks for work without being woken.
const POLL: Duration = Duration::from_millis(500);
/// A retired replica whose copy has failed waits this long. If the copy has filled the disk, it
/// also waits ten times as long as that took.
const RETRY: Duration = Duration::from_secs(1);
/// Leftovers stay while fewer bytes are free, because a write that does not fit fails the store.
const DROP_BYTES: u64 = 16 << 10;

/// See the [module](self).
#[derive(Clone)]
pub(super) struct Splitter {
    pub(super) links: Arc<Links>,
    pub(super) replicas: SharedReplicas,
    pub(super) workers: Workers,
    pub(super) store: Arc<dyn StateStore>,
    pub(super) disk: watch::Receiver<Option<Disk>>,
    pub(super) failed: Failed,
    /// The parents that no node needs any more.
    pub(super) unneeded: watch::Receiver<BTreeSet<ShardId>>,
    /// The shards that may have unused keys.
    pub(super) leftovers: BTreeSet<ShardId>,
    pub(super) snapshots: Receiver,
    /// Retired replicas that rest until this time.
    pub(super) resting: BTreeMap<ShardId, Instant>,
}

impl Splitter {
    pub(super) async fn run(mut self) -> Infallible {
        let splits = Arc::clone(self.links.readers.splits());
        drop(timeout(POLL, self.disk.changed()).await);
        loop {
            self.remove_leftovers().await;
            if let Some(retired) = self.lacking_children().await {
                splits.copy.send_replace(Some(retired));
            } else {
                self.remove_parents().await;
            }
            let copy = *splits.copy.borrow();
            match copy {
                Some(Copying { shard, cut, .. }) => self.split(shard, cut).await,
                None => self.wait().await,
            }
        }
    }

    async fn wait(&self) {
        drop(timeout(POLL, self.links.readers.splits().news.notified()).await);
    }

    /// A retired replica whose children the node must build now.
    async fn lacking_children(&mut self) -> Option<Copying> {
        self.resting.retain(|_, until| *until > Instant::now());
        let mut retired = self.links.readers.all_retired();
        if !retired.is_empty() {
            let replicas = self.replicas.lock().await;
            retired.retain(|&shard, _| replicas.missing_children(shard) != [None; 2]);
        }
        let stuck = retired.keys().next().filter(|_| !self.has_space(true));
        let trouble = stuck.map(|shard| {
            format!("shard {shard} was split, and its children need more free disk space")
        });
        self.links
            .readers
            .set_trouble("splits", trouble.unwrap_or_default());
        let mut due = retired
            .iter()
            .filter(|(shard, _)| stuck.is_none() && !self.resting.contains_key(shard));
        due.next().map(|(&shard, &cut)| Copying::new(shard, cut))
    }

    async fn remove_parents(&mut self) {
        if self.unneeded.has_changed().unwrap_or(false) {
            let parents = self.unneeded.borrow_and_update().clone();
            if let Err(error) = self.replicas.lock().await.destroy_parents(parents).await {
                tracing::warn!(error, "can't destroy the replica of a shard that was split");
            }
        }
    }

    /// A retired replica may also use the space that is kept free of new replicas.
    fn has_space(&self, is_retired: bool) -> bool {
        let is_short = self
            .links
            .readers
            .board()
            .space_is_short
            .load(Ordering::Relaxed);
        self.disk.borrow().is_none_or(|disk| disk.room_bytes > 0) || is_retired && !is_short
    }

    async fn split(&mut self, shard: ShardId, cut: Cut) {
        let begun = Instant::now();
        let children = self.replicas.lock().await.claim_children(shard);
        let is_built = children != [None; 2]
            && surviving("splits", self.build(shard, cut, children))
                .await
                .flatten()
                .is_some();
        self.links.readers.splits().end_copy(shard, cut);
        if !is_built {
            tracing::info!(%shard, "the copy for a split was given up");
            if self
                .links
                .readers
                .retired(shard)
                .is_some_and(|it| it.cut == cut)
            {
                self.resting.insert(
                    shard,
                    Instant::now()
                        + RETRY
                        + 10 * begun.elapsed() * u32::from(!self.has_space(true)),
                );
            }
            self.workers.call(shard, StateMachine::end_copy).await;
            self.leftovers.extend(children.into_iter().flatten());
        }
        self.replicas.lock().await.release_children();
    }

    /// Returns `None` if the copy has ended before the children run.
    async fn build(
        &mut self,
        shard: ShardId,
        cut: Cut,
        children: [Option<ShardId>; 2],
    ) -> Option<()> {
        self.workers
            .with_machine(shard, move |it| it.begin_copy(cut, children))
            .await?;
        self.copy(shard, cut).await?;
        while self.links.readers.retired(shard).is_none() {
            self.go_on(shard, cut).await?;
            self.workers
                .call(shard, move |it| it.has_copy(cut).then_some(()))
                .await??;
            self.links.readers.splits().copy.send_modify(|copy| {
                if let Some(it) = copy {
                    it.is_complete = it.is(shard, cut);
                }
            });
            self.wait().await;
        }
        if mutant!(StartNeedsZookeeper) {
            drop(
                self.links
                    .readers
                    .splits()
                    .tables
                    .subscribe()
                    .changed()
                    .await,
            );
        }
        let built = self
            .workers
            .with_machine(shard, StateMachine::finish_copy)
            .await??;
        let mut replicas = self.replicas.lock().await;
        let starting = replicas.start_children(shard, cut, FIRST_GENERATION, built);
        let Some(started) = surviving("splits", starting).await else {
            // A child may run already, so its keys must stay. The node's next start finds out.
            self.failed
                .tell(Failure::storage("a split was interrupted by a panic"));
            return std::future::pending().await;
        };
        started
            .inspect_err(
                |error| tracing::warn!(%shard, error, "can't start the children of a split"),
            )
            .ok()
    }

    /// Takes the steps of a copy, each in a slice of background work. For a retired replica that is
    /// a repair, because the children lack a member.
    async fn copy(&mut self, shard: ShardId, cut: Cut) -> Option<()> {
        let mut step = self.workers.call(shard, StateMachine::copy_step).await?;
        while let Some(next) = step {
            self.go_on(shard, cut).await?;
            let retired = self.links.readers.retired(shard);
            let priority = retired.map_or(Priority::Normal, |_| Priority::Repair);
            let slice = self.links.scheduler.background(priority).await;
            let bytes = slice.bytes(self.links.tuning.split_step_bytes);
            let store = Arc::clone(&self.store);
            let read = self.links.offload.run(move || {
                store.wait_before_bulk(bytes);
                next.read(bytes)
            });
            let records = read.await.ok()?;
            // A retired replica with a hole must stop, so that its children can come as snapshots.
            if let Err(error) = &records
                && (retired.is_none() || error.fault() != Fault::Damage)
            {
                tracing::warn!(%shard, %error, "can't read a replica for its split");
                return None;
            }
            let write =
                move |it: &mut StateMachine| it.copy_records(&records?).map(|()| it.copy_step());
            step = self.workers.with_machine(shard, write).await?;
            drop(slice);
            if self.links.readers.retired(shard).is_none() {
                self.remove_parents().await;
            }
        }
        Some(())
    }

    /// Returns `None` if the copy must end.
    async fn go_on(&mut self, shard: ShardId, cut: Cut) -> Option<()> {
        if let Some(retired) = self.links.readers.get(shard)?.retired() {
            return (retired.cut == cut && self.has_space(true)).then_some(());
        }
        if self.links.readers.board().damage.mismatch(shard).is_some() {
            return None;
        }
        let idle = Duration::from_millis(self.links.tuning.split_idle_millis);
        let copy = *self.links.readers.splits().copy.borrow();
        copy.filter(|it| it.is(shard, cut) && it.asked.elapsed() < idle && self.has_space(false))?;
        self.lacking_children()
            .await
            .is_none_or(|it| it.shard == shard)
            .then_some(())
    }

    async fn remove_leftovers(&mut self) {
        if self
            .disk
            .borrow()
            .is_some_and(|it| it.free_bytes < DROP_BYTES)
        {
            return;
        }
        for shard in self.leftovers.clone() {
            let _no_creation = self.replicas.lock().await;
            let Some(_no_snapshot) = self.snapshots.turn(shard) else {
                continue;
            };
            let store = Arc::clone(&self.store);
            let remove = move || leftovers::remove(&*store, shard);
            if let Ok(Err(error)) = self.links.offload.run(remove).await {
                self.failed.note(&error);
                tracing::warn!(%shard, %error, "can't remove unused state; the next start tries again");
            }
            self.leftovers.remove(&shard);
        }
    }
}
