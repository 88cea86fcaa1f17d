//! The stages of a process. They run in the order in which they were started, each at its own
//! speed.

use std::fmt;
use std::io;
use std::sync::Arc;

use environment::{Running, Stage, Step, Threads, Wait};
use locks::Mutex;

use super::Speed;
use crate::STEP_MICROS;
use crate::rng::Rng;

/// Maximum number of pieces of work that a stage completes in one step.
const PIECES: usize = 64;

/// Clones share the same stages.
#[derive(Clone)]
pub(super) struct Stages {
    slots: Arc<Mutex<Vec<Arc<Mutex<Slot>>>>>,
    rng: Arc<Mutex<Rng>>,
}

struct Slot {
    stage: Option<Box<dyn Stage>>,
    /// The stage is busy until this time.
    busy_until: u64,
    /// The current duration of one piece of work.
    takes: u64,
}

impl fmt::Debug for Stages {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Stages")
    }
}

impl Stages {
    pub(super) fn new(rng: Rng) -> Self {
        Self {
            slots: Arc::default(),
            rng: Arc::new(Mutex::new(rng)),
        }
    }

    pub(super) fn clear(&self) {
        let slots = std::mem::take(&mut *self.slots.lock());
        for slot in slots {
            let stage = slot.lock().stage.take();
            drop(stage);
        }
    }

    /// Runs every stage for one step of time.
    pub(super) fn step(&self, now: u64, speed: Speed) {
        let slots = self.slots.lock().clone();
        for slot in slots {
            let mut slot = slot.lock();
            let Slot {
                stage,
                busy_until,
                takes: took,
            } = &mut *slot;
            let Some(running) = stage else { continue };
            let takes = time_of(running.name(), speed);
            if takes < *took {
                // Work that began while the stage was slow finishes at the current speed.
                *busy_until = (*busy_until).min(now + takes);
            }
            *took = takes;
            for _ in 0..PIECES {
                if *busy_until > now {
                    break;
                }
                match running.step(Wait::Never) {
                    Step::Worked if takes > 0 => {
                        let from = (*busy_until).max(now.saturating_sub(STEP_MICROS));
                        *busy_until = from + self.rng.lock().around(takes);
                    }
                    // A worker takes all available work at once. Work that arrives meanwhile waits
                    // for its next turn.
                    Step::Worked | Step::Idle => break,
                    Step::Ended => {
                        *stage = None;
                        break;
                    }
                }
            }
        }
    }
}

/// The time that a stage needs for one piece of work.
fn time_of(stage: &str, speed: Speed) -> u64 {
    match stage {
        "log" => speed.log,
        "store-sync" => speed.store,
        name if name.starts_with("apply") => speed.apply,
        "log-reader" => 200,
        _ => 0,
    }
}

impl Threads for Stages {
    fn start(&self, stage: Box<dyn Stage>) -> io::Result<Box<dyn Running>> {
        let slot = Slot {
            stage: Some(stage),
            busy_until: 0,
            takes: 0,
        };
        let slot = Arc::new(Mutex::new(slot));
        self.slots.lock().push(slot.clone());
        Ok(Box::new(RunningStage(slot)))
    }
}

struct RunningStage(Arc<Mutex<Slot>>);

impl Running for RunningStage {
    /// Completes the remaining work of the stage. No other stage can add work meanwhile.
    fn join(self: Box<Self>) {
        let mut slot = self.0.lock();
        if let Some(mut stage) = slot.stage.take() {
            while stage.step(Wait::Never) == Step::Worked {}
        }
    }
}
