//! The scenarios for exports and imports.

use super::Scenario;
use super::backups::backups;
use crate::fault::Kind;
use crate::workload::{JobWork, Splits, Workload};

/// A router that is paused or cut off goes on with its jobs beside their next owner.
pub(super) fn jobs() -> Scenario {
    let base = backups();
    Scenario {
        name: "jobs",
        about: "exports and imports while their routers change and the bucket fails",
        workload: Workload {
            jobs: Some(JobWork::ExportsAndImports),
            ..base.workload
        },
        faults: vec![
            (Kind::StopRouter, 10),
            (Kind::KillRouter, 1),
            (Kind::PauseRouter, 3),
            (Kind::CutCoordination, 3),
            (Kind::FlakyCoordination, 3),
            (Kind::LateWrites, 2),
            (Kind::KillNode, 2),
            (Kind::DelayRequests, 3),
            (Kind::DoubleRequests, 3),
            (Kind::FlakyBackupStore, 3),
            (Kind::LateBackupStore, 3),
        ],
        fault_millis: 1_200,
        seconds: 30,
        ..base
    }
}

/// The operator also splits the hidden tables of the exports.
pub(super) fn export_chains() -> Scenario {
    let base = jobs();
    let more = [(Kind::KillRouter, 4), (Kind::DelayPhases, 6)];
    Scenario {
        name: "export-chains",
        about: "incremental exports link full ones, during transactions and splits, while routers die",
        workload: Workload {
            jobs: Some(JobWork::Chains),
            splits: Some(Splits {
                bytes: 0,
                tables: &[],
                most_shards: 40,
                pause_millis: 1_500,
            }),
            ..base.workload
        },
        faults: [&base.faults[..], &more].concat(),
        fault_millis: 1_500,
        seconds: 20,
        ..base
    }
}
