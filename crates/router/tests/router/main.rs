//! Tests routers with real data nodes, in one process and in memory. Most tests use gRPC.

#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    missing_docs,
    unreachable_pub
)]

mod content;
mod controls;
mod costs;
mod damage;
mod data;
mod direct;
mod features;
mod holes;
mod jobs;
mod life;
mod listener;
mod memory;
mod operate;
mod operators;
mod partiql;
mod policies;
mod resource_policies;
mod responses;
mod rights;
mod security;
mod sts;
mod support;
mod tables;
mod transactions;
mod triggers;
