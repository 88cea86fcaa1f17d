//! Clusters of 100 nodes.

use super::{Scenario, base, drills, table};

/// `run/large.rs` says what happens to it.
pub(super) fn hundred_nodes() -> Scenario {
    let mut scenario = base(
        "hundred-nodes",
        "100 nodes with 10,000 shards lose a zone, and get ten new nodes",
    );
    let tables = (0..10).map(|number| table(&format!("work-{number}"), 1000));
    scenario.workload.tables = tables.collect();
    Scenario {
        nodes: 110,
        // The deadline of each phase.
        seconds: 600,
        replace_millis: Some(10_000),
        ..scenario
    }
}

pub(super) fn hundred_nodes_busy() -> Scenario {
    Scenario {
        name: "hundred-nodes-busy",
        about: "busy tables from three nodes widen over 100",
        nodes: 100,
        seconds: 600,
        ..drills::widening()
    }
}
