//! Prints the table of mutants: the property that caught each one, and the seed.

use std::process::ExitCode;

use mutants::Mutant;

use crate::runner;
use crate::{Arguments, summary::Summary};

/// Tests of the mutants' own crates detect these. In the simulation, the necessary events are too
/// rare.
const FOUND_BY_TESTS: &[Mutant] = &[
    Mutant::NewVotersAlone,
    Mutant::NonMemberUnheard,
    Mutant::JointLeftUncommitted,
    Mutant::CutKeepsConfiguration,
    Mutant::LearnerNeverVotes,
    Mutant::RemovedByUncommitted,
    Mutant::FirstSnapshotBeforeEntry,
    Mutant::RepeatConfirmedEarly,
    Mutant::PausedReplicaAnswers,
    Mutant::BehindReplicaAnswers,
    Mutant::CheckWithoutTimestamp,
    Mutant::ResponseNotStored,
    Mutant::LongWorkUntold,
    Mutant::ReadBlocksHeartbeats,
    Mutant::SnapshotWaitsForEver,
    Mutant::FullLeaderAccepts,
    Mutant::MessageBeyondBudget,
    Mutant::FullDiskLeads,
    Mutant::FullFollowerAccepts,
    Mutant::HomeBeforeApplied,
    Mutant::SnapshotAgainAtOnce,
    Mutant::SupersededWait,
    Mutant::LeadershipToCondemned,
    Mutant::CondemnedReplicaRuns,
    Mutant::LateDecisionForgotten,
    Mutant::WindowFullOfFuture,
    Mutant::SnapshotLeavesTerm,
    Mutant::LevelUnchecked,
    Mutant::LearnerOutrun,
    Mutant::VersionRefreshed,
    Mutant::LearnerCounts,
    Mutant::WithdrawnIdReturns,
    Mutant::RelistUnfenced,
    Mutant::SnapshotSwitchNotDurable,
    Mutant::EntryRemovedEarly,
    Mutant::CancelledUnasked,
    Mutant::CompletionForSuccessor,
    Mutant::SilenceIsAbsence,
];

/// Runs the seeds with each mutant until it is caught.
///
/// A seed that also fails without the mutant doesn't count. It is reported as a failure of its own.
pub(crate) fn mutants(arguments: &Arguments) -> ExitCode {
    let simulated = || {
        let mutants = Mutant::ALL.iter();
        mutants.filter(|mutant| !FOUND_BY_TESTS.contains(mutant))
    };
    let (mut missed, mut blamed) = (0, 0);
    println!("| mutant | caught by | scenario | seed |\n|---|---|---|---|");
    for mutant in simulated() {
        let (scenario, from) = last_caught(*mutant)
            .filter(|_| arguments.scenario.is_none())
            .unzip();
        let arguments = Arguments {
            scenario: scenario.or(arguments.scenario.clone()),
            from: from.unwrap_or(arguments.from),
            mutant: Some(mutant.name().to_owned()),
            ..arguments.clone()
        };
        let summary = runner::run(&arguments, false);
        let row = row(&summary);
        missed += usize::from(row.is_none());
        blamed += summary.failed_anyway().len();
        let row = row.unwrap_or_else(|| format!("**not caught** | | {}", summary.runs()));
        println!("| {} | {row} |", mutant.name());
        for line in anyway(&summary) {
            println!("{line}");
        }
    }
    println!(
        "{} of {} mutants caught",
        simulated().count() - missed,
        simulated().count()
    );
    ExitCode::from(u8::from(missed + blamed > 0))
}

/// The scenario and the seed in the documentation's table. Other scenarios may lack the faults that
/// the mutant needs.
fn last_caught(mutant: Mutant) -> Option<(String, u64)> {
    let mut rows = include_str!("../../../docs/simulation.md").lines();
    rows.find_map(
        |row| match row.split('|').map(str::trim).collect::<Vec<_>>()[..] {
            ["", name, _, scenario, seed, ""] if name == mutant.name() => {
                Some((scenario.to_owned(), seed.parse().ok()?))
            }
            _ => None,
        },
    )
}

fn row(summary: &Summary) -> Option<String> {
    let caught = summary.first_failure()?;
    let property = &caught.report.failure.as_ref()?.property;
    Some(format!(
        "{property} | {} | {}",
        caught.scenario, caught.seed
    ))
}

/// A row for each seed that also fails without the mutant.
fn anyway(summary: &Summary) -> Vec<String> {
    let outcomes = summary.failed_anyway().iter();
    let rows = outcomes.map(|outcome| {
        let (seed, scenario) = (outcome.seed, &outcome.scenario);
        let failure = outcome.report.failure.as_ref();
        let property = failure.map_or("", |failure| &failure.property);
        format!("| | {property}, but seed {seed} **fails without it too** | {scenario} | |")
    });
    rows.collect()
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use clap::Parser as _;
    use sim::run::{Failure, Report};

    use super::*;
    use crate::summary::RunResult;

    fn outcome(seed: u64, property: Option<&str>, fails_anyway: bool) -> RunResult {
        let failure = property.map(|property| Failure {
            property: property.to_owned(),
            detail: String::new(),
            micros: 1,
        });
        RunResult {
            seed,
            scenario: "cuts".to_owned(),
            report: Report {
                failure,
                ..Report::default()
            },
            fails_anyway,
        }
    }

    fn summary(outcomes: impl IntoIterator<Item = RunResult>) -> Summary {
        let mut summary = Summary::new(&Arguments::parse_from(["sim", "--mutants"]));
        for outcome in outcomes {
            summary.add(outcome, Duration::ZERO);
        }
        summary
    }

    #[test]
    fn a_seed_that_fails_without_the_mutant_too_has_caught_nothing() {
        let anyway_only = summary([outcome(5, Some("versions"), true), outcome(6, None, false)]);
        assert_eq!(row(&anyway_only), None);
        assert_eq!(anyway_only.failures(), 0);
        let said = anyway(&anyway_only);
        let expected = "| | versions, but seed 5 **fails without it too** | cuts | |";
        assert_eq!(said, [expected]);
    }

    #[test]
    fn the_lowest_seed_that_only_the_mutant_fails_is_the_one_that_caught_it() {
        let caught = [
            outcome(5, Some("versions"), true),
            outcome(9, Some("bounded"), false),
            outcome(7, Some("no-orphans"), false),
        ];
        let row = row(&summary(caught));
        assert_eq!(row.as_deref(), Some("no-orphans | cuts | 7"));
    }
}
