//! Scenarios in which shards split. A split needs healthy replicas, so random faults are rarer here,
//! and others wait for a split.

use super::{Scenario, backups, base, features, replication, table, transactions};
use crate::fault::Kind;
use crate::workload::{BANK, Backups, Churn, DIARY, Focus, Splits, Transactions, Workload};

const OF_WORK: Splits = Splits {
    bytes: 1_500,
    tables: &["work"],
    most_shards: 14,
    pause_millis: 1_500,
};

/// The faults that are aimed at splits. Their weights add up to twelve times the factor.
fn aimed(factor: u64) -> Vec<(Kind, u64)> {
    let faults = [
        (Kind::LoseAnswersInSplit, 6),
        (Kind::PowerInSplit, 2),
        (Kind::NodeMissesSplit, 2),
        (Kind::RoutersDieInSplit, 1),
        (Kind::OutageInSplit, 1),
    ];
    faults.map(|(kind, weight)| (kind, weight * factor)).into()
}

pub(super) fn splits() -> Scenario {
    let base = backups::backups();
    let moves = vec![(Kind::MoveReplicas, 15)];
    Scenario {
        name: "splits",
        about: "shards with transactions, indexes, a stream and archives split and move, under every fault",
        nodes: 4,
        workload: Workload {
            splits: Some(Splits {
                tables: &[],
                most_shards: 36,
                pause_millis: 900,
                ..OF_WORK
            }),
            clients: 3,
            keys: 12,
            think_millis: 150,
            puts: 0.3,
            scans: 0.05,
            transactions: Transactions {
                puts: 0.2,
                gets: 0.08,
                items: 3,
                conditions: 0.1,
                tokens: 0.3,
            },
            thing_writers: 2,
            thing_millis: 250,
            // The longest leap of a clock, and some drift.
            early_expiry_seconds: 320,
            backups: Some(Backups {
                pause_millis: 300,
                focus: Focus::All,
            }),
            churners: 1,
            ..base.workload
        },
        churn: Churn {
            shards: 1,
            transactions: 0.3,
            ..base.churn
        },
        faults: [base.faults, moves, aimed(10)].concat(),
        fault_millis: 1_500,
        replace_millis: Some(2_000),
        group_log_bytes: 6 << 10,
        ..base
    }
}

/// Few shards get many requests, so that each split meets some.
pub(super) fn split_races() -> Scenario {
    let base = transactions::transactions();
    let more = vec![
        (Kind::LoseEntries, 8),
        (Kind::HuntCoordinators, 4),
        (Kind::DelayPhases, 8),
        (Kind::DelayRequests, 8),
        (Kind::DoubleRequests, 8),
        (Kind::SlowApply, 8),
    ];
    Scenario {
        name: "split-races",
        about: "busy shards split while answers and ledger entries are lost, and replicas move",
        nodes: 4,
        workload: Workload {
            splits: Some(Splits {
                tables: &["work", "items"],
                ..OF_WORK
            }),
            tables: vec![table("work", 1)],
            keys: 20,
            items: 0.2,
            tellers: 2,
            accounts: 6,
            ..base.workload
        },
        faults: [replication::busy_moves().faults, more, aimed(8)].concat(),
        fault_millis: 1_200,
        seconds: 30,
        replace_millis: Some(500),
        group_log_bytes: 6 << 10,
        ..base
    }
}

pub(super) fn calm_splits() -> Scenario {
    let base = replication::calm_moves();
    Scenario {
        name: "calm-splits",
        about: "shards split, and no write may wait longer than an election, even without ZooKeeper",
        nodes: 3,
        workload: Workload {
            splits: Some(OF_WORK),
            tables: vec![table("work", 4)],
            clients: 4,
            ..base.workload
        },
        faults: vec![(Kind::OutageInSplit, 1)],
        seconds: 25,
        ..base
    }
}

pub(super) fn lost_splits() -> Scenario {
    let base = base(
        "lost-splits",
        "ZooKeeper loses a table that splits, or gets back its record from before the splits",
    );
    let faults = vec![
        (Kind::RestoreTable, 6),
        (Kind::LoseTable, 4),
        (Kind::HideTable, 2),
        (Kind::MoveReplicas, 4),
        (Kind::KillNode, 2),
        (Kind::KillRouter, 1),
        (Kind::CutCoordination, 2),
    ];
    Scenario {
        nodes: 4,
        workload: Workload {
            audits_presence: true,
            splits: Some(OF_WORK),
            tables: vec![table("work", 1)],
            clients: 4,
            ..base.workload
        },
        faults: [faults, aimed(1)].concat(),
        fault_millis: 1_500,
        seconds: 40,
        replace_millis: Some(2_000),
        ..base
    }
}

/// A recovery may lose writes, so it hits a table that only the auditor of backups checks.
pub(super) fn split_recovery() -> Scenario {
    let base = backups::recovered_archives();
    Scenario {
        name: "split-recovery",
        about: "a shard with archives is recovered in the middle of its split, also after a restore of ZooKeeper",
        workload: Workload {
            splits: Some(Splits {
                bytes: 0,
                tables: &[BANK[0]],
                ..OF_WORK
            }),
            ..base.workload
        },
        faults: vec![
            (Kind::RecoverInSplit, 6),
            (Kind::CutNodeFromNodes, 1),
            (Kind::ClockSkew, 3),
            (Kind::DelayRequests, 3),
            (Kind::FlakyBackupStore, 2),
        ],
        ..base
    }
}

/// The streams outgrow their space in the course of a run.
pub(super) fn split_space() -> Scenario {
    let base = base(
        "split-space",
        "nodes miss the end of splits and return with full disks, and streams have little space",
    );
    Scenario {
        nodes: 4,
        workload: Workload {
            splits: Some(Splits {
                bytes: 0,
                tables: &[DIARY],
                most_shards: 10,
                pause_millis: 600,
            }),
            diary: true,
            tables: vec![table("work", 1)],
            clients: 1,
            keys: 2,
            ..base.workload
        },
        faults: vec![(Kind::FullDiskInSplit, 8), (Kind::KillNode, 1)],
        fault_millis: 600,
        seconds: 20,
        change_log_bytes: Some(16 << 10),
        ..base
    }
}

pub(super) fn split_streams() -> Scenario {
    let base = split_space();
    Scenario {
        name: "split-streams",
        about: "a child of a shard with a stream is recovered from one replica, and then splits",
        nodes: 3,
        workload: Workload {
            splits: base.workload.splits.map(|splits| Splits {
                most_shards: 4,
                ..splits
            }),
            ..base.workload
        },
        faults: vec![(Kind::RecoverChild, 3), (Kind::DelayRequests, 1)],
        seconds: 25,
        change_log_bytes: None,
        ..base
    }
}

pub(super) fn closing_shards() -> Scenario {
    let base = features::proofs();
    let more = vec![
        (Kind::FirstNodeDay, 8),
        (Kind::DoubleRequests, 3),
        (Kind::PowerNode, 1),
        (Kind::KillRouter, 1),
    ];
    Scenario {
        name: "closing-shards",
        about: "a consumer follows stream shards that close by age and split, while one clock is wrong",
        workload: Workload {
            links: Some("things"),
            ..base.workload
        },
        faults: [base.faults, more, aimed(1)].concat(),
        ..base
    }
}

pub(super) fn closing_recovery() -> Scenario {
    let base = split_streams();
    Scenario {
        name: "closing-recovery",
        about: "stream shards close by age, while shards split and are recovered from one replica",
        workload: Workload {
            links: Some(DIARY),
            ..base.workload
        },
        ..base
    }
}
