//! Blocking work, such as file access, the state store and long hash computations.
//!
//! A disk that hangs keeps each thread that touches it, also after the caller has given up. A runtime
//! whose pool is used up stops altogether. So each way to block has a share of the pool, and work
//! keeps its place until it returns.
//!
//! The watchdog watches each job. So work that may take seconds must report its steps with
//! [`stint::give_way`], or run [unwatched](pulse::unwatched). Each read of a block is a step.

use std::any::Any;
use std::fmt;

use pulse::Work;
use tokio::sync::Semaphore;
use watchdog::tasks::spawn_owned_on;

const AWAITED_THREADS: usize = 256;
const SPAWNED_THREADS: usize = 512;
const IN_PLACE_THREADS: usize = 128;

static AWAITED: Semaphore = Semaphore::const_new(AWAITED_THREADS);
static SPAWNED: Semaphore = Semaphore::const_new(SPAWNED_THREADS);
static IN_PLACE: Semaphore = Semaphore::const_new(IN_PLACE_THREADS);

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
    /// The size of a server's pool: all shares, and a rest for work that runs one at a time.
    pub const POOL_THREADS: usize = AWAITED_THREADS + SPAWNED_THREADS + IN_PLACE_THREADS + 128;

    /// Like [`Self::in_place`], for work of any number of callers. Returns `None`, without running
    /// the work, if too many threads wait in this way.
    pub fn try_in_place<T>(self, work: impl FnOnce() -> T) -> Option<T> {
        let _place = IN_PLACE.try_acquire().ok()?;
        Some(self.in_place(work))
    }

    /// Like [`Self::try_in_place`], for work that never waits. So it runs in any case.
    pub(crate) fn compute<T>(work: impl FnOnce() -> T) -> T {
        match IN_PLACE.try_acquire() {
            Ok(place) if has_threads() => Self::Threads.in_place(holding(place, work)),
            _ => work(),
        }
    }

    /// Runs short work on the calling thread although it may wait for a disk. Another thread takes
    /// over this thread's other tasks meanwhile, which costs a few microseconds.
    pub fn in_place<T>(self, work: impl FnOnce() -> T) -> T {
        let _busy = pulse::busy(Work::Job);
        match self {
            Self::Threads if has_threads() => tokio::task::block_in_place(work),
            _ => work(),
        }
    }

    /// Starts the work and does not wait for it. The work may be dropped when the runtime shuts
    /// down.
    pub fn spawn(self, runtime: &tokio::runtime::Handle, work: impl FnOnce() + Send + 'static) {
        match self {
            Self::Threads => match SPAWNED.try_acquire() {
                Ok(place) => drop(runtime.spawn_blocking(holding(place, work))),
                Err(_) => drop(spawn_owned_on(runtime, within(&SPAWNED, work))),
            },
            Self::Inline => work(),
        }
    }

    /// Runs the work and waits for its result. If the caller gives up, work that has got a thread
    /// still runs to its end.
    pub async fn run<T: Send + 'static>(
        self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, Panicked> {
        match self {
            Self::Threads => within(&AWAITED, work).await,
            Self::Inline => Ok(work()),
        }
    }
}

/// Whether another thread can take over the tasks of this one.
fn has_threads() -> bool {
    use tokio::runtime::{Handle, RuntimeFlavor};
    Handle::try_current().is_ok_and(|it| it.runtime_flavor() == RuntimeFlavor::MultiThread)
}

async fn within<T: Send + 'static>(
    share: &'static Semaphore,
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, Panicked> {
    let result = within_boxed(share, Box::new(move || Box::new(work()))).await?;
    result.downcast().map(|it| *it).map_err(|_| Panicked)
}

/// Not generic, because tokio generates the code of a task for each type of work.
async fn within_boxed(
    share: &'static Semaphore,
    work: Box<dyn FnOnce() -> Box<dyn Any + Send> + Send>,
) -> Result<Box<dyn Any + Send>, Panicked> {
    let work = holding(share.acquire().await, work);
    tokio::task::spawn_blocking(work)
        .await
        .map_err(|_| Panicked)
}

fn holding<P, T>(place: P, work: impl FnOnce() -> T) -> impl FnOnce() -> T {
    move || {
        let _place = place;
        let _busy = pulse::busy(Work::Job);
        stint::long_work(work)
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;

    #[tokio::test]
    async fn work_keeps_its_place_after_its_caller_has_given_up() {
        static SHARE: Semaphore = Semaphore::const_new(1);
        let (release, disk) = std::sync::mpsc::channel::<()>();
        assert!(within(&SHARE, move || disk.recv()).now_or_never().is_none());
        let (sender, begun) = std::sync::mpsc::channel();
        assert!(
            within(&SHARE, move || sender.send(()))
                .now_or_never()
                .is_none()
        );
        assert!(begun.recv().is_err());
        drop(release);
        assert_eq!(within(&SHARE, || 7).await, Ok(7));
    }
}
