//! Scenarios of a cluster over three regions. Each region has a router.

use super::{Scenario, base, everything, replication, splits, table};
use crate::fault::Kind;
use crate::network::Regions;
use crate::workload::Course;

const ANY_DISTANCES: Regions = Regions {
    round_trips: [0; 3],
    bytes_per_second: 2_000_000,
};

fn spread(name: &'static str, about: &'static str, base: Scenario) -> Scenario {
    Scenario {
        name,
        about,
        routers: 3,
        regions: Some(ANY_DISTANCES),
        ..base
    }
}

pub(super) fn regions() -> Scenario {
    let about = "whole regions are lost, beside splits, moves, backups and every other fault";
    let mut scenario = spread("regions", about, splits::splits());
    scenario.faults.extend([
        (Kind::CutRegion, 30),
        (Kind::PowerRegion, 10),
        (Kind::StallConnections, 30),
    ]);
    (scenario.nodes, scenario.seconds, scenario.fault_millis) = (6, 40, 2_500);
    scenario
}

pub(super) fn region_reads() -> Scenario {
    let about = "followers vouch for reads, while distant leaders are deposed and replicas move";
    let mut scenario = spread("region-reads", about, replication::stale_leaders());
    scenario.workload.transactions = everything().workload.transactions;
    scenario.workload.keys = 6;
    scenario.faults.extend([
        (Kind::CutRegion, 2),
        (Kind::StallConnections, 4),
        (Kind::DelayRequests, 6),
        (Kind::StopBehindCut, 2),
        (Kind::MoveReplicas, 3),
    ]);
    (scenario.nodes, scenario.seconds, scenario.fault_millis) = (4, 40, 1_200);
    scenario
}

pub(super) fn region_pulses() -> Scenario {
    let about = "clients read their own writes in their region, while shards split and a node lags";
    let mut scenario = spread("region-pulses", about, splits::calm_splits());
    scenario.workload.longest_write = None;
    scenario.faults = vec![
        (Kind::StallConnections, 3),
        (Kind::SlowApply, 1),
        (Kind::DoubleRequests, 1),
    ];
    scenario.seconds = 30;
    scenario
}

/// It has no faults, so only the network can explain a delay or an election.
fn healthy(name: &'static str, about: &'static str, course: Course, regions: Regions) -> Scenario {
    let mut scenario = spread(name, about, base("", ""));
    scenario.workload.tables = vec![table("work", 1)];
    (scenario.workload.keys, scenario.workload.clients) = (1, 0);
    scenario.workload.course = Some(course);
    Scenario {
        regions: Some(regions),
        seconds: 20,
        group_log_bytes: 2 << 20,
        ..scenario
    }
}

pub(super) fn round_trips() -> Scenario {
    let about = "each operation crosses between regions no more often than it must";
    let regions = Regions {
        round_trips: [Course::ROUND_TRIP_MILLIS; 3],
        ..ANY_DISTANCES
    };
    Scenario {
        nodes: 6,
        ..healthy("round-trips", about, Course::RoundTrips, regions)
    }
}

pub(super) fn full_link() -> Scenario {
    let about = "large writes fill the connections between regions";
    let regions = Regions {
        bytes_per_second: 400_000,
        ..ANY_DISTANCES
    };
    healthy("full-link", about, Course::FullLink, regions)
}

pub(super) fn far_home() -> Scenario {
    let about = "a busy table gets its home in a region that is far from the other two";
    let regions = Regions {
        round_trips: [150, 150, 10],
        ..ANY_DISTANCES
    };
    healthy("far-home", about, Course::FarHome, regions)
}
