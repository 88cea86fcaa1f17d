//! Searches each mutant's scenario for a seed that catches it.
//!
//! The catalogue names no seeds, because every change of timing moves them. A search ends at the
//! first catch, so a generous limit of seeds costs time only if a mutant escapes.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::process::ExitCode;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Instant;

use catalogue::{CaughtBy, Entry};
use locks::Mutex;
use sim::scenario;

use crate::{Arguments, runner};

#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum Selection {
    /// Those that CI searches.
    Ci,
    /// All that the simulation must catch.
    All,
}

/// The search for one mutant.
struct Search {
    mutant: &'static str,
    scenario: &'static str,
    /// The property that must be violated. `None` accepts any.
    property: Option<&'static str>,
    clients_only: bool,
}

#[derive(Debug, PartialEq, Eq)]
enum Outcome {
    Caught {
        seed: u64,
        property: String,
    },
    /// The seed also fails without the mutant. That is a bug, and no catch.
    FailsAnyway {
        seed: u64,
        property: String,
    },
    /// No seed caught it. `others` are the properties that seeds violated instead.
    Missed {
        others: BTreeSet<String>,
    },
}

/// Runs the searches in parallel, and prints a line for each. Fails unless all catch their mutant.
pub(crate) fn run(arguments: &Arguments, selection: Selection) -> ExitCode {
    let searches = searches(selection);
    let baselines = Baselines::default();
    let (next, caught) = (AtomicUsize::new(0), AtomicUsize::new(0));
    let work = || {
        while let Some(search) = searches.get(next.fetch_add(1, Ordering::Relaxed)) {
            let begun = Instant::now();
            let outcome = search.run(arguments, &baselines);
            if matches!(outcome, Outcome::Caught { .. }) {
                caught.fetch_add(1, Ordering::Relaxed);
            }
            let (mutant, scenario) = (search.mutant, search.scenario);
            let seconds = begun.elapsed().as_secs_f64();
            println!("{mutant:<30} {scenario:<14} {seconds:>5.1} s  {outcome}");
        }
    };
    std::thread::scope(|scope| {
        for _ in 0..runner::jobs(arguments) {
            scope.spawn(work);
        }
    });
    let caught = caught.into_inner();
    println!("{caught} of {} mutants caught", searches.len());
    let mut has_failed = caught < searches.len();
    if arguments.other_scenarios {
        let ran: BTreeSet<_> = baselines.0.lock().keys().map(|it| it.0).collect();
        // Consecutive seeds select each short scenario once.
        let seeds = (0..scenario::short().len() as u64).map(|it| arguments.from.wrapping_add(it));
        let seeds: Vec<_> = seeds
            .filter(|&it| !ran.contains(scenario::of_seed(it).name))
            .collect();
        let others = Arguments {
            seeds: seeds.len() as u64,
            keep_going: true,
            ..arguments.clone()
        };
        let summary = runner::run(&others, |number| seeds[number as usize]);
        print!("{summary}");
        has_failed |= summary.failures() > 0;
    }
    ExitCode::from(u8::from(has_failed))
}

fn searches(selection: Selection) -> Vec<Search> {
    let search = |entry: &Entry| {
        let (scenario, property, clients_only) = match entry.caught_by {
            CaughtBy::Ci(scenario, property) => (scenario, Some(property), false),
            CaughtBy::Clients(scenario, property) => (scenario, Some(property), true),
            CaughtBy::Soak(scenario) if selection == Selection::All => (scenario, None, false),
            CaughtBy::Soak(_) | CaughtBy::Test(_) => return None,
        };
        Some(Search {
            mutant: entry.name,
            scenario,
            property,
            clients_only,
        })
    };
    catalogue::ALL.iter().filter_map(search).collect()
}

