//! Tasks that a node or router needs. If such a task ended, the process would seem alive without
//! working: it would stay registered but not answer, or answer but miss changes of tables. So the
//! process exits with an error, and a service manager restarts it.
//!
//! | the task | the process |
//! |---|---|
//! | returns an error | exits with that error |
//! | ends before the shutdown has started | exits with the task's name |
//! | panics | exits with the task's name; the panic itself is in the log |
//! | ends during the shutdown | continues the normal shutdown |

use std::panic::AssertUnwindSafe;

use futures::FutureExt as _;
use locks::watch;
use tokio::task::JoinHandle;
use watchdog::tasks::spawn_owned;

/// Supervises one such task.
pub struct Vital {
    name: &'static str,
    stop: watch::Receiver<bool>,
    fail: watch::Sender<Option<String>>,
}

impl Vital {
    /// `fail` receives the reason for the exit, unless `stop` shows that the process is shutting
    /// down.
    pub fn new(
        name: &'static str,
        stop: &watch::Receiver<bool>,
        fail: &watch::Sender<Option<String>>,
    ) -> Self {
        let (stop, fail) = (stop.clone(), fail.clone());
        Self { name, stop, fail }
    }

    /// Starts the task.
    pub fn spawn(
        self,
        task: impl Future<Output = Result<(), String>> + Send + 'static,
    ) -> JoinHandle<()> {
        spawn_owned(self.watch(task))
    }

    async fn watch(self, task: impl Future<Output = Result<(), String>>) {
        // The task's state is not used after a panic, so it may be inconsistent.
        let reason = match AssertUnwindSafe(task).catch_unwind().await {
            Ok(Ok(())) if *self.stop.borrow() => return,
            Ok(Ok(())) => format!("{} has ended unexpectedly", self.name),
            Ok(Err(reason)) => reason,
            Err(_) => format!("{} has panicked", self.name),
        };
        // Keeps only the first reason, because later failures are its consequences.
        self.fail.send_if_modified(|told| {
            let first = told.is_none();
            told.get_or_insert(reason);
            first
        });
    }
}

#[cfg(test)]
mod tests {
    use std::future::ready;

    use super::*;

    async fn told(stopped: bool, task: impl Future<Output = Result<(), String>>) -> Option<String> {
        let (_stop, stopping) = watch::channel(stopped);
        let (fail, failed) = watch::channel(None);
        Vital::new("the task", &stopping, &fail).watch(task).await;
        failed.borrow().clone()
    }

    #[tokio::test]
    async fn an_error_is_the_node_s() {
        let error = Err("no more".to_owned());
        assert_eq!(told(false, ready(error)).await.unwrap(), "no more");
    }

    #[tokio::test]
    async fn an_end_that_nobody_has_asked_for_ends_the_node() {
        let reason = told(false, ready(Ok(()))).await.unwrap();
        assert_eq!(reason, "the task has ended unexpectedly");
        assert_eq!(told(true, ready(Ok(()))).await, None);
    }

    #[tokio::test]
    async fn a_panic_ends_the_node() {
        for stopped in [false, true] {
            let reason = told(stopped, async { panic!("on purpose") }).await.unwrap();
            assert_eq!(reason, "the task has panicked");
        }
    }

    #[tokio::test]
    async fn what_was_first_is_the_reason() {
        let (_stop, stopping) = watch::channel(false);
        let (fail, failed) = watch::channel(None);
        for reason in ["first", "second"] {
            let vital = Vital::new("the task", &stopping, &fail);
            vital.watch(ready(Err(reason.to_owned()))).await;
        }
        assert_eq!(failed.borrow().as_deref(), Some("first"));
    }
}
