//! Runs the child process again and again on one disk, and checks crashes at random calls.

use std::collections::{BTreeMap, BTreeSet};
use std::panic::resume_unwind;

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use super::files::Files;
use super::image::Image;
use super::trace::{self, Call};
use super::workload::{self, Expected, HARNESS_OPENS, HARNESS_WRITES};

/// A disk, and what the store on it must contain.
#[derive(Clone)]
pub(super) struct Machine {
    files: Files,
    expected: Expected,
}

/// One life of the child process.
pub(super) struct Run {
    before: Machine,
    seed: u64,
    pub(super) calls: Vec<Call>,
}

impl Machine {
    pub(super) fn new(image: &Image, expected: Expected) -> Self {
        Self {
            files: Files::new(image),
            expected,
        }
    }

    /// Lets the child open the store, write batches and close it. `fault` is from
    /// [`Run::faults`].
    pub(super) fn run(&self, random: &mut StdRng, batches: u64, fault: Option<&str>) -> Run {
        let (mut before, seed) = (self.clone(), random.random::<u64>());
        let root = before.files.mount();
        let recording = tempfile::NamedTempFile::new().unwrap();
        let mut command = trace::command("power::workload::child", recording.path(), fault);
        // The loader would try to open each library in these directories too.
        command
            .env_remove("LD_LIBRARY_PATH")
            .env(workload::ROOT, root.path())
            .env(workload::SEED, seed.to_string())
            .env(workload::BATCHES, batches.to_string());
        #[cfg(feature = "mutants")]
        command.envs(mutants::active().map(|it| (workload::MUTANT, it.0)));
        let output = command.output().expect("these tests need strace");
        let calls = trace::parse(&std::fs::read_to_string(recording).unwrap());
        for mark in calls.iter().filter_map(Call::mark) {
            let is_wrong =
                mark.starts_with("panic") || mark.starts_with("error") && fault.is_none();
            assert!(!is_wrong, "the child with the fault {fault:?}: {mark}");
        }
        assert!(output.status.success(), "{output:?}");
        let run = Run {
            before,
            seed,
            calls,
        };
        assert!(
            run.end().files.seen() == Image::read(root.path()),
            "the store has changed its files by a call that this test does not follow"
        );
        run
    }

    /// Keeps the files of a failure, because a seed does not fix the order of the store's threads.
    fn check(&self, image: &Image) {
        let root = image.write();
        // A new thread has no mutant, so the check itself loses nothing.
        let expected = &self.expected;
        let check = || expected.check(root.path());
        if let Err(panic) = std::thread::scope(|scope| scope.spawn(check).join()) {
            #[cfg(feature = "mutants")]
            if mutants::active().is_some() {
                resume_unwind(panic);
            }
            println!("the files are in {}", image.write().keep().display());
            resume_unwind(panic);
        }
    }

    pub(super) fn check_loss_of_all_unsynced(&self) {
        self.check(&self.files.durable());
    }

    /// Checks what a process finds, if the machine has stayed on.
    pub(super) fn check_without_loss(&self) {
        self.check(&self.files.seen());
    }
}

impl Run {
    fn follow(&self, machine: &mut Machine, calls: &[Call]) {
        for call in calls {
            match call.mark() {
                Some(mark) => machine.expected.follow(self.seed, mark),
                None => machine.files.follow(call),
            }
        }
    }

    /// The machine after the child has ended.
    pub(super) fn end(&self) -> Machine {
        self.kill(self.calls.len())
    }

    /// The machine if the child is killed after so many calls. A later loss of power can still undo
    /// what it has not synced.
    pub(super) fn kill(&self, moment: usize) -> Machine {
        let mut machine = self.before.clone();
        self.follow(&mut machine, &self.calls[..moment]);
        machine
    }

    /// Chooses a number of calls after which the child stops.
    fn moment(&self, random: &mut StdRng) -> usize {
        loop {
            let moment = random.random_range(0..self.calls.len());
            if random.random_ratio(weight(&self.calls[moment]), 8) {
                return moment + 1;
            }
        }
    }

    /// Checks the store after a loss of power at each of so many moments.
    pub(super) fn check_losses(&self, random: &mut StdRng, count: usize) {
        let mut moments: Vec<_> = (0..count).map(|_| self.moment(random)).collect();
        moments.sort_unstable();
        self.check_losses_at(random, moments);
    }

    /// The same after each call that changes a file.
    pub(super) fn check_every_loss(&self, random: &mut StdRng) {
        let moments = (1..).zip(&self.calls).filter(|it| weight(it.1) > 0);
        self.check_losses_at(random, moments.map(|it| it.0).collect());
    }

    fn check_losses_at(&self, random: &mut StdRng, moments: Vec<usize>) {
        let (mut machine, mut followed) = (self.before.clone(), 0);
        for moment in moments {
            self.follow(&mut machine, &self.calls[followed..moment]);
            followed = moment;
            machine.check(&machine.files.lose_power(random));
        }
    }

    /// The machine after a kill or a loss of power at some moment.
    pub(super) fn crash(&self, random: &mut StdRng) -> Machine {
        let mut machine = self.kill(self.moment(random));
        if random.random() {
            machine.files = Files::new(&machine.files.lose_power(random));
        }
        machine
    }

    /// Faults for further runs: each call of this run fails with `EIO`, or begins a shortage of
    /// space. `strace` counts the calls of each thread.
    pub(super) fn faults(&self, random: &mut StdRng) -> Vec<String> {
        let names = [
            "write", "sync", "rename", "mkdir", "unlink", "truncate", "openat",
        ];
        let (mut counts, mut calls) = (BTreeMap::new(), BTreeSet::new());
        for Call {
            thread,
            name,
            result,
            ..
        } in &self.calls
        {
            if result.is_some() && names.iter().any(|it| name.contains(it)) {
                let count = counts.entry((thread, name)).or_insert(0);
                *count += 1;
                calls.insert((name.as_str(), *count));
            }
        }
        calls.retain(|(name, count)| match *name {
            "write" => *count > HARNESS_WRITES,
            "openat" => *count > HARNESS_OPENS,
            _ => true,
        });
        let both = calls.into_iter().flat_map(|(name, first)| {
            let last = first + random.random_range(0..4);
            [
                format!("{name}:error=EIO:when={first}"),
                format!("{name}:error=ENOSPC:when={first}..{last}"),
            ]
        });
        both.collect()
    }
}

/// Most calls are writes, but most mistakes show between syncs and changes of names.
fn weight(call: &Call) -> u32 {
    match call.name.as_str() {
        _ if call.mark().is_some_and(|it| it.starts_with("persisted")) => 8,
        _ if call.result.is_none() => 0,
        "close" | "fcntl" | "read" | "lseek" => 0,
        "openat" if !call.text(2).contains("O_CREAT") => 0,
        "write" | "pwrite64" => 1,
        "fsync" | "fdatasync" => 4,
        _ => 8,
    }
}

/// Calls a test with a generator for each seed of `POWER_SEEDS`, such as `100..200`.
pub(super) fn for_each_seed(mut test: impl FnMut(&mut StdRng)) {
    let seeds = std::env::var("POWER_SEEDS").unwrap_or_else(|_| "0..1".into());
    let parse = |(from, to): (&str, &str)| Some(from.parse().ok()?..to.parse::<u64>().ok()?);
    let seeds = seeds.split_once("..").and_then(parse);
    for seed in seeds.expect("POWER_SEEDS needs a range, such as 100..200") {
        println!("seed {seed}");
        test(&mut StdRng::seed_from_u64(seed));
    }
}
