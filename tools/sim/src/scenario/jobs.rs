//! The scenario for exports and imports.

use super::Scenario;
use super::backups::backups;
use crate::fault::Kind;
use crate::workload::Workload;

/// A router that is paused or cut off goes on with its jobs beside their next owner.
pub(super) fn jobs() -> Scenario {
    let base = backups();
    Scenario {
        name: "jobs",
        about: "exports and imports while their routers change and the bucket fails",
        workload: Workload {
            jobs: true,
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
