//! Flipped bits, missing files and newer formats are reported with a specific error, and damaged
//! data is never returned.

use std::path::Path;
use std::sync::Arc;

use proptest::prelude::*;
use storage::disk::{Disk, SimDisk};
use storage::log::{Log, LogError, LogOptions, Read, Record};
use xxhash_rust::xxh3::xxh3_64;

use super::harness::{Harness, Op, dir, open, script, segment_path, small};
use super::model::{Model, append, group};

/// The start of a segment's first batch, and the length of a batch of less than 512 bytes.
const DATA_START: u64 = 4096;
const STRIDE: u64 = 512;

/// A log with five batches of one sector each, of which the first `synced` are synced.
fn five_batches(synced: u64) -> (SimDisk, Vec<Model>) {
    let disk = SimDisk::new();
    let (mut log, empty) = open(&disk).unwrap();
    let mut states = vec![empty];
    for index in 1..=5 {
        let record = append(group(0), index, 1, 1, &[index as u8; 100]);
        log.write(std::slice::from_ref(&record)).unwrap();
        let mut state = states.last().unwrap().clone();
        state.apply(&record);
        states.push(state);
        if index == synced {
            log.sync().unwrap();
        }
    }
    (disk, states)
}

fn flip_batch(disk: &SimDisk, batch: u64, byte: u64) {
    let offset = DATA_START + (batch - 1) * STRIDE + byte;
    disk.flip_bit(&segment_path(1), offset, 3).unwrap();
}

/// Row 14 of the list of bugs known from other implementations: tests every batch, with every byte
/// of its header and some of its records.
#[test]
fn known_bug_14_a_torn_end_recovers_cleanly_and_damage_in_the_middle_is_refused() {
    for synced in 0..=5 {
        for batch in 1..=5 {
            for byte in [0, 9, 17, 25, 33, 39, 45, 48, 60, 80, 120, 180] {
                let (disk, states) = five_batches(synced);
                flip_batch(&disk, batch, byte);
                let place = format!("{synced} synced, batch {batch}, byte {byte}");
                let (log, found) = open(&disk).unwrap();
                if batch > synced {
                    // A hole in unsynced data is a torn end, so the data after it is dropped too.
                    assert_eq!(found, states[batch as usize - 1], "{place}");
                    assert!(log.damaged().is_empty(), "{place}");
                } else {
                    assert_eq!(found, Model::default(), "{place}");
                    let at = format!("segment 1 at byte {}", DATA_START + (batch - 1) * STRIDE);
                    assert!(log.damaged()[&group(0)].contains(&at), "{place}");
                }
            }
        }
    }
}

#[test]
fn known_bug_14_a_reordered_end_recovers_cleanly() {
    // The last batch reached the disk before the earlier ones.
    let (disk, states) = five_batches(2);
    flip_batch(&disk, 3, 0);
    flip_batch(&disk, 4, 0);
    assert_eq!(open(&disk).unwrap().1, states[2]);
    // The result stays the same after further restarts.
    assert_eq!(open(&disk).unwrap().1, states[2]);
    assert_eq!(open(&disk.crash(5)).unwrap().1, states[2]);
}

#[test]
fn what_a_torn_end_left_behind_never_joins_what_is_written_after_it() {
    // Two batches were in progress, one of just under a page and a small one. The first one is
    // torn.
    let disk = SimDisk::new();
    let (mut log, empty) = open(&disk).unwrap();
    log.write(&[append(group(0), 1, 1, 1, &[1; 3900])]).unwrap();
    log.write(&[append(group(0), 2, 1, 1, b"old")]).unwrap();
    drop(log);
    flip_batch(&disk, 1, 100);
    // Make this the durable content of the disk.
    disk.open(&segment_path(1)).unwrap().sync_data().unwrap();
    let (mut log, found) = open(&disk).unwrap();
    assert_eq!(found, empty);
    // Another batch 1 of the same length. The old batch 2 may still be after it.
    let record = append(group(0), 1, 1, 2, &[1; 3900]);
    log.write(std::slice::from_ref(&record)).unwrap();
    let mut written = Model::default();
    written.apply(&record);
    for seed in 0..100 {
        let (_, found) = open(&disk.crash(seed)).unwrap();
        assert!(found == empty || found == written, "seed {seed}: {found:?}");
    }
    log.sync().unwrap();
    assert_eq!(open(&disk.crash(0)).unwrap().1, written);
}

