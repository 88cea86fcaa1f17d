//! Lost and misdirected writes, lost ends of files, and lost files.
//!
//! Each seed writes a log, and remembers everything that its files ever contained. Then it harms
//! copies of that log, before a start or while the log is open. `LOG_SEEDS` sets the number of seeds.

use std::collections::{BTreeMap, BTreeSet};

use rand::rngs::StdRng;
use rand::seq::{IndexedRandom as _, IteratorRandom as _};
use rand::{RngExt as _, SeedableRng as _};
use storage::disk::{Disk, SimDisk};
use storage::log::{LogError, Read, Record};

use super::harness::{Harness, Op, dir, open, segment_path};
use super::model::{Model, append, group};

const SECTOR: usize = 512;
const PAGE: usize = 4096;
/// The group that writes after a fault.
const BUSY: u32 = 99;

/// The content of each segment.
type Files = BTreeMap<u64, Vec<u8>>;

fn files(disk: &SimDisk) -> Files {
    let read = |name: String| {
        let number = u64::from_str_radix(name.strip_suffix(".log")?, 16).unwrap();
        let file = disk.open(&segment_path(number)).unwrap();
        let mut bytes = vec![0; file.len().unwrap() as usize];
        file.read_at(&mut bytes, 0).unwrap();
        Some((number, bytes))
    };
    disk.list(dir())
        .unwrap()
        .into_iter()
        .filter_map(read)
        .collect()
}

fn overwrite(disk: &SimDisk, segment: u64, at: usize, bytes: &[u8]) {
    let file = disk.open(&segment_path(segment)).unwrap();
    file.write_all_at(bytes, at as u64).unwrap();
    file.sync_data().unwrap();
}

/// The offsets at which batches and marks begin.
fn headers(file: &[u8]) -> impl Iterator<Item = usize> {
    let sectors = (PAGE..file.len()).step_by(SECTOR);
    sectors.filter(|at| file[at + 8..].starts_with(b"mdbt"))
}

/// The offset of the mark after the last batch.
fn last_mark(file: &[u8]) -> Option<usize> {
    let number = |at: &usize| u64::from_le_bytes(*file[at + 16..].first_chunk().unwrap());
    headers(file)
        .max_by_key(number)
        .filter(|at| file[at + 12] == 2)
}

fn workload(rng: &mut StdRng) -> Vec<Op> {
    let entry = |group, back, size| Op::Append {
        group,
        back,
        count: 1,
        size,
    };
    // With equal lengths, stale records begin where the right ones do.
    let equal = rng.random_bool(0.5).then(|| rng.random_range(0..1500));
    let mut ops = Vec::new();
    for _ in 0..rng.random_range(10..90) {
        let group = rng.random_range(0..4);
        let size = equal.unwrap_or_else(|| rng.random_range(0..3000));
        ops.push(match rng.random_range(0..40) {
            0..20 => entry(group, rng.random_range(0..2), size),
            20..26 => Op::Vote(group),
            26 => Op::ReclaimAll,
            27..35 => Op::Purge(group, rng.random_range(50..=100)),
            35 => Op::Reset(group, 2),
            36 => Op::Forget(group),
            37 => Op::Restart,
            38 => Op::Crash(rng.random()),
            _ => Op::BrokenStart(rng.random_range(1..12), rng.random()),
        });
        ops.extend([Op::Write, Op::Sync].get(rng.random_range(0..3)).cloned());
    }
    if rng.random_bool(0.5) {
        // A crash tears the first batch after a start, and the groups write nearly the same again.
        let batch = (4..20).flat_map(|group| [Op::Vote(group), entry(group, 0, 40)]);
        ops.push(Op::Restart);
        ops.extend(batch.clone().chain([Op::Write, Op::Crash(rng.random())]));
        ops.extend(batch.chain([Op::Sync, entry(0, 0, PAGE), Op::Sync]));
    }
    // A large batch gets a segment of its own, and may fill it.
    let size = *[10, 700, 3000, 3 * PAGE + 3500].choose(rng).unwrap();
    ops.extend([Op::Sync, entry(0, 0, size), Op::Sync]);
    ops
}

/// A log in which everything is confirmed, and its past.
struct Sample {
    disk: SimDisk,
    model: Model,
    earlier: Vec<Model>,
    /// Each content that each segment has had.
    versions: BTreeSet<(u64, Vec<u8>)>,
}

#[derive(Debug)]
enum Fault {
    Stale { at: usize, len: usize },
    Cut(usize),
    Removed,
}

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Outcome {
    Right,
    GroupsForgotten,
    Refused,
    EndLost,
}

impl Sample {
    fn new(rng: &mut StdRng) -> Self {
        let mut harness = Harness::new(SimDisk::new()).unwrap();
        let (mut earlier, mut versions) = (vec![Model::default()], BTreeSet::new());
        for op in workload(rng) {
            harness.step(&op).unwrap();
            if matches!(op, Op::Write | Op::Sync) {
                earlier.push(harness.model.clone());
            }
            // What a crash took from the page cache was never on the disk, and can't come back.
            if matches!(
                op,
                Op::Sync | Op::Restart | Op::Crash(_) | Op::BrokenStart(..)
            ) {
                versions.extend(files(&harness.disk));
            }
        }
        let Harness { disk, model, .. } = harness;
        Self {
            disk,
            model,
            earlier,
            versions,
        }
    }

