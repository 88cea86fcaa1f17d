//! Runs the log writer, which writes all queued records with one sync.

use std::sync::Arc;
use std::sync::mpsc::Receiver;
use std::time::Duration;

use environment::{Clock, Scheduler, Stage, Step, Wait};
use locks::Mutex;
use storage::log::{LogError, Reclaim};
use tokio::sync::oneshot;

use super::queue::{Gathered, Next, gather, next};
use super::workers::Workers;
use crate::disk_use::LogActivity;
use crate::failure::{Failed, Failure};
use crate::log_writer::{LogJob, LogStep, LogWriter};
use crate::worker::Input;

/// Approximate maximum of bytes per sync. The log accepts at most 1 GiB at once.
const SYNC_BYTES: usize = 64 << 20;
/// A sync of so many bytes that takes longer holds up other shards so much that floods must slow
/// down. A smaller one would not get quicker by that.
const LONG_SYNC_BYTES: usize = 512 << 10;
const LONG_SYNC_MILLIS: u64 = 5;

pub(super) enum LogWork {
    Write {
        job: LogJob,
        /// Notified when the records are durable. Workers get an input instead.
        done: Option<oneshot::Sender<()>>,
    },
    /// It follows the writes that have gathered with it.
    Step {
        step: LogStep,
        done: oneshot::Sender<Reclaim>,
    },
}

impl LogWork {
    fn bytes(&self) -> usize {
        match self {
            Self::Write { job, .. } => job.bytes(),
            Self::Step { .. } => 0,
        }
    }
}

/// See the [module](self).
pub(super) struct LogWrite {
    pub(super) writer: LogWriter,
    pub(super) queue: Receiver<Option<LogWork>>,
    pub(super) workers: Workers,
    /// Notified if the log fails.
    pub(super) failed: Failed,
    pub(super) clock: Arc<dyn Clock>,
    pub(super) scheduler: Scheduler,
    pub(super) activity: Arc<Mutex<LogActivity>>,
}

impl Stage for LogWrite {
    fn name(&self) -> &'static str {
        "log"
    }

    fn step(&mut self, wait: Wait) -> Step {
        let Gathered { work, ended } = match next(&self.queue, wait) {
            Next::One(first) => gather(&self.queue, first, SYNC_BYTES, LogWork::bytes),
            Next::Nothing => return Step::Idle,
            Next::Closed => return Step::Ended,
        };
        if self.run(work).is_err() || ended {
            return Step::Ended;
        }
        Step::Worked
    }
}

impl LogWrite {
    /// Does the work, and notifies its callers.
    fn run(&mut self, work: Vec<LogWork>) -> Result<(), LogError> {
        let (mut jobs, mut callers, mut steps) = (Vec::new(), Vec::new(), Vec::new());
        for one in work {
            match one {
                LogWork::Write { job, done } => {
                    jobs.push(job);
                    callers.extend(done);
                }
                LogWork::Step { step, done } => steps.push((step, done)),
            }
        }
        if !jobs.is_empty() {
            self.write(jobs).inspect_err(|it| self.fail(it))?;
        }
        for done in callers {
            let _ = done.send(());
        }
        for (step, done) in steps {
            let outcome = self.writer.step(step).inspect_err(|it| self.fail(it))?;
            let _ = done.send(outcome);
            self.activity.lock().written_bytes = self.writer.written_bytes();
        }
        Ok(())
    }

    /// Writes the records, and notifies the workers.
    fn write(&mut self, jobs: Vec<LogJob>) -> Result<(), LogError> {
        let bytes: usize = jobs.iter().map(LogJob::bytes).sum();
        let started = self.clock.now().monotonic_millis;
        let tickets = self.writer.run(jobs)?;
        let millis = self.clock.now().monotonic_millis.saturating_sub(started);
        self.count_sync(millis);
        if bytes >= LONG_SYNC_BYTES && millis > LONG_SYNC_MILLIS {
            self.scheduler.note_delay();
        }
        for (worker, ticket) in tickets {
            self.workers.send_to(worker, Input::LogDurable { ticket });
        }
        Ok(())
    }

    fn fail(&self, error: &LogError) {
        let reason = format!("the log has failed: {error}");
        self.failed.tell(Failure::storage(reason));
    }

    /// Most syncs are shorter than the clock's millisecond. The sum is still right, because the
    /// clock advances during a matching share of them.
    fn count_sync(&self, millis: u64) {
        let mut activity = self.activity.lock();
        activity.written_bytes = self.writer.written_bytes();
        activity.syncs += 1;
        activity.sync_time += Duration::from_millis(millis);
    }
}
