//! The watchdog's thread. It waits for no task, no disk and no lock of the rest of the process.

use std::io;
use std::thread::sleep;
use std::time::{Duration, Instant};

use pulse::{Reading, Work};
use tokio::runtime::Handle;

use crate::board::{self, Report};
use crate::standstill::{ROUND, Standstill};
use crate::tasks;
use crate::verdict::{Facts, Limit, Verdict};

/// The rounds for an orderly shutdown. That closes the sockets, which a thread that hangs in the
/// kernel would keep open after an exit.
const SHUTDOWN_ROUNDS: u32 = 5;

pub struct Options {
    pub runtime: Handle,
    /// The process exits after a standstill of this length, or up to half as long again. With
    /// `None` it only reports.
    pub exit_after: Option<Duration>,
    /// A random number, which chooses the time within that range.
    pub random: u32,
    /// Ends the process at once, with this reason.
    pub exit: fn(&str) -> !,
}

/// Starts the watchdog. It runs until the process ends.
pub fn start(options: Options) -> io::Result<()> {
    let thread = std::thread::Builder::new().name("watchdog".to_owned());
    thread.spawn(move || {
        let reason = tasks::restarting_on_thread("the watchdog", || watch(&options));
        for _ in 0..SHUTDOWN_ROUNDS {
            sleep(ROUND);
        }
        (options.exit)(&reason)
    })?;
    Ok(())
}

/// Returns the reason when the process must exit.
fn watch(options: &Options) -> String {
    let limit = options.exit_after.map(|after| {
        let rounds = u32::try_from(after.as_secs()).unwrap_or(u32::MAX);
        let jitter = options.random % (rounds / 2 + 1);
        Limit { rounds, jitter }
    });
    let mut standstill = Standstill::default();
    loop {
        let begun = Instant::now();
        sleep(ROUND);
        let mut readings = pulse::read_all();
        readings.extend(read_runtime(&options.runtime));
        let now = Instant::now();
        let facts = Facts {
            limit,
            parts: standstill.count(readings, now - begun),
            runtime_threads: options.runtime.metrics().num_workers(),
            peers: board::PEERS.at(now),
            restart: board::RESTART.at(now),
        };
        if facts
            .parts
            .iter()
            .any(|it| it.work == Work::Runtime && it.rounds > 0)
        {
            // While all other threads sleep, none serves timers and sockets. A new task wakes one.
            tasks::spawn_owned_on(&options.runtime, async {});
        }
        let report = Report::new(&facts.parts, facts.verdict());
        announce(&report);
        if report.verdict == Verdict::Exit {
            return report.about_stuck().unwrap_or_default();
        }
    }
}

/// The pulses of the runtime's threads that are not parked, from tokio's own counters.
fn read_runtime(runtime: &Handle) -> Vec<Reading> {
    let metrics = runtime.metrics();
    let read = |thread| {
        let parks_and_wakes = metrics.worker_park_unpark_count(thread);
        let busy_nanos = metrics.worker_total_busy_duration(thread).as_nanos() as u64;
        parks_and_wakes.is_multiple_of(2).then(|| Reading {
            work: Work::Runtime,
            id: thread as u64,
            steps: parks_and_wakes.wrapping_add(busy_nanos),
            thread: String::new(),
        })
    };
    (0..metrics.num_workers()).filter_map(read).collect()
}

/// Publishes and logs a report, if it is new.
fn announce(report: &Report) {
    let last = board::report();
    if *report == last {
        return;
    }
    report.clone().publish();
    let logged = last.troubles();
    for trouble in report.troubles().iter().filter(|it| !logged.contains(it)) {
        tracing::warn!("{trouble}");
    }
    if report.stuck.is_empty() && !last.stuck.is_empty() {
        tracing::info!("all parts of the process make progress again");
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc::channel;

    use super::*;

    #[test]
    fn a_thread_of_the_runtime_stands_still_only_while_a_task_blocks_it() {
        let mut builder = tokio::runtime::Builder::new_multi_thread();
        let runtime = builder.worker_threads(1).build().unwrap();
        let read = || read_runtime(runtime.handle());
        let wait_until = |condition: &dyn Fn() -> bool| {
            let begun = Instant::now();
            while !condition() {
                assert!(begun.elapsed() < Duration::from_mins(1), "{:?}", read());
                std::thread::yield_now();
            }
        };
        wait_until(&|| read().is_empty());

        let (announce, begun) = channel();
        let (release, released) = channel();
        runtime.spawn(async move {
            announce.send(()).unwrap();
            released.recv().unwrap();
            loop {
                tokio::task::consume_budget().await;
            }
        });
        begun.recv().unwrap();
        let blocked = read();
        assert_eq!(blocked.len(), 1);
        assert_eq!(read(), blocked);

        release.send(()).unwrap();
        wait_until(&|| read() != blocked);
    }
}
