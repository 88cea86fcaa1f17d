//! The binary: all roles of the cluster, and the command-line client.

use std::process::ExitCode;

use mimalloc::MiMalloc;

/// See `docs/internals/decisions/0028-an-allocator-of-our-own-choice.md`.
#[global_allocator]
static ALLOCATOR: MiMalloc = MiMalloc;

fn main() -> ExitCode {
    // `scripts/release` sets the variable for the two builds of profile-guided optimisation.
    let labels = [commit::hash!(), option_env!("BUILD_LABEL_OF_MINIDYNAMO")];
    let labels: Vec<&str> = labels.into_iter().flatten().collect();
    let build = (!labels.is_empty()).then(|| labels.join(", "));
    minidynamo::run(std::env::args_os(), build.as_deref())
}
