//! Freeing space without new batches, also on a full disk and with power cuts.

use std::sync::Arc;

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use storage::disk::SimDisk;
use storage::log::{Log, LogError, LogOptions, Reclaim, Record};

use super::harness::{dir, open, small};
use super::model::{Model, append, group};

const SEGMENT: u64 = 128 << 10;

/// A log of 20 segments, most of which a purge has just made needless. Depending on the seed, idle
/// groups have records at its start, all over it, or nowhere.
fn purged_log(seed: u64) -> (SimDisk, Log, Model) {
    let mut random = StdRng::seed_from_u64(seed);
    let disk = SimDisk::new();
    let options = LogOptions {
        segment_bytes: SEGMENT,
        spare_segments: random.random_range(0..3),
        ..small()
    };
    let (mut log, _) = Log::open(Arc::new(disk.clone()), dir(), options).unwrap();
    let mut model = Model::default();
    let mut last = [0; 4];
    while log.stats().segments < 20 {
        let is_idle = match seed % 3 {
            0 => log.stats().segments < 3,
            1 => random.random_ratio(1, 8),
            _ => false,
        };
        let number = random.random_range(1..4) * usize::from(is_idle);
        last[number] += 1;
        let payload = vec![last[number] as u8; random.random_range(0..20_000)];
        let records = [append(group(number as u32), last[number], 1, 1, &payload)];
        log.write(&records).unwrap();
        model.apply_all(&records);
    }
    let records = [Record::Purge {
        group: group(0),
        index: last[0],
        term: 1,
    }];
    log.write(&records).unwrap();
    log.sync().unwrap();
    model.apply_all(&records);
    (disk, log, model)
}

pub(crate) fn reclaim_all(log: &mut Log) -> Result<Reclaim, LogError> {
    for _ in 0..1000 {
        match log.reclaim()? {
            Reclaim::Progress => {}
            end => return Ok(end),
        }
    }
    panic!("it never ends: {:?}", log.stats());
}

#[test]
pub(crate) fn a_log_on_a_full_disk_shrinks_once_it_gets_the_little_room_that_it_asks_for() {
    for seed in 0..30 {
        let (disk, mut log, model) = purged_log(seed);
        let full = disk.named_bytes();
        let mut capacity = full;
        disk.set_capacity(Some(capacity));
        while let Reclaim::NoRoom {
            missing_bytes,
            surplus_bytes,
        } = reclaim_all(&mut log).expect("the log has failed")
        {
            assert!(missing_bytes > 0 && surplus_bytes > 0, "seed {seed}");
            capacity += missing_bytes;
            disk.set_capacity(Some(capacity));
        }
        assert!(capacity <= full + 2 * SEGMENT, "seed {seed}");
        let stats = log.stats();
        let bound = stats.live_bytes * 3 / 2 + (3 + stats.spare_segments as u64) * SEGMENT;
        assert!(disk.named_bytes() <= bound, "seed {seed}: it stays large");

        let changes = disk.changes();
        assert_eq!(log.reclaim().unwrap(), Reclaim::Done);
        assert_eq!(disk.changes(), changes, "seed {seed}");
        assert!(open(&disk.crash(seed)).unwrap().1 == model, "seed {seed}");
    }
}

#[test]
fn a_power_cut_at_any_change_loses_nothing() {
    for seed in 0..3 {
        for cut in 1.. {
            let (disk, mut log, model) = purged_log(seed);
            disk.cut_power_at(disk.changes() + cut);
            let outcome = reclaim_all(&mut log);
            let (_, found) = open(&disk.crash(cut)).unwrap();
            assert!(found == model, "seed {seed}, cut {cut}");
            if outcome.is_ok() {
                assert!(cut > 10);
                break;
            }
            assert!(matches!(log.write(&[]), Err(LogError::Failed)));
        }
    }
}
