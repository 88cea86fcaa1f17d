//! The binary: all roles of the cluster, and the command-line client.

use std::process::ExitCode;

use mimalloc::MiMalloc;

/// See `docs/internals/decisions/0028-an-allocator-of-our-own-choice.md`.
#[global_allocator]
static ALLOCATOR: MiMalloc = MiMalloc;

fn main() -> ExitCode {
    minidynamo::run(std::env::args_os(), commit::hash!())
}
