//! The cases of the conformance suite that have crashes, with a loss of power for each crash.
//!
//! They run in a child process, which reads its own recording.

use std::fs::File;
use std::io::{Read, Seek, SeekFrom};
use std::sync::Arc;

use rand::rngs::StdRng;
use storage::state::{LsmOptions, LsmStore, StateStore};
use storage::testing::{self, StoreHost};
use tempfile::TempDir;

use super::files::Files;
use super::image::Image;
use super::machine::for_each_seed;
use super::trace;

const RECORDING: &str = "STORAGE_TEST_POWER_RECORDING";

#[test]
fn the_conformance_suite_passes_with_losses_of_power() {
    if skip::without(&["strace"]) {
        return;
    }
    let recording = tempfile::NamedTempFile::new().unwrap();
    let mut command = trace::command("power::suite::child", recording.path(), None);
    // The recording grows by many megabytes for each seed, so each has its own process.
    for_each_seed(|random| {
        let seed = rand::RngExt::random::<u32>(random);
        let seeds = format!("{seed}..{}", u64::from(seed) + 1);
        command.env("POWER_SEEDS", seeds);
        let output = command.env(RECORDING, recording.path()).output();
        let output = output.expect("these tests need strace");
        let [report, errors] =
            [&output.stdout, &output.stderr].map(|it| String::from_utf8_lossy(it));
        assert!(report.contains("ok. 1 passed"), "{report}{errors}");
    });
}

#[test]
#[ignore = "the child process of the test above"]
fn child() {
    let cases: [fn(&mut dyn StoreHost); 6] = [
        testing::several_batches_are_written_as_one,
        testing::what_was_persisted_survives_a_crash,
        testing::a_crash_leaves_a_prefix_of_the_batches,
        testing::values_of_every_size_come_back,
        testing::ten_thousand_deleted_keys_stay_deleted,
        testing::any_history_gives_what_a_map_gives,
    ];
    let recording = std::env::var(RECORDING).expect("only for the test above");
    let recording = File::open(recording).unwrap();
    for_each_seed(|random| {
        for case in cases {
            case(&mut Host {
                recording: &recording,
                random,
                files: Files::new(&Image::default()),
                running: None,
            });
        }
    });
}

struct Host<'a> {
    recording: &'a File,
    random: &'a mut StdRng,
    files: Files,
    running: Option<(Arc<LsmStore>, TempDir)>,
}

impl StoreHost for Host<'_> {
    fn open(&mut self) -> Arc<dyn StateStore> {
        let root = self.files.mount();
        // The threads of the last store have ended, so this is between two calls.
        self.recording.seek(SeekFrom::End(0)).unwrap();
        let store = LsmStore::open(&root.path().join("store"), &LsmOptions::small());
        let store = Arc::new(store.unwrap());
        self.running = Some((Arc::clone(&store), root));
        store
    }

    fn crash(&mut self) {
        trace::mark("crash");
        self.running = None;
        // Each read makes the recording longer, so it has no end.
        let len = self.recording.metadata().unwrap().len();
        let new = len - self.recording.stream_position().unwrap();
        let mut text = String::new();
        self.recording.take(new).read_to_string(&mut text).unwrap();
        // The first and the last line may be incomplete.
        let calls = trace::parse(&text[text.find('\n').unwrap() + 1..text.rfind('\n').unwrap()]);
        let crash = calls.iter().position(|call| call.mark().is_some()).unwrap();
        for call in &calls[..crash] {
            self.files.follow(call);
        }
        self.files = Files::new(&self.files.lose_power(self.random));
    }
}
