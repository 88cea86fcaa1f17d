//! Runs one trigger: claims it, runs a task for each shard that is ready, saves the positions, and
//! releases it. An idle trigger has no timer.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use locks::{Mutex, watch};
use model::Table;
use tokio::sync::Notify;
use tokio::task::JoinSet;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};
use watchdog::tasks::note_panic;

use super::budget::{Account, Reads};
use super::claim::{Claim, Lease};
use super::record::{Owner, State, Trigger};
use super::run::{Progress, Run, ShardHealth};
use super::{Triggers, shard};
use crate::core::background::shards::soon;
use crate::core::database::Database;
use crate::core::reporter::triggers::{Gauged, LagGauge};
use crate::core::session::Session;

/// The least time between two saves, for each [`SHARDS_PER_SAVE`] shards.
const SAVE_EVERY: Duration = Duration::from_secs(1);
const SHARDS_PER_SAVE: usize = 1024;
/// How many shards of a trigger are read at a time.
const READS: usize = 8;

/// Returns after `stop`, when no call is under way. Also returns if the trigger is no longer this
/// router's.
pub(super) async fn run(
    database: Arc<Database>,
    shared: Arc<Triggers>,
    session: Arc<Session>,
    trigger: Trigger,
    stop: CancellationToken,
) {
    let run = Arc::new(Run {
        database,
        memory: Account::new(Arc::clone(&shared.budget)),
        shared,
        session,
        trigger,
        stop,
        lease: Lease::default(),
        reads: Reads::new(READS),
        is_full: watch::Sender::new(false),
        progress: Mutex::default(),
        changed: Notify::new(),
    });
    if let Some(mut claim) = Box::pin(claim(&run)).await {
        run.shared.steering.add(&run);
        let ended = CancellationToken::new();
        let deliver = async {
            let _ended = ended.clone().drop_guard();
            run_shards(&run).await;
        };
        futures::future::join(deliver, keep_saving(&run, &mut claim, &ended)).await;
    }
    // A trigger that is still wanted begins again.
    run.stop.run_until_cancelled(sleep(SAVE_EVERY)).await;
}

async fn claim(run: &Run) -> Option<Claim<'_>> {
    let (admin, trigger) = (run.admin(), &run.trigger);
    let reporter = admin.reports.on(format!("Trigger {}", trigger.uuid));
    let free = async {
        let claim = reporter
            .retry(|| Claim::when_free(admin, &run.session, &trigger.uuid))
            .await;
        // The directory must know the table, and all recoveries that the positions know.
        reporter
            .retry(|| admin.directory.look_up(trigger.table.clone(), soon()))
            .await;
        claim
    };
    let mut claim = run.stop.run_until_cancelled(free).await??;
    let function = admin.function(&trigger.settings.function);
    let owner = Owner {
        router: run.session.router,
        timeout_millis: function.map_or(0, |it| it.timeout.as_millis() as u64),
        modified_millis: trigger.modified_millis,
    };
    let state = State {
        owner: Some(owner),
        ..claim.state.clone()
    };
    let positions = claim.positions.clone();
    let is_claimed = claim.save(state.clone(), positions.clone()).await;
    *run.progress.lock() = Progress {
        state,
        positions,
        ..Progress::default()
    };
    is_claimed.then_some(claim)
}

/// Releases the trigger once its calls have `ended`.
async fn keep_saving(run: &Run, claim: &mut Claim<'_>, ended: &CancellationToken) {
    loop {
        ended.run_until_cancelled(run.changed.notified()).await;
        let is_last = ended.is_cancelled();
        let (mut state, positions) = run.records();
        state.owner = state.owner.filter(|_| !is_last);
        let (trigger, table) = (&run.trigger.uuid, &run.trigger.table);
        match (claim.state.is_failing, state.is_failing) {
            (false, true) => {
                warn!(%trigger, %table, error = state.last_error.as_deref(), "a trigger fails");
            }
            (true, false) => info!(%trigger, %table, "a trigger goes on"),
            _ => {}
        }
        let pause = SAVE_EVERY * positions.after.len().div_ceil(SHARDS_PER_SAVE).max(1) as u32;
        if !claim.save(state, positions).await || is_last {
            return run.stop.cancel();
        }
        ended.run_until_cancelled(sleep(pause)).await;
    }
}

