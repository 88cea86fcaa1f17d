//! Scenarios in which each data node shares its process with a router. Such routers get vouchers for
//! their consistent reads.

use super::{Drill, Scenario, base, everything, table};
use crate::fault::Kind;
use crate::probe::Vouched;
use crate::workload::{Splits, Workload};

pub(super) fn servers() -> Scenario {
    Scenario {
        name: "servers",
        about: "each process is a router and a data node, under every fault",
        routers: 3,
        is_paired: true,
        must_vouch: &[Vouched::Anywhere],
        seconds: 40,
        ..everything()
    }
}

/// A fourth router runs alone, so it reaches both sides of each cut between the nodes.
pub(super) fn vouchers() -> Scenario {
    let base = base(
        "vouchers",
        "routers get vouchers for their reads, while leaders are deposed without noticing it",
    );
    Scenario {
        routers: 4,
        is_paired: true,
        workload: Workload {
            tables: vec![table("work", 3)],
            // Some routers have only readers.
            clients: 2,
            has_readers: true,
            keys: 4,
            think_millis: 20,
            value_bytes: 20,
            puts: 0.7,
            scans: 0.2,
            ..base.workload
        },
        faults: vec![
            (Kind::StrandLeader, 16),
            (Kind::PauseBehindCut, 2),
            (Kind::StopBehindCut, 1),
            (Kind::KillNode, 1),
            (Kind::PowerNode, 1),
            (Kind::StoreError, 2),
            (Kind::HungDisk, 1),
            (Kind::CutOneWay, 1),
            (Kind::DelayMessages, 2),
            (Kind::DelayRequests, 2),
        ],
        must_vouch: &[Vouched::AtNewLeader, Vouched::AtDeposedLeader],
        fault_millis: 1_000,
        seconds: 25,
        ..base
    }
}

pub(super) fn vouchers_in_moves() -> Scenario {
    let mut scenario = vouchers();
    scenario.faults = vec![
        (Kind::MoveReplicas, 8),
        (Kind::StrandInMove, 4),
        (Kind::StrandLeader, 3),
        (Kind::KillNode, 1),
        (Kind::DelayMessages, 1),
        (Kind::DelayRequests, 1),
    ];
    Scenario {
        name: "vouchers-moves",
        about: "the same while replicas move, and leaders are stranded with the voter that leaves",
        nodes: 5,
        routers: 5,
        must_vouch: &[Vouched::InJointConfiguration],
        fault_millis: 600,
        seconds: 20,
        ..scenario
    }
}

pub(super) fn vouchers_in_splits() -> Scenario {
    let base = vouchers();
    Scenario {
        name: "vouchers-splits",
        about: "the same while shards split, and leaders are stranded in the middle of it",
        workload: Workload {
            tables: vec![table("work", 1)],
            splits: Some(Splits {
                bytes: 0,
                tables: &["work"],
                most_shards: 10,
                pause_millis: 1_000,
            }),
            ..base.workload
        },
        faults: vec![
            (Kind::StrandInSplit, 6),
            (Kind::NodeMissesSplit, 2),
            (Kind::PowerInSplit, 1),
            (Kind::StrandLeader, 2),
            (Kind::DelayRequests, 2),
        ],
        must_vouch: &[Vouched::InChild],
        seconds: 20,
        ..base
    }
}

/// No router runs alone. If one were down at the end of the upgrade, it would not start again.
pub(super) fn vouchers_in_upgrade() -> Scenario {
    let mut scenario = vouchers();
    scenario.faults.push((Kind::Upgrade, 8));
    Scenario {
        name: "vouchers-upgrade",
        about: "the same while one process after the other is upgraded",
        routers: 3,
        must_vouch: &[Vouched::AtOldLevel, Vouched::AtCurrentLevel],
        seconds: 20,
        ..scenario
    }
}

pub(super) fn sick_followers() -> Scenario {
    let about =
        "reads go on beside a follower that is cut off, lags, is overloaded or has a hung disk";
    Scenario {
        routers: 3,
        is_paired: true,
        drill: Some(Drill::SickFollowers),
        ..base("sick-followers", about)
    }
}
