//! Checks that need no ZooKeeper: the command line, and the pages that the code generates.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

#[path = "../e2e/support/checkout.rs"]
mod checkout;
mod cli_binary;
mod cli_transactions;
mod limits;
mod references;
