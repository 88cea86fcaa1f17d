//! Scenarios in which leaders change, logs are compacted and connections break.

use datanode::ReadMode;

use super::{Scenario, base, table};
use crate::fault::Kind;
use crate::workload::Workload;

pub(super) fn elections() -> Scenario {
    Scenario {
        faults: vec![
            (Kind::KillNode, 3),
            (Kind::StopNode, 3),
            (Kind::PowerNode, 3),
            (Kind::PauseNode, 6),
            (Kind::CutOffNode, 3),
            (Kind::CutOneWay, 6),
            (Kind::CutNodeFromNodes, 4),
            (Kind::LoseMessages, 4),
            (Kind::DoubleMessages, 4),
            (Kind::DelayMessages, 4),
            (Kind::SlowDisk, 4),
        ],
        fault_millis: 600,
        workload: Workload {
            keys: 6,
            ..base("", "").workload
        },
        ..base("elections", "leader changes under load on few keys")
    }
}

pub(super) fn compaction() -> Scenario {
    Scenario {
        faults: vec![
            (Kind::KillNode, 4),
            (Kind::PowerNode, 6),
            (Kind::DoomDisk, 4),
            (Kind::CutNodeFromNodes, 6),
            (Kind::PauseNode, 2),
            (Kind::ResetConnections, 3),
            (Kind::SlowDisk, 2),
            (Kind::SlowApply, 3),
            (Kind::HuntLeaders, 4),
        ],
        workload: Workload {
            tables: vec![table("work", 3)],
            value_bytes: 16_000,
            puts: 0.6,
            clients: 24,
            think_millis: 900,
            ..base("", "").workload
        },
        group_log_bytes: 6 << 10,
        persist_millis: 100,
        ..base("compaction", "log compaction and snapshots racing restarts")
    }
}

pub(super) fn restarts() -> Scenario {
    Scenario {
        faults: vec![
            (Kind::PowerAll, 4),
            (Kind::KillAll, 4),
            (Kind::PowerNode, 2),
            (Kind::DoomDisk, 2),
            (Kind::SlowDisk, 1),
            (Kind::ClockLeap, 1),
        ],
        fault_millis: 1_500,
        ..base("restarts", "all nodes restarting at once, again and again")
    }
}

pub(super) fn cuts() -> Scenario {
    Scenario {
        nodes: 5,
        faults: vec![
            (Kind::CutOneWay, 3),
            (Kind::CutBothWays, 3),
            (Kind::CutOffNode, 3),
            (Kind::CutNodeFromNodes, 3),
            (Kind::CutMajority, 1),
            (Kind::LossyNetwork, 2),
            (Kind::StallingNetwork, 2),
            (Kind::SlowNetwork, 2),
            (Kind::ResetConnections, 2),
            (Kind::ClockDrift, 1),
            (Kind::ClockJump, 1),
            (Kind::ClockLeap, 2),
        ],
        ..base("cuts", "minorities and majorities cut off, five nodes")
    }
}

pub(super) fn figure_8() -> Scenario {
    Scenario {
        workload: Workload {
            tables: vec![table("work", 4)],
            keys: 16,
            think_millis: 150,
            value_bytes: 20,
            ..base("", "").workload
        },
        faults: vec![
            (Kind::HuntLeaders, 10),
            (Kind::PauseNode, 1),
            (Kind::KillNode, 1),
            (Kind::LoseMessages, 1),
            (Kind::DelayMessages, 1),
        ],
        fault_millis: 2_000,
        ..base(
            "figure-8",
            "leaders that are cut off one after the other, as soon as they are elected",
        )
    }
}

pub(super) fn stale_leaders() -> Scenario {
    Scenario {
        routers: 4,
        workload: Workload {
            tables: vec![table("work", 2)],
            clients: 12,
            keys: 2,
            think_millis: 50,
            value_bytes: 20,
            eventual: 0.1,
            scans: 0.0,
            ..base("", "").workload
        },
        faults: vec![
            (Kind::PauseNode, 6),
            (Kind::CutNodeFromNodes, 4),
            (Kind::CutOneWay, 2),
            (Kind::ClockDrift, 4),
            (Kind::LoseMessages, 1),
            (Kind::DelayMessages, 2),
        ],
        fault_millis: 500,
        ..base(
            "stale-leaders",
            "leaders that were deposed while they were paused or cut off, and routers that still believe in them",
        )
    }
}

