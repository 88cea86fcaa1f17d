//! Tests of the log on a simulated disk, and of the state store when its process is killed or its
//! machine loses power.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

mod log;
#[cfg(target_os = "linux")]
mod power;
mod sigkill;
