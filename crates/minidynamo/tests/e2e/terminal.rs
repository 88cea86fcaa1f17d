//! The commands on a terminal, beside a `local` on its default port.
//!
//! The test itself is `terminal/check.py`, because Python has pseudo-terminals.

use crate::support::{Output, binary, crate_folder};

/// The exit code of `check.py` if this user or kernel can't create a network namespace.
const SKIPPED: i32 = 77;

#[tokio::test(flavor = "multi_thread")]
async fn a_terminal_finds_local_and_gets_output_that_fits_but_a_script_gets_neither() {
    let check = crate_folder().join("tests/e2e/terminal/check.py");
    let output = Output::of("python3", &[check.to_str().unwrap(), binary()]).await;
    if output.code == SKIPPED {
        return skip::because(&output.stdout);
    }
    assert_eq!(output.code, 0, "{}\n{}", output.stdout, output.stderr);
}
