//! Tests of the stores, and of the registry on top of them.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

mod conformance;
mod damage;
mod embedded;
mod ledger;
mod registry;
mod registry_lost_answers;
mod simulated;
mod support;