/// Clocks drift, but within the tolerance of leases.
pub(super) fn leases() -> Scenario {
    Scenario {
        routers: 4,
        workload: Workload {
            tables: vec![table("work", 6)],
            clients: 36,
            keys: 6,
            think_millis: 30,
            value_bytes: 20,
            // A node that lacks the latest write is not elected, so there are few writes. Eventual
            // reads tell routers about new leaders.
            puts: 0.1,
            deletes: 0.02,
            batches: 0.01,
            eventual: 0.3,
            scans: 0.0,
            ..base("", "").workload
        },
        faults: vec![
            (Kind::SlightDrift, 6),
            (Kind::PauseBehindCut, 6),
            (Kind::RestartBehindCut, 8),
            (Kind::StopBehindCut, 4),
            (Kind::PauseNode, 4),
            (Kind::KillNode, 2),
            (Kind::PowerNode, 1),
            (Kind::StopNode, 1),
            (Kind::CutNodeFromNodes, 2),
            (Kind::CutOneWay, 3),
            (Kind::SlowNetwork, 2),
            (Kind::StallingNetwork, 2),
            (Kind::LoseMessages, 2),
            (Kind::DoubleMessages, 1),
            (Kind::DelayMessages, 4),
            (Kind::ClockJump, 1),
        ],
        fault_millis: 500,
        read_mode: ReadMode::Lease,
        ..base(
            "leases",
            "leaders that read without asking, while clocks drift, nodes pause and start again, and messages come late",
        )
    }
}

pub(super) fn idle() -> Scenario {
    Scenario {
        workload: Workload {
            tables: vec![table("work", 16)],
            clients: 3,
            keys: 32,
            think_millis: 1_500,
            ..base("", "").workload
        },
        faults: vec![
            (Kind::KillNode, 3),
            (Kind::PowerNode, 2),
            (Kind::StopNode, 2),
            (Kind::PauseNode, 4),
            (Kind::KillAll, 1),
            (Kind::CutOffNode, 3),
            (Kind::CutOneWay, 4),
            (Kind::CutBothWays, 3),
            (Kind::CutNodeFromNodes, 3),
            (Kind::LossyNetwork, 3),
            (Kind::LoseMessages, 6),
            (Kind::DoubleMessages, 3),
            (Kind::DelayMessages, 4),
            (Kind::ResetConnections, 3),
            (Kind::DoomDisk, 1),
            (Kind::StoreFull, 1),
            (Kind::ClockDrift, 2),
        ],
        fault_millis: 3_000,
        ..base(
            "idle",
            "shards that hardly anybody uses, so that they rest and wake while all goes wrong",
        )
    }
}

/// Nodes are away for long enough to lose their replicas.
pub(super) fn moves() -> Scenario {
    Scenario {
        nodes: 5,
        faults: vec![
            (Kind::KillNode, 6),
            (Kind::PowerNode, 6),
            (Kind::CutOffNode, 2),
            (Kind::PauseNode, 2),
            (Kind::KillRouter, 2),
            (Kind::CutCoordination, 2),
            (Kind::CutNodeFromNodes, 1),
            (Kind::CutOneWay, 2),
            (Kind::HuntLeaders, 1),
            (Kind::LoseMessages, 1),
            (Kind::DelayMessages, 2),
            (Kind::DoubleMessages, 1),
        ],
        seconds: 120,
        longer: 4,
        fault_millis: 6_000,
        replace_millis: Some(500),
        ..base(
            "moves",
            "nodes that are away until others get their replicas, and then return",
        )
    }
}

pub(super) fn busy_moves() -> Scenario {
    let mut faults = moves().faults;
    faults.extend([
        (Kind::MoveReplicas, 20),
        (Kind::HuntLeaders, 3),
        (Kind::SlowDisk, 4),
        (Kind::PauseRouter, 3),
        (Kind::LateWrites, 2),
        (Kind::DiskFull, 2),
        (Kind::DamageLog, 1),
        (Kind::RestoreTable, 1),
    ]);
    let mut scenario = base(
        "busy-moves",
        "replicas that move all the time, under transactions and short faults",
    );
    scenario.workload.transactions = super::everything().workload.transactions;
    Scenario {
        nodes: 5,
        faults,
        replace_millis: Some(2_000),
        ..scenario
    }
}

pub(super) fn calm_moves() -> Scenario {
    let mut scenario = base(
        "calm-moves",
        "replicas that move, while no write may wait longer than an election",
    );
    scenario.workload.pulses = true;
    scenario.workload.longest_write = Some(1_000_000);
    Scenario {
        nodes: 5,
        faults: vec![(Kind::MoveReplicas, 1)],
        ..scenario
    }
}
