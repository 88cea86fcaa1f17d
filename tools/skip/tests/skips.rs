//! Runs a test that skips itself, as a child process with other variables.
#![allow(clippy::unwrap_used)]

use std::process::{Command, Output};

#[test]
fn needs_a_shell() {
    if skip::without(&["sh"]) {
        return;
    }
    let status = Command::new("sh").args(["-c", ":"]).status().unwrap();
    assert!(status.success());
}

fn run_without_programs(no_skips: &str) -> Output {
    Command::new(std::env::current_exe().unwrap())
        .args(["--exact", "needs_a_shell"])
        .env("PATH", "/nowhere")
        .env("MINIDYNAMO_NO_SKIPS", no_skips)
        .output()
        .unwrap()
}

#[test]
fn a_skipped_test_passes_and_names_itself() {
    let output = run_without_programs("");
    assert!(output.status.success(), "{output:?}");
    assert_eq!(output.stderr, b"\nSKIPPED: needs_a_shell: it needs sh\n");
}

#[test]
fn a_skipped_test_fails_where_all_must_run() {
    let output = run_without_programs("1");
    let said = String::from_utf8_lossy(&output.stdout);
    assert!(!output.status.success(), "{output:?}");
    assert!(said.contains("allows no skip: it needs sh"), "{said}");
}
