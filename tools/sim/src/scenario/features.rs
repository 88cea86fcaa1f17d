//! Scenarios for indexes, streams and expiry.

use super::{Scenario, base, table};
use crate::fault::Kind;
use crate::workload::{Splits, Workload};

/// Changes reach indexes late and twice, leaders change, and replicas need snapshots.
pub(super) fn indexes() -> Scenario {
    let base = base(
        "indexes",
        "indexes are fed, searched, created and deleted, and a stream is read, while nodes and routers die",
    );
    Scenario {
        workload: Workload {
            tables: vec![table("work", 1)],
            clients: 1,
            thing_writers: 4,
            ..base.workload
        },
        faults: vec![
            (Kind::DelayRequests, 6),
            (Kind::DoubleRequests, 6),
            (Kind::ResetConnections, 3),
            (Kind::StallingNetwork, 3),
            (Kind::CutNodeFromNodes, 4),
            (Kind::CutMajority, 1),
            (Kind::HuntLeaders, 2),
            (Kind::KillNode, 4),
            (Kind::PowerNode, 2),
            (Kind::PowerAll, 1),
            (Kind::PauseNode, 4),
            (Kind::SlowApply, 3),
            (Kind::KillRouter, 3),
            (Kind::PauseRouter, 2),
            (Kind::CutCoordination, 2),
        ],
        group_log_bytes: 6 << 10,
        persist_millis: 100,
        ..base
    }
}

/// One node's clock is wrong. A majority of wrong clocks could delete items early.
pub(super) fn expiry() -> Scenario {
    Scenario {
        name: "expiry",
        about: "items expire while the clock of one node is a day off, and writers look for their items in an index",
        workload: Workload {
            index_lookups: 0.05,
            ..indexes().workload
        },
        faults: vec![
            (Kind::FirstNodeDay, 8),
            (Kind::DelayRequests, 6),
            (Kind::SlowNetwork, 2),
            (Kind::KillNode, 2),
            (Kind::PauseNode, 2),
        ],
        ..indexes()
    }
}

/// Delayed commits leave transactions visible in one shard and prepared in another.
pub(super) fn proofs() -> Scenario {
    Scenario {
        name: "proofs",
        about: "a consumer proves that it has caught up, while commits are late, shards split and leaders change",
        workload: Workload {
            proofs: true,
            thing_writers: 1,
            splits: Some(Splits {
                bytes: 0,
                tables: &["things"],
                most_shards: 5,
                pause_millis: 2_500,
            }),
            ..indexes().workload
        },
        faults: vec![
            (Kind::DelayPhases, 10),
            (Kind::SlowApply, 4),
            (Kind::DelayRequests, 2),
            (Kind::CutNodeFromNodes, 2),
            (Kind::KillNode, 1),
            (Kind::PauseNode, 1),
            (Kind::HuntCoordinators, 1),
        ],
        fault_millis: 1_500,
        seconds: 25,
        ..indexes()
    }
}

/// No seed selects it, because a run takes as long as fifty others.
pub(super) fn index_outage() -> Scenario {
    let base = indexes();
    Scenario {
        name: "index-outage",
        about: "a shard of an index is unavailable for an hour, and the table's writes go on",
        workload: Workload {
            think_millis: 5_000,
            thing_writers: 1,
            thing_millis: 1_500,
            longest_write: Some(1_000_000),
            ..base.workload
        },
        seconds: 3_600,
        faults: vec![(Kind::IndexOutage, 1)],
        fault_millis: 5_000,
        ..base
    }
}

/// The controller lists the table again while its clients go on.
pub(super) fn lost_features() -> Scenario {
    Scenario {
        name: "lost-features",
        about: "ZooKeeper loses a table whose indexes, stream and expiry are in use",
        faults: vec![
            (Kind::LoseIndexed, 6),
            (Kind::KillNode, 1),
            (Kind::KillRouter, 2),
            (Kind::ResetConnections, 2),
        ],
        ..indexes()
    }
}

/// No seed selects it: it runs by name. The old images of each table alone exceed the free space.
pub(super) fn full_streams() -> Scenario {
    let base = base(
        "full-streams",
        "all disks are nearly full, and a client deletes items that streams copy",
    );
    Scenario {
        workload: Workload {
            tables: vec![table("work", 1)],
            clients: 1,
            purged_items: 200,
            ..base.workload
        },
        faults: vec![(Kind::NearlyFullDisks, 1)],
        ..base
    }
}
