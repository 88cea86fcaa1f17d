//! The command line of the simulation. See the library for a description.

#![allow(clippy::print_stdout, clippy::print_stderr)] // Printing is the purpose of a command.

mod log;
mod mutant_search;
mod one;
mod runner;
mod summary;

use std::process::ExitCode;

use clap::Parser;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Simulates whole clusters under faults, one run per seed, and checks their invariants.
///
/// Without --scenario, the seed selects the scenario. Exit codes: 1 if a property was violated, 2
/// if the arguments are invalid.
#[derive(Debug, Clone, Parser)]
#[allow(clippy::struct_excessive_bools)] // Flags.
#[command(name = "sim", version)]
pub(crate) struct Arguments {
    /// How many seeds to run. By default, one for each short scenario.
    #[arg(long, default_value_t = sim::scenario::short().len() as u64)]
    seeds: u64,
    /// The first seed. The others follow it.
    #[arg(long, default_value_t = 1)]
    from: u64,
    /// Run only this scenario; see --list.
    #[arg(long)]
    scenario: Option<String>,
    /// Activate this deliberate fault; see --list.
    #[arg(long)]
    mutant: Option<String>,
    /// For each of these mutants, run the seeds of its scenario until one catches it.
    #[arg(long, conflicts_with_all = ["mutant", "scenario", "trace", "minutes", "keep_going"])]
    mutants: Option<mutant_search::Selection>,
    /// With --mutants: then run one seed of each short scenario that no search has run without
    /// its mutant.
    #[arg(long, requires = "mutants")]
    other_scenarios: bool,
    /// Ignore the invariants that look into the nodes. This shows what clients notice of a mutant.
    #[arg(long, requires = "mutant")]
    clients_only: bool,
    /// Print faults and operations as they happen. Allows only one seed.
    #[arg(long)]
    trace: bool,
    /// With --trace: also print the log messages of the processes that pass this filter, for
    /// example `debug` or `info,router=debug`. The run stays the same.
    #[arg(long, requires = "trace")]
    log: Option<String>,
    /// Number of runs at the same time [default: the number of processors].
    #[arg(long)]
    jobs: Option<usize>,
    /// Continue after a failure, and report all failures.
    #[arg(long)]
    keep_going: bool,
    /// Stop after this number of minutes, even if seeds are left.
    #[arg(long)]
    minutes: Option<u64>,
    /// List scenarios and mutants.
    #[arg(long)]
    list: bool,
    /// Measure how long the controller takes to plan for 10,000 shards on 100 nodes.
    #[arg(long)]
    time_plans: bool,
    /// Do one run in this process and print its report as JSON. The command uses this in its child
    /// processes.
    #[arg(long, hide = true)]
    one: bool,
}

fn main() -> ExitCode {
    let arguments = Arguments::parse();
    if !cfg!(target_os = "linux") {
        eprintln!("the simulation needs Linux, where it can replace the clocks and random numbers");
        return ExitCode::from(2);
    }
    if let Err(complaint) = check(&arguments) {
        eprintln!("{complaint}");
        return ExitCode::from(2);
    }
    if arguments.list {
        list();
        return ExitCode::SUCCESS;
    }
    if arguments.time_plans {
        time_plans();
        return ExitCode::SUCCESS;
    }
    if arguments.one || arguments.trace {
        return one::run(&arguments);
    }
    if let Some(selection) = arguments.mutants {
        return mutant_search::run(&arguments, selection);
    }
    let summary = runner::run(&arguments, |number| arguments.from.wrapping_add(number));
    print!("{summary}");
    ExitCode::from(u8::from(summary.failures() > 0))
}

fn check(arguments: &Arguments) -> Result<(), String> {
    if let Some(name) = &arguments.scenario
        && sim::scenario::named(name).is_none()
    {
        return Err(format!("there is no scenario `{name}`; --list shows them"));
    }
    if let Some(filter) = &arguments.log {
        log::valid(filter)?;
    }
    if let Some(name) = &arguments.mutant
        && catalogue::named(name).is_none()
    {
        return Err(format!("there is no mutant `{name}`; --list shows them"));
    }
    Ok(())
}

fn time_plans() {
    for (tables, shards) in [(4, 2500), (200, 50)] {
        for (situation, time, moves) in router::bench_support::time_plans(tables, shards) {
            println!("plan for {tables} × {shards} shards, {situation}: {time:.1?}, {moves} moves");
        }
    }
}

fn list() {
    println!("scenarios:");
    for scenario in sim::scenario::all() {
        println!("  {:<14} {}", scenario.name, scenario.about);
    }
    println!("mutants:");
    for entry in catalogue::ALL {
        println!("  {:<40} {}", entry.name, entry.mistake);
    }
}
