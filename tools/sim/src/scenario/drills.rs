//! Scenarios that check progress under load, most over three regions. Each follows a fixed script.

use super::{Scenario, base};
use crate::fault::Kind;
use crate::network::Regions;

/// The script of a scenario. It takes the place of the usual clients.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Drill {
    Backlogs,
    Expiry,
    ShortAbsence,
    LongAbsence,
    Index,
    Backfill,
    Restore,
    Trigger,
    CutLink,
    Stopping,
    SickDisks,
    SickStops,
    SickFollowers,
    Widening,
}

const FAR: [u64; 3] = [150; 3];
const ANY: [u64; 3] = [0; 3];

fn scripted(drill: Drill, round_trips: [u64; 3], kilobytes: u64, base: Scenario) -> Scenario {
    Scenario {
        drill: Some(drill),
        routers: 3,
        regions: Some(Regions {
            round_trips,
            bytes_per_second: 1000 * kilobytes,
        }),
        ..base
    }
}

/// If one node leads all shards, the usual load takes 40 % of its connections.
pub(super) fn backlogs() -> Scenario {
    let about = "replicas, an index, expiry and an archive catch up while the clients go on";
    Scenario {
        faults: vec![
            (Kind::CutRegion, 1),
            (Kind::StallConnections, 2),
            (Kind::SlowDisk, 2),
            (Kind::SlowApply, 2),
            (Kind::KillRouter, 1),
            (Kind::AbsentBackupStore, 2),
        ],
        fault_millis: 2_000,
        ..scripted(Drill::Backlogs, ANY, 150, base("backlogs", about))
    }
}

pub(super) fn busy_expiry() -> Scenario {
    let about = "items expire as fast as clients write them, and each commit is slow";
    scripted(Drill::Expiry, FAR, 2000, base("busy-expiry", about))
}

pub(super) fn short_absence() -> Scenario {
    let about = "a node with many idle shards misses some writes, and their leader restarts";
    scripted(Drill::ShortAbsence, ANY, 400, base("short-absence", about))
}

pub(super) fn long_absence() -> Scenario {
    let about = "a node needs a snapshot of a shard that stays busy";
    scripted(Drill::LongAbsence, ANY, 400, base("long-absence", about))
}

fn full_link(drill: Drill, name: &'static str, about: &'static str) -> Scenario {
    Scenario {
        group_log_bytes: 2 << 20,
        ..scripted(drill, ANY, 200, base(name, about))
    }
}

pub(super) fn full_link_index() -> Scenario {
    let about = "after a burst of writes, an index fills the connections between regions";
    full_link(Drill::Index, "full-link-index", about)
}

pub(super) fn full_link_backfill() -> Scenario {
    let about = "a new index fills the connections between regions";
    full_link(Drill::Backfill, "full-link-backfill", about)
}

pub(super) fn full_link_restore() -> Scenario {
    let about = "a restore fills the connections between regions";
    full_link(Drill::Restore, "full-link-restore", about)
}

pub(super) fn full_link_trigger() -> Scenario {
    let about = "a trigger that reads a long stream fills the connections between regions";
    full_link(Drill::Trigger, "full-link-trigger", about)
}

pub(super) fn stopping() -> Scenario {
    let about = "nodes stop when `ok-to-stop` allows it, or when they find themselves spare";
    scripted(Drill::Stopping, ANY, 2000, base("stopping", about))
}

pub(super) fn sick_disks() -> Scenario {
    let about = "a table is only read, while one disk is flaky, slow or hung, and then all are";
    scripted(Drill::SickDisks, ANY, 2000, base("sick-disks", about))
}

pub(super) fn sick_stops() -> Scenario {
    let about = "nodes are asked to stop beside a flaky, slow, hung or full disk, and on slow ones";
    scripted(Drill::SickStops, ANY, 2000, base("sick-stops", about))
}

pub(super) fn cut_link() -> Scenario {
    let about = "two distant regions can't reach each other, but both reach the third";
    scripted(Drill::CutLink, FAR, 2000, base("cut-link", about))
}

/// It has no regions, so that all replicas share the queries of a busy key.
pub(super) fn widening() -> Scenario {
    let about = "busy tables widen when nodes join, and all others keep their shards";
    Scenario {
        drill: Some(Drill::Widening),
        nodes: 4,
        replace_millis: Some(60_000),
        ..base("widening", about)
    }
}
