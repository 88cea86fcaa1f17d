//! A data node. It holds replicas of many shards of many tables, each with its own Raft group.
//!
//! # Life of a put
//!
//! ```text
//! stream ─▶ service/operate ─▶ worker (leader?) ─▶ Raft entry ─▶ log writer: one sync for all shards
//!                               │ no: forward         └───────▶ followers, in parallel
//!                               ▼                                        │ majority
//!                            other node                                  ▼
//! stream ◀──────────────────────────── answer ◀── applier ◀── committed
//! ```
//!
//! | module | content |
//! |---|---|
//! | [`worker`] | all decisions, without I/O: one state machine for many groups |
//! | [`applier`], [`log_writer`] | the state store and the log, on behalf of the workers |
//! | [`runtime`] | the stages and their threads |
//! | [`node`] | the data directory, the registration, creating and destroying replicas |
//! | `tasks`, `quarantine`, `settings` | requests to [`node`] from the network, the replicas that it has quarantined, and the settings of its tables |
//! | [`replica_readers`] | reads that bypass the workers |
//! | `upkeep` | the leaders' background work for indexes, streams and TTL |
//! | `board`, `stalls`, `stream_reads`, `tables` | what that work shares with the other parts |
//! | `erasure` | the time before which deleted data is erased, and the schedule of that work |
//! | `splits` | what these parts share about the split of a shard |
//! | `searches` | the threads and the memory of vector searches |
//! | [`metrics`], [`disk_use`] | numbers for monitoring, and whether the disk limits the node |
//! | [`service`], [`peers`], `senders`, [`forward`], [`snapshot`] | the network |
//!
//! In production all of this runs on several threads, in a simulation on one. Time, network and
//! threads come from an [`Environment`](environment::Environment), disk and store from a
//! [`Storage`].

#![cfg_attr(not(test), deny(clippy::disallowed_methods))]

#[macro_use]
#[path = "../../../tools/mutants/src/site.rs"]
mod mutant;

pub mod admission;
pub mod applier;
mod board;
mod content;
mod damage;
pub mod device;
pub mod disk_use;
mod erasure;
pub mod failure;
pub mod forward;
pub mod health;
pub mod log_writer;
pub mod metrics;
pub mod node;
pub mod operation;
pub mod options;
pub mod peers;
mod quarantine;
mod read_error;
pub mod replica_readers;
pub mod runtime;
mod scope;
mod searches;
mod senders;
pub mod service;
mod settings;
pub mod snapshot;
mod splits;
mod stalls;
mod stream_reads;
mod survivor;
mod tables;
mod tasks;
#[cfg(test)]
mod testing;
mod tuning;
mod upkeep;
pub mod wire;
mod work_meter;
pub mod worker;

pub use device::{DataDirError, Lock, MemoryStorage, Place, RealStorage, SizedStorage, Storage};
pub use failure::{Failed, Failure, FailureKind};
pub use health::Health;
pub use metrics::Metrics;
#[cfg(feature = "testing")]
pub use node::reason_to_wait;
pub use node::{DataNodeService, StartError, start};
pub use options::{Options, Probe, StartWait};
pub use rpc::local::LocalNodes;
pub use tuning::{ReadMode, Tuning};
