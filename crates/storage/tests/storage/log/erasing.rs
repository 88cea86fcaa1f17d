//! Removing purged entries from the disk, also beside new batches and with power cuts.

use std::sync::Arc;

use storage::disk::{Disk as _, SimDisk};
use storage::log::{Log, LogError, Reclaim, Record};

use super::harness::{dir, open, small};
use super::model::{Model, append, group};

const SECRET: &[u8] = b"a purged secret";
const NEEDED: &[u8] = b"a needed entry";

/// Secrets are in a spare file, in old segments beside needed entries, and in the active segment.
fn purged_log() -> (SimDisk, Log, Model) {
    let disk = SimDisk::new();
    let (mut log, _) = Log::open(Arc::new(disk.clone()), dir(), small()).unwrap();
    let mut model = Model::default();
    for index in 1..=60 {
        let mut records = vec![append(group(0), index, 1, 1, &SECRET.repeat(100))];
        if index > 40 {
            records.push(append(group(1), index - 40, 1, 1, NEEDED));
        }
        if index % 20 == 0 {
            records.push(Record::Purge {
                group: group(0),
                index,
                term: 1,
            });
        }
        log.write(&records).unwrap();
        model.apply_all(&records);
    }
    log.sync().unwrap();
    (disk, log, model)
}

fn has_secret(disk: &SimDisk) -> bool {
    disk.list(dir()).unwrap().iter().any(|name| {
        let file = disk.open(&dir().join(name)).unwrap();
        let mut bytes = vec![0; file.len().unwrap() as usize];
        file.read_at(&mut bytes, 0).unwrap();
        bytes.windows(SECRET.len()).any(|it| it == SECRET)
    })
}

fn erase_all(log: &mut Log) -> Result<Reclaim, LogError> {
    let mut outcome = log.begin_erasure()?;
    while outcome == Reclaim::Progress {
        outcome = log.erase()?;
    }
    Ok(outcome)
}

#[test]
pub(crate) fn no_file_keeps_a_purged_entry_whatever_is_written_between_the_steps() {
    for batch_bytes in [0, 100, 20_000] {
        let (disk, mut log, mut model) = purged_log();
        let mut outcome = log.begin_erasure().unwrap();
        for index in 1.. {
            if outcome == Reclaim::Done {
                break;
            }
            if batch_bytes > 0 {
                let records = [append(group(2), index, 1, 1, &vec![7; batch_bytes])];
                log.write(&records).unwrap();
                model.apply_all(&records);
            }
            outcome = log.erase().unwrap();
        }
        assert!(!has_secret(&disk), "a secret stays");
        let crashed = disk.crash(1);
        assert!(!has_secret(&crashed), "a secret returns");
        assert!(open(&crashed).unwrap().1 == model);
    }
}

#[test]
fn an_erasure_on_a_full_disk_asks_for_room_and_the_log_goes_on() {
    let (disk, mut log, model) = purged_log();
    disk.set_capacity(Some(0));
    let outcome = erase_all(&mut log).unwrap();
    assert!(matches!(outcome, Reclaim::NoRoom { .. }), "{outcome:?}");
    disk.set_capacity(None);
    assert_eq!(erase_all(&mut log).unwrap(), Reclaim::Done);
    assert!(!has_secret(&disk));
    assert!(open(&disk.crash(1)).unwrap().1 == model);
}

#[test]
fn a_power_cut_at_any_change_loses_nothing() {
    for cut in 1.. {
        let (disk, mut log, model) = purged_log();
        disk.cut_power_at(disk.changes() + cut);
        let outcome = erase_all(&mut log);
        assert!(open(&disk.crash(cut)).unwrap().1 == model, "cut {cut}");
        if outcome.is_ok() {
            assert!(cut > 10);
            break;
        }
    }
}
