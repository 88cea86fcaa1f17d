//! `dev` and `local` in a terminal, at `localhost`, and in place of DynamoDB Local's image.
//!
//! The test itself is `laptop/check.py`, because Python has pseudo-terminals.

use crate::support::{Output, binary, crate_folder};

/// The exit code of `check.py` if this user or kernel can't create a network namespace.
const SKIPPED: i32 = 77;

#[tokio::test(flavor = "multi_thread")]
async fn dev_and_local_suit_a_laptop_and_a_container() {
    let mut python = tokio::process::Command::new("python3");
    let check = crate_folder().join("tests/e2e/laptop/check.py");
    python.arg("-B").arg(check).arg(binary());
    let output = Output::of_scenario(python).await;
    if output.code == SKIPPED {
        return skip::because(&output.stdout);
    }
    assert_eq!(output.code, 0, "{}\n{}", output.stdout, output.stderr);
}