#[test]
fn a_flipped_bit_in_the_last_synced_batch_does_not_pass_for_a_torn_end() {
    let (disk, _) = five_batches(5);
    flip_batch(&disk, 5, 100);
    let (log, _) = open(&disk).unwrap();
    assert_eq!(
        log.damaged()[&group(0)],
        "the log is damaged in segment 1 at byte 6144: batch 5 can't be read: a record's checksum \
         doesn't match; it was synced"
    );
}

/// A log of several segments whose content is still needed.
fn grown_log() -> Harness {
    let mut harness = Harness::new(SimDisk::new()).unwrap();
    for op in script() {
        harness.step(&op).unwrap();
    }
    for round in 0..30 {
        let append = Op::Append {
            group: round % 4,
            back: 0,
            count: 3,
            size: 500,
        };
        harness.step(&append).unwrap();
        harness.step(&Op::Sync).unwrap();
    }
    harness
}

/// The same log after closing, with its content and the lengths of its files.
fn closed_log() -> (SimDisk, Model, Vec<(u64, u64)>) {
    let mut harness = grown_log();
    harness.log.take().unwrap().close().unwrap();
    let Harness { disk, model, .. } = harness;
    let mut files = Vec::new();
    for name in disk.list(dir()).unwrap() {
        let number = u64::from_str_radix(name.strip_suffix(".log").unwrap(), 16).unwrap();
        let len = disk.open(&segment_path(number)).unwrap().len().unwrap();
        files.push((number, len));
    }
    assert!(files.len() > 4, "{files:?}");
    (disk, model, files)
}

/// The content without the groups that the log reports as damaged.
fn spared(model: &Model, log: &Log) -> Model {
    let mut model = model.clone();
    model.groups.retain(|id, _| !log.damaged().contains_key(id));
    model
}

#[test]
pub(crate) fn a_flipped_bit_anywhere_is_refused_or_without_effect() {
    let (disk, model, files) = closed_log();
    let newest = files[files.len() - 1].0;
    let (mut refused, mut harmless) = (0, 0);
    for (number, len) in files {
        // Every 29th byte, which covers every field of some header, and each sector many times.
        for offset in (0..len).step_by(29) {
            let copy = disk.copy();
            let bit = (offset % 8) as u8;
            copy.flip_bit(&segment_path(number), offset, bit).unwrap();
            let (log, found) = open(&copy).unwrap();
            assert_eq!(
                found,
                spared(&model, &log),
                "segment {number}, byte {offset}"
            );
            match log.damaged().len() {
                0 => harmless += 1,
                1 => refused += 1,
                _ => assert!(number + 1 >= newest, "segment {number}, byte {offset}"),
            }
        }
    }
    // Changes to padding, to data after the end and to released segments have no effect.
    assert!(refused > 500 && harmless > 500, "{refused}, {harmless}");
}

#[test]
fn what_is_damaged_while_the_log_is_open_is_never_served() {
    let harness = grown_log();
    let reader = harness.log.as_ref().unwrap().reader();
    let mut refused = 0;
    for name in harness.disk.list(dir()).unwrap() {
        let path = dir().join(name);
        let len = harness.disk.open(&path).unwrap().len().unwrap();
        for offset in (DATA_START..len).step_by(61) {
            harness.disk.flip_bit(&path, offset, 5).unwrap();
            for (id, group) in &harness.model.groups {
                match reader.read(*id, group.point.0 + 1, usize::MAX) {
                    Ok(Read::Entries { entries, .. }) => {
                        assert!(entries.iter().eq(group.entries.values()));
                    }
                    Ok(Read::Compacted) => panic!("{id} is compacted"),
                    Err(LogError::Damaged { segment, .. }) => {
                        assert_eq!(path, segment_path(segment));
                        refused += 1;
                    }
                    Err(other) => panic!("{other}"),
                }
            }
            harness.disk.flip_bit(&path, offset, 5).unwrap();
        }
    }
    assert!(refused > 100, "{refused}");
}

