//! End-to-end tests with real processes and a real ZooKeeper. They check the promises of the README
//! and ARCHITECTURE.md.
//!
//! There is one module per promise. [`support`] contains the shared code.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

mod backup_commands;
mod backups;
mod balance;
mod batches;
mod churn;
mod console;
mod controls;
mod deletion;
mod dev;
mod disks;
mod distance;
mod dynamodb;
mod failover;
mod global_tables;
mod half_alive;
mod home;
mod import;
mod large_values;
mod leases;
mod lifecycle;
mod listener;
mod local;
mod lost_answers;
mod maintenance;
mod many;
mod metrics;
mod migrate;
mod neighbours;
mod operators;
mod pods;
mod policies;
mod processes;
mod programs;
mod quarantined;
mod quorum;
mod races;
mod readme;
mod replacing;
mod replicas;
mod requests;
mod routers;
mod runners;
mod security;
mod sessions;
mod snapshot;
mod splits;
mod startup;
mod strangers;
mod streams;
mod support;
mod sync;
mod tables;
mod terminal;
mod three_machines;
mod transaction_edges;
mod transactions;
mod triggers;
mod undecidable;
mod upgrade;
mod vectors;
mod zookeeper_lost;
mod zookeeper_security;
