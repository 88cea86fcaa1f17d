//! Reuse of segments, and the disk space that an idle or lagging group may use.

use std::sync::Arc;
use std::time::{Duration, Instant};

use storage::disk::{RealDisk, SimDisk};
use storage::log::{Log, LogOptions, LogStats, Record};

use super::harness::{dir, open, small};
use super::model::{Model, append, group, read_all};

/// A busy group that appends entries and purges those that it no longer needs.
struct Busy {
    next: u64,
    keep: u64,
}

impl Busy {
    fn batch(&mut self, bytes: usize) -> [Record; 2] {
        let index = self.next;
        self.next += 1;
        let payload = vec![index as u8; bytes];
        [
            append(group(0), index, 1, 1, &payload),
            Record::Purge {
                group: group(0),
                index: index.saturating_sub(self.keep),
                term: u64::from(index > self.keep),
            },
        ]
    }
}

/// Runs a busy group next to the existing ones, and checks the limit after each batch.
fn run_busy(log: &mut Log, model: &mut Model, batches: u64, check: impl Fn(&LogStats)) -> Busy {
    let mut busy = Busy { next: 1, keep: 3 };
    for batch in 0..batches {
        let records = busy.batch(400 + (batch % 7) as usize * 100);
        log.write(&records).unwrap();
        model.apply_all(&records);
        if batch % 3 == 0 {
            log.sync().unwrap();
        }
        check(&log.stats());
    }
    log.sync().unwrap();
    busy
}

/// Checks the limit that the module's documentation guarantees.
fn check_bound(stats: &LogStats) {
    let bound = 3 * stats.live_bytes + 7 * small().segment_bytes;
    assert!(stats.disk_bytes <= bound, "{stats:?}");
}

#[test]
fn a_removed_segment_shrinks_on_a_real_disk() {
    let dir = tempfile::tempdir().unwrap();
    let options = LogOptions {
        segment_bytes: 5 << 20,
        spare_segments: 0,
        ..small()
    };
    let (mut log, _) = Log::open(Arc::new(RealDisk), dir.path(), options).unwrap();
    let mut files = dir.path().read_dir().unwrap();
    let path = files.next().unwrap().unwrap().path();
    let first = std::fs::File::open(&path).unwrap();
    assert_eq!(first.metadata().unwrap().len(), 5 << 20);
    let mut busy = Busy { next: 1, keep: 1 };
    for _ in 0..16 {
        log.write(&busy.batch(1 << 20)).unwrap();
    }
    assert!(!path.exists());
    let deadline = Instant::now() + Duration::from_secs(60);
    while first.metadata().unwrap().len() > 1 << 20 {
        assert!(Instant::now() < deadline, "it does not shrink");
        std::thread::sleep(Duration::from_millis(2));
    }
}

#[test]
fn a_removed_segment_is_freed_gradually_unless_space_is_short() {
    let options = LogOptions {
        spare_segments: 0,
        ..small()
    };
    for (segments, is_gradual) in [(100, true), (12, false)] {
        let disk = SimDisk::new();
        disk.set_capacity(Some(segments * options.segment_bytes));
        let (mut log, _) = Log::open(Arc::new(disk.clone()), dir(), options.clone()).unwrap();
        // These batches fill the smaller disk several times.
        run_busy(&mut log, &mut Model::default(), 1000, |_| {});
        assert_eq!(disk.freed_gradually() > 0, is_gradual);
    }
}

#[test]
fn segments_are_used_again_and_nothing_old_comes_back() {
    let disk = SimDisk::new();
    let (mut log, mut model) = open(&disk).unwrap();
    let mut busy = Busy { next: 1, keep: 3 };
    for batch in 0..400u64 {
        // Batches of equal length are at the same positions as older ones.
        let records = busy.batch(700);
        log.write(&records).unwrap();
        model.apply_all(&records);
        log.sync().unwrap();
        check_bound(&log.stats());
        if batch % 5 == 0 {
            let (_, killed) = open(&disk.copy()).unwrap();
            assert_eq!(killed, model, "after batch {batch}");
            let (_, crashed) = open(&disk.crash(batch)).unwrap();
            assert_eq!(crashed, model, "after batch {batch}");
        }
    }
    // 400 batches of 1.5 KiB fill segments of 16 KiB about 50 times.
    assert!(disk.named_bytes() <= 5 * small().segment_bytes);
    assert_eq!(log.stats().forwarded_bytes, 0);
}

#[test]
fn an_idle_group_pins_no_segment_and_is_never_lost() {
    let disk = SimDisk::new();
    let (mut log, mut model) = open(&disk).unwrap();
    let idle = [
        Record::HardState {
            group: group(1),
            term: 3,
            vote: Some(7),
        },
        append(group(1), 1, 5, 2, b"idle"),
        Record::Purge {
            group: group(1),
            index: 2,
            term: 2,
        },
        Record::Reset {
            group: group(2),
            index: 50,
            term: 4,
        },
        Record::HardState {
            group: group(3),
            term: 9,
            vote: None,
        },
    ];
    log.write(&idle).unwrap();
    model.apply_all(&idle);
    run_busy(&mut log, &mut model, 600, check_bound);
    let stats = log.stats();
    assert!(stats.forwarded_bytes > 0, "{stats:?}");
    assert!(stats.forwarded_bytes < 40_000, "{stats:?}");
    for seed in 0..5 {
        assert_eq!(open(&disk.crash(seed)).unwrap().1, model);
    }
}

