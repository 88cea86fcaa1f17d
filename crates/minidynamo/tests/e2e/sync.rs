//! `minidynamo sync` between real processes.
//!
//! The tests themselves are the cases of `sync/check.py`, because their client is boto3.

use crate::support::{Output, binary, crate_folder};

/// The exit code of `check.py` if this machine can't run the case.
const SKIPPED: i32 = 77;

async fn check(case: &str) {
    let mut python = tokio::process::Command::new("python3");
    let check = crate_folder().join("tests/e2e/sync/check.py");
    python
        .arg("-B")
        .arg(check)
        .args([case, "--binary", binary()]);
    // The program has its own time limits, at which it prints the logs.
    let output = Output::from(python.kill_on_drop(true).output().await.unwrap());
    if output.code == SKIPPED {
        return skip::because(&output.stdout);
    }
    assert_eq!(output.code, 0, "{}\n{}", output.stdout, output.stderr);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_recipe_moves_a_live_table_in_and_back() {
    check("coming_from_aws").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_recipe_fails_over_and_the_old_site_does_not_change_the_new_primary() {
    check("second_site").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Dynoxide: scripts/soak runs it"]
async fn a_live_table_moves_from_another_server_and_back() {
    check("another_server").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn splits_and_kills_on_both_sides_leave_no_difference() {
    check("splits_and_kills").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn bad_input_gets_one_line_that_says_what_to_do() {
    check("bad_input").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_full_directory_ends_the_run_and_loses_nothing() {
    check("full_directory").await;
}
