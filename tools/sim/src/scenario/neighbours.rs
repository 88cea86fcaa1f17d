//! The scenario for the scheduler. `workload/neighbours.rs` says what happens in it.

use super::{Scenario, base, table};

/// It has no faults, so only the flood can explain a delay.
pub(super) fn neighbours() -> Scenario {
    let mut scenario = base(
        "neighbours",
        "a light client, a backfill and a repair beside a flood",
    );
    scenario.workload.tables = vec![table("light", 2)];
    scenario.workload.keys = 4;
    scenario.workload.clients = 0;
    scenario.workload.neighbours = true;
    Scenario {
        nodes: 4,
        // All clients meet in its queues.
        routers: 1,
        seconds: 10,
        replace_millis: Some(2_000),
        ..scenario
    }
}
