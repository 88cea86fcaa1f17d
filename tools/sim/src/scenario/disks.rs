//! Scenarios of disks that fail, fill up or hang, some of them for minutes.

use model::limits;

use super::{Scenario, base, table};
use crate::fault::Kind;
use crate::workload::{WorkTable, Workload};

pub(super) fn disks() -> Scenario {
    Scenario {
        faults: vec![
            (Kind::DoomDisk, 5),
            (Kind::DiskError, 4),
            (Kind::DiskFull, 3),
            (Kind::StoreError, 3),
            (Kind::StoreWriteError, 3),
            (Kind::StoreFull, 3),
            (Kind::PowerNode, 4),
            (Kind::PowerAll, 2),
            (Kind::SlowDisk, 3),
            (Kind::KillNode, 2),
        ],
        ..base("disks", "disks that fail, fill up and lose their power")
    }
}

pub(super) fn lost_log() -> Scenario {
    Scenario {
        faults: vec![
            (Kind::LoseLog, 1),
            (Kind::DamageLog, 2),
            (Kind::KillNode, 3),
            (Kind::PowerNode, 3),
            (Kind::PauseNode, 3),
            (Kind::CutNodeFromNodes, 3),
            (Kind::CutOneWay, 2),
        ],
        fault_millis: 1_500,
        replace_millis: Some(4_000),
        ..base(
            "lost-log",
            "a node whose log is lost or damaged, so that its replicas are replaced",
        )
    }
}

pub(super) fn bad_blocks() -> Scenario {
    let only_copy = WorkTable {
        replicas: 1,
        ..table("single", 1)
    };
    Scenario {
        workload: Workload {
            tables: vec![table("work", 4), only_copy],
            clients: 6,
            scans: 0.1,
            ..base("", "").workload
        },
        faults: vec![
            (Kind::HoleInOne, 3),
            (Kind::HolesInTwo, 3),
            (Kind::HolesInAll, 2),
            (Kind::WrongContent, 4),
            (Kind::PowerNode, 1),
            (Kind::PauseRouter, 1),
            (Kind::DelayMessages, 1),
        ],
        fault_millis: 2_000,
        seconds: 45,
        replace_millis: Some(10_000),
        // A sound replica that needs a snapshot from a damaged one is no sound copy.
        group_log_bytes: 2 << 20,
        ..base(
            "bad-blocks",
            "holes or wrong content in one, two and all replicas and in an only copy, and leaders that die during the repair",
        )
    }
}

/// Faults of a single node, while the others are healthy.
const OF_ONE_NODE: [(Kind, u64); 14] = [
    (Kind::HungDisk, 4),
    (Kind::SlowDisk, 3),
    (Kind::SlowApply, 3),
    (Kind::DiskFull, 4),
    (Kind::StoreFull, 3),
    (Kind::DiskError, 2),
    (Kind::StoreError, 2),
    (Kind::StoreWriteError, 2),
    (Kind::DoomDisk, 1),
    (Kind::KillNode, 2),
    (Kind::PowerNode, 2),
    (Kind::StopNode, 1),
    (Kind::PauseNode, 2),
    (Kind::CutNodeFromNodes, 2),
];

pub(super) fn one_node() -> Scenario {
    Scenario {
        workload: Workload {
            tables: vec![table("work", 6)],
            pulses: true,
            think_millis: 200,
            ..base("", "").workload
        },
        faults: OF_ONE_NODE.to_vec(),
        fault_millis: 5_000,
        longer: 12,
        seconds: 300,
        ..base(
            "one-node",
            "one node at a time that is slow, full, hangs or is away for minutes, while all shards must serve",
        )
    }
}

/// No seed selects it: it runs by name.
pub(super) fn wrong_clock() -> Scenario {
    Scenario {
        name: "wrong-clock",
        about: "one node at a time whose clock is an hour behind, while all shards must serve",
        faults: vec![(Kind::NodeBehind, 1)],
        seconds: 90,
        ..one_node()
    }
}

pub(super) fn large_values() -> Scenario {
    Scenario {
        workload: Workload {
            tables: vec![table("work", 3)],
            clients: 4,
            think_millis: 800,
            // The key belongs to the item too.
            value_bytes: limits::MAX_VALUE_BYTES as u64 - 100,
            pulses: true,
            puts: 0.7,
            batches: 0.0,
            ..base("", "").workload
        },
        faults: OF_ONE_NODE.to_vec(),
        group_log_bytes: 2 << 20,
        ..Scenario {
            name: "large-values",
            about: "the same with values of up to 400 KB",
            ..one_node()
        }
    }
}

pub(super) fn all_nodes() -> Scenario {
    Scenario {
        faults: vec![
            (Kind::FullDisks, 4),
            (Kind::FailedStores, 3),
            (Kind::HungDisks, 4),
            (Kind::WrongTime, 1),
            (Kind::PowerAll, 1),
        ],
        fault_millis: 20_000,
        longer: 4,
        seconds: 240,
        ..base("all-nodes", "the same fault on all nodes at once")
    }
}

pub(super) fn no_zookeeper() -> Scenario {
    Scenario {
        name: "no-zookeeper",
        about: "one node after the other restarts its store while ZooKeeper is down, and all shards must serve",
        faults: vec![(Kind::FailedStoresInOutage, 1)],
        longer: 1,
        seconds: 120,
        ..one_node()
    }
}
