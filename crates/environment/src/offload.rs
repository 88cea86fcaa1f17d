//! Blocking work, such as file access, the state store and long hash computations.

use std::fmt;

/// Where blocking work runs, so that it does not delay other tasks.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Offload {
    /// On the runtime's thread pool for blocking work.
    #[default]
    Threads,
    /// Immediately on the calling thread. For simulations, where nothing really blocks and the
    /// order must not depend on threads.
    Inline,
}

/// The work has panicked.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Panicked;

impl fmt::Display for Panicked {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the work has panicked")
    }
}

impl std::error::Error for Panicked {}

impl Offload {
    /// Runs short work on the calling thread although it may wait for a disk. Another thread takes
    /// over this thread's other tasks meanwhile, which costs a few microseconds.
    pub fn in_place<T>(self, work: impl FnOnce() -> T) -> T {
        use tokio::runtime::{Handle, RuntimeFlavor};
        let flavor = Handle::try_current().map(|runtime| runtime.runtime_flavor());
        match (self, flavor) {
            (Self::Threads, Ok(RuntimeFlavor::MultiThread)) => tokio::task::block_in_place(work),
            _ => work(),
        }
    }

    /// Starts the work and does not wait for it. The work may be dropped when the runtime shuts
    /// down.
    pub fn spawn(self, runtime: &tokio::runtime::Handle, work: impl FnOnce() + Send + 'static) {
        match self {
            Self::Threads => drop(runtime.spawn_blocking(work)),
            Self::Inline => work(),
        }
    }

    /// Runs the work and waits for its result. If the caller gives up, the work still runs to its
    /// end.
    pub async fn run<T: Send + 'static>(
        self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, Panicked> {
        match self {
            Self::Threads => tokio::task::spawn_blocking(work)
                .await
                .map_err(|_| Panicked),
            Self::Inline => Ok(work()),
        }
    }
}
