//! The state store on real files, when the machine loses power.
//!
//! A child process uses a store, and `strace` records its system calls. From one recording, the
//! test builds many directories: each is what a loss of power after some call may leave. The store
//! must open each of them, and have a prefix of the batches with all that were persisted. The next
//! child starts on such a directory, so power is also lost during a recovery.
//!
//! | file | content |
//! |---|---|
//! | `trace` | records and parses system calls |
//! | `files` | what is durable after each call, and what may be lost |
//! | `image` | a directory in memory |
//! | `workload` | the child process, and the states that its store may have |
//! | `machine` | runs children, and chooses the moments of crashes |
//! | `suite` | the conformance suite, whose crashes lose power |
//!
//! A seed fixes the batches and the random choices, but not the order of the store's threads.

#![allow(clippy::print_stdout)]

mod files;
mod image;
mod machine;
mod suite;
mod trace;
mod workload;

use std::path::Path;
use std::process::Command;

use rand::rngs::StdRng;
use xxhash_rust::xxh3::Xxh3;

use self::image::Image;
use self::machine::{Machine, Run, for_each_seed};
use self::workload::{Contents, Expected};

fn empty() -> Machine {
    Machine::new(&Image::default(), Expected::new(Contents::new()))
}

#[test]
fn a_loss_of_power_during_flushes_and_merges_leaves_a_prefix() {
    for_each_seed(|random| {
        let run = empty().run(random, 450, None);
        assert_does_everything(&run);
        run.check_losses(random, 80);
        crash_repeatedly(run.crash(random), random, 6);
    });
}

/// The test would prove little if the store's limits changed, and the child never reached them.
fn assert_does_everything(run: &Run) {
    let removes = |part: &str| {
        let removals = run.calls.iter().filter(|it| it.name.starts_with("unlink"));
        let mut arguments = removals.flat_map(|it| &it.arguments);
        arguments.any(|it| String::from_utf8_lossy(it).contains(part))
    };
    assert!(removes(".jnl"), "no journal was removed");
    assert!(removes("/tables/"), "no table was removed");
    let mut discarding = None;
    let discards_tables = run.calls.iter().any(|call| {
        if let Some(mark) = call.mark().filter(|it| it.starts_with("discard")) {
            discarding = mark.starts_with("discarding").then_some(call.thread);
        }
        discarding == Some(call.thread) && call.name.starts_with("rename")
    });
    assert!(discards_tables, "no discard has changed the manifest");
}

#[cfg(feature = "mutants")]
#[test]
fn a_loss_of_power_shows_each_mutant_of_the_journal() {
    use mutants::{Mutant, assert_noticed};
    // The order of the threads decides how many moments show a mutant, so this allows many runs.
    fn search() {
        let random = &mut rand::SeedableRng::seed_from_u64(0);
        for _ in 0..20 {
            empty().run(random, 80, None).check_losses(random, 100);
        }
    }
    for mutant in [
        Mutant::JournalEndsUnsynced,
        Mutant::JournalRemovedBeforeFlush,
    ] {
        assert_noticed(mutant, search, "no valid prefix");
    }
}

#[test]
fn a_loss_of_power_during_the_creation_leaves_a_prefix() {
    for_each_seed(|random| {
        let run = empty().run(random, 1, None);
        run.check_losses(random, 30);
        // The next start finds a name, but can't tell that it is not durable.
        for (moment, call) in run.calls.iter().enumerate() {
            if call.name.starts_with("mkdir") || call.name.starts_with("rename") {
                let next = run.kill(moment + 1).run(random, 1, None);
                next.check_losses(random, 10);
                next.end().check_loss_of_all_unsynced();
            }
        }
    });
}

/// The children write little, so that most crashes interrupt a start.
fn crash_repeatedly(mut machine: Machine, random: &mut StdRng, starts: usize) {
    for batches in [3, 25].into_iter().cycle().take(starts) {
        let run = machine.run(random, batches, None);
        run.check_losses(random, 12);
        machine = run.crash(random);
    }
}

#[test]
fn a_full_disk_leaves_a_prefix() {
    for_each_seed(|random| {
        let machine = empty().run(random, 150, None).crash(random);
        fill_disk(&machine, random, 60, 6);
    });
}

fn fill_disk(machine: &Machine, random: &mut StdRng, batches: u64, times: usize) {
    let with_space = machine.run(random, batches, None);
    for _ in 0..times {
        let fault = with_space.full_disk(random);
        println!("{fault}");
        let run = machine.run(random, batches, Some(&fault));
        run.end().check_without_loss();
        run.check_losses(random, 2);
    }
}

/// The child of these tests wrote this store with the code of release 0.2.0. It has tables on
/// several levels, and a journal that begins with batches that are in them.
#[test]
fn the_first_start_on_a_store_of_0_2_0_loses_nothing() {
    let machine = sample(
        "tests/storage/power/store-0331e01e.tar.xz",
        ".",
        7_503_934_022_599_437_611,
    );
    for_each_seed(|random| {
        let run = machine.run(random, 25, None);
        run.check_losses(random, 25);
        crash_repeatedly(run.crash(random), random, 1);
        fill_disk(&machine, random, 25, 5);
    });
}

/// The node was killed. It has no tables, and a journal of 18 MB.
#[test]
fn the_first_start_of_a_node_of_0_2_0_loses_nothing() {
    let archive = "../minidynamo/tests/e2e/upgrade/dev-0331e01e.tar.xz";
    let machine = sample(archive, "data/node-1", 9_423_497_655_988_154_261);
    for_each_seed(|random| {
        machine.run(random, 3, None).check_losses(random, 3);
        fill_disk(&machine, random, 3, 1);
    });
}

/// A machine with the store in this folder of an archive. `digest` is that of the keys and values
/// which the store's own release reads from it.
fn sample(archive: &str, folder: &str, digest: u64) -> Machine {
    let unpacked = tempfile::tempdir().unwrap();
    let mut tar = Command::new("tar");
    tar.arg("-xf")
        .arg(Path::new(env!("CARGO_MANIFEST_DIR")).join(archive))
        .arg(format!("{folder}/store"));
    assert!(tar.current_dir(&unpacked).status().unwrap().success());
    let root = unpacked.path().join(folder);
    let image = Image::read(&root);
    let contents = workload::contents(&workload::open(&root).unwrap());
    let mut found = Xxh3::new();
    for (key, value) in &contents {
        found.update(key);
        found.update(value);
    }
    assert_eq!(found.digest(), digest, "{} keys", contents.len());
    Machine::new(&image, Expected::new(contents))
}
