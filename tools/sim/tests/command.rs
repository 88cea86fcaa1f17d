//! Tests of the command `sim`.
#![allow(clippy::unwrap_used, clippy::expect_used)]

use std::process::{Command, Output};
use std::sync::atomic::{AtomicUsize, Ordering};

use sim::run::Report;

fn sim(arguments: &[&str]) -> Output {
    Command::new(std::env::var_os("CARGO_BIN_EXE_sim").unwrap())
        .args(arguments)
        .output()
        .unwrap()
}

fn report(seed: &str, scenario: &str) -> Report {
    let output = sim(&["--one", "--from", seed, "--scenario", scenario]);
    serde_json::from_slice(&output.stdout).unwrap()
}

/// Calls `work` for each item, in parallel on all processors.
fn each<T: Sync, R: Send>(items: &[T], work: impl Fn(&T) -> R + Sync) -> Vec<R> {
    let jobs = std::thread::available_parallelism().map_or(1, usize::from);
    let next = AtomicUsize::new(0);
    let work = || {
        let mut done = Vec::new();
        while let Some(item) = items.get(next.fetch_add(1, Ordering::Relaxed)) {
            done.push(work(item));
        }
        done
    };
    std::thread::scope(|scope| {
        let running: Vec<_> = (0..jobs).map(|_| scope.spawn(work)).collect();
        let done = running.into_iter().map(|thread| thread.join().unwrap());
        done.flatten().collect()
    })
}

/// In this rare seed, one distant leader has pages that take longer than an attempt's timeout.
#[test]
#[ignore = "needs the optimised build of scripts/simulate"]
fn a_page_that_a_follower_relays_is_sent_once() {
    let output = sim(&[
        "--from=8310077",
        "--seeds=1",
        "--scenario=full-link-trigger",
    ]);
    assert!(output.status.success(), "{output:?}");
}

/// Together these scenarios use all simulated parts: creation and deletion of tables, ZooKeeper
/// faults, failing disks, lost ledger entries, distant routers, and direct calls.
#[test]
#[ignore = "needs the optimised build of scripts/simulate"]
fn the_same_seed_gives_the_same_trace() {
    let scenarios = [
        "everything",
        "churn",
        "lost-log",
        "disks",
        "lost-entries",
        "absences",
        "indexes",
        "backup-races",
        "splits",
        "servers",
        "vouchers",
    ];
    let digests = each(&scenarios, |scenario| {
        let (first, second) = (report("7", scenario), report("7", scenario));
        assert!(first.digest.1 > 1_000, "{first:?}");
        assert_eq!(first.digest, second.digest, "{scenario}");
        assert_eq!(first.micros, second.micros, "{scenario}");
        assert_eq!(first.operations, second.operations, "{scenario}");
        assert_eq!(first.faults, second.faults, "{scenario}");
        first.digest
    });
    assert!(!digests.contains(&report("8", "everything").digest));
}

#[test]
#[ignore = "needs the optimised build of scripts/simulate"]
fn a_violation_is_shown_with_its_seed_its_history_and_the_command_that_repeats_it() {
    let run = |more: &[&str]| {
        let all = ["--from", "1", "--scenario", "elections"];
        sim(&[&all[..], more].concat())
    };
    // The command stops at the first seed that catches the mutant.
    let output = run(&["--seeds", "200", "--mutant", "retry-applied-twice"]);
    let said = String::from_utf8(output.stdout).unwrap();
    assert_eq!(output.status.code(), Some(1), "{said}");
    assert!(said.contains(" (elections) violates "), "{said}");
    assert!(said.contains("invoked  returned  client"), "{said}");
    let again = said.lines().find(|line| line.starts_with("again: "));
    let again = again.unwrap();
    assert!(again.ends_with("--scenario elections --mutant retry-applied-twice --trace"));
    let output = run(&["--seeds", "2"]);
    let said = String::from_utf8(output.stdout).unwrap();
    assert_eq!(output.status.code(), Some(0), "{said}");
    let summary = said.lines().last().unwrap();
    assert!(summary.starts_with("2 seeds from 1"), "{summary}");
    assert!(summary.contains(" 0 failures"), "{summary}");
}

#[test]
fn what_does_not_exist_is_said_so() {
    for wrong in [["--scenario", "nonsense"], ["--mutant", "nonsense"]] {
        let output = sim(&wrong);
        assert_eq!(output.status.code(), Some(2));
        let said = String::from_utf8(output.stderr).unwrap();
        assert!(said.contains("nonsense"), "{said}");
    }
    let listed = String::from_utf8(sim(&["--list"]).stdout).unwrap();
    for scenario in sim::scenario::all() {
        assert!(listed.contains(scenario.name));
    }
}
