//! A cluster with every setting is lost, restored and compared.
//!
//! The test itself is `drill/check.py`, because it takes the list of settings from AWS's SDK.

use tokio::process::Command;

use crate::support::{Output, binary, crate_folder};

async fn drill(role: &str) {
    let here = crate_folder();
    let mut check = Command::new("python3");
    check
        .arg("-B")
        .arg(here.join("tests/e2e/drill/check.py"))
        .args([binary(), role])
        .env("PYTHONPATH", here.join("../../target/runners/python"));
    let output = Output::of_scenario(check).await;
    assert_eq!(output.code, 0, "{}\n{}", output.stdout, output.stderr);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lost_cluster_comes_back_whole() {
    drill("dev").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn so_do_the_settings_that_only_local_has() {
    drill("local").await;
}
