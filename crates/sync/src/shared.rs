//! What the tasks of a run share: for all tables, and for one.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::time::Duration;

use locks::Mutex;
use tokio::sync::Notify;
use tokio::task::JoinError;
use tokio_util::sync::CancellationToken;

use crate::apply::ALL_ROUND_BYTES;
use crate::intake::Reach;
use crate::lease::Lease;
use crate::limits::Memory;
use crate::read::Items;
use crate::side::Side;
use crate::state::{Stage, State};
use crate::stream::Limits;
use crate::tables::Pair;
use crate::write::{ALL_REQUEST_BYTES, Writer};
use crate::{Context, Error, Options, Phase, Progress};

/// The pause between two looks at a [`Status`] that is expected to change.
const POLL: Duration = Duration::from_millis(50);

/// What all tables share.
pub(crate) struct Shared {
    pub(crate) source: Side,
    pub(crate) target: Side,
    pub(crate) context: Context,
    pub(crate) options: Options,
    pub(crate) stop: CancellationToken,
    pub(crate) streams: Limits,
    pub(crate) rounds: Memory,
    pub(crate) requests: Arc<Memory>,
    /// How many writes the target has confirmed.
    pub(crate) written: Arc<AtomicUsize>,
    /// The tables that have a task, by name.
    pub(crate) running: Mutex<BTreeMap<String, Lease>>,
    /// The tables that had one, until they were deleted or parked.
    pub(crate) retired: Mutex<BTreeMap<String, Lease>>,
    /// The errors of the parked tables.
    pub(crate) parked: Mutex<BTreeMap<String, Error>>,
}

impl Shared {
    pub(crate) fn new(
        source: Side,
        target: Side,
        options: Options,
        stop: CancellationToken,
    ) -> Arc<Self> {
        Arc::new(Self {
            context: target.context().clone(),
            source,
            target,
            options,
            stop,
            streams: Limits::default(),
            rounds: Memory::new(ALL_ROUND_BYTES),
            requests: Arc::new(Memory::new(ALL_REQUEST_BYTES)),
            written: Arc::default(),
            running: Mutex::default(),
            retired: Mutex::default(),
            parked: Mutex::default(),
        })
    }

    /// Notes that the table's task ends. Its copy stays in the target.
    pub(crate) fn retire(&self, name: &str) {
        let lease = self.running.lock().remove_entry(name);
        self.retired.lock().extend(lease);
    }

    /// Fails if the target was promoted. Returns whether a lease has shown that it was not.
    pub(crate) async fn hold_any_lease(&self) -> Result<bool, Error> {
        let running = self.running.lock().values().next().cloned();
        if let Some(lease) = running {
            return lease.hold().await.map(|()| true);
        }
        if mutant!(SyncTakesTableWithoutLease) {
            return Ok(true);
        }
        // The operator may have deleted or promoted single copies, so one lease is enough.
        let retired: Vec<_> = self.retired.lock().values().cloned().collect();
        let mut result = Ok(false);
        for lease in retired {
            result = lease.hold().await.map(|()| true);
            if !matches!(result, Err(Error::Replaced(_))) {
                break;
            }
        }
        result
    }
}

/// What the tasks of one table share.
pub(crate) struct Job {
    pub(crate) shared: Arc<Shared>,
    pub(crate) pair: Pair,
    pub(crate) source_items: Items,
    pub(crate) target_items: Items,
    pub(crate) writer: Arc<Writer>,
    pub(crate) status: Mutex<Status>,
    /// Wakes the rounds.
    pub(crate) wake: Notify,
}

#[derive(Default)]
pub(crate) struct Status {
    pub(crate) progress: Progress,
    /// What the directory has.
    pub(crate) stored: Reach,
    /// What the target has. It follows `stored` in steps.
    pub(crate) reached: Reach,
    /// Whether the scans are over.
    pub(crate) has_rounds: bool,
    pub(crate) is_comparing: bool,
    /// Whether only doubts keep `--until-caught-up` from ending.
    pub(crate) is_confirmed: bool,
    /// As in [`State`].
    pub(crate) applied: u64,
    current_at: Option<u64>,
}

impl Job {
    pub(crate) fn new(shared: &Arc<Shared>, pair: &Pair, state: &State) -> Arc<Self> {
        let job = Self {
            shared: Arc::clone(shared),
            pair: pair.clone(),
            source_items: Items::new(&shared.source, &pair.name, &pair.schema),
            target_items: Items::new(&shared.target, &pair.name, &pair.schema),
            writer: Writer::new(shared, pair, state.refused.clone()),
            status: Mutex::default(),
            wake: Notify::new(),
        };
        job.publish(state);
        Arc::new(job)
    }

    pub(crate) fn now(&self) -> u64 {
        self.shared.source.now_millis()
    }

    pub(crate) fn say(&self, text: &str) {
        self.shared
            .context
            .watcher
            .say(&format!("{}: {text}", self.pair.name));
    }

    pub(crate) fn explain_wait(&self, until: u64) {
        self.say(&format!(
            "waits about {} s, because a write with an unknown outcome may still arrive",
            until.saturating_sub(self.now()).div_ceil(1000)
        ));
    }

    /// Shows the state to the other tasks.
    pub(crate) fn publish(&self, state: &State) {
        let mut status = self.status.lock();
        status.progress.phase = match state.stage {
            Stage::Starting => Phase::Starting,
            Stage::Pruning | Stage::Completing if state.must_prune => Phase::Pruning,
            Stage::Following => Phase::Following,
            _ => Phase::Copying,
        };
        status.progress.scanned = state.scan.items;
        status.progress.doubtful = state.doubts.keys();
        status.progress.refused = state.refused.len() as u64;
        status.has_rounds = state.stage >= Stage::Completing;
        status.applied = state.applied;
        status.current_at = state.current_at;
    }

    /// Shows the status to the watcher.
    pub(crate) fn report(&self) {
        let context = &self.shared.context;
        let now = context.clock.now();
        let status = self.status.lock();
        let lag = match status.reached.read_to {
            Some(moment) => Some(now.monotonic_millis.saturating_sub(moment)),
            None => status
                .current_at
                .map(|at| now.wall_millis.saturating_sub(at)),
        };
        let progress = Progress {
            phase: if status.is_comparing {
                Phase::Comparing
            } else {
                status.progress.phase
            },
            expected: self.pair.items,
            waiting_bytes: status.stored.end.saturating_sub(status.applied),
            lag: lag.map(Duration::from_millis),
            ..status.progress
        };
        drop(status);
        context.watcher.progress(&self.pair.name, &progress);
    }

    pub(crate) async fn wait_until(&self, holds: impl Fn(&Status) -> bool) {
        while !holds(&self.status.lock()) {
            tokio::time::sleep(POLL).await;
        }
    }
}

/// The result of a task, or an error if it has panicked.
pub(crate) fn joined<T>(result: Result<Result<T, Error>, JoinError>) -> Result<T, Error> {
    result.map_err(|error| Error::Failed(format!("{error}; run again to continue")))?
}