#[test]
fn a_missing_segment_is_named() {
    let (disk, _, files) = closed_log();
    let counts: Vec<_> = files
        .iter()
        .map(|(number, _)| {
            let copy = disk.copy();
            copy.remove(&segment_path(*number)).unwrap();
            match open(&copy) {
                Err(LogError::Damaged {
                    segment, detail, ..
                }) => {
                    assert_eq!((segment, &*detail), (*number, "the file is missing"));
                    true
                }
                // A segment that was already released.
                _ => false,
            }
        })
        .collect();
    assert!(counts.iter().filter(|counts| **counts).count() > 2);
    assert_eq!(counts.last(), Some(&true));
}

/// A log in which 20 groups have voted, each in a batch of its own. Eight batches fill a page.
fn votes() -> (SimDisk, Model) {
    let disk = SimDisk::new();
    let (mut log, mut model) = open(&disk).unwrap();
    for number in 1..=20 {
        log.write(&[vote(number)]).unwrap();
        log.sync().unwrap();
        model.apply(&vote(number));
    }
    log.close().unwrap();
    (disk, model)
}

fn vote(number: u32) -> Record {
    Record::HardState {
        group: group(number),
        term: 1,
        vote: Some(7),
    }
}

#[test]
fn a_damaged_group_stays_forgotten_after_any_crash_and_its_successor_is_spared() {
    // The last batch has no directory yet.
    for (batch, left) in [(3, 19), (20, 0)] {
        for cut in 0..15 {
            let (disk, _) = votes();
            flip_batch(&disk, batch, 80);
            disk.cut_power_at(disk.changes() + cut);
            drop(open(&disk));
            let disk = disk.crash(cut);
            let (mut log, mut found) = open(&disk).unwrap();
            assert_eq!(found.groups.len(), left);
            assert!(!found.groups.contains_key(&group(batch as u32)));
            log.write(&[vote(batch as u32)]).unwrap();
            log.sync().unwrap();
            found.apply(&vote(batch as u32));
            assert_eq!(open(&disk.crash(cut)).unwrap().1, found);
        }
    }
}

#[test]
fn a_page_that_the_disk_cannot_read_costs_only_the_groups_in_it() {
    // The header, the first batches, and the last ones with the proof that they were durable.
    for (page, left) in [(0, 20), (1, 12), (3, 0)] {
        let (disk, model) = votes();
        disk.make_unreadable(&segment_path(1), page * 4096).unwrap();
        assert!(matches!(open(&disk), Err(LogError::Io { .. })));
        let options = LogOptions {
            skip_unreadable: true,
            ..small()
        };
        let (log, groups) = Log::open(Arc::new(disk), dir(), options).unwrap();
        assert_eq!(groups.len(), left, "page {page}");
        let found = Model::read_back(&log, &groups).groups;
        assert!(found.iter().all(|(id, group)| model.groups[id] == *group));
    }
}

#[test]
fn a_log_of_a_newer_format_is_refused_by_name() {
    let (disk, _) = five_batches(5);
    rewrite_format(&disk, &segment_path(1), 3);
    let error = open(&disk).err().unwrap();
    assert_eq!(
        error.to_string(),
        "segment 1 of the log has format 3, this version supports formats up to 2"
    );
    rewrite_format(&disk, &segment_path(1), 2);
    assert!(open(&disk).is_ok());
}

fn rewrite_format(disk: &SimDisk, path: &Path, format: u32) {
    let file = disk.open(path).unwrap();
    let mut start = [0; 12];
    file.read_at(&mut start, 0).unwrap();
    start[8..].copy_from_slice(&format.to_le_bytes());
    file.write_all_at(&start, 0).unwrap();
    let check = xxh3_64(&start) as u32;
    file.write_all_at(&check.to_le_bytes(), 12).unwrap();
    file.sync_data().unwrap();
}

