//! Runs the commands of docs/three-machines.md as written, on machines made of namespaces.
//!
//! The test itself is `three_machines/check.py`, because its client is boto3.

use std::path::Path;

use crate::support::{BINARY, Output, Scale};

/// The exit code of `check.py` if this user or kernel can't create the machines.
const SKIPPED: i32 = 77;

#[tokio::test(flavor = "multi_thread")]
async fn the_page_leads_to_a_cluster_that_survives_a_dead_machine_and_admits_no_stranger() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/e2e/three_machines");
    let mut python = tokio::process::Command::new("python3");
    python.arg("-B").arg(folder.join("check.py")).arg(BINARY);
    let machines = Scale::from_environment().count(3, 4);
    python.args((machines == 4).then_some("--all"));
    // The program has its own time limit, at which it prints the logs.
    let output = Output::from(python.kill_on_drop(true).output().await.unwrap());
    if output.code == SKIPPED {
        return crate::support::skip(&output.stdout);
    }
    assert_eq!(output.code, 0, "{}\n{}", output.stdout, output.stderr);
}
