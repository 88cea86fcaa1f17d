//! The scenario for triggers.

use super::{Scenario, base, table};
use crate::fault::Kind;
use crate::workload::{COUNTER_TABLE, Splits, Workload};

/// A trigger rests for many seconds after its router's death, so faults are rarer here.
pub(super) fn triggers() -> Scenario {
    let base = base(
        "triggers",
        "functions fail and hang, while the routers of their triggers change and shards split",
    );
    Scenario {
        nodes: 4,
        workload: Workload {
            tables: vec![table("work", 1)],
            clients: 1,
            keys: 4,
            think_millis: 1_000,
            counter_writers: 3,
            splits: Some(Splits {
                bytes: 0,
                tables: &[COUNTER_TABLE],
                most_shards: 8,
                pause_millis: 3_000,
            }),
            ..base.workload
        },
        faults: vec![
            (Kind::KillRouter, 5),
            (Kind::StopRouter, 2),
            (Kind::PauseRouter, 3),
            (Kind::CutCoordination, 3),
            (Kind::FlakyCoordination, 2),
            (Kind::LateWrites, 1),
            (Kind::KillNode, 2),
            (Kind::PowerNode, 1),
            (Kind::StopNode, 1),
            (Kind::PauseNode, 2),
            (Kind::CutOneWay, 1),
            (Kind::ResetConnections, 2),
            (Kind::SlowApply, 1),
            (Kind::MoveReplicas, 1),
            (Kind::NodeMissesSplit, 1),
        ],
        fault_millis: 2_000,
        seconds: 40,
        replace_millis: Some(2_000),
        group_log_bytes: 6 << 10,
        ..base
    }
}
