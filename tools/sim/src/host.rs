//! A machine that runs one process, with its own runtime, stages and clocks.
//!
//! Each process has a tokio runtime whose clock is paused. In each step the runtime does the work
//! that is ready. Then its clock advances by one step, adjusted for the drift of the host's clock.
//! After that the stages run, each as often as its simulated disk or processor allows.
//!
//! To kill a process, the simulation drops its runtime and its stages between two steps. No code of
//! the process runs any more. To pause it, the simulation skips its steps.

mod clock;
mod stages;

use std::sync::Arc;
use std::time::Duration;

use environment::{Environment, Limits, Offload, Scheduler};
use locks::Mutex;
use tokio::runtime::{Builder, Runtime};
use tokio::sync::Notify;

pub use self::clock::HostClock;
use self::stages::Stages;
use crate::STEP_MICROS;
use crate::network::{HostId, SimulatedNetwork};
use crate::rng::Rng;

/// The reason of a process that ended because it was asked to.
pub const STOPPED: &str = "it was asked to";

pub struct Host {
    id: HostId,
    clock: HostClock,
    limits: Limits,
    process: Option<Process>,
    paused: bool,
    /// The speed of this host's stages.
    pub speed: Speed,
    /// The last time at which its disk hung, in microseconds.
    hung_at: Option<u64>,
    rng: Rng,
}

/// The average time that a stage needs for one piece of work, in microseconds.
#[derive(Debug, Clone, Copy)]
pub struct Speed {
    /// Writing to the log and syncing it.
    pub log: u64,
    /// Applying the entries that one turn of the worker has committed.
    pub apply: u64,
    /// Making the state store durable.
    pub store: u64,
}

/// A data node that gives up on its disk hands its shards over first. It ends within this time.
const ENDING_MICROS: u64 = 5_000_000;

/// Longer than any run.
const FOREVER: u64 = 1 << 40;

impl Speed {
    /// The disk hangs.
    pub const NONE: Self = Self {
        log: FOREVER,
        apply: FOREVER,
        store: FOREVER,
    };

    /// Whether the disk hangs.
    pub fn is_none(self) -> bool {
        self.log == FOREVER
    }
}

impl Default for Speed {
    fn default() -> Self {
        Self {
            log: 500,
            apply: 100,
            store: 5_000,
        }
    }
}

struct Process {
    runtime: Runtime,
    stages: Stages,
    /// The host's clock when the runtime's clock was last advanced.
    moved_millis: u64,
    /// Whether it has missed a step since then.
    was_paused: bool,
    exit: Exit,
}

/// A process reports here that it has ended, and why. It also learns here that it should end.
#[derive(Clone, Default)]
pub struct Exit {
    reason: Arc<Mutex<Option<String>>>,
    asked: Arc<Notify>,
}

impl Exit {
    /// Reports that the process has ended.
    pub fn with(&self, reason: impl Into<String>) {
        self.reason.lock().get_or_insert(reason.into());
    }

    /// Waits until the process is asked to end (SIGTERM).
    pub async fn asked(&self) {
        self.asked.notified().await;
    }

    fn reason(&self) -> Option<String> {
        self.reason.lock().clone()
    }
}

impl Host {
    pub fn new(id: HostId, limits: Limits, rng: Rng) -> Self {
        Self {
            id,
            clock: HostClock::default(),
            limits,
            process: None,
            paused: false,
            speed: Speed::default(),
            hung_at: None,
            rng,
        }
    }

    pub fn id(&self) -> HostId {
        self.id
    }

    pub fn clock(&self) -> &HostClock {
        &self.clock
    }

    /// Whether a hanging disk can be the reason for a process that ends now.
    pub fn has_just_hung(&self, now_micros: u64) -> bool {
        self.hung_at
            .is_some_and(|at| now_micros <= at + ENDING_MICROS)
    }

