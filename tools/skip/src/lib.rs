//! Lets a test end early on a machine that lacks a program or a privilege.
//!
//! Rust's test harness counts such a test as passed. So the test prints a line, which
//! `scripts/test` lists at its end. With `MINIDYNAMO_NO_SKIPS`, which `.ci/run` and `scripts/soak`
//! set, the test fails instead.

use std::io::Write as _;
use std::{env, io, thread};

/// Says why the running test can't do its work here. The caller then returns.
pub fn because(reason: &str) {
    let reason = reason.trim();
    let may_skip = env::var_os("MINIDYNAMO_NO_SKIPS").is_none_or(|it| it.is_empty());
    assert!(may_skip, "this run allows no skip: {reason}");
    let thread = thread::current();
    let test = thread.name().unwrap_or_default();
    // The harness would hide the output of `eprintln!`.
    let _ = io::stderr().write_all(format!("\nSKIPPED: {test}: {reason}\n").as_bytes());
}

/// Whether one of these programs is not on the `PATH`. If so, says that the test is skipped.
#[must_use]
pub fn without(programs: &[&str]) -> bool {
    let path = env::var_os("PATH").unwrap_or_default();
    let exists = |program: &str| env::split_paths(&path).any(|it| it.join(program).is_file());
    let missing = programs.iter().find(|program| !exists(program));
    if let Some(program) = missing {
        because(&format!("it needs {program}"));
    }
    missing.is_some()
}
