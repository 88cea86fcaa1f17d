//! Scenarios in which tables come and go.

use super::{Scenario, base};
use crate::fault::Kind;
use crate::workload::{Churn, Workload};

pub(super) fn tables() -> Scenario {
    Scenario {
        workload: Workload {
            churners: 3,
            clients: 5,
            ..base("", "").workload
        },
        faults: vec![
            (Kind::KillNode, 3),
            (Kind::PowerNode, 2),
            (Kind::KillRouter, 5),
            (Kind::StopRouter, 2),
            (Kind::StopNode, 2),
            (Kind::PauseRouter, 4),
            (Kind::PauseNode, 2),
            (Kind::CutCoordination, 4),
            (Kind::StopCoordination, 1),
            (Kind::FlakyCoordination, 4),
            (Kind::LateWrites, 4),
            (Kind::DeleteBehindCut, 4),
            (Kind::CutOneWay, 2),
            (Kind::CutBothWays, 2),
        ],
        ..base("tables", "tables created and deleted under faults")
    }
}

pub(super) fn churn() -> Scenario {
    Scenario {
        nodes: 5,
        routers: 3,
        workload: Workload {
            churners: 10,
            clients: 1,
            ..base("", "").workload
        },
        churn: Churn {
            shards: 2,
            names: 1,
            races: 0.2,
            transactions: 0.0,
        },
        faults: vec![
            (Kind::KillNode, 4),
            (Kind::PowerNode, 4),
            (Kind::KillRouter, 3),
            (Kind::PauseRouter, 3),
            (Kind::PauseNode, 3),
            (Kind::CutCoordination, 5),
            (Kind::StopCoordination, 1),
            (Kind::FlakyCoordination, 4),
            (Kind::LateWrites, 6),
            (Kind::DeleteBehindCut, 5),
            (Kind::CutOffNode, 2),
            (Kind::CutOneWay, 2),
        ],
        fault_millis: 1_200,
        ..base(
            "churn",
            "many short-lived tables under few names, created and deleted under faults",
        )
    }
}

pub(super) fn old_caches() -> Scenario {
    Scenario {
        routers: 3,
        workload: Workload {
            churners: 2,
            ..base("", "").workload
        },
        faults: vec![
            (Kind::PauseRouter, 6),
            (Kind::CutCoordination, 6),
            (Kind::CutCoordinationWidely, 2),
            (Kind::FlakyCoordination, 3),
            (Kind::DeleteBehindCut, 4),
            (Kind::PauseNode, 2),
            (Kind::KillNode, 2),
            (Kind::ResetConnections, 3),
            (Kind::StallingNetwork, 3),
        ],
        ..base("old-caches", "routers whose caches are old")
    }
}

pub(super) fn old_backup() -> Scenario {
    Scenario {
        workload: Workload {
            audits_presence: true,
            ..base("", "").workload
        },
        faults: vec![
            (Kind::HideTable, 4),
            (Kind::ResetTable, 4),
            (Kind::KillNode, 2),
            (Kind::KillRouter, 2),
            (Kind::CutCoordination, 2),
            (Kind::PauseNode, 1),
            (Kind::CutOneWay, 1),
        ],
        fault_millis: 1_500,
        ..base(
            "old-backup",
            "a coordination store in which a table is missing for a while, or being created once more",
        )
    }
}

pub(super) fn operators() -> Scenario {
    Scenario {
        nodes: 4,
        workload: Workload {
            audits_presence: true,
            ..base("", "").workload
        },
        faults: vec![
            (Kind::LoseTable, 3),
            (Kind::LoseAndDelete, 5),
            (Kind::LateWrites, 4),
            (Kind::ForgetNode, 3),
            (Kind::KillNode, 3),
            (Kind::PowerNode, 2),
            (Kind::KillRouter, 1),
            (Kind::CutCoordination, 4),
            (Kind::PauseNode, 1),
            (Kind::CutOneWay, 1),
        ],
        fault_millis: 1_200,
        ..base(
            "operators",
            "tables that are lost and deleted, nodes that are forgotten, by an operator's commands",
        )
    }
}
