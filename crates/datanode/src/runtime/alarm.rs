//! Reports stages that panic. Without one of its stages, a node would look alive but serve nothing.

use environment::{Stage, Step, Wait};

use crate::failure::{Failed, Failure};

/// A stage that reports its own panic.
pub(super) struct Guarded<S> {
    stage: S,
    _alarm: Alarm,
}

impl<S: Stage> Guarded<S> {
    /// `failed` is notified if the stage panics.
    pub(super) fn new(stage: S, failed: Failed) -> Self {
        let alarm = Alarm::new(stage.name().to_owned(), failed);
        Self {
            stage,
            _alarm: alarm,
        }
    }
}

impl<S: Stage> Stage for Guarded<S> {
    fn name(&self) -> &str {
        self.stage.name()
    }

    fn work(&self) -> pulse::Work {
        self.stage.work()
    }

    fn step(&mut self, wait: Wait) -> Step {
        self.stage.step(wait)
    }
}

/// Reports a panic when it is dropped while its thread panics. The thread that runs a stage drops
/// the stage in that case.
pub(super) struct Alarm {
    name: String,
    failed: Failed,
}

impl Alarm {
    /// `failed` is notified if the alarm is dropped during a panic.
    pub(super) fn new(name: String, failed: Failed) -> Self {
        Self { name, failed }
    }
}

impl Drop for Alarm {
    fn drop(&mut self) {
        if std::thread::panicking() {
            let reason = format!("the thread `{}` has panicked", self.name);
            self.failed.tell(Failure::broken(reason));
        }
    }
}

#[cfg(test)]
mod tests {
    use environment::{SystemThreads, Threads};

    use super::*;

    struct Unlucky;

    impl Stage for Unlucky {
        fn name(&self) -> &'static str {
            "unlucky"
        }

        fn step(&mut self, _: Wait) -> Step {
            panic!("for the test")
        }
    }

    #[test]
    fn a_thread_that_panics_ends_the_node() {
        let failed = Failed::default();
        let guarded = Guarded::new(Unlucky, failed.clone());
        SystemThreads.start(Box::new(guarded)).unwrap().join();
        let expected = Failure::broken("the thread `unlucky` has panicked");
        assert_eq!(failed.get(), Some(expected));
    }
}
