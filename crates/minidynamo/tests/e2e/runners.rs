//! The npm package and the wheel, as docs/testing/set-up.md describes them.
//!
//! `runners/check.py` installs them into an empty project, and runs the cases beside it.

use tokio::process::Command;

use crate::support::{Directory, Output, binary, crate_folder};

#[tokio::test(flavor = "multi_thread")]
async fn the_installed_packages_serve_jest_vitest_and_pytest_and_leave_no_process() {
    let directory = Directory::of_this_test();
    let packages = directory.path().join("packages");
    let here = crate_folder();
    let mut release = Command::new(here.join("../../scripts/release"));
    release.args(["npm", "wheel", "--binary", binary(), "--out"]);
    let mut check = Command::new("python3");
    check.arg(here.join("tests/e2e/runners/check.py"));
    for mut command in [release, check] {
        command.arg(&packages);
        let output = Output::of_scenario(command).await;
        assert_eq!(output.code, 0, "{}\n{}", output.stdout, output.stderr);
    }
}
