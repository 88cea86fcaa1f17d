//! The request router: a stateless process between clients and data nodes. Any number of routers
//! can run side by side.
//!
//! A request arrives over gRPC. The hash of its key determines the shard, and the router sends the
//! operation to one of the shard's replicas. The router reads tables and nodes from the
//! coordination store ([`directory`]) and learns from data nodes' answers which replica leads a
//! shard. It can lose all of this state at any moment and rebuild it.
//!
//! | part | does |
//! |---|---|
//! | [`grpc`] | translates the gRPC calls; no other module uses their messages |
//! | [`dynamodb`] | the same for DynamoDB's protocol |
//! | [`access`] | holds the access keys and their limits, and writes the audit log |
//! | [`database`] | the core: checks rights, and executes the operations on our own types |
//! | [`directory`] | keeps a copy of the tables, members and live nodes up to date |
//! | [`data_nodes`] | chooses the replica for an operation and determines the operation's outcome |
//! | [`own_writes`] | lets clients read their own writes |
//! | [`transaction`] | coordinates transactions, and recovers those of failed routers |
//! | [`tables`] | creates, deletes, lists and describes tables |
//! | [`cluster`] | reports the status, and lists, drains and forgets data nodes |
//! | [`background`] | has the tools for work that outlasts a request |
//! | [`backups`] | writes archives to the backup store, and restores tables from them |
//! | [`jobs`] | exports tables to buckets, and imports them |
//! | [`triggers`] | sends the records of streams to functions |
//! | [`duties`] | runs this router's share of the backups and jobs |
//! | [`admin`] | holds the handles that `tables`, `cluster` and `backups` need |
//! | [`placement`] | chooses the nodes for a new table's shards |
//! | [`controller`] | makes the data nodes create and destroy replicas; one elected router runs it |
//! | [`registration`] | keeps a [`session`] with the coordination store, and runs the tasks that need one |
//! | [`metrics`] | counts requests, for monitoring |
//! | [`activity`] | finds the busiest tables, shards and keys, and logs slow requests |
//!
//! The crate [`rpc`] sends operations to data nodes in batches.
//!
//! # What a router does not do
//!
//! It holds no data and no locks, and writes nothing to disk. It never decides whether a write
//! happened: the shard's Raft group does. If a router can't find out, it returns `OUTCOME_UNKNOWN`.
//!
//! # Caveats
//!
//! Without the coordination store, a router still serves the tables that it knows. Three kinds of
//! requests get `COORDINATION_UNAVAILABLE` until the store is back: administration, requests for
//! unknown tables, and transactions over several shards.

// The modules are private. Their documentation is for readers of the code.
#![allow(rustdoc::private_intra_doc_links)]

#[macro_use]
#[path = "../../../tools/mutants/src/site.rs"]
mod mutant;

mod access;
mod activity;
mod admin;
mod background;
mod backups;
#[doc(hidden)]
pub mod bench_support;
mod cluster;
mod controller;
mod data_nodes;
mod database;
mod delete_table;
mod directory;
mod duties;
mod dynamodb;
mod fresh_index;
mod functions;
mod grpc;
mod health;
mod jobs;
mod metrics;
mod nearest;
mod options;
mod own_writes;
pub mod placement;
mod recent;
mod registration;
mod router;
mod session;
mod tables;
mod transaction;
mod triggers;

pub use ::dynamodb::access::AccessKeys;
pub use access::audit::AuditLog;
pub use access::keyring::Keyring;
pub use access::sources::{Sources, WebPage};
pub use access::{Access, Demands};
pub use activity::series::TableMetrics;
pub use activity::slow::SlowLog;
pub use background::report::TableBackups;
pub use dynamodb::grpc_port::GRPC_PORT_HEADER;
pub use grpc::in_process::{Channel, InProcess};
pub use health::Health;
pub use metrics::{Metrics, RequestMetrics};
pub use options::{
    BackupTiming, DEFAULT_REQUEST_MEMORY, DEFAULT_SPLIT_BYTES, DynamoDb, LEAST_REQUEST_MEMORY,
    Options, StartError, Timing, TransactionTiming,
};
pub use router::{RouterService, Stopped, start};

pub use background::trigger_health::TriggerHealth;
pub use functions::{Function, Functions};
