//! The ways to run a task in a server, so that none ends unnoticed. Clippy refuses tokio's own.
//!
//! | the task | runs by | after a panic |
//! |---|---|---|
//! | a background loop | [`spawn_loop`], [`restarting`] | starts again after a growing pause |
//! | work that its owner starts again | [`surviving`] | ends after that pause |
//! | serves one request, connection or session | [`spawn_owned`] | only its owner fails |
//! | can't start again | `environment::Vital` | the process exits |
//!
//! `status` names the first two after a panic. They don't end the process, because one bad shard
//! would then end all three of its servers.

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

use futures::FutureExt as _;
use locks::Mutex;
use tokio::runtime::Handle;
use tokio::task::JoinHandle;
use tokio::time::Instant;

const FIRST_PAUSE: Duration = Duration::from_secs(1);
const LONGEST_PAUSE: Duration = Duration::from_secs(30);
/// A panic is reported for this long. After that, the pauses begin anew.
const REPORTED_FOR: Duration = Duration::from_mins(15);

/// By the name of the task.
static PANICS: Mutex<BTreeMap<&'static str, Panics>> = Mutex::new(BTreeMap::new());

#[derive(Clone, Copy)]
struct Panics {
    count: u64,
    last: Instant,
    pause: Duration,
}

/// Starts a task whose end its owner notices: by this handle, a dropped reply or a closed socket.
pub fn spawn_owned<T: Send + 'static>(
    task: impl Future<Output = T> + Send + 'static,
) -> JoinHandle<T> {
    tokio::spawn(task)
}

/// Like [`spawn_owned`], from any thread.
pub fn spawn_owned_on<T: Send + 'static>(
    runtime: &Handle,
    task: impl Future<Output = T> + Send + 'static,
) -> JoinHandle<T> {
    runtime.spawn(task)
}

/// Runs [`restarting`] in a task of its own.
pub fn spawn_loop<F>(
    name: &'static str,
    start: impl FnMut() -> F + Send + 'static,
) -> JoinHandle<F::Output>
where
    F: Future<Output: Send> + Send + 'static,
{
    tokio::spawn(restarting(name, start))
}

/// Runs a loop until it returns, and starts it again after each panic.
///
/// The loop must not assume that it runs for the first time. What it has told others still holds.
pub async fn restarting<F: Future>(name: &'static str, mut start: impl FnMut() -> F) -> F::Output {
    loop {
        if let Some(output) = surviving(name, start()).await {
            return output;
        }
    }
}

/// Like [`restarting`], for the loop of a thread.
pub fn restarting_on_thread<T>(name: &'static str, mut run: impl FnMut() -> T) -> T {
    loop {
        match catch_unwind(AssertUnwindSafe(&mut run)) {
            Ok(output) => return output,
            Err(_) => std::thread::sleep(note_panic(name)),
        }
    }
}

/// Runs work once. If it panics, reports that, pauses, and returns `None`.
pub fn surviving<F: Future>(
    name: &'static str,
    work: F,
) -> impl Future<Output = Option<F::Output>> {
    // Each wrapper would otherwise hold another copy of a large future.
    let work = AssertUnwindSafe(Box::pin(work));
    async move {
        if let Ok(output) = work.catch_unwind().await {
            return Some(output);
        }
        tokio::time::sleep(note_panic(name)).await;
        None
    }
}

/// Reports the panic of a task that its owner starts again. Returns how long to pause before that.
pub fn note_panic(name: &'static str) -> Duration {
    let now = Instant::now();
    let mut all = PANICS.lock();
    let earlier = all.get(name);
    let pause = match earlier {
        Some(it) if now < it.last + REPORTED_FOR => (2 * it.pause).min(LONGEST_PAUSE),
        _ => FIRST_PAUSE,
    };
    let count = earlier.map_or(1, |it| it.count + 1);
    all.insert(
        name,
        Panics {
            count,
            last: now,
            pause,
        },
    );
    drop(all);
    tracing::error!("the task for {name} has panicked, and starts again");
    pause
}

/// The panics of all lasting tasks since the process began.
pub fn panic_count() -> u64 {
    PANICS.lock().values().map(|it| it.count).sum()
}

/// Names the tasks that have recently panicked.
pub(crate) fn troubles() -> Vec<String> {
    let mut recent = PANICS.lock().clone();
    recent.retain(|_, it| it.last.elapsed() < REPORTED_FOR);
    let describe = |(name, panics): (&str, Panics)| {
        let times = match panics.count {
            1 => "once".to_owned(),
            many => format!("{many} times"),
        };
        format!("the task for {name} has panicked {times} and was restarted: see the log")
    };
    recent.into_iter().map(describe).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_loop_starts_again_after_growing_pauses_and_is_named_for_a_while() {
        let begun = Instant::now();
        let mut starts = Vec::new();
        let start = || {
            starts.push(begun.elapsed().as_secs());
            let attempt = starts.len();
            async move { assert!(attempt > 7, "on purpose") }
        };
        restarting("this test", start).await;
        assert_eq!(starts, [0, 1, 3, 7, 15, 31, 61, 91]);
        let named = "the task for this test has panicked 7 times and was restarted: see the log";
        assert_eq!(troubles(), [named]);

        tokio::time::advance(REPORTED_FOR).await;
        assert!(troubles().is_empty());
        assert_eq!(note_panic("this test"), FIRST_PAUSE);
        assert_eq!(panic_count(), 8);
    }
}
