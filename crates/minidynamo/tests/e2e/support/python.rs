//! Runs the tests in Python that use `cases.py`.

use super::{Output, binary, crate_folder};

/// The program's exit code if this machine can't run the case.
const SKIPPED: i32 = 77;

/// Runs one case of a program below `tests/e2e`.
pub(crate) async fn check_in_python(program: &str, case: &str) {
    let mut python = tokio::process::Command::new("python3");
    python
        .arg("-B")
        .arg(crate_folder().join("tests/e2e").join(program))
        .args([case, "--binary", binary()]);
    // The program has its own time limits, at which it prints the logs.
    let output = Output::from(python.kill_on_drop(true).output().await.unwrap());
    if output.code == SKIPPED {
        return skip::because(&output.stdout);
    }
    assert_eq!(output.code, 0, "{}\n{}", output.stdout, output.stderr);
}
