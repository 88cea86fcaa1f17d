//! `minidynamo sync` between real processes.
//!
//! The tests themselves are the cases of `sync/check.py`, because their client is boto3.

use crate::support::check_in_python;

async fn check(case: &str) {
    check_in_python("sync/check.py", case).await;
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
