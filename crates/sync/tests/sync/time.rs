//! Paused time, in milliseconds since the start of a test.

use std::cell::Cell;
use std::time::Duration;

use environment::{Clock, Now};
use tokio::time::Instant;

pub const SECOND: u64 = 1000;
pub const MINUTE: u64 = 60 * SECOND;
pub const HOUR: u64 = 60 * MINUTE;

thread_local! {
    static START: Cell<Option<Instant>> = const { Cell::new(None) };
}

/// Runs a test on this thread, where its mutant is active.
pub fn paused(test: impl Future<Output = ()>) {
    let mut builder = tokio::runtime::Builder::new_current_thread();
    let runtime = builder.enable_time().start_paused(true).build().unwrap();
    runtime.block_on(async {
        START.set(Some(Instant::now()));
        test.await;
    });
}

pub fn now() -> u64 {
    START.get().unwrap().elapsed().as_millis() as u64
}

pub fn wall() -> u64 {
    1_700_000_000_000 + now()
}

pub async fn sleep(millis: u64) {
    tokio::time::sleep(Duration::from_millis(millis)).await;
}

/// Lets time pass in one step, as if all processes were paused. That saves hours of polling.
pub async fn jump(millis: u64) {
    tokio::time::advance(Duration::from_millis(millis)).await;
}

/// Fails the test if the work hangs.
pub async fn finish<T>(work: impl Future<Output = T>) -> T {
    let limited = tokio::time::timeout(Duration::from_millis(20 * MINUTE), work);
    limited.await.expect("it does not end")
}

/// The clock of one process. Its monotonic time means nothing to the next process.
#[derive(Debug)]
pub struct ProcessClock {
    pub started: u64,
}

impl Clock for ProcessClock {
    fn now(&self) -> Now {
        Now {
            monotonic_millis: now() - self.started,
            wall_millis: wall(),
        }
    }
}