    /// Whether a process runs here, paused or not.
    pub fn is_up(&self) -> bool {
        self.process.is_some()
    }

    pub fn is_paused(&self) -> bool {
        self.paused
    }

    /// Pauses or continues the process.
    pub fn pause(&mut self, paused: bool) {
        self.paused = paused;
    }

    /// Starts a process. `main` receives the simulated environment and an [`Exit`] to report its
    /// end.
    pub fn start<F>(
        &mut self,
        network: &SimulatedNetwork,
        main: impl FnOnce(Environment, Exit) -> F,
    ) where
        F: Future<Output = ()> + Send + 'static,
    {
        let built = Builder::new_current_thread()
            .enable_time()
            .start_paused(true)
            .build();
        let Ok(runtime) = built else { return };
        let stages = Stages::new(self.rng.split());
        let exit = Exit::default();
        let environment = Environment {
            clock: Arc::new(self.clock.clone()),
            network: Arc::new(network.start(self.id)),
            threads: Arc::new(stages.clone()),
            offload: Offload::Inline,
            scheduler: Scheduler::new(self.limits),
        };
        let main = main(environment, exit.clone());
        runtime.spawn(main);
        self.paused = false;
        self.process = Some(Process {
            runtime,
            stages,
            moved_millis: self.clock.monotonic_millis(),
            was_paused: false,
            exit,
        });
    }

    /// Asks the process to end (SIGTERM). The process reports when it has ended.
    pub fn ask_to_end(&self) {
        if let Some(process) = &self.process {
            process.exit.asked.notify_one();
        }
    }

    /// Kills the process at once. The caller must end its network and its ZooKeeper session first,
    /// so that dropped objects can't send anything.
    pub fn kill(&mut self) {
        self.paused = false;
        if let Some(process) = self.process.take() {
            {
                let _context = process.runtime.enter();
                process.stages.clear();
            }
            process.runtime.shutdown_background();
        }
    }

    /// Advances the host by one step. Returns the reason if the process has ended by itself.
    pub fn step(&mut self, now_micros: u64) -> Option<String> {
        self.clock.advance(STEP_MICROS);
        let process = self.process.as_mut()?;
        let was_paused = std::mem::replace(&mut process.was_paused, self.paused);
        if self.paused {
            return None;
        }
        let now_millis = self.clock.monotonic_millis();
        let behind = now_millis.saturating_sub(process.moved_millis);
        process.moved_millis = now_millis;
        let step = Duration::from_millis(behind);
        let _span = tracing::error_span!("host", id = self.id.0).entered();
        process.runtime.block_on(async move {
            if was_paused {
                // Its clock jumps before any task runs. Otherwise a timer that a task sets now would
                // count from the start of the pause, and end too early.
                tokio::time::advance(step).await;
            } else if !step.is_zero() {
                tokio::time::sleep(step).await;
            }
        });
        let _context = process.runtime.enter();
        if self.speed.is_none() {
            self.hung_at = Some(now_micros);
        }
        process.stages.step(now_micros, self.speed);
        process.exit.reason()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::trace::Trace;

    #[test]
    fn a_timer_that_is_set_after_a_pause_takes_its_whole_time() {
        const TIMER: Duration = Duration::from_millis(22);
        for paused_steps in 0..20 {
            let mut host = Host::new(HostId(1), Limits::default(), Rng::new(1, "host"));
            let network = SimulatedNetwork::new(1, Trace::default());
            host.start(&network, |_, exit| async move {
                tokio::time::sleep(TIMER).await;
                exit.with("the timer has ended");
            });
            host.pause(true);
            for _ in 0..paused_steps {
                host.step(0);
            }
            host.pause(false);
            let steps = (1..100).find(|_| host.step(0).is_some()).unwrap();
            let taken = Duration::from_micros(steps * STEP_MICROS);
            assert!(taken >= TIMER, "{taken:?} after {paused_steps} steps");
        }
    }
}
