//! The commands on a terminal, beside a `local` on its default port.
//!
//! The test itself is `terminal/check.py`, because Python has pseudo-terminals.

use crate::support::{BINARY, Output};

const CHECK: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/e2e/terminal/check.py");
/// The exit code of `check.py` if this user or kernel can't create a network namespace.
const SKIPPED: i32 = 77;

#[tokio::test(flavor = "multi_thread")]
async fn a_terminal_finds_local_and_gets_output_that_fits_but_a_script_gets_neither() {
    let output = Output::of("python3", &[CHECK, BINARY]).await;
    if output.code == SKIPPED {
        return crate::support::skip(&output.stdout);
    }
    assert_eq!(output.code, 0, "{}\n{}", output.stdout, output.stderr);
}