#[test]
fn a_batch_whose_records_lie_is_refused() {
    // Another log's segment under this one's name: its checksums are valid, but its number is
    // wrong.
    let (disk, _, _) = closed_log();
    let (other, _) = five_batches(5);
    let file = other.open(&segment_path(1)).unwrap();
    let mut bytes = vec![0; file.len().unwrap() as usize];
    file.read_at(&mut bytes, 0).unwrap();
    let newest = disk.list(dir()).unwrap().pop().unwrap();
    let target = disk.open(&dir().join(newest)).unwrap();
    target.write_all_at(&bytes, 0).unwrap();
    assert!(matches!(open(&disk), Err(LogError::Damaged { .. })));
}

#[test]
fn rewriting_meets_damage_and_stops() {
    let disk = SimDisk::new();
    let (mut log, _) = open(&disk).unwrap();
    // An idle group blocks the first segment, so its entry must be copied forward.
    log.write(&[append(group(1), 1, 1, 1, &[1; 100])]).unwrap();
    log.sync().unwrap();
    flip_batch(&disk, 1, 120);
    let mut index = 0;
    let error = loop {
        index += 1;
        let purge = Record::Purge {
            group: group(0),
            index,
            term: 1,
        };
        let written = log.write(&[append(group(0), index, 1, 1, &[2; 2000]), purge]);
        if let Err(error) = written {
            break error;
        }
        assert!(index < 1000, "nothing was ever written again");
    };
    assert!(matches!(error, LogError::Damaged { segment: 1, .. }));
    assert!(matches!(log.sync(), Err(LogError::Failed)));
    let (log, found) = open(&disk).unwrap();
    assert!(log.damaged().keys().eq([&group(1)]) && found.groups.keys().eq([&group(0)]));
}

#[derive(Debug, Clone)]
enum Harm {
    Overwrite(prop::sample::Index, Vec<u8>),
    Cut(prop::sample::Index),
    /// Overwrites one part of the file with another.
    Move(prop::sample::Index, prop::sample::Index, usize),
}

fn harm() -> impl Strategy<Value = Harm> {
    let place = any::<prop::sample::Index>;
    prop_oneof![
        (place(), proptest::collection::vec(any::<u8>(), 1..600))
            .prop_map(|(at, bytes)| Harm::Overwrite(at, bytes)),
        place().prop_map(Harm::Cut),
        (place(), place(), 1usize..3).prop_map(|(from, to, n)| Harm::Move(from, to, n * 512)),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 400, ..ProptestConfig::default() })]

    #[test]
    fn whatever_stands_in_the_files_nothing_panics_and_nothing_wrong_is_served(
        harms in proptest::collection::vec((any::<prop::sample::Index>(), harm()), 1..4),
    ) {
        thread_local!(static LOG: (SimDisk, Model, Vec<(u64, u64)>) = closed_log());
        let (disk, model, files) = LOG.with(|(disk, model, files)| {
            (disk.copy(), model.clone(), files.clone())
        });
        let newest = files[files.len() - 1].0;
        let mut newest_harmed = false;
        for (which, harm) in &harms {
            let (number, len) = *which.get(&files);
            newest_harmed |= number == newest;
            let file = disk.open(&segment_path(number)).unwrap();
            match harm {
                Harm::Overwrite(at, bytes) => {
                    file.write_all_at(bytes, at.index(len as usize) as u64).unwrap();
                }
                Harm::Cut(at) => file.set_len(at.index(len as usize) as u64).unwrap(),
                Harm::Move(from, to, count) => {
                    let mut bytes = vec![0; *count];
                    let sector = |at: &prop::sample::Index| at.index(len as usize) as u64 / 512 * 512;
                    file.read_at(&mut bytes, sector(from)).unwrap();
                    file.write_all_at(&bytes, sector(to)).unwrap();
                }
            }
        }
        match open(&disk) {
            Ok((_, found)) if newest_harmed => {
                // The last batches may be missing without a trace, but nothing else may differ.
                for (id, group) in found.groups {
                    for (index, entry) in group.entries {
                        prop_assert_eq!(Some(&entry), model.groups[&id].entries.get(&index));
                    }
                }
            }
            Ok((log, found)) => prop_assert_eq!(found, spared(&model, &log)),
            Err(LogError::Damaged { .. }) => {}
            Err(other) => prop_assert!(false, "{}", other),
        }
    }
}
