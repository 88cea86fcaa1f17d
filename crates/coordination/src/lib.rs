//! Access to the coordination store, which holds the cluster's metadata outside the data path.
//!
//! The metadata is small and rarely written: tables and the placement of their shards, data nodes
//! and which of them are alive, the router that acts as controller, and the transaction ledger. It
//! is a tree of *znodes*, as in ZooKeeper (Hunt et al., USENIX ATC 2010). The trait
//! [`Coordination`] has two implementations:
//!
//! | store | for | where |
//! |---|---|---|
//! | crate `zookeeper` | a cluster | a ZooKeeper ensemble |
//! | [`embedded`] | the single-process default | files of this process |
//!
//! A process opens sessions through [`Connect`], a new one each time the previous one ends.
//! [`tree`] defines every path, [`records`] the content of the znodes, and [`registry`] the
//! operations: initialise an empty store, register processes, create and remove tables, elect the
//! controller. The feature `testing` adds `simulated`, an ensemble on simulated time that injects
//! faults, and `conformance`, the test cases that every store must pass.
//!
//! # Lost answers
//!
//! The hard case of every store is a write whose answer is lost. The write may have been applied,
//! and it may **still** be applied: a request held up in a queue can take effect seconds later.
//! Three rules handle this, and [`registry`] applies them:
//!
//! 1. Every write is conditional: it expects a version, creates a znode, or is part of a `multi`
//!    that checks something. Reports for `status` are excepted, because they decide nothing.
//! 2. After [`Error::ConnectionLoss`] the writer syncs and reads. It relies only on what it reads.
//! 3. Ids are random and never reused. A znode that is deleted and created again starts at version
//!    0, so a late write that expects version 0 would modify the new znode.
//!
//! | attempt | answer | state after `sync` | conclusion |
//! |---|---|---|---|
//! | set `/tables/a`, expects 3 | lost | version 4, our data | the write was applied |
//! | set `/tables/a`, expects 3 | lost | version 3 | try again: if the first write is applied later, one of the two fails |
//! | set `/tables/a`, expects 3 | lost | version 4, other data | another writer came first |
//!
//! # Caveats
//!
//! A session that is [`SessionState::Disconnected`] may already have expired on the servers. A
//! process that may act only while its session lives must stop at that point. Versions additionally
//! fence its late writes.

#![cfg_attr(not(test), deny(clippy::disallowed_methods))]

#[macro_use]
#[path = "../../../tools/mutants/src/site.rs"]
mod mutant;

#[cfg(feature = "testing")]
pub mod conformance;
pub mod connect;
pub mod embedded;
pub mod error;
pub mod joined;
pub mod path;
pub mod records;
pub mod registry;
#[cfg(feature = "testing")]
pub mod simulated;
pub mod store;
pub mod tree;
mod tree_state;
pub mod watch;

pub use connect::{Connect, Server};
pub use error::Error;
pub use joined::Joined;
pub use store::{
    ANY_VERSION, Coordination, CreateMode, MultiOp, MultiOpResult, Path, SessionState,
    SharedCoordination, Stat, Znode,
};
pub use watch::{Change, Watch, WatchSender};
