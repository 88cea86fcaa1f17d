//! Triggers send the records of a stream to a function: at least once, and in order for each key.
//!
//! A trigger is a few records in ZooKeeper. One of the routers that have its function *owns* it. The
//! owner saves a position only after the function has accepted the records before it. So a router's
//! death repeats records, and skips none. The crate [`::triggers`] has Lambda's rules.
//!
//! | part | does |
//! |---|---|
//! | [`calls`] | serves Lambda's calls, and checks rights |
//! | [`records`] | creates, reads, updates and deletes each trigger's [record] |
//! | [`start`] | finds the first [positions] |
//! | [`supervisor`] | follows the records, and starts a runner for each trigger of this router |
//! | [`runner`] | holds the [claim], starts a task for each shard, and saves what they [note](run) |
//! | [`shard`] | that task. It uses the [reader] and the [sender] |
//! | [`budget`] | bounds the memory of all triggers together |
//! | [`steering`], [`saved`] | let the controls for tests stop, hurry and replace the triggers |

mod budget;
pub(crate) mod calls;
mod claim;
mod positions;
mod reader;
mod record;
mod records;
mod run;
mod runner;
pub(crate) mod saved;
mod sender;
mod shard;
mod start;
pub(crate) mod steering;
pub(crate) mod supervisor;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use locks::{Mutex, watch};
use tokio::sync::Semaphore;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tracing::warn;

use self::budget::Budget;
use self::record::{Known, Trigger};
use self::steering::Steering;
use crate::core::functions::Function;

/// How long a router that shuts down waits for its calls.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(3);

/// What all triggers in one router share. It outlives sessions.
pub(crate) struct Triggers {
    budget: Arc<Budget>,
    /// All triggers of the cluster, by their UUIDs.
    known: watch::Sender<BTreeMap<String, Known>>,
    /// The permits for calls, by target.
    calls: Mutex<BTreeMap<String, Arc<Semaphore>>>,
    /// Keeps this router's changes of the records from competing with each other.
    changing: tokio::sync::Mutex<()>,
    closing: CancellationToken,
    tasks: TaskTracker,
    steering: Steering,
}

impl Triggers {
    /// The records and events of all triggers may take `memory` bytes.
    pub(crate) fn new(memory: usize) -> Self {
        let closing = CancellationToken::new();
        Self {
            steering: Steering::new(&closing),
            budget: Budget::new(memory),
            known: watch::Sender::default(),
            calls: Mutex::default(),
            changing: tokio::sync::Mutex::default(),
            closing,
            tasks: TaskTracker::new(),
        }
    }

    /// The UUID of each trigger that this router knows, and a number that rises with each update.
    pub(crate) fn versions(&self) -> Vec<(String, u64)> {
        let known = self.known.borrow();
        let triggers = known.values().map(|it| &it.trigger);
        triggers
            .map(|it| (it.uuid.clone(), it.modified_millis))
            .collect()
    }

    /// A trigger as the catalogue in the backup store has it.
    pub(crate) fn for_catalogue(&self, uuid: &str) -> Option<backup::catalogue::Trigger> {
        let known = self.known.borrow();
        let trigger = &known.get(uuid)?.trigger;
        Some(backup::catalogue::Trigger {
            table: trigger.table_id,
            stream: trigger.stream,
            function: trigger.settings.function.clone(),
            is_enabled: trigger.settings.enabled,
            awaits_enabling: false,
            settings: serde_json::json!(trigger.settings),
        })
    }

    /// The permits for calls to a function's target.
    fn calls_to(&self, function: &Function) -> Arc<Semaphore> {
        let mut all = self.calls.lock();
        // Each trigger has two targets at most, so the others are those of deleted ones.
        if all.len() > 2 * records::MAX_TRIGGERS {
            all.retain(|_, it| Arc::strong_count(it) > 1);
        }
        let permits = function.max_calls.clamp(1, Semaphore::MAX_PERMITS);
        let calls = all.entry(function.target.clone());
        Arc::clone(calls.or_insert_with(|| Arc::new(Semaphore::new(permits))))
    }

    /// Stops this router's triggers, so that others can go on at once and repeat nothing.
    pub(crate) async fn release(&self) {
        self.closing.cancel();
        self.tasks.close();
        if timeout(RELEASE_TIMEOUT, self.tasks.wait()).await.is_err() {
            warn!("some triggers were not released in time: their last batches will be sent again");
        }
    }
}