    /// Harms one file. Many faults are where a file or a batch begins.
    fn harm(&self, disk: &SimDisk, files: &Files, rng: &mut StdRng) -> (u64, Fault) {
        let among = *[1, 2, usize::MAX].choose(rng).unwrap();
        let (&segment, file) = files.iter().rev().take(among).choose(rng).unwrap();
        let place = |file: &[u8], rng: &mut StdRng| {
            let start = headers(file).chain([0]).choose(rng).unwrap();
            let any = rng.random_range(0..file.len());
            if rng.random_bool(0.5) { start } else { any }
        };
        let (path, byte) = (segment_path(segment), place(file, rng));
        let len = *[SECTOR, PAGE].choose(rng).unwrap();
        let mut at = byte / len * len;
        let versions = self.versions.iter();
        let own = versions.clone().filter(|(number, _)| *number == segment);
        let (_, other) = versions.choose(rng).unwrap();
        let stale = match rng.random_range(0..12) {
            0 => {
                disk.remove(&path).unwrap();
                return (segment, Fault::Removed);
            }
            1 | 2 => {
                let end = *[byte, at].choose(rng).unwrap();
                disk.open(&path).unwrap().set_len(end as u64).unwrap();
                return (segment, Fault::Cut(end));
            }
            3 => None,
            4 => file.get(place(file, rng) / len * len..),
            5 => other.get(place(other, rng) / len * len..),
            6 | 7 => other.get(at..),
            _ => {
                // A lost write, at any place that had other data before.
                let earlier =
                    own.flat_map(|(_, old)| (0..file.len()).step_by(len).zip(old.chunks(len)));
                let differs = |(at, old): &(usize, &[u8])| {
                    !file[*at..].starts_with(old) && **old != [0; PAGE][..len]
                };
                let lost = earlier
                    .filter(differs)
                    .collect::<BTreeSet<_>>()
                    .into_iter()
                    .choose(rng);
                at = lost.map_or(at, |(at, _)| at);
                lost.map(|(_, old)| old)
            }
        };
        let stale = stale.and_then(|bytes| bytes.get(..len));
        overwrite(disk, segment, at, stale.unwrap_or(&[0; PAGE][..len]));
        (segment, Fault::Stale { at, len })
    }

    fn harm_and_start(&self, seed: u64, rng: &mut StdRng) -> Outcome {
        let disk = self.disk.copy();
        let before = files(&disk);
        let (segment, fault) = self.harm(&disk, &before, rng);
        let (&newest, file) = before.last_key_value().unwrap();
        // These faults take the last batches together with all proof that they were synced.
        let leaves_no_trace = segment == newest
            && match fault {
                Fault::Stale { at, len } => {
                    last_mark(file).is_some_and(|mark| at < mark && mark < at + len)
                }
                Fault::Cut(end) => {
                    end > PAGE && end.is_multiple_of(PAGE) && headers(file).any(|at| at == end)
                }
                Fault::Removed => before.len() == 1,
            };
        let context = format!("seed {seed}, segment {segment} of {newest}, {fault:?}");
        let outcome = self.start(&disk, &context);
        assert!(
            outcome != Outcome::EndLost || leaves_no_trace,
            "silently wrong: {context}"
        );
        outcome
    }

    /// Harms an open log. Then reads all of it, and writes until old records are copied forward.
    fn harm_and_run(&self, seed: u64, rng: &mut StdRng) -> Outcome {
        let disk = self.disk.copy();
        let (mut log, _) = open(&disk).unwrap();
        let (segment, fault) = self.harm(&disk, &files(&disk), rng);
        let context = format!("seed {seed}, open segment {segment}, {fault:?}");
        for (id, group) in &self.model.groups {
            for (&index, entry) in &group.entries {
                let right = match log.reader().read(*id, index, 1) {
                    Ok(Read::Entries { entries, .. }) => entries.first() == Some(entry),
                    other => matches!(other, Err(LogError::Damaged { .. })),
                };
                assert!(right, "silently wrong: entry {index} of {id}: {context}");
            }
        }
        let busy = group(BUSY);
        let batch = [
            append(busy, 1, 1, 1, &[7; 6000]),
            Record::Forget { group: busy },
        ];
        let live = log.stats().live_bytes;
        for _ in 0..100 {
            if log.stats().forwarded_bytes >= live || log.write(&batch).is_err() {
                break;
            }
        }
        drop(log);
        let outcome = self.start(&disk, &context);
        assert_ne!(outcome, Outcome::EndLost, "silently wrong: {context}");
        outcome
    }

