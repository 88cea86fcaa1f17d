//! The summary of many runs.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use sim::fault::Kind;
use sim::run::Report;

use crate::Arguments;

/// The result of one run.
pub(crate) struct RunResult {
    pub(crate) seed: u64,
    pub(crate) scenario: String,
    pub(crate) report: Report,
}

impl RunResult {
    /// Whether a property was violated.
    pub(crate) fn is_failure(&self) -> bool {
        self.report.failure.is_some()
    }
}

pub(crate) struct Summary {
    mutant: Option<String>,
    clients_only: bool,
    from: u64,
    runs: u64,
    micros: u64,
    operations: u64,
    confirmed: u64,
    begun: u64,
    splits: u64,
    /// The longest times until everything was served again after the last fault, and until the
    /// cluster had settled, each with its seed.
    worst_served: (u64, u64),
    worst_rested: (u64, u64),
    faults: BTreeMap<String, u64>,
    failed: Vec<RunResult>,
    took: Duration,
}

impl Summary {
    pub(crate) fn new(arguments: &Arguments) -> Self {
        Self {
            mutant: arguments.mutant.clone(),
            clients_only: arguments.clients_only,
            from: arguments.from,
            runs: 0,
            micros: 0,
            operations: 0,
            confirmed: 0,
            begun: 0,
            splits: 0,
            worst_served: (0, 0),
            worst_rested: (0, 0),
            // Faults that never occurred are listed too.
            faults: Kind::ALL
                .iter()
                .map(|kind| (kind.name().to_owned(), 0))
                .collect(),
            failed: Vec::new(),
            took: Duration::ZERO,
        }
    }

    pub(crate) fn add(&mut self, outcome: RunResult, took: Duration) {
        let report = &outcome.report;
        self.runs += 1;
        self.micros += report.micros;
        self.operations += report.operations;
        self.confirmed += report.confirmed;
        self.begun += report.begun;
        self.splits += report.splits;
        let worse = |worst: &mut (u64, u64), micros| *worst = (*worst).max((micros, outcome.seed));
        worse(&mut self.worst_served, report.served_after);
        worse(&mut self.worst_rested, report.rested_after);
        for (name, count) in &report.faults {
            *self.faults.entry(name.clone()).or_default() += count;
        }
        if outcome.is_failure() {
            self.failed.push(outcome);
        }
        self.took = took;
    }

    pub(crate) fn failures(&self) -> usize {
        self.failed.len()
    }

    /// Describes a run's violation and the command that repeats it. Empty if there is no violation.
    pub(crate) fn violation(&self, outcome: &RunResult) -> String {
        let Some(failure) = &outcome.report.failure else {
            return String::new();
        };
        let mutant = match &self.mutant {
            Some(mutant) if self.clients_only => format!(" --mutant {mutant} --clients-only"),
            Some(mutant) => format!(" --mutant {mutant}"),
            None => String::new(),
        };
        format!(
            "seed {} ({}) violates {} after {:.3} s\n{}\nagain: scripts/simulate --from {} --scenario {}{mutant} --trace\n\n",
            outcome.seed,
            outcome.scenario,
            failure.property,
            failure.micros as f64 / 1e6,
            failure.detail,
            outcome.seed,
            outcome.scenario,
        )
    }

    pub(crate) fn progress(&self) -> String {
        let seconds = self.micros as f64 / 1e6;
        let per_minute = seconds / self.took.as_secs_f64().max(0.001) * 60.0;
        format!(
            "{} seeds from {}, {:.2} simulated hours ({per_minute:.0} simulated seconds a minute), {} operations, \
             {} faults, {} splits, {} failures, serving again after {:.1} s at the most (seed {}), at rest after {:.1} s (seed {})",
            self.runs,
            self.from,
            seconds / 3600.0,
            self.operations,
            self.begun,
            self.splits,
            self.failed.len(),
            self.worst_served.0 as f64 / 1e6,
            self.worst_served.1,
            self.worst_rested.0 as f64 / 1e6,
            self.worst_rested.1
        )
    }
}

impl fmt::Display for Summary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for outcome in &self.failed {
            f.write_str(&self.violation(outcome))?;
        }
        if self.failed.is_empty() {
            writeln!(f, "what went wrong, and how often:")?;
            for (name, count) in &self.faults {
                writeln!(f, "  {count:>9}  {name}")?;
            }
        }
        let seconds = self.micros as f64 / 1e6;
        writeln!(
            f,
            "{}; {:.1} operations ({:.1} confirmed) and {:.2} faults per simulated second",
            self.progress(),
            self.operations as f64 / seconds.max(1.0),
            self.confirmed as f64 / seconds.max(1.0),
            self.begun as f64 / seconds.max(1.0)
        )
    }
}
