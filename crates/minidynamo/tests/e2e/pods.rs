//! Runs the pods of the Helm chart in namespaces, and restarts them with new addresses.
//!
//! The test itself is `pods/check.py`, because its client is boto3.

use crate::support::{Output, binary, crate_folder};

/// The exit code of `check.py` if this machine can't run the pods.
const SKIPPED: i32 = 77;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes minutes: scripts/soak runs it"]
async fn the_pods_of_the_chart_get_new_addresses_and_lose_no_write() {
    let check = crate_folder().join("tests/e2e/pods/check.py");
    let mut python = tokio::process::Command::new("python3");
    python.arg("-B").arg(check).args(["--binary", binary()]);
    // The program has its own time limits, at which it prints the logs.
    let output = Output::from(python.kill_on_drop(true).output().await.unwrap());
    if output.code == SKIPPED {
        return skip::because(&output.stdout);
    }
    assert_eq!(output.code, 0, "{}\n{}", output.stdout, output.stderr);
}