    /// Opens a harmed log, and fails if it has a state that never was.
    fn start(&self, disk: &SimDisk, context: &str) -> Outcome {
        let before = files(disk);
        let (mut log, mut found) = match open(disk) {
            Ok(opened) => opened,
            Err(LogError::Damaged { .. }) => {
                let unchanged = files(disk) == before;
                assert!(unchanged, "refused too late: {context}");
                return Outcome::Refused;
            }
            Err(other) => panic!("{other}: {context}"),
        };
        let mut spared = self.model.clone();
        spared
            .groups
            .retain(|id, _| !log.damaged().contains_key(id));
        // Without a directory the log forgets all groups, but can name only those that it has seen.
        let all_forgotten = found.groups.is_empty() && !log.damaged().is_empty();
        let outcome = if found == self.model {
            Outcome::Right
        } else if found == spared || all_forgotten {
            Outcome::GroupsForgotten
        } else {
            assert!(self.earlier.contains(&found), "silently wrong: {context}");
            Outcome::EndLost
        };
        // The result lasts, and a forgotten group can begin again.
        let id = log.damaged().keys().next().copied();
        let batch = [append(id.unwrap_or(group(BUSY)), 1, 1, 1, b"new")];
        log.write(&batch).unwrap();
        log.sync().unwrap();
        found.apply_all(&batch);
        assert_eq!(open(&disk.crash(0)).expect(context).1, found, "{context}");
        outcome
    }
}

#[test]
fn after_lost_and_misdirected_writes_the_log_is_right_or_refuses() {
    run(std::env::var("LOG_SEEDS").map_or(12, |count| count.parse().unwrap()));
}

#[allow(clippy::print_stdout)]
pub(crate) fn run(seeds: u64) {
    let mut outcomes = BTreeMap::new();
    for seed in 0..seeds {
        let rng = &mut StdRng::seed_from_u64(seed);
        let sample = Sample::new(rng);
        for round in 0..24 {
            let outcome = if round < 22 {
                sample.harm_and_start(seed, rng)
            } else {
                sample.harm_and_run(seed, rng)
            };
            *outcomes.entry(outcome).or_insert(0) += 1;
        }
    }
    println!("{outcomes:?}");
    for outcome in [Outcome::Right, Outcome::GroupsForgotten, Outcome::Refused] {
        assert!(outcomes[&outcome] > seeds, "{outcomes:?}");
    }
}

/// A log with one synced batch for each of these lists.
fn log_of(batches: impl IntoIterator<Item = Vec<Record>>) -> SimDisk {
    let disk = SimDisk::new();
    let (mut log, _) = open(&disk).unwrap();
    for batch in batches {
        log.write(&batch).unwrap();
        log.sync().unwrap();
    }
    disk
}

#[test]
pub(crate) fn a_batch_with_records_of_another_write_is_not_salvaged() {
    let write = |second, payload| {
        // The first record ends with the first sector.
        let first = append(group(0), 1, 1, 1, &[0; 411]);
        log_of([
            vec![first, append(group(second), 1, 1, 1, payload)],
            vec![append(group(3), 1, 1, 1, &[0; PAGE])],
            vec![append(group(3), 2, 1, 1, b"with the directory")],
        ])
    };
    for (second, has_header) in [(1, true), (2, false)] {
        let (disk, other) = (write(1, b"right"), files(&write(second, b"wrong")));
        overwrite(
            &disk,
            1,
            PAGE + SECTOR,
            &other[&1][PAGE + SECTOR..][..SECTOR],
        );
        if !has_header {
            overwrite(&disk, 1, PAGE, &[0; 8]);
        }
        let (log, found) = open(&disk).unwrap();
        assert!(log.damaged().keys().eq(&[group(0), group(1)]));
        assert!(found.groups.keys().eq(&[group(3)]));
    }
}

/// Four segments with one entry each, of these groups.
fn four_segments(groups: [u32; 4]) -> SimDisk {
    log_of((0..4).map(|at| {
        let index = groups[..=at].iter().filter(|it| **it == groups[at]).count();
        vec![append(group(groups[at]), index as u64, 1, 1, &[1; 9000])]
    }))
}

#[test]
pub(crate) fn a_damaged_newest_header_hides_no_missing_file() {
    // The third segment has the header's copy. Without it, the gap in group 2 shows the loss.
    for missing in 1..=3 {
        let disk = four_segments([0, 1, 2, 2]);
        overwrite(&disk, 4, 0, &[0; PAGE]);
        disk.remove(&segment_path(missing)).unwrap();
        let before = files(&disk);
        assert!(matches!(open(&disk), Err(LogError::Damaged { .. })));
        assert!(files(&disk).keys().eq(before.keys()));
    }
}

#[test]
fn a_start_adds_missing_copies_of_headers() {
    let disk = four_segments([0; 4]);
    let (_, model) = open(&disk).unwrap();
    let before = files(&disk);
    for &segment in before.keys() {
        overwrite(&disk, segment, SECTOR, &[0; SECTOR]);
    }
    assert_eq!(open(&disk).unwrap().1, model);
    assert_eq!(files(&disk.crash(0)), before);
}