/// The tasks of the shards that are being read.
#[derive(Default)]
struct Shards {
    /// A task returns its shard, and the successors if it has finished it.
    tasks: JoinSet<(u32, Option<Vec<u32>>)>,
    hints: BTreeMap<u32, Arc<Notify>>,
}

impl Shards {
    fn start_ready(&mut self, run: &Arc<Run>, table: &Table) {
        let progress = &mut *run.progress.lock();
        // The lag of the last owner holds until the shards have been read.
        let since = progress
            .state
            .behind_millis
            .take()
            .unwrap_or_else(|| run.admin().now_millis());
        for (&number, &after) in &progress.positions.after {
            if !self.hints.contains_key(&number) && progress.positions.is_ready(table, number) {
                let health = ShardHealth {
                    behind_millis: Some(since),
                    ..ShardHealth::default()
                };
                progress.shards.insert(number, health);
                let (run, hint) = (
                    Arc::clone(run),
                    Arc::clone(self.hints.entry(number).or_default()),
                );
                #[expect(clippy::disallowed_methods, reason = "a panic restarts the trigger")]
                self.tasks.spawn(async move {
                    (
                        number,
                        shard::deliver(&run, number, (after, since), &hint).await,
                    )
                });
            }
        }
    }

    fn finish(&mut self, run: &Run, (shard, successors): (u32, Option<Vec<u32>>)) {
        let Some(successors) = successors else {
            return;
        };
        self.hints.remove(&shard);
        run.change(|progress| {
            progress.shards.remove(&shard);
            progress.positions.finish(shard, &successors);
        });
    }

    fn wake(&self, shards: &BTreeSet<u32>) {
        for hint in shards.iter().filter_map(|it| self.hints.get(it)) {
            hint.notify_one();
        }
    }

    fn wake_where(&self, is_affected: impl Fn(u32) -> bool) {
        for (_, hint) in self.hints.iter().filter(|(shard, _)| is_affected(**shard)) {
            hint.notify_one();
        }
    }
}

async fn run_shards(run: &Arc<Run>) {
    let admin = run.admin();
    let mut changes = admin.data_nodes.watch_changes(run.trigger.table_id);
    let waiting_time = changes.waiting_time();
    let gauged = Arc::clone(run);
    let gauge: Arc<LagGauge> = Arc::new(move || gauged.lag().max(waiting_time()));
    let reported = Gauged::new(&admin.reports.trigger_gauges, &run.trigger.uuid, gauge);
    let mut tables = admin.directory.changes();
    let mut lost_tables = admin.directory.lost.subscribe();
    let (mut shards, mut source, mut may_start) = (Shards::default(), run.source(), true);
    loop {
        if std::mem::take(&mut may_start) {
            if let Some((table, _)) = &source {
                shards.start_ready(run, &table.value);
            }
            run.changed.notify_one();
        }
        tokio::select! {
            biased;
            () = run.stop.cancelled() => break,
            Some(ended) = shards.tasks.join_next() => {
                let Ok(ended) = ended else {
                    // After a panic, the trigger begins again at its saved positions.
                    run.stop.run_until_cancelled(sleep(note_panic("triggers"))).await;
                    break;
                };
                shards.finish(run, ended);
                may_start = true;
            }
            Ok(()) = tables.changed() => {
                let old = std::mem::replace(&mut source, run.source());
                let [old, new] = [&old, &source].map(|it| it.as_ref().map(|(table, _)| &table.value));
                may_start = old.map(std::ptr::from_ref) != new.map(std::ptr::from_ref);
                // Shards end without a change: by a split, a recovery or the end of the stream.
                if let Some(new) = new.filter(|_| may_start) {
                    let is_reconfigured = old.is_none_or(|it| it.configured != new.configured);
                    shards.wake_where(|shard| is_reconfigured || new.shard(shard).is_none());
                }
            }
            // The table may have turned out to be deleted.
            Ok(()) = lost_tables.changed(), if source.is_none() => run.changed.notify_one(),
            hinted = changes.next() => {
                run.note_hints(&hinted);
                shards.wake(&hinted);
            }
        }
    }
    run.stop.cancel();
    while let Some(ended) = shards.tasks.join_next().await {
        if let Ok(ended) = ended {
            shards.finish(run, ended);
        }
    }
    reported.remove();
}
