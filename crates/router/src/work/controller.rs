//! The controller creates and deletes tables, builds indexes, and repairs and balances the
//! cluster. It runs on one elected router.
//!
//! A router only writes the caller's request into the coordination store: a table in state
//! `creating` or `deleting`. The controller does the rest, even if the caller or that router is
//! gone. [`machine`] decides, as a pure state machine. [`driver`] stands for election, feeds the
//! state machine and executes its effects.
//!
//! The controller also replaces lost replicas, see [`repair`], splits shards, see [`splits`], lists
//! tables again that ZooKeeper has lost, see [`relist`], sets up indexes, see [`features`], joins
//! the routers' reports, see [`crate::core::background::report`], and removes leftovers of
//! transactions, see [`crate::core::transaction::sweep`].
//!
//! # Caveats
//!
//! A router may not know yet that it is no longer the controller. This is harmless: its changes are
//! version-checked, and it seals and destroys only tables whose deletion can't be undone. Only its
//! report on backups is written without a check, and the next controller corrects that.

mod deletion;
pub(crate) mod driver;
mod features;
mod index_marks;
pub(crate) mod machine;
mod pace;
mod relist;
pub(crate) mod repair;
mod splits;
