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

use std::process::Command;

use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use xxhash_rust::xxh3::Xxh3;

use self::image::Image;
use self::machine::{Machine, Run, for_each_seed};
use self::workload::{Contents, Expected};

fn empty() -> Machine {
    Machine::new(&Image::default(), Expected::new(Contents::new()))
}

#[test]
fn a_loss_of_power_during_flushes_and_merges_leaves_a_prefix() {
    if skip::without(&["strace"]) {
        return;
    }
    for_each_seed(|random| {
        let run = empty().run(random, 200, None);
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
}

#[cfg(feature = "mutants")]
#[test]
fn a_loss_of_power_shows_each_missing_sync() {
    use mutants::{Mutant, assert_noticed};
    // The order of the threads decides how many moments show a mutant, so this allows many runs.
    fn search() {
        let random = &mut rand::SeedableRng::seed_from_u64(0);
        for _ in 0..20 {
            empty().run(random, 80, None).check_losses(random, 100);
        }
    }
    if skip::without(&["strace"]) {
        return;
    }
    for mutant in [
        Mutant("JournalEndsUnsynced"),
        Mutant("JournalRemovedBeforeFlush"),
        Mutant("ListUnsynced"),
        Mutant("ListNameUnsynced"),
        Mutant("DropListedUnsynced"),
    ] {
        assert_noticed(mutant, search, "no valid prefix");
    }
}

#[test]
fn a_loss_of_power_during_the_creation_leaves_a_prefix() {
    if skip::without(&["strace"]) {
        return;
    }
    for_each_seed(|random| {
        let run = empty().run(random, 1, None);
        run.check_every_loss(random);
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
fn a_loss_of_power_at_each_call_of_a_short_run_and_of_a_recovery_leaves_a_prefix() {
    if skip::without(&["strace"]) {
        return;
    }
    for_each_seed(|random| {
        let run = empty().run(random, 28, None);
        run.check_every_loss(random);
        run.crash(random)
            .run(random, 2, None)
            .check_every_loss(random);
    });
}

#[test]
fn a_failed_call_leaves_a_prefix() {
    if skip::without(&["strace"]) {
        return;
    }
    for_each_seed(|random| {
        let machine = empty().run(random, 40, None).crash(random);
        fail_calls(&machine, random, 20, 24);
    });
}

/// Whether to try each fault and each moment, where a quick run takes a sample.
fn is_exhaustive() -> bool {
    std::env::var_os("POWER_EXHAUSTIVE").is_some()
}

fn fail_calls(machine: &Machine, random: &mut StdRng, batches: u64, count: usize) {
    let faults = machine.run(random, batches, None).faults(random);
    let count = if is_exhaustive() { faults.len() } else { count };
    for fault in faults.sample(random, count) {
        println!("{fault}");
        let run = machine.run(random, batches, Some(fault));
        run.end().check_without_loss();
        run.check_losses(random, 1);
        run.end()
            .run(random, 1, None)
            .end()
            .check_loss_of_all_unsynced();
    }
}

#[test]
fn what_is_persisted_after_a_failed_sync_and_a_start_survives() {
    if skip::without(&["strace"]) {
        return;
    }
    for_each_seed(|random| {
        let failed = empty().run(random, 1, Some("fdatasync:error=EIO"));
        failed
            .end()
            .run(random, 1, None)
            .end()
            .check_loss_of_all_unsynced();
    });
}

#[cfg(feature = "mutants")]
#[test]
fn a_start_that_trusts_the_cache_is_noticed() {
    if skip::without(&["strace"]) {
        return;
    }
    let test = what_is_persisted_after_a_failed_sync_and_a_start_survives;
    mutants::assert_noticed(mutants::Mutant("JournalNotCopied"), test, "no valid prefix");
}

/// The child of these tests wrote these stores with the code of releases 0.2.0 and 0.3.0. They have
/// tables on several levels. The older one's journal begins with batches that are in them.
#[test]
fn the_first_start_on_a_store_of_an_earlier_release_loses_nothing() {
    if skip::without(&["strace", "tar", "xz"]) {
        return;
    }
    for (release, digest) in [
        ("0331e01e", 7_503_934_022_599_437_611),
        ("3e297d6a", 14_310_159_431_746_465_502),
    ] {
        let machine = sample(
            &format!("tests/storage/power/store-{release}.tar.xz"),
            ".",
            digest,
        );
        for_each_seed(|random| {
            if is_exhaustive() {
                machine.run(random, 1, None).check_every_loss(random);
            }
            let run = machine.run(random, 25, None);
            run.check_losses(random, 20);
            crash_repeatedly(run.crash(random), random, 1);
            fail_calls(&machine, random, 1, 3);
        });
    }
}

/// The node was killed. It has no tables, and a journal of 18 MB.
#[test]
fn the_first_start_of_a_node_of_0_2_0_loses_nothing() {
    if skip::without(&["strace", "tar", "xz"]) {
        return;
    }
    let archive = "../minidynamo/tests/e2e/upgrade/dev-0331e01e.tar.xz";
    let machine = sample(archive, "data/node-1", 9_423_497_655_988_154_261);
    for_each_seed(|random| {
        machine.run(random, 3, None).check_losses(random, 3);
    });
}

/// A machine with the store in this folder of an archive. `digest` is that of the keys and values
/// which the store's own release reads from it.
fn sample(archive: &str, folder: &str, digest: u64) -> Machine {
    let unpacked = tempfile::tempdir().unwrap();
    let mut tar = Command::new("tar");
    tar.arg("-xf")
        .arg(std::path::absolute(archive).unwrap())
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
