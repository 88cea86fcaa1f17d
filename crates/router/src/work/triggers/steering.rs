//! Lets the controls for tests stop, hurry and observe the triggers of a router. Nothing else
//! changes the course of a trigger through it.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock, Weak};

use locks::{Mutex, watch};
use tokio_util::sync::CancellationToken;

use super::Triggers;
use super::run::Run;

type Choice = Box<dyn Fn(&str) -> bool + Send + Sync>;

pub(super) struct Steering {
    /// Triggers run while this token is not cancelled.
    pub(super) permit: watch::Sender<CancellationToken>,
    /// The number of [`Hurry`].
    pub(super) hurry: watch::Sender<usize>,
    runs: Mutex<BTreeMap<String, Weak<Run>>>,
    failure: Mutex<Failure>,
    repeats: OnceLock<Choice>,
}

/// The last failure that no test has been told of.
#[derive(Default)]
struct Failure {
    message: Option<String>,
    /// It has happened since the last [`Hurry`] began.
    is_new: bool,
    /// A batch was dropped since, so no retry will tell.
    is_final: bool,
}

/// While it exists, no batch waits for its window.
pub(crate) struct Hurry(Arc<Triggers>);

impl Drop for Hurry {
    fn drop(&mut self) {
        self.0.steering.hurry.send_modify(|count| *count -= 1);
    }
}

impl Steering {
    pub(super) fn new(closing: &CancellationToken) -> Self {
        Self {
            permit: watch::Sender::new(closing.child_token()),
            hurry: watch::Sender::new(0),
            runs: Mutex::default(),
            failure: Mutex::default(),
            repeats: OnceLock::new(),
        }
    }

    /// The run has claimed its trigger.
    pub(super) fn add(&self, run: &Arc<Run>) {
        let mut runs = self.runs.lock();
        runs.retain(|_, it| it.strong_count() > 0);
        runs.insert(run.trigger.uuid.clone(), Arc::downgrade(run));
    }

    /// Whether a batch that its function has accepted is sent again.
    pub(super) fn repeats(&self, function: &str) -> bool {
        self.repeats.get().is_some_and(|choose| choose(function))
    }

    /// The run has just noted the error of a call.
    pub(super) fn note_failure(&self, run: &Run) {
        let error = run.progress.lock().state.last_error.clone();
        let (function, table) = (&run.trigger.settings.function, &run.trigger.table);
        let mut failure = self.failure.lock();
        failure.message = error.map(|it| format!("function {function} of table {table}: {it}"));
        failure.is_new = true;
    }

    pub(super) fn note_drop(&self) {
        let mut failure = self.failure.lock();
        failure.is_final = failure.message.is_some();
    }
}

impl Triggers {
    /// Lets no further call begin. Calls under way go on, and the triggers save their positions.
    pub(crate) fn stop(&self) {
        self.steering.permit.borrow().cancel();
    }

    pub(crate) fn has_stopped(&self) -> bool {
        self.tasks.is_empty()
    }

    pub(crate) fn resume(&self) {
        self.steering.permit.send_if_modified(|permit| {
            let is_stopped = permit.is_cancelled();
            if is_stopped {
                *permit = self.closing.child_token();
            }
            is_stopped
        });
    }

    /// Also repeats failed calls at once.
    pub(crate) fn hurry(self: &Arc<Self>) -> Hurry {
        self.steering.failure.lock().is_new = false;
        self.steering.hurry.send_modify(|count| *count += 1);
        Hurry(Arc::clone(self))
    }

    /// Returns a failure once, if it has happened since the last hurry began or has lost a batch.
    pub(crate) fn take_failure(&self) -> Option<String> {
        let mut failure = self.steering.failure.lock();
        if !failure.is_new && !failure.is_final {
            return None;
        }
        std::mem::take(&mut *failure).message
    }

    pub(crate) fn forget_failure(&self) {
        *self.steering.failure.lock() = Failure::default();
    }

    /// How far a trigger has come in each unfinished shard, if it runs on this router.
    pub(crate) fn positions(&self, uuid: &str) -> Option<BTreeMap<u32, u64>> {
        let run = self.steering.runs.lock().get(uuid)?.upgrade()?;
        let positions = run.progress.lock().positions.after.clone();
        Some(positions)
    }

    /// From now on, `choose` decides whether a batch reaches its function twice.
    pub(crate) fn repeat_batches(&self, choose: impl Fn(&str) -> bool + Send + Sync + 'static) {
        self.steering.repeats.get_or_init(|| Box::new(choose));
    }
}
