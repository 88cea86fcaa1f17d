//! Runs many seeds, each in its own process. Some libraries keep counters in statics, and a run
//! that hangs or panics must not affect the others.

use std::io::Read;
use std::process::{Command, Stdio};
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use sim::run::{Failure, Report};
use sim::scenario;

use crate::Arguments;
use crate::summary::{RunResult, Summary};

/// The time after which a run counts as hanging. It is long, because `scripts/test` runs the
/// simulation at the lowest priority beside other tests.
const LONGEST: Duration = Duration::from_secs(1200);
/// The interval of progress messages.
const PROGRESS: Duration = Duration::from_secs(10);

/// Runs the seeds in parallel. Stops at the first failure, unless the arguments say otherwise.
pub(crate) fn run(arguments: &Arguments, seed_of: impl Fn(u64) -> u64 + Sync) -> Summary {
    let begun = Instant::now();
    let end = arguments
        .minutes
        .map(|minutes| begun + Duration::from_secs(60 * minutes));
    let next = AtomicU64::new(0);
    let failed = AtomicBool::new(false);
    let summary = Mutex::new(Summary::new(arguments));
    let shown = Mutex::new(begun);
    std::thread::scope(|scope| {
        for _ in 0..jobs(arguments) {
            scope.spawn(|| {
                loop {
                    let late = end.is_some_and(|end| Instant::now() >= end);
                    let stop = failed.load(Ordering::Relaxed) && !arguments.keep_going;
                    let number = next.fetch_add(1, Ordering::Relaxed);
                    if late || stop || number >= arguments.seeds {
                        return;
                    }
                    let outcome = one(arguments, seed_of(number));
                    if outcome.is_failure() {
                        failed.store(true, Ordering::Relaxed);
                    }
                    let Ok(mut summary) = summary.lock() else {
                        return;
                    };
                    // Failures are printed at once and again at the end, because a command that
                    // continues may take hours.
                    if arguments.keep_going && outcome.is_failure() {
                        eprint!("{}", summary.violation(&outcome));
                    }
                    summary.add(outcome, begun.elapsed());
                    if let Ok(mut shown) = shown.lock()
                        && shown.elapsed() >= PROGRESS
                    {
                        *shown = Instant::now();
                        eprintln!("{}", summary.progress());
                    }
                }
            });
        }
    });
    summary
        .into_inner()
        .unwrap_or_else(std::sync::PoisonError::into_inner)
}

/// The number of runs at the same time.
pub(crate) fn jobs(arguments: &Arguments) -> usize {
    let processors = || std::thread::available_parallelism().map_or(1, std::num::NonZero::get);
    arguments.jobs.unwrap_or_else(processors).max(1)
}

/// Runs one seed in a child process.
pub(crate) fn one(arguments: &Arguments, seed: u64) -> RunResult {
    let name = match &arguments.scenario {
        Some(name) => name.clone(),
        None => scenario::of_seed(seed).name.to_owned(),
    };
    let report = child(arguments, seed, &name).unwrap_or_else(|detail| Report {
        failure: Some(Failure {
            property: "runs-to-its-end".to_owned(),
            detail,
            micros: 0,
        }),
        ..Report::default()
    });
    RunResult {
        seed,
        scenario: name,
        report,
    }
}

fn child(arguments: &Arguments, seed: u64, scenario: &str) -> Result<Report, String> {
    // This path leads to the running binary, also after a build has replaced its file.
    let mut command = Command::new("/proc/self/exe");
    command.args(["--one", "--from", &seed.to_string(), "--scenario", scenario]);
    if let Some(mutant) = &arguments.mutant {
        command.args(["--mutant", mutant]);
        command.args(arguments.clients_only.then_some("--clients-only"));
    }
    let mut child = command
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .map_err(|error| error.to_string())?;
    let (stdout, stderr) = (read_all(child.stdout.take()), read_all(child.stderr.take()));
    let end = Instant::now() + LONGEST;
    let status = loop {
        match child.try_wait().map_err(|error| error.to_string())? {
            Some(status) => break status,
            None if Instant::now() >= end => {
                child.kill().map_err(|error| error.to_string())?;
                return Err(format!("it went on for {LONGEST:?}"));
            }
            None => std::thread::sleep(Duration::from_millis(5)),
        }
    };
    let (stdout, stderr) = (
        stdout.join().unwrap_or_default(),
        stderr.join().unwrap_or_default(),
    );
    serde_json::from_slice(&stdout).map_err(|_| {
        let said = String::from_utf8_lossy(&stderr);
        let last: Vec<&str> = said.lines().rev().take(10).collect();
        let last: Vec<&str> = last.into_iter().rev().collect();
        format!("{status}: {}", last.join("\n"))
    })
}

/// Reads a pipe to its end in a separate thread.
fn read_all(pipe: Option<impl Read + Send + 'static>) -> JoinHandle<Vec<u8>> {
    std::thread::spawn(move || {
        let mut bytes = Vec::new();
        if let Some(mut pipe) = pipe {
            // If the pipe can't be read, the report is incomplete, and the caller reports that.
            let _ = pipe.read_to_end(&mut bytes);
        }
        bytes
    })
}
