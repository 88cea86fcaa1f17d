//! Stages: loops that process a queue on their own thread.
//!
//! A [`Stage`] is divided into steps. On a real machine, a thread runs the steps until the stage
//! ends, and each step waits for work. A simulation runs the steps of all stages of all its
//! processes in turn without waiting, so they share one thread and the simulation controls their
//! order.

use std::fmt;
use std::io;
use std::thread::JoinHandle;

use pulse::Work;

/// Whether a step may wait for work.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Wait {
    /// Waits until there is work, but beats its [`pulse`] or returns after [`pulse::IDLE_BEAT`].
    ForWork,
    /// Returns immediately.
    Never,
}

/// The result of a step.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Step {
    /// The step did some work.
    Worked,
    /// There was no work.
    Idle,
    /// The stage has ended and there will be no more work.
    Ended,
}

/// A processing loop that is divided into steps.
pub trait Stage: Send + 'static {
    /// A short name for threads and traces.
    fn name(&self) -> &str;

    /// What its thread is busy with, for the watchdog. It is busy until the stage ends.
    fn work(&self) -> Work {
        Work::Stage
    }

    /// Processes the queued work.
    fn step(&mut self, wait: Wait) -> Step;
}

/// Runs stages.
pub trait Threads: fmt::Debug + Send + Sync + 'static {
    /// Starts a stage, which runs until it ends.
    fn start(&self, stage: Box<dyn Stage>) -> io::Result<Box<dyn Running>>;

    /// Whether stages run on real threads, so that one thread may do another's work. In a
    /// simulation this must be false, because the simulation controls when a stage works and how
    /// long that takes.
    fn are_real(&self) -> bool {
        false
    }
}

/// A running stage.
pub trait Running: Send + Sync {
    /// Waits until the stage has ended, normally or by a panic.
    fn join(self: Box<Self>);
}

/// Runs each stage on its own thread.
#[derive(Debug, Clone, Copy, Default)]
pub struct SystemThreads;

impl Threads for SystemThreads {
    fn start(&self, mut stage: Box<dyn Stage>) -> io::Result<Box<dyn Running>> {
        let thread = std::thread::Builder::new()
            .name(stage.name().to_owned())
            .spawn(move || {
                let _busy = pulse::busy(stage.work());
                while stage.step(Wait::ForWork) != Step::Ended {
                    pulse::beat();
                }
            })?;
        Ok(Box::new(Thread(thread)))
    }

    fn are_real(&self) -> bool {
        true
    }
}

struct Thread(JoinHandle<()>);

impl Running for Thread {
    fn join(self: Box<Self>) {
        // The panicking thread has already reported the panic.
        let _ = self.0.join();
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc::{Receiver, Sender, channel};

    use super::*;

    struct Echo(Receiver<u32>, Sender<u32>);

    impl Stage for Echo {
        fn name(&self) -> &'static str {
            "echo"
        }

        fn step(&mut self, wait: Wait) -> Step {
            let next = match wait {
                Wait::ForWork => self.0.recv().ok(),
                Wait::Never => self.0.try_recv().ok(),
            };
            match next {
                Some(number) => {
                    self.1.send(number).unwrap();
                    Step::Worked
                }
                None if wait == Wait::Never => Step::Idle,
                None => Step::Ended,
            }
        }
    }

    #[test]
    fn a_thread_steps_its_stage_until_it_ends() {
        let (work, queue) = channel();
        let (done, results) = channel();
        let running = SystemThreads.start(Box::new(Echo(queue, done))).unwrap();
        for number in 0..3 {
            work.send(number).unwrap();
        }
        drop(work);
        running.join();
        assert_eq!(results.iter().collect::<Vec<_>>(), [0, 1, 2]);
    }
}
