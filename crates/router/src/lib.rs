//! The request router: a stateless process between clients and data nodes. Any number of routers
//! can run side by side.
//!
//! A request arrives over HTTP or gRPC. The hash of its key determines the shard, and the router
//! sends the operation to one of the shard's replicas. The router reads tables and nodes from the
//! coordination store and learns from data nodes' answers which replica leads a shard. It can lose
//! all of this state at any moment and rebuild it.
//!
//! The folders are layers. Each uses only those below it, which `tools/tidy` checks.
//!
//! | layer | does |
//! |---|---|
//! | [`front`] | the front ends: translates gRPC and DynamoDB's protocol |
//! | [`work`] | background work: the controller, backups, jobs and triggers |
//! | [`core`] | checks rights, finds shards, and executes operations and transactions |
//!
//! [`router`] puts the layers together. [`registration`] keeps a session with the coordination
//! store, and runs the tasks that need one.
//!
//! The crate [`rpc`] sends operations to data nodes in batches.
//!
//! # What a router does not do
//!
//! It holds no data and no locks, and writes only the audit log, backups and exports. It never
//! decides whether a write happened: the shard's Raft group does. If a router can't find out, it
//! returns `OUTCOME_UNKNOWN`.
//!
//! # Caveats
//!
//! Without the coordination store, a router still serves the tables that it knows. Three kinds of
//! requests get `COORDINATION_UNAVAILABLE` until the store is back: administration, requests for
//! unknown tables, and transactions over several shards. Background work pauses.

#![cfg_attr(not(test), deny(clippy::disallowed_methods))]
// The modules are private. Their documentation is for readers of the code.
#![allow(rustdoc::private_intra_doc_links)]

#[macro_use]
#[path = "../../../tools/mutants/src/site.rs"]
mod mutant;

#[doc(hidden)]
pub mod bench_support;
mod core;
mod front;
mod registration;
mod router;
mod work;

pub use ::dynamodb::access::AccessKeys;

pub use self::core::access::audit::AuditLog;
pub use self::core::access::issuers::Fetcher;
pub use self::core::access::keyring::Keyring;
pub use self::core::access::sources::{Sources, WebPage};
pub use self::core::access::{Access, Demands};
pub use self::core::activity::series::{AccessKeyMetrics, TableMetrics};
pub use self::core::activity::slow::SlowLog;
pub use self::core::background::encryption::BackupEncryption;
pub use self::core::background::report::TableBackups;
pub use self::core::backup_keys::BackupKeyring;
pub use self::core::database::monitoring::Metrics;
pub use self::core::functions::{Function, Functions};
pub use self::core::health::Health;
pub use self::core::metrics::RequestMetrics;
pub use self::core::options::{
    DEFAULT_REQUEST_MEMORY, DEFAULT_SPLIT_BYTES, DynamoDb, LEAST_REQUEST_MEMORY, Options,
    SplitByLoad, StartError,
};
pub use self::core::placement;
pub use self::core::protection::BackupPolicy;
pub use self::core::reporter::triggers::TriggerHealth;
pub use self::core::responses::ResponseMetrics;
pub use self::core::timing::{BackupTiming, Timing, TransactionTiming};
pub use self::front::dynamodb::controls::{ControlSettings, Controls, RoughEffects};
pub use self::front::dynamodb::grpc_port::GRPC_PORT_HEADER;
pub use self::front::grpc::in_process::{Channel, InProcess};
pub use self::router::{RouterService, Stopped, start, start_controlled};
