//! Scenarios for backups and point-in-time restore.

use super::{Scenario, base, everything, table};
use crate::backup_keys::Beginning;
use crate::fault::Kind;
use crate::workload::{BANK, Backups, Focus, Splits, Workload};

const OF_THE_STORE: [(Kind, u64); 4] = [
    (Kind::SlowBackupStore, 6),
    (Kind::FlakyBackupStore, 10),
    (Kind::LateBackupStore, 6),
    (Kind::AbsentBackupStore, 3),
];

pub(super) fn backups() -> Scenario {
    let base = base(
        "backups",
        "a bank over two tables is backed up and restored, under every fault",
    );
    let more = [
        (Kind::ClockSkew, 15),
        (Kind::DelayPhases, 10),
        (Kind::DoubleRequests, 6),
        (Kind::PauseRouter, 4),
        (Kind::CutNodeFromNodes, 8),
        (Kind::CutCoordination, 4),
    ];
    Scenario {
        workload: Workload {
            tables: vec![table("work", 1)],
            clients: 0,
            keys: 2,
            backups: Some(Backups {
                pause_millis: 100,
                focus: Focus::All,
            }),
            ..base.workload
        },
        faults: [&everything().faults[..], &OF_THE_STORE, &more].concat(),
        fault_millis: 1_000,
        group_log_bytes: 12 << 10,
        ..base
    }
}

/// Nodes stay up, so much work gets done, and its steps overlap in many ways.
pub(super) fn backup_races() -> Scenario {
    let faults = [
        (Kind::ClockSkew, 25),
        (Kind::DelayPhases, 16),
        (Kind::DelayRequests, 5),
        (Kind::DoubleRequests, 12),
        (Kind::HuntCoordinators, 3),
        (Kind::PauseRouter, 2),
        (Kind::CutCoordination, 3),
        (Kind::FarRouter, 3),
        (Kind::LateWrites, 3),
    ];
    Scenario {
        name: "backup-races",
        about: "backups while clocks differ a little, requests are late, and the backup store fails",
        faults: [&faults[..], &OF_THE_STORE].concat(),
        fault_millis: 700,
        seconds: 30,
        ..backups()
    }
}

/// The run lasts until the shards have set their clocks back.
pub(super) fn backup_clocks() -> Scenario {
    let base = backups();
    Scenario {
        name: "backup-clocks",
        about: "backups while all clocks are a year ahead, and afterwards",
        workload: Workload {
            backups: Some(Backups {
                pause_millis: 600,
                focus: Focus::All,
            }),
            ..base.workload
        },
        faults: vec![(Kind::BriefWrongTime, 1)],
        fault_millis: 3_000,
        seconds: 220,
        ..base
    }
}

pub(super) fn last_writes() -> Scenario {
    Scenario {
        name: "last-writes",
        about: "tables with point-in-time restore are deleted during transactions, under every fault",
        ..with_focus(Focus::Deletions)
    }
}

/// No fault keeps the routers from their rounds, so they must notice the copy in time.
pub(super) fn forks() -> Scenario {
    Scenario {
        name: "forks",
        about: "a copy of the cluster writes to one of its archives",
        faults: vec![
            (Kind::ClockSkew, 3),
            (Kind::DoubleRequests, 2),
            (Kind::DelayPhases, 2),
        ],
        ..with_focus(Focus::Fork)
    }
}

fn with_focus(focus: Focus) -> Scenario {
    let mut scenario = backups();
    scenario.workload.backups = Some(Backups {
        pause_millis: 100,
        focus,
    });
    Scenario {
        seconds: 30,
        ..scenario
    }
}

/// A router that is paused, or learns late of a change, works beside the next owner of its tables.
pub(super) fn hand_overs() -> Scenario {
    Scenario {
        name: "hand-overs",
        about: "the work of archives and restores moves between four routers",
        routers: 4,
        faults: vec![
            (Kind::StopRouter, 8),
            (Kind::KillRouter, 3),
            (Kind::PauseRouter, 3),
            (Kind::CutCoordination, 2),
            (Kind::FarRouter, 2),
            (Kind::LateWrites, 2),
            (Kind::ClockSkew, 3),
            (Kind::FlakyBackupStore, 3),
            (Kind::LateBackupStore, 3),
        ],
        seconds: 20,
        ..backups()
    }
}

pub(super) fn old_archives() -> Scenario {
    Scenario {
        name: "old-archives",
        about: "ZooKeeper gets back records that name archives which have ended, or lack new ones",
        faults: vec![
            (Kind::RestoreArchives, 12),
            (Kind::ClockSkew, 3),
            (Kind::DelayRequests, 3),
            (Kind::KillRouter, 1),
            (Kind::SlowApply, 2),
            (Kind::FlakyBackupStore, 2),
        ],
        seconds: 40,
        ..backups()
    }
}

pub(super) fn recovered_archives() -> Scenario {
    Scenario {
        name: "recovered-archives",
        about: "a shard with archives is recovered from one replica, which may lack writes",
        faults: vec![
            (Kind::RecoverShard, 2),
            (Kind::CutNodeFromNodes, 3),
            (Kind::ClockSkew, 3),
            (Kind::DelayRequests, 3),
            (Kind::FlakyBackupStore, 2),
        ],
        seconds: 40,
        ..backups()
    }
}

pub(super) fn backup_keys() -> Scenario {
    let faults = [
        (Kind::NewBackupKey, 20),
        (Kind::WrongBackupKeys, 20),
        (Kind::KillRouter, 3),
        (Kind::StopRouter, 4),
        (Kind::PauseRouter, 4),
        (Kind::CutCoordination, 4),
        (Kind::FarRouter, 3),
        (Kind::KillNode, 2),
        (Kind::ClockSkew, 5),
    ];
    Scenario {
        name: "backup-keys",
        about: "plain backups get a key and further ones, while routers have wrong, old or no keys",
        routers: 3,
        backup_keys: Some(Beginning::Plain),
        faults: [&faults[..], &OF_THE_STORE].concat(),
        seconds: 25,
        ..backups()
    }
}

pub(super) fn backup_keys_splits() -> Scenario {
    let base = backup_keys();
    Scenario {
        name: "backup-keys-splits",
        about: "backups are encrypted from the start, while keys change and shards split",
        backup_keys: Some(Beginning::Encrypted),
        workload: Workload {
            splits: Some(Splits {
                bytes: 0,
                tables: &BANK,
                most_shards: 20,
                pause_millis: 2_000,
            }),
            ..base.workload
        },
        ..base
    }
}
