//! Deleted values and keys leave all files of the data nodes, whichever feature has written them.
//!
//! The tests themselves are the cases of `erasure/check.py`, because their client is boto3.

use crate::support::check_in_python;

async fn check(case: &str) {
    check_in_python("erasure/check.py", case).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_command_names_a_stream_and_later_leaves_nothing_deleted_in_any_file() {
    check("by_command").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn nodes_that_are_killed_in_a_round_leave_nothing() {
    check("killed_in_a_round").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_is_down_is_named_and_all_finish_after_its_return() {
    check("with_a_node_down").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_idle_table_is_erased_without_a_command() {
    check("by_schedule").await;
}
