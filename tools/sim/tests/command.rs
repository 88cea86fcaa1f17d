//! Tests of the command `sim`.
#![allow(clippy::unwrap_used, clippy::expect_used)]

use std::collections::BTreeSet;
use std::process::{Command, Output};
use std::sync::atomic::{AtomicUsize, Ordering};

use sim::run::Report;

fn sim(arguments: &[&str]) -> Output {
    Command::new(env!("CARGO_BIN_EXE_sim"))
        .args(arguments)
        .output()
        .unwrap()
}

fn report(seed: &str, scenario: &str) -> Report {
    report_with(seed, scenario, &[])
}

fn report_with(seed: &str, scenario: &str, more: &[&str]) -> Report {
    let one = ["--one", "--from", seed, "--scenario", scenario];
    let output = sim(&[&one[..], more].concat());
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

/// Together these scenarios use all simulated parts: creation and deletion of tables, ZooKeeper
/// faults, failing disks, lost ledger entries, and distant routers.
#[test]
#[cfg_attr(debug_assertions, ignore = "takes minutes without --release")]
fn the_same_seed_gives_the_same_trace() {
    let scenarios = [
        "everything",
        "churn",
        "lost-log",
        "disks",
        "lost-entries",
        "absences",
        "indexes",
    ];
    each(&scenarios, |scenario| {
        let (first, second) = (report("7", scenario), report("7", scenario));
        assert!(first.digest.1 > 1_000, "{first:?}");
        assert_eq!(first.digest, second.digest, "{scenario}");
        assert_eq!(first.micros, second.micros, "{scenario}");
        assert_eq!(first.operations, second.operations, "{scenario}");
        assert_eq!(first.faults, second.faults, "{scenario}");
    });
    let [seven, eight] = ["7", "8"].map(|seed| report(seed, "everything").digest);
    assert_ne!(seven, eight);
}

/// Mutant, property that catches it, scenario, seed.
///
/// A change of a scenario or of the simulation can change these seeds. The test then prints what it
/// has found instead. Find other seeds with `sim --mutant MUTANT --scenario SCENARIO --seeds 20
/// --keep-going`.
#[rustfmt::skip] // One row per line.
const CAUGHT: &[(&str, &str, &str, &str)] = &[
    ("vote-before-sync", "acknowledged-is-durable", "disks", "1"),
    ("vote-twice", "one-vote-per-term", "elections", "1"),
    ("commit-without-majority", "leader-completeness", "elections", "1"),
    ("previous-term-unchecked", "log-matching", "compaction", "2"),
    ("read-without-round", "versions", "stale-leaders", "2"),
    ("retry-applied-twice", "versions", "elections", "2"),
    ("router-denies", "eventual-reads", "elections", "1"),
    ("quiesce-without-last-commit", "quiesced-are-level", "idle", "5"),
    ("applied-index-apart", "applied-with-data", "compaction", "6"),
    ("summary-outlives-delete", "applied-with-data", "compaction", "2"),
    ("old-generation-read", "confirmed-writes", "compaction", "3"),
    ("placeholder-in-page", "eventual-reads", "everything", "42"),
    ("scan-skips-shards", "items-that-exist", "everything", "1"),
    ("snapshot-forgets-requests", "replicas-equal", "compaction", "2"),
    ("delete-answered-early", "tables-as-confirmed", "tables", "3"),
    ("tombstones-forgotten", "no-orphans", "tables", "2"),
    ("creation-unfenced", "deletion-is-final", "churn", "9"),
    ("seal-given-up", "tables-as-confirmed", "churn", "1"),
    ("timestamp-falls-on-delete", "timestamps-never-fall", "transactions", "1"),
    ("own-prepare-a-conflict", "conflicts-have-a-cause", "apart", "4"),
    ("decide-without-window", "decided-once", "lost-entries", "3"),
    ("cancel-leaves-placeholder", "placeholders-have-intents", "snapshots", "1"),
    ("intents-not-in-snapshot", "applied-with-data", "snapshots", "1"),
    ("absent-without-lsn", "strict-serializability", "absences", "8"),
    ("decision-unchecked", "decided-once", "impatient", "3"),
    ("lease-from-receipt", "versions", "leases", "1"),
    ("lease-after-transfer", "versions", "leases", "24"),
    ("lease-counted-in-ticks", "versions", "leases", "8"),
    ("missing-taken-for-cancelled", "decided-once", "lost-entries", "3"),
    ("unfit-leader-stays", "writes-throughout", "one-node", "1"),
    ("failed-store-stays", "writes-throughout", "one-node", "7"),
    ("restart-needs-zookeeper", "writes-throughout", "no-zookeeper", "1"),
    ("floor-stays-in-future", "serves-again", "all-nodes", "5"),
    ("invocation-forgotten", "repeated-updates", "items", "1"),
    ("response-of-entry", "repeated-updates", "items", "4"),
    ("batch-unread", "replicas-run", "items", "1"),
    ("token-forgotten", "tokens-hold", "items", "1"),
    ("token-depends-on-order", "tokens-hold", "items", "1"),
    ("cancelled-token-stays", "decided-once", "items", "1"),
    ("check-unlocked", "versions", "transactions", "1"),
    ("backward-ignored", "pages-are-in-order", "items", "1"),
    ("page-repeats-last", "pages-are-in-order", "items", "1"),
    ("full-page-ends-scan", "linearizability", "items", "1"),
    ("tokens-not-in-snapshot", "applied-with-data", "items", "1"),
    ("responses-not-in-snapshot", "replicas-equal", "items", "1"),
    ("budget-per-batch", "replicas-equal", "items", "2"),
    ("own-writes-forgotten", "own-writes", "one-node", "1"),
    ("pages-without-own-writes", "own-writes", "one-node", "1"),
    ("configuration-when-applied", "no-orphans", "moves", "2"),
    ("damaged-batch-skipped", "log-can-be-read", "lost-log", "1"),
    ("message-makes-replica", "uncreated-are-silent", "busy-moves", "1"),
    ("replica-id-is-node-id", "ids-are-used-once", "busy-moves", "1"),
    ("target-after-change", "rows-cover-voters", "moves", "1"),
    ("repeat-not-an-own-write", "own-writes", "one-node", "1"),
    ("old-entry-stays", "indexes-follow", "indexes", "4"),
    ("cursor-moves-back", "indexes-follow", "indexes", "5"),
    ("trimmed-by-clock", "indexes-follow", "indexes", "1"),
    ("unchanged-item-logged", "stream-is-exact", "indexes", "2"),
    ("expiry-unchecked", "never-expires-early", "expiry", "1"),
    ("clocks-unasked", "never-expires-early", "expiry", "2"),
];

/// The same with `--clients-only`. Otherwise an invariant catches these before any client notices.
#[rustfmt::skip] // One row per line.
const CAUGHT_BY_CLIENTS: &[(&str, &str, &str, &str)] = &[
    ("old-local-entry-stays", "index-equals-table", "indexes", "2"),
    ("backfill-ends-early", "index-equals-table", "indexes", "2"),
    ("trimmed-by-clock", "stream-is-exact", "indexes", "1"),
];

#[test]
#[cfg_attr(debug_assertions, ignore = "takes minutes without --release")]
fn mutants_are_caught_by_the_property_that_is_meant_to_at_known_seeds() {
    let tables = [(CAUGHT, &[][..]), (CAUGHT_BY_CLIENTS, &["--clients-only"])];
    let differ = tables.map(|(rows, flags)| {
        each(rows, |&(mutant, property, scenario, seed)| {
            let arguments = [&["--mutant", mutant], flags].concat();
            let caught = report_with(seed, scenario, &arguments).failure;
            let caught = caught.map_or_else(|| "nothing".to_owned(), |failure| failure.property);
            (caught != property).then(|| format!("{mutant}, {scenario}, {seed}: {caught}"))
        })
    });
    let differ: Vec<_> = differ.into_iter().flatten().flatten().collect();
    assert!(differ.is_empty(), "{}", differ.join("\n"));
}

#[test]
#[cfg_attr(debug_assertions, ignore = "takes minutes without --release")]
fn the_same_seeds_pass_without_a_mutant() {
    let seeds: BTreeSet<_> = CAUGHT.iter().map(|row| (row.2, row.3)).collect();
    let seeds: Vec<_> = seeds.into_iter().collect();
    each(&seeds, |(scenario, seed)| {
        let report = report(seed, scenario);
        assert_eq!(report.failure, None, "seed {seed}, {scenario}");
    });
}

/// Seeds that once failed. Each bug has its own test next to its fix. These runs check the whole
/// system, as long as the scenario is unchanged.
#[test]
#[cfg_attr(debug_assertions, ignore = "takes minutes without --release")]
fn seeds_that_have_failed_pass() {
    for (seed, scenario, _found) in REGRESSIONS {
        let report = report(seed, scenario);
        assert_eq!(report.failure, None, "seed {seed}, {scenario}");
    }
}

/// Seed, scenario and the bug that it found.
const REGRESSIONS: &[(&str, &str, &str)] = &[
    (
        "25",
        "lost-entries",
        "a repeated transaction was confirmed before all shards had applied it, because its entry in the \
         ledger was lost",
    ),
    (
        "120",
        "everything",
        "items of a batch whose first answer was lost were called certainly not applied",
    ),
    (
        "70",
        "old-caches",
        "the parent of a table's tombstones stayed when the last confirmation was cut short",
    ),
    (
        "40000156",
        "everything",
        "a consistent read behind entries that could not be applied showed the state before them",
    ),
];

#[test]
fn a_violation_is_shown_with_its_seed_its_history_and_the_command_that_repeats_it() {
    let run = |more: &[&str]| {
        let all = ["--seeds", "2", "--from", "1", "--scenario", "elections"];
        sim(&[&all[..], more].concat())
    };
    let output = run(&["--mutant", "retry-applied-twice"]);
    let said = String::from_utf8(output.stdout).unwrap();
    assert_eq!(output.status.code(), Some(1), "{said}");
    assert!(said.contains(" (elections) violates "), "{said}");
    assert!(said.contains("invoked  returned  client"), "{said}");
    let again = said.lines().find(|line| line.starts_with("again: "));
    let again = again.unwrap();
    assert!(again.ends_with("--scenario elections --mutant retry-applied-twice --trace"));
    let output = run(&[]);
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
