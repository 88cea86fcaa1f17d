//! The recipes of docs/guides/policies.md.
//!
//! The test itself is `policies/check.py`, because its client is AWS's SDK.

use tokio::process::Command;

use crate::support::{Output, binary, crate_folder};

#[tokio::test(flavor = "multi_thread")]
async fn the_recipes_work_as_printed() {
    let here = crate_folder();
    let mut check = Command::new("python3");
    check
        .arg("-B")
        .arg(here.join("tests/e2e/policies/check.py"))
        .arg(binary())
        // This boto3 reads the address of STS from the environment.
        .env("PYTHONPATH", here.join("../../target/runners/python"));
    let output = Output::of_scenario(check).await;
    assert_eq!(output.code, 0, "{}\n{}", output.stdout, output.stderr);
}