#[test]
fn a_large_batch_waits_for_few_small_records_unless_the_log_grows_too_much() {
    const SEGMENT: u64 = 256 << 10;
    const PAYLOAD: [u8; 100] = [7; 100];
    for (batch_bytes, is_urgent) in [(16 << 10, false), (200 << 10, true)] {
        let options = LogOptions {
            segment_bytes: SEGMENT,
            ..small()
        };
        let disk = Arc::new(SimDisk::new());
        let (mut log, _) = Log::open(disk.clone(), dir(), options.clone()).unwrap();
        let small = (1..=1000).map(|index| append(group(1), index, 1, 1, &PAYLOAD));
        log.write(&small.collect::<Vec<_>>()).unwrap();
        let entries = read_all(&log, group(1), (0, 0));
        let needed = log.stats().live_bytes;
        let mut busy = Busy { next: 1, keep: 1 };
        let mut largest_portion = 0;
        for _ in 0..20 * SEGMENT / batch_bytes as u64 {
            let before = log.stats().forwarded_bytes;
            log.write(&busy.batch(batch_bytes)).unwrap();
            let stats = log.stats();
            // A second copy reads the large records that the first one has formed.
            if before < 1000 * PAYLOAD.len() as u64 {
                largest_portion = largest_portion.max(stats.forwarded_bytes - before);
            }
            assert!(
                stats.disk_bytes <= 4 * stats.live_bytes + 10 * SEGMENT,
                "{stats:?}"
            );
        }
        let of_64_records = 64 * needed / 1000;
        assert_eq!(
            largest_portion > of_64_records,
            is_urgent,
            "{largest_portion}"
        );
        assert!(log.stats().forwarded_bytes > 1000 * PAYLOAD.len() as u64);
        log.sync().unwrap();
        drop(log);
        let (log, _) = Log::open(disk, dir(), options).unwrap();
        assert_eq!(read_all(&log, group(1), (0, 0)), entries);
    }
}

#[test]
fn a_lagging_group_is_carried_along_in_portions() {
    let disk = SimDisk::new();
    let (mut log, mut model) = open(&disk).unwrap();
    // Five segments of small records with changing terms.
    for index in 1..=150 {
        let record = append(group(1), index, 1, index / 7, &[index as u8; 500]);
        log.write(std::slice::from_ref(&record)).unwrap();
        model.apply(&record);
    }
    let lagging = log.stats().live_bytes;
    run_busy(&mut log, &mut model, 1500, check_bound);
    let stats = log.stats();
    assert!(stats.forwarded_bytes > 2 * lagging, "{stats:?}");
    // The copied data stays in proportion to the written data.
    assert!(stats.forwarded_bytes < 1500 * 1000, "{stats:?}");
    for seed in 0..3 {
        assert_eq!(open(&disk.crash(seed)).unwrap().1, model);
    }
    // Then the group catches up, and its space is freed.
    let record = Record::Purge {
        group: group(1),
        index: 150,
        term: 21,
    };
    log.write(std::slice::from_ref(&record)).unwrap();
    model.apply(&record);
    let mut busy = Busy {
        next: 1501,
        keep: 3,
    };
    for _ in 0..200 {
        let records = busy.batch(700);
        log.write(&records).unwrap();
        model.apply_all(&records);
    }
    log.sync().unwrap();
    assert!(log.stats().disk_bytes <= 6 * small().segment_bytes);
    assert_eq!(open(&disk).unwrap().1, model);
}

#[test]
fn many_restarts_are_followed_by_a_clean_up() {
    let disk = SimDisk::new();
    let mut model = Model::default();
    for start in 1..=30 {
        let (mut log, found) = open(&disk).unwrap();
        assert_eq!(found, model);
        let record = append(group(0), start, 1, 1, b"one entry per start");
        log.write(std::slice::from_ref(&record)).unwrap();
        model.apply(&record);
        log.sync().unwrap();
    }
    let (log, _) = open(&disk).unwrap();
    check_bound(&log.stats());
}

#[test]
fn a_batch_larger_than_a_segment_gets_one_of_its_size() {
    let disk = SimDisk::new();
    let (mut log, mut model) = open(&disk).unwrap();
    for round in 0..5 {
        let batch = [
            append(group(1), round * 10 + 1, 10, 1, &vec![round as u8; 20_000]),
            Record::Purge {
                group: group(1),
                index: round * 10 + 9,
                term: 1,
            },
        ];
        log.write(&batch).unwrap();
        model.apply_all(&batch);
        assert!(log.stats().disk_bytes > 200_000);
        assert_eq!(open(&disk.copy()).unwrap().1, model);
    }
    let purge = Record::Purge {
        group: group(1),
        index: 50,
        term: 1,
    };
    log.write(std::slice::from_ref(&purge)).unwrap();
    model.apply(&purge);
    run_busy(&mut log, &mut model, 100, |_| {});
    assert!(log.stats().disk_bytes <= 6 * small().segment_bytes);
    assert_eq!(open(&disk).unwrap().1, model);
}

#[test]
fn only_small_batches_have_zeros_written_ahead() {
    let writes = |payload_bytes: usize| {
        let disk = SimDisk::new();
        let (mut log, _) = Log::open(Arc::new(disk.clone()), dir(), LogOptions::default()).unwrap();
        let before = disk.changes();
        for index in 1..=100 {
            let record = append(group(0), index, 1, 1, &vec![7; payload_bytes]);
            log.write(&[record]).unwrap();
        }
        disk.changes() - before
    };
    assert_eq!(writes(30_000), 100);
    assert!(writes(5_000) > 100);
}