impl Search {
    fn run(&self, arguments: &Arguments, baselines: &Baselines) -> Outcome {
        let without = Arguments {
            scenario: Some(self.scenario.to_owned()),
            ..arguments.clone()
        };
        let with = Arguments {
            mutant: Some(self.mutant.to_owned()),
            clients_only: self.clients_only,
            ..without.clone()
        };
        first_catch(
            (0..arguments.seeds).map(|number| arguments.from.wrapping_add(number)),
            self.property,
            |seed| violation(&with, seed),
            |seed| baselines.get(self.scenario, seed, || violation(&without, seed)),
        )
    }
}

/// The property that a run violates.
fn violation(arguments: &Arguments, seed: u64) -> Option<String> {
    Some(runner::one(arguments, seed).report.failure?.property)
}

/// Tries seeds until one violates the wanted property. Both functions return what a seed violates.
fn first_catch(
    seeds: impl Iterator<Item = u64>,
    wanted: Option<&str>,
    with_mutant: impl Fn(u64) -> Option<String>,
    without_mutant: impl Fn(u64) -> Option<String>,
) -> Outcome {
    let mut others = BTreeSet::new();
    for (seed, property) in seeds.filter_map(|seed| Some((seed, with_mutant(seed)?))) {
        if wanted.is_none_or(|wanted| wanted == property) {
            return match without_mutant(seed) {
                None => Outcome::Caught { seed, property },
                Some(property) => Outcome::FailsAnyway { seed, property },
            };
        }
        others.insert(property);
    }
    Outcome::Missed { others }
}

/// The violations of runs without a mutant. Many searches end at the same seed, which runs once.
#[derive(Default)]
struct Baselines(Mutex<BTreeMap<(&'static str, u64), Baseline>>);

type Baseline = Arc<OnceLock<Option<String>>>;

impl Baselines {
    fn get(
        &self,
        scenario: &'static str,
        seed: u64,
        run: impl FnOnce() -> Option<String>,
    ) -> Option<String> {
        let baseline = Arc::clone(self.0.lock().entry((scenario, seed)).or_default());
        baseline.get_or_init(run).clone()
    }
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Caught { seed, property } => write!(f, "seed {seed} violates {property}"),
            Self::FailsAnyway { seed, property } => {
                write!(
                    f,
                    "FAILED: seed {seed} violates {property} without the mutant"
                )
            }
            Self::Missed { others } if others.is_empty() => f.write_str("FAILED: not caught"),
            Self::Missed { others } => {
                write!(
                    f,
                    "FAILED: caught only by {others:?}; the catalogue names another property"
                )
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn search(wanted: Option<&str>, with: &[(u64, &str)], without: &[(u64, &str)]) -> Outcome {
        let violation = |rows: &[(u64, &str)], seed| {
            let row = rows.iter().find(|row| row.0 == seed)?;
            Some(row.1.to_owned())
        };
        first_catch(
            1..10,
            wanted,
            |seed| violation(with, seed),
            |seed| violation(without, seed),
        )
    }

    #[test]
    fn a_seed_that_fails_without_the_mutant_too_has_caught_nothing() {
        let outcome = search(None, &[(5, "versions")], &[(5, "bounded")]);
        let property = "bounded".to_owned();
        assert_eq!(outcome, Outcome::FailsAnyway { seed: 5, property });
    }

    #[test]
    fn the_lowest_seed_that_violates_the_property_catches_the_mutant() {
        let with = [(5, "versions"), (7, "bounded"), (9, "bounded")];
        for (wanted, seed, property) in [(None, 5, "versions"), (Some("bounded"), 7, "bounded")] {
            let property = property.to_owned();
            assert_eq!(
                search(wanted, &with, &[]),
                Outcome::Caught { seed, property }
            );
        }
    }

    #[test]
    fn a_miss_lists_the_other_violated_properties() {
        let outcome = search(Some("bounded"), &[(5, "versions"), (10, "bounded")], &[]);
        let others = ["versions".to_owned()].into();
        assert_eq!(outcome, Outcome::Missed { others });
    }

    #[test]
    fn every_scenario_in_the_catalogue_exists() {
        for search in searches(Selection::All) {
            let scenario = sim::scenario::named(search.scenario);
            assert!(scenario.is_some(), "{}", search.mutant);
        }
    }
}
