//! Tests of the core through its public interface.
//!
//! | module | content |
//! |---|---|
//! | `paper` | tests named after the paper's sentences |
//! | `checklist` | bugs found in other implementations, numbered as in the project's list |
//! | `lease` | reads by a leader's lease, and the promises behind it; groups in time, with drifting clocks |
//! | `vouchers` | reads that a follower has passed on |
//! | `scripts` | `tests/scripts/*.txt`: events and the expected trace |
//! | `cluster` | whole groups under random faults, from a seed; `invariants` are checked after every step |
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::print_stdout,
    missing_docs,
    unreachable_pub
)]

mod checklist;
mod cluster;
mod common;
mod invariants;
mod lease;
mod paper;
mod quorum;
mod scripts;
mod vouchers;
