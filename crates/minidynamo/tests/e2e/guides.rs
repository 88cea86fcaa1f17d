//! The guides whose recipes run beside writers.
//!
//! The tests themselves are the cases of `guides/check.py`, because their client is boto3.

use crate::support::check_in_python;

async fn check(case: &str) {
    check_in_python("guides/check.py", case).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backfill_and_a_rename_keep_every_write() {
    check("backfill_and_rename").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_table_with_a_new_key_has_every_write_and_its_snapshot_leaves_no_backup() {
    check("new_key_schema").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_masked_copy_has_only_the_listed_values() {
    check("masked_copy").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn duckdb_adds_up_an_export_without_rounding() {
    check("duckdb_report").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn postgres_follows_a_table_despite_repeated_batches_and_an_old_export() {
    check("postgres_follower").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_tenant_is_exported_restored_and_erased_without_touching_the_others() {
    check("one_tenant").await;
}
