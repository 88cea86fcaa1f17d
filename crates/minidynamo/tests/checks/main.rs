//! Checks that need no ZooKeeper: the command line, the documents, and rules for the source.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

mod cli_binary;
mod cli_transactions;
mod dependencies;
mod documents;
mod limits;
mod locks;
mod references;
