//! This version has all flags, settings, metrics, JSON keys and columns of the last release.
//!
//! `scripts/interface` does the work, because it must also ask the binary of that release.

use model::level::LAST_RELEASE;
use tokio::process::Command;

use crate::support::{Output, binary, root};

#[tokio::test(flavor = "multi_thread")]
async fn nothing_of_the_last_release_is_gone_or_has_moved() {
    let mut check = Command::new("python3");
    check.arg("-B").arg(root().join("scripts/interface"));
    check.args(["check", binary()]);
    let output = Output::of_scenario(check).await;
    assert_eq!(output.code, 0, "{}\n{}", output.stdout, output.stderr);
}

#[test]
fn the_list_is_that_of_the_last_release() {
    let list = std::fs::read_to_string(root().join("scripts/last-interface")).unwrap();
    assert!(
        list.starts_with(&format!("# The interface of release {LAST_RELEASE}.")),
        "run `scripts/interface write` with the binary of {LAST_RELEASE}"
    );
}
