//! Tests of the log on a simulated disk, and of the state store in a process that is killed.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

mod log;
mod separation;
mod sigkill;
